#include "runtime/sinks/delivery.h"

#include <algorithm>
#include <csignal>
#include <set>

#include <pthread.h>

#include "core/base/guard.h"

namespace tideline::answers {
namespace {

// How often an idle sink is maintained.
constexpr std::chrono::milliseconds kIdleTick{200};
// How often a held task looks for the events that are being read from the spool.
constexpr std::chrono::milliseconds kReadAheadTick{2};
// After a failed retry, failing tasks rest so many times its duration, which leaves most of the time to the others.
constexpr int kRestFactor = 4;
// Suspect failures in a row before probes are sent, and again after a probe was accepted. A server that fails every other request
// at random then loses one event in 256.
constexpr int kFailuresBeforeProbing = 5;
constexpr int kFailuresAfterOvertaking = 3;
// Probes after each failure: enough to get past a run of bad events, few enough for a server in trouble.
constexpr std::size_t kProbesPerRetry = 4;

// Writes to a closed pipe and past the file size limit then fail with an error.
void block_write_signals() {
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGPIPE);
  sigaddset(&signals, SIGXFSZ);
  ::pthread_sigmask(SIG_BLOCK, &signals, nullptr);
}

void mark_overtaken(std::span<const std::shared_ptr<EventQueue::Entry>> entries, const Event& accepted) {
  for (const auto& entry : entries) {
    if (entry->suspect_failures == 0 || entry->is_overtaken || entry->event.task != accepted.task) continue;
    entry->is_overtaken = true;
    entry->suspect_failures = 0;
  }
}

// Records a failure, and says whether the event is to be given up.
bool is_hopeless(EventQueue::Entry& entry, const Reply& reply) {
  if (reply.kind == Reply::Kind::kSuspect) return ++entry.suspect_failures >= kFailuresAfterOvertaking && entry.is_overtaken;
  // An outage says nothing about the event, and what was concluded before it no longer holds.
  entry.suspect_failures = 0;
  entry.is_overtaken = false;
  return false;
}

bool delays_all_tasks(const Reply& reply) {
  return reply.kind == Reply::Kind::kRetry || (reply.needs_retry() && reply.retry_after.count() > 0);
}

}  // namespace

Delivery::Delivery(std::unique_ptr<Sink> sink, std::string spool_path, const DeliverySettings& settings, SinkHealth& health,
                   const std::vector<Event>& with_pictures)
    : settings_(settings),
      health_(health),
      sink_(std::move(sink)),
      queue_(std::move(spool_path), settings.limits, health, with_pictures),
      backoff_(settings.first_retry, settings.longest_retry),
      thread_([this] { run(); }) {}

Delivery::~Delivery() {
  guarded("closing a sink", [this] { close(); });
}

void Delivery::begin_drain() {
  if (draining_.cancelled()) return;
  {
    const std::lock_guard lock(mutex_);
    drain_began_ = last_progress_ = std::chrono::steady_clock::now();
  }
  draining_.cancel();
  queue_.wake();
}

void Delivery::end_drain() {
  begin_drain();
  {
    std::unique_lock lock(mutex_);
    while (!has_ended_ && std::chrono::steady_clock::now() < drain_deadline()) ended_.wait_until(lock, drain_deadline());
  }
  stopped_.cancel();
}

void Delivery::close(std::vector<Event>* unspooled) {
  end_drain();
  if (thread_.joinable()) thread_.join();
  queue_.close(unspooled);
}

void Delivery::run() {
  block_write_signals();
  for (bool is_draining = false; !stopped_.cancelled();) {
    if (!is_draining && draining_.cancelled()) {
      is_draining = true;
      for (auto& [task, held] : held_) held.due = {};
      rest_until_ = {};
    }
    if (is_draining && queue_.size() == 0 && !sink_->has_pending_work()) break;
    if (is_fenced()) {
      if (is_draining) break;
      draining_.wait_for(kIdleTick);
      continue;
    }
    Reply outcome{.kind = Reply::Kind::kRetry};
    const bool has_returned = guarded("delivering events", [&] {
      outcome = step(is_draining);
      if (!stopped_.cancelled()) health_.set_send_error(outcome.needs_retry() ? outcome.reason : held_error());
    });
    if (!has_returned)
      guarded("delivering events", [&] { health_.set_send_error("an internal error interrupted delivery; see the log"); });
    if (outcome.needs_retry() && !wait_before_retry(outcome, is_draining)) break;
  }
  {
    const std::lock_guard lock(mutex_);
    has_ended_ = true;
  }
  ended_.notify_all();
  // A sink's last messages would overwrite those of the successor.
  if (!is_fenced()) guarded("closing a sink", [this] { sink_->close(settings_.grace); });
}

