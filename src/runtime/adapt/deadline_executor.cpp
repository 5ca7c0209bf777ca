#include "runtime/adapt/deadline_executor.h"

#include <algorithm>
#include <cmath>
#include <deque>
#include <limits>
#include <numeric>

#include "core/base/mutex.h"
#include "planning/choose/manual_codecs.h"
#include "planning/choose/placement_text.h"
#include "planning/planner/deadline_map.h"
#include "runtime/adapt/model_replanner.h"

namespace tideline {
namespace {

constexpr std::chrono::seconds kLatenessKept{10};
constexpr std::size_t kLatenessAnswers = 8;
constexpr std::size_t kLatenessAnswersMin = 3;

}  // namespace

std::uint64_t DeadlineReport::answered() const {
  return std::accumulate(plans.begin(), plans.end(), std::uint64_t{0},
                         [](std::uint64_t sum, const DeadlineCount& plan) { return sum + plan.answered; });
}

std::uint64_t DeadlineReport::in_time() const {
  return std::accumulate(plans.begin(), plans.end(), std::uint64_t{0},
                         [](std::uint64_t sum, const DeadlineCount& plan) { return sum + plan.in_time; });
}

// The fixed plans of the map. A PlanId is a position in it.
class DeadlineExecutor::Plans final : public adapt::Replanner {
 public:
  Plans(Cluster site, DeadlineMap planned, Millis deadline)
      : cluster(std::move(site)),
        map(std::move(planned)),
        deadline_(deadline),
        factors_(cluster.links.size(), 1.0),
        lateness_(map.plans.size()) {}

  std::vector<adapt::PlanId> propose(const adapt::Conditions& conditions) override {
    std::vector<adapt::PlanId> usable;
    for (adapt::PlanId plan = 0; plan < map.plans.size(); ++plan)
      if (outlook(plan, conditions)) usable.push_back(plan);
    return usable;
  }

  std::optional<adapt::Outlook> outlook(adapt::PlanId plan, const adapt::Conditions& conditions) override {
    std::vector<std::uint32_t> links = adapt::links_of(map.plans[plan].estimate);
    if (std::ranges::any_of(links, [&](std::uint32_t link) { return !conditions.links[link].is_up; })) return std::nullopt;
    const double latency = map.plans[plan].latency_ms(factors_of(conditions));
    return adapt::Outlook{.cost = 1 + latency, .latency = Millis(latency), .links = std::move(links)};
  }

  std::string name(adapt::PlanId plan) const override { return route_text(cluster, map.plans[plan].plan); }

  std::size_t choose(const InferRequest& request, std::span<const adapt::PlanId> usable, const adapt::Conditions& conditions) {
    const MutexLock lock(mutex_);
    factors_ = factors_of(conditions);
    std::vector<double> late = late_ms();
    for (adapt::PlanId plan = 0; plan < late.size(); ++plan)
      if (std::ranges::find(usable, plan) == usable.end()) late[plan] = std::numeric_limits<double>::infinity();
    const Millis left = deadline_ - Millis(std::chrono::steady_clock::now() - request.frame.arrived);
    const auto chosen = std::ranges::find(usable, map.choose(factors_, left.count(), late));
    return chosen == usable.end() ? 0 : static_cast<std::size_t>(chosen - usable.begin());
  }

  // Whatever the bandwidths do not explain is the plan's lateness.
  std::vector<adapt::Sample> observe(adapt::PlanId plan, const InferResponse& response, std::uint32_t others) {
    std::vector<adapt::Sample> samples = adapt::samples_of(cluster, map.plans[plan].estimate, response, others);
    std::erase_if(samples, [](const adapt::Sample& sample) { return sample.kind != adapt::Sample::Kind::kBandwidth; });
    const MutexLock lock(mutex_);
    std::vector<double> factors = factors_;
    for (const adapt::Sample& sample : samples) factors[sample.index] = sample.value;
    Lateness& known = lateness_[plan];
    const SteadyTime now = std::chrono::steady_clock::now();
    if (now - known.at > kLatenessKept) known.recent_ms.clear();
    if (known.recent_ms.size() == kLatenessAnswers) known.recent_ms.pop_front();
    known.recent_ms.push_back(response.latency.count() - map.plans[plan].latency_ms(factors));
    known.at = now;
    return samples;
  }

  const Cluster cluster;
  const DeadlineMap map;

 private:
  struct Lateness {
    std::deque<double> recent_ms;
    SteadyTime at{};  // of its latest result
  };

