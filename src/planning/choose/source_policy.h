// SourcePolicy: what may leave the source of a model's requests. A value.
//
// `--keep-on-source`, `--limit leakage` and `noise` all become a number of leading blocks that run on the source. Planners use
// that number to avoid plans. Whoever sends bytes checks it again before a plan is installed, standby plans included.
// docs/internals/source-policy.md lists the senders.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

struct SourcePolicy {
  std::uint32_t kept_blocks = 0;  // 0: the input may leave, unless the model has noise

  // kInvalidArgument if anything leaves the cluster's source before the kept blocks have run. `chain`: what the plan runs.
  // An exit that branches off earlier runs its head on the source, and a variant with fewer blocks stays there whole.
  Status check_plan(const Plan& plan, const Cluster& cluster, const Chain& chain) const;
};

// kInvalidArgument if the source is of tier cloud only because the file lists that node first. For a model whose input must stay
// on the source.
Status check_source_is_meant(const Cluster& cluster);

}  // namespace tideline
