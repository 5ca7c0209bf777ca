// Goal: the `values` of model.yaml reach events, a sink's filters and Home Assistant with their units and thresholds.
#include <cmath>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "models/model/model_config.h"
#include "models/output/reason_output.h"
#include "net/results/result_json.h"
#include "runtime/alarms/alarm_step.h"
#include "runtime/events/decode_result.h"
#include "runtime/sinks/task_states.h"

namespace tideline {
namespace {

constexpr std::string_view kMeterYaml = R"(version: 1
values:  # of the meter
  - {name: power, index: -1, scale: 1000, offset: 5, unit: W, device_class: power, above: 705}
  - {name: cell.1, unit: "\u00b0C"}
shapes: {x: [1, 8]}
)";

ModelSignature meter_signature() {
  return {.endings = {{{"y"}}}, .named_values = parse_model_config(kMeterYaml, "")->named_values};
}

answers::Event meter_event(const ModelSignature& signature, std::vector<float> numbers, std::int64_t taken_ms,
                           const std::string& sensor = "") {
  std::vector<Tensor> outputs(1);
  outputs[0].spec = {"y", DType::kFloat32, {1, static_cast<std::int64_t>(numbers.size())}};
  outputs[0].data = Buffer::copy_of(std::as_bytes(std::span(numbers)));
  answers::Event event{.task = "pump", .source = "gw1", .taken_ms = taken_ms};
  event.sensor = sensor;
  event.result = std::make_shared<const ModelResult>(decode_result(signature, outputs, {}));
  return event;
}

class Latch {
 public:
  answers::Event operator()(answers::Event event, const ModelSignature& signature, SteadyTime now = {}) {
    step_.see(
        event, {.scoring = {signature.named_values}}, [](const answers::Event&) {}, now);
    return event;
  }

