#include "runtime/pipeline/source.h"

namespace tideline {

Source::Poll ClockSource::poll(const CancelToken& /*stop*/) {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (must_wait_ && !clock_.over(now) && must_wait_()) return {.again = now + kHeldSourcePeriod};
  const std::optional<StreamFrame> due = clock_.take(now);
  Poll poll;
  if (!clock_.over(now)) poll.again = clock_.has_waiting() ? now : clock_.next_due().value_or(now);
  poll.dropped = clock_.dropped() - std::exchange(dropped_, clock_.dropped());
  if (due)
    poll.frame = SourceFrame{read_(due->number), {.number = due->number, .arrived = due->arrived, .dropped = poll.dropped}};
  return poll;
}

}  // namespace tideline
