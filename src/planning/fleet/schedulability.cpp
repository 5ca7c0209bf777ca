#include "planning/fleet/schedulability.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <set>

#include "core/platform/memory_ceiling.h"
#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

// What admission allows. The rest of kLateLimit is for the error of the model.
constexpr double kAdmissionLimit = 0.0075;
// With more groups than this, a resource is checked only for its suspects under Check::kDeferred.
constexpr std::size_t kEagerGroups = 12;
constexpr std::size_t kMaxSuspects = 3;
// The weights of Dependence where all traffic comes the same way; fitted to simulations.
constexpr double kCoincidingAfterLink = 0.3;
constexpr double kCoincidingAfterEngine = 0.7;
constexpr double kAbsorbed = 0.85;
constexpr int kBoundRefinements = 4;
// In evaluated flows.
constexpr std::size_t kWorkOfSum = 6;
// The sizes of the caches: 256 kB and about 10 MB.
constexpr std::size_t kKnownVerdicts = 1U << 15;
constexpr std::size_t kKnownWaits = 32'000;
// The operating system shares a core between a camera's decoder and a run in slices of about this length.
constexpr double kDecoderSliceS = 0.003;
constexpr double kNanowattsPerWatt = 1e9;

std::uint64_t hash_with(std::uint64_t hash, std::uint64_t value) {
  std::uint64_t x = (hash ^ (hash >> 29)) * 0x9e3779b97f4a7c15u + value + 1;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
  x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
  return x ^ (x >> 31);
}
std::uint64_t hash_with(std::uint64_t hash, double value) { return hash_with(hash, std::bit_cast<std::uint64_t>(value)); }

std::uint64_t hash_with(std::uint64_t hash, const Flow& flow) {
  return hash_with(hash_with(hash_with(hash, flow.service_s), flow.rate_hz), flow.deadline_s);
}

// An integer, so that sums do not depend on their order.
std::int64_t residual_ps(const Flow& flow) {
  return std::llround(1e12 * std::min(1e3, flow.rate_hz * flow.service_s * flow.service_s / 2));
}

// In bins; beyond the last one if the distribution does not get that far.
double quantile_of(const WaitCdf& cdf, double probability) {
  const auto g = static_cast<std::size_t>(std::find_if(cdf.begin(), cdf.end(), [&](double each) { return each >= probability; }) -
                                          cdf.begin());
  if (g == 0 || g == kWaitBins) return static_cast<double>(g) + 0.5;
  return static_cast<double>(g) - 0.5 + (probability - cdf[g - 1]) / (cdf[g] - cdf[g - 1]);
}

}  // namespace

Schedulability::Schedulability(const Fleet& fleet, const Demands& demands)
    : fleet_(fleet),
      demands_(demands),
      resources_(demands.places()),
      memory_(fleet.cluster.nodes.size()),
      nanowatts_(fleet.cluster.nodes.size()),
      groups_(1),
      group_of_(fleet.tasks.size(), kNone),
      known_verdicts_(kKnownVerdicts) {
  for (std::uint32_t place = 0; place < resources_.size(); ++place)
    resources_[place].queue = {.is_link = !demands.is_engine(place),
                               .periodic = fleet.periodic,
                               .workers = demands.capacity(place),
                               .scale = demands.is_engine(place) ? fleet.profile_margin : 1};
}

std::uint32_t Schedulability::group_for(std::size_t task, std::uint32_t cut) {
  group_at_.resize(demands_.kinds());
  std::vector<std::uint32_t>& known = group_at_[demands_.kind(task)];
  if (known.size() <= cut) known.resize(cut + 1, kNone);
  if (known[cut] == kNone) {
    known[cut] = static_cast<std::uint32_t>(groups_.size());
    groups_.push_back({.example = task, .kind = demands_.kind(task), .cut = cut});
    build(groups_.back(), {});
  }
  return known[cut];
}

