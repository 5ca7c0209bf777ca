#include "planning/fleet/in_time.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <functional>
#include <set>
#include <string_view>
#include <tuple>
#include <utility>

#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

// Moments at which a task's request is looked at: powers of 2.
constexpr std::uint32_t kPeriodicMoments = 256;
constexpr std::uint32_t kRandomMoments = 512;
// At so many of them it may be late: below the hundredth that is promised.
constexpr std::uint32_t kLateMost = 2;
// Fuller than that no place is planned: what is left is soon used up by an engine that is a little slower than its profile.
constexpr double kLoadMost = 0.98;
// With more visitors than that a place looks the same to all of them.
constexpr std::size_t kEachMost = 12;
// What is common is made for so much more than there is.
constexpr double kGrowth = 1.05;
// How far back work matters: times the longest visit, over the square of what is free.
constexpr double kBack = 4;
// A place where more requests than that matter is too full to say what one waits for.
constexpr double kArrivalsMost = 400'000;
// Where many meet, moments are so many requests apart, and the first of them so many moments after the beginning.
constexpr double kApart = 8;
constexpr std::uint32_t kWarmUp = 64;
constexpr int kRounds = 50;

std::uint64_t mixed(std::uint64_t x) {
  x += 0x9e3779b97f4a7c15u;
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9u;
  x = (x ^ (x >> 27)) * 0x94d049bb133111ebu;
  return x ^ (x >> 31);
}

std::uint64_t key_of(std::string_view task, std::string_view source) {
  std::uint64_t key = 0xcbf29ce484222325u;
  for (const std::string_view text : {task, source}) {
    for (const char c : text) key = (key ^ static_cast<unsigned char>(c)) * 0x100000001b3u;
    key = mixed(key);
  }
  return key;
}

// Puts the `rank`-th shortest while since a stream's last request at one of the moments: each while belongs to one moment, and to
// another one for every stream.
std::uint32_t moment_of(std::uint64_t key, std::uint32_t rank, std::uint32_t moments) {
  const std::uint32_t mask = moments - 1;
  const int half = std::countr_zero(moments) / 2;
  std::uint32_t x = rank;
  for (int round = 0; round < 3; ++round) {
    x = (x * static_cast<std::uint32_t>((key >> (20 * round)) | 1) + static_cast<std::uint32_t>(key >> (20 * round + 10))) & mask;
    x ^= x >> half;
  }
  return x;
}

// The work that is left at a moment of what came before it, by how long ago: what it waits for that comes now.
class Backlog {
 public:
  void add(double ago_s, double busy_s) {
    sum_s_ += busy_s;
    left_s_ = std::max(left_s_, sum_s_ - ago_s);
  }
  double left_s() const { return left_s_; }

 private:
  double sum_s_ = 0;
  double left_s_ = 0;
};

}  // namespace

struct InTime::Arrival {
  std::uint32_t moment = 0;
  std::uint32_t visitor = 0;
  double away_s = 0;  // before or after the moment
  double busy_s = 0;
};

InTime::InTime(const Fleet& fleet, const Demands& demands)
    : fleet_(fleet),
      demands_(demands),
      periodic_(fleet.periodic),
      moments_(fleet.periodic ? kPeriodicMoments : kRandomMoments),
      cuts_(fleet.tasks.size()),
      places_(demands.places()) {
  for (const FleetTask& task : fleet.tasks) {
    std::vector<std::uint64_t>& keys = keys_.emplace_back();
    for (const FleetSource& source : task.sources) keys.push_back(key_of(task.name, fleet.cluster.nodes[source.node].name));
    for (std::size_t replica = 1; replica < kPathsMax; ++replica) keys.push_back(key_of(task.name, std::to_string(replica)));
  }
}

void InTime::enter(std::size_t task, std::uint32_t cut) {
  cuts_[task] = cut;
  for (std::size_t i = 0; i < demands_.cuts(task)[*cuts_[task]].streams.size(); ++i)
    for (const Visit& visit : demand(task, i).visits) {
      std::vector<Visitor>& visitors = places_[visit.place].visitors;
      const Visitor visitor{.key = keys_[task][i], .task = task, .busy_s = visit.busy_s, .gap_s = 1 / visit.rate_hz};
      visitors.insert(std::upper_bound(visitors.begin(), visitors.end(), visitor), visitor);
      count_load(places_[visit.place]);
    }
}

