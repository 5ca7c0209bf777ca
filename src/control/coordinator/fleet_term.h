// FleetTerm: a coordinator's claim to lead its fleet (docs/internals/protocol.md, section Terms).
//
// At its first contact with a node, however late, it raises its term above the one that the node reports, unless that term's
// holder started after this coordinator. Any other refusal is final: the coordinator is superseded. A term that an election
// has given is never raised, so every refusal is final. Thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "core/base/result.h"
#include "net/client/peer.h"
#include "net/wire/stream_messages.h"

namespace tideline::answers {
class OwedLeaves;
}

namespace tideline::fleet {

enum class LeaseState : std::uint8_t {
  kHeld,
  kUnconfirmed,  // its renewal has timed out, and no other holder is known
  kLost,
};

// Of a coordinator that is one of several, and has been elected.
struct Leadership {
  std::string owner;  // for a state that has none
  std::uint64_t term = 1;
  std::uint64_t holder = 0;           // random; the same for all coordinators that this process starts in the term
  std::function<LeaseState()> lease;  // called often, by many threads
  std::shared_ptr<answers::OwedLeaves> owed_leaves = nullptr;
};

class FleetTerm {
 public:
  // `owner`: as StoredFleet has it. It identifies the fleet.
  explicit FleetTerm(const std::string& owner, std::optional<Leadership> leadership = {});

  // Claims the fleet on that node. An error is the connection's, or superseded(). Does nothing on a node without streams.
  Status renew(const std::string& node, Peer& peer, const Patience& patience);
  // The claim that a request to that node carries; nothing for a node without streams. Calls renew() at the first contact.
  Result<std::optional<wire::FleetClaim>> claim_for(const std::string& node, Peer& peer, const Patience& patience);
  // Why this coordinator must end.
  std::optional<Error> superseded() const;
  // The term of the node that has refused this coordinator; 0: none has.
  std::uint64_t refusing_term() const;
  // Whether an elected coordinator is known to lead: it holds the lease, or a node has just accepted its term. So it goes on
  // while the lease cannot be renewed, and is silent when it wakes from a freeze. Always true without an election.
  bool may_publish() const;
  // Whether that depends on calls of renew() now.
  bool needs_renewals() const { return leadership_ && leadership_->lease() == LeaseState::kUnconfirmed; }

 private:
  wire::FleetClaim claim() const;  // with mutex_

  const Sha256 fleet_;
  const std::optional<Leadership> leadership_;
  const std::uint64_t holder_;
  const SteadyTime started_ = std::chrono::steady_clock::now();
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::uint64_t term_;
  std::uint64_t refusing_term_ = 0;
  SteadyTime confirmed_until_{};
  std::set<std::string> accepted_by_;
  std::optional<Error> superseded_;
};

}  // namespace tideline::fleet
