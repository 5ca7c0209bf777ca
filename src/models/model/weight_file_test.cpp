// Goal: a model whose weights were moved to a file gives the same bytes as before, and holds no weights in memory.
#include "models/model/weight_file.h"

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/model/model_impl.h"
#include "models/model/segment.h"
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

}  // namespace
}  // namespace tideline
