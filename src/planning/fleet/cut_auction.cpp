#include "planning/fleet/cut_auction.h"

#include <algorithm>
#include <array>
#include <map>
#include <tuple>
#include <utility>

#include "planning/fleet/sums.h"

namespace tideline::fleet {
namespace {

constexpr std::array kSharings{1.0, 2.0, 1.4, 3.0, 4.5, 7.0, 11.0};
// The first only orders cuts that take the same of the server.
constexpr std::array kLocalPrices{0.01, 0.3, 1.0};
constexpr std::array kReserves{0.05, 0.1, 0.2, 0.35, 0.5};
// The part of its dearest rung that is taken off all bids of a task. The rest still puts light tasks first at the server.
constexpr double kSavingsReward = 0.9;
// For each route, since replicas cost memory and deployments.
constexpr double kRouteSurcharge = 0.02;
// A gateway that splits is tried with up to so many tasks more than it can run whole.
constexpr std::size_t kExtraTasksMax = 3;
// The target rises by this part of all tasks at first, and in smaller steps after a failure.
constexpr std::size_t kFirstStepDivisor = 16;
constexpr std::size_t kStepDivisor = 4;

}  // namespace

// One auction, from an empty site.
class CutAuction::Bidding {
 public:
  // Required tasks first, then the cheapest. Equal bidders take turns.
  struct Bid {
    bool is_optional = false;
    double cost = 0;
    std::size_t running = 0;
    std::size_t bidder = 0;
    std::size_t rung = 0;
    auto operator<=>(const Bid&) const = default;
  };
  struct State {
    std::map<Bid, std::vector<std::size_t>> bids;  // with their tasks
    std::vector<std::size_t> running;              // by bidder
    std::size_t count = 0;
    bool has_lost_required = false;
  };

  Bidding(CutAuction& auction, const Terms& terms) : auction_(auction), test_(auction.test_) {
    test_.assign(auction.tasks_, Schedulability::Cuts(auction.tasks_.size()));
    state_.running.resize(auction.bidders_.size());
    for (const Bidder& bidder : auction.bidders_) {
      ladders_.push_back(ladder_of(bidder, terms));
      bid(ladders_.size() - 1, 0, {bidder.tasks.rbegin(), bidder.tasks.rend()});
    }
  }

  // Whether so many tasks run, all in time.
  bool reach(std::size_t target) {
    if (!accept_bids(target)) return false;
    for (bool has_changed = true; std::exchange(has_changed, false);)
      for (std::size_t b = 0; b < ladders_.size(); ++b)
        for (const std::size_t task : auction_.bidders_[b].tasks) {
          if (!test_.runs(task) || !test_.is_late(task)) continue;
          const auto rung = std::ranges::find(ladders_[b], test_.cut(task), &Rung::cut) - ladders_[b].begin();
          test_.remove(task);
          --state_.running[b];
          --state_.count;
          bid(b, static_cast<std::size_t>(rung) + 1, {task});
          if (!accept_bids(target)) return false;
          has_changed = true;
        }
    return true;
  }

  State& state() { return state_; }

 private:
  struct Rung {
    bool is_last_resort = false;
    double cost = 0;
    std::uint32_t cut = 0;
  };

  Rung rung_of(std::size_t task, std::uint32_t number, const Terms& terms) const {
    const Demands& demands = auction_.demands_;
    const Cut& cut = demands.cuts(task)[number];
    const double time_left_s = auction_.fleet_.tasks[task].time_left().count() / kMsPerS / auction_.fleet_.profile_margin;
    Rung rung{.cut = number};
    for (std::size_t r = 0; r < cut.routes.size(); ++r) {
      const bool is_offloaded = cut.routes[r].server != cut.routes[r].gateway;
      const double slack_s = (is_offloaded ? 1 - terms.reserve : 1) * time_left_s - cut.streams[r].alone_s;
      for (const Visit& visit : cut.streams[r].visits) {
        const double load = demands.load_of(visit);
        if (is_offloaded && visit.place == cut.routes[r].server) {
          rung.cost += load;
          continue;
        }
        rung.cost += terms.local_price * load / static_cast<double>(auction_.gateways_);
        const bool is_crowded =
            terms.sharing * load > 1 || (terms.sharing - 1) * visit.busy_s / demands.capacity(visit.place) > slack_s;
        if (is_crowded && cut.blocks > 0 && (terms.sharing > 1 || terms.reserve > 0)) rung.is_last_resort = true;
      }
    }
    rung.cost = coarse(rung.cost * (1 + kRouteSurcharge * static_cast<double>(cut.routes.size())));
    return rung;
  }

