#include "planning/fleet/admission_search.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <map>
#include <numeric>
#include <queue>
#include <set>
#include <string_view>
#include <tuple>

#include "core/platform/memory_ceiling.h"
#include "planning/fleet/cut_auction.h"
#include "planning/fleet/sums.h"
#include "planning/schedule/random.h"

namespace tideline::fleet {
namespace {

using Check = Schedulability::Check;

// A place's price is 1 / (kPricePole - load): high when it is nearly full, but finite.
constexpr double kPricePole = 1.05;
// A greedy pass takes an option whose cost is within this factor of the cheapest, which bounds its re-pricing.
constexpr double kCostTolerance = 1.02;
// On sites with more tasks than this, equal ones are added several at once, up to kChunkLoad of any place.
constexpr std::size_t kChunkFrom = 1000;
constexpr double kChunkLoad = 0.04;
// So many tasks that can meet are searched exhaustively, if that takes no more than so many tests.
constexpr std::size_t kExhaustiveTasks = 12;
constexpr std::size_t kExhaustiveSteps = 3000;
// The budget for improving a greedy plan, in Schedulability::work(): for each task, but for no more than so many on a site.
constexpr double kWorkPerTask = 50'000;
constexpr double kAuctionWorkPerTask = 100'000;
constexpr double kFullEffortTasks = 300;
constexpr double kLeastEffortTasks = 25;
// The part of the local search's budget for which a running fleet waits.
constexpr double kArrivalEffort = 0.25;
// The tasks of one priority pay for an auction of up to so many times their number.
constexpr std::size_t kAuctionShare = 8;
// A round of the local search tries so many random cuts beside the favourite ones.
constexpr std::size_t kRandomCuts = 2;
// Of the logarithm of a price.
constexpr double kLastSurcharge = 30;
constexpr std::size_t kSingleMoves = 6;

double draw_load(const Demands& demands, const PowerDraw& draw) { return draw.watts() / demands.capacity_w(draw.node); }

// The classes that can meet at some place, directly or through others.
class Components {
 public:
  explicit Components(std::size_t places) : parent_(places), members_(places) {
    std::iota(parent_.begin(), parent_.end(), std::uint32_t{0});
  }
  // Returns one of its places, or nothing if it has none.
  std::optional<std::uint32_t> add(std::uint32_t task_class, const std::vector<Cut>& cuts) {
    std::optional<std::uint32_t> first;
    for (const Cut& cut : cuts)
      each_place(cut, [&](std::uint32_t place) {
        if (!first) first = place;
        join(root(*first), root(place));
      });
    if (first) members_[root(*first)].push_back(task_class);
    return first;
  }
  std::uint32_t root(std::uint32_t place) {
    while (parent_[place] != place) place = parent_[place] = parent_[parent_[place]];
    return place;
  }
  const std::vector<std::uint32_t>& members(std::uint32_t place) { return members_[root(place)]; }

 private:
  void join(std::uint32_t a, std::uint32_t b) {
    if (a == b) return;
    if (members_[a].size() < members_[b].size()) std::swap(a, b);
    members_[a].insert(members_[a].end(), members_[b].begin(), members_[b].end());
    members_[b] = {};
    parent_[b] = a;
  }

