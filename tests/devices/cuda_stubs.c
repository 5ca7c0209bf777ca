// NVIDIA's libraries as far as ONNX Runtime's CUDA provider needs results of them: one GPU whose memory is the host's. The only
// kernel that computes is Relu. cuda_test.py adds the provider's other imports, which succeed and do nothing.
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

enum { kSuccess = 0, kNoKernelImage = 209, kCudaVersion = 13000, kCudnnVersion = 92900 };

#define REPORTS(name, value) \
  int name(int* result) { *result = value; return kSuccess; }
REPORTS(cuDriverGetVersion, kCudaVersion)
REPORTS(cudaDriverGetVersion, kCudaVersion)
REPORTS(cudaRuntimeGetVersion, kCudaVersion)
REPORTS(cuDeviceGetCount, 1)
REPORTS(cudaGetDeviceCount, 1)
REPORTS(cuDeviceGet, 0)
REPORTS(cudaGetDevice, 0)
REPORTS(cudaDeviceGetAttribute, 8)

#define CREATES(name) \
  int name(void** handle) { *handle = malloc(1); return kSuccess; }
CREATES(cudaStreamCreateWithFlags)
CREATES(cudaEventCreateWithFlags)
CREATES(cublasCreate_v2)
CREATES(cublasLtCreate)
CREATES(cudnnCreate)

// The start of CUDA 13's cudaDeviceProp.
struct Properties {
  char identity[288];
  size_t memory, shared_memory;
  int registers, warp_size;
  size_t pitch;
  int threads, block[3], grid[3];
  size_t constant_memory;
  int major, minor;
  size_t alignments[2];
  int processors;
};

int cudaGetDeviceProperties(struct Properties* properties) {
  *properties = (struct Properties){.memory = 1ul << 33, .shared_memory = 49152, .warp_size = 32, .threads = 1024,
                                    .block = {1024, 1024, 64}, .grid = {65535, 65535, 65535}, .major = 8, .minor = 6,
                                    .processors = 8};
  return kSuccess;
}

int cuDeviceGetName(char* name, int size) { return snprintf(name, size, "stub GPU") < 0; }
size_t cudnnGetVersion(void) { return kCudnnVersion; }
const char* cudaGetErrorName(void) { return "stub error"; }
const char* cudaGetErrorString(void) { return "stub error"; }
const char* cudnnGetErrorString(void) { return "stub error"; }

int cudaStreamIsCapturing(void* stream, int* status) {
  *status = 0;
  return kSuccess;
}

int cudaMemGetInfo(size_t* available, size_t* total) {
  *available = *total = 1ul << 33;
  return kSuccess;
}

int cudaMalloc(void** memory, size_t size) { return (*memory = calloc(1, size)) == NULL; }
int cudaMallocHost(void** memory, size_t size) { return cudaMalloc(memory, size); }

int cudaMemcpy(void* to, const void* from, size_t size) {
  memmove(to, from, size);
  return kSuccess;
}

int cudaMemcpyAsync(void* to, const void* from, size_t size) { return cudaMemcpy(to, from, size); }

static const void* relu;

void __cudaRegisterFunction(void* module, const void* function, const char* name) {
  if (strstr(name, "OP_ReluIf")) relu = function;
}

int __cudaGetKernel(const void** kernel, const void* function) {
  *kernel = function;
  return kSuccess;
}

struct Dimensions {
  unsigned x, y, z;
};

int __cudaLaunchKernel(const void* kernel, struct Dimensions grid, struct Dimensions block, void** arguments) {
  if (getenv("TIDELINE_TEST_UNSUPPORTED_GPU")) return kNoKernelImage;
  if (kernel != relu) return kSuccess;
  const float* input = *(float**)arguments[0];
  float* output = *(float**)arguments[1];
  for (int i = 0; i < *(int*)arguments[3]; ++i) output[i] = input[i] > 0 ? input[i] : 0;
  return kSuccess;
}