  std::vector<Rung> ladder_of(const Bidder& bidder, const Terms& terms) const {
    const std::size_t task = bidder.tasks.front();
    std::vector<Rung> ladder;
    for (const std::uint32_t cut : bidder.cuts)
      if (terms.has_all_cuts || std::ranges::binary_search(auction_.demands_.useful_cuts(task), cut))
        ladder.push_back(rung_of(task, cut, terms));
    std::ranges::stable_sort(ladder, {}, [](const Rung& rung) { return std::pair(rung.is_last_resort, rung.cost); });
    if (!terms.rewards_savings) return ladder;
    const double reward = kSavingsReward * std::ranges::max(ladder, {}, &Rung::cost).cost;
    for (Rung& rung : ladder) rung.cost -= reward;
    return ladder;
  }

  void bid(std::size_t bidder, std::size_t rung, const std::vector<std::size_t>& tasks) {
    const bool is_required = auction_.bidders_[bidder].is_required;
    if (tasks.empty()) return;
    if (rung == ladders_[bidder].size()) {
      if (is_required) state_.has_lost_required = true;
      return;
    }
    std::vector<std::size_t>& waiting =
        state_.bids[{!is_required, ladders_[bidder][rung].cost, state_.running[bidder], bidder, rung}];
    waiting.insert(waiting.end(), tasks.begin(), tasks.end());
  }

  // A task may make others late at a server, but not at its gateway.
  bool accept_bids(std::size_t target) {
    while (state_.count < target) {
      if (state_.bids.empty() || state_.has_lost_required || !auction_.may_go_on()) return false;
      auto cheapest = state_.bids.extract(state_.bids.begin());
      const Bid& offer = cheapest.key();
      std::vector<std::size_t>& tasks = cheapest.mapped();
      const bool is_accepted =
          test_.try_add({&tasks.back(), 1}, ladders_[offer.bidder][offer.rung].cut, Schedulability::Check::kLocal);
      if (is_accepted) {
        tasks.pop_back();
        ++state_.running[offer.bidder];
        ++state_.count;
      }
      bid(offer.bidder, offer.rung + (is_accepted ? 0 : 1), tasks);
    }
    return true;
  }

