#include <algorithm>
#include <array>
#include <cmath>
#include <filesystem>
#include <numeric>
#include <set>

#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/energy.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/base/yaml.h"
#include "core/codec/codec.h"
#include "core/endpoints/camera_address.h"
#include "models/hub/reference.h"
#include "planning/choose/tiled_choice.h"
#include "planning/cluster/this_machine.h"
#include "planning/fleet/arrival_history.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/plan_fleet.h"
#include "planning/fleet/power_budget.h"
#include "planning/fleet/private_admission.h"
#include "planning/fleet/second_task.h"
#include "planning/fleet/task_check.h"
#include "planning/fleet/task_routes.h"
#include "planning/fleet/task_variants.h"
#include "planning/fleet/task_zones.h"
#include "planning/fleet/tile_admission.h"
#include "planning/plan/tiling.h"
#include "planning/task/options.h"
#include "planning/task/rules.h"

namespace tideline::fleet {
namespace {

constexpr double kShareTolerance = 1e-6;
// Frigate waits so long for an answer.
constexpr Millis kListenDeadline{100};
constexpr std::array<std::string_view, 3> kKindNames{"paper", "extended", "queueing"};

template <std::size_t N>
Result<std::size_t> one_of(const YamlNode& yaml, const std::array<std::string_view, N>& names) {
  TIDELINE_TRY(const std::string text, yaml.text());
  for (std::size_t i = 0; i < N; ++i)
    if (text == names[i]) return i;
  const std::string_view near = nearest(text, names);
  return yaml.error(near.empty() ? fmt::format("expected {}, found '{}'", fmt::join(names, " or "), printable(text))
                                 : fmt::format("unknown '{}'; did you mean '{}'?", printable(text), near));
}

Result<std::string> read_name(const YamlNode& yaml) {
  TIDELINE_TRY(std::string name, yaml.text());
  if (!is_name(name)) return yaml.error(fmt::format("a name must be {}, found '{}'", kNameRule, printable(name)));
  return name;
}

Result<std::size_t> read_node(const YamlNode& yaml, std::string_view text, const Cluster& cluster) {
  const std::size_t node = node_index(cluster, text);
  if (node < cluster.nodes.size()) return node;
  std::vector<std::string_view> names;
  for (const Node& each : cluster.nodes) names.push_back(each.name);
  const std::string_view near = nearest(text, names);
  return yaml.error(near.empty()
                        ? fmt::format("no node of the cluster is named '{}'", printable(text))
                        : fmt::format("no node of the cluster is named '{}'; did you mean '{}'?", printable(text), near));
}

Result<FleetModel> read_model(const YamlNode& yaml, const std::vector<FleetModel>& before, const Cluster& cluster) {
  TIDELINE_TRY(YamlMap map, yaml.map());
  FleetModel model;
  const YamlNode name = map.required("name");
  TIDELINE_TRY(model.name, read_name(name));
  for (const FleetModel& other : before)
    if (other.name == model.name) return name.error(fmt::format("the model '{}' appears twice", model.name));
  const YamlNode file = map.required("file");
  TIDELINE_TRY(model.file, file.text());
  if (model.file.empty()) return file.error("expected the name of an .onnx file");
  if (const auto reference = hub::parse_reference(model.file); !reference && hub::is_reference(model.file))
    return file.error(reference.error().message);
  TIDELINE_TRY(model.config, map.optional("config").text_or(""));
  TIDELINE_TRY(model.input, map.optional("input").text_or(""));
  if (const YamlNode frames = map.optional("frames"); frames.present()) {
    TIDELINE_TRY(const std::string from, frames.text());
    if (from != "stdin") return frames.error(fmt::format("expected stdin (or omit the key), found '{}'", printable(from)));
    for (const FleetModel& other : before)
      if (other.is_live) return frames.error(fmt::format("model '{}' already reads its frames from standard input", other.name));
    model.is_live = true;
  }
  if (const YamlNode profiles = map.optional("profiles"); profiles.present()) {
    if (auto by_node = profiles.map()) {
      for (const auto& [node, value] : by_node->entries()) {
        TIDELINE_TRY([[maybe_unused]] const std::size_t known, read_node(value, node, cluster));
        TIDELINE_TRY(model.profiles[node], value.text());
      }
    } else {
      TIDELINE_TRY(model.profile, profiles.text());
    }
  }
  TIDELINE_CHECK_OK(map.finish());
  return model;
}

Result<std::vector<FleetSource>> read_sources(const YamlNode& yaml, const Cluster& cluster) {
  std::vector<FleetSource> sources;
  auto shares = yaml.map();
  if (!shares) {
    TIDELINE_TRY(const std::string text, yaml.text());
    TIDELINE_TRY(const std::size_t node, read_node(yaml, text, cluster));
    return std::vector<FleetSource>{{.node = node}};
  }
  const auto entries = shares->entries();
  if (entries.empty() || entries.size() > limits::kFleetSourcesMax)
    return yaml.error(
        fmt::format("expected 1 to {} nodes with their shares, found {}", limits::kFleetSourcesMax, entries.size()));
  double total = 0;
  for (const auto& [name, value] : entries) {
    FleetSource source;
    TIDELINE_TRY(source.node, read_node(value, name, cluster));
    TIDELINE_TRY(source.share, value.number());
    if (!(source.share > 0 && source.share <= 1))
      return value.error(fmt::format("a share must be above 0 and at most 1, found {}", source.share));
    total += source.share;
    sources.push_back(source);
  }
  if (std::abs(total - 1) > kShareTolerance)
    return yaml.error(fmt::format("the shares add up to {:.6g}; write shares that add up to 1", total));
  std::sort(sources.begin(), sources.end(), [](const FleetSource& a, const FleetSource& b) { return a.node < b.node; });
  std::set<std::size_t> gateways;
  for (const FleetSource& source : sources)
    if (const auto way = site_path_of(cluster, source.node); way && !gateways.insert(way->gateway).second)
      return yaml.error("two of the sources have the same gateway: write one task for each of them");
  return sources;
}

// What a codec may lose has to be said; one that loses nothing needs no word.
Status read_tolerance(YamlMap& map, FleetTask& task) {
  const YamlNode codec = map.optional("codec");
  const YamlNode tolerance = map.optional("tolerance");
  TIDELINE_TRY(task.tolerance, tolerance.number_or(0));
  if (tolerance.present() && !(task.tolerance > 0 && task.tolerance <= 1))
    return tolerance.error(
        fmt::format("expected the allowed error as a fraction of the result's largest value, above 0 and at most 1, found {}",
                    task.tolerance));
  if (find_codec(task.codec)->is_lossy() && task.tolerance == 0)
    return codec.error(fmt::format(
        "codec '{}' is lossy: set the allowed error as a fraction of the result's largest value (tolerance: 0.05)", task.codec));
  return {};
}

// The list of sinks, under either of its keys.
Result<YamlNode> sinks_node(YamlMap& map) {
  const YamlNode events = map.optional("events");
  const YamlNode answers = map.optional("answers");
  if (events.present() && answers.present()) return events.error("`events` is another name for `answers`: give only one");
  return events.present() ? events : answers;
}

// Replaces the sinks of a task, or the default sinks of a fleet.
template <class Owner>
Status read_answers(const YamlNode& yaml, Owner& owner, std::vector<answers::SinkScope>* scopes = nullptr) {
  TIDELINE_TRY(const std::vector<YamlNode> list, yaml.list());
  if (list.size() > limits::kAnswerSinksMax)
    return yaml.error(fmt::format("at most {} sinks, found {}", limits::kAnswerSinksMax, list.size()));
  std::vector<answers::AnswerSink> sinks;
  std::vector<answers::NodeSink> node_sinks;
  for (const YamlNode& entry : list) {
    TIDELINE_TRY(std::optional<answers::NodeSink> on_node, answers::read_node_sink(entry));
    if (!on_node) {
      TIDELINE_TRY(sinks.emplace_back(), answers::read_answer_sink(entry, scopes != nullptr ? &scopes->emplace_back() : nullptr));
    } else if (std::find(node_sinks.begin(), node_sinks.end(), *on_node) == node_sinks.end()) {
      node_sinks.push_back(std::move(*on_node));
    }
  }
  owner.answers = SharedList(std::move(sinks));
  owner.node_sinks = SharedList(std::move(node_sinks));
  return {};
}

// Settings that depend on whether a node reads the task's camera.
Status check_node_camera(const YamlNode& entry, const Cluster& cluster, const FleetTask& task) {
  const bool is_read_by_node = task.frames.kind == FrameOrigin::Kind::kCamera;
  const auto is_destination = [&](const FleetSource& source) { return cluster.nodes[source.node].name == cluster.result_to; };
  if (is_read_by_node && cluster.result_to != "source" && !std::ranges::all_of(task.sources, is_destination))
    return entry.error(
        fmt::format("the results of a node's camera return to that node, but the cluster file has `result_to: {}`: remove "
                    "`result_to`, and list sinks under `events`",
                    cluster.result_to));
  if (task.node_sinks.empty()) return {};
  if (!is_read_by_node)
    return entry.error(fmt::format(
        "`node_sink: {}` needs a camera that a node reads: write frames: {{camera: NAME}}, or give this task other sinks",
        task.node_sinks[0].name));
  return {};
}

// Of a task whose devices answer together. The source asks each over a link, for what its own camera sees.
Status read_devices(const YamlNode& yaml, const Cluster& cluster, FleetTask& task) {
  TIDELINE_TRY(const std::vector<YamlNode> list, yaml.list());
  const std::size_t source = task.sources.front().node;
  if (task.sources.size() > 1 || cluster.nodes[source].tier != Tier::kEdge)
    return yaml.error("the source must be the one node of tier edge that queries the devices");
  if (task.frames.kind != FrameOrigin::Kind::kCamera)
    return yaml.error(
        "devices read their own cameras: write frames: {camera: NAME}, with the camera's name on each of their nodes");
  if (list.empty() || list.size() > limits::kFleetSourcesMax)
    return yaml.error(fmt::format("expected 1 to {} devices, found {}", limits::kFleetSourcesMax, list.size()));
  for (const YamlNode& entry : list) {
    TIDELINE_TRY(const std::string name, entry.text());
    TIDELINE_TRY(const std::size_t node, read_node(entry, name, cluster));
    if (std::find(task.devices.begin(), task.devices.end(), node) != task.devices.end())
      return entry.error(fmt::format("'{}' is named twice", name));
    if (std::none_of(cluster.links.begin(), cluster.links.end(), [&](const Link& link) {
          return static_cast<std::size_t>(link.from) == source && static_cast<std::size_t>(link.to) == node;
        }))
      return entry.error(fmt::format("no link leads from the source '{}' to '{}'", cluster.nodes[source].name, name));
    task.devices.push_back(node);
  }
  return {};
}

// Refuses the settings that a task with `devices` cannot follow.
Status check_group(YamlMap& map, const FleetTask& task) {
  if (task.frames.video_bytes_per_s > 0 || task.frames.key_frame_bytes > 0)
    return map.required("frames").error(
        "video is not supported with `devices`: they send scores and features, never frames; write frames: {camera: NAME}");
  if (const YamlNode drop = map.optional("drop"); drop.present() && task.drop != "oldest")
    return drop.error("a task with `devices` always uses its cameras' newest frames: write `oldest`, or remove the key");
  TIDELINE_TRY(const YamlNode own, sinks_node(map));
  if (own.present() && std::ranges::any_of(task.answers, &answers::AnswerSink::wants_pictures))
    return own.error("`pictures` and `picture` are not supported with `devices`: a group's images stay on its devices");
  return {};
}

// REQUIRES: the task's sources, keep_on_source and devices are read.
Status read_pin(const YamlNode& yaml, const Fleet& fleet, FleetTask& task) {
  TIDELINE_TRY(const std::string name, yaml.text());
  TIDELINE_TRY(task.node, read_node(yaml, name, fleet.cluster));
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    if (paths_of(fleet, task, i).empty())
      return yaml.error(fmt::format("no link leads from the source '{}' to '{}'{}",
                                    fleet.cluster.nodes[task.sources[i].node].name, name,
                                    task.keep_on_source > 0 || !task.devices.empty() ? "" : ", directly or through one gateway"));
  return {};
}

// REQUIRES: `node` is read.
Status read_via(const YamlNode& yaml, const Fleet& fleet, FleetTask& task) {
  if (!task.node) return yaml.error("only a task with `node` has a fixed route");
  TIDELINE_TRY(const std::vector<YamlNode> list, yaml.list());
  if (list.size() > 1) return yaml.error("a route has at most one gateway between the source and `node`");
  task.via.emplace();
  if (!list.empty()) {
    TIDELINE_TRY(task.via, list.front().text());
    TIDELINE_CHECK_OK(read_node(list.front(), *task.via, fleet.cluster));
    if (const std::string conflict = conflict_with(fleet, task, Feature::kVia); !conflict.empty()) return yaml.error(conflict);
  }
  for (std::size_t i = 0; i < task.sources.size(); ++i)
    if (paths_of(fleet, task, i).empty())
      return yaml.error(fmt::format("no route leads from the source '{}' to '{}' {}",
                                    fleet.cluster.nodes[task.sources[i].node].name, fleet.cluster.nodes[*task.node].name,
                                    list.empty() ? "directly" : fmt::format("through a node '{}' of tier edge", *task.via)));
  return {};
}

// REQUIRES: `tiles` is read.
Status read_work_stealing(const YamlNode& yaml, const Cluster& cluster, FleetTask& task) {
  if (!yaml.present()) return {};
  TIDELINE_TRY(YamlMap map, yaml.map());
  if (!task.forced_tiling || task.forced_tiling->kind != PlanTiling::Kind::kTiles)
    return yaml.error("work stealing needs a grid of tiles: add one, such as tiles: 3x3");
  const std::size_t source = task.sources.front().node;
  const auto is_reachable = [&](std::size_t node) {
    const auto leads_there = [&](const Link& link) {
      const auto via = static_cast<std::size_t>(link.to);
      return static_cast<std::size_t>(link.from) == source &&
             (via == node || link_between(cluster, via, node) != SitePath::kNoLink);
    };
    return node == source || std::ranges::any_of(cluster.links, leads_there);
  };
  const auto read_reachable = [&](const YamlNode& entry) -> Result<std::string> {
    TIDELINE_TRY(std::string name, entry.text());
    TIDELINE_TRY(const std::size_t node, read_node(entry, name, cluster));
    if (is_reachable(node)) return name;
    return entry.error(fmt::format("no link leads from the source '{}' to '{}', directly or through one other node",
                                   cluster.nodes[source].name, name));
  };
  WorkStealing stealing;
  const YamlNode nodes = map.optional("nodes");
  for (std::size_t node = 0; !nodes.present() && node < cluster.nodes.size(); ++node)
    if (is_reachable(node) && stealing.nodes.size() < limits::kFleetSourcesMax)
      stealing.nodes.push_back(cluster.nodes[node].name);
  TIDELINE_TRY(const std::vector<YamlNode> list, nodes.present() ? nodes.list() : std::vector<YamlNode>());
  if ((nodes.present() && list.empty()) || list.size() > limits::kFleetSourcesMax)
    return nodes.error(fmt::format("expected 1 to {} nodes, found {}", limits::kFleetSourcesMax, list.size()));
  for (const YamlNode& entry : list) {
    TIDELINE_TRY(std::string name, read_reachable(entry));
    if (std::ranges::count(stealing.nodes, name) > 0) return entry.error(fmt::format("'{}' is named twice", name));
    stealing.nodes.push_back(std::move(name));
  }
  if (const YamlNode gateway = map.optional("gateway"); gateway.present()) {
    TIDELINE_TRY(stealing.gateway, read_reachable(gateway));
  }
  task.stealing = std::move(stealing);
  return map.finish();
}

Status read_priority(const YamlNode& priority, FleetTask& task) {
  TIDELINE_TRY(task.priority, priority.integer_or(task.priority));
  if (task.priority < -1000 || task.priority > 1000)
    return priority.error(fmt::format("a priority must be -1000 to 1000 (higher goes first), found {}", task.priority));
  return {};
}

// Reads the keys that the table of options has a parser for. `part`: kAtFleet or kAtThen.
TaskSpec read_options(YamlMap& map, EntryPoint part, ErrorList& errors) {
  TaskSpec spec{.entry = kAtFleet};
  for (const std::string& key : task_keys(part)) {
    const YamlNode value = map.optional(key);
    if (!value.present()) continue;
    const TaskOption* option = find_option(key, part);
    if (option == nullptr) option = find_option("then_" + key, part);
    if (option->read != nullptr) spec.given.push_back(option);
    // Sinks, zones and `then` are maps in a file.
    if (option->read == nullptr || option->form == OptionForm::kRepeated || option->feature == Feature::kThen) continue;
    const auto list = value.list();
    const bool is_list = list && option->form == OptionForm::kList;
    if (is_list && list->empty()) errors.add(value.error("expected at least one value; omit the key for the default"));
    for (const YamlNode& item : is_list ? *list : std::vector{value})
      if (const auto text = item.text(); errors.add(text))
        if (const Status read = option->read(spec, *text); !read) errors.add(item.error(read.error().message));
  }
  return spec;
}

void take_options(const TaskSpec& spec, FleetTask& task) {
  const PlanChoice& choice = spec.choice;
  const Limits& limits = choice.question.limits;
  task.rate_hz = choice.rate_per_s;
  task.deadline = Millis(limits.by[static_cast<std::size_t>(Objective::kLatency)].value_or(task.deadline.count()));
  task.min_accuracy = limits.by[static_cast<std::size_t>(Objective::kAccuracy)];
  task.max_loss = choice.max_loss;
  task.may_follow = choice.may_follow;
  if (limits.leakage.value_or(1) < 1) task.max_leakage = limits.leakage;
  task.keep_on_source = std::max(choice.question.keep_on_source.value_or(0), task.max_leakage ? 1U : 0U);
  task.kept_layer = choice.keep_on_source;
  task.exit = choice.exit;
  task.leakage_file = limits.leakage_file;
  if (spec.is_private) task.parties = {spec.server, spec.dealer};
  if (!choice.codecs.empty()) task.codec = choice.codecs.front();
  if (!spec.drop.empty()) task.drop = spec.drop;
  task.forced_tiling = tiling_named(choice.tiles);
  if (const auto grid = parse_tile_grid(choice.tiles))
    task.forced_tiling = PlanTiling{.rows = grid->rows, .columns = grid->columns};
}

// Options of other entry points get their reason instead of "unknown key".
void refuse_absent_options(YamlMap& map, ErrorList& errors) {
  for (const auto& [key, value] : map.entries()) {
    std::string_view why = why_absent(key, kAtFleet);
    if (why.empty() && key != "leakage_file" && (key == "limits" || key.find("leakage") != std::string::npos))
      why = "write `limit: leakage=0.5`";
    if (!why.empty()) errors.add(map.optional(key).error(fmt::format("does not apply here: {}", why)));
  }
}

// A fleet's syntax implies what its other keys need.
void check_dependent_keys(YamlMap& map, const TaskSpec& spec, ErrorList& errors) {
  for (const TaskOption* option : spec.given) {
    const auto refuse = [&](std::string_view why) {
      errors.add(map.optional(option->key()).error(fmt::format("`{}` {}", option->key(), why)));
    };
    if (spec.is_private && !option->is_private_safe)
      refuse("cannot be used with `private`");
    else if (!spec.is_private && option->needs == Feature::kPrivate)
      refuse("needs `private`");
    else if (option->needs == Feature::kMaxLoss && !spec.choice.max_loss)
      refuse("needs `max_loss`");
    else if (option->flag == "--leakage-file" && !spec.choice.question.limits.leakage)
      refuse("needs a limit, as in `limit: leakage=0.5`");
  }
}

Status read_task_model(const YamlNode& model, const Fleet& fleet, FleetTask& task) {
  TIDELINE_TRY(const std::string name, model.text());
  std::vector<std::string_view> names;
  for (const FleetModel& each : fleet.models)
    if (each.variant.empty()) names.push_back(each.name);
  if (const auto found = std::ranges::find(names, name); found != names.end()) {
    task.model = static_cast<std::size_t>(found - names.begin());
    return {};
  }
  const std::string_view near = nearest(name, names);
  return model.error(near.empty() ? fmt::format("no model is named '{}'; define it under `models`", printable(name))
                                  : fmt::format("no model is named '{}'; did you mean '{}'?", printable(name), near));
}

// The keys of a task or its `then` that depend on no other. `task` has the defaults.
TaskSpec read_demand(YamlMap& map, EntryPoint part, const Fleet& fleet, FleetTask& task, ErrorList& errors) {
  errors.add(read_task_model(map.required("model"), fleet, task));
  TaskSpec spec = read_options(map, part, errors);
  take_options(spec, task);
  if (!map.optional("rate").present()) errors.add(map.required("rate").text());
  if (!map.optional("deadline").present() && task.deadline.count() == 0) errors.add(map.required("deadline").text());
  errors.add(read_priority(map.optional("priority"), task));
  errors.add(read_tolerance(map, task));
  return spec;
}

// REQUIRES: the task's other keys are read.
Status read_allowed_cuts(const YamlNode& yaml, FleetTask& task) {
  constexpr std::int64_t kBlocksMax = 10'000;
  if (!yaml.present()) return {};
  for (const auto& [key, is_given] : {std::pair{"node", task.node.has_value()},
                                      {"tiles", task.forced_tiling.has_value()},
                                      {"private", task.parties.has_value()},
                                      {"max_loss", task.max_loss.has_value()},
                                      {"min_accuracy", task.min_accuracy.has_value()}})
    if (is_given) return yaml.error(fmt::format("`allowed_cuts` cannot be used with `{}`: remove one of them", key));
  TIDELINE_TRY(const std::vector<YamlNode> list, yaml.list());
  std::set<std::uint32_t> cuts;
  for (const YamlNode& item : list) {
    TIDELINE_TRY(const std::string text, item.text());
    if (text == "none" || text == "all") {
      cuts.insert(text == "all" ? kAllBlocks : 0);
      continue;
    }
    if (text.find_first_not_of("+-.0123456789") != std::string::npos) {
      task.allowed_layers.push_back(text);
      continue;
    }
    const auto blocks = item.integer_or(0);
    if (!blocks || *blocks < 0 || *blocks > kBlocksMax)
      return item.error(fmt::format("expected none, all, a layer, or a number of blocks on the gateway up to {}, found '{}'",
                                    kBlocksMax, printable(text)));
    cuts.insert(static_cast<std::uint32_t>(*blocks));
  }
  if (list.empty()) return yaml.error("expected at least one value; omit the key to allow all cuts");
  task.allowed_cuts.assign(cuts.begin(), cuts.end());
  task.allows_tiles = false;
  return {};
}

Status read_route(YamlMap& map, const Fleet& fleet, FleetTask& task) {
  if (const YamlNode pin = map.optional("node"); pin.present()) TIDELINE_CHECK_OK(read_pin(pin, fleet, task));
  if (const YamlNode via = map.optional("via"); via.present()) TIDELINE_CHECK_OK(read_via(via, fleet, task));
  return {};
}

// The conflicts among a task's own keys, each at its key where it has one. Those with model.yaml follow in settle_tasks().
Status check_keys(const YamlNode& entry, const YamlMap& map, const Fleet& fleet, const FleetTask& task) {
  ErrorList errors;
  for (const Conflict& conflict : conflicts_of(features_of(fleet, task))) {
    if (conflict.rule->effect == OnConflict::kGateOff) continue;
    YamlNode place = entry;
    for (const Feature feature : {conflict.other, conflict.rule->subject})
      for (const auto& [key, value] : map.entries())
        if (respelled(feature_name(feature), kAtFleet) == fmt::format("`{}`", key)) place = value;
    errors.add(place.error(respelled(conflict.error().message, kAtFleet)));
  }
  if (const std::string why = task.forced_tiling ? codec_conflict(*task.forced_tiling, {task.codec}) : ""; !why.empty())
    errors.add(entry.error("`tiles` cannot be used with `codec`: " + why));
  return errors.status();
}

// Sets first.then, and returns the task that gets its crops; nothing without `then`. read_entry() names it.
Result<std::optional<FleetTask>> read_then(const YamlNode& yaml, const Fleet& fleet, FleetTask& first) {
  if (!yaml.present()) return std::optional<FleetTask>();
  TIDELINE_TRY(YamlMap map, yaml.map());
  TIDELINE_CHECK_OK(check_first_task(yaml, map, first));
  FleetTask task;
  task.sources = first.sources;
  task.frames.kind = FrameOrigin::Kind::kCrops;
  task.frames.is_cropped_on_node = first.frames.is_on_node();
  task.deadline = first.deadline;
  // It is useless without the first task, so it must not take that one's capacity.
  task.priority = std::max<std::int64_t>(first.priority - 1, -1000);
  // Tiles take one request at a time, and a frame has many crops.
  task.allows_tiles = false;
  ErrorList errors;
  TaskSpec spec = read_demand(map, kAtThen, fleet, task, errors);
  task.parties = first.parties;
  if (task.parties) task.node = task.sources.front().node;
  spec.is_private = task.parties.has_value();
  check_dependent_keys(map, spec, errors);
  errors.add(map.finish());
  TIDELINE_CHECK_OK(errors.status());
  if (fleet.models[task.model].is_live)
    return map.required("model").error("this model reads its frames from standard input, and a second model gets crops");
  TIDELINE_CHECK_OK(read_route(map, fleet, task));
  first.then = SecondStep{.crops = spec.then.crops, .deadline = task.deadline};
  return std::optional(std::move(task));
}

// REQUIRES: the task's sinks are read.
Status read_task_classes(const YamlNode& yaml, FleetTask& task) {
  if (!yaml.present()) return {};
  const auto list = yaml.list();
  if (!list || list->empty() || list->size() > limits::kLabelsMax)
    return yaml.error("expected a list of classes such as [person, car]");
  if (!task.node_sinks.empty()) return yaml.error("`classes` cannot be used with `node_sink`: give each sink its `classes`");
  std::vector<std::string> names;
  for (const YamlNode& name : *list) {
    TIDELINE_TRY(names.emplace_back(), name.text());
  }
  task.classes = SharedList(std::move(names));
  return {};
}

Result<FleetTask> read_task_keys(YamlMap& map, const Fleet& fleet) {
  FleetTask task{.sources = {{}}, .answers = fleet.answers, .node_sinks = fleet.node_sinks};
  ErrorList errors;
  const auto take = [&](auto& target, auto read) {
    if (errors.add(read)) target = std::move(*read);
  };
  take(task.name, read_name(map.required("name")));
  if (fleet.cluster.nodes.size() != 1 || map.optional("source").present())
    take(task.sources, read_sources(map.required("source"), fleet.cluster));
  const YamlNode frames = map.optional("frames");
  if (frames.present()) take(task.frames, read_frame_origin(frames));
  const FrameOrigin::Kind kind = task.frames.kind;
  if (kind == FrameOrigin::Kind::kListen) task.deadline = kListenDeadline;
  const TaskSpec spec = read_demand(map, kAtFleet, fleet, task, errors);
  refuse_absent_options(map, errors);
  check_dependent_keys(map, spec, errors);
  task.frames.every_frame = spec.drop == "none" && (kind == FrameOrigin::Kind::kAddress || kind == FrameOrigin::Kind::kCamera);
  if (const YamlNode zones = map.optional("zones"); zones.present())
    if (auto polygons = read_zones(zones); errors.add(polygons)) task.zones = SharedList(std::move(*polygons));
  if (const auto sinks = sinks_node(map); errors.add(sinks) && sinks->present()) errors.add(read_answers(*sinks, task));
  errors.add(read_task_classes(map.optional("classes"), task));
  errors.add(map.finish());
  TIDELINE_CHECK_OK(errors.status());
  if (frames.present() && fleet.models[task.model].is_live)
    return frames.error(fmt::format("model '{}' reads its frames from standard input: remove one of the two settings",
                                    fleet.models[task.model].name));
  if (const YamlNode devices = map.optional("devices"); devices.present()) {
    TIDELINE_CHECK_OK(read_devices(devices, fleet.cluster, task));
    TIDELINE_CHECK_OK(check_group(map, task));
  }
  TIDELINE_CHECK_OK(read_route(map, fleet, task));
  // Tiles are parts of the raw frame.
  task.allows_tiles = spec.choice.tiles != "off" && task.keep_on_source == 0 && !task.node;
  TIDELINE_CHECK_OK(read_work_stealing(map.optional("work_stealing"), fleet.cluster, task));
  TIDELINE_CHECK_OK(read_allowed_cuts(map.optional("allowed_cuts"), task));
  return task;
}

Status apply_sink_scopes(YamlMap& map, const Fleet& fleet, FleetTask& task) {
  TIDELINE_TRY(const YamlNode own, sinks_node(map));
  if (!own.present()) {
    task.answers = inherited_sinks(fleet, task.name);
    return {};
  }
  for (std::size_t i = 0; i < fleet.sink_scopes.size(); ++i) {
    if (!fleet.sink_scopes[i].names.contains(task.name)) continue;
    if (!fleet.sink_scopes[i].is_only)
      return own.error(
          fmt::format("task '{}' has its own list of sinks, so those of the fleet cannot except it: edit this list", task.name));
    std::vector<answers::AnswerSink> sinks = task.answers.items();
    if (std::ranges::count(sinks, fleet.answers[i]) == 0) sinks.push_back(fleet.answers[i]);
    task.answers = SharedList(std::move(sinks));
  }
  return {};
}

// A task, or a group of them, behind those that are there.
Status read_entry(const YamlNode& entry, const Fleet& fleet, std::set<std::string, std::less<>>& names,
                  std::vector<FleetTask>& tasks, std::vector<std::string>& paused) {
  TIDELINE_TRY(YamlMap map, entry.map());
  TIDELINE_TRY(FleetTask task, read_task_keys(map, fleet));
  TIDELINE_TRY(std::optional<FleetTask> second, read_then(map.optional("then"), fleet, task));
  const YamlNode count = map.optional("count");
  TIDELINE_TRY(const std::int64_t number, count.integer_or(1));
  if (number < 1 || number > static_cast<std::int64_t>(limits::kFleetTasksMax))
    return count.error(fmt::format("expected 1 to {} tasks, found {}", limits::kFleetTasksMax, number));
  TIDELINE_TRY(const bool is_paused, map.optional("paused").boolean_or(false));
  // Other sources have queues, whose inputs would be lost.
  if (is_paused && task.frames.kind != FrameOrigin::Kind::kAddress && task.frames.kind != FrameOrigin::Kind::kCamera)
    return map.optional("paused").error("only a task that reads a camera, a video or a microphone can be paused");
  TIDELINE_CHECK_OK(check_keys(entry, map, fleet, task));
  TIDELINE_CHECK_OK(check_node_camera(entry, fleet.cluster, task));
  if (task.parties) {
    const auto roles = roles_of(fleet.cluster, task);
    if (!roles) return entry.error(respelled(roles.error().message, kAtFleet));
    task.parties = {roles->server.name, roles->dealer.name};
    if (second) second->parties = task.parties;
  }
  if (const std::string conflict = budget_conflict(fleet, task, task.forced_tiling.has_value()); !conflict.empty())
    return entry.error(conflict);
  const auto sends_frames = [&](const FleetTask& other) { return other.model == task.model; };
  if (fleet.models[task.model].is_live &&
      (number > 1 || task.sources.size() > 1 || std::any_of(tasks.begin(), tasks.end(), sends_frames) ||
       std::any_of(fleet.tasks.begin(), fleet.tasks.end(), sends_frames)))
    return entry.error(
        fmt::format("model '{}' reads its frames from standard input, so it can have only one task with one source",
                    fleet.models[task.model].name));
  if (names.size() + static_cast<std::size_t>(number) * (second ? 2 : 1) > limits::kFleetTasksMax)
    return entry.error(fmt::format("at most {} tasks in one fleet", limits::kFleetTasksMax));
  const auto add = [&](FleetTask each) -> Status {
    if (!is_name(each.name)) return entry.error(fmt::format("a name must be {}, found '{}'", kNameRule, each.name));
    if (!names.insert(each.name).second) return entry.error(fmt::format("the task '{}' appears twice", each.name));
    tasks.push_back(std::move(each));
    return {};
  };
  for (std::int64_t n = 1; n <= number; ++n) {
    FleetTask each = task;
    if (count.present()) each.name = fmt::format("{}-{}", task.name, n);
    TIDELINE_CHECK_OK(apply_sink_scopes(map, fleet, each));
    TIDELINE_CHECK_OK(add(std::move(each)));
    if (is_paused) paused.push_back(tasks.back().name);
    if (!second) continue;
    second->frames.text = tasks.back().name;
    second->name = second_task_name(tasks.back().name);
    TIDELINE_CHECK_OK(add(*second));
  }
  return {};
}

// However the submitted path is spelled.
bool is_same_video(const Fleet& fleet, const FrameOrigin& known, const FrameOrigin& submitted) {
  const std::filesystem::path folder = fleet.folder;
  std::error_code ignored;
  return known.kind == FrameOrigin::Kind::kAddress && std::filesystem::equivalent(known.text, folder / submitted.text, ignored);
}

Status read_power_budget(const YamlNode& yaml, Fleet& fleet) {
  auto map = yaml.map();
  if (!map) return yaml.error("expected watts by node, such as {gateway: 5W}");
  for (const auto& [name, value] : map->entries()) {
    TIDELINE_TRY(const std::size_t node, read_node(value, name, fleet.cluster));
    TIDELINE_TRY(const std::string text, value.text());
    const auto watts = parse_watts(text);
    if (!watts) return value.error(watts.error().message);
    if (const std::string conflict = budget_conflict(fleet.cluster, node, *watts); !conflict.empty())
      return value.error(conflict);
    fleet.power_budget_w[name] = *watts;
  }
  if (const std::string conflict = budget_conflict(fleet, fleet.policy, fleet.model); !conflict.empty())
    return yaml.error(conflict);
  return {};
}

Status read_tasks(const YamlNode& yaml, Fleet& fleet, bool may_be_empty) {
  TIDELINE_TRY(const std::vector<YamlNode> list, yaml.list());
  if (list.empty() && !may_be_empty) return yaml.error("a fleet needs at least one task");
  std::set<std::string, std::less<>> names;
  std::vector<FleetTask> tasks;
  ErrorList errors;
  for (const YamlNode& entry : list) errors.add(read_entry(entry, fleet, names, tasks, fleet.paused));
  for (const FleetTask& task : tasks) {
    if (runs_two_party(task)) fleet.models[task.model].is_private = true;
    if (!task.exit.empty()) fleet.models[task.model].exit = task.exit;
  }
  fleet.tasks = std::move(tasks);
  return errors.status();
}

// A broker closes a connection when another one has its id, so the two would take turns for ever.
Status check_client_ids(const Fleet& fleet, const YamlNode& yaml) {
  std::vector<answers::AnswerSink> clients;
  for (answers::AnswerSink sink : sinks_of(fleet)) {
    // Sinks that differ only in these share a connection.
    sink.filter = {};
    sink.picture = sink.home_assistant = false;
    if (std::ranges::count(clients, sink) == 0) clients.push_back(std::move(sink));
  }
  for (const FleetTask& task : fleet.tasks) clients.push_back(task.frames.readings.broker);
  std::set<std::pair<std::string, std::string>> ids;
  for (const answers::AnswerSink& client : clients)
    if (!client.client_id.empty() && !ids.emplace(client.target, client.client_id).second)
      return yaml.error(fmt::format("the `client_id` '{}' is used twice at {}: each source and each sink needs its own",
                                    client.client_id, answers::shown(client)));
  return {};
}

}  // namespace

SharedList<answers::AnswerSink> inherited_sinks(const Fleet& fleet, const std::string& task) {
  if (fleet.sink_scopes.empty()) return fleet.answers;
  std::vector<answers::AnswerSink> sinks;
  for (std::size_t i = 0; i < fleet.answers.size(); ++i)
    if (fleet.sink_scopes[i].covers(task)) sinks.push_back(fleet.answers[i]);
  return SharedList(std::move(sinks));
}

std::vector<answers::AnswerSink> sinks_of(const Fleet& fleet) {
  std::vector<answers::AnswerSink> places;
  // Entries that differ only in their tasks are one sink.
  for (const answers::AnswerSink& sink : fleet.answers)
    if (fleet.sink_scopes.empty() || std::ranges::count(places, sink) == 0) places.push_back(sink);
  std::set<const void*> seen;
  for (const FleetTask& task : fleet.tasks) {
    if (!seen.insert(&task.answers.items()).second) continue;
    for (const answers::AnswerSink& sink : task.answers)
      if (std::find(places.begin(), places.end(), sink) == places.end()) places.push_back(sink);
  }
  return places;
}

std::string_view to_string(FleetModelKind kind) { return kKindNames[static_cast<std::size_t>(kind)]; }

std::string tiles_word(const PlanTiling& tiling) {
  if (tiling.kind == PlanTiling::Kind::kTiles) return fmt::format("{}x{}", tiling.rows, tiling.columns);
  return tiling.kind == PlanTiling::Kind::kStrips && tiling.neurons ? "strips+neurons" : kind_name(tiling);
}

Result<Fleet> parse_fleet(std::string_view yaml, std::string_view name, const ClusterOf& cluster_of, bool may_be_empty) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(yaml, name));
  TIDELINE_TRY(YamlMap map, root.map());
  const YamlNode version = map.required("version");
  TIDELINE_TRY(const std::int64_t number, version.integer());
  if (number != 1) return version.error(fmt::format("this build reads version 1, found {}", number));
  const YamlNode cluster = map.optional("cluster");
  const YamlNode models = map.required("models");
  const YamlNode tasks = map.required("tasks");
  const YamlNode policy = map.optional("policy");
  const YamlNode history = map.optional("history");
  const YamlNode kind = map.optional("model");
  const YamlNode arrivals = map.optional("arrivals");
  const YamlNode margin = map.optional("profile_margin");
  const YamlNode budget = map.optional("power_budget");
  TIDELINE_TRY(const YamlNode answers, sinks_node(map));
  ErrorList errors;
  // With a misspelt section, all other errors would only follow from that.
  if (!errors.add(map.finish()) && !(cluster.present() && models.present() && tasks.present())) return errors.status().error();
  Fleet fleet;
  TIDELINE_TRY(fleet.cluster_file, cluster.text_or(""));
  fleet.is_local = !cluster.present();
  if (!fleet.is_local && fleet.cluster_file.empty()) return cluster.error("expected the name of a cluster file");
  auto site = fleet.is_local ? this_machine() : cluster_of(fleet.cluster_file);
  if (!site) {
    Error error = std::move(site).error();
    error.code = ErrorCode::kInvalidArgument;
    return with_place(std::move(error), cluster.error("").place.value_or(FilePlace()));
  }
  fleet.cluster = std::move(site).value();
  TIDELINE_TRY(fleet.policy, policy.text_or("price"));
  if (const Status known = check_policy(fleet.policy); !known) return policy.error(known.error().message);
  if (kind.present()) {
    TIDELINE_TRY(const std::size_t index, one_of(kind, kKindNames));
    fleet.model = static_cast<FleetModelKind>(index);
  }
  TIDELINE_TRY(fleet.history, history.text_or(""));
  if (history.present() && fleet.history.empty()) return history.error("expected `arrivals` or the name of an instance file");
  if (history.present() && !uses_history(fleet.policy))
    return history.error(fmt::format("policy '{}' does not learn from a history: remove it", fleet.policy));
  if (arrivals.present()) {
    constexpr std::array<std::string_view, 2> kArrivals{"periodic", "poisson"};
    TIDELINE_TRY(const std::size_t index, one_of(arrivals, kArrivals));
    fleet.periodic = index == 0;
  }
  TIDELINE_TRY(fleet.profile_margin, margin.number_or(kProfileMargin));
  if (!(fleet.profile_margin >= 1 && fleet.profile_margin <= 10))
    return margin.error("expected a factor from 1 (no margin) to 10, such as 1.05 for runs that are 5 % slower than profiled");
  if (margin.present() && fleet.model == FleetModelKind::kPaper) return margin.error("`model: paper` has no margin: remove it");
  if (budget.present()) errors.add(read_power_budget(budget, fleet));
  TIDELINE_TRY(const std::vector<YamlNode> model_list, models.list());
  if ((model_list.empty() && !may_be_empty) || model_list.size() > limits::kFleetModelsMax)
    return models.error(fmt::format("expected 1 to {} models, found {}", limits::kFleetModelsMax, model_list.size()));
  for (const YamlNode& entry : model_list)
    if (auto model = read_model(entry, fleet.models, fleet.cluster); errors.add(model)) fleet.models.push_back(std::move(*model));
  if (answers.present()) errors.add(read_answers(answers, fleet, &fleet.sink_scopes));
  if (std::ranges::all_of(fleet.sink_scopes, [](const auto& scope) { return scope.names.empty(); })) fleet.sink_scopes.clear();
  // The tasks of a wrong model would only repeat that it is missing.
  if (fleet.models.size() == model_list.size()) errors.add(read_tasks(tasks, fleet, may_be_empty));
  TIDELINE_CHECK_OK(errors.status());
  if (sinks_of(fleet).size() > limits::kAnswerSinksMax)
    return tasks.error(fmt::format("at most {} different sinks in one fleet", limits::kAnswerSinksMax));
  TIDELINE_CHECK_OK(check_client_ids(fleet, tasks));
  return fleet;
}

