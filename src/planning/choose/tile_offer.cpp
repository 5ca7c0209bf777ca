#include "planning/choose/tile_offer.h"

#include <algorithm>
#include <cmath>
#include <map>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/units.h"
#include "models/neurons/dense_layer.h"
#include "models/tiles/overlaps.h"
#include "models/tiles/strips.h"
#include "models/tiles/tiling.h"
#include "planning/choose/divided_cost.h"
#include "planning/choose/neuron_offer.h"
#include "planning/choose/tile_shape.h"
#include "planning/plan/tiling.h"

namespace tideline {
namespace {

constexpr std::uint32_t kGridMost = 8;

using Way = DividedCost::Way;
using Worker = DividedCost::Worker;

// The nodes that compute the tiles of one shape, and when all are back.
class Crew {
 public:
  Crew(double region_bytes, double result_bytes) : region_(region_bytes), result_(result_bytes) {}

  void add(const Worker& worker, double compute_ms) {
    double each = compute_ms + worker.fixed_ms;
    for (const Way& way : worker.ways) each += time_on(way);
    // While the first region is on a link, and the last result not yet, the link has nothing else of theirs to carry.
    for (const Way& way : worker.ways) {
      const auto [found, is_new] = rest_.try_emplace(way, each - time_on(way));
      if (!is_new) found->second = std::min(found->second, each - time_on(way));
    }
    members_.push_back({&worker, each, compute_ms});
  }
  std::size_t size() const { return members_.size(); }
  // The fastest first: they leave as little as can be to the others.
  void sort() {
    std::stable_sort(members_.begin(), members_.end(), [](const Member& a, const Member& b) { return a.each_ms < b.each_ms; });
  }

  // How many tiles each does of `wanted`, when all are to be back after `ms`; [member].
  std::vector<std::size_t> done_within(double ms, std::size_t wanted) const {
    std::map<Way, double> left;
    for (const auto& [way, rest] : rest_) left[way] = whole((ms - rest) / std::max(time_on(way), kShortest));
    std::vector<std::size_t> done;
    for (const Member& member : members_) {
      double most = std::min(whole(ms / std::max(member.each_ms, kShortest)), static_cast<double>(wanted));
      for (const Way& way : member.worker->ways) most = std::min(most, left[way]);
      for (const Way& way : member.worker->ways) left[way] -= most;
      done.push_back(static_cast<std::size_t>(most));
      wanted -= done.back();
    }
    return done;
  }
  bool is_done_within(double ms, std::size_t tiles) const {
    for (const std::size_t done : done_within(ms, tiles)) tiles -= done;
    return tiles == 0;
  }
  // REQUIRES: it is done within `most_ms`.
  double time_of(std::size_t tiles, double most_ms) const {
    constexpr int kHalvings = 40;
    double least = 0;
    for (int i = 0; i < kHalvings; ++i) {
      const double middle = (least + most_ms) / 2;
      (is_done_within(middle, tiles) ? most_ms : least) = middle;
    }
    return most_ms;
  }
  double one_by_one(std::size_t tiles) const { return members_.front().each_ms * static_cast<double>(tiles) * (1 + 1e-9); }
  // What the members do for `tiles` tiles that are back after `ms`.
  void add_loads(double ms, std::size_t tiles, DividedCost::Loads& loads) const {
    const std::vector<std::size_t> done = done_within(ms, tiles);
    for (std::size_t i = 0; i < done.size(); ++i) {
      if (done[i] == 0) continue;
      const auto count = static_cast<double>(done[i]);
      DividedCost::Load& load = loads[members_[i].worker->node];
      load.worker = members_[i].worker;
      load.compute_ms += count * members_[i].compute_ms;
      load.sent_bytes += count * region_;
      load.back_bytes += count * result_;
    }
  }

 private:
  struct Member {
    const Worker* worker = nullptr;
    double each_ms = 0;
    double compute_ms = 0;
  };
  static constexpr double kShortest = 1e-9;
  static double whole(double count) { return std::max(0.0, std::floor(count)); }
  double time_on(const Way& way) const { return way.ms_per_byte * (way.is_back ? result_ : region_); }

  double region_;
  double result_;
  std::vector<Member> members_;
  std::map<Way, double> rest_;  // what the soonest of its tiles takes elsewhere
};

// Looks through all grids and ends.
class Search {
 public:
  Search(const DividedCost& cost, const TileConstraints& constraints) : cost_(cost), constraints_(constraints) {}

  std::optional<TileOffer> run() {
    const std::vector<TileGrid> all = grids();
    const std::uint32_t parts_most = std::max(all.back().rows, all.back().columns);
    for (const std::uint32_t last : cost_.ends()) {
      const TileArithmetic tiles(cost_.of_source(), cost_.first(), last, parts_most);
      for (const TileGrid& grid : all)
        for (const bool reuse : {false, true})
          if (const auto shapes = constraints_.reuse.value_or(reuse) == reuse ? tiles.shapes(grid, reuse) : std::nullopt)
            look_at(*shapes, grid, last, reuse);
    }
    return std::move(best_);
  }

