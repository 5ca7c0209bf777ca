// CameraGates: the gates of a model whose pictures a node reads by itself: what the node is told of them, and what the answers
// say that they have done. Thread-safe.
//
//   TIDELINE_TRY(const auto gates, CameraGates::make(loaded));
//   TIDELINE_TRY(PlanParts parts, client.push(model, chain, plan, cancel, shares, gates->exits(), gates->caches()));
//   stream.gates = gates->of_pictures();
//   TIDELINE_CHECK_OK(gates->follow(plan, cluster, false));
//   gates->add(told, made);                                    // an answer, as the node said it and as it was read
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "models/load/load.h"
#include "net/client/client.h"
#include "net/wire/stream_messages.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/program.h"
#include "runtime/gating/filter_model.h"
#include "runtime/gating/gate_tally.h"

namespace tideline::fleet {

class CameraGates {
 public:
  // `loaded` must outlive it. kInvalidArgument for a cache at a cut that there is not.
  static Result<std::unique_ptr<CameraGates>> make(const LoadedModel& loaded, bool takes_crops = false);

  const std::vector<GatedExit>& exits() const { return exits_; }
  const std::vector<GatedCache>& caches() const { return caches_; }
  const std::vector<wire::PictureGate>& of_pictures() const { return of_pictures_; }
  bool has_filters() const { return !filters_.empty(); }
  // Pushes the filter models to the client's source, which has that name.
  Result<std::vector<HostedFilter>> push_filters(ClusterClient& client, const std::string& node, const CancelToken& cancel) const;

  // Pictures are answered by this plan from now on.
  Status follow(const Plan& plan, const Cluster& cluster, bool with_filters);
  // Says which stages of the plan an answer's reports are of, names its origin, and counts it.
  void add(const wire::StreamAnswer& told, InferResponse& made);
  // By position in loaded.gates.
  std::vector<GateCount> counts() const { return tally_.counts(); }

 private:
  CameraGates(const LoadedModel& loaded, std::vector<std::size_t> positions);

  const std::vector<GatedExit> exits_;
  const std::vector<std::size_t> positions_;  // of the gates of pictures, in loaded.gates; filter models last
  std::vector<FilterModel> filters_;
  std::vector<GatedCache> caches_;
  std::vector<wire::PictureGate> of_pictures_;
  GateTally tally_;
};

}  // namespace tideline::fleet
