#include "runtime/sinks/resting_visits.h"

#include <cstdlib>

namespace tideline::answers {
namespace {

// Whoever is at the door for less is a visitor, and so is the next one.
constexpr std::int64_t kRestingAfterMs = 60'000;
// An object that was there all along is seen in the first frames. Its visit may open later, on a slow machine.
constexpr std::int64_t kFirstFramesMs = 3'000, kResumingMs = 20'000;

}  // namespace

void RestingVisits::resume(std::int64_t time_ms) {
  if (resumed_ms_) return;
  resumed_ms_ = time_ms;
  unclaimed_ = resting_;
}

bool RestingVisits::is_news(const Visit& visit) {
  if (visit.type == Visit::Type::kLeave) {
    const bool has_left = visit.reason == "left" || visit.reason == "lost";
    if (open_.erase(visit.id) > 0 && !has_left) resumed_ms_.reset();
    return has_left;
  }
  resume(visit.start_ms);
  std::string subject = visit.zone + ' ' + visit.label;
  std::size_t& unclaimed = unclaimed_[subject];
  const bool was_there = unclaimed > 0 && std::abs(visit.start_ms - resumed_ms_.value_or(0)) <= kFirstFramesMs;
  if (was_there) --unclaimed;
  open_[visit.id] = {std::move(subject), visit.start_ms + (was_there ? 0 : kRestingAfterMs)};
  return !was_there;
}

bool RestingVisits::see_frame(std::int64_t taken_ms) {
  resume(taken_ms);
  if (std::abs(taken_ms - resumed_ms_.value_or(0)) < kResumingMs) return false;
  Resting now;
  for (const auto& [id, visit] : open_)
    if (taken_ms >= visit.rests_from_ms) ++now[visit.subject];
  return std::exchange(resting_, now) != now;
}

}  // namespace tideline::answers