void InTime::leave(std::size_t task) {
  for (std::size_t i = 0; i < demands_.cuts(task)[*cuts_[task]].streams.size(); ++i)
    for (const Visit& visit : demand(task, i).visits) {
      std::vector<Visitor>& visitors = places_[visit.place].visitors;
      const auto self = std::lower_bound(visitors.begin(), visitors.end(), Visitor{.key = keys_[task][i], .task = task});
      visitors.erase(self);
      count_load(places_[visit.place]);
    }
  cuts_[task].reset();
}

void InTime::count_load(Place& place) {
  place.load = place.rate_hz = 0;
  for (const Visitor& visitor : place.visitors) {
    place.load += visitor.busy_s / visitor.gap_s;
    place.rate_hz += 1 / visitor.gap_s;
  }
  place.load /= place.times;
}

std::vector<std::uint32_t> InTime::places_of(std::size_t task) const {
  std::vector<std::uint32_t> places;
  for (std::size_t i = 0; i < demands_.cuts(task)[*cuts_[task]].streams.size(); ++i)
    for (const Visit& visit : demand(task, i).visits) places.push_back(visit.place);
  std::sort(places.begin(), places.end());
  places.erase(std::unique(places.begin(), places.end()), places.end());
  return places;
}

bool InTime::add(std::size_t task, std::uint32_t cut) {
  enter(task, cut);
  const std::vector<std::uint32_t> places = places_of(task);
  const auto is_too_full = [&](std::uint32_t place) { return is_full(places_[place]); };
  if (std::any_of(places.begin(), places.end(), is_too_full) || is_late(task, true)) {
    leave(task);
    return false;
  }
  std::vector<std::pair<std::uint32_t, Look>> before;
  for (const std::uint32_t place : places)
    if (is_outdated(places_[place])) {
      before.emplace_back(place, std::move(places_[place].look));
      look(place, kGrowth);
    }
  bool all_in_time = !is_late(task);
  std::set<std::pair<std::uint32_t, std::uint32_t>> kinds;
  for (std::size_t n = 0; n < before.size() && all_in_time; ++n)
    for (const Visitor& visitor : places_[before[n].first].visitors) {
      // Where nothing is looked at for each, one speaks for its kind.
      if (visitor.task == task ||
          (waits_like_its_kind(visitor.task) && !kinds.insert({demands_.kind(visitor.task), *cuts_[visitor.task]}).second))
        continue;
      if (!is_late(visitor.task)) continue;
      all_in_time = false;
      break;
    }
  if (all_in_time) return true;
  leave(task);
  for (auto& [place, look] : before) places_[place].look = std::move(look);
  return false;
}

bool InTime::waits_like_its_kind(std::size_t task) const {
  for (std::size_t i = 0; i < demands_.cuts(task)[*cuts_[task]].streams.size(); ++i)
    for (const Visit& visit : demand(task, i).visits)
      if (const Look& look = places_[visit.place].look; !look.is_common && !look.waits_s.empty()) return false;
  return true;
}

void InTime::put(std::size_t task, std::uint32_t cut) {
  enter(task, cut);
  for (const std::uint32_t place : places_of(task))
    if (is_outdated(places_[place])) look(place, kGrowth);
}

void InTime::remove(std::size_t task) {
  const std::vector<std::uint32_t> places = places_of(task);
  leave(task);
  for (const std::uint32_t place : places) look(place, kGrowth);
}

void InTime::start(const std::vector<std::optional<std::uint32_t>>& cuts) {
  for (std::size_t task = 0; task < cuts.size(); ++task) {
    if (runs(task)) leave(task);
    if (cuts[task]) enter(task, *cuts[task]);
  }
  settle();
}

void InTime::settle() {
  for (std::uint32_t place = 0; place < places_.size(); ++place) look(place, 1);
}

bool InTime::holds() const { return holds_but_for(cuts_.size()); }

