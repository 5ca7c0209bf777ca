// GatedRequests: the requests of one source of a model whose gates may answer them: outputs of nodes that are sure, and what
// looks at the pictures here. For callers whose plan may change while they send. Thread-safe.
//
//   TIDELINE_TRY(const auto gates, GatedRequests::make(loaded));
//   client.deploy(model, chain, plan, cancel, progress, shares, gates->exits(), gates->caches());
//   TIDELINE_CHECK_OK(gates->follow(plan, cluster, gates->exits(), gates->caches()));
//   const auto passed = gates->pass(inputs, [&] { return client.run(..); }, cancel);
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "core/base/mutex.h"
#include "models/load/load.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/program.h"
#include "runtime/gating/gate_counts.h"
#include "runtime/gating/source_gates.h"

namespace tideline {

class GatedRequests {
 public:
  // `loaded` must outlive it. Errors of SourceGates::make() and gated_caches().
  static Result<std::unique_ptr<GatedRequests>> make(const LoadedModel& loaded);

  const std::vector<GatedExit>& exits() const { return exits_; }
  const std::vector<GatedCache>& caches() const { return caches_; }
  // Requests run by this plan from now on, which was deployed with these: exits() and caches(), or none of either.
  Status follow(const Plan& plan, const Cluster& cluster, const std::vector<GatedExit>& exits,
                const std::vector<GatedCache>& caches);

  struct Passed {
    RunAnswer answer;                 // with its origin
    std::optional<std::size_t> gate;  // of loaded.gates, that gave it; nothing: the whole model did
    bool is_from_here = false;        // no node was asked
    bool is_repeated = false;         // it is the answer to an earlier request, here or on a node
  };
  // REQUIRES: follow().
  Result<Passed> pass(const std::vector<Tensor>& inputs, const SourceGates::Send& send, const CancelToken& cancel);

  // By position in loaded.gates.
  std::vector<GateCount> counts() const;

 private:
  explicit GatedRequests(const LoadedModel& loaded);

  const LoadedModel& loaded_;
  const std::optional<std::size_t> picture_;
  const std::vector<GatedExit> exits_;
  std::vector<GatedCache> caches_;
  std::unique_ptr<SourceGates> source_;  // null: none of the gates is here
  mutable Mutex mutex_;
  std::uint64_t turns_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::optional<GateCounts> counts_ TIDELINE_GUARDED_BY(mutex_);    // of the plan under way
  std::vector<GateCount> before_ TIDELINE_GUARDED_BY(mutex_) = {};  // of earlier plans
};

// Adds what other sources or plans have counted at the same gates.
void add_counts(std::vector<GateCount>& sum, const std::vector<GateCount>& more);

}  // namespace tideline
