#include "net/client/uploads.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log.h"

namespace tideline {
namespace {

// About what it takes to load a model on the gateway instead.
constexpr double kSlowUploadSeconds = 2;
// A piece may fill the link for two round trips, which uses two thirds of it, within these bounds.
constexpr Millis kPieceQueueMin{50}, kPieceQueueMax{200};
// An upload whose connection hangs holds the others up for no longer.
constexpr std::chrono::seconds kTurnWaitMax{2};
constexpr std::chrono::milliseconds kThrottledPause{500};
constexpr std::chrono::seconds kFirstProgressLine{2}, kProgressLinePeriod{15};
// An entry has some hundred bytes, and a forgotten one costs one extraction.
constexpr std::size_t kExtractedMax = 4096;

}  // namespace

bool is_slow_upload(const Cluster& cluster, const Link& link, Bytes bytes) {
  return cluster.nodes[static_cast<std::size_t>(link.from)].host != cluster.nodes[static_cast<std::size_t>(link.to)].host &&
         static_cast<double>(bytes) > kSlowUploadSeconds * link.bytes_per_s;
}

void PieceSizer::observe(Millis took) {
  // A round trip that has grown for good must not keep the pieces at their minimum.
  round_trip_ = bytes_ == kBytesMin ? took : std::min(round_trip_, took);
  const Millis allowed = std::clamp(2 * round_trip_, kPieceQueueMin, std::max(kPieceQueueMax, round_trip_));
  const double factor = allowed / std::clamp(took - round_trip_, allowed / 2, allowed * 4);
  bytes_ = std::clamp<Bytes>(static_cast<Bytes>(factor * static_cast<double>(bytes_)), kBytesMin, limits::kSegmentPieceBytes);
}

std::optional<Uploads::Extracted> Uploads::find(const std::string& key) const {
  const std::lock_guard lock(mutex_);
  const auto found = extracted_.find(key);
  return found == extracted_.end() ? std::nullopt : std::optional(found->second);
}

void Uploads::remember(const std::string& key, Extracted segment) {
  const std::lock_guard lock(mutex_);
  if (extracted_.size() >= kExtractedMax) extracted_.clear();
  extracted_.insert_or_assign(key, std::move(segment));
}

std::shared_ptr<void> Uploads::claim_or_wait(const std::string& key, const CancelToken& cancel) {
  std::unique_lock lock(mutex_);
  const auto claim = claimed_.insert(key);
  if (!claim.second) {
    released_.wait(lock, cancel.source().get_token(), [&] { return !claimed_.contains(key); });
    return nullptr;
  }
  lock.unlock();
  return {this, [entry = claim.first](Uploads* uploads) {
            const std::lock_guard releasing(uploads->mutex_);
            uploads->claimed_.erase(entry);
            uploads->released_.notify_all();
          }};
}

void Uploads::throttle(const std::string& node, SteadyTime until) {
  const std::lock_guard lock(mutex_);
  throttled_until_[node] = until;
}

std::vector<std::string> Uploads::progress(const std::string& node) const {
  std::vector<std::string> lines;
  const std::lock_guard lock(mutex_);
  for (const Transfer* transfer : transfers_)
    if (transfer->node_ == node) lines.push_back(transfer->text());
  return lines;
}

Uploads::Transfer::Transfer(Uploads& uploads, std::string node, Bytes done, Bytes total)
    : uploads_(uploads), node_(std::move(node)), total_(total), done_(done), log_at_(began_ + kFirstProgressLine) {
  const std::lock_guard lock(uploads_.mutex_);
  uploads_.transfers_.insert(this);
}

Uploads::Transfer::~Transfer() {
  const std::lock_guard lock(uploads_.mutex_);
  uploads_.transfers_.erase(this);
  uploads_.released_.notify_all();
}

Bytes Uploads::Transfer::begin_piece(const CancelToken& cancel) {
  if (!uploads_.is_background_) return limits::kSegmentPieceBytes;
  std::unique_lock lock(uploads_.mutex_);
  asked_ = std::chrono::steady_clock::now();
  uploads_.released_.notify_all();
  const auto is_ahead = [&](const Transfer* other) {
    return other->node_ == node_ && other->asked_ < asked_ && other->asked_ > asked_ - kTurnWaitMax;
  };
  uploads_.released_.wait_for(lock, cancel.source().get_token(), kTurnWaitMax,
                              [&] { return std::ranges::none_of(uploads_.transfers_, is_ahead); });
  const bool is_throttled = std::chrono::steady_clock::now() < uploads_.throttled_until_[node_];
  lock.unlock();
  if (is_throttled) (void)cancel.wait_for(kThrottledPause);
  began_ = std::chrono::steady_clock::now();
  return sizer_.bytes();
}

void Uploads::Transfer::advance(Bytes done) {
  const SteadyTime now = std::chrono::steady_clock::now();
  done_ = std::min(done, total_);
  sizer_.observe(now - began_);
  if (!uploads_.is_background_ || now < log_at_) return;
  log_at_ = now + kProgressLinePeriod;
  log(LogLevel::kInfo, text());
}

std::string Uploads::Transfer::text() const {
  const Bytes done = done_;
  return fmt::format("uploading to node '{}': {} of {} ({} %)", node_, format_bytes(done), format_bytes(total_),
                     100 * done / std::max<Bytes>(1, total_));
}

}  // namespace tideline
