// twoparty_bench MODEL.onnx [INPUTS.npy]: rounds, bytes and processor time of two-party inference in one thread, and how its
// first output compares with plain fixed point and with ONNX Runtime. INPUTS holds float32 inputs along its first axis; without
// it, 20 are drawn from a normal distribution. The model must have one input.
#include <algorithm>
#include <array>
#include <cmath>
#include <ctime>
#include <random>

#include <fmt/format.h>

#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "models/engine/engine.h"
#include "models/twoparty/lower.h"
#include "models/twoparty/plain.h"
#include "models/twoparty/run_fixture.h"

namespace {

using namespace tideline;
using namespace tideline::twoparty;

constexpr Bytes kFileBytesMax = Bytes{1} << 30;

// Adds the processor time of `work` to `total_ms`.
template <class Work>
auto timed(double& total_ms, Work work) {
  const std::clock_t start = std::clock();
  auto result = work();
  total_ms += 1e3 * static_cast<double>(std::clock() - start) / CLOCKS_PER_SEC;
  return result;
}

struct Times {
  double dealer = 0;
  double device = 0;
  double server = 0;
};

Result<std::vector<Tensor>> run_timed(const Lowered& model, std::span<const TensorView> inputs, Times& ms) {
  const Circuit& circuit = model.circuit;
  TIDELINE_TRY(Deal dealt, timed(ms.dealer, [&] { return deal(circuit); }));
  TIDELINE_TRY(auto device, timed(ms.device, [&] { return DeviceParty::start(circuit, std::move(dealt.device), inputs); }));
  TIDELINE_TRY(auto server,
               timed(ms.server, [&] { return ServerParty::start(circuit, model.weights, std::move(dealt.server)); }));
  while (!device.done()) {
    TIDELINE_TRY(const std::string response, timed(ms.server, [&] { return server.respond(device.request()); }));
    TIDELINE_CHECK_OK(timed(ms.device, [&] { return device.receive(response); }));
  }
  return device.outputs();
}

Result<std::vector<float>> read_inputs(const char* path, std::size_t size) {
  if (path == nullptr) {
    std::mt19937 random(1);
    std::normal_distribution<float> normal;
    std::vector<float> numbers(20 * size);
    for (float& number : numbers) number = normal(random);
    return numbers;
  }
  TIDELINE_TRY(const std::string bytes, read_file(path, kFileBytesMax));
  TIDELINE_TRY(const Tensor tensor, parse_npy(bytes, path));
  if (tensor.spec.dtype != DType::kFloat32 || tensor.data.empty() || tensor.data.size() % (size * sizeof(float)) != 0)
    return Error{ErrorCode::kInvalidArgument, fmt::format("the inputs must be float32, {} elements each", size)};
  return fixture::floats_of(tensor.data.span());
}

Status measure(const char* model_path, const char* inputs_path) {
  TIDELINE_TRY(const std::string onnx, read_file(model_path, kFileBytesMax));
  TIDELINE_TRY(const Lowered model, lower(onnx));
  const Cost cost = cost_of(model.circuit);
  fmt::print("{} rounds; bytes: {} to the server, {} to the device, {} and {} from the dealer\n", cost.rounds.size(),
             cost.request_bytes, cost.response_bytes, cost.server_material, cost.device_material);
  fmt::print("{} weights, {} multiplications, {} comparisons, {} truncations\n", cost.weights, cost.multiplications,
             cost.comparisons, cost.truncations);

  TIDELINE_TRY(const auto engine, make_engine({}));
  TIDELINE_TRY(const auto session, engine->load_onnx(onnx, {}));
  const std::size_t size = model.circuit.gates[0].size;
  TIDELINE_TRY(const std::vector<float> numbers, read_inputs(inputs_path, size));
  Times ms;
  int runs = 0;
  int exact = 0;
  int same_class = 0;
  float largest_error = 0;
  for (auto first = numbers.begin(); first != numbers.end(); first += static_cast<std::ptrdiff_t>(size), ++runs) {
    const Tensor x = fixture::tensor_of(model.circuit.inputs[0], {first, first + static_cast<std::ptrdiff_t>(size)});
    const std::array inputs{view(x)};
    TIDELINE_TRY(const std::vector<Tensor> outputs,
                 fixture::with_scales(model.circuit, model.scales, inputs,
                                      [&](const auto& scaled) { return run_timed(model, scaled, ms); }));
    TIDELINE_TRY(const std::vector<Tensor> plain,
                 fixture::with_scales(model.circuit, model.scales, inputs,
                                      [&](const auto& scaled) { return evaluate_plain(model.circuit, model.weights, scaled); }));
    std::vector<RunOutput> reference(outputs.size());
    TIDELINE_CHECK_OK(session->run(inputs, reference, {}));
    const std::vector<float> got = fixture::floats_of(outputs[0].data.span());
    const std::vector<float> wanted = fixture::floats_of(reference[0].bytes);
    exact += fixture::identical(outputs, plain) ? 1 : 0;
    same_class += std::ranges::max_element(got) - got.begin() == std::ranges::max_element(wanted) - wanted.begin() ? 1 : 0;
    for (std::size_t i = 0; i < got.size(); ++i) largest_error = std::max(largest_error, std::abs(got[i] - wanted[i]));
  }
  fmt::print("processor time for a request: dealer {:.1f} ms, device {:.1f} ms, server {:.1f} ms\n", ms.dealer / runs,
             ms.device / runs, ms.server / runs);
  fmt::print("of {} inputs, {} equal plain fixed point and {} have ONNX Runtime's class; largest difference {:.2g}\n", runs,
             exact, same_class, largest_error);
  return {};
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 && argc != 3) {
    fmt::print(stderr, "usage: twoparty_bench MODEL.onnx [INPUTS.npy]\n");
    return 2;
  }
  const Status status = measure(argv[1], argv[2]);
  if (!status) fmt::print(stderr, "{}\n", status.error().message);
  return status ? 0 : 1;
}
