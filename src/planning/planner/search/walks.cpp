#include "planning/planner/search/walks.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "planning/planner/search/fewer_codecs.h"
#include "planning/planner/search/pipeline.h"

namespace tideline {
namespace {

// How near the search for the least period closes in before it asks for anything better at all: periods are sums of few numbers,
// so there is seldom another.
constexpr double kPeriodGap = 1e-3;

// In the search's units, with half the tolerance of keeps(), so that the judge, who adds up in another order, agrees.
void set_limits(const WalkProblem& problem, const Question& question, LabelQuestion& labels) {
  const auto loose = [](double limit) { return limit + kSameValue / 2 * std::abs(limit); };
  if (const auto limit = question.limits.of(Objective::kLatency))
    labels.limits[problem.mean.underway.empty() ? kTime : kLongest] = loose(*limit);
  if (const auto limit = question.limits.of(Objective::kEnergy)) labels.limits[kEnergy] = loose(*limit * 1e3);
  if (const auto limit = question.limits.of(Objective::kUpload)) labels.limits[kUpload] = loose(*limit);
  if (const auto limit = question.limits.of(Objective::kAccuracy))
    labels.limits[kLoss] = (problem.accuracy - *limit + kSameValue) / kLossUnit;
  if (question.tolerance && !problem.codes.empty()) labels.limits[kError] = loose(*question.tolerance);
  if (const auto limit = question.limits.of(Objective::kPeriod)) labels.period = loose(*limit);
  labels.no_return = question.no_return && question.asks_for(Objective::kPeriod) && problem.devices <= 64;
}

std::string what_to_drop(const Question& question) {
  std::vector<std::string> heavy;
  if (question.limits.memory) heavy.emplace_back("--limit memory");
  if (question.limits.of(Objective::kPeriod)) heavy.emplace_back("--limit period");
  const auto& pareto = question.pareto;
  if (std::find(pareto.begin(), pareto.end(), Objective::kPeriod) != pareto.end()) heavy.emplace_back("period in --pareto");
  if (heavy.empty() && pareto.size() > 2) heavy.emplace_back("one quantity of --pareto");
  if (heavy.empty()) {
    for (const Objective objective : kObjectives)
      if (question.limits.of(objective)) heavy.push_back(fmt::format("--limit {}", to_string(objective)));
  }
  return heavy.empty() ? "some devices, links or codecs" : fmt::format("{}", fmt::join(heavy, " or "));
}

Error too_many(const Question& question) {
  return Error{ErrorCode::kUnsupported,
               fmt::format("an exact search needs too many combinations: drop {}", what_to_drop(question))};
}

constexpr const char* kNoReturn =
    "among the routes that visit no device twice before the result returns: there are too many routes to search all";

void narrow(const WalkProblem& problem, LabelQuestion& labels) {
  const std::size_t width = problem.devices + problem.ways + 2;
  labels.labels_max = limits::kAllWalksNumbersMax / width;
  labels.comparisons_max = limits::kAllWalksComparedMax / width;
}

// Over the walks that visit no device twice.
Result<FoundWalks> search_narrowed(const WalkProblem& problem, const LabelQuestion& labels, const CancelToken& cancel) {
  if (labels.minimise == std::vector<std::size_t>{kTime} && is_pipeline(problem, labels)) {
    auto shortest = shortest_pipeline(problem, *labels.period);
    if (shortest) return FoundWalks{{std::move(*shortest)}, kNoReturn};
    if (shortest.error().code != ErrorCode::kUnsupported) return shortest.error();
  }
  TIDELINE_TRY(std::vector<FoundWalk> walks, search_labels(problem, labels, cancel));
  return FoundWalks{std::move(walks), kNoReturn};
}

constexpr const char* kSomeReturn =
    "among the first routes found that visit a device twice: no other route meets the limits, and there are too many to search "
    "all";

// Where every walk within the limits visits a device twice, and all of those are too many to compare. Decisions "is there one
// within these limits?" need fewer labels: they halve what lies between the best that is known and what cannot be, for each
// quantity alone. Exact for one quantity when the last decision is a no; the note says so otherwise.
Result<FoundWalks> search_returning(const WalkProblem& problem, LabelQuestion labels, const CancelToken& cancel) {
  const std::vector<std::size_t> goals = std::exchange(labels.minimise, {});
  labels.no_return = false;
  narrow(problem, labels);
  TIDELINE_TRY(const std::vector<FoundWalk> any, search_labels(problem, labels, cancel));
  FoundWalks found{{}, goals.size() == 1 ? "" : kSomeReturn};
  for (const std::size_t goal : goals) {
    FoundWalk best = any[0];
    double low = 0;
    while (best.sums[goal] > 0) {
      const bool is_last = best.sums[goal] - low <= best.sums[goal] * kPeriodGap;
      const double within = (is_last ? best.sums[goal] : (low + best.sums[goal]) / 2) * kJustBelow;
      LabelQuestion less = labels;
      less.limits[goal] = std::min(within, less.limits[goal].value_or(within));
      const auto better = search_labels(problem, less, cancel);
      if (!better && better.error().code == ErrorCode::kCancelled) return better.error();
      const bool is_undecided = !better && better.error().code == ErrorCode::kUnsupported;
      if (is_undecided) found.note = kSomeReturn;
      if (better)
        best = (*better)[0];
      else if (is_last || is_undecided)
        break;
      else
        low = within;
    }
    found.walks.push_back(std::move(best));
  }
  if (goals.empty()) found.walks = any;
  return found;
}

// A search with loads: over all walks where these are few enough, else over those that visit no device twice.
Result<FoundWalks> search_loads(const WalkProblem& problem, LabelQuestion labels, const CancelToken& cancel) {
  // A model that fills several devices can be dealt out to them in too many ways, if walks may return.
  if (!labels.period && !labels.no_return && !problem.memory.empty()) {
    LabelQuestion bounded = labels;
    bounded.comparisons_max = std::min(labels.comparisons_max, limits::kAllWalksComparedMax);
    auto all = search_labels(problem, bounded, cancel);
    if (all) return FoundWalks{std::move(*all), ""};
    if (all.error().code != ErrorCode::kUnsupported) return all.error();
    bounded = labels;
    bounded.no_return = true;
    auto forward = search_labels(problem, bounded, cancel);
    if (forward) return FoundWalks{std::move(*forward), kNoReturn};
    return forward.error().code == ErrorCode::kInfeasible ? search_returning(problem, labels, cancel) : forward.error();
  }
  if (!labels.period) {
    TIDELINE_TRY(std::vector<FoundWalk> walks, search_labels(problem, labels, cancel));
    return FoundWalks{std::move(walks), ""};
  }
  if (labels.no_return) return search_narrowed(problem, labels, cancel);
  LabelQuestion first = labels;
  narrow(problem, first);
  auto all = search_labels(problem, first, cancel);
  if (all) return FoundWalks{std::move(*all), ""};
  if (all.error().code != ErrorCode::kUnsupported) return all.error();
  labels.no_return = true;
  auto narrowed = search_narrowed(problem, labels, cancel);
  if (!narrowed && narrowed.error().code == ErrorCode::kInfeasible) return search_returning(problem, labels, cancel);
  return narrowed;
}

// Closes in on the least period of the walks that `labels` lets through, from a walk that is known. The search's own tolerance is
// taken off each goal; at the end, only just below the best there is none.
Status close_in(const WalkProblem& problem, LabelQuestion labels, FoundWalk& best, const CancelToken& cancel) {
  labels.minimise = {};
  double low = 0;
  while (best.period > 0) {
    const bool is_last = best.period - low <= best.period * kPeriodGap;
    const double goal = is_last ? best.period : (low + best.period) / 2;
    labels.period = goal * kJustBelow;
    const auto better = search_labels(problem, labels, cancel);
    if (!better && better.error().code != ErrorCode::kInfeasible) return better.error();
    if (better)
      best = (*better)[0];
    else if (is_last)
      return {};
    else
      low = goal;
  }
  return {};
}

// The least period, and of the walks that have it the one that the tie rule prefers. Any walk gives an upper bound; then
// decisions "is there one with at most this?" close in - first over the walks that visit no device twice, which are few, then
// over all - and the last search takes the shortest walk within the best.
Result<FoundWalks> least_period(const WalkProblem& problem, LabelQuestion labels, const CancelToken& cancel) {
  const std::optional<double> limit = labels.period;
  std::optional<FoundWalk> pipeline;
  if (!limit && is_pipeline(problem, labels)) {
    auto found = least_period_pipeline(problem, cancel);
    if (!found && found.error().code != ErrorCode::kUnsupported) return found.error();
    if (found) pipeline = std::move(*found);
  }
  const bool may_return = !labels.no_return;
  if (pipeline && (!may_return || is_unbeatable(problem, *pipeline))) return FoundWalks{{std::move(*pipeline)}, ""};
  FoundWalk best;
  Status narrowed;
  if (pipeline) {
    best = *pipeline;
    labels.no_return = true;
  } else {
    LabelQuestion any = labels;
    any.minimise = {};
    TIDELINE_TRY(FoundWalks start, search_loads(problem, any, cancel));
    best = start.walks[0];
    // The shortest walk is often close.
    LabelQuestion shortest = labels;
    shortest.period = std::nullopt;
    shortest.minimise = {kTime};
    if (const auto walk = search_labels(problem, shortest, cancel); walk && (*walk)[0].period < best.period) best = (*walk)[0];
    labels.no_return = true;
    narrowed = close_in(problem, labels, best, cancel);
    if (!narrowed && narrowed.error().code != ErrorCode::kUnsupported) return narrowed.error();
  }
  LabelQuestion all = labels;
  all.no_return = false;
  narrow(problem, all);
  const Status wide = may_return ? close_in(problem, all, best, cancel) : Error{ErrorCode::kUnsupported, ""};
  if (!wide && wide.error().code != ErrorCode::kUnsupported) return wide.error();
  if (!wide && !narrowed) return narrowed.error();
  if (!wide && pipeline && best.period == pipeline->period) return FoundWalks{{*pipeline}, kNoReturn};
  labels.no_return = !may_return;
  labels.minimise = {kTime};
  labels.period = best.period * (1 + kSameValue);
  if (limit) labels.period = std::min(*labels.period, *limit);
  auto found = search_loads(problem, labels, cancel);
  if (!found && found.error().code == ErrorCode::kCancelled) return found.error();
  // A walk that comes back was found on the way, and no search that is small enough finds it again.
  if (!found) found = FoundWalks{{best}, kNoReturn};
  if (!wide) found->note = kNoReturn;
  return found;
}

// All trade-offs with the period: those of the other quantities within a limit on it, again and again with the limit just below
// the largest period that was found. Whatever is best at some period is among them.
Result<FoundWalks> front_with_period(const WalkProblem& problem, LabelQuestion labels, const CancelToken& cancel) {
  FoundWalks front;
  const bool may_return = !labels.no_return;
  while (true) {
    auto found = search_loads(problem, labels, cancel);
    if (!found && found.error().code == ErrorCode::kInfeasible && may_return && labels.no_return)
      found = search_returning(problem, labels, cancel);
    if (!found && found.error().code == ErrorCode::kInfeasible && !front.walks.empty()) return front;
    if (!found && found.error().code == ErrorCode::kUnsupported && !front.walks.empty()) {
      front.note = kNoReturn;
      return front;
    }
    if (!found) return found.error();
    double largest = 0;
    for (const FoundWalk& walk : found->walks) largest = std::max(largest, walk.period);
    front.walks.insert(front.walks.end(), found->walks.begin(), found->walks.end());
    if (!found->note.empty()) front.note = found->note;
    labels.no_return = !front.note.empty();
    if (largest == 0) return front;
    labels.period = largest * kJustBelow;
  }
}

bool is_worse_or_same(const Question& question, const Values& left, const Values& right) {
  return std::all_of(question.pareto.begin(), question.pareto.end(), [&](Objective objective) {
    return cost_of(objective, left) >= cost_of(objective, right) - kSameValue * std::abs(right.of(objective));
  });
}

Result<FoundWalks> with_sentences(const Question& question, Result<FoundWalks> found) {
  if (!found && found.error().code == ErrorCode::kUnsupported) return too_many(question);
  if (!found && found.error().code == ErrorCode::kInfeasible) return nothing_keeps_the_limits();
  return found;
}

bool takes_two_devices(const WalkProblem& problem, const Steps& steps) {
  std::optional<std::uint32_t> first;
  std::uint32_t at = problem.start;
  std::size_t done = 0;
  for (const std::uint32_t step : steps) {
    const bool is_head = step != kComputes && (step & kLeaves) != 0 && problem.leaves[step & ~kLeaves].has_head();
    if (step != kComputes && !is_head) {
      if ((step & kLeaves) == 0) at = problem.hops[step].to;
      continue;
    }
    if (!is_head && problem.is_keeping(done++)) break;
    at = problem.stations[at].runs;
    if (first.value_or(problem.stations[at].device) != problem.stations[at].device) return true;
    first = problem.stations[at].device;
  }
  return false;
}

bool is_near(double left, double right) { return std::abs(left - right) <= 1e-9 * (1 + std::abs(left)); }

constexpr const char* kFewerCodecs = "found by a search with fewer codecs: there are too many routes to search all";

// Where the search was cut short, what it finds with fewer codecs follows its own walks.
Result<FoundWalks> search_monotone(const WalkProblem& problem, const LabelQuestion& labels, const WalkSearch& search) {
  TIDELINE_TRY(FoundWalks found, search(problem));
  if (found.note.empty() || labels.no_return) return found;
  TIDELINE_TRY(const std::vector<FoundWalk> simpler, walks_with_fewer_codecs(problem, search));
  found.walks.insert(found.walks.end(), simpler.begin(), simpler.end());
  return found;
}

}  // namespace

Result<FoundWalks> best_walk(const WalkProblem& problem, const Question& question, const CancelToken& cancel) {
  LabelQuestion labels;
  set_limits(problem, question, labels);
  const std::optional<std::size_t> amount = amount_of(question.objective);
  if (amount) labels.minimise = {*amount};
  const auto search = [&](const WalkProblem& walks) { return (amount ? search_loads : least_period)(walks, labels, cancel); };
  TIDELINE_TRY(FoundWalks found, with_sentences(question, search_monotone(problem, labels, search)));
  const auto value = [&](const FoundWalk& walk) { return amount ? walk.sums[*amount] : walk.period; };
  for (std::size_t i = 1; i < found.walks.size(); ++i) {
    if (value(found.walks[i]) >= value(found.walks[0]) * (1 - kSameValue)) continue;
    found.walks[0] = found.walks[i];
    found.note = kFewerCodecs;
  }
  found.walks.resize(1);
  return found;
}

Result<std::optional<FoundWalk>> any_walk_within(const WalkProblem& problem, const Question& question, double period_ms,
                                                 const CancelToken& cancel) {
  LabelQuestion labels{.no_return = question.no_return && problem.devices <= 64};
  if (labels.no_return && is_pipeline(problem, labels)) {
    auto found = pipeline_within(problem, period_ms);
    if (found) return std::optional(std::move(*found));
    if (found.error().code == ErrorCode::kInfeasible) return std::optional<FoundWalk>();
  }
  labels.period = period_ms;
  const auto found = search_loads(problem, labels, cancel);
  if (found) return std::optional(found->walks[0]);
  if (found.error().code == ErrorCode::kInfeasible) return std::optional<FoundWalk>();
  return with_sentences(question, found).error();
}

Result<FoundWalks> best_split_walk(const WalkProblem& problem, const Question& question, const CancelToken& cancel) {
  const auto amount = amount_of(question.objective);
  if (!amount) {
    TIDELINE_TRY(FoundWalks best, best_walk(problem, question, cancel));
    if (takes_two_devices(problem, best.walks[0].steps)) return best;
    return Error{ErrorCode::kUnsupported, "the best split for the period is known only where it is the best of all"};
  }
  LabelQuestion labels{.minimise = {*amount}};
  set_limits(problem, question, labels);
  labels.two_devices = true;
  // A candidate beside the answer may take about as long as the answer.
  labels.labels_max = limits::kSplitLabelsMax;
  labels.comparisons_max = 100 * limits::kSplitLabelsMax;
  return with_sentences({}, search_loads(problem, labels, cancel));
}

Result<FoundWalks> tradeoff_walks(const WalkProblem& problem, const Question& question, const CancelToken& cancel) {
  LabelQuestion labels;
  set_limits(problem, question, labels);
  for (const Objective objective : question.pareto)
    if (const auto amount = amount_of(objective)) labels.minimise.push_back(*amount);
  const bool has_period = labels.minimise.size() < question.pareto.size();
  const auto search = [&](const WalkProblem& walks) {
    return (has_period ? front_with_period : search_loads)(walks, labels, cancel);
  };
  return with_sentences(question, search_monotone(problem, labels, search));
}

std::vector<std::size_t> front_of(const Question& question, const std::vector<Values>& values) {
  const auto key = [&](std::size_t index) {
    std::vector<double> numbers;
    for (const Objective objective : question.pareto) numbers.push_back(cost_of(objective, values[index]));
    numbers.push_back(values[index].latency_ms);
    return numbers;
  };
  std::vector<std::size_t> order(values.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::stable_sort(order.begin(), order.end(), [&](std::size_t left, std::size_t right) { return key(left) < key(right); });
  std::vector<std::size_t> kept;
  for (const std::size_t index : order) {
    const auto beats = [&](std::size_t other) { return is_worse_or_same(question, values[index], values[other]); };
    if (std::any_of(kept.begin(), kept.end(), beats)) continue;
    // One that was better by its last digits alone.
    std::erase_if(kept, [&](std::size_t other) { return is_worse_or_same(question, values[other], values[index]); });
    kept.push_back(index);
  }
  return kept;
}

Question without_limits(Question question) {
  const bool may_lose = question.may_lose_accuracy();
  const double accuracy = question.limits.of(Objective::kAccuracy).value_or(kAnyAccuracy);
  question.objective = question.goal();
  question.pareto.clear();
  question.limits = {};
  if (may_lose) question.limits.by[std::size_t(Objective::kAccuracy)] = accuracy;
  return question;
}

Values values_of(const WalkProblem& problem, const FoundWalk& walk) {
  return {.latency_ms = walk.sums[kTime],
          .energy_j = walk.sums[kEnergy] / 1e3,
          .period_ms = walk.period,
          .upload_bytes = walk.sums[kUpload],
          .accuracy = problem.accuracy - walk.sums[kLoss] * kLossUnit,
          .output_error = walk.sums[kError],
          .longest_ms = problem.mean.underway.empty() ? std::nullopt : std::optional(walk.sums[kLongest])};
}

Status check_judged(const Question& question, const WalkProblem& problem, const FoundWalk& walk, const Values& judged) {
  const Values searched = values_of(problem, walk);
  if (!is_near(searched.output_error, judged.output_error))
    return Error{ErrorCode::kInternal, fmt::format("defect: the search has an output error of {}, and the definition says {}",
                                                   searched.output_error, judged.output_error)};
  for (const Objective objective : kObjectives) {
    if (!is_near(searched.of(objective), judged.of(objective)))
      return Error{ErrorCode::kInternal, fmt::format("defect: the search has {} of {}, and the definition says {}",
                                                     to_string(objective), searched.of(objective), judged.of(objective))};
    const auto limit = question.limits.of(objective);
    if (!limit) continue;
    const double loose = objective == Objective::kAccuracy ? *limit - kSameValue : *limit * (1 + kSameValue);
    if (!keeps(objective, judged.limited(objective), loose))
      return Error{ErrorCode::kInternal, fmt::format("defect: a plan breaks the limit on {}", to_string(objective))};
  }
  return {};
}

std::vector<std::string> broken_limits(const Question& question, const Values& values) {
  std::vector<std::string> why;
  for (const Objective objective : kObjectives) {
    const auto limit = question.limits.of(objective);
    const double value = values.limited(objective);
    if (limit && !keeps(objective, value, *limit))
      why.push_back(fmt::format("{} {}, the limit is {}", to_string(objective), format_value(objective, value),
                                format_value(objective, *limit)));
  }
  if (question.tolerance && values.output_error > *question.tolerance * (1 + kSameValue))
    why.push_back(fmt::format("output error {:.3g}, the tolerance is {:.3g}", values.output_error, *question.tolerance));
  return why;
}

}  // namespace tideline