  static std::vector<double> factors_of(const adapt::Conditions& conditions) {
    std::vector<double> factors;
    for (const adapt::LinkCondition& link : conditions.links) factors.push_back(link.bandwidth);
    return factors;
  }

  // By how much each plan takes longer than predicted: what three of four of its latest results kept. One with fewer than three
  // results, or none for ten seconds, counts like the one that is least late, and so is tried again.
  std::vector<double> late_ms() const TIDELINE_REQUIRES(mutex_) {
    const SteadyTime now = std::chrono::steady_clock::now();
    std::vector<double> late;
    std::optional<double> least;
    for (const Lateness& known : lateness_) {
      late.push_back(std::nan(""));
      if (known.recent_ms.size() < kLatenessAnswersMin || now - known.at > kLatenessKept) continue;
      std::vector<double> sorted(known.recent_ms.begin(), known.recent_ms.end());
      std::sort(sorted.begin(), sorted.end());
      late.back() = sorted[3 * (sorted.size() - 1) / 4];
      least = std::min(late.back(), least.value_or(late.back()));
    }
    for (double& one : late)
      if (std::isnan(one)) one = least.value_or(0);
    return late;
  }

  const Millis deadline_;
  mutable Mutex mutex_;
  std::vector<double> factors_ TIDELINE_GUARDED_BY(mutex_);     // of the latest choice
  std::vector<Lateness> lateness_ TIDELINE_GUARDED_BY(mutex_);  // by plan
};

Result<std::shared_ptr<DeadlineExecutor>> DeadlineExecutor::open(Transport& transport, const Cluster& cluster,
                                                                 const PlanAnswer& chosen, Millis deadline,
                                                                 const std::vector<std::string>& codecs, Install install,
                                                                 const CancelToken& cancel) {
  const auto with_codecs = [&](Plan& plan) { return put_codecs(codecs, plan); };
  TIDELINE_TRY(DeadlineMap map, make_deadline_map(chosen.request(cancel), deadline.count(), with_codecs));
  std::shared_ptr<DeadlineExecutor> run(new DeadlineExecutor());
  run->report_.deadline = deadline;
  for (const DeadlinePlan& plan : map.plans) {
    Candidate named{.kind = plan.plan.segments.size() == 1 ? Candidate::Kind::kNative : Candidate::Kind::kSplit,
                    .plan = plan.plan,
                    .estimate = plan.estimate,
                    .values = plan.values};
    name_plan(chosen, named);
    run->report_.plans.push_back({.plan = std::move(named)});
  }
  const auto plans = run->plans_ = std::make_shared<Plans>(cluster, std::move(map), deadline);
  adapt::AdaptiveOptions options{.cluster = cluster, .control = {.keeps_all = true}, .planner = plans};
  options.install = [plans, install = std::move(install)](adapt::PlanId id, const CancelToken& stop) {
    const DeadlinePlan& plan = plans->map.plans[id];
    return install(plan.plan, adapt::route_of(plans->cluster, plan.estimate), stop);
  };
  options.standbys = {
      .contract = {.deadline = deadline, .may_duplicate = chosen.request(cancel).cost.profiles.front()->noise_cut == 0},
      .is_last_resort = true};
  options.observe = std::bind_front(&Plans::observe, plans);
  options.choose = std::bind_front(&Plans::choose, plans);
  TIDELINE_TRY(run->adaptive_, adapt::AdaptiveExecutor::open(transport, std::move(options), cancel));
  return run;
}

void DeadlineExecutor::add(const RunAnswer& answer, Millis latency) {
  DeadlineCount& count = report_.plans[answer.plan];
  ++count.answered;
  count.in_time += latency <= report_.deadline ? 1 : 0;
}

DeadlineReport DeadlineExecutor::finish() const {
  DeadlineReport report = report_;
  const adapt::Conditions conditions = adaptive_->report().conditions;
  const Cluster& cluster = plans_->cluster;
  for (const std::uint32_t index : plans_->map.links) {
    const Link& link = cluster.links[index];
    const adapt::LinkCondition& now = conditions.links[index];
    report.links.push_back({cluster.nodes[static_cast<std::size_t>(link.from)].name,
                            cluster.nodes[static_cast<std::size_t>(link.to)].name,
                            now.is_up ? link.bytes_per_s * now.bandwidth : 0});
  }
  return report;
}

}  // namespace tideline
