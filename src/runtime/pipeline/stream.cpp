#include "runtime/pipeline/stream.h"

#include <algorithm>

namespace tideline {

Result<DropRule> drop_rule_from(std::string_view name) {
  if (name == "none") return DropRule::kNone;
  if (name == "oldest") return DropRule::kOldest;
  if (name == "newest") return DropRule::kNewest;
  return Error{ErrorCode::kInvalidArgument, "a drop rule is none, oldest or newest"};
}

StreamSource::StreamSource(const SourceOptions& options, SteadyTime start) : options_(options), start_(start) {
  options_.waiting_max = std::max<std::size_t>(1, options_.waiting_max);
}

SteadyTime StreamSource::due() const {
  if (options_.gap) return start_ + gaps_;
  // A lifetime away is never; more would not fit a clock.
  constexpr double kNeverMs = 3e12;
  return start_ +
         std::chrono::duration_cast<Nanos>(Millis(std::min(kNeverMs, 1e3 * static_cast<double>(next_) / options_.rate_per_s)));
}

bool StreamSource::ends_before(std::uint64_t number, SteadyTime arrives) const {
  return (options_.frames > 0 && number >= options_.frames) ||
         (options_.duration > Nanos(0) && arrives >= start_ + options_.duration);
}

void StreamSource::advance(SteadyTime now) {
  if (options_.rate_per_s <= 0) return;
  while (true) {
    const SteadyTime arrives = due();
    if (arrives > now || ends_before(next_, arrives)) return;
    // Without a drop rule the frames to come need no room: what they are is known when they are taken.
    const bool full = waiting_.size() >= (options_.drop == DropRule::kNone ? 1 : options_.waiting_max);
    if (full && options_.drop == DropRule::kNone) return;
    if (full) ++dropped_;
    if (full && options_.drop == DropRule::kOldest) waiting_.pop_front();
    if (!full || options_.drop == DropRule::kOldest) waiting_.push_back({next_, arrives});
    ++next_;
    if (options_.gap) gaps_ += options_.gap();
  }
}

std::optional<StreamFrame> StreamSource::take(SteadyTime now) {
  if (options_.rate_per_s <= 0) {
    if (ends_before(next_, now)) return std::nullopt;
    return StreamFrame{next_++, now};
  }
  advance(now);
  if (waiting_.empty()) return std::nullopt;
  const StreamFrame frame = waiting_.front();
  waiting_.pop_front();
  return frame;
}

std::optional<SteadyTime> StreamSource::next_due() const {
  if (options_.rate_per_s <= 0) return std::nullopt;
  const SteadyTime arrives = due();
  if (ends_before(next_, arrives)) return std::nullopt;
  return arrives;
}

bool StreamSource::over(SteadyTime now) {
  if (options_.rate_per_s <= 0) return ends_before(next_, now);
  advance(now);
  return waiting_.empty() && ends_before(next_, due());
}

}  // namespace tideline
