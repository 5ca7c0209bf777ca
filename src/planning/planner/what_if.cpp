#include "planning/planner/what_if.h"

#include <algorithm>
#include <cmath>
#include <functional>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "planning/planner/route_candidates.h"
#include "planning/planner/search/walk_problem.h"

namespace tideline {

// What is internal has names of its own, as sources of a folder are compiled as one.
namespace what_if {
namespace {

// A plan at one value of the parameter. Values are the objective's as a cost: less is better.
struct Option {
  double value = 0;
  bool is_of_kind = false;                 // of the candidate's kind
  std::function<double(double)> value_at;  // this plan's with the parameter at another value
};
using Plans = std::function<Result<std::optional<Option>>(double value)>;  // nothing: no plan is possible

struct Search {
  Parameter parameter;
  double from = 0;     // where the candidate does not win
  double towards = 0;  // how far to look
  bool is_linear = true;
  Plans best;     // the chosen plan
  Plans of_kind;  // the best of the candidate's kind; for linear ones alone
  // The parameter is nothing to the candidate: it wins at the far end, where the others are worst off, or nowhere.
  bool is_aside = false;
  // Whether the candidate wins against every plan there is, where `best` looks at a part of them. Absent: `best` looks at all.
  std::function<Result<bool>(double value)> wins_of_all = {};
};

// Values this near to each other are the same.
constexpr double kTie = 1e-9;
// How far beside a threshold it is tried, as a share.
constexpr double kBeside = 1e-6;
// Newton ends after as many steps as plans take over; this many would be a defect of rounding.
constexpr int kNewtonSteps = 200;
constexpr int kGridPoints = 24;
constexpr int kBisections = 40;

bool is_same(double left, double right) { return std::abs(left - right) <= kTie * std::max(std::abs(left), std::abs(right)); }

struct Straight {
  double at = 0;
  double value = 0;
  double slope = 0;
  double operator()(double u) const { return value + slope * (u - at); }
};

class Finder {
 public:
  explicit Finder(const Search& search) : search_(search), end_(coordinate_of(search.parameter, search.towards)) {}

  Result<std::optional<double>> run() {
    std::optional<double> last;
    while (true) {
      TIDELINE_TRY(const std::optional<double> found, search_.is_linear ? by_lines() : by_grid());
      if (!found || found == last) return std::optional<double>();
      // Both sides are planned again: what is not seen is not said.
      TIDELINE_TRY(const bool beyond, wins(beside(*found, true)));
      TIDELINE_TRY(const bool before, wins(beside(*found, false)));
      if (!beyond || before) return std::optional<double>();
      TIDELINE_TRY(const bool wins_of_all, wins_of_all_at(beside(*found, true)));
      if (wins_of_all) return found;
      last = found;  // `best` may know the better plan from here on, and then the threshold is another
    }
  }

  Result<bool> wins_of_all_at(double value) const {
    return search_.wins_of_all ? search_.wins_of_all(value) : Result<bool>(true);
  }

  // A value beside the threshold, towards the winning side or away from it.
  double beside(double threshold, bool winning) const { return threshold * (1 + (winning == is_rising() ? kBeside : -kBeside)); }
  bool is_rising() const { return search_.towards > search_.from; }

  Result<bool> wins(double value) const {
    TIDELINE_TRY(const std::optional<Option> best, search_.best(value));
    return best && best->is_of_kind;
  }

 private:
  using Threshold = Result<std::optional<double>>;

  // A plan's line through what it costs at u; the other point is far enough away for its slope to be exact.
  Straight line(const Option& option, double u) const {
    const double other = u == end_ ? coordinate_of(search_.parameter, search_.from) : end_;
    return {u, option.value, (option.value_at(value_at(search_.parameter, other)) - option.value) / (other - u)};
  }

  Threshold by_lines() const {
    double at = coordinate_of(search_.parameter, search_.from);
    TIDELINE_TRY(const std::optional<Option> last, search_.of_kind(search_.towards));
    if (!last) return std::optional<double>();
    TIDELINE_TRY(std::optional<Option> best, search_.best(search_.from));
    for (int step = 0; step < kNewtonSteps; ++step) {
      if (!best || best->is_of_kind) return std::optional<double>();
      const Straight rival = line(*best, at);
      TIDELINE_TRY(const std::optional<double> meets, meeting(rival, at, *last));
      if (!meets) return std::optional<double>();
      const double value = value_at(search_.parameter, *meets);
      TIDELINE_TRY(best, search_.best(value));
      TIDELINE_TRY(const std::optional<Option> kind, search_.of_kind(value));
      if (!best || !kind) return std::optional<double>();
      if (best->is_of_kind || kind->value <= best->value || is_same(kind->value, best->value)) return std::optional(value);
      at = *meets;
    }
    return std::optional<double>();
  }

