// What the list `gates` says, and how its errors read.
#include "models/model/gate_section.h"

#include <string>

#include <gtest/gtest.h>

#include "models/model/model_config.h"

namespace tideline {
namespace {

void refused(const std::string& gates, const std::string& part) {
  const auto config = parse_model_config("gates:\n  - " + gates + "\n", "model.yaml");
  ASSERT_FALSE(config) << gates;
  EXPECT_EQ(config.error().code, ErrorCode::kInvalidArgument);
  EXPECT_NE(config.error().message.find(part), std::string::npos) << config.error().message;
  EXPECT_NE(config.error().message.find("model.yaml:"), std::string::npos) << config.error().message;
}

TEST(GateSection, ReadsWhatIsWritten) {
  const auto config = parse_model_config(R"(
gates:
  - {exit: exit1, entropy: 0.5}
  - {exit: exit2, margin: 0.25, classes: {3: 0.75, 0: 1}}
  - {exit: 'a/b:0', probability: 1, share: 0.25}
  - {cache: picture, distance: 4, size: 200, check: 0.02}
  - {filter: motion, least: 0.01}
  - {filter: seen.onnx, no: 0.05, yes: 0.95}
  - {cache: features, at: conv3, distance: 200, evict: lfu}
  - {filter: a/b.onnx, config: b.yaml, no: 0.05, class: 3, check: 0.1}
)",
                                         "model.yaml");
  ASSERT_TRUE(config) << config.error().message;
  const std::vector<GateSection> expected{
      ExitGate{.output = "exit1", .rule = {.measure = ExitMeasure::kEntropy, .threshold = 0.5}},
      ExitGate{.output = "exit2", .rule = {.measure = ExitMeasure::kMargin, .threshold = 0.25, .classes = {{3, 0.75}, {0, 1}}}},
      ExitGate{.output = "a/b:0", .rule = {.measure = ExitMeasure::kProbability, .threshold = 1}, .share = 0.25},
      CacheGate{.distance = 4, .size = 200, .check = 0.02},
      MotionGate{.least = 0.01},
      ModelGate{.name = "seen.onnx", .file = "seen.onnx", .no = 0.05, .yes = 0.95},
      CacheGate{.at = "conv3", .distance = 200, .size = 1000, .eviction = Eviction::kLfu},
      ModelGate{.name = "a/b.onnx", .file = "a/b.onnx", .config = "b.yaml", .no = 0.05, .looked_for = 3, .check = 0.1},
  };
  EXPECT_EQ(config->gates, expected);
  EXPECT_EQ(name_of(config->gates[2]), "a/b:0");
  EXPECT_EQ(name_of(config->gates[3]), "cache picture");
  EXPECT_EQ(name_of(config->gates[4]), "filter motion");
  EXPECT_EQ(name_of(config->gates[6]), "cache features at conv3");
  EXPECT_EQ(name_of(config->gates[7]), "filter a/b.onnx");
  EXPECT_TRUE(stands_at_source(config->gates[3]) && !stands_at_source(config->gates[6]));
}

TEST(GateSection, ACacheNeedsNoMoreThanItsKey) {
  const auto config = parse_model_config("gates: [{cache: picture}]\n", "model.yaml");
  ASSERT_TRUE(config) << config.error().message;
  EXPECT_EQ(config->gates.at(0), GateSection(CacheGate{.distance = 0, .size = 1000, .check = 0}));
}

TEST(GateSection, AMotionFilterExaminesRegionsUnlessItHasOnlyLeast) {
  const auto gate = [](const std::string& text) {
    return parse_model_config("gates: [" + text + "]\n", "model.yaml").value().gates.at(0);
  };
  EXPECT_EQ(gate("{filter: motion}"), GateSection(MotionGate{.cells = 3, .threshold = 6, .max_age_ms = 10'000}));
  EXPECT_EQ(gate("{filter: motion, least: 0.5}"), GateSection(MotionGate{.least = 0.5, .cells = 0, .max_age_ms = 10'000}));
  EXPECT_EQ(gate("{filter: motion, least: 0.5, threshold: 9, max_age: 1.5s}"),
            GateSection(MotionGate{.least = 0.5, .cells = 3, .threshold = 9, .max_age_ms = 1500}));
  EXPECT_EQ(gate("{cache: picture, max_age: 1h}"), GateSection(CacheGate{.size = 1000, .max_age_ms = 3'600'000}));
}

TEST(GateSection, OneSentenceSaysWhatIsWrong) {
  refused("{exit: exit1, entropy: 1.5}", "a threshold must be 0 to 1, found 1.5");
  refused("{exit: exit1, margin: -0.1}", "a threshold must be 0 to 1");
  refused("{exit: exit1}", "entropy, margin or probability");
  refused("{exit: exit1, entropy: 0.5, margin: 0.5}", "one criterion");
  refused("{exit: exit1, entropie: 0.5}", "entropy");
  refused("{exit: exit1, entropy: 0.5, classes: {dog: 0.2}}", "expected a class index");
  refused("{exit: exit1, entropy: 0.5, share: 60}", "a share of all requests must be 0 to 1");
  refused("{exit: exit1, entropy: 0.5, share: 0.6}\n  - {exit: exit2, entropy: 0.5, share: 0.5}", "add up to 1.1");
  refused("{exit: exit1, entropy: 0.5, classes: {3: 2}}", "a threshold must be 0 to 1");
  refused("{exit: '', entropy: 0.5}", "missing or too long");
  refused("{entropy: 0.5}", "a gate is one of");
  refused("{exit: exit1, cache: picture}", "a gate is one of");
  refused("{cache: features}", "at");
  refused("{cache: sounds}", "not 'sounds'");
  refused("{cache: features, at: x, distance: 257}", "0 to 256 bits");
  refused("{cache: picture, evict: fifo}", "`lru`");
  refused("{cache: picture, at: x}", "at");
  refused("{cache: picture, distance: 65}", "0 to 64 bits");
  refused("{cache: picture, size: 0}", "1 to 1000000 results");
  refused("{cache: picture, check: 2}", "a share of the hits must be 0 to 1");
  refused("{filter: sound, least: 0.1}", "not 'sound'");
  refused("{filter: motion, cells: 0}", "a region has 1 to 4096 cells");
  refused("{filter: motion, threshold: 256}", "the threshold must be 1 to 255 levels");
  refused("{filter: motion, max_age: 0}", "max_age must be 1ms to 720h");
  refused("{cache: picture, max_age: 721h}", "max_age must be 1ms to 720h");
  refused("{exit: exit1, entropy: 0.5, max_age: 1s}", "max_age");
  refused("{filter: seen.onnx}", "the filter has no threshold");
  refused("{filter: seen.onnx, no: 0.5, yes: 0.5}", "`no` must be below `yes`");
  refused("{filter: seen.onnx, no: 5}", "a probability must be 0 to 1");
  refused("{filter: seen.onnx, no: 0.1, class: -1}", "expected a class index");
  refused("{filter: seen.onnx, least: 0.1}", "least");
  refused("{filter: motion, least: 3}", "a difference must be 0 to 1");
  refused("{filter: motion, least: 0.1}\n  - {filter: motion, least: 0.2}", "the gate 'filter motion' appears twice");
  refused("{exit: e, entropy: 0.1}\n  - {exit: e, margin: 0.2}", "the gate 'e' appears twice");
}

}  // namespace
}  // namespace tideline
