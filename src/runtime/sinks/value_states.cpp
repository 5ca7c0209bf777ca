#include "runtime/sinks/value_states.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cmath>
#include <string_view>
#include <type_traits>

#include <fmt/format.h>

#include "core/base/hash.h"
#include "net/results/result_json.h"

namespace tideline::answers {
namespace {

// More are an embedding or a map, which nobody wants as sensors.
constexpr std::size_t kUnnamedValuesMax = 16;

// Home Assistant's object ids have no dots. The hash keeps "a.b" and "a_b" apart.
std::string value_id(const std::string& name) {
  std::string id = name;
  std::ranges::replace(id, '.', '_');
  return id == name ? id : id + "_" + sha256(name).hex().substr(0, 8);
}

// Tensor names are any text, and this one goes into a template.
std::string value_name_of(std::string_view tensor) {
  constexpr std::size_t kBytesMax = 40;
  std::string name(tensor.substr(0, kBytesMax));
  std::ranges::replace_if(
      name, [](unsigned char each) { return each > 127 || std::isalnum(each) == 0; }, '_');
  return name.empty() ? "output" : name;
}

}  // namespace

std::vector<NamedValue> shown_values(const OutputArrays& result) {
  if (!result.named.empty()) return result.named;
  std::vector<NamedValue> values;
  for (const OutputArrays::Array& array : result.arrays) {
    const auto add = [&](const auto& numbers) {
      if constexpr (!std::is_same_v<std::decay_t<decltype(numbers)>, std::monostate>) {
        if (values.size() + numbers.size() > kUnnamedValuesMax) return;
        for (std::size_t i = 0; i < numbers.size(); ++i) {
          std::string name = value_name_of(array.spec.name) + (numbers.size() > 1 ? fmt::format("_{}", i) : "");
          while (std::ranges::find(values, name, &NamedValue::name) != values.end()) name += '_';
          values.push_back({.name = std::move(name), .value = to_float_digits(static_cast<double>(numbers[i]))});
        }
      }
    };
    std::visit(add, array.values);
  }
  return values;
}

std::vector<ValueEntity> value_entities(const std::vector<NamedValue>& values, const std::string& state_topic) {
  std::vector<ValueEntity> entities;
  for (const NamedValue& value : values) {
    // Not value_json.values: in a template that is the method of a dictionary.
    Json sensor{{"name", value.name},
                {"state_topic", state_topic},
                {"value_template", fmt::format("{{{{ value_json['values']['{}'] }}}}", value.name)}};
    if (!value.unit.empty()) sensor["unit_of_measurement"] = value.unit;
    if (!value.device_class.empty()) sensor["device_class"] = value.device_class;
    // Home Assistant takes these classes for meter totals, and warns if they are called measurements.
    constexpr std::array<std::string_view, 5> kTotals{"energy", "gas", "monetary", "volume", "water"};
    if (std::ranges::find(kTotals, value.device_class) == kTotals.end()) sensor["state_class"] = "measurement";
    entities.push_back({"sensor", "value_" + value_id(value.name), std::move(sensor)});
    if (!value.is_alert) continue;
    entities.push_back({"binary_sensor",
                        "alert_" + value_id(value.name),
                        {{"name", value.name + " alert"},
                         {"state_topic", state_topic},
                         {"value_template", fmt::format("{{{{ value_json['alerts']['{}'] }}}}", value.name)}}});
    if (!value.reason) continue;
    entities.back().config.update(
        {{"json_attributes_topic", state_topic},
         {"json_attributes_template", fmt::format("{{{{ value_json['reasons']['{}'] | tojson }}}}", value.name)}});
  }
  return entities;
}

std::string value_state(const std::vector<NamedValue>& values, const Counts& alerts) {
  Json state{{"values", Json::object()}, {"alerts", Json::object()}};
  for (const NamedValue& value : values) {
    // null renders as "None", which Home Assistant shows as unknown.
    state["values"][value.name] = std::isfinite(value.value) ? Json(value.value) : Json(nullptr);
    if (value.is_alert) state["alerts"][value.name] = alerts.contains(value.name) ? "ON" : "OFF";
    if (value.reason) state["reasons"][value.name] = value.is_alert.value_or(false) ? reason_json(*value.reason) : Json::object();
  }
  return write_json(state);
}

}  // namespace tideline::answers