void Schedulability::build(Group& group, const Variant& variant) {
  const Cut& cut = cut_of(group);
  group.id = ++groups_built_;
  group.time_left_s = fleet_.tasks[group.example].time_left().count() / kMsPerS + variant.extra_time_s;
  std::vector<std::size_t> source_of;  // by traffic
  for (std::size_t i = 0; i < cut.streams.size(); ++i) {
    std::vector<Visit> visits = cut.streams[i].visits;
    std::stable_sort(visits.begin(), visits.end(), [](const Visit& a, const Visit& b) { return a.step < b.step; });
    group.streams.push_back({.alone_s = cut.streams[i].alone_s});
    // A request carries the time that it has left when it is sent, so a node does not see what links have taken.
    double left_s = group.time_left_s;
    std::uint32_t from_link = kNone, from_engine = kNone;
    for (const Visit& visit : visits) {
      const bool is_engine = demands_.is_engine(visit.place);
      const Flow flow{visit.busy_s, variant.rate_factor * visit.rate_hz, is_engine ? left_s : 0};
      // Replicas take a source's requests in turn: where their routes overlap they are one flow.
      std::size_t at = 0;
      while (at < group.traffic.size() && !(source_of[at] == cut.routes[i].source && group.traffic[at].place == visit.place &&
                                            group.traffic[at].flow.service_s == flow.service_s))
        ++at;
      if (at == group.traffic.size()) {
        group.traffic.push_back({visit.place, from_link, from_engine, flow, demands_.feed(group.example), visit.is_exclusive});
        source_of.push_back(cut.routes[i].source);
      } else {
        group.traffic[at].flow.rate_hz += flow.rate_hz;
      }
      group.streams.back().hops.push_back({.traffic = at});
      if (std::find(group.places.begin(), group.places.end(), visit.place) == group.places.end())
        group.places.push_back(visit.place);
      if (is_engine) left_s -= visit.busy_s;
      if (is_engine) from_engine = visit.place;
      from_link = is_engine ? kNone : visit.place;
    }
  }
  // Decoders delay requests and have no deadline of their own. They read every frame, whatever the task's rate.
  for (const auto& [node, cores] : fleet_.tasks[group.example].camera.decoding) {
    const auto place = static_cast<std::uint32_t>(node);
    group.traffic.push_back({place, kNone, kNone, Flow{kDecoderSliceS, cores / kDecoderSliceS, kDecoderSliceS}});
    if (std::ranges::find(group.places, place) == group.places.end()) group.places.push_back(place);
  }
  // Tasks meet at a node's budget even if they only pass through that node.
  for (const PowerDraw& draw : cut.power) {
    group.nanowatts[draw.node] = std::round(kNanowattsPerWatt * draw.watts(variant.rate_factor));
    if (std::ranges::find(group.places, draw.node) == group.places.end()) group.places.push_back(draw.node);
  }
}

void Schedulability::change(std::uint32_t number, int count) {
  Group& group = groups_[number];
  for (const auto& [place, from_link, from_engine, flow, feed, is_exclusive] : group.traffic) {
    Resource& resource = resources_[place];
    resource.queue.add(flow, count);
    if (feed != 0 && (resource.feeds[{feed, flow}] += count) == 0) resource.feeds.erase({feed, flow});
    if (is_exclusive && (resource.exclusive[flow] += count) == 0) resource.exclusive.erase(flow);
    const std::uint64_t hash = hash_with(is_exclusive ? ~feed : feed, flow);
    resource.shape += hash * static_cast<std::uint64_t>(count);
    resource.state += hash_with(hash, std::uint64_t{from_link} << 32 | from_engine) * static_cast<std::uint64_t>(count);
    for (const std::uint32_t from : {from_link, from_engine})
      if (from != kNone) resource.residual[from] += count * residual_ps(flow);
    resource.residual_total += count * residual_ps(flow);
    mark_changed(place);
  }
  for (const auto& [node, nanowatts] : group.nanowatts) nanowatts_[node] += count * nanowatts;
  const bool starts = group.count == 0;
  group.count += count;
  if (!starts && group.count > 0) return;
  for (const std::uint32_t place : group.places) {
    if (starts)
      resources_[place].groups.push_back(number);
    else
      std::erase(resources_[place].groups, number);
  }
  for (const SegmentMemory& segment : cut_of(group).memory) {
    Memory& memory = memory_[segment.node];
    int& users = memory.users[segment.segment];
    if (starts && ++users == 1) memory.used += segment.bytes;
    if (!starts && --users == 0) memory.used -= segment.bytes;
  }
}

