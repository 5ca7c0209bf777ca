#include "control/serve/route_forecast.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace tideline::serve {
namespace {

// Shares of the slack: what a run may spend in the queues of nodes, and the least margin for errors.
constexpr double kQueuedSlack = 0.4, kMarginSlack = 0.1;
// Of the latency. Less slack would leave no overlap, by which the period is learned.
constexpr double kSlackMin = 0.2;
// The margin, in mean errors.
constexpr double kMarginErrors = 3;
// Over the latency: a run that took longer has queued.
constexpr double kQueuedRatio = 1.1;
// The weights of one run.
constexpr double kLatencyWeight = 0.5, kPeriodWeight = 0.25, kErrorWeight = 0.125, kBusyWeight = 0.5, kGapWeight = 0.25;
// In time limits: a caller without a result for so long no longer knows its route's capacity.
constexpr double kResultAge = 3;
// Lets a route of k workers keep its width although its period is measured a little too long.
constexpr double kWidthTolerance = 0.25;
// A busy route drains to have its latency measured again if that is older than so many limits, and the mean error exceeds this
// share of the slack.
constexpr double kLatencyAge = 10, kDrainSlack = 0.15;
// While a run is overdue, the forecast moves on with the clock.
constexpr Millis kForecastStepMin{2};

}  // namespace

void RouteForecast::expect(Millis latency, Millis period) {
  latency_ = latency;
  period_ = period;
  width_ = workers_;
}

Millis RouteForecast::slack() const { return std::max(limit_ - latency_, kSlackMin * latency_); }

Millis RouteForecast::margin() const {
  return std::clamp(kMarginErrors * error_, kMarginSlack * slack(), (1 - kQueuedSlack) * slack());
}

bool RouteForecast::is_latency_old(Millis now) const { return now - measured_at_ > kLatencyAge * limit_; }

std::size_t RouteForecast::width() const {
  if (period_ <= Millis(0)) return width_;
  return static_cast<std::size_t>(std::clamp((latency_ / period_) + kWidthTolerance, 1.0, static_cast<double>(width_)));
}

// A run ends a latency after its start, and no sooner than `width` periods after the one that had its worker before.
Millis RouteForecast::next_end(Millis now) const {
  const std::size_t width = this->width();
  const Millis turn = static_cast<double>(width) * period_;
  // By position, modulo the width.
  std::vector<Millis> ends(width, Millis::min());
  for (std::size_t i = 0; i < std::min(width, results_.size()); ++i) ends[width - 1 - i] = results_[i];
  std::size_t position = 0;
  for (const auto& [id, run] : runs_) {
    Millis& end = ends[position++ % width];
    end = std::max({run.began + latency_, end + turn, now});
  }
  return runs_.empty() ? now + latency_ : std::max(now + latency_, ends[position % width] + turn);
}

void RouteForecast::note_arrival(Millis now) {
  arrival_gap_ += kGapWeight * (std::min(now - std::exchange(arrived_at_, now), limit_) - arrival_gap_);
}

bool RouteForecast::is_demand_light(Millis now) const {
  return busy_ > Millis(0) && arrival_gap_ > busy_ && now - results_.front() < kResultAge * limit_ && runs_.size() < workers_;
}

Millis RouteForecast::opens_at(Millis now) const {
  if (runs_.size() >= workers_) return Millis::max();
  if (!runs_.empty() && runs_.begin()->second.ahead > 0 && is_latency_old(now) && error_ > kDrainSlack * slack())
    return Millis::max();
  const Millis opens = next_end(now) - latency_ - (kQueuedSlack * slack());
  return opens <= now ? now : std::max(opens, now + kForecastStepMin);
}

RouteForecast::RunId RouteForecast::begin(Millis now) {
  const Run run{.began = now, .expected_end = next_end(now), .period = period_, .ahead = runs_.size()};
  runs_.emplace(last_id_ + 1, run);
  return ++last_id_;
}

void RouteForecast::learn_period(Millis now, const Run& run, bool has_queued) {
  const std::size_t count = std::min({width(), run.ahead, results_.size()});
  if (count == 0 || results_[count - 1] < run.began) return;
  // Without a queue the bottleneck has been idle, and the interval only bounds its period.
  const Millis interval = (now - results_[count - 1]) / static_cast<double>(count);
  if (has_queued || interval < period_) period_ += kPeriodWeight * (interval - period_);
}

void RouteForecast::end(Millis now, RunId id, Outcome outcome, Millis busy) {
  const Run run = runs_.extract(id).mapped();
  const Millis took = now - run.began, overrun = now - run.expected_end;
  if (outcome == Outcome::kUnmeasured || (outcome == Outcome::kUnfinished && overrun <= Millis(0))) return;
  const bool is_first = latency_ <= Millis(0);
  if (is_first) expect(took, took / static_cast<double>(workers_));
  if (!is_first) error_ += kErrorWeight * (std::clamp(overrun, Millis(0), slack()) - error_);
  const bool has_queued = run.ahead > 0 && took > kQueuedRatio * latency_;
  if (has_queued) width_ = std::min(width_, run.ahead);
  if (outcome == Outcome::kUnfinished) {
    if (run.ahead == 0) {
      latency_ = std::max(latency_, took);
      measured_at_ = now;
    }
    if (run.ahead > 0) period_ = std::max(period_, run.period + (overrun / static_cast<double>(run.ahead)));
    return;
  }
  if (run.ahead > 0 && !has_queued && run.expected_end - run.began > kQueuedRatio * took)
    width_ = std::min(workers_, width() + 1);
  // Only a run that started alone can raise it, so a standing queue is never taken for the route's own time.
  if (run.ahead == 0) {
    latency_ += (is_latency_old(now) ? 1 : kLatencyWeight) * (took - latency_);
    measured_at_ = now;
  }
  latency_ = std::min(latency_, took);
  // No period exceeds the time of a whole run.
  period_ = std::min(period_, took);
  learn_period(now, run, has_queued);
  busy_ = std::max(busy, busy_ + (kBusyWeight * (busy - busy_)));
  if (results_.size() == workers_) results_.pop_back();
  results_.push_front(now);
}

}  // namespace tideline::serve
