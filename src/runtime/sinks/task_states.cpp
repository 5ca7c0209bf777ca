#include "runtime/sinks/task_states.h"

#include <algorithm>
#include <array>
#include <tuple>
#include <utility>

#include <fmt/format.h>

#include "core/base/address_parts.h"
#include "core/base/hash.h"
#include "core/base/text.h"
#include "runtime/sinks/event_json.h"
#include "runtime/sinks/value_states.h"

namespace tideline::answers {
namespace {

// Home Assistant refuses longer states.
constexpr std::size_t kStateBytesMax = 250;
// Home Assistant records every state, and a sound model has dozens of results a second.
constexpr std::chrono::seconds kBetweenValues{1};
constexpr std::chrono::seconds kBetweenSparseValues{60};

// Of a topic, as Home Assistant has its ids.
std::string plain_id(const std::string& topic) {
  std::string id = "tideline_" + topic;
  for (char& each : id)
    if (std::isalnum(static_cast<unsigned char>(each)) == 0 && each != '_' && each != '-') each = '_';
  return id;
}

// "2 person, car".
std::string in_words(const Counts& counts) {
  std::string words;
  for (const auto& [name, count] : counts) {
    const std::string next = (words.empty() ? "" : ", ") + (count > 1 ? fmt::format("{} {}", count, name) : name);
    if (words.size() + next.size() > kStateBytesMax) return words + " ..";
    words += next;
  }
  return words.empty() ? "nothing" : words;
}

}  // namespace

DiscoveryIds::DiscoveryIds(std::vector<std::string> topics) {
  const auto rank = [](const std::string& topic) { return std::tuple(std::count(topic.begin(), topic.end(), '.'), topic); };
  std::sort(topics.begin(), topics.end(), [&](const std::string& a, const std::string& b) { return rank(a) < rank(b); });
  for (const std::string& topic : topics) (void)id_of(topic);
}

std::string DiscoveryIds::id_of(const std::string& topic) {
  const std::lock_guard lock(mutex_);
  if (const auto known = ids_.find(topic); known != ids_.end()) return known->second;
  std::string id = plain_id(topic);
  while (!taken_.insert(id).second) id += "_" + sha256(topic).hex().substr(0, 8);
  return ids_[topic] = id;
}

TaskStates::TaskStates(AnswerSink sink, std::string status_topic, std::shared_ptr<DiscoveryIds> ids, SiteId site_id)
    : sink_(std::move(sink)),
      status_topic_(std::move(status_topic)),
      ids_(std::move(ids)),
      site_id_(std::move(site_id)),
      filter_({.classes = sink_.filter.classes, .score = sink_.filter.score, .changes = true, .zones = sink_.filter.zones}) {}

TaskStates::Task& TaskStates::task_at(const std::string& topic, const std::string& name) {
  const auto [found, is_new] = tasks_.try_emplace(topic);
  if (is_new) found->second.name = name;
  return found->second;
}

void TaskStates::expect(const std::string& task, const std::string& source, std::int64_t period_ms, bool is_numeric) {
  const std::string topic = with_names(sink_.topic, task, source);
  Task& expected = task_at(topic, task);
  if (!is_numeric) set_has_counts(topic, expected, true);
  constexpr int kPeriodsMissed = 3;
  expected.sources[source].min_timeout = kPeriodsMissed * std::chrono::milliseconds(period_ms);
  if (expected.status.empty()) set_status(topic, expected, "offline");
}

void TaskStates::set_routes(const std::vector<Route>& routes, Time now) {
  const std::set<std::string> before = std::exchange(routed_, {});
  for (const Route& route : routes) {
    const std::string topic = with_names(sink_.topic, route.task, route.source);
    routed_.insert(topic);
    removed_.erase(topic);
    // The entities of a known task follow its results.
    expect(route.task, route.source, route.period_ms, route.is_numeric || before.contains(topic));
    // A process that crashed has left its last counts at the broker.
    if (route.has_zones && !before.contains(topic)) send_zones(topic, tasks_.at(topic));
  }
  for (auto& [topic, task] : tasks_) {
    const std::string of_task = task.is_sensor ? topic.substr(0, topic.rfind("/sensors/")) : topic;
    if (!before.contains(of_task) || routed_.contains(of_task)) continue;
    removed_[of_task] = now;
    end_task(topic, task);
  }
}

TaskStates::Source& TaskStates::record_arrival(const std::string& topic, Task& task, const Event& event, Time now) {
  Source& source = task.sources[event.source];
  source.record_arrival(now, std::max(event.silence_timeout, source.min_timeout));
  set_status(topic, task, "online");
  return source;
}

void TaskStates::see(const Event& event, Time now) {
  // A leave may come from a source that has long been silent.
  if (event.visit || event.is_notice) return;
  std::string topic = with_names(sink_.topic, event.task, event.source);
  // The last results of a removed task must not bring it back. Later ones belong to a submitted task of that name.
  if (const auto removed = removed_.find(topic); removed != removed_.end() && now - removed->second < kSilenceTimeoutMin) return;
  std::chrono::milliseconds task_timeout{0};
  if (!event.sensor.empty()) {
    Task& parent = task_at(topic, event.task);
    task_timeout = record_arrival(topic, parent, event, now).min_timeout;
    set_has_counts(topic, parent, false);
    topic += "/sensors/" + percent_encoded(event.sensor, "/+#%");
  }
  Task& task = task_at(topic, event.sensor.empty() ? event.task : event.task + " " + event.sensor);
  task.is_sensor = !event.sensor.empty();
  const bool is_first = !task.sources[event.source].has_arrived;
  Source& source = record_arrival(topic, task, event, now);
  source.timeout = std::max(source.timeout, task_timeout);
  if (!event.zones.empty() && task.zones.see(event, sink_.filter)) send_zones(topic, task);
  const auto* numbers = event.result ? std::get_if<OutputArrays>(event.result.get()) : nullptr;
  if (event.result) set_has_counts(topic, task, numbers == nullptr);
  if (numbers != nullptr) {
    task.values = shown_values(*numbers);
    apply_alarms(event.alarms, task.values);
    Counts alerts;
    for (const Alarm& alarm : event.alarms)
      if (sink_.filter.classes.empty() || std::ranges::count(sink_.filter.classes, alarm.value) > 0) ++alerts[alarm.value];
    task.has_new_values = true;
    announce_values(topic, task);
    return send_values(topic, task, now, std::exchange(source.seen, alerts) != alerts);
  }
  const auto changed = filter_.pass(event, now);
  const auto seen = changed ? counts_of(*changed) : std::optional<Counts>();
  if (seen) source.seen = *seen;
  // Nothing at the start is a state too.
  if (seen || (is_first && counts_of(event))) set_state(topic, task);
}

void TaskStates::see_accounts(const std::map<std::string, SourceAccount>& accounts) {
  for (auto& [topic, task] : tasks_) {
    const auto found = task.is_sensor ? accounts.end() : accounts.find(task.name);
    if (found == accounts.end() || task.account == found->second) continue;
    Json state;
    for (const auto& [entry, count] : found->second.entries()) state[entry] = count;
    new_[topic + "/account"] = write_json(state);
    if (std::exchange(task.account, found->second)) continue;
    for (const auto& [entry, name] : {std::pair{"queued", "Queued inputs"}, std::pair{"lost", "Lost inputs"}})
      announce(topic, task, "sensor", fmt::format("account-{}", entry),
               {{"name", name},
                {"state_topic", topic + "/account"},
                {"value_template", fmt::format("{{{{ value_json.{} }}}}", entry)},
                {"state_class", "measurement"},
                {"entity_category", "diagnostic"}});
  }
}

std::string TaskStates::sensor_status_filter() const {
  std::string filter;
  for (const std::string& level : split(sink_.topic, '/')) filter += (level.find('{') == std::string::npos ? level : "+") + "/";
  return filter + "sensors/+/status";
}

void TaskStates::recall(const std::string& status_topic) {
  std::string topic = status_topic.substr(0, status_topic.rfind('/'));
  recalled_[topic.substr(0, topic.rfind("/sensors/"))].insert(topic);
}

void TaskStates::look(Time now) {
  // Other sites may share the prefix, so only the sensors of known tasks are ours.
  std::erase_if(recalled_, [&](const auto& entry) {
    if (!tasks_.contains(entry.first)) return false;
    for (const std::string& sensor : entry.second)
      if (!tasks_.contains(sensor)) new_[sensor + "/status"] = "offline";
    return true;
  });
  for (auto& [topic, task] : tasks_) {
    bool is_online = false;
    for (auto& [name, source] : task.sources) {
      if (source.is_alive(now))
        is_online = true;
      else if (task.zones.clear(name))
        send_zones(topic, task);
    }
    if (!is_online) set_status(topic, task, "offline");
    send_values(topic, task, now, false);
  }
}

void TaskStates::end() {
  for (auto& [topic, task] : tasks_) end_task(topic, task);
}

void TaskStates::end_task(const std::string& topic, Task& task) {
  for (const auto& [name, source] : task.sources)
    if (task.zones.clear(name)) send_zones(topic, task);
  set_status(topic, task, "offline");
}

void TaskStates::send_zones(const std::string& topic, Task& task) {
  new_[topic + "/zones"] = task.zones.state();
  if (!task.zones.take_new_entities()) return;
  for (const std::string& earlier : std::exchange(task.zone_entities, {})) withdraw(earlier);
  for (ValueEntity& entity : task.zones.entities(topic + "/zones"))
    task.zone_entities.insert(announce(topic, task, entity.component, entity.object_id, std::move(entity.config)));
}

std::map<std::string, std::string> TaskStates::take_new() { return std::exchange(new_, {}); }

void TaskStates::set_status(const std::string& topic, Task& task, const std::string& status) {
  if (task.status == status) return;
  task.status = status;
  new_[topic + "/status"] = status;
}

// What all sources of the task see together: a topic without {source} is of them all.
void TaskStates::set_state(const std::string& topic, const Task& task) {
  Counts all;
  std::size_t count = 0;
  for (const auto& [name, source] : task.sources)
    for (const auto& [thing, number] : source.seen) {
      all[thing] += number;
      count += number;
    }
  Json classes = Json::object();
  for (const auto& [name, number] : all) classes[name] = number;
  new_[topic + "/state"] = write_json(Json{{"count", count}, {"seen", in_words(all)}, {"classes", std::move(classes)}});
}

void TaskStates::send_values(const std::string& topic, Task& task, Time now, bool is_urgent) {
  const std::chrono::seconds pause = site_id_.is_sparse ? kBetweenSparseValues : kBetweenValues;
  if (!task.has_new_values || (!is_urgent && task.values_sent && now - *task.values_sent < pause)) return;
  Counts alerts;
  for (const auto& [name, source] : task.sources) alerts.insert(source.seen.begin(), source.seen.end());
  new_[topic + "/state"] = value_state(task.values, alerts);
  task.has_new_values = false;
  task.values_sent = now;
}

std::string TaskStates::announce(const std::string& topic, const Task& task, const std::string& component,
                                 const std::string& object_id, Json config) {
  if (!ids_) return {};
  const std::string id = ids_->id_of(topic);
  config["unique_id"] = id + "_" + object_id;
  if (!status_topic_.empty()) config["availability"].push_back(Json{{"topic", status_topic_}});
  // Diagnostics matter most while the task is offline.
  if (!config.contains("entity_category")) config["availability"].push_back(Json{{"topic", topic + "/status"}});
  config["availability_mode"] = "all";
  config["device"] = {{"identifiers", Json::array({id})}, {"name", task.name}, {"manufacturer", "Tideline"}};
  if (!site_id_.name.empty()) config["device"]["model"] = "Site " + site_id_.name;
  config["origin"] = {{"name", "Tideline"}};
  std::string config_topic = fmt::format("homeassistant/{}/{}/{}/config", component, id, object_id);
  new_[config_topic] = write_json(config);
  return config_topic;
}

// An empty message removes an entity.
void TaskStates::withdraw(const std::string& config_topic) {
  if (ids_) new_[config_topic].clear();
}

void TaskStates::set_has_counts(const std::string& topic, Task& task, bool has_counts) {
  const std::optional<bool> had_counts = std::exchange(task.has_counts, has_counts);
  if (had_counts == has_counts) return;
  const std::string state = topic + "/state";
  const std::array topics{
      announce(topic, task, "sensor", "seen",
               {{"name", "Seen"}, {"state_topic", state}, {"value_template", "{{ value_json.seen }}"}, {"icon", "mdi:eye"}}),
      announce(topic, task, "sensor", "count",
               {{"name", "Count"},
                {"state_topic", state},
                {"value_template", "{{ value_json.count }}"},
                {"state_class", "measurement"},
                {"json_attributes_topic", state},
                {"json_attributes_template", "{{ value_json.classes | tojson }}"},
                {"icon", "mdi:counter"}})};
  // An earlier run or release may have announced them.
  if (!has_counts)
    for (const std::string& each : topics) withdraw(each);
  if (has_counts) {
    task.values.clear();
    task.has_new_values = false;
    announce_values(topic, task);
  }
  if (sink_.picture && !had_counts)
    announce(topic, task, "image", "picture",
             {{"name", "Picture"}, {"image_topic", topic + "/picture"}, {"content_type", "image/jpeg"}});
}

void TaskStates::announce_values(const std::string& topic, Task& task) {
  std::string description;
  for (const NamedValue& value : task.values)
    description += fmt::format("{}\n{}\n{}\n{}\n", value.name, value.unit, value.device_class, value.is_alert.has_value());
  if (description == task.announced) return;
  task.announced = std::move(description);
  for (const std::string& earlier : std::exchange(task.entities, {})) withdraw(earlier);
  for (ValueEntity& entity : value_entities(task.values, topic + "/state"))
    task.entities.insert(announce(topic, task, entity.component, entity.object_id, std::move(entity.config)));
}

}  // namespace tideline::answers