SteadyTime Delivery::drain_deadline() const {
  return std::min(drain_began_ + settings_.drain, last_progress_ + settings_.drain_idle);
}

bool Delivery::wait_before_retry(const Reply& failure, bool was_draining) {
  const bool is_asked = failure.retry_after.count() > 0;
  const auto delay = std::max(backoff_.next(), failure.retry_after);
  const SteadyTime due = std::chrono::steady_clock::now() + delay;
  // Shutdown cuts our own back-off short for one last attempt, but not a delay that the destination asked for.
  if (!was_draining && (!draining_.wait_for(delay) || !is_asked)) return true;
  {
    const std::lock_guard lock(mutex_);
    // A destination that has accepted nothing since then is down, and does not hold up the exit.
    if (due >= drain_deadline() || (!is_asked && last_progress_ == drain_began_)) return false;
  }
  return !stopped_.wait_for(std::chrono::ceil<std::chrono::milliseconds>(due - std::chrono::steady_clock::now()));
}

// Returns a failure only if everything must wait.
Reply Delivery::step(bool is_draining) {
  using std::chrono::milliseconds;
  if (const Status ready = sink_->maintain(stopped_); !ready) return Reply::retry(ready.error().message);
  const auto due_of = [this](const HeldTask& held) { return held.error.empty() ? held.due : std::max(held.due, rest_until_); };
  const auto next =
      std::ranges::min_element(held_, {}, [&](const auto& one) { return std::pair(due_of(one.second), one.second.due); });
  const milliseconds until_due =
      next == held_.end() ? kIdleTick : std::chrono::ceil<milliseconds>(due_of(next->second) - std::chrono::steady_clock::now());
  const bool is_due = until_due <= milliseconds(0);
  if (is_due && !was_held_turn_) {
    const Reply outcome = retry_held(next);
    was_held_turn_ = !outcome.needs_retry();
    return outcome;
  }
  was_held_turn_ = false;
  const EventQueue::Entries entries =
      queue_.peek(is_due || sink_->has_pending_work() ? milliseconds(0) : std::min(kIdleTick, until_due));
  if (entries.empty()) {
    const bool are_all_failing = std::ranges::none_of(held_, [](const auto& held) { return held.second.error.empty(); });
    if (is_draining && !is_due && !held_.empty() && are_all_failing) return Reply::retry(held_error());
    backoff_.reset();
    return Reply::accepted();
  }
  Reply outcome = attempt(entries);
  if (delays_all_tasks(outcome)) return outcome;
  const auto failed =
      std::ranges::find_if(entries, [](const auto& entry) { return entry->suspect_failures > 0 || entry->is_overtaken; });
  if (outcome.needs_retry() && failed != entries.end()) hold((*failed)->event.task, outcome);
  return Reply::accepted();
}

void Delivery::hold(const std::string& task, const Reply& failure) {
  Backoff backoff(settings_.first_retry, settings_.longest_retry);
  const SteadyTime due = std::chrono::steady_clock::now() + backoff.next();
  queue_.hold(task);
  held_.emplace(task, HeldTask{.backoff = backoff, .due = due, .error = failure.reason});
}

