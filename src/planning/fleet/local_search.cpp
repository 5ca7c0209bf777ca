// The last pass of admission_search.h.
#include <algorithm>
#include <map>
#include <set>

#include "planning/fleet/admission_search.h"
#include "planning/fleet/sums.h"
#include "planning/schedule/random.h"

namespace tideline::fleet {
namespace {

// A descent of the local search ends after so many rounds without a gain, and so many more for each class.
constexpr std::size_t kPatience = 5;
constexpr std::size_t kPatiencePerClass = 2;
// The local search ends after so many kicks without a gain.
constexpr std::size_t kKicks = 40;
// The probabilities that a round also removes tasks at a second place, and that it refills with one removed class last.
constexpr double kSecondPlace = 0.3;
constexpr double kClassLast = 0.2;
// One of its rounds removes up to so many tasks, or one class, and offers the room to up to so many classes.
constexpr std::uint32_t kRemovedTasks = 6;
constexpr std::size_t kOfferedClasses = 16;
// All cuts of a task with so few are favourites.
constexpr std::size_t kFewCuts = 16;
// Of the logarithm of a price.
constexpr double kMaxNoise = 2;

}  // namespace

// Ruin and recreate: removes some tasks at one place, refills greedily with perturbed prices, and keeps the result unless it has
// fewer tasks. Such a descent cannot leave an arrangement in which, say, urgent tasks hold a server, so it is repeated after
// kicks.
class AdmissionSearch::LocalSearch {
 public:
  LocalSearch(AdmissionSearch& search, const Classes& component, std::int64_t priority) : search_(search), priority_(priority) {
    for (const std::uint32_t task_class : component) {
      add_favourites(search.classes_[task_class]);
      if (search.priority_of(task_class) != priority) continue;
      level_.push_back(task_class);
      for (const Cut& cut : search.demands_.cuts(search.classes_[task_class].front()))
        each_place(cut, [&](std::uint32_t place) {
          Classes& users = users_[place];
          if (users.empty() || users.back() != task_class) users.push_back(task_class);
        });
    }
  }

  void run(std::uint64_t work_limit) {
    work_limit_ = work_limit;
    refused_ = static_cast<std::ptrdiff_t>(search_.size(level_) - search_.running(level_));
    best_ = {refused_, search_.journal_.size()};
    descend();
    std::ptrdiff_t least = refused_;
    std::size_t best = search_.journal_.size();
    for (std::size_t idle = 0; idle < kKicks && may_go_on(); ++idle) {
      round(true);
      descend();
      if (refused_ < least) idle = 0;
      if (refused_ > least) search_.undo_to(best);
      refused_ = least = std::min(least, refused_);
      best = search_.journal_.size();
    }
    // Rounds without a gain leave tasks at odd cuts.
    search_.undo_to(best_.second);
  }

 private:
  bool may_go_on() const { return refused_ > 0 && search_.test_.work() < work_limit_ && !search_.cancel_.cancelled(); }

  // Whole models, replicas, and the cuts in use. A task with few cuts has all of them.
  void add_favourites(const TaskClass& tasks) {
    const Demands& demands = search_.demands_;
    const std::vector<Cut>& cuts = demands.cuts(tasks.front());
    std::set<std::uint32_t>& favourites = favourites_[demands.family(tasks.front())];
    for (std::uint32_t c = 0; demands.is_family_cut(tasks.front(), c); ++c)
      if (cuts.size() <= kFewCuts || cuts[c].blocks == 0 || demands.server_load(cuts[c]) == 0 ||
          cuts[c].routes.size() > search_.fleet_.tasks[tasks.front()].sources.size())
        favourites.insert(c);
    for (const std::size_t task : tasks)
      if (search_.test_.runs(task)) favourites.insert(search_.test_.cut(task));
  }

  void descend() {
    const std::size_t patience = kPatience + kPatiencePerClass * level_.size();
    for (std::size_t idle = 0; idle < patience && may_go_on(); ++idle)
      if (round(false) > 0) idle = 0;
  }

  template <class List>
  const auto& any_of(const List& list) {
    return list[random_.below(static_cast<std::uint32_t>(list.size()))];
  }

  // A place that some task could use, the busier of two.
  std::optional<std::uint32_t> pick_place() {
    const std::size_t task = search_.classes_[any_of(level_)].front();
    const Cut& cut = search_.demands_.cuts(task)[any_of(search_.cheapest_first(task, search_.demands_.useful_cuts(task)))];
    std::vector<Visit> visits = any_of(cut.streams).visits;
    if (visits.empty()) return std::nullopt;
    std::sort(visits.begin(), visits.end(), [](const Visit& a, const Visit& b) { return a.step < b.step; });
    for (const PowerDraw& draw : cut.power) visits.push_back({.place = draw.node});
    const auto load_at = [&](std::uint32_t place) {
      return coarse(std::max(search_.test_.load(place), search_.demands_.is_engine(place) ? search_.test_.power_load(place) : 0));
    };
    const std::uint32_t a = any_of(visits).place, b = any_of(visits).place;
    return load_at(a) >= load_at(b) ? a : b;
  }