void Schedulability::mark_changed(std::uint32_t place) {
  if (!resources_[place].is_changed) changed_.push_back(place);
  resources_[place].is_changed = true;
}

void Schedulability::add(std::size_t task, std::uint32_t cut) {
  group_of_[task] = group_for(task, cut);
  groups_[group_of_[task]].tasks.push_back(task);
  change(group_of_[task], 1);
}

void Schedulability::remove(std::size_t task) {
  std::vector<std::size_t>& tasks = groups_[group_of_[task]].tasks;
  *std::find(tasks.rbegin(), tasks.rend(), task) = tasks.back();
  tasks.pop_back();
  change(group_of_[task], -1);
  group_of_[task] = kNone;
}

Schedulability::Cuts Schedulability::cuts_of(std::span<const std::size_t> tasks) const {
  Cuts cuts;
  for (const std::size_t task : tasks) cuts.push_back(runs(task) ? std::optional(cut(task)) : std::nullopt);
  return cuts;
}

void Schedulability::assign(std::span<const std::size_t> tasks, const Cuts& cuts) {
  work_ += tasks.size();
  for (std::size_t n = 0; n < tasks.size(); ++n) {
    const std::optional<std::uint32_t>& wanted = cuts[n];
    if (runs(tasks[n]) && wanted != cut(tasks[n])) remove(tasks[n]);
    if (wanted && !runs(tasks[n])) add(tasks[n], *wanted);
  }
}

bool Schedulability::try_assign(std::span<const std::size_t> tasks, const Cuts& cuts) {
  const Cuts before = cuts_of(tasks);
  assign(tasks, cuts);
  const auto all_pass = [&] {
    std::set<std::uint32_t> places;
    for (const std::size_t task : tasks) {
      if (!runs(task)) continue;
      const Group& group = groups_[group_of_[task]];
      if (!has_room(group, 0) || !passes_with(group_of_[task], Check::kSuspects)) return false;
      places.insert(group.places.begin(), group.places.end());
    }
    return std::ranges::all_of(places, [&](std::uint32_t place) { return all_pass_at(place, resources_[place].groups); });
  };
  if (all_pass()) return true;
  assign(tasks, before);
  return false;
}

bool Schedulability::is_late(std::size_t task) { return !passes(groups_[group_of_[task]], kAdmissionLimit); }

double Schedulability::server_load(std::span<const std::size_t> tasks) const {
  std::map<std::size_t, std::size_t> gateway_of;  // one for each server
  for (const std::size_t task : tasks)
    for (const TaskRoute& route : cut_of(groups_[group_of_[task]]).routes)
      if (route.server != route.gateway) gateway_of[route.server] = route.gateway;
  double most = 0;
  for (const auto& link : gateway_of) {
    const auto is_other = [&](std::uint32_t group) { return cut_of(groups_[group]).routes.front().gateway != link.second; };
    if (std::ranges::any_of(resources_[link.first].groups, is_other)) most = std::max(most, resources_[link.first].queue.load);
  }
  return coarse(most);
}

std::uint64_t Schedulability::shape_of(std::uint32_t place) const {
  const Queue& queue = resources_[place].queue;
  return hash_with(hash_with(resources_[place].shape, queue.scale), queue.is_link ? 0.0 : queue.workers);
}

bool Schedulability::try_add(std::span<const std::size_t> tasks, std::uint32_t cut, Check check) {
  const std::uint32_t group = group_for(tasks.front(), cut);
  const auto count = static_cast<int>(tasks.size());
  work_ += kWorkOfSum;
  if (!has_room(groups_[group], count)) return false;
  change(group, count);
  if (!passes_with(group, check)) {
    change(group, -count);
    return false;
  }
  for (const std::size_t task : tasks) {
    group_of_[task] = group;
    groups_[group].tasks.push_back(task);
  }
  return true;
}

bool Schedulability::would_fit(std::size_t task, std::uint32_t cut, const Variant& variant, Check check) {
  groups_[0] = {.example = task, .kind = demands_.kind(task), .cut = cut};
  build(groups_[0], variant);
  if (!has_room(groups_[0], 1)) return false;
  change(0, 1);
  const bool fits = passes_with(0, check);
  change(0, -1);
  return fits;
}

