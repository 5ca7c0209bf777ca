#include "planning/choose/tile_offer.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <iterator>
#include <limits>
#include <map>
#include <set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/units.h"
#include "planning/choose/tile_shape.h"
#include "planning/plan/program.h"

namespace tideline {
namespace {

constexpr std::uint32_t kGridMost = 8;
// The masks at the picture's border, and kernels that have less to do at once: measured on convolutional networks.
constexpr double kTileOverhead = 1.05;
// Tiles that hand something on differ in size, which engines run a little slower, and cut and join each such tensor.
constexpr double kOverlapOverhead = 1.3;
constexpr double kHandOnMs = 0.2;

// A link in one direction.
struct Way {
  std::uint32_t link = 0;
  bool is_back = false;
  double ms_per_byte = 0;
  auto operator<=>(const Way& other) const { return std::pair(link, is_back) <=> std::pair(other.link, other.is_back); }
};
struct Worker {
  std::size_t node = 0;
  std::vector<Way> ways;
  double fixed_ms = 0;  // of a request, there and back
};

// The nodes that a request can reach, each with its way there. Errors of the plan or its estimate leave a node out.
std::vector<Worker> workers_of(const CostInput& cost) {
  constexpr Bytes kProbe = 1'000'000;
  const Profile probe{.blocks = {{.name = "tile"}}, .cuts = {{.bytes = kProbe}, {.bytes = kProbe}}};
  const CostInput of_probe{.cluster = cost.cluster,
                           .profiles = std::vector<const Profile*>(cost.profiles.size(), &probe),
                           .hop_overhead = cost.hop_overhead};
  std::vector<Worker> workers;
  for (std::size_t node = 0; node < cost.cluster->nodes.size(); ++node) {
    const Plan there{.planner = "tiles",
                     .model_sha256 = probe.model_sha256,
                     .chain_sha256 = probe.chain_sha256,
                     .segments = {{.node = cost.cluster->nodes[node].name, .first_block = 0, .last_block = 0}}};
    const auto plan = complete_plan(there, *cost.cluster);
    const auto estimated = plan ? estimate(of_probe, *plan) : Result<Estimate>(plan.error());
    if (!estimated) continue;
    Worker worker{.node = node, .ways = {}};
    for (const HopEstimate& hop : estimated->hops) {
      worker.ways.push_back({hop.link, false, hop.forward.count() / kProbe});
      worker.ways.push_back({hop.link, true, hop.back.count() / kProbe});
      worker.fixed_ms += (hop.rtt + hop.overhead).count();
    }
    workers.push_back(std::move(worker));
  }
  return workers;
}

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
    members_.push_back({&worker, each});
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
  std::size_t node(std::size_t member) const { return members_[member].worker->node; }

 private:
  struct Member {
    const Worker* worker = nullptr;
    double each_ms = 0;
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
  Search(const CostInput& cost, std::uint32_t first, std::uint32_t furthest)
      : cost_(cost),
        here_(*cost.profiles[index(cost.cluster->source)]),
        first_(first),
        furthest_(furthest),
        workers_(workers_of(cost)) {}

  std::optional<TileOffer> run() {
    for (std::uint32_t last = first_; last <= furthest_; ++last) {
      // Where less crosses than before: behind a pool, and at the end.
      if (last < furthest_ && here_.cuts[last + 1].bytes >= here_.cuts[last].bytes) continue;
      const TileArithmetic tiles(here_, first_, last, kGridMost);
      for (std::uint32_t rows = 1; rows <= kGridMost; ++rows)
        for (std::uint32_t columns = 1; columns <= kGridMost; ++columns)
          for (const bool reuse : {false, true})
            if (const auto shapes = rows * columns > 1 ? tiles.shapes({rows, columns}, reuse) : std::nullopt)
              look_at(*shapes, {rows, columns}, last, reuse);
    }
    return std::move(best_);
  }

 private:
  static std::size_t index(NodeId node) { return static_cast<std::size_t>(node); }

  // What the source does alone.
  Millis time_alone(std::uint32_t last) const {
    const auto blocks = static_cast<std::uint32_t>(here_.blocks.size());
    Millis time{0};
    if (first_ > 0) time += segment_time(here_, 0, first_ - 1);
    if (last + 1 < blocks) time += segment_time(here_, last + 1, blocks - 1);
    return time * cost_.cluster->nodes[index(cost_.cluster->source)].slowdown;
  }

