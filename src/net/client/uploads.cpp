#include "net/client/uploads.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"

namespace tideline {
namespace {

// About what it takes to load a model on the gateway instead.
constexpr double kSlowUploadSeconds = 2;
// While others wait. Each change of turns costs an offer and leaves the link idle for a round trip.
constexpr std::chrono::seconds kTurnTime{10};
// An upload whose connection hangs holds the others up for no longer.
constexpr std::chrono::seconds kTurnSilenceMax{5};
constexpr std::chrono::seconds kFirstProgressLine{2}, kProgressLinePeriod{15};
// The pace forgets half of its past after this time.
constexpr std::chrono::seconds kPaceMemory{30};
// An entry has some hundred bytes, and a forgotten one costs one extraction.
constexpr std::size_t kExtractedMax = 4096;

}  // namespace

bool is_slow_upload(const Cluster& cluster, const Link& link, Bytes bytes) {
  return cluster.nodes[static_cast<std::size_t>(link.from)].host != cluster.nodes[static_cast<std::size_t>(link.to)].host &&
         static_cast<double>(bytes) > kSlowUploadSeconds * link.bytes_per_s;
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

std::vector<std::string> Uploads::progress(const std::string& node) const {
  std::vector<std::string> lines;
  const std::lock_guard lock(mutex_);
  for (const Transfer* transfer : transfers_)
    if (transfer->node_ == node) lines.push_back(transfer->text());
  return lines;
}

std::map<std::string, Uploads::Pace> Uploads::paces() const {
  std::map<std::string, Pace> nodes;
  const std::lock_guard lock(mutex_);
  for (const Transfer* transfer : transfers_) {
    Pace& pace = nodes[transfer->node_];
    pace.left += transfer->total_ - std::min<Bytes>(transfer->total_, transfer->done_);
    pace.bytes_per_s += transfer->bytes_per_s();
  }
  return nodes;
}

Uploads::Transfer::Transfer(Uploads& uploads, std::string node, std::string route, Bytes done, Bytes total)
    : uploads_(uploads),
      node_(std::move(node)),
      route_(std::move(route)),
      total_(total),
      done_(done),
      log_at_(std::chrono::steady_clock::now() + kFirstProgressLine) {
  const std::lock_guard lock(uploads_.mutex_);
  // Here, so that the destructor allocates nothing.
  uploads_.lines_.try_emplace(node_);
  uploads_.windows_.try_emplace(route_);
  uploads_.transfers_.insert(this);
}

Uploads::Transfer::~Transfer() {
  const std::lock_guard lock(uploads_.mutex_);
  uploads_.transfers_.erase(this);
  leave_line();
}

void Uploads::Transfer::leave_line() {
  Line& line = uploads_.lines_[node_];
  if (!line.transfers.empty() && line.transfers.front() == this) {
    if (turn_began_ != SteadyTime()) uploads_.windows_[route_] = window_;
    line.moved_at = std::chrono::steady_clock::now();
  }
  turn_began_ = {};
  std::erase(line.transfers, this);
  uploads_.released_.notify_all();
}

bool Uploads::Transfer::has_used_up_turn(SteadyTime now) const {
  const auto& transfers = uploads_.lines_[node_].transfers;
  return transfers.empty() || transfers.front() != this || (transfers.size() > 1 && now - turn_began_ >= kTurnTime);
}

bool Uploads::Transfer::is_turn_over() const {
  const SteadyTime now = std::chrono::steady_clock::now();
  const std::lock_guard lock(uploads_.mutex_);
  return window_.needs_drain(now) || (total_ > kSmallFileBytes && has_used_up_turn(now));
}

void Uploads::Transfer::await_turn(const CancelToken& cancel) {
  using std::chrono::steady_clock;
  std::unique_lock lock(uploads_.mutex_);
  if (total_ > kSmallFileBytes && has_used_up_turn(steady_clock::now())) {
    leave_line();
    Line& line = uploads_.lines_[node_];
    if (line.transfers.empty()) line.moved_at = steady_clock::now();
    line.transfers.push_back(this);
    const auto is_first = [&] { return line.transfers.empty() || line.transfers.front() == this; };
    while (!uploads_.released_.wait_until(lock, cancel.source().get_token(), SteadyTime(line.moved_at + kTurnSilenceMax),
                                          is_first) &&
           !cancel.cancelled()) {
      if (steady_clock::now() < line.moved_at + kTurnSilenceMax) continue;
      line.transfers.pop_front();
      line.moved_at = steady_clock::now();
      uploads_.released_.notify_all();
    }
    window_ = uploads_.windows_[route_];
    turn_began_ = steady_clock::now();
  }
  window_.resume(steady_clock::now());
}

void Uploads::Transfer::advance(Bytes done, Bytes sent) {
  const SteadyTime now = std::chrono::steady_clock::now();
  done_ = std::min(done, total_);
  std::unique_lock lock(uploads_.mutex_);
  if (Line& line = uploads_.lines_[node_]; !line.transfers.empty() && line.transfers.front() == this) line.moved_at = now;
  sent_ += sent;
  if (now - sent_since_ > kPaceMemory) {
    sent_ /= 2;
    sent_since_ += (now - sent_since_) / 2;
  }
  if (!uploads_.is_background_ || now < log_at_) return;
  log_at_ = now + kProgressLinePeriod;
  const std::string line = text();
  lock.unlock();
  log(LogLevel::kInfo, line);
}

double Uploads::Transfer::bytes_per_s() const {
  const std::chrono::duration<double> time = std::chrono::steady_clock::now() - sent_since_;
  return time < kFirstProgressLine ? 0 : static_cast<double>(sent_) / time.count();
}

std::string Uploads::Transfer::text() const {
  const Bytes done = done_;
  std::string line = fmt::format("uploading to node '{}': {} of {} ({} %)", node_, format_bytes(done), format_bytes(total_),
                                 100 * done / std::max<Bytes>(1, total_));
  const double rate = bytes_per_s();
  // The pace says little while the window still grows, or other uploads take turns with this one.
  const bool is_steady = turn_began_ != SteadyTime() && std::chrono::steady_clock::now() - turn_began_ > kTurnTime;
  if (!is_steady || rate <= 0 || done >= total_) return line;
  const double seconds = std::ceil(static_cast<double>(total_ - done) / rate);
  return seconds < 100 ? fmt::format("{}, about {:.0f} s left", line, seconds)
                       : fmt::format("{}, about {:.0f} min left", line, seconds / 60);
}

}  // namespace tideline
