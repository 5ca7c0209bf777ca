#include "planning/choose/op_cuts.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <numeric>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/codec/codec.h"
#include "models/model/inner_cuts.h"
#include "models/model/quantised_groups.h"
#include "planning/cluster/routes.h"
#include "planning/planner/table_walks.h"

namespace tideline {
namespace {

// By less than this share of its value no plan is better: sums of the same numbers in another order differ by less.
constexpr double kWorthIt = 1e-9;

// Of a block's ops in its time; nothing where the profile, which is anybody's file, does not say it of each.
std::optional<std::vector<double>> shares_of(const Profile& profile, const Chain& chain, std::uint32_t block) {
  const std::size_t ops = chain.blocks[block].ops.size();
  if (ops < 2) return std::vector<double>{1.0};
  const std::vector<double>& shares = profile.blocks[block].op_shares;
  return shares.size() == ops ? std::optional(shares) : std::nullopt;
}

Error says_no_shares(const Profile& profile) {
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format(
          "the profile of {} on {} has no per-op times, which --planner min-cut needs: measure it again with `tideline profile`",
          printable(profile.model_name), printable(profile.host))};
}

class TableMaker {
 public:
  TableMaker(const Graph& graph, const Chain& chain, const CostInput& cost)
      : graph_(trunk_of(graph, chain)), chain_(chain), cost_(cost), entry_(graph.ops.size(), kNone) {}

  Result<OpTable> make() {
    TIDELINE_CHECK_OK(add_cluster());
    table().input_bytes = static_cast<double>(chain_.cuts.front().bytes);
    table().result_bytes = cost_.result_to == ResultTo::kNowhere ? 0 : static_cast<double>(cost_.profiles[0]->cuts.back().bytes);
    table().runtime_ms.assign(cost_.cluster->nodes.size(), 0);
    add_entry("input", kNoOp, table().input_bytes);
    for (std::uint32_t k = 0; k < chain_.block_count(); ++k) {
      const Block& block = chain_.blocks[k];
      if (block.is_step()) {
        TIDELINE_CHECK_OK(add_times(k, 0));
        add_step(k);
      }
      for (std::size_t i = 0; i < block.ops.size(); ++i) {
        TIDELINE_CHECK_OK(add_times(k, i));
        add_op(block.ops[i]);
      }
    }
    if (chain_.output_steps.empty()) {
      table().runtime_ms.resize(table().runtime_ms.size() + cost_.cluster->nodes.size(), 0);
      add_reader_of_outputs("answer", 0);
    }
    std::sort(table().edges.begin(), table().edges.end());
    table().edges.erase(std::unique(table().edges.begin(), table().edges.end()), table().edges.end());
    return std::move(made_);
  }

 private:
  static constexpr std::uint32_t kNone = std::numeric_limits<std::uint32_t>::max();
  Table& table() { return made_.table; }

  // Links of which a request may come to the beginning.
  Status add_cluster() {
    const Cluster& cluster = *cost_.cluster;
    TIDELINE_TRY(const Routes routes, routes_of(cluster));
    const std::vector<NodeId> unreached = unreached_nodes(cluster, routes);
    table().version = 2;
    table().is_chain = false;
    table().source = static_cast<std::uint32_t>(cluster.source);
    for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
      table().devices.push_back(cluster.nodes[i].name);
      table().device_memory_bytes.emplace_back();
      const auto& power = cluster.nodes[i].power;
      table().power.push_back(power ? std::optional(TablePower{.compute_w = power->compute_w,
                                                               .transmit_w = power->transmit_w,
                                                               .receive_w = power->receive_w,
                                                               .idle_w = power->idle_w})
                                    : std::nullopt);
    }
    for (const Link& link : cluster.links) {
      if (std::find(unreached.begin(), unreached.end(), link.from) != unreached.end()) continue;
      const auto to = static_cast<std::size_t>(link.to);
      // Whoever crosses it begins a segment behind it.
      const Millis begins = cluster.nodes[to].slowdown * cost_.profiles[to]->segment_overhead;
      table().links.push_back({.bytes_per_s = link.bytes_per_s,
                               .rtt_ms = (link.rtt + begins).count(),
                               .from = static_cast<std::uint32_t>(link.from),
                               .to = static_cast<std::uint32_t>(link.to),
                               .back_bytes_per_s = link.back_bytes_per_s,
                               .metered = link.metered});
    }
    return {};
  }

