// DividedCost: what the predictions of tiles and of strips have in common. Internal to choose/.
//
// Its profiles have one block for each group (models/tiles/tiles.h), and its block numbers are theirs.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "planning/choose/tile_offer.h"
#include "planning/choose/tile_shape.h"

namespace tideline {

class DividedCost {
 public:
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
  // Of one worker, for one frame.
  struct Load {
    const Worker* worker = nullptr;
    double compute_ms = 0;
    double sent_bytes = 0;
    double back_bytes = 0;
  };
  using Loads = std::map<std::size_t, Load>;  // by node

  // `cost` must outlive it.
  DividedCost(const CostInput& cost, const TileConstraints& constraints);

  // The nodes that the constraints allow and a request can reach.
  const std::vector<Worker>& workers() const { return workers_; }
  std::uint32_t first() const { return first_; }
  // The last blocks that are worth trying, where the source can hold the rest. Empty: nothing can be divided.
  const std::vector<std::uint32_t>& ends() const { return ends_; }
  const Profile& profile(std::size_t node) const { return grouped_.at(cost_.profiles[node]); }
  const Profile& of_source() const { return profile(source_); }
  double slowdown(std::size_t node) const { return cost_.cluster->nodes[node].slowdown; }
  bool can_hold(std::size_t node, Bytes bytes, std::uint32_t last) const;
  // Of `bytes` of the tensor at a cut, in the constraints' codec: their size, and the time to encode and decode them.
  double coded_bytes(std::uint32_t cut, double bytes) const;
  Millis coding_time(std::size_t from, std::size_t to, std::uint32_t cut, double bytes) const;
  // The same for a tile's region and result, if that node computes it.
  Millis coding_time(std::size_t node, std::uint32_t last, const TileShape& shape) const;
  // What the source computes alone.
  Millis time_alone(std::uint32_t last) const { return time_before() + time_behind(last); }
  // All but the mode and the grid.
  TileOffer offer(std::uint32_t last, Millis divided, Bytes bytes_each, const Loads& loads) const;

 private:
  void group_blocks(const std::string& codec);
  Millis time_before() const;
  Millis time_behind(std::uint32_t last) const;
  Bytes bytes_behind(std::uint32_t last) const;

  const CostInput& cost_;
  const std::size_t source_;
  std::vector<Worker> workers_;
  std::map<const Profile*, Profile> grouped_;
  std::vector<std::uint32_t> last_blocks_;  // of the model, by group
  std::uint32_t first_ = 0;
  std::vector<std::uint32_t> ends_;
};

// Those of `names` (empty: all nodes) that a request can reach, each with its way there.
std::vector<DividedCost::Worker> reachable_workers(const CostInput& cost, const std::vector<std::string>& names);
Bill empty_bill(const Cluster& cluster);
void add_transfers(const Cluster& cluster, const DividedCost::Load& load, Bill& bill);
// Derives the rest of the offer's estimate from its latency, and from the estimate's bill and compute time.
void complete_estimate(const CostInput& cost, TileOffer& offer);

// The strips with the lowest latency on all workers that can hold theirs.
std::optional<TileOffer> offer_strips(const DividedCost& cost);

}  // namespace tideline
