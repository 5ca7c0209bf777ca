#include "control/coordinator/fleet_term.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "net/wire/codec.h"

namespace tideline::fleet {
namespace {

// While the lease is unconfirmed, sources are probed four times a second, and each probe renews the claim.
constexpr std::chrono::seconds kClaimConfirms{2};

std::uint64_t random_holder() {
  const wire::SessionId random = wire::random_session_id();
  return wire::load_le<std::uint64_t>(std::as_bytes(std::span(random.bytes)).data());
}

}  // namespace

FleetTerm::FleetTerm(const std::string& owner, std::optional<Leadership> leadership)
    : fleet_(sha256("tideline fleet " + owner)),
      leadership_(std::move(leadership)),
      holder_(leadership_ ? leadership_->holder : random_holder()),
      term_(leadership_ ? leadership_->term : 1) {}

wire::FleetClaim FleetTerm::claim() const {
  const auto uptime = std::chrono::duration_cast<std::chrono::milliseconds>(std::chrono::steady_clock::now() - started_);
  return {.fleet = fleet_, .term = term_, .holder = holder_, .uptime_ms = static_cast<std::uint64_t>(uptime.count())};
}

Status FleetTerm::renew(const std::string& node, Peer& peer, const Patience& patience) {
  std::unique_lock lock(mutex_);
  // Each round has a higher term than the one before, and `patience` bounds them all.
  while (!superseded_) {
    const wire::ReadStreams request{.patience_ms = 0, .streams = {}, .claim = claim()};
    // Read now: another thread's first contact may be accepted while this one is refused for its lower term.
    const bool was_accepted = accepted_by_.contains(node);
    lock.unlock();
    // Not the time of the reply, which may have waited in the socket during a freeze.
    const SteadyTime sent = std::chrono::steady_clock::now();
    TIDELINE_TRY(const auto reply, peer.read_streams(request, patience));
    lock.lock();
    const std::optional<wire::HeldTerm>& held = reply.news.refused;
    if (!held) {
      accepted_by_.insert(node);
      confirmed_until_ = std::max(confirmed_until_, sent + kClaimConfirms);
      return {};
    }
    if (!leadership_ && !was_accepted && !held->is_holder_newer) {
      term_ = std::max(term_, held->term + 1);
      continue;
    }
    refusing_term_ = std::max(refusing_term_, held->term);
    superseded_ = Error{ErrorCode::kOverloaded,
                        fmt::format("another coordinator has taken over this fleet: node '{}' is at term {}, and this "
                                    "coordinator has term {}. It stops; starting it again takes the fleet back",
                                    node, held->term, request.claim->term)};
  }
  return *superseded_;
}

Result<std::optional<wire::FleetClaim>> FleetTerm::claim_for(const std::string& node, Peer& peer, const Patience& patience) {
  std::unique_lock lock(mutex_);
  if (superseded_) return *superseded_;
  if (!accepted_by_.contains(node)) {
    lock.unlock();
    TIDELINE_CHECK_OK(renew(node, peer, patience));
    lock.lock();
  }
  return std::optional(claim());
}

std::optional<Error> FleetTerm::superseded() const {
  const std::lock_guard lock(mutex_);
  return superseded_;
}

std::uint64_t FleetTerm::refusing_term() const {
  const std::lock_guard lock(mutex_);
  return refusing_term_;
}

bool FleetTerm::may_publish() const {
  if (!leadership_) return true;
  const LeaseState lease = leadership_->lease();
  const std::lock_guard lock(mutex_);
  if (superseded_ || lease == LeaseState::kLost) return false;
  return lease == LeaseState::kHeld || std::chrono::steady_clock::now() < confirmed_until_;
}

}  // namespace tideline::fleet
