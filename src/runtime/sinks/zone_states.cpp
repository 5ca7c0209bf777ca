#include "runtime/sinks/zone_states.h"

#include <algorithm>
#include <cctype>
#include <utility>

#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/base/text.h"
#include "runtime/sinks/value_states.h"

namespace tideline::answers {
namespace {

// Of one zone. COCO has 80 classes; further ones count only in the zone's total.
constexpr std::size_t kZoneClassesMax = 100;
constexpr std::size_t kIdPartBytesMax = 40;

// Letters and digits stay. For other names a hash keeps "a b" and "a_b" apart, and zone "a_b" from class "b" in zone "a".
std::string id_part(const std::string& name) {
  std::string id = name.substr(0, kIdPartBytesMax);
  std::ranges::replace_if(
      id, [](unsigned char each) { return each > 127 || std::isalnum(each) == 0; }, '-');
  return id == name && id.find('-') == std::string::npos ? id : id + "-" + sha256(name).hex().substr(0, 8);
}

void add_entity_pair(const std::string& id, const std::string& name, const std::string& count, const std::string& topic,
                     std::vector<ValueEntity>& entities) {
  entities.push_back({"binary_sensor",
                      id + "_occupancy",
                      {{"name", name + " occupancy"},
                       {"state_topic", topic},
                       {"value_template", "{{ 'ON' if " + count + " > 0 else 'OFF' }}"},
                       {"device_class", "occupancy"}}});
  entities.push_back({"sensor",
                      id + "_count",
                      {{"name", name + " count"},
                       {"state_topic", topic},
                       {"value_template", "{{ " + count + " }}"},
                       {"state_class", "measurement"},
                       {"icon", "mdi:counter"}}});
}

}  // namespace

bool ZoneStates::see(const Event& event, const AnswerFilter& filter) {
  CountsByZone counts;
  for (const ZoneObjects& zone : wanted_objects(filter, event.zones)) counts[zone.zone] = counts_of(zone);
  // Sources that share one camera report the same visits, so the latest speaks for all.
  if (!event.has_upstream_copy && !sources_.empty() && !sources_.contains(event.source)) {
    CountsByZone previous = std::move(sources_.begin()->second);
    sources_.clear();
    sources_[event.source] = std::move(previous);
  }
  const auto [source, is_new] = sources_.try_emplace(event.source);
  if (!is_new && source->second == counts) return false;
  // All sources of a task have the same zones.
  if (std::erase_if(classes_, [&](const auto& zone) { return !counts.contains(zone.first); }) > 0) has_new_entities_ = true;
  for (const auto& [zone, seen] : counts) {
    const auto [entry, is_new_zone] = classes_.try_emplace(zone);
    has_new_entities_ = has_new_entities_ || is_new_zone;
    const auto add = [&, &classes = entry->second](const std::string& name) {
      if (classes.size() < kZoneClassesMax && classes.insert(name).second) has_new_entities_ = true;
    };
    // So that automations can be written before the first visitor. A number may stand for a label.
    for (const std::string& name : filter.classes)
      if (!is_digits(name)) add(name);
    for (const auto& [name, count] : seen) add(name);
  }
  source->second = std::move(counts);
  return true;
}

bool ZoneStates::clear(const std::string& source) { return sources_.erase(source) > 0; }

bool ZoneStates::take_new_entities() { return std::exchange(has_new_entities_, false); }

std::string ZoneStates::state() const {
  Json state = Json::object();
  for (const auto& [zone, classes] : classes_) {
    Counts all;
    for (const std::string& name : classes) all[name] = 0;
    std::size_t total = 0;
    for (const auto& [source, counts] : sources_) {
      const auto seen = counts.find(zone);
      if (seen == counts.end()) continue;
      for (const auto& [name, count] : seen->second) {
        all[name] += count;
        total += count;
      }
    }
    state[zone] = {{"count", total}, {"classes", all}};
  }
  return write_json(state);
}

std::vector<ValueEntity> ZoneStates::entities(const std::string& state_topic) const {
  std::vector<ValueEntity> entities;
  for (const auto& [zone, classes] : classes_) {
    // A JSON string is a string in a template too, whatever a label contains.
    const std::string id = "zone_" + id_part(zone), of_zone = fmt::format("value_json.get({}, {{}})", write_json(zone));
    add_entity_pair(id, zone, of_zone + ".get('count', 0)", state_topic, entities);
    for (const std::string& name : classes)
      add_entity_pair(id + "_" + id_part(name), zone + " " + name,
                      fmt::format("{}.get('classes', {{}}).get({}, 0)", of_zone, write_json(name)), state_topic, entities);
  }
  return entities;
}

}  // namespace tideline::answers
