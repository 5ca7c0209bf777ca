#include "planning/fleet/task_routes.h"

#include <algorithm>
#include <set>
#include <tuple>

#include <fmt/format.h>

#include "planning/fleet/site.h"
#include "planning/fleet/task_budget.h"
#include "planning/fleet/task_variants.h"

namespace tideline::fleet {
namespace {

constexpr std::size_t kNoLink = SitePath::kNoLink;

std::size_t target_of(const Cluster& cluster, std::size_t link) { return static_cast<std::size_t>(cluster.links[link].to); }

// The links from a node to nodes of that tier, widest first.
std::vector<std::size_t> links_to_tier(const Cluster& cluster, std::size_t from, Tier tier) {
  const auto range = std::ranges::equal_range(cluster.links, static_cast<NodeId>(from), {}, &Link::from);
  std::vector<std::size_t> links;
  for (auto link = range.begin(); link != range.end(); ++link)
    if (cluster.nodes[static_cast<std::size_t>(link->to)].tier == tier)
      links.push_back(static_cast<std::size_t>(link - cluster.links.begin()));
  const auto is_wider = [&](std::size_t a, std::size_t b) { return cluster.links[a].bytes_per_s > cluster.links[b].bytes_per_s; };
  std::ranges::stable_sort(links, is_wider);
  return links;
}

// The same paths for each server of the gateway: clouds, then neighbouring gateways.
std::vector<SitePath> paths_through(const Cluster& cluster, std::size_t source, const SitePath& alone) {
  std::vector<SitePath> paths;
  for (const Tier tier : {Tier::kCloud, Tier::kEdge})
    for (const std::size_t uplink : links_to_tier(cluster, alone.gateway, tier)) {
      if (target_of(cluster, uplink) == source) continue;
      SitePath& path = paths.emplace_back(alone);
      path.cloud = target_of(cluster, uplink);
      path.uplink = uplink;
    }
  return paths;
}

SitePath ending_at(std::size_t node, std::size_t access) { return {.gateway = node, .cloud = node, .access = access}; }

// One list for each gateway.
std::vector<std::vector<SitePath>> paths_of_device(const Fleet& fleet, std::size_t device) {
  const Cluster& cluster = fleet.cluster;
  std::vector<std::vector<SitePath>> lists;
  for (const std::size_t access : links_to_tier(cluster, device, Tier::kEdge)) {
    const SitePath alone = ending_at(target_of(cluster, access), access);
    if (lists.emplace_back(paths_through(cluster, device, alone)).empty()) lists.back() = {alone};
  }
  for (const std::size_t uplink : links_to_tier(cluster, device, Tier::kCloud))
    lists.push_back({{.gateway = device, .cloud = target_of(cluster, uplink), .uplink = uplink, .gateway_computes = false}});
  // A device that has lost its gateway does not take over the gateway's work.
  const auto is_lost = [&](const SiteResource& link) {
    return link.from == device && cluster.nodes[link.to].tier != Tier::kDevice;
  };
  if (lists.empty() && std::ranges::none_of(fleet.down, is_lost)) lists.push_back({ending_at(device, kNoLink)});
  return lists;
}

std::vector<std::vector<SitePath>> paths_of_gateway(const Cluster& cluster, const FleetTask& task, std::size_t source) {
  std::vector<std::vector<SitePath>> lists{paths_through(cluster, source, ending_at(source, kNoLink))};
  if (lists.front().empty()) lists.front() = {ending_at(source, kNoLink)};
  if (task.keep_on_source > 0 || !task.devices.empty()) return lists;
  // Servers that only a neighbour reaches.
  for (const std::size_t access : links_to_tier(cluster, source, Tier::kEdge)) {
    lists.push_back(paths_through(cluster, source, ending_at(target_of(cluster, access), access)));
    std::erase_if(lists.back(), [&](const SitePath& path) { return link_between(cluster, source, path.cloud) != kNoLink; });
  }
  return lists;
}

// The links from a pinned task's source to the gateways that may forward its requests.
std::vector<std::size_t> links_to_gateways(const Cluster& cluster, const FleetTask& task, std::size_t source) {
  if (!task.via) return links_to_tier(cluster, source, Tier::kEdge);
  const auto gateway = std::ranges::find(cluster.nodes, *task.via, &Node::name);
  if (gateway == cluster.nodes.end() || gateway->tier != Tier::kEdge) return {};
  const std::size_t link = link_between(cluster, source, static_cast<std::size_t>(gateway - cluster.nodes.begin()));
  if (link == kNoLink) return {};
  return {link};
}

std::vector<SitePath> paths_to_pin(const Cluster& cluster, const FleetTask& task, std::size_t source) {
  const std::size_t pin = *task.node;
  const bool may_be_direct = task.via.value_or("").empty();
  if (pin == source && may_be_direct) return {ending_at(pin, kNoLink)};
  std::vector<SitePath> paths;
  if (const std::size_t link = link_between(cluster, source, pin); link != kNoLink && may_be_direct) {
    if (cluster.nodes[source].tier == Tier::kDevice && cluster.nodes[pin].tier == Tier::kEdge) return {ending_at(pin, link)};
    paths.push_back({.gateway = source, .cloud = pin, .uplink = link, .gateway_computes = task.keep_on_source > 0});
  }
  if (pin == source || task.keep_on_source > 0 || !task.devices.empty()) return paths;
  for (const std::size_t access : links_to_gateways(cluster, task, source)) {
    const std::size_t via = target_of(cluster, access);
    if (const std::size_t uplink = link_between(cluster, via, pin); uplink != kNoLink)
      paths.push_back({.gateway = via, .cloud = pin, .access = access, .uplink = uplink, .gateway_computes = false});
  }
  return paths;
}

template <class T>
void append_to_key(std::string& key, const T& value) {
  if constexpr (std::is_scalar_v<T>) {
    key.append(reinterpret_cast<const char*>(&value), sizeof value);
  } else if constexpr (requires { value.has_value(); }) {
    append_to_key(key, value.has_value());
    if (value) append_to_key(key, *value);
  } else if constexpr (requires { value.size(); }) {
    append_to_key(key, value.size());
    for (const auto& item : value) append_to_key(key, item);
  } else {
    const auto& [first, second] = value;
    append_to_key(key, first);
    append_to_key(key, second);
  }
}

}  // namespace

FleetTask on_route(const Fleet& fleet, const FleetTask& task, const TaskRoute& route) {
  return route.variant.empty() ? task : with_variant(fleet, task, route.variant);
}

std::size_t link_between(const Cluster& cluster, std::size_t from, std::size_t to) {
  const auto ends = [](const Link& link) { return std::pair(link.from, link.to); };
  const std::pair wanted(static_cast<NodeId>(from), static_cast<NodeId>(to));
  const auto found = std::ranges::lower_bound(cluster.links, wanted, {}, ends);
  return found != cluster.links.end() && ends(*found) == wanted ? static_cast<std::size_t>(found - cluster.links.begin())
                                                                : kNoLink;
}

Result<SitePath> site_path_of(const Cluster& cluster, std::size_t source) {
  const Node& node = cluster.nodes[source];
  const auto none = [](std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; };
  SitePath way{.gateway = source};
  if (node.tier == Tier::kCloud) return none(fmt::format("the source '{}' is of tier cloud", node.name));
  if (node.tier == Tier::kDevice) {
    const std::vector<std::size_t> links = links_to_tier(cluster, source, Tier::kEdge);
    if (links.empty()) return none(fmt::format("no link of the cluster leads from '{}' to a node of tier edge", node.name));
    way.access = links.front();
    way.gateway = target_of(cluster, way.access);
  }
  const std::vector<std::size_t> uplinks = links_to_tier(cluster, way.gateway, Tier::kCloud);
  if (uplinks.empty())
    return none(fmt::format("no link of the cluster leads from '{}' to a node of tier cloud", cluster.nodes[way.gateway].name));
  way.uplink = uplinks.front();
  way.cloud = target_of(cluster, way.uplink);
  return way;
}

std::vector<SitePath> paths_of(const Fleet& fleet, const FleetTask& task, std::size_t source) {
  const std::size_t node = task.sources[source].node;
  if (std::ranges::find(fleet.down, SiteResource::engine(node)) != fleet.down.end()) return {};
  if (task.parties) return {ending_at(node, kNoLink)};
  if (task.node) return paths_to_pin(fleet.cluster, task, node);
  const auto lists = fleet.cluster.nodes[node].tier == Tier::kDevice ? paths_of_device(fleet, node)
                                                                     : paths_of_gateway(fleet.cluster, task, node);
  // The best of each gateway, then the second best of each.
  std::vector<SitePath> paths;
  std::set<std::size_t> reached;
  std::size_t ranks = 0;
  for (const std::vector<SitePath>& list : lists) ranks = std::max(ranks, list.size());
  for (std::size_t rank = 0; rank < ranks; ++rank)
    for (const std::vector<SitePath>& list : lists) {
      if (rank >= list.size()) continue;
      const std::size_t before = reached.size();
      reached.insert({list[rank].gateway, list[rank].cloud});
      if (paths.size() < kPathsMax || reached.size() > before) paths.push_back(list[rank]);
    }
  if (task.avoided.empty()) return paths;
  std::vector<SitePath> others;
  for (SitePath path : paths) {
    if (std::ranges::count(task.avoided, path.gateway) > 0) continue;
    if (std::ranges::count(task.avoided, path.cloud) > 0) {
      if (!path.gateway_computes) continue;
      path = ending_at(path.gateway, path.access);
    }
    if (std::ranges::count(others, path) == 0) others.push_back(path);
  }
  return others.empty() ? paths : others;
}

std::vector<SitePath> measured_paths_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                        std::size_t source) {
  const auto is_measured = [&](std::size_t node) {
    const Profile* profile = profiles.of[task.model][node];
    return profile != nullptr && (task.codec == "raw" || codec_profile(*profile, task.codec) != nullptr);
  };
  std::vector<SitePath> paths;
  for (SitePath path : paths_of(fleet, task, source)) {
    if (path.gateway_computes && !is_measured(path.gateway)) continue;
    if (!is_measured(path.cloud)) {
      if (!path.gateway_computes || task.node) continue;
      path = ending_at(path.gateway, path.access);
    }
    if (std::ranges::find(paths, path) == paths.end()) paths.push_back(path);
  }
  return paths;
}

