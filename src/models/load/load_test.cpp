// Goal: a model in memory and the same model in a file become the same chain, and the unsplit model answers its inputs by name.
#include <gtest/gtest.h>

#include "models/load/compare.h"
#include "models/load/load.h"
#include "models/load/unsplit.h"
#include "models/model/test_models.h"
#include "models/zoo/zoo.h"

namespace tideline {
namespace {

TEST(LoadTest, AModelInMemory) {
  const auto onnx = zoo_model("lenet5", 1);
  ASSERT_TRUE(onnx);
  std::vector<std::string> notes;
  const Control control{.on_progress = [&](const Step& step) { notes.push_back(std::string(step.note)); }};
  const auto loaded = load_model_bytes(*onnx, "lenet5", {}, control);
  ASSERT_TRUE(loaded) << loaded.error().message;
  EXPECT_EQ(notes, (std::vector<std::string>{"", "running it once", "finding its cuts"}));
  ASSERT_EQ(loaded->sample.size(), loaded->chain.cuts[0].tensors.size());
  auto unsplit = Unsplit::load(*loaded);
  ASSERT_TRUE(unsplit) << unsplit.error().message;
  const auto once = unsplit->run(loaded->sample, {});
  const auto again = unsplit->run(loaded->sample, {});
  ASSERT_TRUE(once && again);
  ASSERT_EQ(once->size(), loaded->chain.cuts.back().tensors.size());
  EXPECT_TRUE(compare((*once)[0], (*again)[0]).is_identical);
}

TEST(LoadTest, ACancelledCallerIsHeard) {
  const auto onnx = zoo_model("lenet5", 1);
  ASSERT_TRUE(onnx);
  const Control control;
  control.cancel.cancel();
  const auto loaded = load_model_bytes(*onnx, "lenet5", {}, control);
  ASSERT_FALSE(loaded);
  EXPECT_EQ(loaded.error().code, ErrorCode::kCancelled);
}

// Four layers of equal work beside one tensor that all of them carry on, as in a transformer.
std::string carried_model() {
  onnx::ModelProto model = test::empty_model();
  test::add_input(model, "x", {1, 8});
  std::string last = "x";
  for (int i = 0; i < 4; ++i) {
    const std::string number = std::to_string(i);
    test::add_weight(model, "w" + number, {8, 8}, 0.1F);
    test::add_node(model, "MatMul", {last, "w" + number}, {"product" + number});
    last = "product" + number;
  }
  test::add_node(model, "Add", {last, "x"}, {"y"});
  test::add_output(model, "y", {1, 8});
  return model.SerializeAsString();
}

TEST(LoadTest, AModelWithFewPlacesToCutIsCutWider) {
  const auto load = [](ModelArguments arguments) {
    return std::move(load_model_bytes(carried_model(), "m", arguments, {}).value());
  };
  const LoadedModel narrow = load({});
  EXPECT_EQ(narrow.chain.block_count(), 1U);
  EXPECT_TRUE(narrow.width_note.empty());
  const LoadedModel chosen = load({.cut_width = std::nullopt});
  EXPECT_EQ(chosen.cut_width, 2U);
  EXPECT_GE(chosen.chain.block_count(), 4U);
  EXPECT_EQ(width_hint(chosen), chosen.width_note);
  EXPECT_NE(chosen.width_note.find("--cut-width 2"), std::string::npos) << chosen.width_note;
  // What was measured or planned with another width goes on with that.
  const LoadedModel known = load({.cut_width = std::nullopt, .known_chains = {narrow.chain.sha256}});
  EXPECT_EQ(known.chain.sha256, narrow.chain.sha256);
  EXPECT_EQ(load({.cut_width = std::nullopt, .known_chains = {chosen.chain.structure_sha256}}).cut_width, 2U);
  // One with places enough stays as it was.
  const LoadedModel lenet =
      std::move(load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {.cut_width = std::nullopt}, {}).value());
  EXPECT_EQ(lenet.cut_width, 1U);
}

}  // namespace
}  // namespace tideline