  // Where the best of the kind, which is concave, first comes down to the rival's line on the way from `at` to the end. From the
  // far end back: the line of the best of the kind is never below the kind's value, so every crossing is still beyond the first.
  Threshold meeting(const Straight& rival, double at, const Option& last) const {
    double u = end_;
    Option kind = last;
    if (kind.value > rival(u) && !is_same(kind.value, rival(u))) return std::optional<double>();
    for (int step = 0; step < kNewtonSteps; ++step) {
      const Straight own = line(kind, u);
      const double fall = rival.slope - own.slope;
      if (fall == 0) return std::optional(u);
      const double next = u + (own.value - rival(u)) / fall;
      const bool is_between = (next - at) * (end_ - at) > 0 && std::abs(next - at) <= std::abs(u - at);
      if (!is_between || is_same(next, u)) return std::optional(u);
      TIDELINE_TRY(const std::optional<Option> found, search_.of_kind(value_at(search_.parameter, next)));
      if (!found) return std::optional<double>();
      u = next;
      kind = *found;
      if (kind.value >= rival(u) || is_same(kind.value, rival(u))) return std::optional(u);
    }
    return std::optional(u);
  }

  // Evenly in the logarithm of the coordinate.
  double grid(int point) const {
    const double from = std::log(coordinate_of(search_.parameter, search_.from));
    const double to = std::log(end_);
    if (point == kGridPoints) return search_.towards;
    return value_at(search_.parameter, std::exp(from + (to - from) * point / kGridPoints));
  }

  Threshold by_grid() const {
    double lost = search_.from;
    if (search_.is_aside) {
      TIDELINE_TRY(const bool won, wins(search_.towards));
      if (!won) return std::optional<double>();
    }
    for (int point = 1; point <= kGridPoints; ++point) {
      const double value = grid(point);
      TIDELINE_TRY(const bool won, wins(value));
      if (won) return narrowed(lost, value);
      lost = value;
    }
    return std::optional<double>();
  }

  Threshold narrowed(double lost, double won) const {
    for (int i = 0; i < kBisections && std::abs(won - lost) > 0.2 * kBeside * std::abs(won); ++i) {
      const double middle = (lost + won) / 2;
      TIDELINE_TRY(const bool is_won, wins(middle));
      (is_won ? won : lost) = middle;
    }
    return std::optional(won);
  }

