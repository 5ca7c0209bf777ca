#include "control/coordinator/site_probes.h"

#include <algorithm>
#include <utility>

#include "core/base/guard.h"
#include "core/tensor/lists.h"
#include "models/load/synthetic_sample.h"
#include "net/client/client.h"
#include "net/health/link_prober.h"
#include "runtime/adapt/model_replanner.h"

namespace tideline::fleet {
namespace {

constexpr std::size_t kLinkProbesMax = 4;
// A link rests for so many times what its probe took.
constexpr double kLinkRest = 20;
constexpr double kLinkRestPeriodsMax = 5;
constexpr std::chrono::seconds kEchoTimeout{4};
// A probe connects, and sends echoes of up to seven sizes twice.
constexpr double kProbeRoundTrips = 20;
constexpr Millis kProbeSlack{2000};
// The first one is cold.
constexpr int kTrialRuns = 2;

}  // namespace

SiteProbes::SiteProbes(Transport& transport, Cluster cluster, Millis period, Measure measure)
    : transport_(transport), cluster_(std::move(cluster)), period_(period), measure_(std::move(measure)) {}

SiteProbes::~SiteProbes() {
  stop_.cancel();
  pool_.finish();
}

void SiteProbes::probe_link(std::size_t source, std::size_t link, double expected_bandwidth) {
  const std::lock_guard lock(mutex_);
  if (measure_) {
    const Link& asked = cluster_.links[link];
    const double slowdown = measure_({static_cast<std::size_t>(asked.from), static_cast<std::size_t>(asked.to)});
    const auto index = static_cast<std::uint32_t>(link);
    outcomes_.samples.push_back({adapt::Sample::Kind::kBandwidth, index, 1 / slowdown});
    outcomes_.samples.push_back({adapt::Sample::Kind::kRoundTrip, index, asked.rtt.count()});
    return;
  }
  if (overdue_at_.size() >= kLinkProbesMax || std::chrono::steady_clock::now() < due_[link]) return;
  const auto job = [this, source, link, expected_bandwidth] {
    guarded("probing a link", [&] { run_probe(source, link, expected_bandwidth); });
    const std::lock_guard done(mutex_);
    overdue_at_.erase(link);
    if (due_[link] == kNoDeadline) due_[link] = deadline_in(std::chrono::duration_cast<Nanos>(period_));
  };
  if (!pool_.post(job)) return;
  overdue_at_[link] = deadline_in(std::chrono::duration_cast<Nanos>(kProbeSlack + kProbeRoundTrips * cluster_.links[link].rtt));
  due_[link] = kNoDeadline;
}

void SiteProbes::run_probe(std::size_t source, std::size_t link, double expected_bandwidth) {
  const Link& asked = cluster_.links[link];
  Cluster path{.nodes = cluster_.nodes, .source = static_cast<NodeId>(source)};
  std::uint32_t position = 0;
  for (const Link& other : cluster_.links) {
    if (&other == &asked) position = static_cast<std::uint32_t>(path.links.size());
    if (&other == &asked || (other.from == path.source && other.to == asked.from)) path.links.push_back(other);
  }
  const std::vector<bool> usable(path.links.size(), true);
  const LinkReading reading = LinkProber(transport_, std::move(path))
                                  .probe({.link = position,
                                          .usable = usable,
                                          .expected_bytes_per_s = asked.bytes_per_s * expected_bandwidth,
                                          .timeout = kEchoTimeout,
                                          .cancel = stop_});
  const std::lock_guard lock(mutex_);
  if (!reading.is_up) outcomes_.overdue.insert(link);
  for (const adapt::Sample& sample : adapt::samples_of(asked, static_cast<std::uint32_t>(link), reading))
    outcomes_.samples.push_back(sample);
  due_[link] = deadline_in(
      std::chrono::duration_cast<Nanos>(std::clamp(kLinkRest * reading.busy, period_, kLinkRestPeriodsMax * period_)));
}

void SiteProbes::set_trials(std::map<std::size_t, NodeTrial> trials, const Outage& basis) {
  trials.merge(trials_);
  std::erase_if(trials, [&](const auto& entry) {
    return !basis.slow.contains(SiteResource::engine(entry.first)) || basis.nodes.contains(entry.first);
  });
  trials_ = std::move(trials);
}

void SiteProbes::try_nodes() {
  const std::lock_guard lock(mutex_);
  if (measure_) {
    for (const auto& [node, trial] : trials_)
      outcomes_.samples.push_back(
          {adapt::Sample::Kind::kSlowdown, static_cast<std::uint32_t>(node), measure_(SiteResource::engine(node))});
    return;
  }
  if (is_trying_) return;
  is_trying_ = pool_.post([this, trials = trials_] {
    const SteadyTime began = std::chrono::steady_clock::now();
    for (const auto& entry : trials) guarded("measuring a node", [&] { run_trial(entry.second); });
    const std::lock_guard done(mutex_);
    is_trying_ = false;
    outcomes_.trial_took = Millis(std::chrono::steady_clock::now() - began) / kTrialRuns;
  });
  if (!is_trying_) outcomes_.trial_took = Millis(0);
}

// A node that fails is the health probes' matter.
void SiteProbes::run_trial(const NodeTrial& trial) {
  Cluster cluster = cluster_;
  cluster.source = static_cast<NodeId>(trial.source);
  ClusterClient client(transport_, cluster, kEchoTimeout);
  const auto request = synthetic_request(*trial.loaded);
  if (!request || !client.deploy(trial.loaded->model, trial.loaded->chain, trial.plan, stop_, {})) return;
  std::optional<Millis> least;
  for (int run = 0; run < kTrialRuns; ++run) {
    const auto answer = client.run(views_of(*request), {.cancel = stop_});
    if (!answer) break;
    for (const StageReport& stage : answer->stages)
      if (stage.node == cluster.nodes[trial.node].name && stage.compute > Millis(0))
        least = std::min(stage.compute, least.value_or(stage.compute));
  }
  const std::lock_guard lock(mutex_);
  if (least)
    outcomes_.samples.push_back({adapt::Sample::Kind::kSlowdown, static_cast<std::uint32_t>(trial.node), *least / trial.compute});
}

SiteProbes::Outcomes SiteProbes::take() {
  const std::lock_guard lock(mutex_);
  for (const auto& [link, time] : overdue_at_)
    if (std::chrono::steady_clock::now() >= time) outcomes_.overdue.insert(link);
  return std::exchange(outcomes_, {});
}

}  // namespace tideline::fleet
