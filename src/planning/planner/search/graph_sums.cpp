#include "planning/planner/search/graph_sums.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <set>

#include "core/base/limits.h"
#include "planning/planner/search/problem.h"
#include "planning/planner/search/walk_problem.h"

namespace tideline {
namespace {

// A thousand seconds are worth a byte.
constexpr double kByteForMs = 1e-6;
// Where nobody's energy is counted every plan takes none.
constexpr double kMillijouleForMs = 1e-10;

// What one millisecond of computing on a device, one of a link's, and one of waiting add to the objective; and one byte.
struct Weights {
  std::vector<double> compute;  // [device]
  std::vector<double> send, receive;
  double wait = 0;
  double metered_byte = 0;
};

Weights weights_of(const Table& table, Objective objective) {
  const std::size_t devices = table.devices.size();
  // Often several placements send equally little: then the quickest is taken.
  const double time = objective == Objective::kUpload ? kByteForMs : 1;
  Weights weights{.compute = std::vector<double>(devices, time),
                  .send = std::vector<double>(devices, 0),
                  .receive = std::vector<double>(devices, 0),
                  .wait = time,
                  .metered_byte = objective == Objective::kUpload ? 1.0 : 0.0};
  if (objective != Objective::kEnergy) return weights;
  const Watts watts(table.power);
  weights.wait = watts.idle() + kMillijouleForMs;
  for (std::size_t device = 0; device < devices; ++device) {
    weights.compute[device] = watts.computing(device) + kMillijouleForMs;
    weights.send[device] = watts.sending(device);
    weights.receive[device] = watts.receiving(device);
  }
  return weights;
}

// A code of a hop that is worth its loss: what a byte costs in it, both ends included, in the objective's units.
struct Rung {
  std::uint32_t codec = kRawCodec;
  double loss = 0;
  double per_byte = 0;
};

class RouteSums {
 public:
  RouteSums(const Table& table, const Question& question, const GraphRoute& route, std::optional<std::uint32_t> only)
      : table_(table), route_(route), only_(only), weights_(weights_of(table, question.objective)), edges_(ordered_edges(table)) {
    const bool may_lose = question.may_lose_accuracy() && question.objective != Objective::kAccuracy;
    for (std::size_t hop = 0; const std::vector<HopCode>& codes : route_codes(table, route, may_lose))
      ladders_.push_back(ladder(hop++, codes));
  }

  // [hop]: the last rung of each, which costs least and loses most.
  std::vector<std::size_t> top() const {
    std::vector<std::size_t> rungs;
    for (const std::vector<Rung>& ladder : ladders_) rungs.push_back(ladder.size() - 1);
    return rungs;
  }

  Result<std::vector<std::uint32_t>> place(const std::vector<std::size_t>& rungs) const {
    TIDELINE_TRY(Solution solution, solve_min_cut(problem(rungs), {}));
    return std::move(solution.places);
  }

  std::vector<std::uint32_t> codecs(const std::vector<std::size_t>& rungs) const {
    std::vector<std::uint32_t> codecs;
    for (std::size_t hop = 0; hop < rungs.size(); ++hop) codecs.push_back(ladders_[hop][rungs[hop]].codec);
    return codecs;
  }

 private:
  // By what they lose, each cheaper than those before it; the first loses nothing.
  std::vector<Rung> ladder(std::size_t hop, const std::vector<HopCode>& codes) const {
    const TableLink& link = table_.links[route_.links[hop]];
    const std::uint32_t lower = route_.devices[hop], upper = route_.devices[hop + 1];
    const double sent_byte =
        (link.metered ? weights_.metered_byte : 0) +
        (weights_.wait + weights_.send[lower] + weights_.receive[upper]) * 1000 / bandwidth(table_, route_, hop, false);
    std::vector<Rung> rungs;
    for (const HopCode& code : codes)
      rungs.push_back({.codec = code.codec,
                       .loss = code.loss,
                       .per_byte = code.ratio * sent_byte + code.encode_ms * weights_.compute[lower] +
                                   code.decode_ms * weights_.compute[upper]});
    std::stable_sort(rungs.begin(), rungs.end(), [](const Rung& left, const Rung& right) {
      return left.loss != right.loss ? left.loss < right.loss : left.per_byte < right.per_byte;
    });
    std::vector<Rung> worth;
    for (const Rung& rung : rungs)
      if (worth.empty() || rung.per_byte < worth.back().per_byte) worth.push_back(rung);
    return worth;
  }

