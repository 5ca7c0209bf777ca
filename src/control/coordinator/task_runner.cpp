#include "control/coordinator/task_runner.h"

#include <algorithm>
#include <tuple>

#include <fmt/format.h>

#include "control/coordinator/node_cameras.h"

#include "runtime/pipeline/queue_feed.h"

namespace tideline::fleet {

namespace {

std::vector<TaskRunner::SourcePlan> ways_from(std::size_t source, std::vector<TaskRunner::SourcePlan> ways) {
  std::erase_if(ways, [&](const TaskRunner::SourcePlan& way) { return way.source != source; });
  return ways;
}

// It is the same after an edit of the task, and for the fleet's next coordinator.
TaskAccount account_for(const TaskRunner::Setup& setup, std::size_t source, const Cluster& cluster) {
  const std::string& node = cluster.nodes[setup.task.sources[source].node].name;
  TaskAccount account{wire::account_named(fmt::format("{} {} {} {}", setup.fleet, source, node, setup.task.name))};
  if (setup.term)
    account.claim = [term = setup.term](Peer& peer, const Patience& patience) {
      return term->claim_for(peer.name(), peer, patience);
    };
  return account;
}

}  // namespace

bool TaskRunner::SourcePlan::operator==(const SourcePlan& other) const {
  const auto decided = [](const SourcePlan& way) {
    return std::tie(way.plan, way.shares, way.source, way.terms.share, way.terms.workers, way.terms.cores, way.terms.rate_max_hz,
                    way.rate_share, way.contract);
  };
  return decided(*this) == decided(other) && std::ranges::equal(terms.cuts.others, other.terms.cuts.others, {},
                                                                &dispatch::CutTerms::blocks, &dispatch::CutTerms::blocks);
}

TaskRunner::TaskRunner(Setup setup, const Cluster& cluster) : setup_(std::move(setup)) {
  for (std::size_t i = 0; i < setup_.task.sources.size() && !setup_.cameras; ++i)
    sources_.push_back(std::make_shared<TaskSource>(setup_.task, i, setup_.loaded, setup_.inputs, setup_.feed, setup_.transport,
                                                    setup_.fails_over, setup_.crops, setup_.tile_pool, setup_.loss_check,
                                                    setup_.sink.fell_short, account_for(setup_, i, cluster)));
}

Result<std::shared_ptr<TaskRunner>> TaskRunner::deploy(Setup setup, const Change& first, const CancelToken& cancel) {
  std::shared_ptr<TaskRunner> runner(new TaskRunner(std::move(setup), *first.cluster));
  TIDELINE_CHECK_OK(runner->change({.ways = first.ways, .cluster = first.cluster, .fitted = first.fitted}, cancel));
  return runner;
}

Status TaskRunner::deploy_source(std::size_t source, const std::vector<SourcePlan>& ways, const Change& change,
                                 const CancelToken& cancel) {
  const Cluster& cluster = *change.cluster;
  dispatch::Contract contract = ways.front().contract;
  contract.fleet = setup_.fleet;
  if (setup_.cameras) {
    const SourcePlan& first = ways.front();
    CameraRoutes routes{.plan = first.plan, .rate_share = first.rate_share, .terms = first.terms};
    routes.loss_check = setup_.loss_check;
    routes.fitted = change.fitted;
    routes.is_own_gateway = first.path.source == first.path.gateway;
    if (setup_.with_shares) routes.shares = first.shares;
    if (setup_.fails_over) routes.contract = contract;
    if (ways.size() > 1) routes.standby = {.plan = ways[1].plan, .terms = ways[1].terms};
    return setup_.cameras->deploy(source, routes, cluster, cancel);
  }
  std::vector<PlanRoute> plans;
  DispatchTerms terms{.contract = contract};
  for (const SourcePlan& way : ways) {
    PlanRoute& route = plans.emplace_back(way.plan, setup_.with_shares ? way.shares : NodeShares{});
    if (way.terms.share <= 0 && plans.size() > 1) route.stands_in_for = ways.front().plan;
    if (const auto fitted = change.fitted.find(way.plan.variant); fitted != change.fitted.end())
      route.variant = fitted->second.get();
    terms.routes.push_back(way.terms);
  }
  return sources_[source]->deploy(std::move(plans), std::move(terms), ways.front().rate_share < 1, cluster, cancel);
}

Status TaskRunner::start(SteadyTime at, const SourceTiming& timing) {
  is_started_ = true;
  if (auto* const queue = dynamic_cast<QueueFeed*>(setup_.feed.get())) queue->recall();
  SourceTiming own = timing;
  for (const auto& source : sources_) {
    TIDELINE_TRY(auto stream, source->stream(setup_.pool, at, own, setup_.sink, stop_));
    streams_.push_back(std::move(stream));
    ++own.number;
  }
  return {};
}

bool TaskRunner::has_accounts_of(const FleetTask& edited) const {
  const auto node = &FleetSource::node;
  return setup_.task.frames.is_on_node() == edited.frames.is_on_node() &&
         std::ranges::equal(setup_.task.sources, edited.sources, {}, node, node);
}

bool TaskRunner::is_sending() const {
  return std::any_of(streams_.begin(), streams_.end(), [](const auto& stream) { return !stream->wait_for(Nanos(0)); });
}

TaskRunner::~TaskRunner() {
  stop();
  stop_.cancel();
}

void TaskRunner::stop() {
  for (const auto& stream : streams_) stream->stop();
}

void TaskRunner::drain() {
  stop();
  const SteadyTime until = deadline_in(std::chrono::duration_cast<Nanos>(setup_.task.deadline) + kGrace);
  for (const auto& stream : streams_) (void)stream->wait_for(std::max<Nanos>(Nanos(0), until - std::chrono::steady_clock::now()));
}

void TaskRunner::skip_frame() const {
  // Standard input gives each frame to one reader only, and a queue's frames all count.
  if (setup_.feed && !setup_.feed->counts_every_frame() && setup_.task.frames.kind != FrameOrigin::Kind::kModel)
    (void)setup_.feed->wait(std::chrono::steady_clock::now(), stop_);
}

Status TaskRunner::change(Change next, const CancelToken& cancel) {
  for (const auto& source : sources_) {
    // A route that has failed shows which node has lost its plan.
    if (next.is_lost && !source->host().has_lost_route()) source->host().mark_lost();
    if (next.working) source->host().abort(*next.working);
  }
  const bool has_new_orders = setup_.cameras && setup_.cameras->has_new_orders();
  // After an error the sources are under different plans, and the next call installs all.
  const std::vector<SourcePlan> before = std::exchange(ways_, {});
  for (std::size_t source = 0; source < setup_.task.sources.size(); ++source) {
    const std::vector<SourcePlan> ways = ways_from(source, next.ways), previous = ways_from(source, before);
    if (!ways.empty() && (next.is_lost || next.working || has_new_orders || ways != previous))
      TIDELINE_CHECK_OK(deploy_source(source, ways, next, cancel));
  }
  ways_ = std::move(next.ways);
  return {};
}

bool TaskRunner::take_lost() {
  const auto has_no_route = [](const auto& source) { return source->host().has_lost_route(); };
  return setup_.cameras ? setup_.cameras->take_lost() : std::ranges::any_of(sources_, has_no_route);
}

dispatch::DispatchExecutor::Traffic TaskRunner::traffic() const {
  dispatch::DispatchExecutor::Traffic sum;
  for (const auto& source : sources_) {
    const auto own = source->host().dispatcher().traffic();
    sum.retries += own.retries;
    sum.hedges += own.hedges;
  }
  return sum;
}

std::optional<StealCounts> TaskRunner::steal_counts() const {
  if (!setup_.task.stealing) return std::nullopt;
  const auto cameras = std::dynamic_pointer_cast<NodeCameras>(setup_.cameras);
  return cameras ? cameras->tile_counts() : sources_.front()->tile_counts();
}

std::vector<GateCount> TaskRunner::gates() const {
  if (setup_.cameras) return setup_.cameras->gates();
  std::vector<GateCount> sum;
  for (const auto& source : sources_) add_counts(sum, source->host().gates());
  return sum;
}

std::vector<std::string> TaskRunner::notes() const {
  if (setup_.cameras) return setup_.cameras->notes();
  std::vector<std::string> all;
  for (const auto& source : sources_)
    for (std::string& note : source->host().notes())
      if (std::find(all.begin(), all.end(), note) == all.end()) all.push_back(std::move(note));
  return all;
}

}  // namespace tideline::fleet