 private:
  // The largest last.
  std::vector<TileGrid> grids() const {
    if (constraints_.grid) return {*constraints_.grid};
    std::vector<TileGrid> all;
    for (std::uint32_t rows = 1; rows <= kGridMost; ++rows)
      for (std::uint32_t columns = rows == 1 ? 2 : 1; columns <= kGridMost; ++columns) all.push_back({rows, columns});
    return all;
  }

  Crew crew_for(const TileShape& shape, Bytes each, std::uint32_t last) const {
    Crew crew(cost_.coded_bytes(cost_.first(), shape.sent_bytes), cost_.coded_bytes(last + 1, shape.back_bytes));
    std::map<const Profile*, double> computed;
    for (const Worker& worker : cost_.workers()) {
      if (!cost_.can_hold(worker.node, each, last)) continue;
      const Profile& profile = cost_.profile(worker.node);
      const auto [time, is_new] = computed.try_emplace(&profile, 0);
      if (is_new) time->second = tile_time(profile, cost_.first(), shape).count();
      crew.add(worker, time->second * cost_.slowdown(worker.node) + cost_.coding_time(worker.node, last, shape).count());
    }
    crew.sort();
    return crew;
  }

  void look_at(const TileShapes& shapes, const TileGrid& grid, std::uint32_t last, bool reuse) {
    const Millis alone = cost_.time_alone(last);
    if (best_ && alone >= best_->latency) return;
    const Bytes each = shapes.parameter_bytes + shapes.activation_bytes;
    // The second colour begins when the first is done: later than it does, and never too early.
    double ms = 0;
    DividedCost::Loads loads;
    for (const TileShape& shape : shapes.kinds) {
      const Crew crew = crew_for(shape, each, last);
      if (crew.size() == 0) return;
      const double most = best_ ? (best_->latency - alone).count() - ms : crew.one_by_one(shape.count);
      if (!crew.is_done_within(most, shape.count)) return;
      const double time = crew.time_of(shape.count, most);
      crew.add_loads(time, shape.count, loads);
      ms += time;
    }
    if (best_ && Millis(ms) + alone >= best_->latency) return;
    best_ = cost_.offer(last, Millis(ms), each, loads);
    best_->grid = grid;
    best_->reuse = reuse;
  }

