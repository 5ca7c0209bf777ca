#include "planning/fleet/batch_arrivals.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <vector>

namespace tideline::fleet {

WaitCdf batch_wait_cdf(const Queue& queue, const FeedFlows& feeds, std::uint32_t feed, const Flow& own, double slack_s) {
  Queue merged = queue;
  Flow own_batch = own;
  bool has_batches = false;
  for (auto next = feeds.begin(); next != feeds.end();) {
    const std::uint32_t current = next->first.first;
    Flow batch{.deadline_s = next->first.second.deadline_s};
    double load = 0;
    int requests = 0;
    for (; next != feeds.end() && next->first.first == current; ++next) {
      const Flow& flow = next->first.second;
      merged.add(flow, -next->second);
      requests += next->second;
      batch.service_s += next->second * flow.service_s;
      load += next->second * flow.service_s * flow.rate_hz;
      batch.deadline_s = std::min(batch.deadline_s, flow.deadline_s);
    }
    batch.rate_hz = load / batch.service_s;
    if (current == feed) {
      batch.deadline_s = own.deadline_s;
      own_batch = batch;
    }
    merged.add(batch, 1);
    has_batches = has_batches || requests > 1;
  }
  if (!has_batches) return wait_cdf(queue, own, slack_s);
  // A batch spreads over all workers, which then act as one fast worker.
  merged.workers = 1;
  merged.set_scale(queue.scale / queue.workers);
  return wait_cdf(merged, own_batch, slack_s);
}

double wait_in_batch_s(const Queue& queue, const FeedFlows& feeds, std::uint32_t feed, const Flow& own) {
  std::vector<double> ahead, later;  // service times, rising
  for (auto next = feeds.lower_bound({feed, Flow{}}); next != feeds.end() && next->first.first == feed; ++next) {
    const Flow& flow = next->first.second;
    std::vector<double>& list = flow.deadline_s > own.deadline_s ? later : ahead;
    list.insert(list.end(), static_cast<std::size_t>(next->second - (flow == own ? 1 : 0)),
                queue.is_link ? std::min(flow.service_s, own.service_s) : flow.service_s);
  }
  // A request that is due later is ahead only if it found a free worker.
  ahead.insert(ahead.end(), later.end() - std::min(std::ssize(later), static_cast<std::ptrdiff_t>(queue.workers)), later.end());
  if (ahead.empty()) return 0;
  const double rounds = std::floor(static_cast<double>(ahead.size()) / queue.workers);
  return queue.scale *
         std::min(std::accumulate(ahead.begin(), ahead.end(), 0.0) / queue.workers, rounds * std::ranges::max(ahead));
}

}  // namespace tideline::fleet
