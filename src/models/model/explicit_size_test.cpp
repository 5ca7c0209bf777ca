// Goal: a `boxes` step has the size of the input section, and nodes that require it in the step get it there.
#include "models/model/explicit_size.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/model/model_config.h"

namespace tideline {
namespace {

TEST(StepSize, IsThatOfTheInput) {
  const std::string head = "# format: none\ninput: {size: [64, 32]}\noutput:\n  steps:\n    - boxes:";
  for (const std::string step : {" {format: rows, score: 0.5, relative: true}\n", " {score: 0.5, strides: [8], format: yolox}\n",
                                 "\n        score: 0.5\n        format: ssd\n        priors: [{cells: [1, 1], min: 8}]\n"}) {
    const auto config = parse_model_config(head + step, "model.yaml");
    ASSERT_TRUE(config) << config.error().message;
    EXPECT_THAT(config->output->steps[0].size, testing::ElementsAre(64, 32));
    // Without an input section the step must state it, as earlier releases always require.
    std::string written = with_step_size(head + step);
    EXPECT_EQ(with_step_size(written), written);
    const std::string input = "input: {size: [64, 32]}\n";
    const std::size_t at = written.find(input);
    const auto alone = parse_model_config(std::string(written).erase(at, input.size()), "model.yaml");
    ASSERT_TRUE(alone) << alone.error().message;
    EXPECT_EQ(alone->output, config->output);
    const auto edited = parse_model_config(written.replace(at, input.size(), "input: {size: [128, 64]}\n"), "model.yaml");
    ASSERT_FALSE(edited);
    EXPECT_THAT(edited.error().message, testing::HasSubstr("[64, 32] differs from input.size [128, 64]"));
  }
}

}  // namespace
}  // namespace tideline
