// The nodes and links of test_site.h on a virtual clock, for the simulation in recovery_test.cpp. Nodes keep reservations,
// refuse, die and slow down, and the uplinks follow a trace. Each source has a real dispatcher, which sends its cameras' frames
// through the real queues and share books of those nodes, and one deep queue on each link. Each task has a real RouteSet.
#pragma once

#include <algorithm>
#include <array>
#include <deque>
#include <future>
#include <list>

#include <fmt/ranges.h>

#include "control/coordinator/coordinator_setup.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "node/daemon/shares.h"
#include "node/queue/simulated_engine.h"
#include "planning/fleet/site.h"
#include "planning/fleet/test_site.h"
#include "runtime/dispatch/dispatcher.h"
#include "runtime/dispatch/route_set.h"

namespace tideline::fleet::simulated {

// Indices of kSite.
inline constexpr std::size_t kCam1 = 0, kGateway1 = 3, kGateway2 = 4, kCloud = 5, kNodes = 6;
inline constexpr double kUsualCores = 0.01;
inline constexpr Millis kHeartbeatTime{5000};
inline constexpr std::uint64_t kForeignAccount = 1, kRehearsalAccount = 2;

struct NodeState {
  bool is_up = true;
  std::uint64_t boots = 0;
  std::optional<ErrorCode> refusal = {};  // of deployments
  bool is_store_full = false;
  double foreign_share = 0;  // that another site has reserved
  double speed = 1;          // 0: it is frozen
  bool fails_requests = false;
  queue::SpeedTrace trace = nullptr;  // multiplies that speed
  bool has_other_version = false;
};

// Everything that can go wrong.
struct World {
  std::array<NodeState, kNodes> nodes;
  std::map<std::string, double> noisy_cores = {};  // of decoding, by task
  bool is_disk_full = false;                       // the coordinator's
  bool do_deployments_hang = false;
  std::function<double(Millis)> uplink = [](Millis) { return 1; };  // its rate, over that of the cluster file
  Millis upload_time{0};                                            // of the model, to a server that has restarted
};

class Site;
using Bookings = std::map<std::size_t, std::shared_ptr<ShareBook::Booking>>;  // by node

// The camera of one task, with its two routes.
class Host final : public TaskCameras {
 public:
  Host(Site& site, FleetTask task, RequestSink sink) : site_(site), task_(std::move(task)), sink_(std::move(sink)) {}

  Status deploy(std::size_t source, const CameraRoutes& routes, const Cluster& cluster, const CancelToken& cancel) override;
  bool has_standby() const override { return routes_.size() > 1; }
  void rest() override {
    set_.want({});
    (void)set_.step(Millis(0));
    installed_.clear();
    routes_.clear();
    offer();
  }
  void end() override { rest(); }
  bool take_lost() override { return !works(); }
  bool go_on_alone() const override { return false; }
  FrameCounts counts() const override;
  std::vector<GateCount> gates() const override { return {}; }

  double running_share() const { return works() ? planned_.rate_share : 0; }
  const std::vector<std::string>& route() const { return planned_.plan.route; }

  int on_time = 0;
  int deployments = 0;
  Millis offloaded_at{0};  // A frame last took the uplink then.

 private:
  friend class Site;
  struct Route {
    dispatch::RouteOffer offer;
    Plan plan;
    std::map<std::size_t, std::uint64_t> sessions = {};  // by node, when it was installed
    Bookings bookings = {};
    NodeShares shares = {};
  };

  bool works(const Route& route) const;
  bool works() const { return !routes_.empty() && works(routes_.front()); }
  dispatch::WantedRoute wanted(const Plan& plan, const NodeShares& shares, bool is_planned);
  Status install(Route& route, const Plan& plan, const NodeShares& shares);
  void limit_shares(Route& route, NodeShares most);
  void offer();
  dispatch::Dispatcher& dispatcher() const;

