#include "answers/outlet.h"

#include <algorithm>
#include <array>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "answers/event_filter.h"

namespace tideline::answers {
namespace {

// Events that wait for a sink's thread: seconds of a large site.
constexpr std::size_t kQueueMax = 4096;
// Pictures that wait for it.
constexpr std::size_t kPictureBytesMax = 64'000'000;
// Brokers are asked about what is under way so often.
constexpr std::chrono::milliseconds kTick{200};
// A command that takes nothing must not hold up the others for ever.
constexpr std::chrono::seconds kSettleTime{5};

class Lane {
 public:
  Lane(const AnswerSink& sink, std::unique_ptr<SinkWriter> writer)
      : writer_(std::move(writer)), wants_pictures_(sink.wants_pictures()), filter_(sink.filter), thread_([this] { work(); }) {}
  ~Lane() {
    {
      const std::lock_guard lock(mutex_);
      ends_ = true;
    }
    wakes_.notify_one();
    thread_.join();
  }
  Lane(const Lane&) = delete;
  Lane& operator=(const Lane&) = delete;

  void push(Event event, std::uint64_t sequence) {
    if (!wants_pictures_) event.picture = nullptr;
    {
      const std::lock_guard lock(mutex_);
      if (queue_.size() == kQueueMax) {
        picture_bytes_ -= picture_bytes(queue_.front());
        queue_.pop_front();
        ++lost_;
        ++done_;
      }
      queue_.push_back(std::move(event));
      picture_bytes_ += picture_bytes(queue_.back());
      // The events stay.
      for (auto old = queue_.begin(); picture_bytes_ > kPictureBytesMax; ++old) {
        picture_bytes_ -= picture_bytes(*old);
        old->picture = nullptr;
      }
      ++pushed_;
      sequences_.push_back(sequence);
      while (sequences_.size() > pushed_ - done_) sequences_.pop_front();
    }
    wakes_.notify_one();
  }

  void settle(SteadyTime deadline) {
    std::unique_lock lock(mutex_);
    settled_.wait_until(lock, deadline, [this, until = pushed_] { return done_ >= until; });
  }

  std::uint64_t secured(std::uint64_t published) const {
    const std::lock_guard lock(mutex_);
    return pushed_ == done_ ? published : sequences_[sequences_.size() - (pushed_ - done_)] - 1;
  }

  SinkState state() const {
    SinkState state = writer_->state();
    const std::lock_guard lock(mutex_);
    state.lost += lost_;
    state.waiting += queue_.size();
    return state;
  }

 private:
  static std::size_t picture_bytes(const Event& event) { return event.picture ? event.picture->size() : 0; }

  void work() {
    std::unique_lock lock(mutex_);
    while (true) {
      wakes_.wait_for(lock, kTick, [this] { return ends_ || !queue_.empty(); });
      std::vector<Event> events(std::make_move_iterator(queue_.begin()), std::make_move_iterator(queue_.end()));
      queue_.clear();
      picture_bytes_ = 0;
      const bool ends = ends_;
      const std::size_t count = events.size();
      lock.unlock();
      writer_->see(events);
      std::vector<Event> wanted;
      for (Event& event : events) {
        if (event.line.empty()) continue;
        if (auto passed = filter_.pass(std::move(event))) wanted.push_back(std::move(*passed));
      }
      writer_->take(std::move(wanted));
      if (ends) return writer_->finish();
      lock.lock();
      done_ += count;
      settled_.notify_all();
    }
  }

  const std::unique_ptr<SinkWriter> writer_;
  const bool wants_pictures_;
  EventFilter filter_;  // of the thread alone
  mutable std::mutex mutex_;
  std::condition_variable wakes_;
  std::condition_variable settled_;
  std::deque<Event> queue_;  // guarded by mutex_, as what follows
  std::deque<std::uint64_t> sequences_;
  std::size_t picture_bytes_ = 0;
  std::uint64_t lost_ = 0;
  std::uint64_t pushed_ = 0;
  std::uint64_t done_ = 0;  // of those: the writer has had them
  bool ends_ = false;
  std::thread thread_;
};

class Lanes : public Outlet {
 public:
  void add(const AnswerSink& sink, std::unique_ptr<SinkWriter> writer) {
    lanes_.push_back(std::make_unique<Lane>(sink, std::move(writer)));
    constexpr std::array kKinds{"file", "command", "mqtt", "post", "pictures"};
    names_.push_back({.name = shown(sink), .kind = kKinds.at(static_cast<std::size_t>(sink.kind))});
  }

  void publish(std::size_t sink, Event event) override {
    const std::lock_guard lock(mutex_);
    lanes_.at(sink)->push(std::move(event), ++published_);
  }
  std::uint64_t published() const override {
    const std::lock_guard lock(mutex_);
    return published_;
  }
  std::uint64_t secured() const override {
    std::uint64_t mark = published();
    for (const auto& lane : lanes_) mark = std::min(mark, lane->secured(mark));
    return mark;
  }
  std::vector<SinkStatus> sink_statuses() const override {
    std::vector<SinkStatus> statuses = names_;
    for (std::size_t i = 0; i < lanes_.size(); ++i) {
      const SinkState state = lanes_[i]->state();
      statuses[i].delivered = state.delivered;
      statuses[i].queued = state.waiting;
      statuses[i].lost = state.lost;
      statuses[i].error = statuses[i].last_error = state.trouble;
    }
    return statuses;
  }
  void expect(std::size_t sink, const std::string& task, const std::string& source, std::int64_t period_ms) override {
    publish(sink, {.task = task, .source = source, .line = "", .period_ms = period_ms});
  }
  void settle() override {
    const SteadyTime deadline = std::chrono::steady_clock::now() + kSettleTime;
    for (const auto& lane : lanes_) lane->settle(deadline);
  }
  std::vector<SinkState> states() const override {
    std::vector<SinkState> states;
    for (const auto& lane : lanes_) states.push_back(lane->state());
    return states;
  }

 private:
  std::vector<std::unique_ptr<Lane>> lanes_;
  std::vector<SinkStatus> names_;
  mutable std::mutex mutex_;
  std::uint64_t published_ = 0;  // guarded by mutex_
};

Result<std::unique_ptr<SinkWriter>> open_writer(const AnswerSink& sink, const std::string& store) {
  switch (sink.kind) {
    case AnswerSink::Kind::kCommand: return open_command(sink.target);
    case AnswerSink::Kind::kMqtt: return open_mqtt(sink, store);
    case AnswerSink::Kind::kPictures: return open_pictures(sink.target, sink.bytes_max);
    case AnswerSink::Kind::kPost: return open_post(sink, store);
    default: return open_file(sink.target);
  }
}

}  // namespace

Result<std::unique_ptr<Outlet>> Outlet::open(const std::vector<AnswerSink>& sinks, const std::string& store) {
  auto lanes = std::make_unique<Lanes>();
  for (std::size_t i = 0; i < sinks.size(); ++i) {
    auto writer = open_writer(sinks[i], fmt::format("{}-{}", store, i + 1));
    if (!writer) return with_context(writer.error(), "answers to " + shown(sinks[i]));
    lanes->add(sinks[i], std::move(*writer));
  }
  return std::unique_ptr<Outlet>(std::move(lanes));
}

}  // namespace tideline::answers
