// A table of measured times, with one number changed.
#include <algorithm>
#include <array>
#include <cmath>

#include "core/base/limits.h"
#include "planning/planner/scenarios.h"
#include "planning/planner/search/graph_routes.h"
#include "planning/planner/search/walks.h"

namespace tideline {
namespace {

using Kind = Candidate::Kind;

// Ops times devices that are planned in about a second; graphs of ops, each a minimum cut for each route, take longer.
constexpr double kTableWork = 20'000'000;
constexpr double kGraphWork = 400'000;
// Where the period and something else count, a plan takes up to a tenth of a second, and with more devices much longer.
constexpr std::size_t kHeavyPlans = 10;
constexpr std::size_t kHeavyDevicesMax = 8;
// Of a graph of ops, where each plan tries them one by one.
constexpr double kPlacementsMax = 3000;

Error takes_too_long() { return Error{ErrorCode::kOverloaded, "no more plans"}; }

// What both versions share.
class TableScenarios : public Scenarios {
 public:
  TableScenarios(const Table& idle, const std::vector<double>& busy, const Question& asked) : idle_(idle) {
    names = names_of(idle);
    question = asked;
    loads = busy;
    for (const std::uint32_t op : idle.order) layers.push_back(idle.op_names[op]);
    double work = kTableWork;
    if (!idle.is_chain) {
      // Each exit of a graph is planned for itself, along each route.
      const std::size_t routes = idle.version == 2 ? graph_routes(idle, limits::kGraphRoutesMax).routes.size() : 1;
      work = kGraphWork / static_cast<double>((1 + idle.exits.size()) * routes);
    }
    const double size = static_cast<double>(std::size_t{idle.op_count()} * idle.device_count());
    plans_max = static_cast<std::size_t>(std::min(limits::kWhatIfPlansMax, work / size / (is_straight(asked) ? 1 : 10)));
  }

  std::optional<double> now(const Parameter& parameter) const override {
    return current_value(idle_, loads, question, parameter);
  }

  std::optional<Values> cost(const At& at, const Candidate& plan) const override {
    Table table = version_2(table_at(at));
    table.keep_on_source = 0;
    const auto value = walk_value(table, plan.walk->walk);
    return value ? std::optional(value->total) : std::nullopt;
  }

 protected:
  Table table_at(const At& at) const {
    return at ? with_parameter(idle_, loads, at->parameter, at->value) : with_loads(idle_, loads);
  }
  const Table& idle_;
};

class WalkScenarios final : public TableScenarios {
 public:
  WalkScenarios(const Table& idle, const std::vector<double>& busy, const Question& asked, const CancelToken& cancel)
      : TableScenarios(idle, busy, asked), cancel_(cancel) {}

  Result<Candidate> best(const At& at, const Question& asked, std::string_view planner) const override {
    const Table table = table_at(at);
    TIDELINE_TRY(WalkPlan found, plan_walk(table, question_at(at, asked), planner, cancel_));
    return candidate_of(table, Kind::kGiven, std::move(found));
  }

  Result<std::optional<Candidate>> like(const At& at, const Question& asked, const Candidate& candidate) const override {
    WalkCandidate same;
    switch (candidate.kind) {
      case Kind::kNative: same = {.index = candidate.walk->walk.devices[0], .plan = {}}; break;
      case Kind::kExit: same = {.kind = WalkCandidate::Kind::kExit, .index = *candidate.walk->walk.exit, .plan = {}}; break;
      case Kind::kRoute: same = {.kind = WalkCandidate::Kind::kRoute, .plan = {}, .via = indices_of(candidate.via)}; break;
      default: same.kind = WalkCandidate::Kind::kSplit;
    }
    return like(at, asked, same);
  }

  Result<std::vector<Candidate>> natives(const At& at, const Question& asked) const override {
    std::vector<Candidate> list;
    for (std::uint32_t device = 0; device < idle_.device_count(); ++device) {
      TIDELINE_TRY(std::optional<Candidate> found, like(at, asked, WalkCandidate{.index = device, .plan = {}}));
      if (found) list.push_back(std::move(*found));
    }
    return list;
  }

  Result<Candidate> best_against(const Candidate& candidate, const At& at, const Question& asked) override {
    const Question there = question_at(at, asked);
    // Among the placements of a graph that keep limits each one is tried.
    if (!idle_.is_chain && there.limits.any() && std::pow(idle_.device_count(), idle_.op_count()) > kPlacementsMax)
      return takes_too_long();
    const bool is_stream = there.objective == Objective::kPeriod && !there.limits.any();
    if (there.asks_for(Objective::kPeriod) && !(is_stream && candidate.kind == Kind::kNative && idle_.is_chain)) {
      if (heavy_left_ == 0 || idle_.devices.size() > kHeavyDevicesMax) return takes_too_long();
      --heavy_left_;
      return best(at, asked, "auto");
    }
    return Scenarios::best_against(candidate, at, asked);
  }

