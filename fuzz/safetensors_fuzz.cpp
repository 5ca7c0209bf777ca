// Any bytes as a safetensors file; every tensor that is accepted lies within them.
#include <cstdint>
#include <cstdlib>

#include "core/tensor/safetensors.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view file(reinterpret_cast<const char*>(data), size);
  const auto tensors = parse_safetensors(file);
  if (!tensors) return 0;
  for (const auto& [name, tensor] : *tensors) {
    if (tensor.bytes.data() < file.data() || tensor.bytes.data() + tensor.bytes.size() > file.data() + size) std::abort();
    if (tensor.dtype != DType::kUndefined && byte_size(tensor.dtype, tensor.shape).value() != tensor.bytes.size()) std::abort();
  }
  return 0;
}