bool InTime::holds_but_for(std::size_t task) const {
  for (const Place& place : places_)
    if (is_full(place)) return false;
  for (std::size_t j = 0; j < cuts_.size(); ++j)
    if (j != task && runs(j) && is_late(j)) return false;
  return true;
}

std::vector<std::size_t> InTime::tasks_at(std::uint32_t place) const {
  std::vector<std::size_t> tasks;
  for (const Visitor& visitor : places_[place].visitors) tasks.push_back(visitor.task);
  return tasks;
}

void InTime::set_speed(std::uint32_t place, double times) {
  places_[place].times = times;
  count_load(places_[place]);
  look(place, kGrowth);
}

bool InTime::is_full(const Place& place) const {
  return place.load > kLoadMost ||
         (place.visitors.size() <= kEachMost && moments_ * place.rate_hz * back_s(place) > kArrivalsMost);
}

bool InTime::is_outdated(const Place& place) const {
  if (place.visitors.size() <= kEachMost || !place.look.is_common) return true;
  return place.load > place.look.good_for_load ||
         std::any_of(place.visitors.begin(), place.visitors.end(),
                     [&](const Visitor& visitor) { return visitor.busy_s > place.look.good_for_busy_s; });
}

// How long before a moment work may have come that is not done yet.
double InTime::back_s(const Place& place) const {
  double all_s = 0, longest_s = 0;
  for (const Visitor& visitor : place.visitors) {
    all_s += visitor.busy_s / place.times;
    longest_s = std::max(longest_s, visitor.busy_s / place.times);
  }
  const double free = 1 - std::min(place.load, kLoadMost);
  const double often_s = kBack * longest_s / (free * free);
  // Streams that come evenly can bring no more than one request each beyond their rates.
  return periodic_ ? std::min(all_s / free, often_s) : often_s;
}

std::vector<InTime::Arrival> InTime::arrivals(const Place& place, double within_s, bool is_later) const {
  std::vector<Arrival> all;
  for (std::uint32_t v = 0; v < place.visitors.size(); ++v) {
    const Visitor& visitor = place.visitors[v];
    const double busy_s = visitor.busy_s / place.times;
    // A stream is as long after its last request as chance has it; the next one is a gap after that, or again at random.
    const std::uint64_t key = periodic_ || !is_later ? visitor.key : mixed(visitor.key);
    for (std::uint32_t rank = 0; rank < moments_; ++rank) {
      const double part = (rank + 0.5) / moments_;
      double away_s = visitor.gap_s * (periodic_ ? part : -std::log1p(-part));
      if (away_s >= within_s) break;
      const std::uint32_t moment = moment_of(key, periodic_ && is_later ? moments_ - 1 - rank : rank, moments_);
      std::uint64_t chance = mixed(key ^ moment);
      while (away_s < within_s) {
        all.push_back({.moment = moment, .visitor = v, .away_s = away_s, .busy_s = busy_s});
        chance = mixed(chance);
        away_s += visitor.gap_s * (periodic_ ? 1 : -std::log1p(-(static_cast<double>(chance >> 11) + 0.5) * 0x1p-53));
      }
    }
  }
  // By moment first, in one pass.
  std::vector<std::size_t> first(moments_ + 1);
  for (const Arrival& each : all) ++first[each.moment + 1];
  for (std::uint32_t m = 0; m < moments_; ++m) first[m + 1] += first[m];
  std::vector<Arrival> sorted(all.size());
  std::vector<std::size_t> next = first;
  for (const Arrival& each : all) sorted[next[each.moment]++] = each;
  for (std::uint32_t m = 0; m < moments_; ++m)
    std::sort(sorted.begin() + static_cast<std::ptrdiff_t>(first[m]), sorted.begin() + static_cast<std::ptrdiff_t>(first[m + 1]),
              [](const Arrival& a, const Arrival& b) { return std::tie(a.away_s, a.visitor) < std::tie(b.away_s, b.visitor); });
  return sorted;
}

