// Goal: model.yaml, profiles and plans carry variants, and are written as before without any.
#include <string>
#include <utility>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/model/model_config.h"
#include "planning/plan/plan.h"
#include "planning/profile/variant_profiles.h"

namespace tideline::variant_formats {
namespace {

using testing::HasSubstr;

TEST(VariantFormats, ModelYamlListsTheMostAccurateFirst) {
  const auto config =
      parse_model_config("variants: [{name: a, model: a.onnx, accuracy: 0.9}, {name: b, model: b.onnx, accuracy: 1}]", "m.yaml");
  EXPECT_EQ(config.value().variants, (std::vector<VariantSection>{{"b", "b.onnx", 1}, {"a", "a.onnx", 0.9}}));
}

TEST(VariantFormats, ModelYamlIsRefusedWithTheCause) {
  const std::string one = "{name: a, model: a.onnx, accuracy: 0.9}";
  for (const auto& [yaml, cause] : std::vector<std::pair<std::string, std::string>>{
           {"variants: []", "an empty list"},
           {"variants: [" + one + ", " + one + "]", "appears twice"},
           {"variants: [{name: a/b, model: a.onnx, accuracy: 0.9}]", "a name must be"},
           {"variants: [{name: a, model: '', accuracy: 0.9}]", "path of an .onnx file"},
           {"variants: [{name: a, model: a.onnx}]", "accuracy"},
           {"variants: [{name: a, model: a.onnx, accuracy: 98.5}]", "at most 1"},
           {"accuracy: 0.76\nvariants: [" + one + "]", "above the model's own accuracy"},
           {"gates: [{exit: e, entropy: 0.5}]\nvariants: [" + one + "]", "early exits or feature caches"}}) {
    const auto config = parse_model_config(yaml, "m.yaml");
    ASSERT_FALSE(config) << yaml;
    EXPECT_THAT(config.error().message, HasSubstr(cause));
  }
}

TEST(VariantFormats, NodesGetModelYamlWithoutThemInAnyLayout) {
  const std::string one = "{name: a, model: 'variants[1].onnx', accuracy: 0.5}";
  for (const std::string& yaml : std::vector<std::string>{
           "accuracy: 0.9\nvariants: [" + one + "]\ninput: {size: [8, 8]}\n",
           "# variants: see below\naccuracy: 0.9\ninput: {size: [8, 8]}\nvariants:\n- " + one,
           "variants:\r\n  # int8\r\n  - name: a\r\n\r\n    model: a.onnx\r\n    accuracy: 0.5\r\naccuracy: 0.9\r\n",
           "  variants: [\n    " + one + ",\n  ]\n  accuracy: 0.9\n",
           "{variants: [" + one + "], accuracy: 0.9, input: {size: [8, 8]}}",
           R"({"accuracy": 0.9, "variants": [{"name": "a", "model": "a.onnx", "accuracy": 0.5}]})",
           "{\n \"accuracy\": 0.9,\n \"variants\": [\n  " + one + "\n ]\n}\n", "variants: [" + one + "]"}) {
    const ModelConfig whole = parse_model_config(yaml, "").value();
    const ModelConfig rest = parse_model_config(without_variants(yaml), "").value();
    EXPECT_EQ(whole.variants.size(), 1U);
    EXPECT_TRUE(rest.variants.empty()) << yaml;
    EXPECT_EQ(rest.accuracy, whole.accuracy);
    EXPECT_EQ(rest.input, whole.input);
  }
  EXPECT_EQ(without_variants("accuracy: 0.9 # no variants\n"), "accuracy: 0.9 # no variants\n");
}

TEST(VariantFormats, ProfilesAndPlansKeepThem) {
  Profile profile{.blocks = {{.name = "all", .time = Millis(4)}}, .cuts = {{.bytes = 8}, {.bytes = 4}}};
  EXPECT_THAT(write_profile(profile), testing::Not(HasSubstr("variant")));
  set_variant_profile(profile, "int8", 0.98, scaled(profile, 0.5));
  EXPECT_EQ(parse_profile(write_profile(profile), "p.json").value(), profile);
  EXPECT_EQ(scaled(profile, 3).variants[0].blocks[0].time, Millis(6));
  Profile nested = profile;
  nested.variants[0].variants = profile.variants;
  EXPECT_FALSE(parse_profile(write_profile(nested), "p.json"));

  Plan plan{.planner = "hand", .route = {"a"}, .segments = {{.node = "a"}}};
  EXPECT_THAT(write_plan(plan), testing::Not(HasSubstr("variant")));
  plan.variant = "int8";
  EXPECT_EQ(parse_plan(write_plan(plan), "plan.json").value(), plan);
  plan.exit = "early";
  EXPECT_FALSE(parse_plan(write_plan(plan), "plan.json"));
}

}  // namespace
}  // namespace tideline::variant_formats
