// FleetTerm: a coordinator's claim to lead its fleet (docs/internals/protocol.md, section Terms).
//
// At its first contact with a node, however late, it raises its term above the one that the node reports, unless that term's
// holder started after this coordinator. Any other refusal is final: the coordinator is superseded. Thread-safe.
#pragma once

#include <cstdint>
#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "core/base/result.h"
#include "net/client/peer.h"
#include "net/wire/stream_messages.h"

namespace tideline::fleet {

class FleetTerm {
 public:
  // `owner`: as StoredFleet has it. It identifies the fleet.
  explicit FleetTerm(const std::string& owner);

  // Claims the fleet on that node. An error is the connection's, or superseded(). Does nothing on a node without terms.
  Status renew(const std::string& node, Peer& peer, const Patience& patience);
  // The claim that a request to that node carries; nothing for a node without terms. Calls renew() at the first contact.
  Result<std::optional<wire::FleetClaim>> claim_for(const std::string& node, Peer& peer, const Patience& patience);
  // Why this coordinator must end.
  std::optional<Error> superseded() const;

 private:
  wire::FleetClaim claim() const;  // with mutex_

  const Sha256 fleet_;
  const std::uint64_t holder_;
  const SteadyTime started_ = std::chrono::steady_clock::now();
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::uint64_t term_ = 1;
  std::set<std::string> accepted_by_;
  std::optional<Error> superseded_;
};

}  // namespace tideline::fleet