  std::vector<std::uint32_t> parent_;
  std::vector<std::vector<std::uint32_t>> members_;
};

}  // namespace

// Adds the cheapest cut of any waiting task until none passes. A cut that fails is closed, since more tasks cannot help it.
// Places are verified once for a batch of additions; a batch that fails is repeated in smaller ones.
class AdmissionSearch::Greedy {
 public:
  Greedy(AdmissionSearch& search, std::span<const std::uint32_t> classes, const Pricing& pricing)
      : search_(search), pricing_(pricing) {
    schedule::Random random(pricing.seed);
    for (const std::uint32_t task_class : classes) {
      Waiting waiting;
      for (const std::size_t task : search.classes_[task_class])
        if (!search.test_.runs(task) && !search.is_refused_[task]) waiting.tasks.push_back(task);
      if (waiting.tasks.empty()) continue;
      const double of_class = pricing.noise * random.uniform(-1, 1) + (pricing.last == task_class ? kLastSurcharge : 0);
      for (const std::uint32_t cut : search.cheapest_first(waiting.tasks.front(), cuts_to_try(waiting.tasks.front())))
        options_.push_back({waiting_.size(), cut, std::exp(of_class + pricing.noise * random.uniform(-1, 1))});
      waiting_.push_back(std::move(waiting));
    }
    for (std::size_t n = 0; n < options_.size(); ++n) offer(n);
  }

  void run() {
    for (std::size_t batch = 16; !queue_.empty() && !search_.cancel_.cancelled();) {
      const std::size_t mark = search_.journal_.size();
      std::vector<Step> steps;
      for (std::size_t added = 0; added < batch && !queue_.empty();)
        if (step(batch == 1 ? Check::kAll : Check::kSuspects, steps)) ++added;
      if (batch == 1 || search_.test_.verify()) {
        batch *= 2;
        continue;
      }
      search_.undo_to(mark);
      for (const Step& each : steps) waiting_[options_[each.option].waiting].next -= each.added;
      for (const Step& each : steps) offer(each.option);
      batch = std::max<std::size_t>(1, batch / 4);
    }
  }

 private:
  struct Waiting {
    std::vector<std::size_t> tasks = {};
    std::size_t next = 0;
  };
  struct Option {
    std::size_t waiting = 0;
    std::uint32_t cut = 0;
    double factor = 1;
    bool is_queued = false;
  };
  struct Step {
    std::size_t option = 0;
    std::size_t added = 0;
  };

  std::vector<std::uint32_t> cuts_to_try(std::size_t task) const {
    const std::vector<std::uint32_t>& useful = search_.demands_.useful_cuts(task);
    if (pricing_.favourites == nullptr) return useful;
    std::set<std::uint32_t> cuts = pricing_.favourites->at(search_.demands_.family(task));
    schedule::Random random(pricing_.seed);
    for (std::size_t n = 0; n < kRandomCuts; ++n) {
      const std::uint32_t blocks =
          search_.demands_.cuts(task)[useful[random.below(static_cast<std::uint32_t>(useful.size()))]].blocks;
      for (const std::uint32_t cut : useful)
        if (search_.demands_.cuts(task)[cut].blocks == blocks) cuts.insert(cut);
    }
    return {cuts.begin(), cuts.end()};
  }

  double cost(const Option& option) const {
    return option.factor * search_.cost(waiting_[option.waiting].tasks.front(), option.cut, pricing_);
  }
  void offer(std::size_t n) {
    if (!options_[n].is_queued) queue_.emplace(cost(options_[n]), n);
    options_[n].is_queued = true;
  }

  bool step(Check check, std::vector<Step>& steps) {
    const std::size_t n = queue_.top().second;
    queue_.pop();
    Option& option = options_[n];
    option.is_queued = false;
    Waiting& waiting = waiting_[option.waiting];
    const std::span<const std::size_t> left = std::span(waiting.tasks).subspan(waiting.next);
    // Prices only rise, so the queue holds lower bounds.
    if (!left.empty() && !queue_.empty() && cost(option) > kCostTolerance * queue_.top().first) {
      offer(n);
      return false;
    }
    std::size_t count = left.empty() ? 0 : chunk(left, option.cut);
    while (count > 0 && !search_.try_add(left.first(count), option.cut, check)) count /= 2;
    steps.push_back({n, count});
    waiting.next += count;
    if (count > 0) offer(n);
    return count > 0;
  }