  std::vector<std::size_t> pick_victims(std::uint32_t place, bool takes_all) {
    std::vector<std::size_t> tasks = search_.test_.tasks_at(place), victims;
    std::sort(tasks.begin(), tasks.end(), [&](std::size_t a, std::size_t b) { return search_.rank_[a] < search_.rank_[b]; });
    if (tasks.empty()) return victims;
    const std::uint32_t kind = random_.below(8);
    if (kind == 0 || takes_all) return tasks;
    if (kind <= 2) {
      // An urgent class limits the load of a place as long as one of its tasks is there.
      const std::uint32_t task_class = search_.class_of_[any_of(tasks)];
      std::erase_if(tasks, [&](std::size_t task) { return search_.class_of_[task] != task_class; });
      return tasks;
    }
    for (std::uint32_t n = 1 + random_.below(kRemovedTasks); n > 0 && !tasks.empty(); --n) {
      const auto at = tasks.begin() + random_.below(static_cast<std::uint32_t>(tasks.size()));
      victims.push_back(*at);
      tasks.erase(at);
    }
    return victims;
  }

  // Returns the tasks gained. A kick empties places, and is kept even if it loses tasks.
  std::ptrdiff_t round(bool is_kick) {
    const std::optional<std::uint32_t> place = pick_place();
    if (!place) return 0;
    std::vector<std::size_t> victims = pick_victims(*place, is_kick);
    if (const auto second = is_kick || random_.unit() < kSecondPlace ? pick_place() : std::nullopt) {
      const std::set<std::size_t> taken(victims.begin(), victims.end());
      for (const std::size_t task : pick_victims(*second, is_kick))
        if (!taken.contains(task)) victims.push_back(task);
    }
    Classes classes;
    std::vector<std::uint32_t> freed{*place};
    for (const std::size_t task : victims) {
      classes.push_back(search_.class_of_[task]);
      each_place(search_.demands_.cuts(task)[search_.test_.cut(task)], [&](std::uint32_t each) { freed.push_back(each); });
    }
    Classes offered;
    std::sort(freed.begin(), freed.end());
    freed.erase(std::unique(freed.begin(), freed.end()), freed.end());
    for (const std::uint32_t each : freed) offered.insert(offered.end(), users_[each].begin(), users_[each].end());
    distinct(offered);
    for (std::size_t n = 0; n < kOfferedClasses && !offered.empty();) {
      const auto at = offered.begin() + random_.below(static_cast<std::uint32_t>(offered.size()));
      if (search_.running({&*at, 1}) < search_.size({&*at, 1})) {
        classes.push_back(*at);
        ++n;
      }
      *at = offered.back();
      offered.pop_back();
    }
    distinct(classes);
    const std::size_t mark = search_.journal_.size(), before = search_.running(classes);
    for (const std::size_t task : victims) search_.remove(task);
    Pricing pricing{.is_steep = random_.below(2) == 1,
                    .urgency = random_.below(2) == 0 ? 0 : random_.uniform(0, 8),
                    .noise = random_.uniform(0, kMaxNoise),
                    .seed = random_.next(),
                    .favourites = &favourites_};
    if (!victims.empty() && (is_kick || random_.unit() < kClassLast)) pricing.last = search_.class_of_[any_of(victims)];
    if (!search_.refill(classes, priority_, is_kick ? 0 : before, pricing)) search_.undo_to(mark);
    const auto gain = static_cast<std::ptrdiff_t>(search_.running(classes)) - static_cast<std::ptrdiff_t>(before);
    refused_ -= gain;
    if (refused_ < best_.first) best_ = {refused_, search_.journal_.size()};
    return gain;
  }

  static void distinct(Classes& classes) {
    std::sort(classes.begin(), classes.end());
    classes.erase(std::unique(classes.begin(), classes.end()), classes.end());
  }

  AdmissionSearch& search_;
  const std::int64_t priority_;
  Classes level_;                           // of that priority
  std::map<std::uint32_t, Classes> users_;  // of those, by a place that they can use
  FavouriteCuts favourites_;
  schedule::Random random_{1};
  std::uint64_t work_limit_ = 0;
  std::ptrdiff_t refused_ = 0;
  std::pair<std::ptrdiff_t, std::size_t> best_;  // the fewest refused tasks, and the journal's size when that was reached
};

void AdmissionSearch::search_locally(const Classes& component, std::int64_t priority, double work) {
  LocalSearch(*this, component, priority).run(test_.work() + static_cast<std::uint64_t>(work));
}

}  // namespace tideline::fleet
