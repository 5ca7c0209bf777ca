#include "runtime/pipeline/queue_feed.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/platform/wall_time.h"
#include "core/tensor/lists.h"

namespace tideline {
namespace {

constexpr double kBacklogSeconds = 30;
constexpr double kBacklogFramesMin = 8;
constexpr double kBacklogFramesMax = 1e6;
// Of a waiting frame beside its tensors' data, roughly.
constexpr Bytes kQueuedFrameBytes = 512;

Bytes queued_bytes(const FedFrame& frame) {
  Bytes bytes = kQueuedFrameBytes;
  for (const Tensor& value : frame.values) bytes += value.data.size();
  return bytes;
}

FedFrame copy_of_frame(const FedFrame& frame) {
  return {.values = copies_of(frame.values),
          .taken_ms = frame.taken_ms,
          .arrived = frame.arrived,
          .has_own_time = frame.has_own_time,
          .source = frame.source,
          .sequence = frame.sequence,
          .follows_gap = frame.follows_gap,
          .is_time_estimated = frame.is_time_estimated,
          .file = frame.file,
          .position_ms = frame.position_ms,
          .id = frame.id};
}

}  // namespace

std::size_t backlog_for(double rate_hz) {
  return static_cast<std::size_t>(std::clamp(std::ceil(kBacklogSeconds * rate_hz), kBacklogFramesMin, kBacklogFramesMax));
}

bool QueuePosition::is_settled(std::uint64_t number) const {
  const auto range = open.lower_bound(number);
  return number <= settled_to && (range == open.end() || number < range->second);
}

class QueueFeed::Ticket final : public FrameTicket {
 public:
  Ticket(QueueFeed& queue, std::uint64_t number) : queue_(queue.weak_from_this()), number_(number), recalls_(queue.recalls_) {}
  ~Ticket() override {
    with_queue([&](QueueFeed& queue) {
      queue.in_flight_.erase(number_);
      queue.settle(number_);
      ++(is_claimed_ ? queue.account_.lost : queue.account_.filtered);
    });
  }
  Ticket(const Ticket&) = delete;
  Ticket& operator=(const Ticket&) = delete;

  bool claim() override {
    with_queue([&](QueueFeed& queue) {
      const std::string& sensor = queue.in_flight_.at(number_).source;
      is_claimed_ = std::none_of(queue.waiting_.begin(), queue.waiting_.lower_bound(number_),
                                 [&](const auto& earlier) { return earlier.second.source == sensor; });
      if (!is_claimed_) queue.give_back(number_);
    });
    if (!is_claimed_) queue_.reset();
    return is_claimed_;
  }

  void answered(std::uint64_t mark) override {
    with_queue([&](QueueFeed& queue) {
      queue.unsecured_.push_back({mark, queue.in_flight_.extract(number_)});
      queue.unsecured_bytes_ += queued_bytes(queue.unsecured_.back().frame.mapped());
      ++queue.account_.answered;
      queue.backoff_.reset();
      // Nothing is secured while a sink and its disk both fail.
      while (queue.unsecured_bytes_ > (queue.waits_until_secured_ ? kQueueFeedBytesMax : 0)) queue.release_oldest();
    });
    queue_.reset();
  }

  void retry() override {
    with_queue([&](QueueFeed& queue) {
      queue.give_back(number_);
      // Once for the requests that fail together.
      if (queue.waiting_.begin()->first == number_) queue.retry_at_ = std::chrono::steady_clock::now() + queue.backoff_.next();
    });
    queue_.reset();
  }

 private:
  template <typename Change>
  void with_queue(const Change& change) const {
    const std::shared_ptr<QueueFeed> queue = queue_.lock();
    if (!queue) return;
    const std::lock_guard lock(queue->mutex_);
    if (queue->is_frozen_ || queue->recalls_ != recalls_) return;
    change(*queue);
    if (!queue->waiting_.empty() || queue->counts_.ended) queue->changed_.notify_all();
  }

