#include "runtime/sinks/sink_health.h"

#include <utility>

#include <fmt/format.h>

namespace tideline::answers {
namespace {

// A sink that takes longer over one call is reported as stalled.
constexpr std::chrono::seconds kStalledAfter{15};
// A sink that fails on and off logs once in this time.
constexpr std::chrono::seconds kLogInterval{10};
// Distinct texts that are remembered. Some hold sizes and topics, so there is no natural bound.
constexpr std::size_t kDistinctTextsMax = 64;

}  // namespace

void SinkHealth::count_delivered(std::uint64_t count) {
  const std::lock_guard lock(mutex_);
  delivered_ += count;
  rejection_.clear();
}

void SinkHealth::count_lost(std::uint64_t count, const std::string& reason) {
  if (count == 0) return;
  const std::lock_guard lock(mutex_);
  lost_ += count;
  last_error_ = reason;
  const bool has_room = unlogged_losses_.size() < kDistinctTextsMax || unlogged_losses_.contains(reason);
  unlogged_losses_[has_room ? reason : "other reasons"] += count;
}

void SinkHealth::count_rejected(const std::string& reason) {
  count_lost(1, reason);
  const std::lock_guard lock(mutex_);
  rejection_ = reason;
}

void SinkHealth::set_send_error(const std::string& error) {
  const std::lock_guard lock(mutex_);
  send_error_ = error;
  if (!error.empty()) last_error_ = error;
}

void SinkHealth::set_spool_error(const std::string& error) {
  const std::lock_guard lock(mutex_);
  spool_error_ = error;
  if (!error.empty()) last_error_ = error;
}

void SinkHealth::set_busy_since(std::optional<SteadyTime> since) {
  const std::lock_guard lock(mutex_);
  if (const std::string error = send_error(); error != send_error_) last_error_ = error;
  busy_since_ = since;
}

void SinkHealth::warn(const std::string& text) {
  const std::lock_guard lock(mutex_);
  last_error_ = text;
  if (warned_.size() < kDistinctTextsMax && warned_.insert(text).second) unlogged_warnings_.push_back(text);
}

// REQUIRES: mutex_ is held.
std::string SinkHealth::send_error() const {
  if (send_error_.empty() && busy_since_ && std::chrono::steady_clock::now() - *busy_since_ > kStalledAfter)
    return fmt::format("{} has accepted no event for more than {} s", name_, kStalledAfter.count());
  return send_error_;
}

bool SinkHealth::is_failing() const {
  const std::lock_guard lock(mutex_);
  return !send_error_.empty();
}

SinkStatus SinkHealth::status() const {
  const std::lock_guard lock(mutex_);
  SinkStatus status{.name = name_, .kind = kind_, .delivered = delivered_, .lost = lost_, .error = send_error()};
  status.is_failing = !send_error_.empty();
  status.last_error = status.error == send_error_ ? last_error_ : status.error;
  if (status.error.empty()) status.error = rejection_;
  if (!spool_error_.empty()) status.error += (status.error.empty() ? "" : "; ") + spool_error_;
  return status;
}

std::vector<std::string> SinkHealth::take_news(bool is_last) {
  const std::lock_guard lock(mutex_);
  const SteadyTime now = std::chrono::steady_clock::now();
  const auto is_due = [&](const std::optional<SteadyTime>& last) { return is_last || !last || now - *last >= kLogInterval; };
  std::vector<std::string> news = std::exchange(unlogged_warnings_, {});
  const auto update = [&](Problem& problem, const std::string& error, const char* consequence, const std::string& recovery) {
    if (error == problem.logged || (!error.empty() && !is_due(problem.logged_at))) return;
    news.push_back(error.empty() ? recovery : error + consequence);
    problem.logged = error;
    if (!error.empty()) problem.logged_at = now;
  };
  update(send_problem_, send_error(), is_last ? "" : "; queuing events and retrying",
         fmt::format("delivery to {} has resumed", name_));
  update(spool_problem_, spool_error_, is_last ? "" : "; queuing events in memory",
         fmt::format("no event for {} is waiting for the spool any more", name_));
  if (!unlogged_losses_.empty() && is_due(losses_logged_at_)) {
    for (const auto& [reason, count] : std::exchange(unlogged_losses_, {}))
      news.push_back(fmt::format("{} event{} for {} lost: {}", count, count == 1 ? "" : "s", name_, reason));
    losses_logged_at_ = now;
  }
  return news;
}

}  // namespace tideline::answers
