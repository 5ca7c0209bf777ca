#include "planning/choose/neuron_offer.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <map>
#include <numeric>
#include <utility>

#include "core/platform/memory_ceiling.h"
#include "models/neurons/dense_layer.h"
#include "models/tiles/strips.h"
#include "models/tiles/tiling.h"
#include "planning/choose/divided_cost.h"

namespace tideline {
namespace {

// Each takes two of the source's limits::kNodeStagesPerCallerMax stages, and strips need some too.
constexpr std::size_t kDividedLayersMax = 20;
// Speeds are rounded to such parts of the highest. Other shares mean other weights on every worker, so noise in a profile must
// not change them.
constexpr double kSpeedSteps = 16;
// A request of the caller to the source: the threads that it wakes on both sides.
constexpr double kCallerRequestMs = 0.15;
constexpr double kFloatBytes = sizeof(float);

// The sizes of a NeuronPartition.
struct LayerSizes {
  struct Part {
    double neurons = 0;
    double inputs = 0;
  };
  std::vector<Part> parts;
  double outliers = 0;
};
using LayerSizer = std::function<LayerSizes(std::uint32_t block, const std::vector<double>& shares)>;
using NeuronTeam = std::vector<const DividedCost::Worker*>;

LayerSizes dense_sizes(const BlockDense& layer, const std::vector<double>& shares) {
  LayerSizes sizes;
  for (const std::size_t count : neuron_counts(static_cast<std::size_t>(layer.outputs), shares))
    sizes.parts.push_back({static_cast<double>(count), count > 0 ? static_cast<double>(layer.inputs) : 0});
  return sizes;
}

double weight_count(const BlockDense& layer) { return static_cast<double>(layer.inputs) * static_cast<double>(layer.outputs); }

// Weights, biases, inputs and outputs.
double part_bytes(const BlockDense& layer, const LayerSizes::Part& part) {
  return kFloatBytes * (part.neurons * (part.inputs + 1) + static_cast<double>(layer.batch) * (part.neurons + part.inputs));
}

// Shares that add up to 1, in proportion to the speeds except where one would exceed its limit. Nothing: the limits are too low.
std::optional<std::vector<double>> limited_shares(const std::vector<double>& speeds, const std::vector<double>& limits) {
  std::vector<std::size_t> order(speeds.size());
  std::iota(order.begin(), order.end(), std::size_t{0});
  std::ranges::stable_sort(order, {}, [&](std::size_t i) { return limits[i] / speeds[i]; });
  std::vector<double> shares(speeds.size());
  double left = 1;
  double speed_left = std::accumulate(speeds.begin(), speeds.end(), 0.0);
  for (const std::size_t i : order) {
    shares[i] = std::max(0.0, std::min(limits[i], left * speeds[i] / speed_left));
    left -= shares[i];
    speed_left -= speeds[i];
  }
  return left < 1e-9 ? std::optional(shares) : std::nullopt;
}

// The strips before the layers, as if those took no memory.
std::optional<TileOffer> strips_before_layers(const CostInput& cost, const TileConstraints& constraints) {
  const Profile& here = *cost.profiles[static_cast<std::size_t>(cost.cluster->source)];
  std::map<const Profile*, Profile> emptied;
  CostInput without = cost;
  for (const Profile*& profile : without.profiles) {
    Profile& copy = emptied.try_emplace(profile, *profile).first->second;
    for (std::size_t block = 0; block < copy.blocks.size(); ++block)
      if (here.blocks[block].dense) copy.blocks[block].parameter_bytes = 0;
    profile = &copy;
  }
  return offer_strips(DividedCost(without, constraints));
}

class NeuronSearch {
 public:
  // Without a sizer, all layers are taken as dense.
  NeuronSearch(const CostInput& cost, const TileConstraints& constraints, LayerSizer sizer)
      : cost_(cost),
        constraints_(constraints),
        given_(*constraints.neurons),
        sizer_(std::move(sizer)),
        source_(static_cast<std::size_t>(cost.cluster->source)),
        here_(*cost.profiles[source_]),
        workers_(reachable_workers(cost, constraints.nodes)) {}