  void look_at(const TileShapes& shapes, const TileGrid& grid, std::uint32_t last, bool reuse) {
    const Millis alone = time_alone(last);
    if (best_ && alone >= best_->latency) return;
    const auto blocks = static_cast<std::uint32_t>(here_.blocks.size());
    const std::size_t source = index(cost_.cluster->source);
    const Bytes each = shapes.parameter_bytes + shapes.activation_bytes;
    const Bytes behind = last + 1 < blocks ? segment_memory_bytes(here_, last + 1, blocks - 1) : 0;
    if (behind > memory_of(source)) return;
    // The second colour begins when the first is done: later than it does, and never too early.
    double ms = 0;
    std::set<std::size_t> nodes;
    for (const TileShape& shape : shapes.kinds) {
      Crew crew(shape.sent_bytes, shape.back_bytes);
      std::map<const Profile*, double> computed;
      for (const Worker& worker : workers_) {
        if (each + (worker.node == source ? behind : 0) > memory_of(worker.node)) continue;
        const Profile& profile = *cost_.profiles[worker.node];
        const auto [time, is_new] = computed.try_emplace(&profile, 0);
        if (is_new) time->second = compute_ms(profile, shape);
        crew.add(worker, time->second * cost_.cluster->nodes[worker.node].slowdown);
      }
      if (crew.size() == 0) return;
      crew.sort();
      const double most = best_ ? (best_->latency - alone).count() - ms : crew.one_by_one(shape.count);
      if (!crew.is_done_within(most, shape.count)) return;
      const double time = crew.time_of(shape.count, most);
      const std::vector<std::size_t> done = crew.done_within(time, shape.count);
      for (std::size_t member = 0; member < done.size(); ++member)
        if (done[member] > 0) nodes.insert(crew.node(member));
      ms += time;
    }
    if (best_ && Millis(ms) + alone >= best_->latency) return;
    best_ = TileOffer{.grid = grid,
                      .last_block = last,
                      .reuse = reuse,
                      .nodes = {},
                      .bytes_each = each,
                      .bytes_behind = behind,
                      .latency = Millis(ms) + alone,
                      .in_tiles = Millis(ms)};
    for (const std::size_t node : nodes) best_->nodes.push_back(cost_.cluster->nodes[node].name);
  }

  double compute_ms(const Profile& profile, const TileShape& shape) const {
    Millis time{0};
    for (std::size_t i = 0; i < shape.shares.size(); ++i) time += profile.blocks[first_ + i].time * shape.shares[i];
    if (shape.handed == 0) return (profile.segment_overhead + kTileOverhead * time).count();
    return (profile.segment_overhead + kOverlapOverhead * time).count() + kHandOnMs * static_cast<double>(shape.handed);
  }
  Bytes memory_of(std::size_t node) const {
    return cost_.cluster->nodes[node].memory_bytes.value_or(std::numeric_limits<Bytes>::max());
  }

  const CostInput& cost_;
  const Profile& here_;
  const std::uint32_t first_;
  const std::uint32_t furthest_;
  const std::vector<Worker> workers_;
  std::optional<TileOffer> best_;
};

}  // namespace

std::optional<TileOffer> offer_tiles(const CostInput& cost) {
  const std::vector<BlockProfile>& blocks = cost.profiles[static_cast<std::size_t>(cost.cluster->source)]->blocks;
  const auto can_be_cut = [](const BlockProfile& block) { return block.reach.size() == 2; };
  const auto first = std::find_if(blocks.begin(), blocks.end(), can_be_cut);
  if (first == blocks.end()) return std::nullopt;
  const auto end = std::find_if_not(first, blocks.end(), can_be_cut);
  return Search(cost, static_cast<std::uint32_t>(first - blocks.begin()), static_cast<std::uint32_t>(end - blocks.begin()) - 1)
      .run();
}

void add_reach(const LoadedModel& loaded, Profile& profile) {
  const std::uint32_t first = loaded.chain.blocks.front().step ? kInputSteps : 0;
  const auto in_a_file = [](const BlockSight& side) {
    return std::max({side.reach.length, side.reach.scale, side.reach.before, side.read, side.made}) <= limits::kImageSideMax &&
           side.wider <= limits::kImageSideMax;
  };
  std::uint32_t block = first;
  for (const std::array<BlockSight, 2>& sight : sight_of(loaded.model, loaded.chain, first)) {
    if (!std::all_of(sight.begin(), sight.end(), in_a_file)) break;
    std::vector<BlockReach>& reach = profile.blocks[block++].reach;
    reach.clear();
    for (const BlockSight& side : sight)
      reach.push_back({.extent = side.reach.length,
                       .stride = side.reach.scale,
                       .padding = side.reach.before,
                       .read = side.read,
                       .made = side.made,
                       .wider = side.wider});
  }
}

std::string command_of(const TileOffer& offer) {
  return fmt::format("tideline tiles MODEL --cluster FILE --grid {}x{} --last-block {} --nodes {}{}", offer.grid.rows,
                     offer.grid.columns, offer.last_block, fmt::join(offer.nodes, ","), offer.reuse ? " --reuse yes" : "");
}

std::string in_words(const TileOffer& offer) {
  return fmt::format("in {}x{} tiles on {} it fits, with {} each, and takes about {}: {}", offer.grid.rows, offer.grid.columns,
                     fmt::join(offer.nodes, ", "), format_bytes(offer.bytes_each), format_millis(offer.latency),
                     command_of(offer));
}

}  // namespace tideline