 protected:
  // Whether anything has a smaller period is a question that is answered much sooner than which walk has the least.
  Result<std::optional<Candidate>> faster(const Candidate& own, const At& at, const Question& asked) const override {
    const Table table = table_at(at);
    const double period = own.values.period_ms * kJustBelow;
    TIDELINE_TRY(std::optional<WalkPlan> better, walk_within(table, question_at(at, asked), period, cancel_));
    return better ? std::optional(candidate_of(table, Kind::kGiven, std::move(*better))) : std::nullopt;
  }

 private:
  static Question question_at(const At& at, const Question& asked) {
    return at ? with_parameter(asked, at->parameter, at->value) : asked;
  }
  std::vector<std::uint32_t> indices_of(const std::vector<std::string>& devices) const {
    std::vector<std::uint32_t> list;
    for (const std::string& device : devices)
      list.push_back(static_cast<std::uint32_t>(std::find(names.nodes.begin(), names.nodes.end(), device) - names.nodes.begin()));
    return list;
  }
  Result<std::optional<Candidate>> like(const At& at, const Question& asked, const WalkCandidate& same) const {
    const Table table = table_at(at);
    TIDELINE_TRY(const std::optional<WalkCandidate> found, candidate_like(table, question_at(at, asked), same, cancel_));
    return found ? std::optional(candidate_of(table, *found)) : std::nullopt;
  }

  const CancelToken& cancel_;
  std::size_t heavy_left_ = kHeavyPlans;
};

// Of version 1: what the planners of placements answer.
class PlacementScenarios final : public TableScenarios {
 public:
  using TableScenarios::TableScenarios;

  Result<Candidate> best(const At& at, const Question&, std::string_view planner) const override {
    const Table table = table_at(at);
    TIDELINE_TRY(const TablePlan found, plan_table(table, planner));
    return candidate_of(table, Kind::kGiven, found);
  }
  Result<std::optional<Candidate>> like(const At& at, const Question&, const Candidate& candidate) const override {
    const Table table = table_at(at);
    if (candidate.kind == Kind::kNative) return std::optional(native(table, candidate.walk->walk.devices[0]));
    const auto split = best_table_split(table);
    return split ? std::optional(candidate_of(table, Kind::kSplit, *split)) : std::nullopt;
  }
  Result<std::vector<Candidate>> natives(const At& at, const Question&) const override {
    const Table table = table_at(at);
    std::vector<Candidate> list;
    for (std::uint32_t device = 0; device < table.device_count(); ++device) list.push_back(native(table, device));
    return list;
  }

 private:
  static Candidate native(const Table& table, std::uint32_t device) {
    return candidate_of(table, Kind::kNative, native_table_plan(table, device));
  }
};

}  // namespace

std::unique_ptr<Scenarios> scenarios_of(const Table& idle, const std::vector<double>& loads, const Question& question,
                                        const CancelToken& cancel) {
  if (idle.version == 1) return std::make_unique<PlacementScenarios>(idle, loads, question);
  return std::make_unique<WalkScenarios>(idle, loads, question, cancel);
}

Candidate candidate_of(const Table& table, Kind kind, WalkPlan found) {
  const TableWalk& walk = found.walk;
  Candidate one{.kind = kind, .values = found.value.total};
  one.plan.planner = found.planner;
  for (const std::uint32_t device : walk.route) one.plan.route.push_back(table.devices[device]);
  for (const std::uint32_t codec : walk.codecs)
    one.plan.codecs.push_back(codec == kRawCodec ? "raw" : table.codecs[codec - 1].name);
  for (std::uint32_t i = 0; i < walk.devices.size(); ++i) {
    if (i > 0 && walk.devices[i] == walk.devices[i - 1])
      one.plan.segments.back().last_block = i;
    else
      one.plan.segments.push_back({walk.at[i], table.devices[walk.devices[i]], i, i});
  }
  if (walk.exit) one.plan.exit = std::to_string(*walk.exit);
  // A head on another device is one more block.
  const auto ops = static_cast<std::uint32_t>(walk.devices.size());
  if (walk.head_at && walk.route[*walk.head_at] != walk.devices.back())
    one.plan.segments.push_back({*walk.head_at, table.devices[walk.route[*walk.head_at]], ops, ops});
  one.estimate.latency = Millis{found.value.total.latency_ms};
  one.estimate.compute = Millis{found.value.bill.compute_ms};
  one.estimate.transfer = Millis{found.value.bill.transfer_ms};
  one.walk = std::move(found);
  return one;
}

Candidate candidate_of(const Table& table, const WalkCandidate& given) {
  constexpr std::array kKinds{Kind::kNative, Kind::kSplit, Kind::kExit, Kind::kRoute};
  Candidate one = candidate_of(table, kKinds[static_cast<std::size_t>(given.kind)], given.plan);
  one.ruled_out = given.infeasible;
  for (const std::uint32_t device : given.via) one.via.push_back(table.devices[device]);
  return one;
}

Candidate candidate_of(const Table& table, Kind kind, const TablePlan& plan) {
  const TableValue& value = plan.value;
  return candidate_of(table, kind,
                      {.planner = plan.planner,
                       .walk = walk_along(table, plan.devices),
                       .value = {.total = {.latency_ms = value.latency_ms},
                                 .bill = {.compute_ms = value.compute_ms, .transfer_ms = value.transfer_ms}}});
}

}  // namespace tideline
