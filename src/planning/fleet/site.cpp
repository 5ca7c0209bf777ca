#include "planning/fleet/site.h"

#include <algorithm>
#include <map>
#include <tuple>

#include <fmt/format.h>

#include "core/codec/entropy_coded.h"
#include "core/codec/video.h"
#include "planning/cost/cost.h"
#include "planning/fleet/all_cores.h"
#include "planning/fleet/alone.h"
#include "planning/fleet/task_budget.h"
#include "planning/plan/image_cuts.h"
#include "planning/profile/core_speeds.h"
#include "planning/profile/input_codec.h"

namespace tideline::fleet {
namespace {

constexpr double kBytesPerMb = 1e6;
// JPEG files of a camera's video change results, so its own packets may take this much more.
constexpr double kExactVideoFactor = 1.5;

Error infeasible(std::string message) { return {ErrorCode::kInfeasible, std::move(message)}; }

// One task with the links of its sources.
struct Placed {
  const FleetTask* task = nullptr;
  const Profile* profile = nullptr;  // for bytes: the same in all profiles of the model
  std::vector<SitePath> ways;        // by source
  double input_mb = 0;
  std::uint32_t blocks = 0;
};

class SiteBuilder {
 public:
  SiteBuilder(const Fleet& fleet, const FleetProfiles& profiles) : fleet_(fleet), profiles_(profiles) {}

  Result<SiteInstance> build(bool is_checked) {
    for (const FleetTask& task : fleet_.tasks) {
      TIDELINE_TRY(Placed placed, place(task));
      tasks_.push_back(std::move(placed));
    }
    if (is_checked) TIDELINE_CHECK_OK(check_alone(fleet_, profiles_));
    add_servers();
    for (const Placed& placed : tasks_) add_task(placed);
    TIDELINE_CHECK_OK(schedule::validate(site_.instance, "the fleet's instance"));
    return std::move(site_);
  }