void Schedulability::set_speed(std::uint32_t place, double times) {
  resources_[place].queue.set_scale((demands_.is_engine(place) ? fleet_.profile_margin : 1) / times);
  mark_changed(place);
}

bool Schedulability::is_overloaded(std::uint32_t place, double more) const {
  return load(place) + more > (demands_.is_engine(place) ? kMaxEngineLoad : kMaxLinkLoad) * (1 + kRounding);
}

bool Schedulability::is_out_of_memory(std::size_t node, Bytes more) const {
  const std::optional<Bytes>& limit = fleet_.cluster.nodes[node].memory_bytes;
  return limit && memory_[node].used + more > usable_memory(*limit) + memory_[node].extra;
}

double Schedulability::watts_used(std::size_t node) const { return nanowatts_[node] / kNanowattsPerWatt; }

bool Schedulability::is_over_budget(std::size_t node, double more_nanowatts) const {
  return !ignores_power_ && nanowatts_[node] + more_nanowatts > kNanowattsPerWatt * demands_.capacity_w(node) * (1 + kRounding);
}

Bytes Schedulability::memory_added(std::size_t node, const Cut& cut) const {
  Bytes bytes = 0;
  for (const SegmentMemory& segment : cut.memory) {
    if (segment.node != node) continue;
    const auto found = memory_[node].users.find(segment.segment);
    if (found == memory_[node].users.end() || found->second == 0) bytes += segment.bytes;
  }
  return bytes;
}

bool Schedulability::has_room(const Group& group, int count) const {
  for (const auto& [node, nanowatts] : group.nanowatts)
    if (is_over_budget(node, count * nanowatts)) return false;
  for (const std::uint32_t place : group.places) {
    double more = 0;
    for (const Traffic& traffic : group.traffic)
      if (traffic.place == place) more += count * traffic.flow.service_s * traffic.flow.rate_hz;
    if (is_overloaded(place, more * resources_[place].queue.scale / resources_[place].queue.workers)) return false;
  }
  const Cut& cut = cut_of(group);
  return std::none_of(cut.memory.begin(), cut.memory.end(), [&](const SegmentMemory& segment) {
    return is_out_of_memory(segment.node, memory_added(segment.node, cut));
  });
}

// Most tests of a search fail, so the likely failures come first.
bool Schedulability::passes_with(std::uint32_t group, Check check) {
  if (!passes(groups_[group], kAdmissionLimit)) return false;
  const std::vector<std::uint32_t>& places = groups_[group].places;
  if (check == Check::kLocal)
    return std::ranges::all_of(places, [&](std::uint32_t place) {
      const auto serves = [&](const TaskRoute& route) { return route.server == place && route.gateway != place; };
      return std::ranges::any_of(cut_of(groups_[group]).routes, serves) || all_pass_at(place, resources_[place].groups);
    });
  for (const std::uint32_t place : places)
    if (!all_pass_at(place, resources_[place].suspects)) return false;
  return check == Check::kSuspects || std::all_of(places.begin(), places.end(), [&](std::uint32_t place) {
           const std::vector<std::uint32_t>& groups = resources_[place].groups;
           return (check == Check::kDeferred && groups.size() > kEagerGroups) || all_pass_at(place, groups);
         });
}

bool Schedulability::all_pass_at(std::uint32_t place, std::span<const std::uint32_t> groups) {
  const auto found = std::find_if(groups.begin(), groups.end(), [&](std::uint32_t group) {
    return groups_[group].count > 0 && !passes(groups_[group], kAdmissionLimit);
  });
  if (found == groups.end()) return true;
  const std::uint32_t late = *found;
  std::vector<std::uint32_t>& suspects = resources_[place].suspects;
  std::erase(suspects, late);
  suspects.insert(suspects.begin(), late);
  if (suspects.size() > kMaxSuspects) suspects.pop_back();
  return false;
}

bool Schedulability::verify() {
  const auto is_late_at = [&](std::uint32_t place) { return !all_pass_at(place, resources_[place].groups); };
  // Every place of a late group learns of it.
  bool all_pass = true;
  for (const std::uint32_t place : changed_)
    if (is_late_at(place)) all_pass = false;
  if (!all_pass) return false;
  for (const std::uint32_t place : changed_) resources_[place].is_changed = false;
  changed_.clear();
  return true;
}

