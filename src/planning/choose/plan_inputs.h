// What planning a model needs besides a planner: a cluster, and a profile for each of its nodes, given or measured now.
//
//   TIDELINE_TRY(const PlanInputs inputs, load_plan_inputs(cluster, {.model = {.model = "det.onnx"}}, &loaded, control));
//   const PlanRequest request{.cost = inputs.cost(cluster)};
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "models/load/load.h"
#include "planning/cluster/cluster.h"
#include "planning/cost/cost.h"
#include "planning/profile/host_factor.h"
#include "planning/profile/profile.h"

namespace tideline {

// The files of profiles of some nodes of a cluster, in their order; empty where there is none.
using FindProfiles = std::function<Result<std::vector<std::string>>(const Cluster& cluster, const std::vector<std::size_t>& nodes,
                                                                    const struct PlanInputArguments& arguments,
                                                                    const LoadedModel& loaded, const Control& control)>;

struct PlanInputArguments {
  ModelArguments model;               // `model` may stay empty when each node has a profile
  std::vector<std::string> profiles;  // FILE for every node, or NODE=FILE
  std::string profile_out;            // where a profile that had to be measured is kept
  double profile_seconds = 5;
  std::vector<std::string> codecs;  // to measure too, where a profile has to be measured
  // Asked for the nodes that have no profile, before this host is measured in their place. Empty: nobody is.
  FindProfiles find_profiles = {};
  bool measures_here = false;  // nobody is asked all the same
  // Run a model that had to be loaded a few times more, to see whether this host is as fast as in its profile (host_now.h).
  bool compares_host = false;
  // Also profile the variants of model.yaml that have at least this accuracy, into Profile::variants. Nothing: none of them.
  std::optional<double> variants_from = {};
};

struct PlanInputs {
  std::vector<std::unique_ptr<Profile>> profiles;
  std::vector<const Profile*> by_node;      // into `profiles`
  std::string input_name;                   // "the JPEG", "the input tensor"
  std::vector<std::string> notes;           // for people: what was assumed
  std::vector<std::string> cut_notes;       // those of `notes` that no longer hold once tiles replace the cuts
  std::vector<std::string> made_up_inputs;  // inputs with made-up numbers when the profiles were measured

  std::vector<HostFactor> hosts_now;  // of arguments.compares_host; empty: nothing was to be compared

  ResultTo result_to = ResultTo::kSource;   // what is planned for
  std::optional<std::uint32_t> shared_cut;  // of the model's first shared cache

  // From here on the profiles are those of that exit. Errors of at_exit().
  Status leave_by(const std::string& exit);
  // Refers to this and to `cluster`.
  CostInput cost(const Cluster& cluster) const { return {.cluster = &cluster, .profiles = by_node, .result_to = result_to}; }
};

// For each node: a profile given as NODE=FILE, else the cluster file's, else the FILE for all, else what `find_profiles` finds
// (unless `profile_out` is given), else the model is measured on this host with the node's threads. kInvalidArgument when a
// profile is of another model than `arguments.model`, or cut differently than it says. Writes `profile_out`, and nothing else.
// `model`: arguments.model for a caller that has loaded it already; null: it is loaded where that is needed.
Result<PlanInputs> load_plan_inputs(const Cluster& cluster, const PlanInputArguments& arguments, const LoadedModel* model,
                                    const Control& control);

// ModelArguments::known_chains of the profiles and the plan (empty: none) that a command names. What cannot be read is left to
// who reads it next.
std::vector<Sha256> known_chains(const Cluster& cluster, const std::vector<std::string>& profiles, const std::string& plan);

// Gives nodes that have no power in the cluster file what was measured with their profile, and notes it.
void use_measured_power(Cluster& cluster, PlanInputs& inputs);

}  // namespace tideline