  Site& site_;
  const FleetTask task_;
  const RequestSink sink_;
  const std::uint64_t account_ = wire::account_named(task_.name);
  CameraRoutes planned_;
  dispatch::RouteSet set_;
  std::vector<Plan> plans_;  // by PlanKey
  std::map<dispatch::SessionKey, Route> installed_;
  std::vector<Route> routes_;  // as offered, without their bookings
  dispatch::TaskId id_ = 0;
  Millis next_frame_{0};
  std::map<dispatch::FrameId, Millis> arrivals_;
  mutable FrameCounts counts_;
};

class Site {
  std::array<ShareBook, kNodes> books_;  // first: it outlives the bookings of the hosts

 public:
  // Without frames, time costs nothing. With them, the coordinator must not be restarted or reloaded.
  Site(const World& world, bool has_frames) : world_(world), has_frames_(has_frames) {}

  // Makes this site the nodes of that coordinator.
  void attach(CoordinatorSetup& setup) {
    fleet_ = setup.fleet;
    profiles_ = setup.profiles;
    setup.host_of = [this](const FleetTask& task, const RequestSink& sink) {
      const std::shared_ptr<Host>& host = hosts[task.name] = std::make_shared<Host>(*this, task, sink);
      host->id_ = host->dispatcher().add_task();
      host->next_frame_ = now_ + Millis(37.0 * static_cast<double>(hosts.size()));
      return host;
    };
    setup.probe = [this](std::size_t node) { return probe(node); };
    setup.measure = [this](const SiteResource& lane) { return 1 / std::max(1e-3, speed_of(lane)); };
    setup.send = [this](const Plan& plan, const std::optional<NodeShares>& reserved) {
      if (reserved) ++rehearsals;
      return transfers_.emplace_back(plan, reserved).outcome.get_future();
    };
  }

  // Speeds are constant within one call.
  void advance(Millis time) {
    uplink_ = world_.uplink(now_);
    std::ranges::transform(world_.nodes, speeds_.begin(),
                           [&](const NodeState& node) { return node.speed * (node.trace ? node.trace(now_) : 1); });
    const double speed = world_.nodes[kCloud].is_up ? uplink_ * speeds_[kCloud] : 0;
    if (speed < std::exchange(server_speed_, speed) / 2) ++collapses;
    if (!is_server_silent()) heard_at_ = now_;
    if (!std::exchange(is_cut_off_, now_ - heard_at_ >= kHeartbeatTime) && is_cut_off_) ++disconnections_;
    advance_transfers(time);
    const Millis until = now_ + time;
    if (has_frames_) fail_lost_routes();
    while (has_frames_ && now_ < until) {
      dispatch_frames();
      serve_until(next_event(until));
    }
    now_ = until;
  }
  Millis now() const { return now_; }

  std::map<std::string, std::shared_ptr<Host>> hosts;
  int rehearsals = 0;
  int collapses = 0;  // The server or the uplink has suddenly lost most of its speed.

 private:
  friend class Host;
  struct Stage {
    SiteResource lane;
    Millis left{0};  // at the planned speed
    Bytes bytes = 0;
    Millis served{0};
  };
  struct Work {
    Host* host = nullptr;
    dispatch::Action action;
    std::map<std::size_t, std::uint64_t> sessions;
    std::deque<Stage> stages = {};
    std::vector<StageReport> reports = {};
    Millis queued_at{0};
    Millis began{0};
    Millis due{0};
    bool is_spare() const { return action.is_standby || !action.is_guaranteed; }
  };
  struct Transfer {
    Plan plan;
    std::optional<NodeShares> reserved;
    std::promise<Status> outcome = {};
  };

  bool is_server_silent() const { return uplink_ <= 0 || world_.nodes[kCloud].speed <= 0; }
  double speed_of(const SiteResource& lane) const { return lane.is_link() ? uplink_ : speeds_[lane.to]; }
  std::uint64_t session_of(std::size_t node) const { return world_.nodes[node].boots + (node == kCloud ? disconnections_ : 0); }
  bool are_open(const std::map<std::size_t, std::uint64_t>& sessions) const {
    return std::ranges::all_of(sessions, [&](const auto& on) { return session_of(on.first) == on.second; });
  }
  bool server_has_model() const { return stored_at_boot_ == world_.nodes[kCloud].boots; }

