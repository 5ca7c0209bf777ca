// Quotas: how much of a node one authenticated identity may use (docs/internals/authorisation.md). Plain TCP has none.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "core/base/result.h"
#include "core/base/units.h"
#include "node/daemon/authorisation.h"

namespace tideline {

// Seven eighths of a limit. Many sites have one caller, which must be able to use nearly all of a node.
template <class Number>
constexpr Number default_quota(Number limit) {
  return limit - limit / 8;
}

// Where one is absent, it is default_quota() of the node's limit.
struct Quotas {
  std::optional<std::size_t> connections = {};
  std::optional<Bytes> store_bytes = {};    // of segments and uploads
  std::optional<Bytes> results_bytes = {};  // of stored results; streams have the same amount again
};

// Counts the open connections of each identity. Thread-safe.
class ConnectionQuota {
 public:
  explicit ConnectionQuota(std::size_t connections_max) : connections_max_(connections_max) {}

  // The connection counts as long as the result lives; null on plain TCP. kOverloaded names the flag.
  Result<std::shared_ptr<void>> reserve(const Principal& principal);

 private:
  const std::size_t connections_max_;
  std::mutex mutex_;
  std::map<std::string, std::weak_ptr<void>> tokens_;  // guarded by mutex_; each connection holds one reference
};

}  // namespace tideline
