#include "runtime/sinks/owed_leaves.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "core/base/json.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/event_json.h"

namespace tideline::answers {
namespace {

// The visit's id if the event's id has that suffix, and otherwise empty.
std::string_view visit_of_line(std::string_view line, std::string_view suffix) {
  const std::string_view id = id_in_line(line);
  return id.ends_with(suffix) ? id.substr(0, id.size() - suffix.size()) : std::string_view();
}

// Nothing for a damaged line.
std::optional<Event> leave_after(const std::string& enter) {
  const std::string id(visit_of_line(enter, "-enter"));
  // The strict reader bounds the depth; the second keeps the order of the keys.
  if (id.empty() || !parse_json(enter, "enter")) return std::nullopt;
  try {
    Json json = Json::parse(enter);
    Event leave{.task = json.at("task").get<std::string>(), .source = json.at("source").get<std::string>()};
    // Names become parts of topics and addresses.
    if (!is_name(leave.task) || !is_cluster_name(leave.source)) return std::nullopt;
    Json& visit = json.at("visit");
    visit.update({{"type", "leave"}, {"end", visit.at("start").get<std::string>()}, {"duration_ms", 0}, {"reason", "crash"}});
    json["id"] = event_id_of({.type = Visit::Type::kLeave, .id = id});
    json["time"] = time_text(wall_ms());
    json.erase("latency_ms");
    leave.line = write_json(json);
    return leave;
  } catch (const Json::exception&) {
    return std::nullopt;
  }
}

}  // namespace

std::string_view id_in_line(std::string_view line) {
  constexpr std::string_view kStart = R"({"id":")";
  if (!line.starts_with(kStart)) return {};
  line.remove_prefix(kStart.size());
  return line.substr(0, line.find('"'));
}

OwedLeaves::OwedLeaves(std::string_view inherited, std::function<void()> store) : store_(std::move(store)) {
  for (const std::string& text : split(inherited, '\n')) {
    auto line = parse_json(text, "visits");
    if (!line || !line->is_object() || !(*line)["to"].is_string() || !(*line)["enter"].is_string()) continue;
    const auto enter = (*line)["enter"].get<std::string>();
    const std::optional<Event> leave = leave_after(enter);
    if (!leave) continue;
    owed_.push_back({.destination = (*line)["to"].get<std::string>(),
                     .task = leave->task,
                     .visit = std::string(visit_of_line(enter, "-enter")),
                     .enter = enter,
                     .is_confirmed = (*line)["confirmed"] == true,
                     .is_inherited = true});
  }
}

std::string OwedLeaves::text() const {
  const std::lock_guard lock(mutex_);
  std::string lines;
  for (const Owed& owed : owed_)
    lines += write_json({{"to", owed.destination}, {"confirmed", owed.is_confirmed}, {"enter", owed.enter}}) + '\n';
  return lines;
}

std::vector<OwedLeaves::Owed>::iterator OwedLeaves::find(const std::string& destination, std::string_view visit) {
  return std::ranges::find_if(owed_, [&](const Owed& owed) { return owed.visit == visit && owed.destination == destination; });
}

void OwedLeaves::enforce_limit() {
  std::size_t bytes = 0;
  for (const Owed& owed : owed_) bytes += owed.enter.size();
  for (; bytes > kBytesMax; owed_.erase(owed_.begin())) {
    bytes -= owed_.front().enter.size();
    overflow_log_.log(LogLevel::kWarning, "too many visits are open: after a crash the oldest would get no leave");
  }
}

EventBatch OwedLeaves::before_send(const std::string& destination, EventBatch events) {
  std::size_t count = 0, added = 0;
  std::unique_lock lock(mutex_);
  for (; count < events.size(); ++count) {
    const std::string_view visit = visit_of_line(events[count]->line, "-enter");
    if (visit.empty() || find(destination, visit) != owed_.end()) continue;
    // The sink may never get that far.
    if (count > added) break;
    owed_.push_back(
        {.destination = destination, .task = events[count]->task, .visit = std::string(visit), .enter = events[count]->line});
    ++added;
  }
  if (added > 0) {
    enforce_limit();
    lock.unlock();
    store_();
  }
  return events.first(count);
}

void OwedLeaves::after_send(const std::string& destination, const Event& event) {
  const std::string_view entered = visit_of_line(event.line, "-enter"), left = visit_of_line(event.line, "-leave");
  if (entered.empty() && left.empty()) return;
  const std::lock_guard lock(mutex_);
  const auto owed = find(destination, left.empty() ? entered : left);
  if (owed == owed_.end()) return;
  owed->is_confirmed = true;
  if (!left.empty()) owed_.erase(owed);
}

void OwedLeaves::redirect(const std::string& task, const std::string& from, const std::string& to) {
  const std::lock_guard lock(mutex_);
  for (Owed& owed : owed_)
    if (owed.task == task && owed.destination == from && find(to, owed.visit) == owed_.end()) owed.destination = to;
}

std::set<std::pair<std::string, std::string>> OwedLeaves::unclaimed() const {
  std::set<std::pair<std::string, std::string>> all;
  const std::lock_guard lock(mutex_);
  for (const Owed& owed : owed_)
    if (owed.is_inherited) all.emplace(owed.task, owed.destination);
  return all;
}

std::vector<Event> OwedLeaves::take_inherited(const std::string& destination) {
  std::vector<Event> events;
  const std::lock_guard lock(mutex_);
  for (Owed& owed : owed_) {
    if (owed.destination != destination || !std::exchange(owed.is_inherited, false)) continue;
    std::optional<Event> leave = leave_after(owed.enter);
    if (!leave) continue;
    if (!owed.is_confirmed) events.push_back({.task = leave->task, .source = leave->source, .line = owed.enter});
    events.push_back(std::move(*leave));
  }
  return events;
}

}  // namespace tideline::answers