 private:
  alarms::AlarmStep step_{nullptr, ""};
};

TEST(NamedValues, AreInEventsAndSurviveAStoredSignature) {
  const ModelSignature signature = parse_signature(write_signature(meter_signature())).value();
  EXPECT_EQ(signature.named_values, meter_signature().named_values);
  auto written = result_json(*meter_event(signature, {21.3F, 0.7F}, 0).result);
  written.erase("outputs");
  // 0.7F * 1000 + 5 is not above 705.
  EXPECT_EQ(written.dump(-1, ' ', true),
            R"({"values":{"power":705.0,"cell.1":21.3},"units":{"power":"W","cell.1":"\u00b0C"},"alerts":[]})");
  EXPECT_EQ(result_json(*meter_event(signature, {0, 0.71F}, 0).result)["alerts"].dump(), R"(["power"])");
  EXPECT_EQ(result_json(*meter_event(signature, {0, NAN}, 0).result)["values"]["power"], nullptr);
}

TEST(NamedValues, MistakesAreNamed) {
  for (const auto& [yaml, cause] : {std::pair{"values: [{name: a}, {name: a}]", "appears twice"},
                                    {"values: [{name: a, above: 1, below: 2}]", "every value would be an alert"},
                                    {"values: [{name: \"a'}}\"}]", "a name must be"},
                                    {"{values: [{name: a}], output: {steps: [argmax]}}", "classes or boxes"}})
    EXPECT_THAT(parse_model_config(yaml, "").error().message, testing::HasSubstr(cause));
  const std::vector<TensorSpec> outputs{{"y", DType::kFloat32, {1, 2}}};
  EXPECT_TRUE(check_value_sections({{.name = "a", .tensor = "y", .index = -2}}, outputs));
  EXPECT_THAT(check_value_sections({{.name = "a", .index = 2}}, outputs).error().message, testing::HasSubstr("outside"));
  EXPECT_THAT(check_value_sections({{.name = "a", .tensor = "z"}}, outputs).error().message,
              testing::HasSubstr("outputs are: y"));
}

TEST(NamedValues, AlertsAreClassesForFilters) {
  const ModelSignature signature = meter_signature();
  answers::EventFilter alerts({.classes = {"power"}}), changes({.changes = true});
  std::string passed, changed;
  Latch latch;
  std::int64_t now_ms = 0;
  // One result a second, with a dip that is shorter than the hold time.
  for (const char level : std::string_view("--++-++-----")) {
    const answers::Event event = latch(meter_event(signature, {0, level == '+' ? 1.0F : 0.0F}, now_ms += 1000), signature);
    passed += alerts.pass(event) ? 'x' : '.';
    changed += changes.pass(event) ? 'x' : '.';
  }
  EXPECT_EQ(passed, "..xx.xx.....");
  EXPECT_EQ(changed, "..x.......x.");
}

TEST(NamedValues, BecomeSensorsOfHomeAssistant) {
  const ModelSignature signature = meter_signature();
  answers::TaskStates states({.topic = "home/{task}"}, "");
  states.expect("pump", "gw1", 100, true);
  EXPECT_THAT(states.take_new(), testing::ElementsAre(testing::Pair("home/pump/status", "offline")));
  const answers::TaskStates::Time start{};
  Latch latch;
  const auto state_after = [&](float power, int ms) {
    states.see(latch(meter_event(signature, {20, power}, ms), signature), start + std::chrono::milliseconds(ms));
    return states.take_new();
  };
  auto messages = state_after(0.1F, 1);
  const auto config = nlohmann::json::parse(messages["homeassistant/sensor/tideline_home_pump/value_power/config"]);
  EXPECT_EQ(config["unit_of_measurement"], "W");
  EXPECT_EQ(config["device_class"], "power");
  EXPECT_EQ(config["state_topic"], "home/pump/state");
  EXPECT_NE(messages["homeassistant/binary_sensor/tideline_home_pump/alert_power/config"], "");
  EXPECT_EQ(messages.at("homeassistant/sensor/tideline_home_pump/seen/config"), "");
  EXPECT_EQ(messages["home/pump/state"], R"({"values":{"power":105.0,"cell.1":20.0},"alerts":{"power":"OFF"}})");
  // Values wait for the next second, and an alert does not.
  EXPECT_THAT(state_after(0.2F, 100), testing::IsEmpty());
  EXPECT_THAT(state_after(0.9F, 200)["home/pump/state"], testing::HasSubstr("ON"));
  EXPECT_THAT(state_after(0.8F, 300), testing::IsEmpty());
  states.look(start + std::chrono::seconds(2));
  EXPECT_THAT(states.take_new()["home/pump/state"], testing::HasSubstr("805"));
}

TEST(NamedValues, AnAlertHasItsReasonInEventsAndInHomeAssistant) {
  const ModelSignature written{.endings = {{{"score"}, {std::string(kReasonOutput)}}},
                               .named_values = {{.name = "anomaly", .above = 1}},
                               .reason_fields = {"flow", "heat"}};
  const ModelSignature signature = parse_signature(write_signature(written)).value();
  const auto event_of = [&](float score, std::vector<float> reason) {
    std::vector<Tensor> outputs(2);
    outputs[0].spec = {"score", DType::kFloat32, {1, 1}};
    outputs[0].data = Buffer::copy_of(std::as_bytes(std::span(&score, 1)));
    outputs[1].spec = {std::string(kReasonOutput), DType::kFloat32, {1, std::ssize(reason)}};
    outputs[1].data = Buffer::copy_of(std::as_bytes(std::span(reason)));
    return answers::Event{
        .task = "pump", .source = "gw1", .result = std::make_shared<const ModelResult>(decode_result(signature, outputs, {}))};
  };
  const answers::Event alert = event_of(2, {0, 1, 38.2F, 54.1F, 106.5F, 5, 37});
  EXPECT_EQ(result_json(*alert.result)["reasons"]["anomaly"].dump(),
            R"({"field":"heat","check":"level","value":38.2,"low":54.1,"high":106.5,)"
            R"("text":"heat is 38.2; normal is 54.1 to 106.5"})");
  EXPECT_FALSE(result_json(*event_of(0.5F, {0, 1, 60, 54, 106, 5, 60}).result).contains("reasons"));
  // The numbers come from another node.
  for (const std::vector<float>& damaged :
       {std::vector<float>{0, 2, 0, 0, 0, 0, 0}, {kReasonCheckNames.size(), 0, 0, 0, 0, 0, 0}, {NAN, -1, 0, 0, 0, 0, 0}, {0, 0}})
    EXPECT_FALSE(result_json(*event_of(2, damaged).result).contains("reasons"));

  answers::TaskStates states({.topic = "home/{task}"}, "");
  states.expect("pump", "gw1", 100, true);
  states.see(Latch()(alert, signature), {});
  auto messages = states.take_new();
  EXPECT_THAT(messages["homeassistant/binary_sensor/tideline_home_pump/alert_anomaly/config"],
              testing::HasSubstr("value_json['reasons']['anomaly']"));
  EXPECT_EQ(nlohmann::json::parse(messages["home/pump/state"])["reasons"]["anomaly"]["field"], "heat");
}

TEST(NamedValues, ASensorThatSendsBatchesStaysOnline) {
  answers::TaskStates states({.topic = "home/{task}"}, "");
  const auto at = [](int ms) { return answers::TaskStates::Time() + std::chrono::milliseconds(ms); };
  const auto status_at = [&](int ms) {
    (void)states.take_new();
    states.look(at(ms));
    return states.take_new()["home/pump/sensors/a/status"];
  };
  Latch latch;
  for (int batch = 0; batch < 20; ++batch) {
    for (int i = 0; i < 20; ++i) {
      const auto now = at(300'000 * batch + 10 * i);
      states.see(latch(meter_event({}, {1}, 0, "a"), {}, now), now);
    }
    EXPECT_EQ(status_at(300'000 * (batch + 1)), "") << batch;
  }
  EXPECT_EQ(status_at(300'000 * 25), "offline");
}

TEST(NamedValues, EachSensorIsADeviceAndUnnamedNumbersAreShown) {
  answers::TaskStates states({.topic = "home/{task}"}, "");
  states.expect("pump", "gw1", 100);
  states.see(meter_event({}, {1}, 0, "plant/a"), {});
  states.see(meter_event({}, {2}, 0, "plant+a"), {});
  auto messages = states.take_new();
  EXPECT_EQ(messages["home/pump/sensors/plant%2Fa/state"], R"({"values":{"y":1.0},"alerts":{}})");
  EXPECT_EQ(messages["home/pump/sensors/plant%2Ba/state"], R"({"values":{"y":2.0},"alerts":{}})");
  EXPECT_EQ(messages["home/pump/status"], "online");
  EXPECT_EQ(messages.at("homeassistant/sensor/tideline_home_pump/seen/config"), "");
}

}  // namespace
}  // namespace tideline