  const DividedCost& cost_;
  const TileConstraints& constraints_;
  std::optional<TileOffer> best_;
};

// Whether the model can be divided so.
Status check_division(const LoadedModel& loaded, const TileConstraints& how) {
  if (how.is_strips) {
    TIDELINE_TRY(const BlockRange blocks, divided_blocks(loaded.model, loaded.chain, how.last_block, "strips"));
    TIDELINE_TRY([[maybe_unused]] const StripPart part, make_strips(loaded.model, loaded.chain, blocks.first, blocks.last));
    return {};
  }
  const TileGrid grid = how.grid.value_or(TileGrid{});
  TIDELINE_TRY(const Tiling tiling, best_tiling(loaded.model, loaded.chain, grid, how.last_block, 1));
  if (!how.reuse.value_or(false)) return {};
  TIDELINE_TRY(const OverlapTiles part,
               make_overlap_tiles(loaded.model, loaded.chain, tiling.first_block, tiling.last_block, grid));
  // The prediction counts one exchange for each group of blocks, so its tensors must fit one frame.
  if (part.borders.size() + 2 > limits::kFrameTensorsMax)
    return Error{ErrorCode::kUnsupported, "reusing overlaps would exchange too many tensors"};
  return {};
}

std::optional<BlockDense> dense_sizes_of(const LoadedModel& loaded, std::uint32_t block) {
  if (!is_dense_layer(loaded.model, loaded.chain, block)) return std::nullopt;
  const Cut& input = loaded.chain.cuts[block];
  const std::int64_t inputs = input.tensors.front().shape.back();
  return BlockDense{.batch = static_cast<std::int64_t>(input.bytes / sizeof(float)) / inputs,
                    .inputs = inputs,
                    .outputs = loaded.chain.cuts[block + 1].tensors.front().shape.back()};
}

PlanTiling tiling_of(const TileOffer& offer) {
  if (offer.neurons && !offer.is_strips)
    return {.kind = PlanTiling::Kind::kNeurons, .nodes = offer.nodes, .neurons = offer.neurons};
  return {.kind = offer.is_strips ? PlanTiling::Kind::kStrips : PlanTiling::Kind::kTiles,
          .rows = offer.grid.rows,
          .columns = offer.grid.columns,
          .reuse = offer.reuse,
          .last_block = offer.last_block,
          .nodes = offer.nodes,
          .neurons = offer.neurons};
}

}  // namespace

TileConstraints constraints_of(const PlanTiling& tiling) {
  TileConstraints constraints{.is_strips = tiling.kind == PlanTiling::Kind::kStrips,
                              .reuse = tiling.reuse,
                              .last_block = tiling.last_block,
                              .nodes = tiling.nodes,
                              .neurons = tiling.neurons};
  if (tiling.kind == PlanTiling::Kind::kTiles) constraints.grid = TileGrid{tiling.rows, tiling.columns};
  return constraints;
}

std::optional<TileOffer> offer_tiles(const CostInput& cost, const TileConstraints& constraints) {
  if (constraints.neurons) return offer_neurons(cost, constraints);
  const DividedCost divided(cost, constraints);
  return constraints.is_strips ? offer_strips(divided) : Search(divided, constraints).run();
}

Result<TileOffer> offer_tiles(const CostInput& cost, TileConstraints constraints, const LoadedModel& loaded) {
  // A stored profile may have no reach, or that of single blocks.
  const auto source = static_cast<std::size_t>(cost.cluster->source);
  Profile with_reach = *cost.profiles[source];
  add_reach(loaded, with_reach);
  CostInput current = cost;
  std::ranges::replace(current.profiles, cost.profiles[source], &with_reach);
  if (constraints.neurons) return offer_neurons(current, constraints, loaded);
  while (auto offer = offer_tiles(current, constraints)) {
    const Status possible = check_division(loaded, {offer->is_strips, offer->grid, offer->reuse, offer->last_block});
    if (possible) return std::move(*offer);
    if (!offer->reuse || constraints.reuse) return possible.error();
    constraints.reuse = false;
  }
  TIDELINE_CHECK_OK(check_division(loaded, constraints));
  return Error{ErrorCode::kInfeasible, "the nodes have too little memory for the divided blocks, or the source for the rest"};
}

Plan plan_of(const TileOffer& offer, const CostInput& cost) {
  const Profile& profile = *cost.profiles.front();
  return make_tiled_plan(
      tiling_of(offer), *cost.cluster, profile.model_sha256,
      {.chain_sha256 = profile.chain_sha256, .block_count = static_cast<std::uint32_t>(profile.blocks.size())});
}

bool has_fixed_input_size(const LoadedModel& loaded) {
  if (loaded.chain.input) return !loaded.chain.input->follow;
  const Graph& graph = loaded.model.graph();
  return std::ranges::none_of(graph.inputs,
                              [&](TensorId id) { return std::ranges::count(graph.tensor(id).spec.shape, kUnknownDim) > 0; });
}

void add_reach(const LoadedModel& loaded, Profile& profile) {
  const auto in_a_file = [](const BlockSight& side) {
    return std::max({side.reach.length, side.reach.scale, side.reach.before, side.read, side.made}) <= limits::kImageSideMax &&
           side.wider <= limits::kImageSideMax;
  };
  for (std::uint32_t block = 0; block < profile.blocks.size(); ++block) {
    profile.blocks[block].reach.clear();
    profile.blocks[block].dense = dense_sizes_of(loaded, block);
  }
  for (const GroupSight& group : sight_of(loaded.model, loaded.chain, first_tiled_block(loaded.model, loaded.chain))) {
    if (!std::ranges::all_of(group.sides, in_a_file)) break;
    std::vector<BlockReach>& reach = profile.blocks[group.last_block].reach;
    for (const BlockSight& side : group.sides)
      reach.push_back({.extent = side.reach.length,
                       .stride = side.reach.scale,
                       .padding = side.reach.before,
                       .read = side.read,
                       .made = side.made,
                       .wider = side.wider});
  }
}

std::string command_of(const TileOffer& offer) {
  if (offer.neurons)
    return fmt::format("tideline tiles MODEL --cluster FILE{} --neurons --layers {} --nodes {} --shares {}",
                       offer.is_strips ? fmt::format(" --strips --last-block {}", offer.last_block) : "",
                       fmt::join(offer.neurons->blocks, ","), fmt::join(offer.nodes, ","), fmt::join(offer.neurons->shares, ","));
  const std::string how = offer.is_strips ? "--strips" : fmt::format("--grid {}x{}", offer.grid.rows, offer.grid.columns);
  return fmt::format("tideline tiles MODEL --cluster FILE {} --last-block {} --nodes {}{}", how, offer.last_block,
                     fmt::join(offer.nodes, ","), offer.reuse ? " --reuse yes" : "");
}

std::string in_words(const TileOffer& offer) {
  return fmt::format("in {} it fits, with {} each, and takes about {}: {}", describe(tiling_of(offer)),
                     format_bytes(offer.bytes_each), format_millis(offer.latency), command_of(offer));
}

}  // namespace tideline