  const Search& search_;
  const double end_;
};

// With so many digits, away from what it is now.
double rounded(double value, int digits, bool up) {
  const double unit = std::pow(10.0, std::floor(std::log10(std::abs(value))) - digits + 1);
  return (up ? std::ceil(value / unit - 1e-6) : std::floor(value / unit + 1e-6)) * unit;
}

bool is_slowdown(const Parameter& parameter) { return parameter.kind == Parameter::Kind::kSlowdown; }

// Near the threshold on its winning side with two or three digits that still win, in the units that people see; nothing when
// three are too few.
Result<std::optional<double>> rounded_win(const Search& search, double threshold) {
  const Finder finder(search);
  // Of a node people see how many times slower or faster it is.
  const double factor = is_slowdown(search.parameter) ? 1 / search.from : unit_factor(search.parameter);
  const bool is_faster = is_slowdown(search.parameter) && !finder.is_rising();
  for (const int digits : {2, 3}) {
    const double shown = is_faster ? 1 / rounded(1 / (threshold * factor), digits, true) / factor
                                   : rounded(threshold * factor, digits, finder.is_rising()) / factor;
    if (!(shown > 0)) continue;
    TIDELINE_TRY(const bool won, finder.wins(shown));
    if (!won) continue;
    TIDELINE_TRY(const bool wins_of_all, finder.wins_of_all_at(shown));
    if (wins_of_all) return std::optional(shown);
  }
  return std::optional<double>();
}

// In words, with the value that people see.
std::string in_words(const SiteNames& names, const WouldWin& change, double shown, bool is_rounded) {
  const Parameter& parameter = change.parameter;
  const std::string value = (is_rounded ? "" : change.at_least ? "just over " : "just under ") + format_value(parameter, shown);
  const std::string instead = change.now ? " instead of " + format_value(parameter, *change.now) : "";
  switch (parameter.kind) {
    case Parameter::Kind::kBandwidth:
    case Parameter::Kind::kRtt: {
      const auto& [from, to] = names.links[*parameter.index];
      return fmt::format("a link of {}{} from {} to {}", value, instead, names.nodes[from], names.nodes[to]);
    }
    case Parameter::Kind::kSlowdown: {
      const double factor = change.at_least ? shown / *change.now : *change.now / shown;
      return fmt::format("{} {:.3g} times as {}", names.nodes[*parameter.index], factor, change.at_least ? "slow" : "fast");
    }
    case Parameter::Kind::kLoad: return fmt::format("a load of {}{} on {}", value, instead, names.nodes[*parameter.index]);
    case Parameter::Kind::kLimit: break;
  }
  if (parameter.limit == Objective::kLatency) return fmt::format("a deadline of {}{}", value, instead);
  return fmt::format("a limit of {}{} on {}", value, instead, to_string(parameter.limit));
}

// What a plan uses: links, and nodes that compute.
struct Uses {
  std::vector<std::uint32_t> links;
  std::vector<std::uint32_t> nodes;
};
Uses uses_of(const SiteNames& names, const Candidate& plan) {
  Uses uses;
  if (plan.walk) {
    const TableWalk& walk = plan.walk->walk;
    uses = {walk.links, walk.devices};
    if (walk.head_at) uses.nodes.push_back(walk.route[*walk.head_at]);
    return uses;
  }
  for (const HopEstimate& hop : plan.estimate.hops) uses.links.push_back(hop.link);
  for (const PlanSegment& segment : plan.plan.segments)
    uses.nodes.push_back(
        static_cast<std::uint32_t>(std::find(names.nodes.begin(), names.nodes.end(), segment.node) - names.nodes.begin()));
  return uses;
}

std::vector<std::uint32_t> both(std::vector<std::uint32_t> left, const std::vector<std::uint32_t>& right) {
  left.insert(left.end(), right.begin(), right.end());
  std::sort(left.begin(), left.end());
  left.erase(std::unique(left.begin(), left.end()), left.end());
  return left;
}

bool is_of_the_kind(const Candidate& candidate, const Candidate& found) {
  const Plan& plan = found.plan;
  const bool same_end = plan.exit == candidate.plan.exit && plan.variant == candidate.plan.variant;
  switch (candidate.kind) {
    case Candidate::Kind::kNative:
      return same_end && plan.segments.size() == 1 && plan.segments[0].node == candidate.plan.segments[0].node;
    case Candidate::Kind::kCut: return same_end && cuts_network(candidate, plan);
    case Candidate::Kind::kExit: return same_end;
    // A plan that stays on the source goes no way at all.
    case Candidate::Kind::kRoute: return plan.route.size() > 1 && goes_along(plan.route, candidate.via);
    case Candidate::Kind::kSplit:
    case Candidate::Kind::kGiven:
    case Candidate::Kind::kPair: return plan.segments.size() > 1 && (same_end || found.walk);
  }
  return false;
}

class Run {
 public:
  Run(Scenarios& scenarios, const Candidate& chosen) : scenarios_(scenarios), chosen_(chosen) {}

  Result<WhatIf> all(const std::vector<Candidate>& list) {
    WhatIf result;
    const Uses ours = uses_of(scenarios_.names, chosen_);
    const Question& question = scenarios_.question;
    for (const Candidate& candidate : list) {
      std::vector<WouldWin>& changes = result.changes.emplace_back();
      if (is_of_the_kind(candidate, chosen_) || !candidate.estimate.infeasible.empty()) continue;
      const Uses theirs = uses_of(scenarios_.names, candidate);
      for (const std::uint32_t link : both(theirs.links, ours.links))
        TIDELINE_CHECK_OK(both_ways(candidate, {.kind = Parameter::Kind::kBandwidth, .index = link}, changes));
      for (const std::uint32_t node : both(theirs.nodes, ours.nodes))
        TIDELINE_CHECK_OK(both_ways(candidate, {.kind = Parameter::Kind::kSlowdown, .index = node}, changes));
      for (const Objective objective : kObjectives)
        if (question.limits.of(objective) || (objective == Objective::kLatency && question.objective != Objective::kLatency))
          TIDELINE_CHECK_OK(both_ways(candidate, {.kind = Parameter::Kind::kLimit, .limit = objective}, changes));
      std::stable_sort(changes.begin(), changes.end(),
                       [this](const WouldWin& left, const WouldWin& right) { return size_of(left) < size_of(right); });
    }
    result.is_complete = !is_exhausted_;
    return result;
  }