bool Schedulability::holds() {
  for (std::uint32_t place = 0; place < resources_.size(); ++place)
    if (is_overloaded(place) || (demands_.is_engine(place) && (is_out_of_memory(place) || is_over_budget(place)))) return false;
  // A long search has built far more groups than run.
  for (std::size_t task = 0; task < group_of_.size(); ++task) {
    if (!runs(task)) continue;
    Group& group = groups_[group_of_[task]];
    if (group.tasks.front() == task && !passes(group, kLateLimit)) return false;
  }
  return true;
}

std::vector<std::size_t> Schedulability::tasks_at(std::uint32_t place) const {
  std::vector<std::size_t> tasks;
  for (const std::uint32_t group : resources_[place].groups)
    tasks.insert(tasks.end(), groups_[group].tasks.begin(), groups_[group].tasks.end());
  return tasks;
}

std::uint64_t Schedulability::state_of(const Group& group) const {
  std::uint64_t state = group.id;
  for (const std::uint32_t place : group.places)
    state = hash_with(hash_with(state, resources_[place].state), resources_[place].queue.scale);
  return state;
}

// At worst, the longest other run has just begun, and each source that takes all workers is ahead with one request.
double Schedulability::exclusive_wait_s(const Traffic& traffic) const {
  const Resource& resource = resources_[traffic.place];
  if (resource.exclusive.empty()) return 0;
  double wait_s = 0;
  for (const Queue::Entry& other : resource.queue.flows)
    if (!resource.exclusive.contains(other.flow)) wait_s = std::max(wait_s, other.flow.service_s);
  for (const auto& [flow, sources] : resource.exclusive) wait_s += sources * flow.service_s;
  return resource.queue.scale * (wait_s - (traffic.is_exclusive ? traffic.flow.service_s : 0));
}

double Schedulability::alone_s(const Group& group, const Stream& stream) const {
  double sum_s = stream.alone_s;
  for (const Hop& hop : stream.hops) {
    const Traffic& traffic = group.traffic[hop.traffic];
    sum_s += (resources_[traffic.place].queue.scale - 1) * traffic.flow.service_s + exclusive_wait_s(traffic);
  }
  return sum_s;
}

double Schedulability::worst_wait_s(const Group& group, const Stream& stream) {
  double sum_s = 0;
  for (const Hop& hop : stream.hops) {
    const Traffic& traffic = group.traffic[hop.traffic];
    const Resource& resource = resources_[traffic.place];
    sum_s +=
        resource.feeds.empty() ? wait_bound_s(resource.queue, traffic.flow) : any_phase_bound_s(resource.queue, traffic.flow);
  }
  ++work_;
  return sum_s;
}

double Schedulability::wait_for_siblings_s(const Group& group, const Stream& stream) const {
  double sum_s = 0;
  for (const Hop& hop : stream.hops)
    if (const Traffic& traffic = group.traffic[hop.traffic]; traffic.feed != 0)
      sum_s += wait_in_batch_s(resources_[traffic.place].queue, resources_[traffic.place].feeds, traffic.feed, traffic.flow);
  return sum_s;
}

// Requests that meet on a link leave it together, and meet again. One worker spaces them out by their own service times, which
// shields a request from those ahead of it as far as it is as long as they are.
Dependence Schedulability::dependence_at(const Group& group, const Traffic& traffic) const {
  const Resource& resource = resources_[traffic.place];
  const std::int64_t own = fleet_.periodic ? residual_ps(traffic.flow) : 0;
  const auto part_from = [&](std::uint32_t place) {
    if (place == kNone || resource.residual_total == own) return 0.0;
    return static_cast<double>(resource.residual.at(place) - own) / static_cast<double>(resource.residual_total - own);
  };
  Dependence dependence;
  for (const Traffic& before : group.traffic) {
    const Queue& queue = resources_[before.place].queue;
    if (before.place != traffic.from_engine) continue;
    const double shielded = queue.scale * before.flow.service_s / queue.longest_s;
    dependence.coinciding = kCoincidingAfterEngine * part_from(before.place) * (1 - shielded);
    if (queue.workers == 1) dependence.absorbed = kAbsorbed * part_from(before.place) * shielded;
    break;
  }
  dependence.coinciding =
      std::max(dependence.coinciding, (1 - dependence.absorbed) * kCoincidingAfterLink * part_from(traffic.from_link));
  return dependence;
}

