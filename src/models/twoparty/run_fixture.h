// Both parties in one thread, for tests, the fuzz target and the benchmark.
#pragma once

#include <algorithm>
#include <cstring>
#include <span>
#include <string>
#include <vector>

#include "models/twoparty/cost.h"
#include "models/twoparty/party.h"
#include "models/twoparty/scales.h"

namespace tideline::twoparty::fixture {

struct Transcript {
  std::vector<std::string> requests;
  std::vector<std::string> responses;
  std::vector<Tensor> outputs;
};

inline Result<Transcript> run_parties(const Circuit& circuit, const Weights& weights, Deal dealt,
                                      std::span<const TensorView> inputs) {
  TIDELINE_TRY(DeviceParty device, DeviceParty::start(circuit, std::move(dealt.device), inputs));
  TIDELINE_TRY(ServerParty server, ServerParty::start(circuit, weights, std::move(dealt.server)));
  Transcript transcript;
  while (!device.done()) {
    transcript.requests.push_back(device.request());
    TIDELINE_TRY(std::string response, server.respond(device.request()));
    TIDELINE_CHECK_OK(device.receive(response));
    transcript.responses.push_back(std::move(response));
  }
  if (!server.done()) return Error{ErrorCode::kInternal, "the server expects more rounds than the device"};
  transcript.outputs = device.outputs();
  return transcript;
}

// What the device does around the protocol, from the model's inputs to its outputs. `evaluate` runs the circuit.
template <class Evaluate>
Result<std::vector<Tensor>> with_scales(const Circuit& circuit, const Scales& scales, std::span<const TensorView> inputs,
                                        const Evaluate& evaluate) {
  TIDELINE_TRY(const std::vector<Tensor> scaled, scale_inputs(circuit, scales, inputs));
  std::vector<TensorView> views;
  for (const Tensor& tensor : scaled) views.push_back(view(tensor));
  TIDELINE_TRY(const std::vector<Tensor> outputs, evaluate(views));
  return unscale_outputs(circuit, scales, scaled, outputs);
}

inline Tensor tensor_of(const TensorSpec& spec, const std::vector<float>& numbers) {
  Tensor tensor;
  tensor.spec = spec;
  tensor.data = Buffer::copy_of(std::as_bytes(std::span(numbers)));
  return tensor;
}

inline std::vector<float> floats_of(std::span<const std::byte> bytes) {
  std::vector<float> numbers(bytes.size() / sizeof(float));
  std::memcpy(numbers.data(), bytes.data(), bytes.size());
  return numbers;
}

inline bool identical(const std::vector<Tensor>& a, const std::vector<Tensor>& b) {
  return std::ranges::equal(a, b, [](const Tensor& x, const Tensor& y) {
    return x.spec == y.spec && std::ranges::equal(x.data.span(), y.data.span());
  });
}

}  // namespace tideline::twoparty::fixture