  std::weak_ptr<QueueFeed> queue_;  // empty once the frame has left flight
  const std::uint64_t number_;
  const std::uint64_t recalls_;
  bool is_claimed_ = false;
};

QueueFeed::QueueFeed(QueueFeedOptions options)
    : is_paced_(options.is_paced),
      options_(std::move(options)),
      health_(options_.gap_max, options_.silence, std::chrono::steady_clock::now()) {}

bool QueueFeed::is_full() const {
  if (waiting_bytes_ >= kQueueFeedBytesMax) return true;
  const bool grows = options_.drop == DropRule::kNone && (!options_.can_block || is_unread_);
  // A whole queue's worth of drops is no burst but an overload, in which only the newest frames are worth their time.
  const bool is_overloaded = options_.drop == DropRule::kOldest && dropped_in_backlog_ > std::max(options_.waiting_max, sources_);
  return !grows && waiting_.size() >= std::max({is_overloaded ? 0 : options_.waiting_max, sources_, std::size_t{1}});
}

QueueRoom QueueFeed::room_for(std::size_t frames, Bytes frame_bytes) const {
  const std::lock_guard lock(mutex_);
  Bytes bytes = waiting_bytes_;
  for (const auto& [number, frame] : in_flight_) bytes += queued_bytes(frame);
  // The last one may pass the limit.
  const Bytes added = (std::max<std::size_t>(frames, 1) - 1) * (kQueuedFrameBytes + frame_bytes);
  if (options_.drop != DropRule::kNone || bytes + added < kQueueFeedBytesMax) return QueueRoom::kNow;
  return added < kQueueFeedBytesMax ? QueueRoom::kLater : QueueRoom::kNever;
}

bool QueueFeed::has_next() const {
  if (waiting_.empty() || is_frozen_) return false;
  const auto& next = *waiting_.begin();
  // A retry waits for the later frames in flight, whose results may have to be discarded.
  return std::ranges::none_of(in_flight_, [&](const auto& other) {
    return other.first > next.first || (is_serial_ && other.second.source == next.second.source);
  });
}

QueueFeed::Frames::node_type QueueFeed::pop(Frames::iterator frame) {
  waiting_bytes_ -= queued_bytes(frame->second);
  return waiting_.extract(frame);
}

void QueueFeed::give_back(std::uint64_t number) {
  waiting_bytes_ += queued_bytes(waiting_.insert(in_flight_.extract(number)).position->second);
}

void QueueFeed::enqueue(std::uint64_t number, FedFrame frame) {
  const Bytes bytes = queued_bytes(frame);
  if (!waiting_.insert({number, std::move(frame)}).second) return;
  waiting_bytes_ += bytes;
  ++account_.received;
  changed_.notify_all();
}

bool QueueFeed::wait_for_room(const CancelToken& cancel) {
  std::unique_lock lock(mutex_);
  return changed_.wait(lock, cancel.source().get_token(), [&] { return !is_lossless() || !is_full(); });
}

bool QueueFeed::push(FedFrame frame, const CancelToken& cancel) {
  if (!wait_for_room(cancel)) return false;
  push_now(std::move(frame));
  return true;
}

void QueueFeed::push_now(FedFrame frame) {
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  if (is_frozen_) return;
  const std::uint64_t number = next_++;
  health_.delivered(now);
  if (resumed_.is_settled(number)) return;
  if (frame.arrived == SteadyTime()) frame.arrived = now;
  frame.has_own_time = frame.taken_ms != 0;
  if (!frame.has_own_time) frame.taken_ms = wall_ms();
  if (!run_.empty()) frame.id = fmt::format("{}-{:x}", run_, number);
  while (!is_lossless() && is_full()) {
    ++counts_.dropped;
    ++dropped_in_backlog_;
    ++(options_.drop == DropRule::kNone ? account_.lost : account_.filtered);
    if (options_.drop == DropRule::kNewest) {
      ++account_.received;
      return settle(number);
    }
    settle(pop(waiting_.begin()).key());
  }
  enqueue(number, std::move(frame));
}

void QueueFeed::push_bad(std::string why) {
  const std::lock_guard lock(mutex_);
  const std::uint64_t number = next_++;
  if (resumed_.is_settled(number)) return;
  settle(number);
  ++account_.received;
  ++account_.lost;
  ++counts_.bad;
  health_.rejected(why);
  counts_.why = std::move(why);
}

void QueueFeed::count_lost(std::uint64_t count) {
  const std::lock_guard lock(mutex_);
  account_.received += count;
  account_.lost += count;
  counts_.dropped += count;
}

void QueueFeed::alive() {
  const std::lock_guard lock(mutex_);
  health_.delivered(std::chrono::steady_clock::now());
}

void QueueFeed::rejected(std::string why) {
  const std::lock_guard lock(mutex_);
  health_.rejected(std::move(why));
}

void QueueFeed::failed(std::string why) {
  const std::lock_guard lock(mutex_);
  health_.failed(std::move(why));
}

void QueueFeed::end(std::string why) {
  const std::lock_guard lock(mutex_);
  counts_.ended = true;
  if (!why.empty()) counts_.why = std::move(why);
  changed_.notify_all();
}

void QueueFeed::set_sources(std::size_t count) {
  const std::lock_guard lock(mutex_);
  sources_ = count;
}

std::optional<FedFrame> QueueFeed::wait(SteadyTime deadline, const CancelToken& cancel) {
  std::unique_lock lock(mutex_);
  if (waiting_.empty()) dropped_in_backlog_ = 0;
  is_unread_ = false;
  const auto stop = cancel.source().get_token();
  while (true) {
    if (!changed_.wait_until(lock, stop, deadline, [&] { return has_next() || has_ended(); }) || has_ended()) return std::nullopt;
    const SteadyTime retry_at = retry_at_;
    if (std::chrono::steady_clock::now() >= retry_at) break;
    changed_.wait_until(lock, stop, std::min(deadline, retry_at), [] { return false; });
    if (deadline < retry_at || cancel.cancelled()) return std::nullopt;
  }
  FedFrame frame;
  if (has_tickets_) {
    frame = copy_of_frame(waiting_.begin()->second);
    frame.ticket = std::make_shared<Ticket>(*this, waiting_.begin()->first);
    in_flight_.insert(pop(waiting_.begin()));
  } else {
    frame = std::move(pop(waiting_.begin()).mapped());
  }
  frame.kind = is_lossless() && is_paced() ? FedFrame::Kind::kThrottled : FedFrame::Kind::kInOrder;
  if (!is_lossless()) return frame;
  const SteadyTime now = std::chrono::steady_clock::now();
  // The writer may have been blocked until now.
  health_.delivered(now);
  // Reading ahead is no latency.
  if (is_paced()) {
    frame.arrived = now;
    if (!frame.has_own_time) frame.taken_ms = wall_ms();
  }
  changed_.notify_all();
  return frame;
}

FrameCounts QueueFeed::counts() const {
  const std::lock_guard lock(mutex_);
  FrameCounts counts = counts_;
  counts.ended = has_ended();
  counts.read = account_.received;
  if (has_tickets_) counts.account = account_ + SourceAccount{.queued = waiting_.size() + in_flight_.size()};
  if (counts_.ended || (is_lossless() && !waiting_.empty())) return counts;
  if (auto outage = health_.outage(std::chrono::steady_clock::now())) {
    counts.is_away = true;
    counts.why = std::move(outage->why);
    counts.away_since = outage->since_ms;
  }
  return counts;
}

void QueueFeed::set_unread() {
  const std::lock_guard lock(mutex_);
  is_unread_ = true;
  changed_.notify_all();
}

void QueueFeed::recall() {
  const std::lock_guard lock(mutex_);
  // Those cannot be overtaken, and may still advance their state.
  if (is_serial_) return;
  ++recalls_;
  while (!in_flight_.empty()) give_back(in_flight_.begin()->first);
}

void QueueFeed::issue_tickets(bool until_secured) {
  const std::lock_guard lock(mutex_);
  has_tickets_ = true;
  waits_until_secured_ = until_secured;
}

void QueueFeed::send_one_at_a_time() {
  const std::lock_guard lock(mutex_);
  is_serial_ = true;
}

void QueueFeed::take_options_of(const QueueFeed& other) {
  const std::scoped_lock lock(mutex_, other.mutex_);
  options_ = other.options_;
  health_.set_gap_max(options_.gap_max);
  changed_.notify_all();
}

void QueueFeed::set_run(std::string run) {
  const std::lock_guard lock(mutex_);
  run_ = std::move(run);
}

std::string QueueFeed::run() const {
  const std::lock_guard lock(mutex_);
  return run_;
}

void QueueFeed::release_oldest() {
  settle(unsecured_.front().frame.key());
  unsecured_bytes_ -= queued_bytes(unsecured_.front().frame.mapped());
  unsecured_.pop_front();
}

SourceAccount QueueFeed::settled_account() const {
  SourceAccount account = account_;
  account.answered -= unsecured_.size();
  account.queued = unsecured_.size() + in_flight_.size() + waiting_.size();
  return account;
}

SourceAccount QueueFeed::release(std::uint64_t secured) {
  const std::lock_guard lock(mutex_);
  while (!unsecured_.empty() && unsecured_.front().mark <= secured) release_oldest();
  return settled_account();
}

QueuePosition QueueFeed::position() const {
  const std::lock_guard lock(mutex_);
  QueuePosition position{.settled_to = settled_to_, .account = settled_account()};
  const auto add = [&](std::uint64_t number) {
    const auto before = position.open.extract(number - 1);
    position.open[number] = before ? before.mapped() : number;
  };
  for (const Unsecured& each : unsecured_)
    if (each.frame.key() < settled_to_) add(each.frame.key());
  for (const Frames* frames : {&in_flight_, &waiting_})
    for (auto frame = frames->begin(); frame != frames->end() && frame->first < settled_to_; ++frame) add(frame->first);
  // Of a file that has not been read so far again.
  for (auto range = resumed_.open.lower_bound(next_); range != resumed_.open.end(); ++range)
    position.open[range->first] = std::max(range->second, next_);
  return position;
}

std::uint64_t QueueFeed::each_unsettled(const std::function<void(std::uint64_t, const FedFrame&)>& visit) const {
  const std::lock_guard lock(mutex_);
  for (const Unsecured& each : unsecured_) visit(each.frame.key(), each.frame.mapped());
  for (const Frames* frames : {&in_flight_, &waiting_})
    for (const auto& [number, frame] : *frames) visit(number, frame);
  return next_;
}

void QueueFeed::resume(QueuePosition position, std::uint64_t next) {
  const std::lock_guard lock(mutex_);
  account_ = position.account;
  account_.received = account_.answered + account_.filtered + account_.lost;
  account_.queued = 0;
  settled_to_ = position.settled_to;
  resumed_ = std::move(position);
  next_ = next;
}

void QueueFeed::restore_frame(std::uint64_t number, FedFrame frame) {
  const std::lock_guard lock(mutex_);
  if (number < next_ && !resumed_.is_settled(number)) enqueue(number, std::move(frame));
}

void QueueFeed::freeze() {
  const std::lock_guard lock(mutex_);
  is_frozen_ = true;
}

std::uint64_t QueueFeed::take_dropped() {
  const std::lock_guard lock(mutex_);
  return counts_.dropped - std::exchange(dropped_taken_, counts_.dropped);
}

}  // namespace tideline
