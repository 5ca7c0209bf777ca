#include "runtime/sinks/event_filter.h"

#include <algorithm>

#include "runtime/sinks/event_json.h"

namespace tideline::answers {
namespace {

constexpr std::int64_t kGoneAfterMs = 3'000;

// Lists of things, wherever an answer has them: of one picture, of each of a batch.
template <typename Visit>
void for_each_list(Json& answer, const char* key, const char* many, const Visit& visit) {
  if (answer.contains(key) && answer[key].is_array()) visit(answer[key]);
  if (!answer.contains(many) || !answer[many].is_array()) return;
  for (Json& one : answer[many]) {
    if (one.is_array()) visit(one);
    if (one.is_object() && one.contains(key) && one[key].is_array()) visit(one[key]);
  }
}

bool has_things(const Json& answer) {
  return std::any_of(kThingKeys.begin(), kThingKeys.end(), [&](const char* key) { return answer.contains(key); });
}

Counts count(Json& answer) {
  Counts counts;
  for_each_list(answer, "boxes", "pictures", [&](const Json& boxes) {
    for (const Json& box : boxes) ++counts[class_name(box)];
  });
  for_each_list(answer, "classes", "rows", [&](const Json& classes) {
    if (!classes.empty()) ++counts[class_name(classes[0])];
  });
  return counts;
}

// An argmax has no score: it is sure.
bool is_wanted(const AnswerFilter& filter, const Json& entry) {
  if (entry.is_object() && entry.contains("score") && !(entry["score"].is_number() && entry["score"] >= filter.score))
    return false;
  if (filter.classes.empty()) return true;
  const auto is_named = [&](const std::string& name) {
    return std::find(filter.classes.begin(), filter.classes.end(), name) != filter.classes.end();
  };
  return is_named(class_name(entry)) || (entry.is_object() && entry.contains("class") && is_named(entry["class"].dump()));
}

}  // namespace

std::int64_t FrameClock::advance(std::int64_t taken_ms, SteadyTime arrived) {
  if (taken_ms_) {
    const std::int64_t step = taken_ms - *taken_ms_;
    const std::int64_t waited = std::chrono::duration_cast<std::chrono::milliseconds>(arrived - arrived_).count();
    // Results may overtake each other by a little.
    if (step < 0 && step > -kGoneAfterMs && waited < kGoneAfterMs) return now_ms_;
    now_ms_ += step > 0 ? step : std::max<std::int64_t>(waited, 0);
  }
  taken_ms_ = taken_ms;
  arrived_ = arrived;
  return now_ms_;
}

bool Changes::has_changed(const Counts& seen, std::int64_t taken_ms, SteadyTime arrived) {
  const std::int64_t now = clock_.advance(taken_ms, arrived);
  const std::int64_t gone = now - kGoneAfterMs;
  const std::int64_t since = std::min(gone, before_ms_.value_or(now));
  before_ms_ = now;
  bool is_more = false;
  for (const auto& [name, count] : seen) {
    std::vector<std::int64_t>& last = last_ms_[name];
    while (!last.empty() && last.back() < since) last.pop_back();
    is_more = is_more || count > last.size();
    last.resize(std::max(last.size(), count));
    std::fill_n(last.begin(), count, now);
  }
  Counts lately;
  for (auto entry = last_ms_.begin(); entry != last_ms_.end();) {
    std::vector<std::int64_t>& last = entry->second;
    while (!last.empty() && last.back() < gone) last.pop_back();
    if (!last.empty()) lately[entry->first] = last.size();
    entry = last.empty() ? last_ms_.erase(entry) : std::next(entry);
  }
  if (!is_more && (seen == reported_ || seen != lately)) return false;
  reported_ = seen;
  return true;
}

bool EventFilter::has_changed(const Event& event, const Counts& seen, SteadyTime arrived) {
  const std::string stream = event.task + '/' + event.source;
  auto changes = changes_.find(stream);
  if (changes == changes_.end()) changes = changes_.emplace(stream, memory_ ? memory_->load(stream) : Counts()).first;
  if (!changes->second.has_changed(seen, event.taken_ms, arrived)) return false;
  if (memory_) memory_->store(stream, seen);
  return true;
}

std::optional<Event> EventFilter::pass(Event event, SteadyTime arrived) {
  if (filter_ == AnswerFilter{}) return event;
  Json json = Json::parse(event.line, nullptr, false);
  if (!json.is_object() || !json.contains("answer") || !has_things(json["answer"])) return event;
  Json& answer = json["answer"];
  if (!filter_.classes.empty() || filter_.score > 0) {
    for_each_list(answer, "boxes", "pictures", [&](Json& boxes) {
      Json wanted = Json::array();
      for (Json& box : boxes)
        if (is_wanted(filter_, box)) wanted.push_back(std::move(box));
      boxes = std::move(wanted);
    });
    // The others are what it took to be less likely.
    for_each_list(answer, "classes", "rows", [&](Json& classes) {
      if (!classes.empty() && !is_wanted(filter_, classes[0])) classes = Json::array();
    });
    event.line = write_json(json);
  }
  const Counts counts = count(answer);
  if (filter_.changes) {
    if (!has_changed(event, counts, arrived)) return std::nullopt;
  } else if (counts.empty()) {
    return std::nullopt;
  }
  return event;
}

std::optional<Counts> counts_of(const std::string& line) {
  Json json = Json::parse(line, nullptr, false);
  if (!json.is_object() || !json.contains("answer") || !has_things(json["answer"])) return std::nullopt;
  return count(json["answer"]);
}

}  // namespace tideline::answers
