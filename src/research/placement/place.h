// Places an application on a cluster (docs/guides/parallel.md).
//
//   TIDELINE_TRY(const Placed placed, place(application, cluster, {}, control));
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "core/base/control.h"
#include "research/placement/application.h"
#include "research/placement/audit.h"

namespace tideline::placement {

enum class Method : std::uint8_t {
  kAuto,   // the heuristic, and then CBC if that has proven nothing and the programme is small
  kExact,  // CBC alone
  kHeuristic,
};

struct PlaceOptions {
  Method method = Method::kAuto;
  double solver_seconds = 30;  // of processor time, for CBC
  std::uint64_t seed = 1;
};

struct Placed {
  Placement placement = {};
  Audit audit = {};  // without violations
  double objective = 0;
  double bound = 0;  // no placement has a lower objective
  Method found_by = Method::kHeuristic;
  std::vector<std::string> notes = {};

  // The share of the objective that the optimum may be lower by.
  double gap() const { return objective > 0 ? (objective - bound) / objective : 0; }
  bool is_optimal() const { return gap() < 1e-6; }
};

// kInfeasible names a constraint, and says if it is not proven that no placement exists. kUnsupported if the exact method lacks
// cbc, and kOverloaded if the instance is too large for it or its time ends without a placement. kCancelled.
Result<Placed> place(const Application& application, const Cluster& cluster, const PlaceOptions& options, const Control& control);

}  // namespace tideline::placement