  Status add_times(std::uint32_t block, std::size_t op) {
    for (std::size_t node = 0; node < cost_.cluster->nodes.size(); ++node) {
      const Profile& profile = *cost_.profiles[node];
      const auto shares = shares_of(profile, chain_, block);
      if (!shares) return says_no_shares(profile);
      table().runtime_ms.push_back(cost_.cluster->nodes[node].slowdown * profile.blocks[block].time.count() * (*shares)[op]);
    }
    return {};
  }

  std::uint32_t add_entry(std::string name, OpId op, double bytes) {
    const auto entry = static_cast<std::uint32_t>(made_.ops.size());
    table().op_names.push_back(std::move(name));
    table().output_bytes.push_back(bytes);
    table().memory_bytes.push_back(0);
    table().order.push_back(entry);
    made_.ops.push_back(op);
    return entry;
  }

  void add_step(std::uint32_t block) {
    const auto bytes = static_cast<double>(chain_.cuts[block + 1].bytes);
    if (block == chain_.output_cut()) return add_reader_of_outputs(chain_.blocks[block].name, bytes);
    const std::uint32_t entry = add_entry(chain_.blocks[block].name, kNoOp, bytes);
    table().edges.emplace_back(entry - 1, entry);
    if (chain_.blocks[block].step) given_ = entry;
  }

  // Outputs that are made early go wherever the last ones are made.
  void add_reader_of_outputs(const std::string& name, double bytes) {
    const std::uint32_t entry = add_entry(name, kNoOp, bytes);
    for (const TensorId output : graph_.outputs) add_edge(output, entry);
  }

  void add_edge(TensorId tensor, std::uint32_t reader) {
    const OpId maker = graph_.tensor(tensor).producer;
    const std::uint32_t from = maker == kNoOp ? given_ : entry_[index(maker)];
    if (from != kNone) table().edges.emplace_back(from, reader);
  }

  void add_op(OpId id) {
    const Op& op = graph_.op(id);
    double bytes = 0;
    for (const TensorId output : op.outputs) bytes += static_cast<double>(graph_.tensor(output).bytes);
    const std::uint32_t entry = add_entry(op.name, id, bytes);
    for (const TensorId input : op.inputs)
      if (!graph_.tensor(input).is_constant) add_edge(input, entry);
    entry_[index(id)] = entry;
  }

  const Graph graph_;
  const Chain& chain_;
  const CostInput& cost_;
  std::vector<std::uint32_t> entry_;  // of each op of the graph
  std::uint32_t given_ = 0;           // the entry that makes the model's inputs
  OpTable made_;
};

std::vector<std::string> sorted_names(const Cut& cut) {
  std::vector<std::string> names;
  for (const TensorSpec& spec : cut.tensors) names.push_back(spec.name);
  std::sort(names.begin(), names.end());
  return names;
}

// By what crosses where the walk parts the ops.
InnerCuts cuts_of(const Graph& graph, const Chain& chain, const OpTable& ops, const TableWalk& walk) {
  const Graph trunk = trunk_of(graph, chain);
  const QuantisedGroups groups(trunk);
  InnerCuts cuts;
  for (std::uint32_t position = 1; position <= *std::max_element(walk.at.begin(), walk.at.end()); ++position) {
    std::vector<char> is_before(graph.ops.size(), 0);
    for (std::size_t i = 0; i < ops.ops.size(); ++i)
      if (ops.ops[i] != kNoOp && walk.at[i] < position) is_before[index(ops.ops[i])] = 1;
    const std::vector<TensorId> crossing = crossing_tensors(trunk, ops_of(chain), is_before);
    if (std::ranges::any_of(crossing, [&](TensorId id) { return groups.is_inside(id); })) continue;
    std::vector<std::string>& names = cuts.emplace_back();
    for (const TensorId id : crossing) names.push_back(graph.tensor(id).spec.name);
    std::sort(names.begin(), names.end());
  }
  return cuts;
}

// The sums that the question is about, the objective first.
std::vector<Objective> sums_of(const Question& question) {
  std::vector<Objective> sums;
  const auto add = [&](Objective objective) {
    if (objective == Objective::kAccuracy) objective = Objective::kLatency;
    if (objective != Objective::kPeriod && std::find(sums.begin(), sums.end(), objective) == sums.end())
      sums.push_back(objective);
  };
  add(question.objective);
  for (const Objective objective : kObjectives)
    if (question.limits.of(objective)) add(objective);
  return sums;
}