  Error other_version_of(std::size_t node) const {
    const std::string& name = fleet_.cluster.nodes[node].name;
    return with_node(wire::other_version("node '" + name + "'", 1), name);
  }

  // Uptimes are compared with the real clock. Each boot is an hour later than the one before.
  Result<wire::NodeStatus> probe(std::size_t node) {
    if (!world_.nodes[node].is_up || (node == kCloud && is_cut_off_)) return Error{ErrorCode::kDisconnected, "no response"};
    if (world_.nodes[node].has_other_version) return other_version_of(node);
    wire::NodeStatus status;
    const std::chrono::hours age(10'000 - world_.nodes[node].boots);
    status.uptime_ms = static_cast<std::uint64_t>(Millis(std::chrono::steady_clock::now().time_since_epoch() + age).count());
    status.reserved_ppm = book_of(node).reserved_ppm();
    return status;
  }

  // After the bookings of lost sessions have ended, and the other site has asked for its share.
  ShareBook& book_of(std::size_t node) {
    for (const auto& [task, host] : hosts)
      for (auto& [key, route] : host->installed_)
        if (route.bookings.contains(node) && route.sessions.at(node) != session_of(node)) route.bookings.erase(node);
    const auto ppm = static_cast<std::uint32_t>(world_.nodes[node].foreign_share * limits::kShareMax);
    if (auto booked = books_[node].book({.account = kForeignAccount}, {.compute_ppm = ppm})) foreign_[node] = std::move(*booked);
    return books_[node];
  }

  // Without `shares`, nothing is installed.
  Result<Bookings> check(const Plan& plan, const std::optional<NodeShares>& shares, std::uint64_t account = kRehearsalAccount) {
    Bookings bookings;
    for (const std::string& name : plan.route) {
      const std::size_t index = node_index(fleet_.cluster, name);
      const NodeState& node = world_.nodes.at(index);
      const auto refusal = [&](const Error& error) { return wire::to_message(error, name).error; };
      if (!node.is_up || (index == kCloud && is_server_silent())) return Error{ErrorCode::kDisconnected, "no connection"};
      if (node.has_other_version) return other_version_of(index);
      if (node.is_store_full && !server_has_model())
        return refusal({ErrorCode::kOverloaded, "the disk is full", ErrorReason::kStoreFull});
      if (node.refusal && shares) return refusal({*node.refusal, "it refuses"});
      if (!shares || !shares->contains(name)) continue;
      const auto booked = book_of(index).book({.account = account, .session = wire::new_session_in(account)}, shares->at(name));
      if (!booked) return refusal(booked.error());
      bookings[index] = *booked;
    }
    return bookings;
  }

  void advance_transfers(Millis time) {
    if (!transfers_.empty() && !server_has_model() && check(transfers_.front().plan, std::nullopt) &&
        (uploaded_ += uplink_ * time) >= world_.upload_time) {
      stored_at_boot_ = world_.nodes[kCloud].boots;
      uploaded_ = Millis(0);
    }
    transfers_.remove_if([&](Transfer& transfer) {
      const auto checked = check(transfer.plan, transfer.reserved);
      Status outcome = checked ? Status() : checked.error();
      if (outcome && !server_has_model()) return false;
      if (outcome && transfer.reserved && world_.nodes[kCloud].fails_requests)
        outcome = wire::to_message({ErrorCode::kInternal, "the engine has failed"}, "cloud").error;
      transfer.outcome.set_value(std::move(outcome));
      return true;
    });
  }

  template <typename Predicate>
  void fail_attempts(Predicate fails) {
    const auto ends = [&](const Work& work) {
      if (!fails(work)) return false;
      work.host->dispatcher().end(now_, work.action.attempt, {dispatch::Ending::Kind::kFailure});
      return true;
    };
    for (auto& [lane, queue] : queues_) queue.remove_if(ends);
    for (auto& [node, engine] : engines_) engine.cancel_if(now_, ends);
  }

  void fail_lost_routes() {
    if (std::exchange(server_session_, session_of(kCloud)) == session_of(kCloud)) return;
    for (const auto& [name, host] : hosts) host->offer();
    fail_attempts([&](const Work& work) { return !are_open(work.sessions); });
  }

  void dispatch_frames() {
    for (const auto& [name, host] : hosts)
      for (; host->next_frame_ <= now_; host->next_frame_ += Millis(1e3 / host->task_.rate_hz)) {
        if (host->routes_.empty()) continue;
        ++host->counts_.read;
        host->arrivals_[host->dispatcher().submit(now_, host->id_, {.arrived = now_})] = now_;
      }
    for (auto& [source, dispatcher] : dispatchers_)
      for (auto actions = dispatcher.step(now_); !actions.empty(); actions = dispatcher.step(now_))
        for (const dispatch::Action& action : actions)
          for (const auto& [name, host] : hosts)
            if (host->id_ == action.task && &host->dispatcher() == &dispatcher) perform(*host, action);
  }

  void perform(Host& host, const dispatch::Action& action) {
    switch (action.kind) {
      case dispatch::Action::Kind::kStart: return start(host, action);
      case dispatch::Action::Kind::kCancel:
        return fail_attempts([&](const Work& work) { return work.host == &host && work.action.attempt == action.attempt; });
      case dispatch::Action::Kind::kDrop:
        host.arrivals_.erase(action.frame);
        host.sink_.dropped(1);
        if (action.is_guaranteed) host.sink_.fell_short();
    }
  }

  void start(Host& host, const dispatch::Action& action) {
    const Host::Route& route = *std::ranges::find(host.routes_, action.route, [](const auto& one) { return one.offer.id; });
    const Cluster& cluster = fleet_.cluster;
    const Profile& profile = *profiles_.owned.front();
    std::size_t at = host.task_.sources.front().node;
    Work work{.host = &host, .action = action, .sessions = route.sessions, .reports = {{.node = cluster.nodes[at].name}}};
    work.began = now_;
    work.due = host.arrivals_.at(action.frame) + host.task_.deadline;
    for (const auto& segment : route.plan.segments) {
      const std::size_t node = node_index(cluster, segment.node);
      if (node != at) {
        const Bytes bytes = profile.cuts[segment.first_block].bytes;
        const double bytes_per_s = cluster.links.at(link_between(cluster, at, node)).bytes_per_s;
        work.stages.push_back({{std::exchange(at, node), node}, Millis(1e3 * static_cast<double>(bytes) / bytes_per_s), bytes});
        host.offloaded_at = now_;
      }
      Stage& run = work.stages.emplace_back(SiteResource::engine(node));
      for (std::uint32_t block = segment.first_block; block <= segment.last_block; ++block)
        run.left += cluster.nodes[node].slowdown * profile.blocks[block].time;
    }
    enqueue(std::move(work));
  }

  queue::Demand demand_of(const Work& work, std::size_t node) const {
    const Host& host = *work.host;
    const auto share = host.planned_.shares.find(fleet_.cluster.nodes[node].name);
    const bool is_reserved = share != host.planned_.shares.end() && share->second.compute_ppm > 0;
    queue::Demand demand{.job = {.standing = work.is_spare() ? queue::Standing::kSpare : queue::Standing::kReserved,
                                 .priority = static_cast<std::int32_t>(host.task_.priority),
                                 .task = host.account_},
                         .order = queue::virtual_time(work.began + host.task_.deadline),
                         .share = is_reserved ? static_cast<double>(share->second.compute_ppm) / limits::kShareMax : 1};
    demand.job.deadline = queue::virtual_time(work.due);
    demand.job.timeout = demand.order + kGrace;
    demand.job.may_drop = true;
    demand.fleet = 1;
    return demand;
  }

  void enqueue(Work work) {
    const Stage stage = work.stages.front();
    work.queued_at = now_;
    if (stage.lane.is_link()) return queues_[stage.lane].push_back(std::move(work));
    const queue::Demand demand = demand_of(work, stage.lane.to);
    const dispatch::RouteId route = work.action.route;
    engines_[stage.lane.to].add(now_, {std::move(work), demand, stage.left, std::hash<double>()(stage.left.count())}, route);
  }

  Millis next_event(Millis until) const {
    for (const auto& [name, host] : hosts) {
      until = std::min(until, host->next_frame_);
      if (!host->arrivals_.empty()) until = std::min(until, now_ + Millis(50));
    }
    for (const auto& [lane, queue] : queues_)
      if (!queue.empty() && speed_of(lane) > 0)
        until = std::min(until, now_ + queue.front().stages.front().left / speed_of(lane));
    for (const auto& [node, engine] : engines_) until = std::min(until, now_ + engine.next_end(speeds_[node]));
    return until;
  }

  void serve_until(Millis until) {
    const Millis time = until - std::exchange(now_, until);
    std::list<Work> done;
    for (auto& [lane, queue] : queues_) {
      if (queue.empty()) continue;
      Stage& stage = queue.front().stages.front();
      stage.served += time;
      if ((stage.left -= time * speed_of(lane)) < Millis(1e-4)) done.splice(done.end(), queue, queue.begin());
    }
    for (auto& [node, engine] : engines_)
      for (auto& run : engine.advance(now_, time, speeds_[node])) {
        run.payload.stages.front().served = run.took;
        if (run.is_shed)
          run.payload.host->dispatcher().end(now_, run.payload.action.attempt, {dispatch::Ending::Kind::kDropped});
        else
          done.push_back(std::move(run.payload));
      }
    for (Work& work : done) finish_stage(std::move(work));
  }

  void finish_stage(Work work) {
    const Stage stage = work.stages.front();
    work.stages.pop_front();
    StageReport& report = work.reports.back();
    if (stage.lane.is_link()) {
      report.send = now_ - work.queued_at;
      report.bytes = stage.bytes;
      work.reports.push_back({.node = fleet_.cluster.nodes[stage.lane.to].name, .receive = stage.served});
    } else {
      report.compute = stage.served;
      report.queue = now_ - work.queued_at - stage.served;
      report.overhead = Millis(0.01);
    }
    if (!work.stages.empty()) return enqueue(std::move(work));
    Host& host = *work.host;
    if (world_.nodes[stage.lane.to].fails_requests)
      return host.dispatcher().end(now_, work.action.attempt, {dispatch::Ending::Kind::kFailure});
    host.dispatcher().end(now_, work.action.attempt, {});
    const auto arrival = host.arrivals_.extract(work.action.frame);
    if (!arrival) {
      overtaken_[&host] = std::move(work.reports);
      return;
    }
    const Millis latency = now_ - arrival.mapped();
    host.on_time += latency <= host.task_.deadline ? 1 : 0;
    host.sink_.answered(
        latency,
        {.outputs = {}, .stages = std::move(work.reports), .latency = latency, .overtaken = std::exchange(overtaken_[&host], {})},
        true);
  }

  const World& world_;
  const bool has_frames_;
  Fleet fleet_;
  FleetProfiles profiles_;
  Millis now_{0};
  double uplink_ = 1;
  std::array<double, kNodes> speeds_ = {};
  double server_speed_ = 1;
  Millis heard_at_{0};
  bool is_cut_off_ = false;
  std::uint64_t disconnections_ = 0;
  std::uint64_t server_session_ = 0;
  std::optional<std::uint64_t> stored_at_boot_;
  Millis uploaded_{0};
  std::list<Transfer> transfers_;
  Bookings foreign_;
  std::map<std::size_t, dispatch::Dispatcher> dispatchers_;      // by source
  std::map<SiteResource, std::list<Work>> queues_;               // by link
  std::map<std::size_t, queue::SimulatedEngine<Work>> engines_;  // by node
  std::map<const Host*, std::vector<StageReport>> overtaken_;
};

inline dispatch::Dispatcher& Host::dispatcher() const { return site_.dispatchers_[task_.sources.front().node]; }

inline bool Host::works(const Route& route) const { return site_.are_open(route.sessions); }

inline dispatch::WantedRoute Host::wanted(const Plan& plan, const NodeShares& shares, bool is_planned) {
  const auto key = static_cast<dispatch::PlanKey>(std::ranges::find(plans_, plan) - plans_.begin());
  if (key == plans_.size()) plans_.push_back(plan);
  return {key, fmt::to_string(fmt::join(plan.route, " ")), plan.route, shares, is_planned};
}

inline Status Host::install(Route& route, const Plan& plan, const NodeShares& shares) {
  auto booked = site_.check(plan, shares, account_);
  if (!booked && is_share_refused(booked.error())) limit_shares(route, shares);
  if (!booked) return booked.error();
  route = {.offer = {}, .plan = plan, .bookings = std::move(*booked), .shares = shares};
  for (const std::string& name : plan.route) {
    const std::size_t node = node_index(site_.fleet_.cluster, name);
    route.sessions[node] = site_.session_of(node);
  }
  return {};
}

inline void Host::limit_shares(Route& route, NodeShares most) {
  for (auto& [node, booking] : route.bookings) {
    const std::string& name = site_.fleet_.cluster.nodes[node].name;
    wire::Share& share = route.shares[name];
    share.compute_ppm = std::min(share.compute_ppm, most[name].compute_ppm);
    booking = site_.books_[node].book({.account = account_, .session = wire::new_session_in(account_)}, share).value();
  }
}

inline Status Host::deploy(std::size_t /*source*/, const CameraRoutes& routes, const Cluster& /*cluster*/,
                           const CancelToken& /*cancel*/) {
  using enum dispatch::RouteAction::Kind;
  ++deployments;
  const Millis now = site_.now_;
  for (const auto& [key, route] : installed_)
    if (!works(route)) set_.fail(key, now);
  std::vector order{wanted(routes.plan, routes.shares, true)};
  if (site_.has_frames_ && routes.standby) order.push_back(wanted(routes.standby->plan, {}, false));
  set_.want(std::move(order));
  for (auto actions = set_.step(now); !actions.empty(); actions = set_.step(now))
    for (const dispatch::RouteAction& action : actions) {
      if (action.kind == kInstall)
        set_.finish(action.session, install(installed_[action.session], plans_[action.plan], action.shares), now);
      if (action.kind == kYield) limit_shares(installed_.at(action.session), action.shares);
      if (action.kind == kRetire) installed_.erase(action.session);
    }
  if (!set_.refusal()) planned_ = routes;
  routes_.clear();
  for (const auto& [position, key, id] : set_.offered())
    routes_.push_back(
        {{id, position == 0 ? planned_.terms : planned_.standby->terms}, installed_.at(key).plan, installed_.at(key).sessions});
  offer();
  return set_.refusal() ? *set_.refusal() : Status();
}

inline void Host::offer() {
  if (!site_.has_frames_ || !planned_.contract) return;
  dispatch::Contract contract = *planned_.contract;
  contract.may_drop = true;
  if (planned_.rate_share < 1) contract.period = Millis(1e3 / task_.rate_hz);
  std::vector<dispatch::RouteOffer> offers;
  for (const Route& route : routes_)
    if (works(route)) offers.push_back(route.offer);
  dispatcher().offer(id_, contract, offers);
}

inline FrameCounts Host::counts() const {
  // Otherwise the coordinator would wait for results.
  counts_.ended = !site_.has_frames_;
  // A camera is measured only while it is read.
  const auto noisy = site_.world_.noisy_cores.find(task_.name);
  if (works() && !site_.has_frames_)
    counts_.load = {.format = {.width = 64, .height = 64},
                    .cores = noisy == site_.world_.noisy_cores.end() ? kUsualCores : noisy->second};
  return counts_;
}

}  // namespace tideline::fleet::simulated
