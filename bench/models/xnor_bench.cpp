// The engine's binary convolution against its float convolution, as a ratio of CPU time on one thread. Each network is four
// 3 x 3 layers with ReLU. The binary one is what `compress --method xnor` writes, so its time includes thresholds, packing, scale
// and bias. Runs alternate, and the median counts.
//
// --without-avx512 hides AVX-512 from ONNX Runtime, so that both sides run as on a processor with AVX2 only.
#include <algorithm>
#include <csignal>
#include <cstdlib>
#include <random>

#if defined(__x86_64__)
#include <asm/prctl.h>
#include <cpuid.h>
#include <sys/syscall.h>
#include <unistd.h>
#endif

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/platform/host.h"
#include "models/engine/binary/popcount.h"
#include "models/engine/engine.h"
#include "models/model/graph_build.h"
#include "models/model/onnx_nodes.h"
#include "research/compress/xnor/binarise.h"

namespace tideline::compression {
namespace {

constexpr int kLayers = 4;
constexpr std::size_t kRuns = 21;

// ONNX Runtime has no setting for its instruction set. Linux can make CPUID trap, and the handler answers without AVX512F.
bool hide_avx512() {
#if defined(__x86_64__)
  struct sigaction action {};
  action.sa_flags = SA_SIGINFO;
  action.sa_sigaction = [](int /*signal*/, siginfo_t* info, void* context) {
    // A page fault is a real crash.
    if (info->si_code != SI_KERNEL) std::abort();
    greg_t* registers = static_cast<ucontext_t*>(context)->uc_mcontext.gregs;
    const auto leaf = static_cast<unsigned>(registers[REG_RAX]), subleaf = static_cast<unsigned>(registers[REG_RCX]);
    unsigned a = 0, b = 0, c = 0, d = 0;
    syscall(SYS_arch_prctl, ARCH_SET_CPUID, 1);
    __cpuid_count(leaf, subleaf, a, b, c, d);
    syscall(SYS_arch_prctl, ARCH_SET_CPUID, 0);
    registers[REG_RAX] = a;
    registers[REG_RBX] = leaf == 7 && subleaf == 0 ? b & ~bit_AVX512F : b;
    registers[REG_RCX] = c;
    registers[REG_RDX] = d;
    registers[REG_RIP] += 2;  // the length of CPUID
  };
  return sigaction(SIGSEGV, &action, nullptr) == 0 && syscall(SYS_arch_prctl, ARCH_SET_CPUID, 0) == 0;
#else
  return false;
#endif
}

std::vector<float> random_floats(std::int64_t count, float deviation) {
  std::mt19937 random(1);
  std::normal_distribution<float> normal(0, deviation);
  std::vector<float> values(count);
  for (float& value : values) value = normal(random);
  return values;
}

onnx::ModelProto float_network(const TensorSpec& input) {
  const std::int64_t channels = input.shape[1];
  onnx::ModelProto model;
  model.set_ir_version(8);
  model.add_opset_import()->set_version(13);
  onnx::GraphProto& graph = *model.mutable_graph();
  set_type(*graph.add_input(), input);
  std::string last = input.name;
  for (int i = 0; i < kLayers; ++i) {
    const std::string name = fmt::format("conv{}", i);
    set_floats(graph, name + ".w", {channels, channels, 3, 3}, random_floats(channels * channels * 9, 0.03F));
    set_floats(graph, name + ".b", {channels}, random_floats(channels, 0.1F));
    set_attribute(add_node(graph, "Conv", {last, name + ".w", name + ".b"}, name), "pads", Dims{1, 1, 1, 1});
    last = add_node(graph, "Relu", {name}, name + ".relu").output(0);
  }
  set_type(*graph.add_output(), {last, input.dtype, input.shape});
  return model;
}

std::string binarised(const onnx::ModelProto& model, std::int64_t channels) {
  const xnor::ChannelStatistics statistics{.mean = 0.4, .variance = 0.3, .deviation = 0.45};
  std::vector<xnor::ChosenLayer> layers;
  for (const Layer& layer : find_layers(model.graph()).found) layers.push_back({layer, std::vector(channels, statistics)});
  const xnor::Student student = xnor::make_student(model, layers, xnor::Inputs::kBinary).value();
  return xnor::write_binary_model(model, layers, xnor::Inputs::kBinary, student, parse_onnx(student.onnx).value().graph())
      .value();
}

struct Contender {
  std::string name;
  std::unique_ptr<Session> session;
  std::vector<double> millis = {};  // for each layer
};

void compare(Engine& engine, std::int64_t channels, std::int64_t side, bool has_avx512) {
  const TensorSpec spec{"x", DType::kFloat32, {1, channels, side, side}};
  const std::vector<float> values = random_floats(channels * side * side, 1);
  const TensorView input{&spec, std::as_bytes(std::span(values))};
  const onnx::ModelProto model = float_network(spec);
  const std::string binary = binarised(model, channels);
  std::vector<Contender> contenders;
  contenders.push_back({"float", engine.load_onnx(model.SerializeAsString(), {}).value()});
  std::vector<std::string> kernels;
  for (const binary::PopcountKernel& kernel : binary::popcount_kernels())
    if (has_avx512 || kernel.name != "avx512") kernels.emplace_back(kernel.name);
  kernels.emplace_back("off");
  for (const std::string& kernel : kernels) {
    setenv("TIDELINE_POPCOUNT", kernel.c_str(), 1);
    contenders.push_back({kernel, engine.load_onnx(binary, {}).value()});
  }
  for (std::size_t run = 0; run < kRuns; ++run) {
    for (Contender& contender : contenders) {
      std::vector<RunOutput> outputs(1);
      const Nanos start = thread_cpu_time();
      const Status done = contender.session->run({&input, 1}, outputs, {});
      contender.millis.push_back(Millis(thread_cpu_time() - start).count() / kLayers);
      TIDELINE_CHECK(done.has_value());
    }
  }
  for (Contender& contender : contenders) {
    std::ranges::sort(contender.millis);
    const double median = contender.millis[kRuns / 2];
    fmt::print("| {} | {} x {} | {} | {:.3f} | {:.1f} |\n", channels, side, side, contender.name, median,
               contenders.front().millis[kRuns / 2] / median);
  }
}

}  // namespace
}  // namespace tideline::compression

int main(int argc, char** argv) {
  const bool hides = argc == 2 && std::string_view(argv[1]) == "--without-avx512";
  if (argc > 1 && !(hides && tideline::compression::hide_avx512())) {
    fmt::print(stderr, "{}\n", hides ? "this machine cannot trap CPUID" : "usage: xnor_bench [--without-avx512]");
    return 2;
  }
  const auto engine = tideline::make_engine({.threads = 1}).value();
  fmt::print("{}. Goal: 4 times the float convolution at 256 channels.\n\n", engine->version());
  fmt::print("| channels | image | kernel | ms per layer | speed-up |\n|---|---|---|---|---|\n");
  for (const auto& [channels, side] : {std::pair{64, 56}, {256, 14}, {512, 7}})
    tideline::compression::compare(*engine, channels, side, !hides);
}
