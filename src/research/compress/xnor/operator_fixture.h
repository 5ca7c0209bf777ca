// Random inputs, and the kernels that the engine runs for a model. For tests only.
#pragma once

#include "models/tiles/random_network_fixture.h"

namespace tideline::compression {

inline std::vector<float> normal_floats(std::mt19937& random, std::size_t count) {
  std::vector<float> values(count);
  std::normal_distribution<float> normal;
  for (float& value : values) value = normal(random);
  return values;
}

// The input "x", with some zeros.
inline std::vector<Tensor> normal_input(const test::Dims& shape, std::uint32_t seed) {
  std::mt19937 random(seed);
  std::vector<float> values = normal_floats(random, byte_size(DType::kUint8, shape).value());
  for (std::size_t i = 0; i < values.size(); i += 17) values[i] = 0;
  std::vector<Tensor> inputs(1);
  inputs[0].spec = {"x", DType::kFloat32, shape};
  inputs[0].data = Buffer::copy_of(std::as_bytes(std::span(values)));
  return inputs;
}

inline std::vector<std::string> kernel_types(Engine& engine, const std::string& onnx, const std::vector<Tensor>& inputs) {
  const auto session = engine.load_onnx(onnx, {.kernel_profile = true}).value();
  run_all(*session, inputs);
  const std::vector<KernelTime> kernels = session->kernel_times().value();
  std::vector<std::string> types;
  for (const KernelTime& kernel : kernels) types.push_back(kernel.op_type);
  return types;
}

}  // namespace tideline::compression
