// Goal: a site keeps what it has changed in model.yaml, and takes everything else from the new version.
#include "control/multisite/overrides.h"

#include <gtest/gtest.h>

#include "core/base/yaml.h"
#include "core/yaml_edit/yaml_edit.h"

namespace tideline::multisite {
namespace {

constexpr const char* kSent =
    "input: {size: 640}\noutput:\n  labels: [a]\n  steps:\n    - decode\n    - nms: {score: 0.25, iou: 0.5}\n";

std::string canonical(const std::string& yaml) { return flow_yaml(parse_yaml(yaml, "").value()); }

TEST(Overrides, WithoutAnyTheNewTextStays) {
  EXPECT_EQ(with_overrides(kSent, std::string("# mine\n") + kSent, "# new\ninput: {size: 320}\n", "").value(),
            "# new\ninput: {size: 320}\n");
}

TEST(Overrides, OwnKeysFollowTheirStep) {
  const char* const own =
      "input: {size: 640}\noutput: {labels: [a], steps: [decode, nms: {score: 0.6, iou: 0.5}]}\ngates: [motion]\n";
  const char* const next =
      "input: {size: 320}\noutput:\n  labels: [a, b]\n  steps:\n    - grid\n    - decode\n    - nms: {score: 0.3, iou: 0.7}\n";
  EXPECT_EQ(
      canonical(with_overrides(kSent, own, next, "").value()),
      canonical(
          "input: {size: 320}\noutput: {labels: [a, b], steps: [grid, decode, nms: {score: 0.6, iou: 0.7}]}\ngates: [motion]\n"));
}

TEST(Overrides, ARemovedKeyStaysRemoved) {
  const char* const own = "input: {size: 640}\noutput: {steps: [decode, nms: {score: 0.25, iou: 0.5}]}\n";
  EXPECT_EQ(canonical(with_overrides(kSent, own, kSent, "").value()), canonical(own));
}

TEST(Overrides, OwnLabelsFollowTheirClassOrRefuseTheVersion) {
  const auto carried = [](const std::string& sent, const std::string& own, const std::string& next) -> std::string {
    const auto file = [](const std::string& labels) { return "output: {labels: " + labels + "}\n"; };
    const auto text = with_overrides(file(sent), file(own), file(next), "");
    return text ? canonical(*text) : "";
  };
  EXPECT_EQ(carried("[person, car]", "[customer, car]", "[car, dog, person]"),
            canonical("output: {labels: [car, dog, customer]}"));
  EXPECT_EQ(carried("coco", "[customer]", "coco"), canonical("output: {labels: [customer]}"));
  EXPECT_EQ(carried("coco", "[customer]", "voc"), "");
  EXPECT_EQ(carried("names.txt", "[customer]", "names.txt"), "");
  EXPECT_EQ(carried("[person, car]", "[customer]", "[car, person]"), "");
}

TEST(Overrides, OneWithoutAPlaceIsAnError) {
  const char* const own = "input: {size: 640}\noutput: {labels: [a], steps: [decode, nms: {score: 0.6, iou: 0.5}]}\n";
  EXPECT_FALSE(with_overrides(kSent, own, "input: {size: 640}\noutput: {steps: [softmax]}\n", ""));
}

}  // namespace
}  // namespace tideline::multisite