Reply Delivery::retry_held(HeldTasks::iterator one) {
  auto& [task, held] = *one;
  const EventQueue::Entries entries = queue_.peek_held(task);
  const SteadyTime began = std::chrono::steady_clock::now();
  Reply outcome;
  if (!entries.empty()) {
    outcome = attempt(held.error.empty() ? entries : EventQueue::Entries{entries.front()});
    if (delays_all_tasks(outcome)) return outcome;
    const EventQueue::Entry& first = *entries.front();
    const bool needs_probe = outcome.needs_retry() && first.suspect_failures >= kFailuresBeforeProbing && !first.is_overtaken;
    if (needs_probe && probe(entries, held.probes)) outcome = Reply::accepted();
  }
  if (!outcome.needs_retry() && queue_.release(task)) {
    held_.erase(one);
    return Reply::accepted();
  }
  held.error = outcome.reason;
  held.due = std::chrono::steady_clock::now();
  if (outcome.needs_retry()) {
    rest_until_ = held.due + kRestFactor * (held.due - began);
    held.due += held.backoff.next();
  } else {
    held.backoff.reset();
    held.probes = 0;
    if (entries.empty()) held.due += kReadAheadTick;
  }
  return Reply::accepted();
}

std::string Delivery::held_error() const {
  const auto failing = std::ranges::find_if(held_, [](const auto& held) { return !held.second.error.empty(); });
  return failing == held_.end() ? "" : failing->second.error;
}

// Returns the replies for the first of `entries`; none if this process may not send.
std::vector<Reply> Delivery::send(const EventQueue::Entries& entries) {
  std::vector<const Event*> events;
  for (const auto& entry : entries) events.push_back(&entry->event);
  OwedLeaves* const owed = settings_.owed_leaves.get();
  const EventBatch batch = owed != nullptr ? owed->before_send(settings_.destination, events) : EventBatch(events);
  // The process may have been frozen while it waited for events, or for that record.
  if (is_fenced()) return {};
  health_.set_busy_since(std::chrono::steady_clock::now());
  std::vector<Reply> replies = sink_->send(batch, stopped_);
  health_.set_busy_since(std::nullopt);
  return replies;
}

// Sends the first of `entries`, and returns the first failure that needs a retry, if any.
Reply Delivery::attempt(const EventQueue::Entries& entries) {
  const std::vector<Reply> replies = send(entries);
  Reply failure;
  EventQueue::Entries finished;
  std::set<std::string> refused_tasks;
  for (std::size_t i = 0; i < replies.size(); ++i) {
    EventQueue::Entry& entry = *entries[i];
    const Reply& reply = replies[i];
    if (reply.needs_retry() && !is_hopeless(entry, reply)) {
      if (!failure.needs_retry()) failure = reply;
      if (reply.kind == Reply::Kind::kSuspect) refused_tasks.insert(entry.event.task);
      continue;
    }
    if (reply.kind != Reply::Kind::kAccepted) {
      health_.count_rejected(reply.reason);
    } else if (refused_tasks.contains(entry.event.task)) {
      // It has been a probe.
      mark_overtaken(std::span(entries).first(i), entry.event);
      continue;
    } else {
      health_.count_delivered(1);
    }
    entry.suspect_failures = 0;
    entry.is_overtaken = false;
    if (settings_.owed_leaves) settings_.owed_leaves->after_send(settings_.destination, entry.event);
    finished.push_back(entries[i]);
  }
  if (finished.empty()) return failure;
  queue_.remove(finished);
  note_progress();
  return failure;
}

void Delivery::note_progress() {
  backoff_.reset();
  const std::lock_guard lock(mutex_);
  last_progress_ = std::chrono::steady_clock::now();
}

// Sends events from behind the first one, singly; each retry goes on where the last one stopped. True if one was accepted.
bool Delivery::probe(const EventQueue::Entries& entries, std::size_t& probes) {
  for (std::size_t i = 0; i < std::min(kProbesPerRetry, entries.size() - 1) && !stopped_.cancelled(); ++i) {
    const std::size_t index = 1 + probes++ % (entries.size() - 1);
    if (!sink_->maintain(stopped_)) return false;
    const std::vector<Reply> replies = send({entries[index]});
    if (replies.empty() || delays_all_tasks(replies.front())) return false;
    if (replies.front().kind != Reply::Kind::kAccepted) {
      ++entries[index]->suspect_failures;
      continue;
    }
    mark_overtaken(std::span(entries).first(index), entries[index]->event);
    note_progress();
    return true;
  }
  return false;
}

}  // namespace tideline::answers