void InTime::look(std::uint32_t number, double growth) {
  Place& place = places_[number];
  place.look = {};
  if (place.visitors.size() > kEachMost)
    look_common(place, !demands_.is_engine(number), growth);
  else if (place.visitors.size() > 1 || (!periodic_ && !place.visitors.empty()))
    look_each(place, !demands_.is_engine(number));
}

// One after the other on a line of time with the requests of all, begun early enough that what was there before no longer
// matters.
void InTime::look_common(Place& place, bool is_link, double growth) {
  Look& look = place.look;
  look.is_common = true;
  look.good_for_load = std::min(kLoadMost, growth * place.load);
  for (const Visitor& visitor : place.visitors) look.good_for_busy_s = std::max(look.good_for_busy_s, visitor.busy_s);
  look.waits_s.assign(std::size_t{moments_} * (is_link ? 2 : 1), 0);
  growth = look.good_for_load / std::max(place.load, 1e-12);
  const double step_s = kApart / place.rate_hz;
  const double end_s = step_s * (moments_ + kWarmUp);
  std::vector<std::pair<double, double>> requests;  // when, how long
  for (const Visitor& visitor : place.visitors) {
    std::uint64_t chance = visitor.key;
    const auto part = [&] {
      chance = mixed(chance);
      return (static_cast<double>(chance >> 11) + 0.5) * 0x1p-53;
    };
    const double busy_s = growth * visitor.busy_s / place.times;
    for (double at_s = visitor.gap_s * (periodic_ ? part() : -std::log1p(-part())); at_s < end_s;
         at_s += visitor.gap_s * (periodic_ ? 1 : -std::log1p(-part())))
      requests.emplace_back(at_s, busy_s);
  }
  std::sort(requests.begin(), requests.end());
  double left_s = 0, seen_s = 0, waiting = 0;
  std::size_t next = 0;
  for (std::uint32_t m = 0; m < moments_; ++m) {
    const double now_s = step_s * (m + kWarmUp + 1);
    const auto pass = [&](double until_s) {
      left_s = std::max(0.0, left_s - (until_s - seen_s));
      seen_s = until_s;
      if (left_s == 0) waiting = 0;
    };
    for (; next < requests.size() && requests[next].first < now_s; ++next) {
      pass(requests[next].first);
      left_s += requests[next].second;
      waiting += 1;
    }
    pass(now_s);
    look.waits_s[m] = static_cast<float>(left_s);
    if (is_link) look.waits_s[moments_ + m] = static_cast<float>(waiting);
  }
}

void InTime::look_each(Place& place, bool is_link) {
  const double back = back_s(place);
  const std::vector<Arrival> came = arrivals(place, back, false);
  const std::vector<Arrival> comes = is_link ? arrivals(place, back, true) : std::vector<Arrival>();
  if (came.empty() && comes.empty()) return;
  place.look.waits_s.assign(moments_ * place.visitors.size(), 0);
  for (std::size_t first = 0, next = 0; first < came.size() || next < comes.size();) {
    const std::uint32_t moment =
        std::min(first < came.size() ? came[first].moment : moments_, next < comes.size() ? comes[next].moment : moments_);
    std::size_t last = first, end = next;
    while (last < came.size() && came[last].moment == moment) ++last;
    while (end < comes.size() && comes[end].moment == moment) ++end;
    const std::span before = std::span(came).subspan(first, last - first);
    const std::span after = std::span(comes).subspan(next, end - next);
    for (std::uint32_t v = 0; v < place.visitors.size(); ++v)
      place.look.waits_s[v * moments_ + moment] =
          static_cast<float>(is_link ? wait_on_link(place, v, before, after) : work_before(place, v, before));
    first = last;
    next = end;
  }
}

// A visitor whose requests come evenly knows when its own last one was.
double InTime::work_before(const Place& place, std::uint32_t self, std::span<const Arrival> came) const {
  const Visitor& own = place.visitors[self];
  const double busy_s = own.busy_s / place.times;
  Backlog left;
  double own_ago_s = own.gap_s;
  for (const Arrival& each : came) {
    if (periodic_ && each.visitor == self) continue;
    for (; periodic_ && own_ago_s <= each.away_s; own_ago_s += own.gap_s) left.add(own_ago_s, busy_s);
    left.add(each.away_s, each.busy_s);
  }
  if (periodic_) left.add(own_ago_s, busy_s);
  return left.left_s();
}