 private:
  Result<Placed> place(const FleetTask& task) {
    Placed placed{.task = &task, .profile = nullptr, .ways = {}};
    const auto unsupported = [&](std::string_view why) {
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}': {}; this site requires `model: queueing` and `policy: price`, since scheduling "
                               "instances have one fixed path through a gateway to a cloud",
                               task.name, why)};
    };
    if (task.node) return unsupported("it is pinned with `node`");
    for (const FleetSource& source : task.sources) {
      const auto way = site_path_of(fleet_.cluster, source.node);
      if (!way) return unsupported(way.error().message);
      if (profiles_.of_task(task)[way->gateway] == nullptr || profiles_.of_task(task)[way->cloud] == nullptr)
        return unsupported("its default path has no profile");
      placed.ways.push_back(*way);
    }
    placed.profile = profiles_.of_task(task)[placed.ways.front().gateway];
    placed.input_mb = picture_form(task, *placed.profile).bytes / kBytesPerMb;
    placed.blocks = static_cast<std::uint32_t>(placed.profile->blocks.size());
    if (task.keep_on_source > placed.blocks)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}' keeps {} blocks at its source (keep_on_source), and model '{}' has {}", task.name,
                               task.keep_on_source, fleet_.models[task.model].name, placed.blocks)};
    return placed;
  }

  void add_servers() {
    server_of_.assign(fleet_.cluster.nodes.size(), 0);
    std::vector<std::size_t> uplink(fleet_.cluster.nodes.size(), SitePath::kNoLink);
    for (const Placed& placed : tasks_)
      for (const SitePath& way : placed.ways) uplink[way.gateway] = way.uplink;
    for (std::size_t node = 0; node < uplink.size(); ++node) {
      if (uplink[node] == SitePath::kNoLink) continue;
      server_of_[node] = static_cast<std::uint32_t>(site_.gateways.size());
      site_.gateways.push_back(node);
      site_.uplinks.push_back(uplink[node]);
      site_.instance.servers.push_back({.bandwidth_mbit_s = 8 * fleet_.cluster.links[uplink[node]].bytes_per_s / kBytesPerMb,
                                        .capacity_gflop_s = kMsPerSecond});
      site_.instance.server_names.push_back(fleet_.cluster.nodes[node].name);
    }
  }

  // Work is that of the slowest gateway and the slowest cloud of a task with several.
  std::uint32_t model_of(const Placed& placed) {
    const FleetTask& task = *placed.task;
    std::vector<std::size_t> nodes;
    for (const SitePath& way : placed.ways) nodes.insert(nodes.end(), {way.gateway, way.cloud});
    const auto [entry, is_new] = models_.try_emplace(std::tuple(task.model, task.camera.format, task.keep_on_source,
                                                                codec_key(task), task.tolerance, video_bytes(task), nodes),
                                                     static_cast<std::uint32_t>(site_.instance.models.size()));
    if (!is_new) return entry->second;
    schedule::TaskModel model{.name = fleet_.models[task.model].name, .layers = {}};
    const double input_bytes = placed.input_mb * kBytesPerMb;
    const auto rest = [&](std::uint32_t k) {
      double most = 0;
      for (const SitePath& way : placed.ways) {
        const double own = run_ms(fleet_, profiles_, task, way.cloud, k, placed.blocks);
        if (own == 0) continue;
        most = std::max(most, own + crossing_of(fleet_, profiles_, task, way, k).decode_ms);
      }
      return most / placed.input_mb / static_cast<double>(placed.ways.size());
    };
    model.rest_gflop_per_mb.push_back(rest(0));
    double work = 0;
    for (std::uint32_t k = std::max(kept_blocks(profiles_, task), 1u); k <= placed.blocks; ++k) {
      double sent = 0;
      for (const SitePath& way : placed.ways) {
        const Crossing crossing = crossing_of(fleet_, profiles_, task, way, k);
        sent = std::max(sent, crossing.bytes);
        const double own = run_ms(fleet_, profiles_, task, way.gateway, 0, k);
        work = std::max(work, (own + crossing.encode_ms) / placed.input_mb);
      }
      model.layers.push_back({.ratio = sent / input_bytes, .gflop_per_mb = work});
      model.rest_gflop_per_mb.push_back(rest(k));
    }
    site_.instance.models.push_back(std::move(model));
    return entry->second;
  }

  // Of one source: the way from the device, round trips and the way of the result.
  double fixed_s(const Placed& placed, std::size_t i) const {
    const SitePath& way = placed.ways[i];
    const auto result = static_cast<double>(placed.profile->cuts.back().bytes);
    const auto call_ms = [&](const Link& link, double bytes) {
      return move_cost(link.bytes_per_s, link.rtt, {}).of(bytes) + move_cost(link.back_bytes_per_s, link.rtt, {}).of(result);
    };
    double ms = call_ms(fleet_.cluster.links[way.uplink], 0);
    if (way.access != SitePath::kNoLink) ms += call_ms(fleet_.cluster.links[way.access], placed.input_mb * kBytesPerMb);
    return ms / kMsPerSecond;
  }

  void add_task(const Placed& placed) {
    const FleetTask& task = *placed.task;
    schedule::Task entry{.model = model_of(placed),
                         .raw_stays = task.keep_on_source > 0,
                         .latency_s = task.time_left().count() / kMsPerSecond,
                         .rate_hz = task.rate_hz,
                         .first_touch = site_.instance.touches.size(),
                         .touch_count = static_cast<std::uint32_t>(placed.ways.size())};
    for (std::size_t i = 0; i < placed.ways.size(); ++i) {
      entry.fixed_s = std::max(entry.fixed_s, fixed_s(placed, i));
      site_.instance.touches.push_back(
          {.server = server_of_[placed.ways[i].gateway], .data_mb_s = task.rate_hz * placed.input_mb});
    }
    std::sort(site_.instance.touches.begin() + static_cast<std::ptrdiff_t>(entry.first_touch), site_.instance.touches.end(),
              [](const schedule::Touch& a, const schedule::Touch& b) { return a.server < b.server; });
    site_.instance.tasks.push_back(entry);
    site_.instance.task_names.push_back(task.name);
    site_.first_blocks.push_back(std::max(kept_blocks(profiles_, task), 1u));
  }

  const Fleet& fleet_;
  const FleetProfiles& profiles_;
  SiteInstance site_;
  std::vector<Placed> tasks_;
  std::vector<std::uint32_t> server_of_;  // by node
  std::map<std::tuple<std::size_t, camera::FrameFormat, std::uint32_t, std::string, double, double, std::vector<std::size_t>>,
           std::uint32_t>
      models_;
};

}  // namespace

double run_ms(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, std::size_t node, std::uint32_t first,
              std::uint32_t last) {
  if (first >= last) return 0;
  return fleet.cluster.nodes[node].slowdown * segment_time(*profiles.of_task(task)[node], first, last - 1).count();
}

Result<SiteInstance> site_instance(const Fleet& fleet, const FleetProfiles& profiles) {
  if (!fleet.power_budget_w.empty())
    return Error{ErrorCode::kInvalidArgument, "a scheduling instance cannot express `power_budget`: remove it"};
  for (const FleetTask& task : fleet.tasks)
    if (!task.allowed_cuts.empty())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("task '{}': a scheduling instance cannot express `allowed_cuts`, which requires `model: "
                               "queueing` and a policy other than all-edge and all-cloud",
                               task.name)};
  return SiteBuilder(fleet, profiles).build(true);
}

