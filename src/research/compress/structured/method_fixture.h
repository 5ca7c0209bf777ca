// Runs a method on a small model, with a trainer that records its request and changes nothing.
#pragma once

#include <functional>
#include <random>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "models/compress/observe.h"
#include "models/zoo/onnx_builder.h"

namespace tideline::compression::test {

class RecordingTrainer final : public Trainer {
 public:
  Result<std::string> fit(const FitRequest& request, const Control& /*control*/) override {
    student = request.student;
    trainable = request.trainable;
    return student;
  }
  Result<std::vector<Tensor>> input_gradients(std::string_view, Samples, std::uint64_t, const Control&) override {
    return Error{ErrorCode::kUnsupported, "not recorded"};
  }
  std::string student;
  std::vector<std::string> trainable;
};

inline std::vector<float> normal_numbers(std::size_t count, unsigned seed) {
  std::mt19937 random(seed);
  std::normal_distribution<float> normal;
  std::vector<float> values(count);
  for (float& value : values) value = normal(random);
  return values;
}

inline Sample sample_of(const Dims& shape, std::span<const float> values) {
  Sample sample;
  sample.inputs.push_back({{"input", DType::kFloat32, shape}, Buffer::copy_of(std::as_bytes(values))});
  return sample;
}

inline std::vector<float> stored_floats(const onnx::ModelProto& model, const std::string& name) {
  const onnx::TensorProto* tensor = find_initializer(model.graph(), name);
  EXPECT_NE(tensor, nullptr) << name;
  return tensor == nullptr ? std::vector<float>() : floats_of(*tensor);
}

class MethodBench {
 public:
  using Build = std::function<zoo::Value(zoo::OnnxBuilder&, const zoo::Value& input)>;

  MethodBench(const Dims& shape, const Build& build) : input_shape(shape) {
    zoo::OnnxBuilder builder("test");
    builder.output(build(builder, builder.input("input", shape)));
    original = builder.finish(1).value();
    model = parse_onnx(original).value();
    loaded = std::make_unique<LoadedModel>(load_model_bytes(original, "test", {}, {}).value());
  }

  // At the default level.
  Result<Candidate> compress(const Method& method, const Settings& settings = {}, std::uint64_t seed = 1,
                             const Control& control = {}) {
    const Task task{model, *loaded, original, samples, settings, &trainer, seed, control};
    TIDELINE_TRY(const auto compressor, method.prepare(task));
    return compressor->make(compressor->default_level());
  }

  // The values of a float tensor, one sample after another.
  std::vector<float> observe(const std::string& onnx, const std::string& tensor, Samples inputs) const {
    Observer observer = Observer::load(*loaded->engine, parse_onnx(onnx).value(), {tensor}).value();
    std::vector<float> all;
    for (const Sample& sample : inputs) {
      const std::vector<Tensor> seen = observer.run(sample, {}).value();
      for (const float value : floats_of(seen.front())) all.push_back(value);
    }
    return all;
  }

  // Normal numbers, each correlated with the one before it, as pixels are.
  std::vector<Sample> random_samples(unsigned count, unsigned seed) const {
    std::vector<Sample> made;
    for (unsigned i = 0; i < count; ++i) {
      std::vector<float> values = normal_numbers(byte_size(DType::kUint8, input_shape).value(), seed * count + i);
      for (std::size_t k = 1; k < values.size(); ++k) values[k] = 0.95F * values[k - 1] + 0.3F * values[k];
      made.push_back(sample_of(input_shape, values));
    }
    return made;
  }

  Dims input_shape;
  std::string original;
  onnx::ModelProto model;
  std::unique_ptr<LoadedModel> loaded;
  std::vector<Sample> samples;
  RecordingTrainer trainer;
};

// The layer "wide", a ReLU and the layer "last".
inline MethodBench two_dense_layers(std::int64_t inputs, std::int64_t hidden) {
  return {{1, inputs}, [=](zoo::OnnxBuilder& b, const zoo::Value& x) {
            return b.fully_connected("last", b.relu("relu", b.fully_connected("wide", x, hidden)), 3);
          }};
}

// |a - b|^2 / |b|^2
inline double relative_error(std::span<const float> a, std::span<const float> b) {
  EXPECT_EQ(a.size(), b.size());
  double error = 0, norm = 0;
  for (std::size_t i = 0; i < std::min(a.size(), b.size()); ++i) {
    error += (double{a[i]} - b[i]) * (double{a[i]} - b[i]);
    norm += double{b[i]} * b[i];
  }
  return error / norm;
}

}  // namespace tideline::compression::test
