#include "runtime/cascade/crop_feed.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

namespace tideline {
namespace {

// Unused rate is saved up for this long, or for two frames if that is longer: objects come and go, and frames jitter.
constexpr Millis kCropBurstTime{1000};

}  // namespace

// A route, and the token bucket that holds it to the rate for which it was admitted.
class CropFeed::Lane {
 public:
  explicit Lane(Route given) : route(std::move(given)) {}

  std::size_t admit(std::size_t wanted, Millis frame_period) {
    const double capacity = std::max(1.0, route.rate_hz * std::max(kCropBurstTime, 2 * frame_period).count() / 1e3);
    const std::lock_guard lock(mutex_);
    const SteadyTime now = std::chrono::steady_clock::now();
    tokens_ = std::min(capacity, tokens_ + route.rate_hz * Millis(now - std::exchange(filled_, now)).count() / 1e3);
    const double admitted = std::min(std::floor(tokens_), static_cast<double>(wanted));
    tokens_ -= admitted;
    return static_cast<std::size_t>(admitted);
  }

  const Route route;

 private:
  std::mutex mutex_;
  // Guarded by mutex_:
  double tokens_ = HUGE_VAL;
  SteadyTime filled_ = std::chrono::steady_clock::now();
};

void CropFeed::route_to(std::size_t node, Route route) {
  auto lane = std::make_shared<Lane>(std::move(route));
  const std::lock_guard lock(mutex_);
  lanes_[node] = std::move(lane);
}

Result<cascade::SecondModel> CropFeed::model_at(std::size_t node, Millis frame_period) const {
  std::shared_ptr<Lane> lane;
  {
    const std::lock_guard lock(mutex_);
    if (const auto found = lanes_.find(node); found != lanes_.end()) lane = found->second;
  }
  const std::shared_ptr<Pipeline> pipeline = lane ? lane->route.pipeline.lock() : nullptr;
  // Without a plan, requests would wait for one far beyond their deadline.
  if (!pipeline || pipeline->is_stopped() || !lane->route.has_plan())
    return Error{ErrorCode::kDisconnected, fmt::format("task '{}' is not running; `tideline fleet status` says why", task_)};
  return cascade::SecondModel{
      .inputs = lane->route.inputs,
      .signature = lane->route.signature,
      .takes_pixels = lane->route.takes_pixels(),
      .run = [pipeline](const InferRequest& request) { return pipeline->submit(request.inputs, request.frame); },
      .admit =
          [lane, frame_period, offered = offered_](std::size_t wanted) {
            *offered += wanted;
            return lane->admit(wanted, frame_period);
          },
      .dropped = lane->route.dropped};
}

std::shared_ptr<CropFeed> CropFeeds::open(const std::string& key, const std::string& second_task) {
  std::erase_if(feeds_, [](const auto& entry) { return entry.second.expired(); });
  std::shared_ptr<CropFeed> feed = feeds_[key].lock();
  if (!feed) feeds_[key] = feed = std::make_shared<CropFeed>(second_task);
  return feed;
}

FrameCounts CropFeed::counts() const {
  FrameCounts counts;
  counts.read = *offered_;
  return counts;
}

}  // namespace tideline