Result<SiteInstance> unchecked_site_instance(const Fleet& fleet, const FleetProfiles& profiles) {
  return SiteBuilder(fleet, profiles).build(false);
}

double video_bytes(const FleetTask& task) {
  const FrameOrigin& frames = task.frames;
  // This process decodes such a camera too, so its gates and sinks have their images.
  if (task.camera.video_bytes_per_s > 0) return static_cast<double>(task.camera.video_bytes_per_s) / task.rate_hz;
  const auto wants_pictures = [](const answers::AnswerSink& place) { return place.wants_pictures(); };
  if (task.has_image_gates || std::any_of(task.answers.begin(), task.answers.end(), wants_pictures)) return 0;
  if (frames.key_frame_bytes > 0) return static_cast<double>(frames.key_frame_bytes);
  // All frames travel, however few are wanted as pictures.
  double least_share = 1;
  for (const FleetSource& source : task.sources) least_share = std::min(least_share, source.share);
  return frames.video_bytes_per_s / (task.rate_hz * least_share);
}

PictureForm picture_form(const FleetTask& task, const Profile& profile) {
  const auto picture = static_cast<double>(profile.cuts[sends_pixels(task) ? kDecodedCut : 0].bytes);
  const double video = video_bytes(task);
  const bool is_recoded = task.camera.format.is_scaled && !sends_pixels(task);
  if (video == 0 || video >= (is_recoded ? kExactVideoFactor : 1) * picture) return {.bytes = picture};
  return {.codec = std::string(name_of(task.frames.key_frame_bytes > 0 ? kKeyFrames : kVideo)), .bytes = video};
}

Crossing crossing_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const SitePath& way,
                     std::uint32_t blocks) {
  // A gateway that only sends may have no profile.
  const Profile& gateway = *profiles.of_task(task)[blocks == 0 ? way.cloud : way.gateway];
  // Nothing that has run whole on the gateway goes to the cloud.
  if (blocks == gateway.blocks.size()) return {};
  if (blocks == 0) {
    const PictureForm form = picture_form(task, gateway);
    return {.codec = form.codec, .bytes = form.bytes};
  }
  Crossing best{.bytes = static_cast<double>(gateway.cuts[blocks].bytes)};
  // The range codec is lossless, and only profiled for a model that is made for it, so a task need not name it.
  for (const std::string_view codec : {std::string_view(task.codec), kRangeCodec}) {
    const CodecProfile* there = codec_profile(gateway, codec);
    if (there == nullptr || static_cast<double>(there->bytes[blocks]) >= best.bytes) continue;
    const CodecProfile* back = codec_profile(*profiles.of_task(task)[way.cloud], codec);
    if (back == nullptr || (find_codec(codec)->is_lossy() && !(there->max_rel_error[blocks] <= task.tolerance))) continue;
    best = {.codec = there->name,
            .bytes = static_cast<double>(there->bytes[blocks]),
            .encode_ms = fleet.cluster.nodes[way.gateway].slowdown * there->encode[blocks].count(),
            .decode_ms = fleet.cluster.nodes[way.cloud].slowdown * back->decode[blocks].count()};
  }
  // These bytes are of the task's own frames, and not of the profile's sample.
  if (const LossyOption* option = option_at(task, fleet.models[task.model].variant, blocks);
      option != nullptr && (option->codec == best.codec || is_image_codec(option->codec)))
    return {.codec = option->codec, .bytes = option->bytes};
  return best;
}

Plan plan_of(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route) {
  const auto way = path_of(fleet.cluster, task, route);
  const FleetSource& source = task.sources[route.source];
  const std::uint32_t blocks = route.blocks;
  const FleetTask own = on_route(fleet, task, route);
  const Profile& profile = *profiles.of_task(own)[route.server];
  const std::string& gateway = fleet.cluster.nodes[way->gateway].name;
  const std::string& cloud = fleet.cluster.nodes[way->cloud].name;
  const auto count = static_cast<std::uint32_t>(profile.blocks.size());
  Plan plan{.planner = "fleet", .model_sha256 = profile.model_sha256, .chain_sha256 = profile.chain_sha256};
  plan.variant = fleet.models[own.model].variant;
  plan.has_weak_boxes = task.max_loss && fleet.cluster.result_to == ResultTo::kSource.place;
  const bool has_device = way->access != SitePath::kNoLink;
  if (has_device) plan.route.push_back(fleet.cluster.nodes[source.node].name);
  const auto first = static_cast<std::uint32_t>(plan.route.size());
  plan.route.push_back(gateway);
  if (blocks > 0) plan.segments.push_back({.at = first, .node = gateway, .first_block = 0, .last_block = blocks - 1});
  if (blocks < count) {
    plan.route.insert(plan.route.end(), {cloud, gateway});
    plan.segments.push_back({.at = first + 1, .node = cloud, .first_block = blocks, .last_block = count - 1});
  }
  if (has_device) plan.route.push_back(fleet.cluster.nodes[source.node].name);
  const std::string crossing = crossing_of(fleet, profiles, own, *way, blocks).codec;
  const std::string access = has_device ? picture_form(task, profile).codec : "raw";
  if (crossing != "raw" || access != "raw") {
    plan.codecs.assign(plan.route.size() - 1, "raw");
    plan.codecs.front() = access;
    if (crossing != "raw") plan.codecs[first] = crossing;
    if (crossing != "raw" && blocks > 0 && task.tolerance > 0) plan.tolerance = task.tolerance;
  }
  return plan;
}