std::uint32_t kept_blocks(const FleetProfiles& profiles, const FleetTask& task) {
  if (task.keep_on_source == 0) return 0;
  // All profiles of a model are of one chain.
  for (const Profile* profile : profiles.of[task.model]) {
    if (profile == nullptr) continue;
    // A fitted variant has other blocks, so it leaves the source only at its bottleneck.
    for (const LossyOption& option : task.lossy.options)
      if (option.sha256 == profile->model_sha256.hex())
        return option.codec.empty() || option.cut < task.keep_on_source ? static_cast<std::uint32_t>(profile->blocks.size())
                                                                        : option.cut;
    return std::max(task.keep_on_source, profile->noise_cut);
  }
  return task.keep_on_source;
}

std::optional<TaskRoute> route_on(const FleetProfiles& profiles, const FleetTask& task, std::size_t source, const SitePath& path,
                                  std::uint32_t blocks, std::uint32_t count) {
  const std::uint32_t kept = kept_blocks(profiles, task);
  if (kept > count) return std::nullopt;
  if (path.uplink == kNoLink) {
    blocks = count;
  } else if (task.node || !path.gateway_computes) {
    blocks = kept;
    if (blocks == count) return std::nullopt;
  }
  blocks = std::clamp(blocks, kept, count);
  const auto is_listed = [&](std::uint32_t allowed) { return (allowed == kAllBlocks ? count : allowed) == blocks; };
  if (!task.allowed_cuts.empty() && std::ranges::none_of(task.allowed_cuts, is_listed)) return std::nullopt;
  return TaskRoute{
      .source = source, .gateway = path.gateway, .server = blocks == count ? path.gateway : path.cloud, .blocks = blocks};
}

