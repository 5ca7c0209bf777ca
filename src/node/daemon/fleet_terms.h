// FleetTerms: which coordinator leads each fleet that uses this node (docs/internals/protocol.md, section Terms).
//
// A claim is accepted from the present holder, and from anybody with a higher term. A new term is on the disk before its claim is
// answered. While the disk takes nothing, terms hold in memory and the write is retried. Thread-safe.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "core/base/backoff.h"
#include "core/base/log.h"
#include "core/base/units.h"
#include "net/wire/stream_messages.h"

namespace tideline {

// The error for a request whose claim was refused.
Error stale_term(const wire::HeldTerm& held);

class FleetTerms {
 public:
  // Claims come from the network. Beyond this, the identity with the most fleets loses the one that has been silent longest.
  static constexpr std::size_t kFleetsMax = 256;

  // Reads the terms of that node from its store. Those in a damaged part of the file are forgotten.
  FleetTerms(const std::string& store_folder, const std::string& node);

  // Nothing if the claim is accepted. Each `owner`, an authenticated name or empty on plain TCP, has its own terms.
  std::optional<wire::HeldTerm> claim(const wire::FleetClaim& claim, SteadyTime now, const std::string& owner = {});
  // Changes whenever any fleet gets a new term.
  std::uint64_t takeovers() const { return takeovers_; }

 private:
  struct Lead {
    std::uint64_t term = 0;
    std::uint64_t holder = 0;
    std::optional<SteadyTime> started = {};  // unknown until the holder has claimed since this node started
    std::uint64_t used = 0;                  // the number of its last claim
  };
  // With mutex_:
  void forget_one();
  void save(SteadyTime now);

  const std::string folder_;
  const std::string path_;
  std::atomic<std::uint64_t> takeovers_{0};
  std::mutex mutex_;
  // Guarded by mutex_:
  std::map<std::pair<std::string, Sha256>, Lead> leads_;  // by owner and fleet
  std::uint64_t claims_ = 0;
  std::optional<SteadyTime> retry_at_;  // set while the file is out of date
  Backoff backoff_{std::chrono::seconds(1), std::chrono::seconds(30)};
};

}  // namespace tideline