 private:
  // How far it is from what is now, for sorting.
  double size_of(const WouldWin& change) const {
    const double now = change.now.value_or(chosen_.values.limited(Objective::kLatency));
    const double size = std::abs(std::log(coordinate_of(change.parameter, change.needed) / coordinate_of(change.parameter, now)));
    return std::round(size * 1e6);  // a node's factor and its load are the same change
  }

  Status both_ways(const Candidate& candidate, const Parameter& parameter, std::vector<WouldWin>& list) {
    const std::optional<double> now = scenarios_.now(parameter);
    // A deadline that nobody has set is as good as one of what the chosen plan takes.
    const double from = now.value_or(chosen_.values.limited(Objective::kLatency) * (1 + 10 * kBeside));
    if (!(from > 0) || !std::isfinite(from)) return {};
    const bool may_rise = now.has_value();
    double highest = from * kWhatIfFactorMax;
    if (parameter.kind == Parameter::Kind::kLimit && parameter.limit == Objective::kAccuracy) highest = 1;
    if (may_rise && highest > from) TIDELINE_CHECK_OK(one_way(candidate, parameter, now, from, highest, list));
    return one_way(candidate, parameter, now, from, from / kWhatIfFactorMax, list);
  }

  // Nothing where another plan would take too long, and where there is none: a question that the planner does not take, such as a
  // deadline for a graph of ops, changes nothing.
  template <typename Find>
  Result<std::optional<Option>> counted(const Candidate& candidate, const Parameter& parameter, const Find& find) {
    if (plans_ >= scenarios_.plans_max) {
      is_exhausted_ = true;
      return std::optional<Option>();
    }
    ++plans_;
    const Result<std::optional<Candidate>> found = find();
    if (!found) {
      const ErrorCode code = found.error().code;
      is_exhausted_ = is_exhausted_ || code == ErrorCode::kOverloaded;
      if (code != ErrorCode::kOverloaded && code != ErrorCode::kInfeasible && code != ErrorCode::kUnsupported)
        return found.error();
    }
    if (!found || !*found || !(*found)->ruled_out.empty()) return std::optional<Option>();
    const Objective objective = scenarios_.question.objective;
    return std::optional(Option{cost_of(objective, (*found)->values), is_of_the_kind(candidate, **found),
                                [this, plan = **found, parameter, objective](double value) {
                                  const auto there = scenarios_.cost({{parameter, value}}, plan);
                                  return there ? cost_of(objective, *there) : kEndless;
                                }});
  }

  Status one_way(const Candidate& candidate, const Parameter& parameter, std::optional<double> now, double from, double towards,
                 std::vector<WouldWin>& list) {
    const Question asked = scenarios_.question;
    const auto against = [&, this](double value, const Question& question) {
      return counted(candidate, parameter, [&]() -> Result<std::optional<Candidate>> {
        auto found = scenarios_.best_against(candidate, {{parameter, value}}, question);
        if (found) return std::optional(std::move(*found));
        const bool is_of_all = question.no_return != asked.no_return;
        if (is_of_all && !candidate.walk && found.error().code == ErrorCode::kUnsupported)
          return Error{ErrorCode::kOverloaded, "too many routes"};
        return std::move(found).error();
      });
    };
    Search search{
        .parameter = parameter,
        .from = from,
        .towards = towards,
        .is_linear = is_straight(asked) && parameter.kind != Parameter::Kind::kLimit,
        .best = [&](double value) { return against(value, asked); },
        .of_kind =
            [&, this](double value) {
              return counted(candidate, parameter, [&] { return scenarios_.like({{parameter, value}}, asked, candidate); });
            },
        .is_aside = candidate.walk && candidate.kind == Candidate::Kind::kNative && is_aside(candidate, parameter)};
    // Of all plans, those too that visit a node twice.
    if (asked.no_return && asked.asks_for(Objective::kPeriod))
      search.wins_of_all = [&](double value) -> Result<bool> {
        Question all = asked;
        all.no_return = false;
        TIDELINE_TRY(const std::optional<Option> best, against(value, all));
        return best && best->is_of_kind;
      };
    TIDELINE_TRY(const std::optional<double> needed, Finder(search).run());
    if (!needed) return {};
    WouldWin change{.parameter = parameter,
                    .now = now,
                    .needed = *needed,
                    .at_least = towards > from,
                    .is_exact = search.is_linear,
                    .name = to_string(parameter, scenarios_.names)};
    TIDELINE_TRY(const std::optional<double> shown, rounded_win(search, *needed));
    change.text = in_words(scenarios_.names, change, shown.value_or(*needed), shown.has_value());
    list.push_back(change);
    if (is_slowdown(parameter)) add_load(change, shown.value_or(*needed), list);
    return {};
  }