std::optional<SitePath> path_of(const Cluster& cluster, const FleetTask& task, const TaskRoute& route) {
  const std::size_t source = task.sources[route.source].node;
  const SitePath path{.gateway = route.gateway,
                      .cloud = route.server,
                      .access = link_between(cluster, source, route.gateway),
                      .uplink = link_between(cluster, route.gateway, route.server)};
  if ((path.access == kNoLink && source != route.gateway) || (path.uplink == kNoLink && route.gateway != route.server))
    return std::nullopt;
  return path;
}

std::uint32_t block_count(const FleetProfiles& profiles, const FleetTask& task, const SitePath& path) {
  return static_cast<std::uint32_t>(profiles.of[task.model][path.cloud]->blocks.size());
}

std::optional<TaskPlacement> default_placement(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                               std::uint32_t blocks) {
  TaskPlacement placement;
  for (std::size_t i = 0; i < task.sources.size(); ++i) {
    const auto path = site_path_of(fleet.cluster, task.sources[i].node);
    if (!path || profiles.of[task.model][path->cloud] == nullptr) return std::nullopt;
    const bool is_whole = blocks >= block_count(profiles, task, *path);
    placement.push_back(
        {.source = i, .gateway = path->gateway, .server = is_whole ? path->gateway : path->cloud, .blocks = blocks});
  }
  return placement;
}