// How many entries of the table belong to the first blocks, that of the inputs included.
std::uint32_t entries_in(const Chain& chain, std::uint32_t blocks) {
  std::size_t entries = blocks > 0 ? 1 : 0;
  for (std::uint32_t k = 0; k < blocks; ++k) entries += std::max<std::size_t>(1, chain.blocks[k].ops.size());
  return static_cast<std::uint32_t>(entries);
}

// The chain with cuts where the best placements of ops part its blocks, all that fit into one.
Result<Chain> chain_to_try(const PlanRequest& request, const Graph& graph, const Chain& chain) {
  TIDELINE_TRY(const OpTable ops, op_table(graph, chain, request.cost));
  Chain finer = chain;
  for (const Objective objective : sums_of(request.question)) {
    const Question question{.objective = objective,
                            .keep_on_source = entries_in(chain, request.question.keep_on_source.value_or(0))};
    TIDELINE_TRY(const WalkPlan plan, plan_walk(ops.table, question, "min-cut", request.cancel));
    for (std::vector<std::string>& names : cuts_of(graph, chain, ops, plan.walk)) {
      InnerCuts cuts = finer.inner_cuts;
      cuts.push_back(std::move(names));
      // Refused is what no node can carry, or neither before nor behind another; what the chain has already adds no block.
      auto next = with_cuts(graph, chain, cuts);
      if (next && next->blocks.size() > finer.blocks.size()) finer = std::move(*next);
    }
  }
  return finer;
}

// Those between two segments of the plan, which is one for the chain.
InnerCuts used_cuts(const Chain& chain, const Plan& plan) {
  InnerCuts used;
  for (const std::vector<std::string>& names : chain.inner_cuts)
    if (std::any_of(plan.segments.begin(), plan.segments.end(),
                    [&](const PlanSegment& segment) { return sorted_names(chain.cuts[segment.first_block]) == names; }))
      used.push_back(names);
  return used;
}

bool is_better(Objective objective, const Values& values, const Values& than) {
  const double gain = cost_of(objective, than) - cost_of(objective, values);
  return gain > kWorthIt * std::abs(than.of(objective));
}

// What is known of the codec at that cut. With `size`, for a new cut of so many times the bytes, at which nothing was measured.
void add_cut(const CodecProfile& known, std::size_t cut, std::optional<double> size, CodecProfile& codec) {
  const auto found = find_codec(codec.name);
  const bool is_unknown = size && (!found || found->is_lossy());
  const double times = size.value_or(1);
  const auto error = [&](double measured) { return is_unknown ? std::numeric_limits<double>::infinity() : measured; };
  codec.bytes.push_back(static_cast<Bytes>(std::llround(times * static_cast<double>(known.bytes[cut]))));
  codec.encode.push_back(times * known.encode[cut]);
  codec.decode.push_back(times * known.decode[cut]);
  codec.max_abs_error.push_back(error(known.max_abs_error[cut]));
  codec.max_rel_error.push_back(error(known.max_rel_error[cut]));
  codec.rms_rel_error.push_back(error(known.rms_rel_error[cut]));
  if (!known.top1_agreement.empty()) codec.top1_agreement.push_back(is_unknown ? 0 : known.top1_agreement[cut]);
}

}  // namespace

Result<OpTable> op_table(const Graph& graph, const Chain& chain, const CostInput& cost) {
  return TableMaker(graph, chain, cost).make();
}