// On a link each that sends has an equal part of it: nobody takes more from a request than that needs itself.
double InTime::wait_on_link(const Place& place, std::uint32_t self, std::span<const Arrival> came,
                            std::span<const Arrival> comes) const {
  const double own_s = place.visitors[self].busy_s / place.times;
  const auto senders = static_cast<double>(place.visitors.size());
  std::array<double, kEachMost> theirs_s{};
  for (const Arrival& each : came) theirs_s[each.visitor] += std::max(0.0, each.busy_s - each.away_s / senders);
  double others_s = periodic_ ? 0 : theirs_s[self];
  for (std::uint32_t v = 0; v < place.visitors.size(); ++v)
    if (v != self) others_s += std::min(own_s, theirs_s[v]);
  const double before_s = std::min(work_before(place, self, came), others_s);
  double wait_s = before_s;
  for (int round = 0; round < kRounds; ++round) {
    theirs_s = {};
    for (const Arrival& each : comes) theirs_s[each.visitor] += std::clamp(wait_s + own_s - each.away_s, 0.0, each.busy_s);
    double longer_s = before_s;
    for (std::uint32_t v = 0; v < place.visitors.size(); ++v)
      if (v != self) longer_s += std::min(own_s, theirs_s[v]);
    if (longer_s <= wait_s * (1 + kRounding)) break;
    wait_s = longer_s;
  }
  return wait_s;
}

std::vector<double> InTime::latencies_s(std::size_t task, std::size_t source, bool only_common) const {
  const StreamDemand& own = demand(task, source);
  double alone_s = own.alone_s;
  for (const Visit& visit : own.visits) alone_s -= visit.busy_s * (1 - 1 / places_[visit.place].times);
  std::vector<double> all_s(moments_, alone_s);
  for (const Visit& visit : own.visits) {
    const Place& place = places_[visit.place];
    const std::vector<float>& waits_s = place.look.waits_s;
    if (waits_s.empty() || (only_common && !place.look.is_common)) continue;
    if (!place.look.is_common) {
      const auto self =
          std::lower_bound(place.visitors.begin(), place.visitors.end(), Visitor{.key = keys_[task][source], .task = task});
      const float* own_waits = waits_s.data() + static_cast<std::size_t>(self - place.visitors.begin()) * moments_;
      for (std::uint32_t m = 0; m < moments_; ++m) all_s[m] += own_waits[m];
    } else if (demands_.is_engine(visit.place)) {
      for (std::uint32_t m = 0; m < moments_; ++m) all_s[m] += waits_s[m];
    } else {
      const double own_s = visit.busy_s / place.times;
      const double later_s = own_s * place.look.good_for_load / (1 - place.look.good_for_load);
      for (std::uint32_t m = 0; m < moments_; ++m)
        all_s[m] += later_s + std::min<double>(waits_s[m], own_s * waits_s[moments_ + m]);
    }
  }
  return all_s;
}

bool InTime::is_late(std::size_t task, bool only_common) const {
  const double most_s = fleet_.tasks[task].time_left().count() / kMsPerS * (1 + kRounding);
  for (std::size_t i = 0; i < demands_.cuts(task)[*cuts_[task]].streams.size(); ++i) {
    const std::vector<double> all_s = latencies_s(task, i, only_common);
    if (std::count_if(all_s.begin(), all_s.end(), [&](double each) { return each > most_s; }) > kLateMost) return true;
  }
  return false;
}

double InTime::latency_s(std::size_t task) const {
  double longest_s = 0;
  for (std::size_t i = 0; i < demands_.cuts(task)[*cuts_[task]].streams.size(); ++i) {
    std::vector<double> all_s = latencies_s(task, i);
    const auto nth = all_s.begin() + kLateMost;
    std::nth_element(all_s.begin(), nth, all_s.end(), std::greater<>());
    longest_s = std::max(longest_s, *nth);
  }
  return longest_s;
}

}  // namespace tideline::fleet