  CutAuction& auction_;
  Schedulability& test_;
  std::vector<std::vector<Rung>> ladders_;  // by bidder
  State state_;
};

CutAuction::CutAuction(const Fleet& fleet, const Demands& demands, Schedulability& test, std::vector<Bidder> bidders,
                       CancelToken cancel)
    : fleet_(fleet), demands_(demands), test_(test), bidders_(std::move(bidders)), cancel_(std::move(cancel)) {
  std::map<std::size_t, std::size_t> by_gateway;
  for (const Bidder& bidder : bidders_) {
    tasks_.insert(tasks_.end(), bidder.tasks.begin(), bidder.tasks.end());
    if (bidder.is_required) required_ += bidder.tasks.size();
    const std::size_t gateway = demands.cuts(bidder.tasks.front())[bidder.cuts.front()].routes.front().gateway;
    most_per_gateway_ = std::max(most_per_gateway_, by_gateway[gateway] += bidder.tasks.size());
  }
  gateways_ = by_gateway.size();
}

bool CutAuction::admit_more(double work) {
  const auto before = static_cast<std::size_t>(std::ranges::count_if(tasks_, [&](std::size_t task) { return test_.runs(task); }));
  keep(before);
  work_limit_ = test_.work() + static_cast<std::uint64_t>(work);
  const std::vector<Terms> all = all_terms();
  best_terms_ = all.front();
  try_uniform_cuts();
  for (const Terms& terms : all) raise_count(terms);
  if (std::ranges::any_of(bidders_,
                          [&](const Bidder& one) { return demands_.useful_cuts(one.tasks.front()).size() < one.cuts.size(); })) {
    Terms finest = best_terms_;
    finest.has_all_cuts = true;
    raise_count(finest);
  }
  if (best_count_ > before && best_count_ == tasks_.size()) spend_spare_capacity();
  test_.assign(tasks_, best_);
  return best_count_ > before;
}

std::vector<CutAuction::Terms> CutAuction::all_terms() const {
  if (most_per_gateway_ == 1) return {{.local_price = kLocalPrices.front()}};
  std::vector<Terms> all;
  for (const double price : kLocalPrices)
    for (const double sharing : kSharings)
      for (const bool rewards : {true, false})
        if (sharing <= static_cast<double>(most_per_gateway_) &&
            (!rewards || (price == kLocalPrices.front() && bidders_.size() > gateways_)))
          all.push_back({.sharing = sharing, .local_price = price, .rewards_savings = rewards});
  return all;
}

void CutAuction::keep(std::size_t count) {
  best_ = test_.cuts_of(tasks_);
  best_count_ = count;
}

void CutAuction::raise_count(const Terms& terms) {
  if (best_count_ == tasks_.size() || !may_go_on()) return;
  Bidding bidding(*this, terms);
  const std::size_t least = std::max(best_count_ + 1, required_);
  if (!bidding.reach(least)) return;
  keep(least);
  best_terms_ = terms;
  for (std::size_t step = 1 + tasks_.size() / kFirstStepDivisor; best_count_ < tasks_.size() && may_go_on();) {
    step = std::min(step, tasks_.size() - best_count_);
    Bidding::State reached = bidding.state();
    if (bidding.reach(best_count_ + step)) {
      keep(best_count_ + step);
      continue;
    }
    if (step == 1) return;
    step = std::max<std::size_t>(1, step / kStepDivisor);
    bidding.state() = std::move(reached);
    test_.assign(tasks_, best_);
  }
}

// Keeps the last of the arrangements 1 to `last` that passes, if it beats the best plan. REQUIRES: they grow with their number.
void CutAuction::try_arrangements(std::size_t last, const std::function<Schedulability::Cuts(std::size_t)>& arrangement) {
  const auto count_of = [&](std::size_t number) {
    return static_cast<std::size_t>(std::ranges::count_if(arrangement(number), [](const auto& cut) { return cut.has_value(); }));
  };
  const auto passes = [&](std::size_t number) {
    test_.assign(tasks_, Schedulability::Cuts(tasks_.size()));
    if (!may_go_on() || !test_.try_assign(tasks_, arrangement(number))) return false;
    keep(count_of(number));
    return true;
  };
  std::size_t low = 1;
  for (std::size_t high = last + 1; low < high;)
    if (const std::size_t middle = (low + high) / 2; count_of(middle) < std::max(best_count_ + 1, required_))
      low = middle + 1;
    else
      high = middle;
  if (low > last || !passes(low)) return;
  for (std::size_t high = last + 1; high - low > 1;) {
    const std::size_t middle = (low + high) / 2;
    (passes(middle) ? low : high) = middle;
  }
}

// Equal tasks on equal machines: one test for each cut shows whether it beats the best plan so far, so no fixed cut can.
void CutAuction::try_uniform_cuts() {
  const std::size_t first = tasks_.front();
  if (std::ranges::any_of(tasks_, [&](std::size_t task) { return demands_.family(task) != demands_.family(first); })) return;
  std::vector<std::tuple<bool, std::size_t, std::size_t>> turns;  // the last is a position in `tasks_`
  for (const Bidder& bidder : bidders_)
    for (std::size_t n = 0; n < bidder.tasks.size(); ++n) turns.emplace_back(!bidder.is_required, n, turns.size());
  std::ranges::sort(turns);
  // Useful cuts and short runs first, since the first of equal results stays.
  std::vector<std::uint32_t> cuts = bidders_.front().cuts;
  std::erase_if(cuts, [&](std::uint32_t cut) { return !demands_.is_family_cut(first, cut); });
  const auto server_load = [&](std::uint32_t cut) { return demands_.server_load(demands_.cuts(first)[cut]); };
  std::ranges::stable_sort(cuts, {}, [&](std::uint32_t cut) {
    return std::pair(!std::ranges::binary_search(demands_.useful_cuts(first), cut), server_load(cut));
  });
  for (const std::uint32_t cut : cuts)
    try_arrangements(tasks_.size(), [&](std::size_t count) {
      Schedulability::Cuts all(tasks_.size());
      for (std::size_t n = 0; n < count; ++n) all[std::get<2>(turns[n])] = cut;
      return all;
    });
  if (!cuts.empty() && server_load(cuts.front()) == 0 && required_ == 0) try_two_types_of_gateway(cuts.front(), cuts);
}

// Some gateways split more tasks than they could run whole, and the others leave the server alone.
void CutAuction::try_two_types_of_gateway(std::uint32_t local, const std::vector<std::uint32_t>& cuts) {
  const std::vector<std::size_t>& own = bidders_.front().tasks;
  test_.assign(tasks_, Schedulability::Cuts(tasks_.size()));
  std::size_t whole = 0;
  while (whole < own.size() && test_.try_add(own[whole], local)) ++whole;
  for (std::size_t split = whole + 1; whole > 0 && split <= std::min(own.size(), whole + kExtraTasksMax); ++split)
    for (const std::uint32_t cut : cuts)
      try_arrangements(bidders_.size(), [&](std::size_t splitting) {
        Schedulability::Cuts all;
        for (std::size_t b = 0; b < bidders_.size(); ++b) {
          const std::size_t end = all.size() + bidders_[b].tasks.size();
          all.insert(all.end(), b < splitting ? split : whole, b < splitting ? cut : local);
          all.resize(end);
        }
        return all;
      });
}

// An auction leaves every task just in time. If all run, the servers' spare time buys them slack.
void CutAuction::spend_spare_capacity() {
  test_.assign(tasks_, best_);
  const double load_max = std::max(kRelaxedServerLoad, test_.server_load(tasks_));
  for (const double reserve : kReserves) {
    Terms terms = best_terms_;
    terms.reserve = reserve;
    terms.has_all_cuts = false;
    if (!Bidding(*this, terms).reach(tasks_.size()) || test_.server_load(tasks_) > load_max) return;
    keep(tasks_.size());
  }
}

}  // namespace tideline::fleet