  std::optional<TileOffer> run() {
    if (constraints_.is_strips) {
      strips_ = strips_before_layers(cost_, constraints_);
      if (!strips_) return std::nullopt;
    }
    for (std::uint32_t block = strips_ ? strips_->last_block + 1 : 0; block < here_.blocks.size(); ++block)
      if (here_.blocks[block].dense) layers_.push_back(block);
    if (layers_.empty() || !std::ranges::includes(layers_, given_.blocks)) return std::nullopt;
    std::ranges::stable_sort(layers_, std::greater<>(), [&](std::uint32_t block) { return weight_count(layer(block)); });
    std::optional<TileOffer> best;
    for (const NeuronTeam& team : teams())
      if (auto offer = offer_on(team); offer && (!best || offer->latency < best->latency)) best = std::move(offer);
    return best;
  }

 private:
  struct Division {
    std::vector<double> shares;                  // by member of the team
    std::map<std::uint32_t, LayerSizes> layers;  // by block
  };
  struct LayerCost {
    std::vector<DividedCost::Load> loads;  // by member of the team
    double outliers_ms = 0;
    double ms = 0;
  };
  struct Undivided {
    Millis time{0};
    Bytes bytes = 0;
  };

  const BlockDense& layer(std::uint32_t block) const { return *here_.blocks[block].dense; }
  const Node& node(std::size_t index) const { return cost_.cluster->nodes[index]; }
  std::uint32_t block_count() const { return static_cast<std::uint32_t>(here_.blocks.size()); }
  double block_ms(std::size_t index, std::uint32_t block) const {
    return node(index).slowdown * std::max(1e-9, cost_.profiles[index]->blocks[block].time.count());
  }
  double overhead_ms(std::size_t index) const { return node(index).slowdown * cost_.profiles[index]->segment_overhead.count(); }
  LayerSizes sizes_of(std::uint32_t block, const std::vector<double>& shares) const {
    return sizer_ ? sizer_(block, shares) : dense_sizes(layer(block), shares);
  }

  // Every layer waits for its furthest worker, so the nearest and fastest few are tried.
  std::vector<NeuronTeam> teams() const {
    NeuronTeam all;
    if (strips_ || !given_.shares.empty()) {
      const std::vector<std::string>& names = given_.shares.empty() ? strips_->nodes : constraints_.nodes;
      for (const std::string& name : names)
        for (const DividedCost::Worker& worker : workers_)
          if (node(worker.node).name == name) all.push_back(&worker);
      if (all.size() != names.size() || (strips_ && strips_->nodes.size() != names.size())) return {};
      return {all};
    }
    for (const DividedCost::Worker& worker : workers_) all.push_back(&worker);
    if (all.empty()) return {};
    // Clustering takes too long to be tried for every team.
    if (sizer_) return {all};
    const LayerSizes equal = dense_sizes(layer(layers_.front()), std::vector<double>(all.size(), 1));
    const LayerSizes one{.parts = {std::ranges::max(equal.parts, {}, &LayerSizes::Part::neurons)}};
    std::ranges::stable_sort(all, {}, [&](const auto* worker) { return layer_cost({worker}, layers_.front(), one).ms; });
    std::vector<NeuronTeam> found;
    for (auto size = std::min<std::ptrdiff_t>(2, std::ssize(all)); size <= std::ssize(all); ++size)
      std::ranges::sort(found.emplace_back(all.begin(), all.begin() + size), {}, &DividedCost::Worker::node);
    return found;
  }

  std::vector<double> speeds_of(const NeuronTeam& team) const {
    std::vector<double> speeds;
    for (const DividedCost::Worker* worker : team) {
      double ms = 0;
      for (const std::uint32_t block : layers_) ms += block_ms(worker->node, block);
      speeds.push_back(1 / ms);
    }
    const double highest = std::ranges::max(speeds);
    for (double& speed : speeds) {
      const double steps = kSpeedSteps * speed / highest;
      // A very slow node keeps its speed: it may be needed for its memory.
      speed = steps < 1 ? steps : std::round(steps);
    }
    return speeds;
  }

