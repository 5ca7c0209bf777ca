#include "node/daemon/shares.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/base/limits.h"

namespace tideline {
namespace {

// Pieces of a message: so long does somebody wait at most who is in a hurry, and so small or large are they however fast the
// link.
constexpr double kPieceS = 2e-3;
constexpr double kPieceLeastBytes = 4096;
constexpr double kPieceMostBytes = 1 << 20;
// The time of the link that a piece counts for, over what its bytes take at the stated speed. Headers need some of it, and no
// speed is exact: without room for that, what is sent whenever the link seems free would fill its queues, and others wait there.
constexpr double kPieceRoom = 1.1;
constexpr double kNsPerSecond = 1e9;
// Of the engine, for all tasks without a share: some of it even when everything has been given away.
constexpr double kRestLeast = 0.01;
constexpr double kTotalMost = static_cast<double>(limits::kSharesTotalMax) / limits::kShareMax;

// No debt lasts longer than the longest burst: a run that stood still, or a peer that says a link is slow, costs no more.
constexpr Nanos kLeastDebt = std::chrono::seconds(1);
constexpr Nanos kLongest = std::chrono::milliseconds(limits::kShareBurstMsMax);
// What was given beyond a share is remembered for so many times as long as it would have taken at the share's rate, and for each
// of them no longer than that.
constexpr int kRestRemembered = 2;
constexpr Nanos kRestLongest = std::chrono::seconds(10);

Nanos seconds_of(double seconds) {
  return std::min(kLongest, Nanos(static_cast<std::int64_t>(std::min(seconds, 1e6) * kNsPerSecond)));
}
Nanos burst_of(const wire::Share& share) { return std::chrono::milliseconds(share.burst_ms); }

}  // namespace

void RateShare::change(double per_second, Nanos burst) {
  const std::lock_guard lock(mutex_);
  // What was given is repaid at the new rate. A debt from a moment with the smallest share would otherwise last for minutes.
  if (per_second > per_second_ && paid_until_ > used_at_)
    paid_until_ = used_at_ + std::chrono::duration_cast<Nanos>((paid_until_ - used_at_) * (per_second_ / per_second));
  per_second_ = per_second;
  burst_ = burst;
}

RateShare::Precedence RateShare::claim_precedence() {
  const std::lock_guard lock(mutex_);
  if (!precedence_.expired()) return nullptr;
  Precedence claimed = std::make_shared<bool>();
  precedence_ = claimed;
  return claimed;
}

bool RateShare::take(SteadyTime now, double amount, const Precedence& precedence) {
  const std::lock_guard lock(mutex_);
  if (paid_until_ > now + burst_) return false;
  if (const Precedence first = precedence_.lock(); first && first != precedence) return false;
  precedence_.reset();
  used_at_ = now;
  paid_until_ = std::max(paid_until_, now) + seconds_of(amount / per_second_);
  return true;
}

void RateShare::add_rest(SteadyTime now, double amount) {
  const std::lock_guard lock(mutex_);
  used_at_ = now;
  const Nanos worth = std::min(kRestLongest, seconds_of(amount / per_second_));
  paid_until_ = std::max(paid_until_, std::min(std::max(paid_until_, now) + worth, now + burst_ + kRestRemembered * worth));
}

void RateShare::correct(SteadyTime now, double amount) {
  const std::lock_guard lock(mutex_);
  // One run is paid for by as much as the share would have saved up: what stood still is not paid for long after.
  paid_until_ = std::min(paid_until_ + seconds_of(amount / per_second_), std::max(paid_until_, now + 2 * burst_ + kLeastDebt));
}

SteadyTime RateShare::due() const {
  const std::lock_guard lock(mutex_);
  return paid_until_ - burst_;
}

double RateShare::per_second() const {
  const std::lock_guard lock(mutex_);
  return per_second_;
}

bool RateShare::covers(double amount) const {
  const std::lock_guard lock(mutex_);
  return seconds_of(amount / per_second_) <= burst_;
}

void LinkLoad::set_speed(double bytes_per_s) {
  const std::lock_guard lock(mutex_);
  bytes_per_s_ = bytes_per_s;
}

void LinkLoad::add(SteadyTime now, double bytes) {
  const std::lock_guard lock(mutex_);
  free_at_ = std::min(std::max(free_at_, now) + seconds_of(bytes / bytes_per_s_), now + kLongest);
}

bool LinkLoad::add_if_free(SteadyTime now, double bytes) {
  const std::lock_guard lock(mutex_);
  if (free_at_ > now) return false;
  free_at_ = now + seconds_of(kPieceRoom * bytes / bytes_per_s_);
  return true;
}

SteadyTime LinkLoad::free_at() const {
  const std::lock_guard lock(mutex_);
  return free_at_;
}

std::size_t LinkLoad::piece_bytes() const {
  const std::lock_guard lock(mutex_);
  return static_cast<std::size_t>(std::clamp(bytes_per_s_ * kPieceS, kPieceLeastBytes, kPieceMostBytes));
}

Leave leave_when_free(const std::shared_ptr<LinkLoad>& load, SteadyTime now, double bytes) {
  if (load->add_if_free(now, std::min(bytes, static_cast<double>(load->piece_bytes())))) return {now, load};
  return {std::max(now + Nanos(1), load->free_at())};
}

Leave LinkShare::leave(SteadyTime now, double bytes) const {
  if (rate->take(now, bytes)) {
    load->add(now, bytes);
    return {now};
  }
  Leave leave = leave_when_free(load, now, bytes);
  if (leave.at > now)
    leave.at = std::max(now + Nanos(1), std::min(leave.at, rate->due()));
  else
    rate->add_rest(now, bytes);
  return leave;
}

std::optional<double> ShareBook::Resource::obstacle(std::uint64_t account, std::uint64_t amount, double capacity) const {
  const auto found = accounts.find(account);
  const std::uint64_t own = found == accounts.end() ? 0 : found->second.amount;
  // On a link that has narrowed, each task would otherwise wait for the others to shrink first.
  if (amount <= own || static_cast<double>(reserved - own + amount) <= kTotalMost * capacity) return std::nullopt;
  return static_cast<double>(reserved - own);
}

void ShareBook::Resource::set(const Booking& booking, std::uint64_t amount, Nanos burst, double per_unit) {
  if (amount == 0 && !accounts.contains(booking.account())) return;
  Account& account = accounts[booking.account()];
  if (amount == 0)
    account.claims.erase(&booking);
  else
    account.claims[&booking].session = booking.session();
  Claim most;
  for (auto& [holder, claim] : account.claims) {
    if (amount > 0 && claim.session == booking.session()) claim = {claim.session, amount, burst};
    most.amount = std::max(most.amount, claim.amount);
    most.burst = std::max(most.burst, claim.burst);
  }
  reserved = reserved - account.amount + most.amount;
  account.amount = most.amount;
  if (most.amount == 0)
    accounts.erase(booking.account());
  else
    account.rate->change(per_unit * static_cast<double>(most.amount), most.burst);
}

Result<std::shared_ptr<ShareBook::Booking>> ShareBook::book(Holder holder, const wire::Share& share) {
  auto booking = std::make_shared<Booking>(*this, std::move(holder));
  TIDELINE_CHECK_OK(booking->change(share));
  return booking;
}

Status ShareBook::Booking::change(const wire::Share& share) {
  const std::uint32_t ppm = holder_.computes ? share.compute_ppm : 0;
  const std::uint64_t bytes = holder_.next.empty() ? 0 : share.link_bytes_per_s;
  const auto total = static_cast<double>(share.link_total_bytes_per_s);
  const std::lock_guard lock(book_.mutex_);
  if (const auto others = book_.engine_.obstacle(account(), ppm, limits::kShareMax))
    return Error{ErrorCode::kOverloaded,
                 fmt::format("cannot reserve {:.1f} % of this node's engine: {:.1f} % is already "
                             "reserved; request less, or stop other tasks",
                             1e-4 * ppm, 1e-4 * *others),
                 ErrorReason::kShareRefused};
  if (bytes > 0 || book_.links_.contains(holder_.next)) {
    Link& link = book_.links_[holder_.next];
    if (const auto others = link.shares.obstacle(account(), bytes, total))
      return Error{ErrorCode::kOverloaded,
                   fmt::format("cannot reserve {:.3f} of {:.3f} Mbit/s to '{}': {:.3f} is already "
                               "reserved; request less, or stop other tasks",
                               8e-6 * static_cast<double>(bytes), 8e-6 * total, holder_.next, 8e-6 * *others),
                   ErrorReason::kShareRefused};
    link.shares.set(*this, bytes, burst_of(share), 1);
    if (bytes > 0) link.load->set_speed(total);
    if (link.shares.accounts.empty()) book_.links_.erase(holder_.next);
  }
  book_.engine_.set(*this, ppm, burst_of(share), book_.engine_ns_per_ppm_);
  return {};
}

ShareBook::Booking::EngineShare ShareBook::Booking::engine() const {
  const std::lock_guard lock(book_.mutex_);
  const auto found = book_.engine_.accounts.find(account());
  if (found == book_.engine_.accounts.end()) return {};
  return {found->second.rate, found->second.claims.contains(this)};
}

std::optional<LinkShare> ShareBook::Booking::link() const {
  const std::lock_guard lock(book_.mutex_);
  const auto link = book_.links_.find(holder_.next);
  if (link == book_.links_.end()) return std::nullopt;
  const auto found = link->second.shares.accounts.find(account());
  if (found == link->second.shares.accounts.end() || !found->second.claims.contains(this)) return std::nullopt;
  return LinkShare{found->second.rate, link->second.load};
}

std::shared_ptr<RateShare> ShareBook::rest_of_engine() {
  const std::lock_guard lock(mutex_);
  if (engine_.reserved == 0) {
    rest_ = nullptr;
    return nullptr;
  }
  const double ppm = std::max(kRestLeast * limits::kShareMax, limits::kShareMax - static_cast<double>(engine_.reserved));
  if (rest_)
    rest_->change(ppm * engine_ns_per_ppm_, Nanos(0));
  else
    rest_ = std::make_shared<RateShare>(ppm * engine_ns_per_ppm_, Nanos(0));
  return rest_;
}

std::uint32_t ShareBook::reserved_ppm() {
  const std::lock_guard lock(mutex_);
  return static_cast<std::uint32_t>(engine_.reserved);
}

std::shared_ptr<LinkLoad> ShareBook::load_of(const std::string& next) {
  const std::lock_guard lock(mutex_);
  const auto found = links_.find(next);
  return found == links_.end() ? nullptr : found->second.load;
}

}  // namespace tideline
