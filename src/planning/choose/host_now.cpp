#include "planning/choose/host_now.h"

#include <algorithm>
#include <chrono>

#include "core/base/device.h"
#include "core/base/frozen_costs.h"
#include "core/platform/host.h"
#include "models/load/piecewise_session.h"
#include "models/load/unsplit.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

constexpr Millis kMeasure{500};
constexpr std::size_t kRunsMin = 3;
constexpr std::size_t kRunsMax = 50;

// The first run is not counted: it finds nothing in the cache and may still be setting things up.
Result<std::vector<double>> times_now(const LoadedModel& loaded, const Control& control) {
  control.report({"Comparing this host with its profile", 0, 1, ""});
  TIDELINE_TRY(Unsplit unsplit, Unsplit::load(loaded));
  std::vector<double> times;
  Millis all{0};
  for (std::size_t i = 0; i <= kRunsMax && (i <= kRunsMin || all < kMeasure); ++i) {
    TIDELINE_CHECK_OK(control.check());
    const auto begun = std::chrono::steady_clock::now();
    TIDELINE_TRY([[maybe_unused]] const auto outputs, unsplit.run(loaded.sample, control.cancel));
    const Millis time = std::chrono::steady_clock::now() - begun;
    all += time;
    if (i > 0) times.push_back(time.count());
  }
  control.report({"Comparing this host with its profile", 1, 1, ""});
  return times;
}

}  // namespace

Result<std::vector<HostFactor>> hosts_now(const LoadedModel& loaded, const Cluster& cluster, const PlanInputs& inputs,
                                          const Control& control) {
  const std::string here = host_name();
  std::vector<StageTime> stages;
  for (std::size_t node = 0; node < cluster.nodes.size(); ++node) {
    const Profile& profile = *inputs.by_node[node];
    if (profile.host != here || profile.prediction || profile.threads != loaded.engine->threads()) continue;
    if (device_of_engine(profile.engine) != "cpu") continue;
    stages.push_back({.node = cluster.nodes[node].name, .predicted = profile.whole});
  }
  const bool is_large = loaded.model.graph().parameter_bytes >= kLargeModelBytes || is_too_large_to_load(loaded.model);
  if (stages.empty() || loaded.sample.empty() || is_large || costs_are_frozen()) return std::vector<HostFactor>();
  TIDELINE_TRY(const std::vector<double> times, times_now(loaded, control));
  for (StageTime& stage : stages) stage.measured_ms = times;
  return host_factors(stages);
}

}  // namespace tideline
