#include "planning/fleet/let_in.h"

#include <algorithm>
#include <limits>
#include <map>
#include <numeric>
#include <string_view>
#include <tuple>

namespace tideline::fleet {
namespace {

// So many tasks that meet are tried in every way, if that takes no more than so many steps.
constexpr std::size_t kEveryWayMost = 12;
constexpr std::size_t kStepsMost = 1000;
constexpr std::size_t kAllStepsMost = 50'000;
// Of more, so many others are moved or put out for each kind of task that is left out, and so many kinds are tried.
constexpr std::size_t kNeighboursTried = 6;
constexpr std::size_t kKindsTried = 8;
// On larger sites nobody is exchanged: there it brings little, and each look at a place takes long.
constexpr std::size_t kExchangedMost = 1000;
// And of a task's cuts only the first of these are tried.
constexpr std::size_t kCutsTried = 4;
// Room at a place that is nearly full costs more, but not without end.
constexpr double kFull = 1.05;

double load_of(const Cut& cut) {
  double load = 0;
  for (const StreamDemand& stream : cut.streams)
    for (const Visit& visit : stream.visits) load += visit.busy_s * visit.rate_hz;
  return load;
}

// Sets that grow together.
class Joined {
 public:
  explicit Joined(std::size_t count) : up_(count) { std::iota(up_.begin(), up_.end(), std::size_t{0}); }
  std::size_t root(std::size_t each) {
    while (up_[each] != each) each = up_[each] = up_[up_[each]];
    return each;
  }
  void join(std::size_t a, std::size_t b) { up_[root(a)] = root(b); }

