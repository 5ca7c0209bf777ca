#include "control/multisite/trial.h"

#include <algorithm>
#include <cmath>
#include <utility>
#include <vector>

#include <fmt/format.h>

namespace tideline::multisite {
namespace {

// Two good detectors differ in their boxes' edges.
constexpr double kSameObjectOverlap = 0.3;
// A task has met its deadlines if it missed no more than the first share, and misses them beyond the second.
constexpr double kMetShareMax = 0.05, kMissedShareMin = 0.2;
constexpr std::uint64_t kJudgedRequestsMin = 30;
// A new version is profiled and planned for this long, so a shorter disturbance says nothing about it.
constexpr Millis kSettleTime{60'000};

double overlap_of(const Detection& one, const Detection& other) {
  const auto area = [](const Detection& box) { return std::max(0.0, box.x2 - box.x1) * std::max(0.0, box.y2 - box.y1); };
  const double common = area({.x1 = std::max(one.x1, other.x1),
                              .y1 = std::max(one.y1, other.y1),
                              .x2 = std::min(one.x2, other.x2),
                              .y2 = std::min(one.y2, other.y2)});
  return common > 0 ? common / (area(one) + area(other) - common) : 0;
}

// In shares of the image, whose size may differ between the two results.
std::vector<Detection> scaled_boxes(const ModelResult& result) {
  if (boxes_of(result) == nullptr) return {};
  const Detections::Frame& frame = std::get<Detections>(result).frames.front();
  const double width = frame.size ? std::max(1U, frame.size->width) : 1,
               height = frame.size ? std::max(1U, frame.size->height) : 1;
  std::vector<Detection> boxes;
  boxes.reserve(frame.boxes.size());
  for (const Detection& box : frame.boxes)
    boxes.push_back({box.prediction, box.x1 / width, box.y1 / height, box.x2 / width, box.y2 / height});
  return boxes;
}

}  // namespace

SpotCheck compare_results(const ModelResult& previous, const ModelResult& next) {
  if (const auto* const classes = classes_of(previous); classes != nullptr && !classes->empty()) {
    const auto* const others = classes_of(next);
    return {1, others != nullptr && !others->empty() && others->front().name() == classes->front().name() ? 1U : 0U};
  }
  SpotCheck check;
  std::vector<Detection> candidates = scaled_boxes(next);
  for (const Detection& object : scaled_boxes(previous)) {
    ++check.objects;
    const auto same = std::ranges::find_if(candidates, [&](const Detection& box) {
      return box.prediction.name() == object.prediction.name() && overlap_of(box, object) >= kSameObjectOverlap;
    });
    if (same == candidates.end()) continue;
    ++check.found;
    candidates.erase(same);
  }
  return check;
}

void Trial::see(const SpotCheck& check) {
  frames_ += check.objects > 0 ? 1 : 0;
  sum_.objects += check.objects;
  sum_.found += check.found;
}

std::string Trial::fault_of(const std::string& name, const TaskService& task, Millis elapsed) {
  Counted& counted = counted_[name];
  if (const auto last = std::exchange(counted.last, task);
      last && task.requests >= last->requests && task.missed >= last->missed) {
    counted.requests += task.requests - last->requests;
    counted.missed += task.missed - last->missed;
  }
  const auto known = before_.tasks.find(name);
  if (known == before_.tasks.end() || !known->second.runs) return {};
  const TaskService& before = known->second;
  const Millis patience = std::min(kSettleTime, length_);
  const bool is_short = !task.runs || 2 * task.guaranteed_mhz < before.guaranteed_mhz;
  counted.short_time = is_short ? counted.short_time + elapsed : Millis(0);
  if (counted.short_time >= patience && !task.runs) return fmt::format("task {} does not run with it: {}", name, task.why);
  if (counted.short_time >= patience)
    return fmt::format("task {} keeps its deadline for {:g} frames/s, and did for {:g}", name,
                       static_cast<double>(task.guaranteed_mhz) / 1e3, static_cast<double>(before.guaranteed_mhz) / 1e3);
  const bool has_met = static_cast<double>(before.missed) <= kMetShareMax * static_cast<double>(before.requests);
  const bool is_judged = served_ >= length_ || (served_ >= patience && counted.requests >= kJudgedRequestsMin);
  if (!has_met || !is_judged || static_cast<double>(counted.missed) <= kMissedShareMin * static_cast<double>(counted.requests))
    return {};
  return fmt::format("task {} missed {} of {} deadlines, which the previous version met", name, counted.missed, counted.requests);
}

Verdict Trial::step(const Service& service, bool compares, SteadyTime now) {
  const Millis elapsed = now - std::exchange(last_, now);
  if (compares && !needs_frames() && 2 * sum_.found < sum_.objects)
    return {Phase::kFailed, fmt::format("it found {} of the {} objects of the previous version, in {} frames", sum_.found,
                                        sum_.objects, frames_)};
  const bool is_starting = std::ranges::any_of(service.tasks, [](const auto& task) { return task.second.is_starting; });
  // What is missed meanwhile is not the version's fault.
  if (is_starting || (service.is_alone && !before_.is_alone)) {
    for (auto& [name, counted] : counted_) counted.last.reset();
    return {.note = is_starting ? "its tasks are starting" : "the trial waits until the site can use its server again"};
  }
  served_ += elapsed;
  for (const auto& [name, task] : service.tasks)
    if (std::string fault = fault_of(name, task, elapsed); !fault.empty()) return {Phase::kFailed, std::move(fault)};
  if (served_ < length_) return {.note = fmt::format("{:.0f} min left", std::ceil((length_ - served_).count() / 60e3))};
  const auto is_settling = [](const auto& task) { return task.second.short_time > Millis(0); };
  if (std::ranges::any_of(counted_, is_settling)) return {.note = "a task falls short of its rate"};
  if (std::ranges::none_of(counted_, [](const auto& task) { return task.second.requests > 0; }))
    return {.note = "no frame has been processed yet"};
  if (compares && needs_frames())
    return {.note = fmt::format("it has seen {} of {} frames with objects; --confirm does without them", frames_, kTrialFrames)};
  return {Phase::kDone};
}

}  // namespace tideline::multisite