  bool is_aside(const Candidate& candidate, const Parameter& parameter) const {
    const Uses uses = uses_of(scenarios_.names, candidate);
    const bool is_link = parameter.kind == Parameter::Kind::kBandwidth;
    const std::vector<std::uint32_t>& used = is_link ? uses.links : uses.nodes;
    return (is_link || is_slowdown(parameter)) && std::find(used.begin(), used.end(), *parameter.index) == used.end();
  }

  // What a node's factor is as other work on it: now / (1 - load) becomes needed / (1 - load).
  void add_load(const WouldWin& slower, double shown, std::vector<WouldWin>& list) const {
    const std::uint32_t node = *slower.parameter.index;
    const double load = node < scenarios_.loads.size() ? scenarios_.loads[node] : 0;
    const auto as_load = [&](double slowdown) { return 1 - (1 - load) * *slower.now / slowdown; };
    const double needed = as_load(slower.needed);
    if (!(needed >= 0 && needed <= limits::kLoadMax)) return;
    WouldWin change = slower;
    change.parameter.kind = Parameter::Kind::kLoad;
    change.now = load;
    change.needed = needed;
    change.name = to_string(change.parameter, scenarios_.names);
    // Up to what people see of the other; in whole hundredths where that is enough.
    const double limit = std::clamp(as_load(shown), 0.0, limits::kLoadMax);
    const double hundredths = rounded(needed, needed < 0.1 ? 1 : 2, change.at_least);
    const bool is_within =
        change.at_least ? hundredths <= limit && hundredths > needed : hundredths >= limit && hundredths < needed;
    change.text = in_words(scenarios_.names, change, is_within ? hundredths : needed, is_within);
    list.push_back(std::move(change));
  }

  Scenarios& scenarios_;
  const Candidate& chosen_;
  std::size_t plans_ = 0;
  bool is_exhausted_ = false;
};

}  // namespace
}  // namespace what_if

Question beside(Question question, const Plan& answer) {
  if (answer.route.empty()) return question;
  std::vector<std::string> visited(answer.route.begin(), answer.route.begin() + answer.segments.back().at + 1);
  std::sort(visited.begin(), visited.end());
  question.no_return = std::adjacent_find(visited.begin(), visited.end()) == visited.end();
  return question;
}

Result<WhatIf> would_win(Scenarios& scenarios, const Candidate& chosen, const std::vector<Candidate>& list) {
  scenarios.question = beside(scenarios.question, chosen.plan);
  scenarios.known = {chosen};
  return what_if::Run(scenarios, chosen).all(list);
}

Result<WhatIf> would_win(const PlanRequest& idle, const std::vector<double>& loads, const PlanResult& chosen,
                         const std::vector<Candidate>& list) {
  return would_win(*scenarios_of(idle, loads), {.plan = chosen.plan, .estimate = chosen.estimate, .values = chosen.values}, list);
}

Result<WhatIf> would_win(const Table& idle, const std::vector<double>& loads, const Question& question, const WalkPlan& chosen,
                         const std::vector<WalkCandidate>& list, const CancelToken& cancel) {
  std::vector<Candidate> candidates;
  for (const WalkCandidate& one : list) candidates.push_back(candidate_of(idle, one));
  return would_win(*scenarios_of(idle, loads, question, cancel), candidate_of(idle, Candidate::Kind::kGiven, chosen), candidates);
}

Result<WhatIf> would_win(const Table& idle, const TablePlan& chosen, const std::vector<TablePlan>& list) {
  std::vector<Candidate> candidates;
  for (std::uint32_t i = 0; i < list.size(); ++i)
    candidates.push_back(
        candidate_of(idle, i < idle.device_count() ? Candidate::Kind::kNative : Candidate::Kind::kSplit, list[i]));
  const std::vector<double> loads;
  return would_win(*scenarios_of(idle, loads, {}, {}), candidate_of(idle, Candidate::Kind::kGiven, chosen), candidates);
}

}  // namespace tideline