  LayerCost layer_cost(const NeuronTeam& team, std::uint32_t block, const LayerSizes& sizes) const {
    const double weights = weight_count(layer(block));
    const double value_bytes = kFloatBytes * static_cast<double>(layer(block).batch);
    LayerCost cost{.loads = {}, .outliers_ms = block_ms(source_, block) * sizes.outliers * kOutlierCost / weights};
    std::map<DividedCost::Way, double> link_ms;
    for (std::size_t i = 0; i < team.size(); ++i) {
      const LayerSizes::Part& part = sizes.parts[i];
      DividedCost::Load& load = cost.loads.emplace_back(DividedCost::Load{.worker = team[i]});
      if (part.neurons == 0) continue;
      load.compute_ms = overhead_ms(team[i]->node) + block_ms(team[i]->node, block) * part.neurons * part.inputs / weights;
      load.sent_bytes = value_bytes * part.inputs;
      load.back_bytes = value_bytes * part.neurons;
      for (const DividedCost::Way& way : team[i]->ways)
        link_ms[way] += way.ms_per_byte * (way.is_back ? load.back_bytes : load.sent_bytes);
    }
    cost.ms = cost.outliers_ms;
    for (const DividedCost::Load& load : cost.loads) {
      if (load.back_bytes == 0) continue;
      // The caller multiplies the outliers, and is taken to run on the source.
      double ms =
          kCallerRequestMs + load.worker->fixed_ms + load.compute_ms + (load.worker->node == source_ ? cost.outliers_ms : 0);
      for (const DividedCost::Way& way : load.worker->ways) ms += link_ms[way];
      cost.ms = std::max(cost.ms, ms);
    }
    return cost;
  }

  // A divided layer also splits the source's blocks into one more request.
  bool pays(const NeuronTeam& team, std::uint32_t block, const std::vector<double>& shares) const {
    return layer_cost(team, block, sizes_of(block, shares)).ms + overhead_ms(source_) + kCallerRequestMs <
           block_ms(source_, block);
  }

  // The blocks from `first` to before `end` that the source computes alone.
  Undivided undivided(std::uint32_t first, std::uint32_t end, const std::vector<std::uint32_t>& divided) const {
    Undivided sum;
    for (std::uint32_t block = first; block <= end; ++block) {
      if (block < end && std::ranges::count(divided, block) == 0) {
        // A pruned layer is small in its file, and dense in the engine.
        const BlockProfile& own = here_.blocks[block];
        const auto dense_bytes = static_cast<Bytes>(own.dense ? kFloatBytes * weight_count(*own.dense) : 0);
        sum.bytes += dense_bytes - std::min(dense_bytes, own.parameter_bytes);
        continue;
      }
      if (first < block) {
        sum.time += node(source_).slowdown * segment_time(here_, first, block - 1) + Millis(kCallerRequestMs);
        sum.bytes += segment_memory_bytes(here_, first, block - 1);
      }
      first = block + 1;
    }
    return sum;
  }

  // What the node has left for its parts of these layers; negative if it lacks memory even without them.
  double free_bytes(std::size_t index, const std::vector<std::uint32_t>& divided) const {
    if (!node(index).memory_bytes) return std::numeric_limits<double>::infinity();
    Bytes used = index == source_ ? undivided(strips_ ? strips_->last_block + 1 : 0, block_count(), divided).bytes : 0;
    if (strips_)
      for (const StageEstimate& stage : strips_->estimate.stages)
        if (stage.at != kStageBehindTiles && stage.node == node(index).name) used += stage.memory_bytes;
    return static_cast<double>(usable_memory(*node(index).memory_bytes)) - static_cast<double>(used);
  }

  std::vector<double> shares_within_memory(const NeuronTeam& team, const std::vector<std::uint32_t>& divided) const {
    std::vector<double> speeds = speeds_of(team);
    // A part may have one neuron more than its share.
    double whole = 0, slack = 0;
    for (const std::uint32_t block : divided) {
      const auto inputs = static_cast<double>(layer(block).inputs);
      whole += part_bytes(layer(block), {static_cast<double>(layer(block).outputs), inputs});
      slack += part_bytes(layer(block), {1, inputs});
    }
    std::vector<double> limits;
    for (const DividedCost::Worker* worker : team) limits.push_back((free_bytes(worker->node, divided) - slack) / whole);
    const double all = std::accumulate(speeds.begin(), speeds.end(), 0.0);
    if (std::ranges::equal(speeds, limits, [&](double speed, double limit) { return speed / all <= limit; })) return speeds;
    return limited_shares(speeds, limits).value_or(speeds);
  }

  double bytes_on(std::size_t member, const Division& division) const {
    double bytes = 0;
    for (const auto& [block, sizes] : division.layers) bytes += part_bytes(layer(block), sizes.parts[member]);
    return bytes;
  }

