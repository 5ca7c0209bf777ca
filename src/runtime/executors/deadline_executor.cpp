#include "runtime/executors/deadline_executor.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "core/tensor/lists.h"
#include "models/load/load.h"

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

Result<std::unique_ptr<DeadlineExecutor>> DeadlineExecutor::open(std::shared_ptr<ClusterClient> shared_client,
                                                                 const LoadedModel& loaded, const Cluster& cluster,
                                                                 const PlanAnswer& chosen, Millis deadline,
                                                                 const Control& control, const ClusterClient::Progress& progress,
                                                                 DeployReport& deployed) {
  TIDELINE_TRY(DeadlineMap map, make_deadline_map(chosen.request(control.cancel), deadline.count()));
  ClusterClient& client = *shared_client;
  std::unique_ptr<DeadlineExecutor> run(new DeadlineExecutor(std::move(shared_client), cluster, std::move(map)));
  run->report_.deadline = deadline;
  std::vector<DeadlinePlan> installed;
  std::optional<Error> refused;
  for (DeadlinePlan& plan : run->map_.plans) {
    TIDELINE_TRY(const Chain* chain, chain_to(loaded, plan.plan.exit.value_or("")));
    Status status;
    if (installed.empty()) {
      const auto first = client.deploy(loaded.model, *chain, plan.plan, control.cancel, progress);
      if (first) deployed = *first;
      status = first ? Status() : Status(first.error());
    } else {
      const auto next = client.deploy_beside(loaded.model, *chain, plan.plan, control.cancel, progress, deployed);
      status = next ? Status() : Status(next.error());
    }
    // The others do without one that a node has no room for.
    if (!status && status.error().code != ErrorCode::kOverloaded) return std::move(status).error();
    if (!status) {
      refused = std::move(status).error();
      continue;
    }
    const auto leaves_by = [&](const LoadedExit& exit) { return &exit.chain == chain; };
    const auto exit = std::find_if(loaded.exits.begin(), loaded.exits.end(), leaves_by);
    run->endings_.push_back(exit == loaded.exits.end() ? 0 : static_cast<std::uint8_t>(exit - loaded.exits.begin() + 1));
    Candidate named{.kind = plan.plan.segments.size() == 1 ? Candidate::Kind::kNative : Candidate::Kind::kSplit,
                    .plan = plan.plan,
                    .estimate = plan.estimate,
                    .values = plan.values};
    name_plan(chosen, named);
    run->report_.plans.push_back({.plan = std::move(named)});
    installed.push_back(std::move(plan));
  }
  if (installed.empty()) return std::move(*refused);
  run->map_.plans = std::move(installed);
  {
    const MutexLock lock(run->mutex_);
    run->lateness_.resize(run->map_.plans.size());
  }
  run->links_.emplace(client, cluster, run->map_.links);
  return run;
}

Result<RunAnswer> DeadlineExecutor::run_by(std::uint32_t plan, const std::vector<TensorView>& inputs, const RunRequest& request) {
  RunRequest asked = request;
  asked.plan = plan;
  const bool is_first = under_way_.fetch_add(1) == 0;
  const std::uint64_t turn = sent_.fetch_add(1) + 1;
  auto answer = client_->run(inputs, asked);
  const bool was_alone = is_first && sent_.load() == turn;
  under_way_.fetch_sub(1);
  if (!answer) return answer;
  answer->ending = endings_[plan];
  learn(*answer, was_alone);
  return answer;
}

Result<InferResponse> DeadlineExecutor::execute(const InferRequest& request) {
  const SteadyTime began = std::chrono::steady_clock::now();
  const auto choose = [&] {
    const Millis left = report_.deadline - Millis(std::chrono::steady_clock::now() - request.frame.arrived);
    return static_cast<std::uint32_t>(map_.choose(links_->factors(), left.count(), late_ms()));
  };
  const std::vector<TensorView> inputs = views_of(*request.inputs);
  const RunRequest bounds{.timeout = request.timeout, .cancel = request.cancel};
  const std::uint32_t plan = choose();
  auto answer = run_by(plan, inputs, bounds);
  if (!answer && answer.error().code == ErrorCode::kDisconnected) {
    for (const HopEstimate& hop : map_.plans[plan].estimate.hops) links_->has_failed(hop.link);
    if (const std::uint32_t other = choose(); other != plan) answer = run_by(other, inputs, bounds);
    // The user waited for both.
    if (answer) answer->latency = Millis(std::chrono::steady_clock::now() - began);
  }
  if (!answer) return std::move(answer).error();
  return InferResponse(std::move(*answer));
}

void DeadlineExecutor::learn(const RunAnswer& answer, bool was_alone) {
  const DeadlinePlan& plan = map_.plans[answer.plan];
  for (const HopEstimate& hop : plan.estimate.hops)
    for (std::size_t i = 0; i + 1 < answer.stages.size(); ++i) {
      const StageReport& stage = answer.stages[i];
      if (stage.stage != hop.at) continue;
      // What requests wait for each other is no time of the link.
      const Millis moving = was_alone ? stage.send - hop.rtt : answer.stages[i + 1].receive + stage.back;
      links_->learn(hop.link, hop.forward + hop.back, moving);
    }
  const double late = answer.latency.count() - plan.latency_ms(links_->factors());
  const MutexLock lock(mutex_);
  Lateness& known = lateness_[answer.plan];
  const SteadyTime now = std::chrono::steady_clock::now();
  if (now - known.at > kLatenessKept) known.recent_ms.clear();
  if (known.recent_ms.size() == kLatenessAnswers) known.recent_ms.pop_front();
  known.recent_ms.push_back(late);
  known.at = now;
}

std::vector<double> DeadlineExecutor::late_ms() const {
  const MutexLock lock(mutex_);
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

void DeadlineExecutor::add(const RunAnswer& answer, Millis latency) {
  DeadlineCount& count = report_.plans[answer.plan];
  ++count.answered;
  count.in_time += latency <= report_.deadline ? 1 : 0;
}

DeadlineReport DeadlineExecutor::finish() const {
  DeadlineReport report = report_;
  const std::vector<double> factors = links_->factors();
  for (const std::uint32_t link : map_.links) {
    const Link& known = cluster_.links[link];
    report.links.push_back({cluster_.nodes[static_cast<std::size_t>(known.from)].name,
                            cluster_.nodes[static_cast<std::size_t>(known.to)].name, known.bytes_per_s * factors[link]});
  }
  return report;
}

}  // namespace tideline
