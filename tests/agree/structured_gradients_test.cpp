// The gradients with which `hash` and `fastfood` are trained, against differences of ONNX Runtime's results.
#include <numeric>

#include "research/compress/structured/fastfood.h"
#include "research/compress/structured/hash.h"
#include "research/compress/structured/method_fixture.h"
#include "train/engine/net.h"

namespace tideline::compression::test {
namespace {

// The loss is the inner product of the layer's output with a fixed direction.
class StructuredGradients : public testing::Test {
 protected:
  static constexpr std::size_t kInputs = 50, kOutputs = 150;

  std::vector<float> gradient_of(const std::string& parameter) const {
    const auto net = train::Net::load_selection(bench_.trainer.student, "student", {{"wide"}, {parameter}}).value();
    net->clear_gradients();
    const auto pass = net->forward(net->whole(), {view(sample_[0].inputs[0])}, {}).value();
    EXPECT_TRUE(pass->backward({{&pass->outputs()[0].spec, std::as_bytes(std::span(direction_))}}));
    const train::FlatTensor& flat = net->parameter_list().at(0);
    const std::span<const float> gradient = net->gradients().subspan(flat.offset, flat.count);
    return {gradient.begin(), gradient.end()};
  }

  // The loss is linear in each single parameter, so a large step is exact.
  void expect_central_differences(const std::string& onnx, const std::string& parameter) const {
    onnx::ModelProto model = parse_onnx(onnx).value();
    const Dims dims = dims_of(*find_initializer(model.graph(), parameter));
    const std::vector<float> values = stored_floats(model, parameter), gradient = gradient_of(parameter);
    ASSERT_EQ(gradient.size(), values.size());
    const auto loss_at = [&](std::size_t i, float step) {
      std::vector<float> moved = values;
      moved[i] += step;
      set_floats(*model.mutable_graph(), parameter, dims, moved);
      const std::vector<float> output = bench_.observe(model.SerializeAsString(), "wide", sample_);
      return std::inner_product(output.begin(), output.end(), direction_.begin(), 0.0);
    };
    std::vector<float> found, expected;
    for (std::size_t i = 0; i < values.size(); i += values.size() / 12) {
      found.push_back(gradient[i]);
      expected.push_back(static_cast<float>((loss_at(i, 1) - loss_at(i, -1)) / 2));
    }
    EXPECT_LT(relative_error(found, expected), 1e-9) << parameter;
  }

  MethodBench bench_ = two_dense_layers(kInputs, kOutputs);
  std::vector<Sample> sample_ = bench_.random_samples(1, 1);
  std::vector<float> direction_ = normal_numbers(kOutputs, 2);
};

TEST_F(StructuredGradients, OfABucketIsTheSignedSumOverItsWeights) {
  const std::string name = "wide.weight.buckets", onnx = bench_.compress(hash_method()).value().onnx;
  expect_central_differences(onnx, name);

  // With bucket k holding k + 1, a weight shows its bucket and its sign.
  onnx::ModelProto model = parse_onnx(onnx).value();
  std::vector<float> numbers(kInputs * kOutputs / 8), sums(numbers.size());
  std::iota(numbers.begin(), numbers.end(), 1.0F);
  set_floats(*model.mutable_graph(), name, {std::ssize(numbers)}, numbers);
  const std::vector<float> weights = bench_.observe(model.SerializeAsString(), "wide.weight", sample_);
  const std::span<const float> x = floats_of(sample_[0].inputs[0]);
  for (std::size_t i = 0; i < weights.size(); ++i)
    sums.at(static_cast<std::size_t>(std::abs(weights[i])) - 1) +=
        (weights[i] > 0 ? 1.0F : -1.0F) * direction_[i / kInputs] * x[i % kInputs];
  EXPECT_LT(relative_error(gradient_of(name), sums), 1e-11);
}

TEST_F(StructuredGradients, OfTheFastfoodDiagonalsAreThoseOfTheWrittenFile) {
  const std::string onnx = bench_.compress(fastfood_method()).value().onnx;
  for (const char* name : {"wide.weight.B", "wide.weight.G", "wide.weight.S"}) expect_central_differences(onnx, name);
}

}  // namespace
}  // namespace tideline::compression::test
