// Goal: a model whose weights were moved to a file gives the same bytes as before, and holds no weights in memory.
#include "models/model/weight_file.h"

#include <filesystem>

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/model/model_impl.h"
#include "models/model/segment.h"
#include "models/model/stored_tensors.h"
#include "models/model/streamed.h"
#include "models/model/test_models.h"

namespace tideline {
namespace {

const test::Dims kWeightDims{1, 4096};

std::string model_with_weights(float value) {
  onnx::ModelProto proto = test::empty_model();
  test::add_input(proto, "x", kWeightDims);
  test::add_weight(proto, "w", kWeightDims, value);
  test::add_constant(proto, "c", kWeightDims, value + 1);
  test::add_node(proto, "Add", {"x", "w"}, {"a"});
  test::add_node(proto, "Mul", {"a", "c"}, {"y"});
  test::add_output(proto, "y", kWeightDims);
  return proto.SerializeAsString();
}

TEST(WeightFile, SegmentsStayTheSameAfterTheModelFileIsReplaced) {
  const TempFolder folder = TempFolder::make("tideline-weights-test").value();
  const std::string path = folder.path() + "/model.onnx";
  ASSERT_TRUE(write_file_atomic(path, model_with_weights(2)));
  Model model = Model::load(path).value();
  test::set_all_shapes(model, [](const std::string&) { return kWeightDims; });
  const Chain chain = make_chain(model.graph(), model.sha256(), {}).value();
  const auto everything = [&] {
    std::vector<std::string> all{model.onnx_bytes().value()};
    for (std::uint32_t k = 0; k < chain.block_count(); ++k) all.push_back(extract_segment(model, chain, k, k).value().bytes);
    return all;
  };
  const std::vector<std::string> before = everything();
  const std::vector<std::string> files = list_files(folder.path()).value();

  EXPECT_FALSE(move_weights_to_file(model, folder.path() + "/missing"));
  EXPECT_EQ(everything(), before);

  ASSERT_TRUE(move_weights_to_file(model, folder.path()));
  EXPECT_LT(model.impl().proto.SpaceUsedLong(), 4096 * sizeof(float));
  EXPECT_EQ(list_files(folder.path()).value(), files);
  ASSERT_TRUE(write_file_atomic(path, model_with_weights(7)));
  EXPECT_EQ(everything(), before);
}

std::string large_model() {
  const test::Dims dims{1, 1'100'001};
  onnx::ModelProto proto = test::empty_model();
  test::add_input(proto, "x", dims);
  test::add_weight(proto, "w", dims, 2);
  test::add_constant(proto, "c", dims, 3);
  test::add_node(proto, "Sum", {"x", "w", "c"}, {"y"});
  test::add_output(proto, "y", dims);
  return proto.SerializeAsString();
}

TEST(WeightFile, OnlyAPrivateCopySurvivesTruncation) {
  const TempFolder folder = TempFolder::make("tideline-weights-test").value();
  const std::string path = folder.path() + "/model.onnx", bytes = large_model();
  ASSERT_TRUE(write_file_atomic(path, bytes));
  const Model plain = Model::load(path).value();
  Model copied = Model::load(path).value();
  EXPECT_LT(plain.impl().proto.SpaceUsedLong(), 10'000U);
  const Sha256 before = stream_model(plain)->hash().value();
  ASSERT_TRUE(move_weights_to_file(copied, folder.path()));
  std::filesystem::resize_file(path, bytes.size() - 1);
  EXPECT_EQ(copied.sha256(), sha256(bytes));
  EXPECT_EQ(stream_model(copied)->hash().value(), before);
  EXPECT_NE(plain.onnx_bytes().error().message.find("overwritten or truncated"), std::string::npos);
  EXPECT_EQ(Model::load(path).error().code, ErrorCode::kCorrupt);
}

TEST(WeightFile, StreamedWeightsAreAlignedAndProtobufReadsThem) {
  const ByteSource streamed = stream_model(Model::parse(large_model(), "m", "").value()).value();
  onnx::ModelProto whole;
  ASSERT_TRUE(whole.ParseFromString(streamed.read().value()));
  const onnx::ModelProto outline = parse_without_weights(streamed).value();
  ASSERT_EQ(outline.graph().initializer_size(), 2);
  for (int i = 0; i < 2; ++i) {
    const onnx::TensorProto& tensor = outline.graph().initializer(i);
    EXPECT_EQ(stored_offset(tensor).value() % kWeightAlignment, 0U);
    EXPECT_EQ(stored_data(tensor, streamed).hash().value(), sha256(whole.graph().initializer(i).raw_data()));
  }
}

}  // namespace
}  // namespace tideline