Result<Estimate> estimate_alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task,
                                const TaskRoute& route) {
  const SitePath way = path_of(fleet.cluster, task, route).value();
  // Of the site only the way: sites of hundreds of nodes are asked for every task and cut.
  std::vector<std::size_t> nodes{way.gateway}, links;
  if (way.uplink != SitePath::kNoLink) {
    nodes.push_back(way.cloud);
    links.push_back(way.uplink);
  }
  if (way.access != SitePath::kNoLink) {
    nodes.insert(nodes.begin(), task.sources[route.source].node);
    links.insert(links.begin(), way.access);
  }
  Cluster cluster;
  CostInput input{.cluster = &cluster, .profiles = {}};
  const FleetTask own = on_route(fleet, task, route);
  for (const std::size_t node : nodes) {
    cluster.nodes.push_back(fleet.cluster.nodes[node]);
    const Profile* profile = profiles.of_task(own)[node];
    input.profiles.push_back(profile != nullptr ? profile : profiles.of_task(own)[way.cloud]);
  }
  for (std::size_t i = 0; i < links.size(); ++i) {
    Link& link = cluster.links.emplace_back(fleet.cluster.links[links[i]]);
    link.from = static_cast<NodeId>(i);
    link.to = static_cast<NodeId>(i + 1);
  }
  // Profiles know no cameras.
  std::vector<Profile> with_video;
  if (const PictureForm form = picture_form(task, *input.profiles.front()); form.codec != "raw" || sends_pixels(task)) {
    for (const Profile* profile : input.profiles) with_video.push_back(*profile);
    for (std::size_t i = 0; i < with_video.size(); ++i) {
      if (sends_pixels(task)) count_input_as_pixels(with_video[i]);
      if (form.codec != "raw") add_input_codec(with_video[i], form.codec, static_cast<Bytes>(form.bytes));
      input.profiles[i] = &with_video[i];
    }
  }
  std::vector<Profile> with_option;
  if (const LossyOption* option = option_at(task, route.variant, route.blocks)) {
    LossyOptions one = task.lossy;
    one.options = {*option};
    for (const Profile* profile : input.profiles) with_option.push_back(*profile);
    for (std::size_t i = 0; i < with_option.size(); ++i) {
      with_option[i].variant = option->variant;
      use_lossy_options(one, with_option[i]);
      input.profiles[i] = &with_option[i];
    }
  }
  TIDELINE_TRY(Estimate estimated, estimate(input, plan_of(fleet, profiles, task, route)));
  if (!estimated.infeasible.empty()) return infeasible(fmt::format("task '{}': {}", task.name, estimated.infeasible));
  if (estimated.latency + (fleet.profile_margin - 1) * estimated.compute > task.time_left() &&
      may_take_all_cores(fleet, profiles, task, route)) {
    std::vector<Profile> lone;
    lone.reserve(input.profiles.size());
    for (const Profile*& profile : input.profiles) profile = &lone.emplace_back(for_lone_request(*profile));
    TIDELINE_TRY(estimated, estimate(input, plan_of(fleet, profiles, task, route)));
    estimated.takes_all_cores = true;
  }
  for (HopEstimate& hop : estimated.hops) hop.link = static_cast<std::uint32_t>(links[hop.link]);
  return estimated;
}

Result<Millis> alone(const Fleet& fleet, const FleetProfiles& profiles, const FleetTask& task, const TaskRoute& route) {
  TIDELINE_TRY(const Estimate estimated, estimate_alone(fleet, profiles, task, route));
  return estimated.latency;
}

std::string cut_name(const Profile& profile, std::uint32_t blocks) {
  if (blocks == 0) return "the input";
  if (blocks == profile.blocks.size()) return "the output";
  return profile.blocks[blocks - 1].name;
}

}  // namespace tideline::fleet