  std::size_t chunk(std::span<const std::size_t> left, std::uint32_t cut) const {
    if (search_.contested_ <= kChunkFrom) return 1;
    double load = kChunkLoad / static_cast<double>(left.size());
    each_visit(search_.demands_.cuts(left.front())[cut],
               [&](const Visit& visit) { load = std::max(load, search_.demands_.load_of(visit)); });
    for (const PowerDraw& draw : search_.demands_.cuts(left.front())[cut].power)
      load = std::max(load, draw_load(search_.demands_, draw));
    return std::clamp<std::size_t>(static_cast<std::size_t>(std::lround(kChunkLoad / load)), 1, left.size());
  }

  AdmissionSearch& search_;
  const Pricing pricing_;
  std::vector<Waiting> waiting_;
  std::vector<Option> options_;
  std::priority_queue<std::pair<double, std::size_t>, std::vector<std::pair<double, std::size_t>>, std::greater<>> queue_;
};

// Branch and bound over a few tasks in their order: each with every cut, and then without it.
class AdmissionSearch::Exhaustive {
 public:
  Exhaustive(AdmissionSearch& search, const Classes& component, std::int64_t priority) : search_(search) {
    for (const std::uint32_t task_class : component)
      for (const std::size_t task : search.classes_[task_class]) {
        if (search.is_refused_[task]) continue;
        tasks_.push_back(task);
        if (search.priority_of(task_class) > priority) ++must_run_;
      }
    // The first optimum in this order wins, also over a greedy one: it does not depend on the tasks that it leaves out.
    to_beat_ = search.running(component) - std::min<std::size_t>(1, search.running(component));
  }

  // Whether the result is optimal.
  bool run() {
    const std::size_t mark = search_.journal_.size();
    for (const std::size_t task : tasks_)
      if (search_.test_.runs(task)) search_.remove(task);
    descend(0, 0);
    if (best_.empty()) search_.undo_to(mark);
    for (std::size_t n = 0; n < best_.size(); ++n) {
      if (!best_[n]) continue;
      search_.journal_.push_back({.task = tasks_[n]});
      search_.test_.add(tasks_[n], *best_[n]);
    }
    return steps_ <= kExhaustiveSteps;
  }

 private:
  void descend(std::size_t at, std::size_t admitted) {
    Schedulability& test = search_.test_;
    if (admitted + (tasks_.size() - at) <= to_beat_) return;
    if (at == tasks_.size()) {
      to_beat_ = admitted;
      best_.clear();
      for (const std::size_t task : tasks_) best_.push_back(test.runs(task) ? std::optional(test.cut(task)) : std::nullopt);
      return;
    }
    const std::size_t task = tasks_[at];
    // Of equal tasks the first run, and their cuts do not fall.
    const bool has_twin = at > 0 && search_.class_of_[tasks_[at - 1]] == search_.class_of_[task];
    if (!has_twin || test.runs(tasks_[at - 1]))
      for (const std::uint32_t cut : search_.cheapest_first(task)) {
        if (has_twin && cut < test.cut(tasks_[at - 1])) continue;
        if (++steps_ > kExhaustiveSteps || search_.cancel_.cancelled()) return;
        if (!test.try_add(task, cut)) continue;
        descend(at + 1, admitted + 1);
        test.remove(task);
      }
    if (at >= must_run_) descend(at + 1, admitted);
  }