  // The route as the chain of devices that min-cut solves, in the objective's units instead of milliseconds.
  Problem problem(const std::vector<std::size_t>& rungs) const {
    const std::size_t ops = table_.order.size(), devices = route_.devices.size();
    Problem problem{.blocks = ops, .nodes = devices, .may_come_back = false, .edges = edges_};
    problem.moves.resize(devices);
    for (std::uint32_t j = 0; j < devices; ++j) {
      problem.places.push_back({.node = NodeId{j}, .parent = j == 0 ? 0 : j - 1});
      problem.node_ids.push_back(route_.devices[j]);
      if (j == 0) continue;
      const TableLink& link = table_.links[route_.links[j - 1]];
      const std::uint32_t lower = route_.devices[j - 1], upper = route_.devices[j];
      const double back_byte =
          (link.metered ? weights_.metered_byte : 0) +
          (weights_.wait + weights_.send[upper] + weights_.receive[lower]) * 1000 / bandwidth(table_, route_, j - 1, true);
      const double wait = weights_.wait * link.rtt_ms / 2;
      problem.moves[j] = {.up = {wait, ladders_[j - 1][rungs[j - 1]].per_byte}, .back = {wait, back_byte}};
    }
    problem.time.resize(ops * devices);
    double all = 1;
    for (std::size_t i = 0; i < ops; ++i)
      for (std::size_t j = 0; j < devices; ++j)
        all += problem.time[i * devices + j] =
            table_.runtime(table_.order[i], route_.devices[j]) * weights_.compute[route_.devices[j]];
    problem.cut_bytes.push_back(table_.input_bytes);
    for (const std::uint32_t op : table_.order) problem.cut_bytes.push_back(table_.output_bytes[op]);
    problem.result_bytes = table_.result_bytes;
    for (std::size_t j = 1; j < devices; ++j)
      all +=
          problem.back(j, ops) + problem.moves[j].up.of(std::accumulate(problem.cut_bytes.begin(), problem.cut_bytes.end(), 0.0));
    // What may not run somewhere costs more there than anything else together.
    for (std::size_t i = 0; i < ops; ++i)
      for (std::size_t j = 0; j < devices; ++j)
        if (only_ ? j != *only_ : i < table_.keep_on_source && j > 0) problem.time[i * devices + j] = all;
    return problem;
  }

  const Table& table_;
  const GraphRoute& route_;
  const std::optional<std::uint32_t> only_;
  const Weights weights_;
  const std::vector<std::pair<std::uint32_t, std::uint32_t>> edges_;
  std::vector<std::vector<Rung>> ladders_;  // [hop]
};

}  // namespace

// With each hop's codec given, the best placement is one cut. First all hops get their cheapest codec. Where that loses too much
// accuracy, some hop that is crossed has to lose less: each is tried in turn, always going on from the cheapest placement so far.
// No choice of codecs costs less than one in which every hop's is as cheap or cheaper, so the first that is accurate enough is
// the best of all.
Result<RouteUse> least_sum(const Table& table, const Question& question, const GraphRoute& route,
                           std::optional<std::uint32_t> only, const CancelToken& cancel) {
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  const RouteSums sums(table, question, route, only);
  const std::vector<std::size_t> lossless(route.links.size(), 0);
  const auto without_losses = [&](bool is_best) -> Result<RouteUse> {
    TIDELINE_TRY(std::vector<std::uint32_t> position, sums.place(lossless));
    return RouteUse{.position = std::move(position), .codecs = sums.codecs(lossless), .is_best = is_best};
  };
  if (sums.top() == lossless) return without_losses(true);
  const double accuracy = std::min(table.accuracy, question.limits.of(Objective::kAccuracy).value_or(table.accuracy));
  struct Choice {
    std::vector<std::size_t> rungs;
    RouteUse use;
    double accuracy = 0;
  };
  std::multimap<std::pair<double, double>, Choice> open;  // by the objective, then by latency
  std::set<std::vector<std::size_t>> seen;
  const auto attempt = [&](const std::vector<std::size_t>& rungs) -> Status {
    if (!seen.insert(rungs).second) return {};
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    Choice choice{.rungs = rungs, .use = {.position = {}, .codecs = sums.codecs(rungs)}};
    TIDELINE_TRY(choice.use.position, sums.place(rungs));
    const auto value = walk_value(table, graph_walk(table, route, choice.use.position, choice.use.codecs));
    if (!value) return Error{ErrorCode::kInternal, "defect: " + value.error().message};
    choice.accuracy = value->total.accuracy;
    open.emplace(std::pair(value->total.of(question.objective), value->total.latency_ms), std::move(choice));
    return {};
  };
  TIDELINE_CHECK_OK(attempt(sums.top()));
  while (true) {
    Choice best = std::move(open.extract(open.begin()).mapped());
    if (keeps(Objective::kAccuracy, best.accuracy, accuracy)) return std::move(best.use);
    if (seen.size() >= limits::kGraphCodingsMax) break;
    const std::size_t crossed = *std::max_element(best.use.position.begin(), best.use.position.end());
    for (std::size_t hop = 0; hop < crossed; ++hop) {
      if (best.rungs[hop] == 0) continue;
      std::vector<std::size_t> rungs = best.rungs;
      --rungs[hop];
      TIDELINE_CHECK_OK(attempt(rungs));
    }
  }
  return without_losses(false);
}

}  // namespace tideline
