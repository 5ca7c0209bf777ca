// What a request takes when it waits for no other: by the cost model, and as measured. The simulation of a trial uses it as the
// service time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <tuple>
#include <vector>

#include "core/base/mutex.h"
#include "core/base/result.h"
#include "net/client/client.h"
#include "planning/fleet/plan_fleet.h"

namespace tideline::fleet {

struct LoneRequest {
  Millis gateway{0};  // of its engine
  Millis cloud{0};
  Millis rest{0};  // links, codecs, and what the programs themselves take
  Millis total() const { return gateway + cloud + rest; }
  // Of the engine of a node of that tier: the sum, if two gateways compute.
  Millis& engine(Tier tier) { return tier == Tier::kCloud ? cloud : gateway; }
};
// By the cost model.
LoneRequest lone_request(const Fleet& fleet, const Estimate& estimate);

// Measures it under the fleet's load, because an idle node is slower. Time in queues is left out. Sources with the same model,
// cut and predicted latency share their samples. Thread-safe.
class LoneRequestMeter {
 public:
  // `fleet` must outlive it. Errors of estimate_alone().
  static Result<std::unique_ptr<LoneRequestMeter>> make(const Fleet& fleet, const FleetProfiles& profiles, const FleetPlan& plan);

  // REQUIRES: `task` is admitted.
  void add(const FleetTask& task, Millis latency, const RunAnswer& answer);
  // For each route of the admitted tasks; the cost model's figures where there is no sample.
  std::vector<LoneRequest> measured() const;

 private:
  using Kind = std::tuple<std::size_t, std::uint32_t, Millis>;
  struct MeteredSource {
    LoneRequest expected;
    Kind kind;
    std::string first_node, last_node;
  };
  struct Samples {
    std::vector<double> gateway_ms, cloud_ms;  // in their engines
    std::vector<double> send_ms;               // on links
    std::vector<double> own_ms;                // all the rest
  };
  explicit LoneRequestMeter(const Fleet& fleet) : fleet_(fleet) {}

  const Fleet& fleet_;
  // Constant after make():
  std::vector<MeteredSource> sources_;
  std::map<std::string, std::vector<std::size_t>> of_task_;  // positions in sources_
  mutable Mutex mutex_;
  std::map<Kind, Samples> samples_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::fleet