  // Nothing if a node lacks the memory.
  std::optional<Division> divide(const NeuronTeam& team, const std::vector<std::uint32_t>& divided) const {
    if (free_bytes(source_, divided) < 0) return std::nullopt;
    Division division{.shares = given_.shares.empty() ? shares_within_memory(team, divided) : given_.shares, .layers = {}};
    for (const std::uint32_t block : divided) division.layers[block] = sizes_of(block, division.shares);
    for (std::size_t i = 0; i < team.size(); ++i)
      if (bytes_on(i, division) > free_bytes(team[i]->node, divided)) return std::nullopt;
    return division;
  }

  // The layers that are faster divided, and then the largest others until all fits; at least one.
  std::optional<TileOffer> offer_on(const NeuronTeam& team) const {
    std::vector<std::uint32_t> divided = given_.blocks, others;
    if (divided.empty()) {
      const std::vector<double> shares = given_.shares.empty() ? speeds_of(team) : given_.shares;
      for (const std::uint32_t block : layers_)
        (divided.size() < kDividedLayersMax && pays(team, block, shares) ? divided : others).push_back(block);
    }
    for (auto next = others.begin();; divided.push_back(*next++)) {
      if (const auto division = divided.empty() ? std::nullopt : divide(team, divided)) return offer_of(team, *division);
      if (next == others.end() || divided.size() == kDividedLayersMax) return std::nullopt;
    }
  }

  // The offer up to the block from which on layers are divided.
  TileOffer offer_before(std::uint32_t first) const {
    if (strips_) {
      TileOffer offer = *strips_;
      const Millis behind = offer.estimate.stages.back().compute;
      offer.estimate.stages.pop_back();
      offer.estimate.bill.compute(source_, -behind.count());
      offer.estimate.compute -= behind;
      offer.latency -= behind;
      return offer;
    }
    const Undivided before = undivided(0, first, {});
    TileOffer offer{.latency = before.time};
    offer.estimate.bill = empty_bill(*cost_.cluster);
    offer.estimate.bill.compute(source_, before.time.count());
    offer.estimate.compute = before.time;
    offer.estimate.stages.push_back(
        {node(source_).name, first > 0, 0, std::max(first, 1U) - 1, before.time, before.bytes, kStageBeforeTiles});
    return offer;
  }

  TileOffer offer_of(const NeuronTeam& team, const Division& division) const {
    PlanNeurons planned{.clusters = given_.clusters, .outliers = given_.outliers};
    for (const auto& [block, sizes] : division.layers) planned.blocks.push_back(block);
    const std::uint32_t first = strips_ ? strips_->last_block + 1 : planned.blocks.front();
    TileOffer offer = offer_before(first);
    Estimate& predicted = offer.estimate;
    std::vector<double> compute_ms(team.size());
    for (const auto& [block, sizes] : division.layers) {
      const LayerCost cost = layer_cost(team, block, sizes);
      for (std::size_t i = 0; i < team.size(); ++i) {
        compute_ms[i] += cost.loads[i].compute_ms;
        if (cost.loads[i].back_bytes > 0) add_transfers(*cost_.cluster, cost.loads[i], predicted.bill);
      }
      predicted.bill.compute(source_, cost.outliers_ms);
      predicted.compute += Millis(std::ranges::max(cost.loads, {}, &DividedCost::Load::compute_ms).compute_ms);
      offer.in_tiles += Millis(cost.ms);
      offer.latency += Millis(cost.ms);
    }
    offer.nodes.clear();
    for (std::size_t i = 0; i < team.size(); ++i) {
      const std::size_t index = team[i]->node;
      if (!strips_ && given_.shares.empty() && division.shares[i] == 0) continue;
      offer.nodes.push_back(node(index).name);
      planned.shares.push_back(division.shares[i]);
      auto stage = std::ranges::find(predicted.stages, divided_stage(index), &StageEstimate::at);
      if (stage == predicted.stages.end())
        stage = predicted.stages.insert(stage, {node(index).name, true, first, first, Millis(0), 0, divided_stage(index)});
      stage->last_block = planned.blocks.back();
      stage->compute += Millis(compute_ms[i]);
      stage->memory_bytes += static_cast<Bytes>(bytes_on(i, division));
      predicted.bill.compute(index, compute_ms[i]);
      offer.bytes_each = std::max(offer.bytes_each, stage->memory_bytes);
    }
    const Undivided behind = undivided(first, block_count(), planned.blocks);
    if (first + planned.blocks.size() < block_count()) {
      std::uint32_t begin = first;
      while (division.layers.contains(begin)) ++begin;
      predicted.stages.push_back(
          {node(source_).name, true, begin, block_count() - 1, behind.time, behind.bytes, kStageBehindTiles});
    }
    predicted.bill.compute(source_, behind.time.count());
    predicted.compute += behind.time;
    offer.latency += behind.time;
    offer.bytes_behind = behind.bytes;
    if (!strips_) offer.last_block = planned.blocks.back();
    offer.neurons = std::move(planned);
    complete_estimate(cost_, offer);
    return offer;
  }

