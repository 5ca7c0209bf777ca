// The zoo's networks against their published counts, and the files against the rules of ONNX.
#include "models/zoo/zoo.h"

#include <cmath>
#include <cstring>
#include <limits>
#include <map>
#include <set>

#include <gtest/gtest.h>
#include <onnx/checker.h>
#include <onnx/onnx_pb.h>
#include <onnx/shape_inference/implementation.h>

#include "core/tensor/convert.h"
#include "models/zoo/onnx_builder.h"
#include "models/zoo/weights.h"

namespace tideline {
namespace {

onnx::ModelProto parse(const std::string& bytes) {
  onnx::ModelProto model;
  EXPECT_TRUE(model.ParseFromString(bytes));
  return model;
}

TEST(Zoo, ParametersAreThePublishedOnes) {
  for (const ZooEntry& entry : zoo_entries()) {
    const auto counts = zoo_counts(entry.name);
    ASSERT_TRUE(counts) << counts.error().message;
    if (entry.published_parameters != 0) {
      EXPECT_EQ(counts->parameters, entry.published_parameters) << entry.name;
    }
  }
}

TEST(Zoo, MultiplyAccumulatesAreThePublishedOnes) {
  for (const ZooEntry& entry : zoo_entries()) {
    const auto counts = zoo_counts(entry.name);
    ASSERT_TRUE(counts) << counts.error().message;
    if (entry.published_macs == 0) continue;
    const auto published = static_cast<double>(entry.published_macs);
    EXPECT_NEAR(static_cast<double>(counts->macs), published, published * entry.macs_tolerance) << entry.name;
  }
}

// The published weight file of YOLOv2 holds 50,983,561 numbers, running averages included.
TEST(Zoo, YoloHasTheNumbersOfItsPublishedWeightFile) {
  const auto counts = zoo_counts("yolov2");
  ASSERT_TRUE(counts);
  EXPECT_EQ(counts->parameters + counts->running_averages, 50'983'561u);
}

// keras.applications lists Xception with 22,910,480 parameters, running averages included.
TEST(Zoo, XceptionHasTheNumbersThatKerasCounts) {
  const auto counts = zoo_counts("xception");
  ASSERT_TRUE(counts);
  EXPECT_EQ(counts->parameters + counts->running_averages, 22'910'480u);
  EXPECT_EQ(counts->running_averages, 54'528u);
}

// Counted by hand from the layers of the authors' network; a network with side branches has several outputs.
TEST(Zoo, BranchyAlexNetHasTheLayersOfItsSource) {
  const auto counts = zoo_counts("branchy-alexnet");
  ASSERT_TRUE(counts);
  EXPECT_EQ(counts->parameters, 605'886u);
  EXPECT_EQ(counts->macs, 30'465'536u);
  const onnx::ModelProto model = parse(*zoo_model("branchy-alexnet", 1));
  std::set<std::string> outputs;
  for (const onnx::ValueInfoProto& output : model.graph().output()) outputs.insert(output.name());
  EXPECT_EQ(outputs, (std::set<std::string>{"exit1", "exit2", "prob"}));
}

TEST(Zoo, BranchyLeNetHasTheLayersOfItsSource) {
  const auto counts = zoo_counts("branchy-lenet");
  ASSERT_TRUE(counts);
  EXPECT_EQ(counts->parameters, 74'694u);
  EXPECT_EQ(counts->macs, 1'247'720u);
  const onnx::ModelProto model = parse(*zoo_model("branchy-lenet", 1));
  ASSERT_EQ(model.graph().output_size(), 2);
  EXPECT_EQ(model.graph().output(0).name(), "exit1");
  EXPECT_EQ(model.graph().output(1).name(), "prob");
}

// The small networks as files: the bytes hold exactly what was counted, shapes are what ONNX infers, and the weights inside are
// as long as their shapes.
TEST(Zoo, FilesAreValidOnnxAndHoldWhatWasCounted) {
  for (const std::string_view name :
       {"lenet5",          "lenet5-caffe",  "lenet-300-100", "ddnn",         "ddnn-concat",  "ddnn-mean",  "ds-cnn",
        "branchy-alexnet", "branchy-lenet", "squeezenet",    "mobilenet-v1", "mobilenet-v2", "shufflenet", "inception-v3",
        "resnet50",        "xception",      "kaldi-dnn",     "senna-chk",    "senna-ner",    "senna-pos"}) {
    SCOPED_TRACE(name);
    const auto bytes = zoo_model(name, 1);
    ASSERT_TRUE(bytes) << bytes.error().message;
    onnx::ModelProto model = parse(*bytes);
    EXPECT_EQ(model.ir_version(), 8);
    ASSERT_EQ(model.opset_import_size(), 1);
    EXPECT_EQ(model.opset_import(0).version(), 13);
    std::uint64_t parameters = 0;
    for (const onnx::TensorProto& tensor : model.graph().initializer()) {
      if (tensor.data_type() != onnx::TensorProto::FLOAT || tensor.dims_size() == 0) continue;
      std::uint64_t count = 1;
      for (const std::int64_t dim : tensor.dims()) count *= static_cast<std::uint64_t>(dim);
      ASSERT_EQ(tensor.raw_data().size(), 4 * count) << tensor.name();
      parameters += count;
    }
    const ZooCounts counts = *zoo_counts(name);
    EXPECT_EQ(parameters, counts.parameters + counts.running_averages);
    EXPECT_EQ(static_cast<std::uint64_t>(model.graph().node_size()), counts.ops);
    EXPECT_NO_THROW(onnx::checker::check_model(model));
    // Our own shapes are in value_info: inference with strict checks throws where they differ from what it derives.
    const onnx::ShapeInferenceOptions strict(true, 1, false);
    EXPECT_NO_THROW(onnx::shape_inference::InferShapes(model, onnx::OpSchemaRegistry::Instance(), strict));
  }
}

TEST(Zoo, SameSeedSameBytesAndAnotherSeedOthers) {
  EXPECT_EQ(*zoo_model("lenet5", 7), *zoo_model("lenet5", 7));
  EXPECT_NE(*zoo_model("lenet5", 7), *zoo_model("lenet5", 8));
}

// The seeded ResNet-50 under the names of torchvision and timm is the seeded ResNet-50 again; every tensor is asked for by its
// name.
class TrainedWeights : public testing::Test {
 protected:
  void SetUp() override {
    model_ = parse(onnx_);
    for (const onnx::TensorProto& tensor : model_.graph().initializer())
      if (tensor.has_raw_data())
        stored_[published(tensor.name())] = {DType::kFloat32, {tensor.dims().begin(), tensor.dims().end()}, tensor.raw_data()};
    stored_["bn1.num_batches_tracked"] = {DType::kInt64, {}, "12345678"};
  }
  static std::string published(std::string name) {
    for (const auto& [ours, theirs] : {std::pair<std::string, std::string>{"downsample.weight", "downsample.0.weight"},
                                       {"downsample_bn", "downsample.1"},
                                       {".scale", ".weight"},
                                       {".shift", ".bias"},
                                       {".mean", ".running_mean"},
                                       {".variance", ".running_var"}})
      if (const std::size_t at = name.find(ours); at != std::string::npos) name.replace(at, ours.size(), theirs);
    return name;
  }
  std::string refusal() const {
    const auto made = zoo_model("resnet50", stored_);
    EXPECT_FALSE(made);
    if (made) return "";
    EXPECT_EQ(made.error().code, ErrorCode::kInvalidArgument);
    return made.error().message;
  }
  const std::string onnx_ = *zoo_model("resnet50", 3);
  onnx::ModelProto model_;
  StoredTensors stored_;
};

TEST_F(TrainedWeights, AreFoundByTheirPublishedNames) {
  // 53 convolutions, 53 normalisations, the last layer, and a number that is no weight.
  EXPECT_EQ(stored_.size(), 53U * 5 + 2 + 1);
  EXPECT_TRUE(stored_.contains("layer1.0.downsample.1.running_var"));
  const auto made = zoo_model("resnet50", stored_);
  ASSERT_TRUE(made) << made.error().message;
  EXPECT_TRUE(made->onnx == onnx_);
}

TEST_F(TrainedWeights, KeepTheirValuesBehindAnyPrefix) {
  StoredTensors wrapped;
  for (const auto& [name, tensor] : stored_) wrapped.emplace("model.module." + name, tensor);
  const auto made = zoo_model("resnet50", wrapped);
  ASSERT_TRUE(made) << made.error().message;
  EXPECT_TRUE(made->onnx == onnx_);
}

// Every float16 is a float32, so widening twice gives the same network.
TEST_F(TrainedWeights, OfHalfPrecisionAreWidened) {
  std::vector<Tensor> halves;
  std::vector<Tensor> singles;
  StoredTensors half = stored_;
  StoredTensors single = stored_;
  const auto put = [](StoredTensor& stored, const Tensor& tensor) {
    stored.dtype = tensor.spec.dtype;
    stored.bytes = {reinterpret_cast<const char*>(tensor.data.data()), tensor.data.size()};
  };
  for (const std::string name : {"conv1.weight", "layer2.0.bn1.running_var", "fc.weight"}) {
    const StoredTensor& stored = stored_.at(name);
    const auto as = [&](DType from, std::span<const std::byte> bytes, DType to) {
      return *convert_tensor(Tensor{TensorSpec{name, from, stored.shape}, Buffer::copy_of(bytes)}, to);
    };
    halves.push_back(as(DType::kFloat32, std::as_bytes(std::span(stored.bytes)), DType::kFloat16));
    singles.push_back(as(DType::kFloat16, halves.back().data.span(), DType::kFloat32));
    put(half.at(name), halves.back());
    put(single.at(name), singles.back());
  }
  const auto from_half = zoo_model("resnet50", half);
  const auto from_single = zoo_model("resnet50", single);
  ASSERT_TRUE(from_half && from_single);
  EXPECT_TRUE(from_half->onnx == from_single->onnx);
  EXPECT_FALSE(from_half->onnx == onnx_) << "some precision is gone";
}

TEST_F(TrainedWeights, SayHowManyClassesThereAre) {
  StoredTensor& weight = stored_.at("fc.weight");
  StoredTensor& bias = stored_.at("fc.bias");
  weight.shape[0] = bias.shape[0] = 10;
  weight.bytes = weight.bytes.substr(0, std::size_t{10} * 2048 * sizeof(float));
  bias.bytes = bias.bytes.substr(0, 10 * sizeof(float));
  const auto made = zoo_model("resnet50", stored_);
  ASSERT_TRUE(made) << made.error().message;
  EXPECT_EQ(made->counts.output_shape, (std::vector<std::int64_t>{1, 10}));
  EXPECT_EQ(made->counts.parameters, zoo_counts("resnet50")->parameters - std::uint64_t{990} * 2049);
  EXPECT_EQ(parse(made->onnx).graph().output(0).type().tensor_type().shape().dim(1).dim_value(), 10);
}

TEST_F(TrainedWeights, ThatWouldGiveNoNumbersAreRefused) {
  std::vector<float> variances(64, 1);
  stored_.at("bn1.running_var").bytes = {reinterpret_cast<const char*>(variances.data()), variances.size() * sizeof(float)};
  for (const float bad : {std::numeric_limits<float>::quiet_NaN(), std::numeric_limits<float>::infinity(), -1.0F}) {
    variances.back() = bad;
    EXPECT_NE(refusal().find("'bn1.running_var' has the value"), std::string::npos) << bad;
  }
}

TEST_F(TrainedWeights, OfAnotherNetworkAreRefused) {
  const StoredTensor weight = stored_.at("fc.weight");
  stored_["fc.weight"].shape = {1000, 512};
  EXPECT_NE(refusal().find("'fc.weight' is float32[1000,512] where this network has float32[1000,2048]"), std::string::npos);
  stored_["fc.weight"] = weight;
  stored_["fc.weight"].dtype = DType::kInt32;
  EXPECT_NE(refusal().find("'fc.weight' is int32"), std::string::npos);
  stored_["fc.weight"] = weight;
  stored_["layer3.6.conv1.weight"] = weight;
  EXPECT_NE(refusal().find("'layer3.6.conv1.weight', which this network does not have"), std::string::npos);
  stored_.erase("layer3.6.conv1.weight");
  stored_.erase("layer4.2.bn3.running_mean");
  EXPECT_NE(refusal().find("lack 'layer4.2.bn3.running_mean' [2048]"), std::string::npos);
  const auto unknown = zoo_model("xception", stored_);
  ASSERT_FALSE(unknown);
  EXPECT_EQ(unknown.error().code, ErrorCode::kUnsupported);
}

TEST(Zoo, UnknownNamesAreAnsweredWithTheNearest) {
  const auto wrong = zoo_model("resnet5", 1);
  ASSERT_FALSE(wrong);
  EXPECT_EQ(wrong.error().code, ErrorCode::kNotFound);
  EXPECT_NE(wrong.error().message.find("resnet50"), std::string::npos) << wrong.error().message;
}

TEST(Weights, AreUniformAndDoNotRepeat) {
  constexpr std::size_t kCount = 100'001;
  std::vector<float> values(kCount);
  zoo::fill_uniform(zoo::tensor_seed(1, "w"), 0.5f, 2.0f, kCount, reinterpret_cast<char*>(values.data()));
  double sum = 0;
  double squares = 0;
  std::set<float> distinct;
  for (const float value : values) {
    ASSERT_GE(value, -1.5f);
    ASSERT_LT(value, 2.5f);
    sum += value;
    squares += (value - 0.5) * (value - 0.5);
    distinct.insert(value);
  }
  EXPECT_NEAR(sum / kCount, 0.5, 0.02);
  EXPECT_NEAR(squares / kCount, 4.0 / 3, 0.02);  // variance a^2/3
  EXPECT_GT(distinct.size(), kCount * 98 / 100);
  EXPECT_NE(zoo::tensor_seed(1, "w"), zoo::tensor_seed(1, "v"));
  EXPECT_NE(zoo::tensor_seed(1, "w"), zoo::tensor_seed(2, "w"));
}

}  // namespace
}  // namespace tideline