  AdmissionSearch& search_;
  std::vector<std::size_t> tasks_;  // first those that must run
  std::size_t must_run_ = 0;
  std::size_t to_beat_ = 0;
  std::size_t steps_ = 0;
  std::vector<std::optional<std::uint32_t>> best_;
};

AdmissionSearch::AdmissionSearch(const Fleet& fleet, const Demands& demands, Schedulability& test, CancelToken cancel)
    : fleet_(fleet),
      demands_(demands),
      test_(test),
      cancel_(std::move(cancel)),
      class_of_(fleet.tasks.size()),
      rank_(fleet.tasks.size()),
      is_refused_(fleet.tasks.size()),
      node_keys_(fleet.cluster.nodes.size()) {
  std::map<std::pair<std::int64_t, std::uint32_t>, TaskClass> found;
  for (std::size_t task = 0; task < fleet.tasks.size(); ++task)
    found[{fleet.tasks[task].priority, demands.kind(task)}].push_back(task);
  for (const auto& [key, tasks] : found) {
    const FleetTask& task = fleet.tasks[tasks.front()];
    const double weight = static_cast<double>(tasks.size()) * std::log(2 + task.deadline.count());
    for (const Cut& cut : demands.cuts(tasks.front()))
      each_visit(cut, [&](const Visit& visit) {
        const double load = weight * demands.load_of(visit);
        node_keys_[task.sources.front().node] += load;
        if (demands.is_engine(visit.place)) node_keys_[visit.place] += load;
      });
  }
  for (double& key : node_keys_) key = coarse(key);
  // By length first: a-2 before a-10.
  const auto name = [&](std::size_t task) {
    return std::pair(fleet.tasks[task].name.size(), std::string_view(fleet.tasks[task].name));
  };
  using Key = std::tuple<double, double, double, double, double, std::string_view, std::pair<std::size_t, std::string_view>>;
  std::vector<std::pair<std::pair<std::int64_t, Key>, TaskClass>> sorted;
  for (auto& [key, tasks] : found) {
    std::sort(tasks.begin(), tasks.end(), [&](std::size_t a, std::size_t b) { return name(a) < name(b); });
    const FleetTask& task = fleet.tasks[tasks.front()];
    double lightest = std::numeric_limits<double>::max() / 2, all = 0;
    for (const Cut& cut : demands.cuts(tasks.front())) {
      double load = 0;
      each_visit(cut, [&](const Visit& visit) { load += demands.load_of(visit); });
      lightest = std::min(lightest, load);
      all += load;
    }
    const Key order{
        coarse(lightest),   -coarse(task.deadline.count()),        coarse(task.rate_hz),
        coarse(all),        node_keys_[task.sources.front().node], fleet.cluster.nodes[task.sources.front().node].name,
        name(tasks.front())};
    sorted.emplace_back(std::pair(-task.priority, order), std::move(tasks));
  }
  std::sort(sorted.begin(), sorted.end());
  std::size_t rank = 0;
  for (auto& [key, tasks] : sorted) {
    for (const std::size_t task : tasks) {
      class_of_[task] = static_cast<std::uint32_t>(classes_.size());
      rank_[task] = rank++;
    }
    classes_.push_back(std::move(tasks));
  }
}

void AdmissionSearch::admit_all(double effort) {
  Components components(demands_.places());
  for (std::uint32_t first = 0, end = 0; first < classes_.size(); first = end) {
    const std::int64_t priority = priority_of(first);
    Classes level;
    for (; end < classes_.size() && priority_of(end) == priority; ++end) level.push_back(end);
    contested_ += size(level);
    fill(level, {});
    std::vector<std::uint32_t> short_of_room;  // a place of each class with refused tasks
    for (const std::uint32_t task_class : level)
      if (const auto place = components.add(task_class, demands_.cuts(classes_[task_class].front()));
          place && running({&task_class, 1}) < classes_[task_class].size())
        short_of_room.push_back(*place);
    std::set<std::uint32_t> improved;
    for (const std::uint32_t place : short_of_room) {
      if (!improved.insert(components.root(place)).second) continue;
      Classes component = components.members(place);
      std::sort(component.begin(), component.end());
      const std::vector<std::size_t> tasks = tasks_of(component);
      const Schedulability::Cuts greedy = test_.cuts_of(tasks);
      const std::size_t before = running(component);
      improve(component, priority, effort);
      // Attempts to make room leave tasks at odd cuts.
      if (running(component) <= before) test_.assign(tasks, greedy);
      journal_.clear();
    }
    for (const std::uint32_t task_class : level)
      for (const std::size_t task : classes_[task_class]) is_refused_[task] = !test_.runs(task);
  }
  give_to_first_names();
  is_refused_.assign(is_refused_.size(), false);
}

CutPolish AdmissionSearch::polish() {
  const auto order = [this](std::size_t task) { return cheapest_first(task, demands_.useful_cuts(task)); };
  return {fleet_,
          demands_,
          test_,
          order,
          kWorkPerTask * std::clamp(static_cast<double>(rank_.size()), kLeastEffortTasks, kFullEffortTasks),
          cancel_};
}

// In the order of their first classes.
std::vector<std::vector<std::size_t>> AdmissionSearch::running_families() const {
  std::vector<std::vector<std::size_t>> families;
  std::map<std::uint32_t, std::size_t> positions;
  for (const TaskClass& tasks : classes_)
    for (const std::size_t task : tasks) {
      if (!test_.runs(task)) continue;
      const auto [at, is_new] = positions.try_emplace(demands_.family(task), families.size());
      (is_new ? families.emplace_back() : families[at->second]).push_back(task);
    }
  return families;
}

std::vector<std::size_t> AdmissionSearch::running_family_of(std::size_t task) const {
  std::vector<std::size_t> family;
  for (std::size_t other = 0; other < rank_.size(); ++other)
    if (test_.runs(other) && demands_.family(other) == demands_.family(task)) family.push_back(other);
  return family;
}

void AdmissionSearch::polish_cuts() {
  CutPolish cuts = polish();
  for (const std::vector<std::size_t>& family : running_families()) {
    cuts.merge_cuts(family);
    cuts.shrink_tensors(family);
  }
  Components components(demands_.places());
  std::vector<std::uint32_t> places;  // one of each class
  for (std::uint32_t c = 0; c < classes_.size(); ++c) {
    // Merged cuts may have left room.
    if (contested_ <= kChunkFrom) fill({&c, 1}, {});
    if (const auto place = components.add(c, demands_.cuts(classes_[c].front()))) places.push_back(*place);
  }
  // A task without cuts will need unused nodes for tiles, or room for a variant.
  if (places.size() == classes_.size()) {
    std::set<std::uint32_t> contested;
    for (std::uint32_t c = 0; c < classes_.size(); ++c)
      if (running({&c, 1}) < classes_[c].size()) contested.insert(components.root(places[c]));
    for (std::vector<std::size_t>& family : running_families()) {
      std::erase_if(family, [&](std::size_t task) { return contested.contains(components.root(places[class_of_[task]])); });
      cuts.lower_latencies(family);
    }
  }
  give_to_first_names();
}

bool AdmissionSearch::lower_latency(std::size_t task) { return polish().lower_latency({&task, 1}, running_family_of(task)); }

std::vector<std::size_t> AdmissionSearch::tasks_of(const Classes& classes) const {
  std::vector<std::size_t> tasks;
  for (const std::uint32_t c : classes) tasks.insert(tasks.end(), classes_[c].begin(), classes_[c].end());
  return tasks;
}

void AdmissionSearch::improve(const Classes& component, std::int64_t priority, double effort) {
  std::size_t candidates = 0, of_priority = 0;
  for (const std::uint32_t task_class : component) {
    const bool is_open = priority_of(task_class) == priority;
    candidates += is_open ? classes_[task_class].size() : running({&task_class, 1});
    of_priority += is_open ? classes_[task_class].size() : 0;
  }
  if (candidates <= kExhaustiveTasks && Exhaustive(*this, component, priority).run()) return;
  effort *= std::min(1.0, kFullEffortTasks / static_cast<double>(contested_));
  std::vector<CutAuction::Bidder> bidders;
  for (const std::uint32_t task_class : component) {
    TaskClass tasks = classes_[task_class];
    std::erase_if(tasks, [&](std::size_t task) { return is_refused_[task]; });
    if (!tasks.empty()) bidders.push_back({tasks, cheapest_first(tasks.front()), priority_of(task_class) > priority});
  }
  // An auction of all tasks of higher priorities is worth it only for a fair part of them.
  const auto paid = static_cast<double>(std::min(candidates, kAuctionShare * of_priority));
  if (CutAuction(fleet_, demands_, test_, std::move(bidders), cancel_).admit_more(kAuctionWorkPerTask * effort * paid))
    fill(component, {});
  search_locally(component, priority, kWorkPerTask * effort * static_cast<double>(of_priority));
}

// Whether all admitted tasks of higher priorities are back, and at least `must_run` tasks of the classes run.
bool AdmissionSearch::refill(const Classes& classes, std::int64_t priority, std::size_t must_run, const Pricing& pricing) {
  const auto open = std::find_if(classes.begin(), classes.end(), [&](std::uint32_t c) { return priority_of(c) == priority; });
  const std::span<const std::uint32_t> higher(classes.begin(), open);
  fill(higher, pricing);
  for (const std::uint32_t task_class : higher)
    for (const std::size_t task : classes_[task_class])
      if (!test_.runs(task) && !is_refused_[task]) return false;
  fill({open, classes.end()}, pricing);
  return running(classes) >= must_run && test_.verify();
}

void AdmissionSearch::fill(std::span<const std::uint32_t> classes, const Pricing& pricing) {
  Greedy(*this, classes, pricing).run();
}

// Equal tasks with the same cut are then neighbours, and the plan is printed in few lines.
void AdmissionSearch::give_to_first_names() {
  for (const TaskClass& tasks : classes_) {
    std::vector<std::uint32_t> cuts;
    for (const std::size_t task : tasks)
      if (test_.runs(task)) cuts.push_back(test_.cut(task));
    std::sort(cuts.begin(), cuts.end());
    for (std::size_t n = tasks.size(); n-- > 0;) {
      if (test_.runs(tasks[n]) && (n >= cuts.size() || test_.cut(tasks[n]) != cuts[n])) test_.remove(tasks[n]);
      if (n < cuts.size() && !test_.runs(tasks[n])) test_.add(tasks[n], cuts[n]);
    }
  }
}

double AdmissionSearch::cost(std::size_t task, std::uint32_t cut, const Pricing& pricing) const {
  const double time_left_s = fleet_.tasks[task].time_left().count() / kMsPerS;
  const auto price_at = [&](double load) {
    const double price = 1 / (kPricePole - std::min(1.0, load));
    return pricing.is_steep ? price * price : price;
  };
  double sum = 0;
  for (const StreamDemand& stream : demands_.cuts(task)[cut].streams) {
    const double slack_s = std::max(time_left_s - stream.alone_s, 1e-3 * time_left_s);
    for (const Visit& visit : stream.visits) {
      sum += demands_.load_of(visit) * price_at(test_.load(visit.place)) * (1 + pricing.urgency * visit.busy_s / slack_s);
    }
  }
  for (const PowerDraw& draw : demands_.cuts(task)[cut].power)
    sum += draw_load(demands_, draw) * price_at(test_.power_load(draw.node));
  // Memory that is not loaded yet is priced like load.
  for (const SegmentMemory& segment : demands_.cuts(task)[cut].memory) {
    const auto limit = static_cast<double>(usable_memory(*fleet_.cluster.nodes[segment.node].memory_bytes));
    const double price = 1 / (kPricePole - std::min(1.0, static_cast<double>(test_.memory_used(segment.node)) / limit));
    sum += static_cast<double>(test_.memory_added(segment.node, demands_.cuts(task)[cut])) / limit * price /
           static_cast<double>(classes_[class_of_[task]].size());
  }
  return coarse(sum);
}

std::vector<std::uint32_t> AdmissionSearch::cheapest_first(std::size_t task) const {
  std::vector<std::uint32_t> all(demands_.cuts(task).size());
  std::iota(all.begin(), all.end(), 0U);
  return cheapest_first(task, all);
}

std::vector<std::uint32_t> AdmissionSearch::cheapest_first(std::size_t task, std::span<const std::uint32_t> numbers) const {
  const std::vector<Cut>& cuts = demands_.cuts(task);
  std::vector<std::tuple<double, double, double, std::string_view, std::uint32_t>> costs;
  for (const std::uint32_t cut : numbers)
    costs.emplace_back(cost(task, cut, {}), coarse(cuts[cut].streams.front().alone_s),
                       node_keys_[cuts[cut].routes.front().server], fleet_.cluster.nodes[cuts[cut].routes.front().server].name,
                       cut);
  std::sort(costs.begin(), costs.end());
  std::vector<std::uint32_t> order;
  for (const auto& each : costs) order.push_back(std::get<std::uint32_t>(each));
  return order;
}

std::size_t AdmissionSearch::running(std::span<const std::uint32_t> classes) const {
  std::size_t count = 0;
  for (const std::uint32_t task_class : classes)
    for (const std::size_t task : classes_[task_class]) count += test_.runs(task) ? 1 : 0;
  return count;
}

// Without the tasks that are refused for good.
std::size_t AdmissionSearch::size(std::span<const std::uint32_t> classes) const {
  std::size_t count = 0;
  for (const std::uint32_t task_class : classes)
    for (const std::size_t task : classes_[task_class]) count += is_refused_[task] ? 0 : 1;
  return count;
}

bool AdmissionSearch::try_add(std::span<const std::size_t> tasks, std::uint32_t cut, Check check) {
  if (!test_.try_add(tasks, cut, check)) return false;
  for (const std::size_t task : tasks) journal_.push_back({.task = task});
  return true;
}

void AdmissionSearch::remove(std::size_t task) {
  journal_.push_back({task, test_.cut(task)});
  test_.remove(task);
}

void AdmissionSearch::undo_to(std::size_t mark) {
  for (; journal_.size() > mark; journal_.pop_back()) {
    const auto& [task, before] = journal_.back();
    if (before)
      test_.add(task, *before);
    else
      test_.remove(task);
  }
}

bool AdmissionSearch::admit(std::size_t task) {
  const std::vector<std::uint32_t> cuts = cheapest_first(task);
  return std::any_of(cuts.begin(), cuts.end(), [&](std::uint32_t cut) { return try_add({&task, 1}, cut, Check::kAll); });
}

bool AdmissionSearch::admit_arrival(std::size_t task) {
  const std::vector<std::size_t> family = running_family_of(task);
  const CutPolish cuts = polish();
  for (const std::uint32_t cut : cheapest_first(task, demands_.useful_cuts(task)))
    if (!cuts.is_extra_cut({&task, 1}, cut, family) && test_.try_add(task, cut)) return true;
  return admit_with_new_cuts(task);
}

// The other passes of a plan, over the running tasks and this one. Nothing changes unless all of them fit.
bool AdmissionSearch::place_afresh(const Classes& component, std::size_t task, double work) {
  const std::vector<std::size_t> tasks = tasks_of(component);
  const Schedulability::Cuts before = test_.cuts_of(tasks);
  const std::size_t wanted = running(component) + 1;
  for (const std::size_t other : tasks) is_refused_[other] = other != task && !test_.runs(other);
  test_.assign(tasks, Schedulability::Cuts(tasks.size()));
  const std::int64_t lowest = priority_of(component.back());
  if (refill(component, lowest, 0, {})) search_locally(component, lowest, work);
  journal_.clear();
  is_refused_.assign(is_refused_.size(), false);
  if (running(component) == wanted && test_.verify()) return true;
  test_.assign(tasks, before);
  return false;
}

bool AdmissionSearch::admit_with_new_cuts(std::size_t task) {
  Components components(demands_.places());
  const auto place = components.add(class_of_[task], demands_.cuts(task));
  if (!place) return false;
  for (std::uint32_t c = 0; c < classes_.size(); ++c)
    if (c != class_of_[task] && running({&c, 1}) > 0) components.add(c, demands_.cuts(classes_[c].front()));
  Classes component = components.members(*place);
  std::ranges::sort(component);
  std::vector<CutAuction::Bidder> bidders;
  std::map<std::size_t, std::uint32_t> before;
  for (const std::uint32_t c : component) {
    CutAuction::Bidder& bidder = bidders.emplace_back(CutAuction::Bidder{{}, cheapest_first(classes_[c].front()), true});
    for (const std::size_t other : classes_[c]) {
      if (test_.runs(other)) before[other] = test_.cut(other);
      if (test_.runs(other) || other == task) bidder.tasks.push_back(other);
    }
  }
  const double work = kWorkPerTask * std::clamp(static_cast<double>(before.size()), kLeastEffortTasks, kFullEffortTasks);
  if (!CutAuction(fleet_, demands_, test_, std::move(bidders), cancel_).admit_more(work) &&
      !place_afresh(component, task, kArrivalEffort * work))
    return false;
  CutPolish cuts = polish();
  for (std::vector<std::size_t>& family : running_families()) {
    std::erase_if(family, [&](std::size_t other) { return other != task && !before.contains(other); });
    cuts.merge_cuts(family);
    cuts.shrink_tensors(family);
    cuts.undo_needless_moves(family, before);
  }
  return true;
}

std::vector<std::size_t> AdmissionSearch::neighbours(std::size_t task) const {
  std::vector<std::uint32_t> places;
  for (const Cut& cut : demands_.cuts(task)) each_place(cut, [&](std::uint32_t place) { places.push_back(place); });
  std::sort(places.begin(), places.end());
  places.erase(std::unique(places.begin(), places.end()), places.end());
  // What each takes of those places, weighted by how busy they are.
  std::map<std::size_t, double> taken;
  for (const std::uint32_t place : places)
    for (const std::size_t other : test_.tasks_at(place)) {
      if (other == task) continue;
      const Cut& cut = demands_.cuts(other)[test_.cut(other)];
      each_visit(cut, [&](const Visit& visit) {
        if (visit.place == place) taken[other] += demands_.load_of(visit) * test_.load(place);
      });
      for (const PowerDraw& draw : cut.power)
        if (draw.node == place) taken[other] += draw_load(demands_, draw) * test_.power_load(place);
    }
  std::vector<std::size_t> all;
  for (const auto& [other, load] : taken) all.push_back(other);
  const auto key = [&](std::size_t other) { return std::pair(-coarse(taken[other]), rank_[other]); };
  std::sort(all.begin(), all.end(), [&](std::size_t a, std::size_t b) { return key(a) < key(b); });
  return all;
}

bool AdmissionSearch::admit_with_moves(std::size_t task, std::uint32_t moves) {
  if (admit(task)) return true;
  const std::vector<std::size_t> near = neighbours(task);
  const auto with_moved = [&](std::span<const std::size_t> moved) {
    const std::size_t mark = journal_.size();
    for (const std::size_t other : moved) remove(other);
    if (admit(task) && std::all_of(moved.begin(), moved.end(), [&](std::size_t other) { return admit(other); })) return true;
    undo_to(mark);
    return false;
  };
  for (std::size_t n = 0; moves > 0 && n < std::min(near.size(), kSingleMoves); ++n)
    if (with_moved({&near[n], 1})) return true;
  for (std::size_t count = 2; count <= std::min<std::size_t>(near.size(), moves); ++count)
    if (with_moved(std::span(near).first(count))) return true;
  return false;
}

}  // namespace tideline::fleet