  const CostInput& cost_;
  const TileConstraints& constraints_;
  const PlanNeurons& given_;
  const LayerSizer sizer_;
  const std::size_t source_;
  const Profile& here_;
  const std::vector<DividedCost::Worker> workers_;
  std::optional<TileOffer> strips_;
  std::vector<std::uint32_t> layers_;  // that can be divided, the largest first
};

// Partitions the model's layers, once for each block and set of shares.
class ModelSizer {
 public:
  ModelSizer(const LoadedModel& loaded, const Profile& profile, const PlanNeurons& how)
      : loaded_(loaded), profile_(profile), how_(how) {}

  // A layer that cannot be read counts as dense; its error is what status() returns.
  LayerSizes operator()(std::uint32_t block, const std::vector<double>& shares) {
    const auto [found, is_new] = known_.try_emplace({block, shares}, dense_sizes(*profile_.blocks[block].dense, shares));
    if (!is_new) return found->second;
    const auto layer = DenseLayer::read(*loaded_.engine, loaded_.model, loaded_.chain, block);
    if (!layer) errors_.try_emplace(block, layer.error());
    if (!layer || !how_.clusters) return found->second;
    const NeuronPartition partition = partition_clusters(layer->weights(), shares, how_.outliers);
    found->second = {.parts = {}, .outliers = static_cast<double>(partition.outliers.size())};
    for (const NeuronPart& part : partition.parts)
      found->second.parts.push_back({static_cast<double>(part.neurons.size()), static_cast<double>(part.inputs.size())});
    return found->second;
  }

  Status status(const std::vector<std::uint32_t>& blocks) const {
    for (const std::uint32_t block : blocks)
      if (const auto found = errors_.find(block); found != errors_.end()) return found->second;
    return {};
  }

 private:
  const LoadedModel& loaded_;
  const Profile& profile_;
  const PlanNeurons& how_;
  std::map<std::pair<std::uint32_t, std::vector<double>>, LayerSizes> known_;
  std::map<std::uint32_t, Error> errors_;
};

}  // namespace

std::optional<TileOffer> offer_neurons(const CostInput& cost, const TileConstraints& constraints) {
  return NeuronSearch(cost, constraints, nullptr).run();
}

Result<TileOffer> offer_neurons(const CostInput& cost, const TileConstraints& constraints, const LoadedModel& loaded) {
  TileConstraints narrowed = constraints;
  const std::optional<TileOffer> dense = offer_neurons(cost, constraints);
  if (dense) {
    narrowed.nodes = dense->nodes;
    narrowed.neurons->shares = dense->neurons->shares;
    if (constraints.is_strips) narrowed.last_block = dense->last_block;
  }
  std::uint32_t first = 0;
  if (constraints.is_strips) {
    TIDELINE_TRY(const BlockRange blocks, divided_blocks(loaded.model, loaded.chain, narrowed.last_block, "strips"));
    TIDELINE_TRY([[maybe_unused]] const StripPart part, make_strips(loaded.model, loaded.chain, blocks.first, blocks.last));
    first = blocks.last + 1;
  }
  TIDELINE_TRY([[maybe_unused]] const auto layers, dense_layers(loaded.model, loaded.chain, first, constraints.neurons->blocks));
  ModelSizer sizer(loaded, *cost.profiles[static_cast<std::size_t>(cost.cluster->source)], *constraints.neurons);
  auto offer = NeuronSearch(cost, narrowed, std::ref(sizer)).run();
  // The shares may fit the nodes' memory only with the layers that they were chosen for.
  if (!offer && dense) {
    narrowed.neurons->blocks = dense->neurons->blocks;
    offer = NeuronSearch(cost, narrowed, std::ref(sizer)).run();
  }
  if (!offer)
    return Error{ErrorCode::kInfeasible, "the nodes have too little memory for the divided layers, or the source for the rest"};
  TIDELINE_CHECK_OK(sizer.status(offer->neurons->blocks));
  return std::move(*offer);
}

}  // namespace tideline