 private:
  std::vector<std::size_t> up_;
};

}  // namespace

LetIn::LetIn(const Fleet& fleet, const Demands& demands, InTime& now, CancelToken cancel)
    : fleet_(fleet), demands_(demands), now_(now), cancel_(std::move(cancel)), place_in_order_(fleet.tasks.size()) {
  std::vector<double> lightest(fleet.tasks.size(), std::numeric_limits<double>::infinity());
  for (std::size_t j = 0; j < fleet.tasks.size(); ++j) {
    order_.push_back(j);
    for (const Cut& cut : demands.cuts(j)) lightest[j] = std::min(lightest[j], load_of(cut));
  }
  // By the length of its name first: a-2 before a-10.
  const auto key = [&](std::size_t j) {
    const FleetTask& task = fleet_.tasks[j];
    return std::tuple(-task.priority, lightest[j], task.deadline.count(), task.name.size(), std::string_view(task.name));
  };
  std::sort(order_.begin(), order_.end(), [&](std::size_t a, std::size_t b) { return key(a) < key(b); });
  for (std::size_t n = 0; n < order_.size(); ++n) place_in_order_[order_[n]] = n;
}

void LetIn::all() {
  for (auto first = order_.begin(); first != order_.end();) {
    const std::int64_t priority = fleet_.tasks[*first].priority;
    const auto last = std::find_if(first, order_.end(), [&](std::size_t j) { return fleet_.tasks[j].priority != priority; });
    const std::vector<std::size_t> level(first, last);
    each_lightest_first(level);
    if (std::any_of(level.begin(), level.end(), [&](std::size_t j) { return !now_.runs(j); }))
      for (const std::vector<std::size_t>& group : groups())
        group.size() <= kEveryWayMost ? every_way(group, priority) : exchange(group, priority);
    first = last;
  }
}

// One that finds no room leaves none for others of its kind.
void LetIn::each_lightest_first(const std::vector<std::size_t>& tasks) {
  std::vector<bool> is_full(demands_.kinds());
  for (const std::size_t j : tasks) {
    if (cancel_.cancelled()) return;
    if (!now_.runs(j) && !is_full[demands_.kind(j)]) is_full[demands_.kind(j)] = !one(j);
  }
}

double LetIn::cost(const Cut& cut) const {
  double cost = 0;
  for (const StreamDemand& stream : cut.streams)
    for (const Visit& visit : stream.visits)
      cost += visit.busy_s * visit.rate_hz / std::max(kFull - 1, kFull - now_.load(visit.place));
  return cost;
}

std::vector<std::uint32_t> LetIn::by_room(std::size_t task) const {
  const std::vector<Cut>& cuts = demands_.cuts(task);
  std::vector<std::pair<double, std::uint32_t>> costs;
  for (std::uint32_t c = 0; c < cuts.size(); ++c) costs.emplace_back(cost(cuts[c]), c);
  std::sort(costs.begin(), costs.end());
  if (order_.size() > kExchangedMost && costs.size() > kCutsTried) costs.resize(kCutsTried);
  std::vector<std::uint32_t> all;
  for (const auto& [cost, c] : costs) all.push_back(c);
  return all;
}

bool LetIn::one(std::size_t task) {
  const std::vector<std::uint32_t> cuts = by_room(task);
  return std::any_of(cuts.begin(), cuts.end(), [&](std::uint32_t cut) { return now_.add(task, cut); });
}

std::vector<std::size_t> LetIn::neighbours(std::size_t task) const {
  std::vector<bool> is_near(demands_.places());
  // A cloud makes neighbours of all: those count that share a gateway or a link.
  for (const Cut& cut : demands_.cuts(task))
    for (const StreamDemand& stream : cut.streams)
      for (const Visit& visit : stream.visits)
        is_near[visit.place] = !demands_.is_engine(visit.place) || fleet_.cluster.nodes[visit.place].tier != Tier::kCloud;
  std::vector<std::size_t> all;
  for (std::uint32_t place = 0; place < is_near.size(); ++place)
    if (is_near[place])
      for (const std::size_t j : now_.tasks_at(place))
        if (j != task) all.push_back(j);
  const auto key = [&](std::size_t j) { return std::tuple(-load_of(demands_.cuts(j)[now_.cut(j)]), place_in_order_[j]); };
  std::sort(all.begin(), all.end(), [&](std::size_t a, std::size_t b) { return key(a) < key(b); });
  all.erase(std::unique(all.begin(), all.end()), all.end());
  return all;
}

bool LetIn::one_with_moves(std::size_t task, std::uint32_t moves) {
  if (one(task)) return true;
  const std::vector<std::size_t> near = neighbours(task);
  std::vector<std::pair<std::size_t, std::uint32_t>> moved;
  const auto all_back = [&] {
    for (const auto& [j, cut] : moved)
      if (!one(j)) return false;
    return true;
  };
  const auto undo = [&] {
    if (now_.runs(task)) now_.remove(task);
    for (const auto& [j, cut] : moved)
      if (now_.runs(j)) now_.remove(j);
    for (const auto& [j, cut] : moved) now_.put(j, cut);
    moved.clear();
  };
  const auto take_out = [&](std::size_t j) {
    moved.emplace_back(j, now_.cut(j));
    now_.remove(j);
  };
  for (std::size_t n = 0; moves > 0 && n < std::min(near.size(), kNeighboursTried); ++n) {
    take_out(near[n]);
    if (one(task) && all_back()) return true;
    undo();
  }
  for (std::size_t count = 2; count <= std::min<std::size_t>(near.size(), moves); ++count) {
    for (std::size_t n = 0; n < count; ++n) take_out(near[n]);
    if (one(task) && all_back()) return true;
    undo();
  }
  return false;
}

// Tasks that may meet somewhere; where those are too many, that may meet at a gateway.
std::vector<std::vector<std::size_t>> LetIn::groups() const {
  const auto joined = [&](const std::vector<std::size_t>& tasks, bool with_clouds) {
    Joined places(demands_.places());
    std::map<std::size_t, std::vector<std::size_t>> found;
    std::vector<std::size_t> first(fleet_.tasks.size(), demands_.places());
    for (const std::size_t j : tasks)
      for (const Cut& cut : demands_.cuts(j))
        for (const StreamDemand& stream : cut.streams)
          for (const Visit& visit : stream.visits) {
            if (!with_clouds && demands_.is_engine(visit.place) && fleet_.cluster.nodes[visit.place].tier == Tier::kCloud)
              continue;
            if (first[j] == demands_.places()) first[j] = visit.place;
            places.join(visit.place, first[j]);
          }
    for (const std::size_t j : tasks)
      if (first[j] < demands_.places()) found[places.root(first[j])].push_back(j);
    std::vector<std::vector<std::size_t>> all;
    for (auto& [root, members] : found) all.push_back(std::move(members));
    // By what is in them, and not by the numbers of their places.
    std::sort(all.begin(), all.end(),
              [&](const auto& a, const auto& b) { return place_in_order_[a.front()] < place_in_order_[b.front()]; });
    return all;
  };
  std::vector<std::vector<std::size_t>> all;
  for (std::vector<std::size_t>& group : joined(order_, true)) {
    if (group.size() <= kEveryWayMost) {
      all.push_back(std::move(group));
      continue;
    }
    for (std::vector<std::size_t>& part : joined(group, false)) all.push_back(std::move(part));
  }
  return all;
}

// Depth first over tasks in their order, each with every cut and then without.
struct LetIn::Search {
  std::vector<std::size_t> tasks;  // first those that must run
  std::size_t must = 0;
  std::size_t most = 0;  // found so far
  std::vector<std::optional<std::uint32_t>> best;
  std::size_t steps = 0;
};

void LetIn::every_way(const std::vector<std::size_t>& group, std::int64_t priority) {
  Search search;
  std::vector<std::size_t> may;
  std::vector<std::optional<std::uint32_t>> before;
  for (const std::size_t j : group) {
    if (fleet_.tasks[j].priority > priority && now_.runs(j)) search.tasks.push_back(j);
    if (fleet_.tasks[j].priority == priority) may.push_back(j);
  }
  search.must = search.tasks.size();
  search.most =
      search.must + static_cast<std::size_t>(std::count_if(may.begin(), may.end(), [&](std::size_t j) { return now_.runs(j); }));
  if (search.most == search.must + may.size()) return;
  search.tasks.insert(search.tasks.end(), may.begin(), may.end());
  for (const std::size_t j : search.tasks) {
    before.push_back(now_.runs(j) ? std::optional(now_.cut(j)) : std::nullopt);
    if (now_.runs(j)) now_.remove(j);
  }
  descend(search, 0, 0);
  const auto& chosen = search.best.empty() ? before : search.best;
  for (std::size_t n = 0; n < search.tasks.size(); ++n)
    if (chosen[n]) now_.put(search.tasks[n], *chosen[n]);
}

void LetIn::descend(Search& search, std::size_t at, std::size_t in) {
  if (in + (search.tasks.size() - at) <= search.most) return;
  if (at == search.tasks.size()) {
    search.most = in;
    search.best.clear();
    for (const std::size_t j : search.tasks) search.best.push_back(now_.runs(j) ? std::optional(now_.cut(j)) : std::nullopt);
    return;
  }
  const std::size_t j = search.tasks[at];
  // Of tasks of one kind the first run, and their cuts do not fall.
  const bool is_like_last = at > search.must && demands_.kind(search.tasks[at - 1]) == demands_.kind(j);
  const bool last_runs = !is_like_last || now_.runs(search.tasks[at - 1]);
  if (last_runs)
    for (const std::uint32_t cut : by_room(j)) {
      if (is_like_last && cut < now_.cut(search.tasks[at - 1])) continue;
      if (++search.steps > kStepsMost || ++steps_ > kAllStepsMost || cancel_.cancelled()) return;
      if (!now_.add(j, cut)) continue;
      descend(search, at + 1, in + 1);
      now_.remove(j);
    }
  if (at >= search.must) descend(search, at + 1, in);
}

void LetIn::exchange(const std::vector<std::size_t>& group, std::int64_t priority) {
  if (order_.size() > kExchangedMost) return;
  std::vector<std::size_t> level, left_out;  // one of each kind
  std::vector<bool> is_known(demands_.kinds());
  for (const std::size_t j : group) {
    if (fleet_.tasks[j].priority != priority) continue;
    level.push_back(j);
    if (now_.runs(j) || is_known[demands_.kind(j)] || left_out.size() == kKindsTried) continue;
    is_known[demands_.kind(j)] = true;
    left_out.push_back(j);
  }
  for (const std::size_t j : left_out)
    if (!cancel_.cancelled() && !now_.runs(j) && exchange_for(j, left_out)) each_lightest_first(level);
}

// One of the others is cut anew, or put out when that lets two in.
bool LetIn::exchange_for(std::size_t task, const std::vector<std::size_t>& left_out) {
  if (one_with_moves(task, 1)) return true;
  std::size_t tried = 0;
  for (const std::size_t other : neighbours(task)) {
    if (fleet_.tasks[other].priority != fleet_.tasks[task].priority || demands_.kind(other) == demands_.kind(task)) continue;
    if (++tried > kNeighboursTried) break;
    const std::uint32_t cut = now_.cut(other);
    now_.remove(other);
    if (one(task)) {
      if (std::any_of(left_out.begin(), left_out.end(), [&](std::size_t j) { return !now_.runs(j) && one(j); })) return true;
      now_.remove(task);
    }
    now_.put(other, cut);
  }
  return false;
}

}  // namespace tideline::fleet