bool is_valid(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskPlacement& placement) {
  if (placement.empty() || !std::ranges::is_sorted(placement) || placement.back().source >= task.sources.size()) return false;
  if (placement.size() > task.sources.size() && !replicas_conflict(task).empty()) return false;
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    if (replicas_of(placement, i) == 0) return false;
  return std::ranges::all_of(placement, [&](const TaskRoute& route) {
    const FleetTask own = on_route(fleet, task, route);
    if (!route.variant.empty() && (fleet.models[own.model].variant.empty() || !may_run_model(fleet, task, own.model)))
      return false;
    const TaskRoute plain{route.source, route.gateway, route.server, route.blocks};
    return std::ranges::any_of(measured_paths_of(fleet, profiles, own, route.source), [&](const SitePath& path) {
      return route_on(profiles, own, route.source, path, route.blocks, block_count(profiles, own, path)) == plain;
    });
  });
}

std::string replicas_conflict(const FleetTask& task) {
  if (task.node) return "it is pinned to one node";
  if (task.frames.is_on_node())
    return "a node sends all frames of its camera along one route; give the camera's address under `frames` instead";
  if (task.has_state) return "each request needs the state from the previous one";
  if (task.sources.size() > 1) return "it has several sources";
  return "";
}

std::size_t replicas_of(const TaskPlacement& placement, std::size_t source) {
  return static_cast<std::size_t>(std::ranges::count(placement, source, &TaskRoute::source));
}

double spacing_of(const TaskPlacement& placement, const TaskRoute& route) {
  double turns = 0;
  for (const TaskRoute& other : placement) turns += other.source == route.source ? other.turns : 0;
  return turns / route.turns;
}

double rate_on(const FleetTask& task, const TaskPlacement& placement, const TaskRoute& route) {
  return task.rate_hz * task.sources[route.source].share / spacing_of(placement, route);
}

std::string task_key(const FleetTask& task, EqualIn respect) {
  // A new member of FleetTask does not compile until it is named here. Add it below if it can change a plan.
  const auto& [name, model, sources, rate_hz, deadline, priority, keep_on_source, drop, codec, tolerance, frames, answers,
               devices, devices_take, node_sinks, has_image_gates, allows_tiles, forced_tiling, node, tiled, camera, min_accuracy,
               zones, has_state, window_hz, then, stealing, via, max_leakage, avoided, leakage_file, parties, exit, max_loss,
               lossy, keeps_only_for_noise, may_follow, allowed_cuts, kept_layer, allowed_layers, classes] = task;
  const auto& [width, height, is_scaled, jpeg_bytes] = camera.format;
  std::string key;
  const auto add = [&](const auto&... values) { (append_to_key(key, values), ...); };
  add(sources, rate_hz, (respect == EqualIn::kKind ? task.time_left() : deadline).count(), keep_on_source, allowed_cuts);
  if (respect == EqualIn::kDemand) return key;
  add(node, via, frames.kind, avoided);
  if (respect == EqualIn::kSettings)
    add(priority, min_accuracy, codec, drop, max_loss.value_or(0));
  else
    add(model, codec_key(task), tolerance, video_bytes(task), frames.is_on_node(), devices, width, height, is_scaled, jpeg_bytes,
        camera.decoding, allows_tiles, forced_tiling ? tiles_word(*forced_tiling) : "", stealing, parties);
  return key;
}

}  // namespace tideline::fleet
