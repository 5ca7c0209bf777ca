#include "runtime/gating/cache_placement.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/text.h"
#include "net/client/stage_cache.h"

namespace tideline {
namespace {

// Empty without shared caches, and for a plan that its deployment is going to refuse.
std::vector<ProgramStage> stages_with_caches(const std::vector<GatedCache>& caches, const Chain& chain, const Plan& plan,
                                             const Cluster& cluster) {
  if (!has_shared(caches)) return {};
  ProgramShape shape = shape_of(chain);
  shape.caches = caches;
  auto program = lower(plan, cluster, shape);
  return program ? std::move(program->stages) : std::vector<ProgramStage>();
}

bool has_cache_at_source(const std::vector<ProgramStage>& stages, std::uint32_t cache) {
  return std::ranges::any_of(stages, [&](const ProgramStage& stage) {
    return stage.node == stages.front().node && std::ranges::count(stage.caches, cache) > 0;
  });
}

}  // namespace

std::vector<std::string> sharing_notes(const std::vector<GatedCache>& caches, const Chain& chain, const Plan& plan,
                                       const Cluster& cluster) {
  std::vector<std::string> notes;
  if (cluster.nodes.size() < 2) return notes;
  std::string edge;  // the last one before the stage
  for (const ProgramStage& stage : stages_with_caches(caches, chain, plan, cluster)) {
    const Tier tier = cluster.nodes[node_index(cluster, stage.node)].tier;
    if (tier == Tier::kEdge) edge = stage.node;
    for (const std::uint32_t number : stage.caches) {
      const GatedCache& cache = caches[number];
      if (cache.shared.empty()) continue;
      const std::string block = printable(chain.blocks[cache.after - 1].name);
      if (tier == Tier::kDevice)
        notes.push_back(
            fmt::format("the shared cache '{}' is on the device '{}', where other devices do not reach it: in this plan no edge "
                        "or cloud node computes or receives the output of '{}'",
                        cache.shared, stage.node, block));
      else if (tier == Tier::kCloud && !edge.empty())
        notes.push_back(
            fmt::format("the shared cache '{}' is on '{}', so its hits save no traffic: in this plan the edge node '{}' does not "
                        "compute '{}'",
                        cache.shared, stage.node, edge, block));
    }
  }
  return notes;
}

bool may_refuse_sharing(const Error& error) {
  return error.code == ErrorCode::kPermissionDenied || error.code == ErrorCode::kOverloaded;
}

std::vector<GatedCache> standby_caches(std::vector<GatedCache> caches, const Chain& chain, const Plan& standby, const Plan& main,
                                       const Cluster& cluster) {
  const std::vector<ProgramStage> before = stages_with_caches(caches, chain, main, cluster);
  const std::vector<ProgramStage> after = stages_with_caches(caches, chain, standby, cluster);
  for (std::uint32_t i = 0; i < caches.size(); ++i)
    if (has_cache_at_source(after, i) && !has_cache_at_source(before, i)) caches[i].shared.clear();
  return caches;
}

}  // namespace tideline
