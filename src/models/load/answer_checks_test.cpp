// Goal: labels that are not the model's are refused, and boxes that cannot be right are doubted. Method: chains of output steps
// alone, with the shapes of real exports, and answers made by hand.
#include "models/load/answer_checks.h"

#include <cstring>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/output/output_steps.h"
#include "models/zoo/zoo.h"

namespace tideline {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

Chain chain_of(const std::string& steps, std::vector<TensorSpec> in) {
  Chain chain;
  chain.output_steps = *parse_output_steps(steps);
  chain.cuts.emplace_back().tensors = std::move(in);
  for (std::size_t k = 0; k < chain.output_steps.size(); ++k) {
    const auto made = output_step_specs(chain.output_steps[k], chain.cuts.back().tensors, OpenSizes::kLargest);
    EXPECT_TRUE(made) << made.error().message;
    chain.cuts.emplace_back().tensors = *made;
    chain.blocks.emplace_back().output_step = static_cast<std::uint32_t>(k);
  }
  return chain;
}

TEST(Labels, AreAsManyAsTheClasses) {
  struct Case {
    const char* steps;
    std::vector<std::int64_t> shape;
    std::size_t labels;
    const char* refused;  // empty: accepted
  };
  const char* const yolov8 = R"([{"boxes": {"format": "yolov8", "score": 0.3}}, {"nms": {"iou": 0.5}}])";
  const char* const rows = R"([{"boxes": {"format": "rows", "score": 0.3}}])";
  for (const Case& test : std::vector<Case>{
           {yolov8, {1, 84, 8400}, 80, ""},
           {yolov8, {1, 84, 8400}, 0, ""},
           {yolov8, {1, 116, 8400}, 80, "112 classes in float32[1,116,8400]: the 32 numbers after 80 classes look like the mask"},
           {yolov8, {1, 56, 8400}, 1, "key points of a pose"},
           {yolov8, {1, 20, 21504}, 15, "oriented boxes"},
           {yolov8, {1, 84, 8400}, 91, "91 labels"},
           {rows, {1, 25200, 85}, 80, ""},
           {rows, {1, 300, 84}, 80, "`objectness: false`"},
           {R"(["softmax", {"topk": {"k": 5}}])", {1, 1000}, 1000, ""},
           {R"(["softmax", {"topk": {"k": 5}}])", {1, 1001}, 1000, "background"},
           {R"(["softmax", {"topk": {"k": 5}}])", {1, 10}, 1000, "10 classes in float32[1,10]"},
           {R"([{"argmax": {"axis": 1}}])", {1, 21, 8, 8}, 21, ""},
           {R"([{"argmax": {"axis": 1}}])", {1, 21, 8, 8}, 20, "21 classes"},
       }) {
    const Chain chain = chain_of(test.steps, {{"y", DType::kFloat32, test.shape}});
    const auto note = check_labels(chain, std::vector<std::string>(test.labels, "x"));
    if (*test.refused == '\0') {
      ASSERT_TRUE(note) << note.error().message;
      EXPECT_EQ(*note, "");
    } else {
      ASSERT_FALSE(note) << test.refused;
      EXPECT_THAT(note.error().message, HasSubstr(test.refused));
    }
  }
  // Names of the first classes alone are odd and no mistake.
  const auto note = check_labels(chain_of(R"([{"topk": {"k": 5}}])", {{"y", DType::kFloat32, {1, 10}}}), {"a", "b", "c"});
  ASSERT_TRUE(note) << note.error().message;
  EXPECT_THAT(*note, HasSubstr("there are 3 labels"));
}

TEST(AnswerNotes, DoubtWhatCannotBe) {
  auto made = load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {}, {});
  ASSERT_TRUE(made) << made.error().message;
  LoadedModel& loaded = *made;
  loaded.chain = chain_of(R"([{"boxes": {"format": "yolov8", "score": 0.3}}])", {{"y", DType::kFloat32, {1, 84, 8400}}});
  const auto notes = [&](const std::vector<float>& rows) {
    std::vector<Tensor> outputs;
    outputs.push_back({{"boxes", DType::kFloat32, {static_cast<std::int64_t>(rows.size() / 6), 6}},
                       Buffer::copy_of(std::as_bytes(std::span(rows)))});
    return answer_notes(loaded, outputs);
  };
  EXPECT_THAT(notes({}), IsEmpty());
  EXPECT_THAT(notes({0.1F, 0.2F, 0.5F, 0.9F, 0.8F, 3}), ElementsAre(HasSubstr("relative: true")));
  // One real box is enough, and a batch's missing rows are none.
  EXPECT_THAT(notes({0.1F, 0.2F, 0.5F, 0.9F, 0.8F, 3, 10, 10, 90, 80, 0.5F, 3}), IsEmpty());
  EXPECT_THAT(notes({10, 10, 90, 80, 0.5F, 3, -1, -1, -1, -1, -1, -1}), IsEmpty());
  loaded.labels = {"a", "b", "c"};
  EXPECT_THAT(notes({10, 10, 90, 80, 0.5F, 3}), ElementsAre(HasSubstr("background: first")));
  loaded.labels.clear();
  loaded.chain.input = InputSection{.width = 100, .height = 100};
  EXPECT_THAT(notes({-20, 10, 120, 80, 0.5F, 3}), IsEmpty());
  EXPECT_THAT(notes({10, 10, 90, 80, 0.5F, 3, 300, 10, 340, 80, 0.4F, 3}), ElementsAre(HasSubstr("1 of 2 boxes lie outside")));
  const std::vector<float> logits{9.5F, 2};
  const std::vector<std::int64_t> classes{1, 0};
  std::vector<Tensor> best;
  best.push_back({{"values", DType::kFloat32, {1, 2}}, Buffer::copy_of(std::as_bytes(std::span(logits)))});
  best.push_back({{"classes", DType::kInt64, {1, 2}}, Buffer::copy_of(std::as_bytes(std::span(classes)))});
  loaded.chain.output_steps = parse_output_steps(R"([{"topk": {"k": 2}}])").value();
  EXPECT_THAT(answer_notes(loaded, best), ElementsAre(HasSubstr("`softmax`")));
}

}  // namespace
}  // namespace tideline