// Ends early once more than `limit` of the requests are late.
WaitCdf Schedulability::total_wait(const Group& group, Stream& stream, double slack_s, double limit) {
  WaitCdf total;
  total.fill(1);
  for (Hop& hop : stream.hops) {
    const Traffic& traffic = group.traffic[hop.traffic];
    Resource& resource = resources_[traffic.place];
    if (const std::uint64_t state = hash_with(shape_of(traffic.place), slack_s); hop.cached_for != state) {
      if (known_waits_.size() >= kKnownWaits) known_waits_.clear();
      const auto [known, is_new] = known_waits_.try_emplace(hash_with(state, hash_with(traffic.feed, traffic.flow)));
      if (is_new) {
        known->second = resource.feeds.empty()
                            ? wait_cdf(resource.queue, traffic.flow, slack_s)
                            : batch_wait_cdf(resource.queue, resource.feeds, traffic.feed, traffic.flow, slack_s);
        work_ += (known->second[0] < 1 ? kWaitBins : 0) + resource.queue.flows.size();
      }
      hop.wait = known->second;
      hop.cached_for = state;
    }
    total = sum_of_waits(total, hop.wait, dependence_at(group, traffic));
    work_ += kWorkOfSum;
    if (total.back() < 1 - limit) break;
  }
  return total;
}

bool Schedulability::passes(Group& group, double limit) {
  const std::uint64_t state = state_of(group);
  if (group.passed_for == state) return true;
  const std::uint64_t key = hash_with(state, limit) >> 1;
  std::uint64_t& known = known_verdicts_[key % kKnownVerdicts];
  if (known >> 1 != key) known = key << 1 | (is_within(group, limit) ? 1 : 0);
  const bool is_in_time = (known & 1) != 0;
  if (is_in_time && limit <= kAdmissionLimit) group.passed_for = state;
  return is_in_time;
}

bool Schedulability::is_within(Group& group, double limit) {
  if (std::any_of(group.places.begin(), group.places.end(), [&](std::uint32_t place) { return is_overloaded(place); }))
    return false;
  for (Stream& stream : group.streams) {
    const double slack_s = group.time_left_s * (1 + kRounding) - alone_s(group, stream);
    if (slack_s <= 0) return false;
    if (worst_wait_s(group, stream) <= slack_s) continue;
    const double left_s = slack_s - wait_for_siblings_s(group, stream);
    if (left_s <= 0 || total_wait(group, stream, left_s, limit).back() < 1 - limit) return false;
  }
  return true;
}

Millis Schedulability::latency_bound(std::size_t task) {
  Group& group = groups_[group_of_[task]];
  const std::uint64_t state = state_of(group);
  if (group.bound_for == state) return group.bound;
  group.bound_for = state;
  group.bound = Millis(0);
  for (Stream& stream : group.streams) {
    const double siblings_s = wait_for_siblings_s(group, stream), least_s = alone_s(group, stream) + siblings_s;
    double wait_s = worst_wait_s(group, stream) - siblings_s;
    // A wait that is far below the slack is computed again with finer bins.
    double range_s = group.time_left_s * (1 + kRounding) - least_s;
    for (int round = 0; round < kBoundRefinements && wait_s > 0 && range_s > 0; ++round) {
      const double quantile_s = bin_width_s(range_s) * quantile_of(total_wait(group, stream, range_s), 1 - kLateLimit);
      if (quantile_s > range_s) break;
      wait_s = std::min(wait_s, quantile_s);
      if (4 * wait_s > range_s) break;
      range_s = 2 * wait_s;
    }
    group.bound = std::max(group.bound, Millis(kMsPerS * (least_s + wait_s)));
  }
  // The rounding that the test allows does not show.
  if (const Millis left = fleet_.tasks[task].time_left(); group.bound <= left * (1 + 2 * kRounding))
    group.bound = std::min(group.bound, left);
  return group.bound;
}

}  // namespace tideline::fleet