Profile cut_further(const Profile& profile, const Chain& chain, const Chain& finer) {
  Profile cut = profile;
  cut.exits.clear();
  cut.blocks.clear();
  cut.cuts.assign(1, profile.cuts[0]);
  cut.chain_sha256 = finer.sha256;
  cut.structure_sha256 = finer.structure_sha256;
  cut.noise_cut = finer.noise_cut;
  cut.inner_cuts = finer.inner_cuts;
  for (CodecProfile& codec : cut.codecs) codec = {.name = codec.name};
  const auto add_to_codecs = [&](std::size_t known, std::optional<double> size) {
    for (std::size_t i = 0; i < cut.codecs.size(); ++i) add_cut(profile.codecs[i], known, size, cut.codecs[i]);
  };
  add_to_codecs(0, std::nullopt);
  std::uint32_t k = 0;    // the block of `chain` that the next one is of
  std::size_t taken = 0;  // its ops that are in blocks already
  for (std::size_t part = 0; part < finer.blocks.size(); ++part) {
    const Block& block = finer.blocks[part];
    const std::vector<OpId>& ops = chain.blocks[k].ops;
    const std::vector<double> evenly(ops.size(), 1 / static_cast<double>(std::max<std::size_t>(1, ops.size())));
    const std::vector<double> known = shares_of(profile, chain, k).value_or(evenly);
    BlockProfile own{.name = block.name, .parameter_bytes = block.parameter_bytes, .activation_bytes = block.activation_bytes};
    for (const OpId id : block.ops)
      own.op_shares.push_back(known[static_cast<std::size_t>(std::find(ops.begin(), ops.end(), id) - ops.begin())]);
    const double share = ops.empty() ? 1 : std::accumulate(own.op_shares.begin(), own.op_shares.end(), 0.0);
    for (double& each : own.op_shares) each = share > 0 ? each / share : 0;
    if (own.op_shares.size() < 2) own.op_shares.clear();
    own.time = profile.blocks[k].time * share;
    own.spread = profile.blocks[k].spread * share;
    cut.blocks.push_back(std::move(own));
    taken += block.ops.size();
    const CutProfile &before = profile.cuts[k], &after = profile.cuts[k + 1];
    if (taken < ops.size()) {
      const Bytes bytes = finer.cuts[part + 1].bytes;
      cut.cuts.push_back({.bytes = bytes,
                          .start = std::max({Millis(0), before.start, after.start}),
                          .end = std::max({Millis(0), before.end, after.end})});
      add_to_codecs(k, static_cast<double>(bytes) / static_cast<double>(std::max<Bytes>(1, before.bytes)));
      continue;
    }
    cut.cuts.push_back(after);
    add_to_codecs(++k, std::nullopt);
    taken = 0;
  }
  raise_short_segments(cut);
  cut.gates.clear();  // they have no place between such blocks
  return cut;
}

Status cut_as(const InnerCuts& cuts, LoadedModel& loaded, PlanInputs& inputs) {
  TIDELINE_TRY(Chain finer, with_cuts(loaded.model.graph(), loaded.chain, cuts));
  for (const auto& profile : inputs.profiles) *profile = cut_further(*profile, loaded.chain, finer);
  loaded.chain = std::move(finer);
  return {};
}

Result<PlanResult> plan_by_ops(const PlanRequest& request, LoadedModel& loaded, PlanInputs& inputs) {
  if (loaded.chain.exit)
    return Error{ErrorCode::kUnsupported, "min-cut places the ops of whole models: use --planner auto with --exit"};
  auto known = run_planner(request, "auto");
  if (!known && known.error().code != ErrorCode::kInfeasible) return known;
  const auto no_better = [&] {
    if (known) known->stats.note = "no cut inside a block is better";
    return std::move(known);
  };
  TIDELINE_TRY(const Chain finer, chain_to_try(request, loaded.model.graph(), loaded.chain));
  if (finer.inner_cuts.empty()) return no_better();
  std::vector<Profile> profiles;
  for (const Profile* profile : request.cost.profiles) profiles.push_back(cut_further(*profile, loaded.chain, finer));
  PlanRequest there = request;
  for (std::size_t node = 0; node < profiles.size(); ++node) there.cost.profiles[node] = &profiles[node];
  const auto found = run_planner(there, "auto");
  if (!found && found.error().code != ErrorCode::kInfeasible) return found.error();
  if (!found || (known && !is_better(request.question.objective, found->values, known->values))) return no_better();
  TIDELINE_CHECK_OK(cut_as(used_cuts(finer, found->plan), loaded, inputs));
  TIDELINE_TRY(PlanResult best, run_planner(request, "auto"));
  best.plan.planner = "min-cut";
  const Objective objective = request.question.objective;
  if (known)
    best.stats.note =
        fmt::format("{} instead of {} without cuts inside blocks", format_value(objective, best.values.of(objective)),
                    format_value(objective, known->values.of(objective)));
  return best;
}

}  // namespace tideline