Result<std::vector<FleetTask>> parse_tasks(std::string_view yaml, std::string_view name, const Fleet& fleet) {
  TIDELINE_TRY(const YamlNode root, parse_yaml(yaml, name));
  std::set<std::string, std::less<>> names;
  for (const FleetTask& task : fleet.tasks) names.insert(task.name);
  names.insert(fleet.paused.begin(), fleet.paused.end());
  std::vector<FleetTask> tasks;
  std::vector<std::string> paused;
  TIDELINE_CHECK_OK(read_entry(root, fleet, names, tasks, paused));
  if (!paused.empty()) return root.error("only a task of the fleet file can be paused: remove `paused`");
  if (const Status fits = check_task_zones(fleet, tasks); !fits) return root.error(fits.error().message);
  // The places are open already, and whoever may submit a task may not name files and commands.
  const std::vector<answers::AnswerSink> places = sinks_of(fleet);
  for (const FleetTask& task : tasks)
    for (const answers::AnswerSink& sink : task.answers)
      if (std::find(places.begin(), places.end(), sink) == places.end())
        return root.error("a submitted task uses the sinks of the fleet file: remove `events`");
  // The same holds for what is read here. A camera of a node is for its operator to allow.
  for (FleetTask& task : tasks) {
    if (!task.classes.empty()) return root.error("add a task with `classes` to the fleet file, and run `tideline fleet reload`");
    if (!task.leakage_file.empty())
      return root.error("add a task with `leakage_file` to the fleet file, and run `tideline fleet reload`");
    // The file says who is trusted with each role, and its links have been checked for encryption.
    const auto has_same_parties = [&](const FleetTask& other) {
      return runs_two_party(other) && other.parties == task.parties && other.model == task.model &&
             other.sources.front().node == task.sources.front().node;
    };
    if (runs_two_party(task) && std::ranges::none_of(fleet.tasks, has_same_parties))
      return root.error(
          "a submitted task with `private` needs the model, source, server and dealer of another private task: add it to the "
          "fleet file, and run `tideline fleet reload`");
    if (task.frames.kind == FrameOrigin::Kind::kModel || task.frames.kind == FrameOrigin::Kind::kCamera) continue;
    if (task.frames.kind == FrameOrigin::Kind::kCrops) continue;
    if (task.frames.kind == FrameOrigin::Kind::kReadings)
      return root.error("add a task with sensor readings to the fleet file, and run `tideline fleet reload`");
    const auto known = std::find_if(fleet.tasks.begin(), fleet.tasks.end(), [&](const FleetTask& other) {
      if (other.frames.kind != task.frames.kind) return false;
      return is_same_video(fleet, other.frames, task.frames) ||
             (task.frames.kind == FrameOrigin::Kind::kAddress ? camera::without_credentials(other.frames.text)
                                                              : other.frames.text) == task.frames.text;
    });
    if (known == fleet.tasks.end())
      return root.error(
          "add new cameras to the fleet file: a submitted task can use only a camera of its node, {camera: NAME}, or a source "
          "that another task already reads, written without user and password");
    if (task.frames.timeout != camera::kDefaultTimeout && task.frames.timeout != known->frames.timeout)
      return root.error("a submitted task uses the frame timeout of the fleet file: remove `timeout`");
    if (!task.frames.hwaccel.empty() && task.frames.hwaccel != known->frames.hwaccel)
      return root.error("a submitted task uses the decoder of the fleet file: remove `hwaccel`");
    task.frames = known->frames;
  }
  if (const Status fits = settle_tasks(fleet, tasks, false); !fits) return root.error(fits.error().message);
  return tasks;
}

}  // namespace tideline::fleet
