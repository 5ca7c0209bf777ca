#include "runtime/deploy/stream_routes.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"
#include "net/wire/share.h"
#include "runtime/deploy/cut_room.h"
#include "runtime/deploy/kept_request.h"
#include "runtime/executors/cut_executor.h"
#include "runtime/executors/divided_executor.h"

namespace tideline::streams {
namespace {

// Positions in the order, and values of RunAnswer::plan.
constexpr std::uint32_t kFirstPlan = 0, kFallbackPlan = 1;
// A request without terms has no time for the link. So many frames may be in flight until results have measured it.
constexpr double kImpliedWindow = 8;

dispatch::RouteTerms implied_terms(const std::vector<wire::StartStream::Part>& parts, Millis latency, const std::string& node,
                                   int workers) {
  const std::vector<wire::Forward::Hop>& way = parts.back().way;
  if (way.empty()) return {.latency = latency, .engine = node, .workers = workers, .engine_time = latency};
  return {.latency = latency,
          .link = dispatch::link_lane(way.size() > 1 ? way[way.size() - 2].node : node, way.back().node),
          .link_time = latency / kImpliedWindow};
}

// The nodes of a plan as the node of that name and address reaches them.
Result<Cluster> cluster_of(const std::string& node, const Address& address, const std::vector<wire::StartStream::Part>& parts) {
  Cluster cluster;
  cluster.nodes.push_back({.name = node, .host = address.host, .port = address.port});
  for (const wire::StartStream::Part& part : parts) {
    std::size_t from = 0;
    for (const wire::Forward::Hop& hop : part.way) {
      TIDELINE_TRY(const Address next, parse_address(hop.address));
      const std::size_t to = node_index(cluster, hop.node);
      if (to == cluster.nodes.size()) cluster.nodes.push_back({.name = hop.node, .host = next.host, .port = next.port});
      const Link link{.from = static_cast<NodeId>(from),
                      .to = static_cast<NodeId>(to),
                      .bytes_per_s = 1,
                      .host = next.host,
                      .port = next.port};
      const auto is_there = [&](const Link& other) { return other.from == link.from && other.to == link.to; };
      if (from == to) return Error{ErrorCode::kInvalidArgument, "the plan has a route that leads nowhere"};
      if (std::none_of(cluster.links.begin(), cluster.links.end(), is_there)) cluster.links.push_back(link);
      from = to;
    }
  }
  std::sort(cluster.links.begin(), cluster.links.end(),
            [](const Link& a, const Link& b) { return std::pair(a.from, a.to) < std::pair(b.from, b.to); });
  return cluster;
}

PlanParts plan_at(std::uint32_t position, const wire::StartStream& request) {
  if (position == kFirstPlan) return {request.parts, request.roots, request.outputs, request.endings, request.variant};
  return {request.fallback_parts, request.fallback_roots, request.outputs, request.endings, request.fallback_variant};
}

std::shared_ptr<ClusterClient> new_client(const StreamCaller& caller, const Cluster& cluster) {
  return std::make_shared<ClusterClient>(caller.transport, cluster, limits::kRequestDeadlineDefault, caller.owner,
                                         TaskAccount{caller.account});
}

Status install_parts(const PlanParts& plan, const StreamCaller& caller, RouteSession& session, const CancelToken& cancel) {
  if (!session.client) {
    TIDELINE_TRY(const Cluster cluster, cluster_of(caller.node, caller.address, plan.parts));
    session.client = new_client(caller, cluster);
    session.route.executor = std::make_shared<CutExecutor>(session.client);
  }
  return session.client->deploy(plan, cancel);
}

RouteOrder::Route stream_route(std::uint32_t position, const wire::StartStream& request, const StreamCaller& caller,
                               const std::string& log_prefix) {
  const PlanParts plan = plan_at(position, request);
  wire::StartStream stages{.task = {}, .camera = {}, .parts = plan.parts, .roots = plan.roots, .outputs = plan.outputs};
  stages.endings = plan.endings;
  stages.variant = plan.variant;
  dispatch::WantedRoute wanted{.path = caller.owner + "\n", .is_planned = position == kFirstPlan};
  for (wire::StartStream::Part& part : stages.parts) {
    const std::string& node = wanted.nodes.emplace_back(part.way.empty() ? caller.node : part.way.back().node);
    for (const wire::Forward::Hop& hop : part.way) wanted.path += fmt::format("{} {}\n", hop.node, hop.address);
    for (wire::ProgramStage& stage : part.program.stages)
      if (const wire::Share share = std::exchange(stage.share, {}); share != wire::Share())
        wanted.shares[node] = larger_share(wanted.shares[node], share);
  }
  const auto has_failed = std::make_shared<std::atomic<bool>>(false);
  return {.stages = std::move(stages),
          .wanted = std::move(wanted),
          .perform = [=](const dispatch::RouteAction& action, RouteSession& session, const CancelToken& cancel) {
            Status installed = install_parts(plan, caller, session, cancel);
            if (position == kFirstPlan && installed && !action.is_of_change)
              log(LogLevel::kInfo, log_prefix + "switching to 'first plan': it is installed again");
            if (position == kFallbackPlan && !has_failed->exchange(!installed) && !installed && !cancel.cancelled())
              log(LogLevel::kWarning,
                  fmt::format("{}cannot install the fall-back plan: {}", log_prefix, installed.error().message));
            return installed;
          }};
}

Status install_hosted_cut(const std::map<std::uint32_t, HostedCut>& cuts, const StreamCaller& caller,
                          const dispatch::CutTerms& terms, dispatch::Route& route, const CancelToken& cancel) {
  const HostedCut& cut = cuts.at(terms.blocks);
  TIDELINE_TRY(const Cluster cluster, cluster_of(caller.node, caller.address, cut.plan.parts));
  const std::shared_ptr<ClusterClient> client = new_client(caller, cluster);
  TIDELINE_CHECK_OK(check_room_for_cut(*client, cluster, cut.memory, cancel));
  TIDELINE_CHECK_OK(client->deploy(plan_at(kFirstPlan, cut.plan), cancel));
  route.executor = std::make_shared<CutExecutor>(client);
  route.name = printable(cut.name, kCutNameBytesMax);
  return {};
}

RouteOrder::Route opened_route(StreamRoutes::Open open) {
  return {.wanted = {.is_planned = true},
          .perform = [open = std::move(open)](const auto&, RouteSession& session, const CancelToken& cancel) -> Status {
            TIDELINE_TRY(session.route.executor, open(cancel));
            return {};
          }};
}

}  // namespace

Result<std::shared_ptr<Executor>> install_plan(const wire::StartStream& request, const StreamCaller& caller,
                                               const CancelToken& cancel) {
  RouteSession session;
  TIDELINE_CHECK_OK(install_parts(plan_at(kFirstPlan, request), caller, session, cancel));
  return session.route.executor;
}

std::optional<HostedDispatch> implied_dispatch(const wire::StartStream& request, const std::string& node, int workers) {
  if (request.fallback_parts.empty()) return std::nullopt;
  // Without `hedging`, only a failure moves a request off the first plan.
  HostedDispatch terms{.interval_us = request.interval_us, .contract = {.may_duplicate = false}};
  if (const auto& hedging = request.hedging) {
    terms.contract = {.priority = dispatch::priority_of(hedging->spare_rank),
                      .guaranteed_hz = 1e6 / static_cast<double>(request.interval_us),
                      .deadline = Millis(hedging->deadline_ms),
                      .may_duplicate = hedging->duplicates};
    terms.first = implied_terms(request.parts, Millis(hedging->first_ms), node, workers);
    terms.fallback = implied_terms(request.fallback_parts, Millis(hedging->fallback_ms), node, workers);
    terms.fallback.is_last_resort = request.fallback_variant != request.variant;
  }
  terms.fallback.share = 0;
  return terms;
}

StreamRoutes::StreamRoutes()
    : keeper_(true, [this](std::map<std::size_t, RouteSession>& offered) {
        for (auto& [position, session] : offered) {
          session.route.plan = static_cast<std::uint32_t>(position);
          session.route.name = position == kFirstPlan ? "first plan" : "fall-back plan";
        }
        const MutexLock lock(mutex_);
        first_ = offered.contains(kFirstPlan) ? offered.at(kFirstPlan).route.executor : nullptr;
      }) {}

// No probes, which would cost every stream further connections to the server: heartbeats end the requests to a frozen node, and
// installing the plan again finds out that it is back.
dispatch::DispatchOptions StreamRoutes::dispatch_options(const std::string& log_prefix, bool has_fallback, bool has_callers) {
  if (!has_fallback) return {.retries = false, .outlasts_overload = !has_callers, .log_prefix = log_prefix};
  struct Latest {
    std::atomic<dispatch::RouteId> worked = 0, failed = 0;
  };
  const auto latest = std::make_shared<std::array<Latest, 2>>();
  const auto on_failure = [=, fail = keeper_.failure_handler()](const dispatch::Route& route, const Error& error) {
    if (latest->at(route.plan).failed.exchange(route.id) == route.id) return;
    if (route.plan == kFirstPlan)
      log(LogLevel::kWarning, fmt::format("{}'first plan' has failed: {}", log_prefix, error.message));
    fail(route.id, latest->at(route.plan).worked == route.id);
  };
  return {.outlasts_overload = !has_callers,
          .warms_standbys = true,
          .log_prefix = log_prefix,
          .on_failure = on_failure,
          .on_result = [latest](const dispatch::Route& route, const auto&...) { latest->at(route.plan).worked = route.id; }};
}

Result<std::shared_ptr<Executor>> StreamRoutes::follow(const wire::StartStream& request, const StreamCaller& caller,
                                                       Change change, const CancelToken& cancel) {
  const std::string log_prefix = fmt::format("task '{}': ", printable(request.task));
  const bool is_dispatched = change.terms && !change.open, has_fallback = is_dispatched && !request.fallback_parts.empty();
  RouteOrder order{.takes_any = change.takes_any && has_fallback, .on_vacant = std::move(change.on_vacant)};
  order.routes.push_back(change.open ? opened_route(std::move(change.open))
                                     : stream_route(kFirstPlan, request, caller, log_prefix));
  if (has_fallback)
    order.routes.emplace_back(stream_route(kFallbackPlan, request, caller, log_prefix)).terms = change.terms->fallback;
  const std::string path = order.routes.front().wanted.path;
  // Frames that the next plans cannot take end on the routes that they were taken for.
  const std::uint64_t generation = generation_ + (change.takes_frames || path == first_path_ ? 0 : 1);
  for (RouteOrder::Route& route : order.routes)
    if (!path.empty()) route.wanted.path += std::to_string(generation);
  MutexLock lock(mutex_);
  std::shared_ptr<dispatch::DispatchExecutor> previous = dispatcher_;
  lock.unlock();
  // A frame that waited in a replaced dispatcher would starve behind those of the new one, and hold up their results.
  const bool keeps_dispatcher = previous && generation == generation_ && (retries_ || !has_fallback);
  if (is_dispatched) {
    order.contract = change.terms->contract;
    order.routes.front().terms = change.terms->first;
    if (!change.terms->cuts.empty())
      order.routes.front().install_cut = std::bind_front(install_hosted_cut, change.terms->cuts, caller);
    order.dispatcher = keeps_dispatcher ? previous
                                        : std::make_shared<dispatch::DispatchExecutor>(
                                              caller.transport.shared<dispatch::DispatchHub>(),
                                              dispatch_options(log_prefix, has_fallback, change.has_callers));
  }
  const auto dispatcher = order.dispatcher;
  TIDELINE_CHECK_OK(keeper_.apply(std::move(order), cancel));
  if (const auto errors = keeper_.errors(); errors.contains(kFirstPlan))
    log(LogLevel::kWarning, fmt::format("{}starting with 'fall-back plan': {}", log_prefix, errors.at(kFirstPlan).message));
  first_path_ = path;
  generation_ = generation;
  if (!keeps_dispatcher) retries_ = has_fallback;
  const MutexLock writing(mutex_);
  dispatcher_ = dispatcher;
  return kept_by_requests(dispatcher ? dispatcher : first_);
}

bool StreamRoutes::is_on_fallback() const {
  const MutexLock lock(mutex_);
  return dispatcher_ && (dispatcher_->active() == kFallbackPlan || dispatcher_->standby_in_use().has_value());
}

bool StreamRoutes::lacks_fallback() const { return keeper_.errors().contains(kFallbackPlan); }

bool StreamRoutes::lacks_segment() const {
  if (std::ranges::any_of(keeper_.errors(), [](const auto& one) { return one.second.code == ErrorCode::kNotFound; })) return true;
  const MutexLock lock(mutex_);
  const auto* const tiles = dynamic_cast<const DividedExecutor*>(first_.get());
  return tiles != nullptr && tiles->lacks_segment();
}

}  // namespace tideline::streams
