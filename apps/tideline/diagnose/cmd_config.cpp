// tideline config validate FILE: says what kind of file it is, whether it is right, and what it comes to.
#include <algorithm>
#include <cctype>
#include <filesystem>
#include <memory>
#include <optional>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "control/launch/fleet_load.h"
#include "core/base/address_parts.h"
#include "core/base/file_text.h"
#include "core/base/first_release.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "core/series/reading_keys.h"
#include "models/model/model_config.h"
#include "models/output/boxes.h"
#include "models/stated/stated_input.h"
#include "node/streams/cameras_file.h"
#include "node/streams/sinks_file.h"
#include "planning/cluster/routes.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/fleet_loader.h"
#include "planning/plan/plan.h"
#include "planning/plan/plan_file.h"
#include "planning/planner/table.h"
#include "planning/profile/calibration.h"
#include "planning/profile/profile.h"
#include "planning/schedule/result_file.h"
#include "research/schedule/queueing/queueing.h"
#include "runtime/camera/camera.h"
#include "runtime/sinks/destination.h"
#include "train/files/model_job.h"

namespace tideline::app {
namespace {

using Json = nlohmann::ordered_json;

// What a person still reads.
constexpr std::size_t kRoutesShownMax = 40;

struct Validated {
  std::string kind;
  Json config;
  std::string text;  // for people, after the config
  std::vector<std::string> notes;
};

std::string address_of(const std::string& host, std::uint16_t port) {
  return host.find(':') == std::string::npos ? fmt::format("{}:{}", host, port) : fmt::format("[{}]:{}", host, port);
}

Json to_json(const Cluster& cluster) {
  Json nodes = Json::array();
  for (const Node& node : cluster.nodes) {
    Json entry{{"name", node.name},
               {"tier", to_string(node.tier)},
               {"address", address_of(node.host, node.port)},
               {"threads", node.threads},
               {"slowdown", node.slowdown}};
    if (node.workers) entry["workers"] = *node.workers;
    if (!node.device.empty()) entry["device"] = node.device;
    entry["memory_bytes"] = node.memory_bytes ? Json(*node.memory_bytes) : Json(nullptr);
    entry["profile"] = node.profile.empty() ? Json(nullptr) : Json(node.profile);
    nodes.push_back(std::move(entry));
  }
  Json links = Json::array();
  for (const Link& link : cluster.links) {
    Json entry{{"from", cluster.nodes[static_cast<std::size_t>(link.from)].name},
               {"to", cluster.nodes[static_cast<std::size_t>(link.to)].name},
               {"bandwidth_bytes_per_s", link.bytes_per_s},
               {"bandwidth_back_bytes_per_s", link.back_bytes_per_s},
               {"rtt_ms", link.rtt.count()}};
    if (!link.host.empty()) entry["address"] = address_of(link.host, link.port);
    links.push_back(std::move(entry));
  }
  return {{"nodes", std::move(nodes)},
          {"links", std::move(links)},
          {"source", cluster.nodes[static_cast<std::size_t>(cluster.source)].name},
          {"result_to", cluster.result_to}};
}

// The cluster with every route that a request can take in it.
Result<Validated> validated(const Cluster& cluster) {
  TIDELINE_TRY(const Routes routes, routes_of(cluster));
  Validated result{.kind = "cluster", .config = to_json(cluster)};
  const std::string& source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
  result.text = fmt::format("Requests start and end at {}. Possible routes:\n", source);
  Json list = Json::array();
  for (std::uint32_t place = 0; place < routes.places.size(); ++place) {
    const std::vector<std::string> names = names_along(cluster, routes, place);
    if (place < kRoutesShownMax) result.text += fmt::format("  {}\n", fmt::join(names, " > "));
    list.push_back(names);
  }
  if (list.size() > kRoutesShownMax)
    result.text += fmt::format("  and {} more (-o json has them all)\n", list.size() - kRoutesShownMax);
  result.config["routes"] = std::move(list);
  result.config["routes_complete"] = routes.complete;
  result.notes = notes_on(cluster, routes);
  return result;
}

Json to_json(const Table& table) {
  return {{"devices", table.devices},          {"ops", table.op_count()},     {"edges", table.edges.size()},
          {"is_chain", table.is_chain},        {"links", table.links.size()}, {"input_bytes", table.input_bytes},
          {"result_bytes", table.result_bytes}};
}

Json steps_with_limits(std::vector<OutputStep> steps) {
  for (OutputStep& step : steps) {
    if (step.kind == OutputKind::kNms || step.kind == OutputKind::kTextBoxes)
      step.boxes = static_cast<std::uint32_t>(boxes_max_of(step));
    if (step.kind == OutputKind::kBoxes && step.candidates == 0) step.candidates = kAllCandidates;
  }
  return Json::parse(write_output_steps(steps));
}

Json to_json(const ModelConfig& config) {
  Json shapes = Json::object();
  for (const TensorSpec& spec : config.shapes) shapes[spec.name] = spec.shape;
  Json output = nullptr;
  if (config.output)
    output = {{"tensors", config.output->tensors},
              {"steps", steps_with_limits(config.output->steps)},
              {"labels", config.output->labels_file.empty() ? Json(config.output->labels) : Json(config.output->labels_file)}};
  for (std::size_t i = 0; config.output && i < config.output->steps.size(); ++i)
    if (const double margin = config.output->steps[i].score_margin; margin > 0)
      output["steps"][i]["boxes"]["score_margin"] = margin;
  Json json{{"input", config.input ? Json::parse(write_input_section(*config.input)) : Json(nullptr)},
            {"output", std::move(output)},
            {"shapes", std::move(shapes)}};
  if (config.signal) json["input"] = Json::parse(write_signal_section(*config.signal));
  for (const StateSection& state : config.state) json["state"].push_back({{"input", state.input}, {"output", state.output}});
  for (const ConstantSection& constant : config.constants) json["constants"][constant.input] = constant.values;
  if (const auto& noise = config.noise)
    json["noise"] = {{"after", noise->after},
                     {"mechanism", to_string(noise->mechanism)},
                     {"epsilon", noise->epsilon},
                     {"delta", noise->delta},
                     {"clip", noise->clip}};
  return json;
}

Json to_json(const series::ReadingSource& source) {
  Json json{{std::string(source.key()), source.target}};
  if (source.kind == series::ReadingSource::Kind::kMqtt) json["topic"] = source.topic;
  if (!source.format.fields.empty()) json["fields"] = source.format.fields;
  for (const auto& [key, value] : series::reading_keys_of(source.format, source.rules)) json[key] = value;
  if (source.timeout != camera::kDefaultTimeout) json["timeout_ms"] = source.timeout.count();
  return json;
}

// As it is written, but for credentials.
Json to_json(const fleet::FrameOrigin& frames) {
  switch (frames.kind) {
    case fleet::FrameOrigin::Kind::kCamera: {
      Json json{{"camera", frames.text}};
      if (frames.video_bytes_per_s > 0) json["video_mbit_s"] = 8e-6 * frames.video_bytes_per_s;
      if (frames.key_frame_bytes > 0) json["key_frame_bytes"] = frames.key_frame_bytes;
      return json;
    }
    case fleet::FrameOrigin::Kind::kCommand:
      if (frames.timeout == camera::kDefaultTimeout) return {{"command", frames.text}};
      return {{"command", frames.text}, {"timeout_ms", frames.timeout.count()}};
    case fleet::FrameOrigin::Kind::kCrops: return {{"crops_of", frames.text}};
    case fleet::FrameOrigin::Kind::kReadings: return to_json(frames.readings);
    case fleet::FrameOrigin::Kind::kListen: return {{"listen", frames.text}};
    default: {
      nlohmann::json json{{"address", camera::without_credentials(frames.text)}};
      if (frames.timeout != camera::kDefaultTimeout) json["timeout_ms"] = frames.timeout.count();
      if (!frames.hwaccel.empty()) json["hwaccel"] = frames.hwaccel;
      return json.size() == 1 ? json["address"] : json;
    }
  }
}

// The file may be meant for another process, so a variable that is missing here is no error.
void note_variables(const std::string& address, Validated& result) {
  const auto expanded = with_environment(address);
  if (!expanded && std::find(result.notes.begin(), result.notes.end(), expanded.error().message) == result.notes.end())
    result.notes.push_back(expanded.error().message);
}

void note_variables(const std::vector<answers::AnswerSink>& sinks, Validated& result) {
  for (const answers::AnswerSink& sink : sinks)
    if (sink.kind == answers::AnswerSink::Kind::kPost || sink.kind == answers::AnswerSink::Kind::kMqtt)
      note_variables(sink.target, result);
}

// Groups as they are written, with what a task comes to.
Validated validated(const fleet::Fleet& fleet) {
  Validated result{.kind = "fleet", .config = {}};
  Json models = Json::array();
  for (const fleet::FleetModel& model : fleet.models) {
    if (!model.variant.empty()) continue;
    Json profiles = Json::object();
    for (const auto& [node, file] : model.profiles) profiles[node] = file;
    models.push_back({{"name", model.name},
                      {"file", model.file},
                      {"config", model.config.empty() ? Json(nullptr) : Json(model.config)},
                      {"input", model.input.empty() ? Json(nullptr) : Json(model.input)},
                      {"profiles", model.profile.empty() ? std::move(profiles) : Json(model.profile)}});
    if (model.is_live) models.back()["frames"] = "stdin";
  }
  Json tasks = Json::array();
  for (const fleet::FleetTask& task : fleet.tasks) {
    Json sources = Json::object();
    for (const fleet::FleetSource& source : task.sources) sources[fleet.cluster.nodes[source.node].name] = source.share;
    tasks.push_back({{"name", task.name},
                     {"model", fleet.models[task.model].name},
                     {"source", std::move(sources)},
                     {"rate_hz", task.rate_hz},
                     {"deadline_ms", task.deadline.count()},
                     {"priority", task.priority},
                     {"keep_on_source", task.keep_on_source},
                     {"codec", task.codec},
                     {"tolerance", task.tolerance},
                     {"drop", task.drop}});
    for (const Zone& zone : task.zones) tasks.back()["zones"][zone.name] = zone.points;
    for (const Zone& zone : task.zones)
      if (zone.min_stay_ms > 0) tasks.back()["min_stay_ms"][zone.name] = zone.min_stay_ms;
    if (task.then)
      tasks.back()["then"] = {{"classes", task.then->crops.classes},
                              {"score", task.then->crops.score},
                              {"pad", task.then->crops.pad},
                              {"max_boxes", task.then->crops.max_boxes > 0 ? Json(task.then->crops.max_boxes) : Json(nullptr)}};
    if (task.parties && task.frames.kind != fleet::FrameOrigin::Kind::kCrops)
      tasks.back().update({{"private", true}, {"server", task.parties->server}, {"dealer", task.parties->dealer}});
    if (task.min_accuracy) tasks.back()["min_accuracy"] = *task.min_accuracy;
    if (task.max_loss) tasks.back()["max_loss"] = fmt::format("{:g}%", 100 * *task.max_loss);
    if (!task.kept_layer.empty()) tasks.back()["keep_on_source"] = task.kept_layer;
    for (const std::string& layer : task.allowed_layers) tasks.back()["allowed_cuts"].push_back(layer);
    for (const std::uint32_t blocks : task.allowed_cuts)
      tasks.back()["allowed_cuts"].push_back(blocks == fleet::kAllBlocks ? Json("all") : Json(blocks));
    if (!task.classes.empty()) tasks.back()["classes"] = task.classes.items();
    if (!task.may_follow) tasks.back()["following"] = "off";
    if (task.forced_tiling || !task.allows_tiles)
      tasks.back()["tiles"] = task.forced_tiling ? fleet::tiles_word(*task.forced_tiling) : "off";
    if (task.frames.kind != fleet::FrameOrigin::Kind::kModel) tasks.back()["frames"] = to_json(task.frames);
    if (task.frames.kind == fleet::FrameOrigin::Kind::kAddress || !task.frames.readings.topic.empty())
      note_variables(task.frames.text, result);
    if (task.node) tasks.back()["node"] = fleet.cluster.nodes[*task.node].name;
    if (task.via) tasks.back()["via"] = task.via->empty() ? Json::array() : Json::array({*task.via});
    if (!task.exit.empty()) tasks.back()["exit"] = task.exit;
    if (task.max_leakage) tasks.back()["limit"] = fmt::format("leakage={:g}", *task.max_leakage);
    if (!task.leakage_file.empty()) tasks.back()["leakage_file"] = task.leakage_file;
    if (task.stealing) tasks.back()["work_stealing"]["nodes"] = task.stealing->nodes;
    if (task.stealing && !task.stealing->gateway.empty()) tasks.back()["work_stealing"]["gateway"] = task.stealing->gateway;
    for (const std::size_t device : task.devices) tasks.back()["devices"].push_back(fleet.cluster.nodes[device].name);
    if (task.answers != fleet.answers) note_variables(task.answers.items(), result);
    for (const answers::NodeSink& sink : task.node_sinks) tasks.back()["node_sinks"].push_back(sink.name);
  }
  note_variables(fleet.answers.items(), result);
  result.config = {{"cluster", fleet.cluster_file},
                   {"models", std::move(models)},
                   {"tasks", std::move(tasks)},
                   {"policy", fleet.policy},
                   {"model", fleet::to_string(fleet.model)},
                   {"arrivals", fleet.periodic ? "periodic" : "poisson"}};
  if (!fleet.paused.empty()) result.config["paused"] = fleet.paused;
  for (const auto& [node, watts] : fleet.power_budget_w) result.config["power_budget_w"][node] = watts;
  return result;
}

Json to_json(const Profile& profile) {
  return {{"model", profile.model_name},
          {"model_sha256", profile.model_sha256.hex()},
          {"chain_sha256", profile.chain_sha256.hex()},
          {"host", profile.host},
          {"threads", profile.threads},
          {"engine", profile.engine},
          {"date", profile.date},
          {"blocks", profile.blocks.size()},
          {"whole_ms", profile.whole.count()}};
}

Json to_json(const Calibration& calibration) {
  return {{"host", calibration.host},    {"threads", calibration.threads},   {"engine", calibration.engine},
          {"date", calibration.date},    {"complete", calibration.complete}, {"operators", calibration.operators.size()},
          {"caches", calibration.caches}};
}

Validated validated(const streams::NamedCameras& cameras) {
  Validated result{.kind = "cameras", .config = Json::object()};
  for (const auto& [name, camera] : cameras) {
    if (camera.readings) {
      result.config[name] = to_json(*camera.readings);
      continue;
    }
    result.config[name] = {{"address", camera::without_credentials(camera.address)}, {"key_frames", camera.key_frames}};
    if (camera.timeout != camera::kDefaultTimeout) result.config[name]["timeout_ms"] = camera.timeout.count();
    note_variables(camera.address, result);
  }
  return result;
}

Json to_json(const answers::AnswerFilter& filter) {
  Json json{{"classes", filter.classes}, {"score", filter.score}, {"changes", filter.changes}};
  if (filter.visits) json["visits"] = true;
  if (!filter.zones.empty()) json["zones"] = filter.zones;
  if (!filter.hours.empty()) json["hours"] = answers::hours_texts(filter.hours);
  if (filter.cooldown_ms > 0) json["cooldown_ms"] = filter.cooldown_ms;
  return json;
}

Validated validated(const streams::NamedSinks& sinks) {
  Validated result{.kind = "sinks", .config = Json::object()};
  for (const auto& [name, sink] : sinks) {
    Json& entry = result.config[name] = {{answers::kind_name(sink.kind), answers::sink_name(sink)}};
    if (sink.kind == answers::AnswerSink::Kind::kMqtt) entry["topic"] = sink.topic;
    entry.update(to_json(sink.filter));
    note_variables(std::vector{sink}, result);
  }
  return result;
}

bool has_any(const nlohmann::json& document, std::initializer_list<const char*> keys) {
  for (const char* key : keys)
    if (document.contains(key)) return true;
  return false;
}

// A result of `tideline schedule`, of whichever model.
Result<Validated> validate_result(const std::string& text, const std::string& path) {
  const auto summary = [](std::string_view model, const std::string& policy, std::size_t tasks, std::uint32_t served) {
    return Validated{.kind = "result", .config = {{"model", model}, {"policy", policy}, {"tasks", tasks}, {"served", served}}};
  };
  if (schedule::is_queueing_result(text)) {
    TIDELINE_TRY(const schedule::QueueingSchedule result, schedule::parse_queueing(text, path));
    return summary("queueing", result.policy, result.grants.size(), result.admitted());
  }
  if (schedule::is_extended_result(text)) {
    TIDELINE_TRY(const schedule::ExtendedSchedule result, schedule::parse_extended(text, path));
    return summary("extended", result.policy, result.grants.size(), result.admitted());
  }
  TIDELINE_TRY(const schedule::Schedule result, schedule::parse_result(text, path));
  return summary("paper", result.policy, result.layers.size(), result.deployed());
}

// The kinds of files that may have more documents behind the one that counts.
void note_rest(const std::string& text, const std::string& path, Validated& result) {
  if (const auto whole = parse_yaml(text, path); !whole) result.notes.push_back(whole.error().message + "; it is not read");
}

// Its keys are the operator's own names, so it is known by its values.
bool names_a_camera(const YamlMap& map) {
  const auto entries = map.entries();
  return std::any_of(entries.begin(), entries.end(), [](const auto& entry) {
    if (auto keys = entry.second.map()) return keys->optional("address").present() || keys->optional("key_frames").present();
    const auto text = entry.second.text();
    return text && (looks_like_url(*text) || has_variables(*text) || camera::address_kind(*text) != camera::AddressKind::kNone);
  });
}

// The same holds for a node's file of sinks.
bool names_a_sink(const YamlMap& map) {
  const auto entries = map.entries();
  return std::any_of(entries.begin(), entries.end(), [](const auto& entry) {
    auto keys = entry.second.map();
    const std::initializer_list<std::string_view> kinds{"file", "command", "mqtt", "post", "pictures"};
    return keys && std::any_of(kinds.begin(), kinds.end(), [&](std::string_view kind) { return keys->optional(kind).present(); });
  });
}

Error unknown_kind(const std::string& path) {
  return Error{ErrorCode::kInvalidArgument,
               path +
                   ": unknown file type. YAML files are recognised by their keys: nodes (cluster), tasks (fleet), strategy "
                   "(training job), input, output or shapes (model), camera addresses (cameras) or sink entries (sinks); JSON "
                   "files by segments "
                   "(plan), blocks (profile), ops (table), servers (scheduling instance) or policy (its result)"};
}

// As `fleet up` does, for the models whose files are on this machine.
Status check_with_inferred_configs(fleet::Fleet fleet) {
  std::vector<FoundConfig> inferred(fleet.models.size());
  for (std::size_t m = 0; m < fleet.models.size(); ++m) {
    const auto is_group = [&](const fleet::FleetTask& task) { return task.model == m && !task.devices.empty(); };
    if (std::error_code ignored;
        !std::filesystem::exists(fleet.models[m].file, ignored) || std::ranges::any_of(fleet.tasks, is_group))
      continue;
    TIDELINE_TRY(inferred[m], fleet::infer_config({}, fleet, m));
  }
  return fleet::check_sink_classes(fleet);
}

// The files that people write: their readers take YAML, and so JSON too. Nothing if it is none of them.
Result<std::optional<Validated>> validate_yaml(const std::string& text, const std::string& file) {
  const std::string path = source_name(file);
  TIDELINE_TRY(const YamlNode root, parse_first_yaml(text, path));
  TIDELINE_TRY(YamlMap map, root.map());
  const auto has = [&](std::initializer_list<std::string_view> keys) {
    return std::any_of(keys.begin(), keys.end(), [&](std::string_view key) { return map.optional(key).present(); });
  };
  // First, since a camera may be called "input".
  const auto cameras = streams::parse_cameras(text, path);
  if (cameras) return std::optional(validated(*cameras));
  const auto sinks = streams::parse_sinks(text, path);
  if (sinks) return std::optional(validated(*sinks));
  if (has({"devices", "ops", "segments", "blocks", "servers"})) return std::optional<Validated>();
  if (has({"nodes", "links"})) {
    TIDELINE_TRY(const Cluster cluster, parse_cluster(text, path));
    TIDELINE_TRY(Validated result, validated(cluster));
    note_rest(text, path, result);
    return std::optional(std::move(result));
  }
  if (has({"tasks", "models"})) {
    TIDELINE_TRY(const fleet::Fleet fleet, fleet::load_fleet(file));
    TIDELINE_CHECK_OK(check_with_inferred_configs(fleet));
    return std::optional(validated(fleet));
  }
  if (has({"strategy", "optimiser"})) {
    TIDELINE_TRY(const train::Job job, train::parse_model_job(text, path));
    return std::optional(Validated{.kind = "job", .config = Json::parse(train::write_job(job))});
  }
  // `init` writes nothing but the version for a model whose inputs and outputs stay as they are.
  const bool is_bare = has({"version"}) && map.entries().size() == 1;
  if (is_bare || has({"input", "output", "shapes", "exits", "gates", "results", "noise", "values", "state", "constants"})) {
    TIDELINE_TRY(const ModelConfig config, parse_model_config(text, path));
    Validated result{.kind = "model", .config = to_json(config)};
    for (const std::string& word : taken_from_model(text))
      if (YamlMap input = *map.optional("input").map(); !input.optional(word).present())
        for (const std::string& key : {word, word == "mean" ? "std" : word})
          result.config["input"][key] = "from the model's files";
    note_rest(text, path, result);
    return std::optional(std::move(result));
  }
  if (names_a_sink(map)) return sinks.error();
  if (names_a_camera(map)) return cameras.error();
  return std::optional<Validated>();
}

// The files that programs write. Nothing if it is none of them.
Result<std::optional<Validated>> validate_json(const nlohmann::json& document, const std::string& text, const std::string& path) {
  if (!document.is_object()) return Error{ErrorCode::kInvalidArgument, path + ": expected a mapping"};
  if (has_any(document, {"tideline_calibration"})) {
    TIDELINE_TRY(const Calibration calibration, parse_calibration(text, path));
    return std::optional(Validated{.kind = "calibration", .config = to_json(calibration)});
  }
  if (has_any(document, {"segments", "planner"})) {
    TIDELINE_TRY(const PlanFile file, parse_plan_file(text, path));
    return std::optional(Validated{.kind = "plan", .config = Json::parse(write_plan_file(file))});
  }
  if (has_any(document, {"devices", "ops"})) {
    TIDELINE_TRY(const Table table, parse_table(text, path));
    return std::optional(Validated{.kind = "table", .config = to_json(table)});
  }
  if (has_any(document, {"blocks", "cuts"}) && !has_any(document, {"strategy"})) {
    TIDELINE_TRY(const Profile profile, parse_profile(text, path));
    return std::optional(Validated{.kind = "profile", .config = to_json(profile)});
  }
  if (has_any(document, {"servers"})) {
    TIDELINE_TRY(const schedule::Instance instance, schedule::parse_instance(text, path));
    return std::optional(Validated{.kind = "instance",
                                   .config = {{"servers", instance.servers.size()},
                                              {"models", instance.models.size()},
                                              {"tasks", instance.tasks.size()},
                                              {"bandwidth_share", instance.bandwidth_share}}});
  }
  // A fleet may have a policy too.
  if (has_any(document, {"policy"}) && !has_any(document, {"cluster", "models", "nodes"})) {
    TIDELINE_TRY(Validated result, validate_result(text, path));
    return std::optional(std::move(result));
  }
  return std::optional<Validated>();
}

Result<Validated> validate_file(const std::string& file) {
  TIDELINE_TRY(const std::string bytes, read_source(file, limits::kConfigFileBytesMax));
  const std::string path = source_name(file);
  std::string storage;
  TIDELINE_TRY(const std::string_view plain, text_of(bytes, path, storage));
  const std::string text(plain);
  const std::size_t start = text.find_first_not_of(" \t\n");
  if (start != std::string::npos && (text[start] == '{' || text[start] == '[')) {
    const auto document = parse_json(text, path);
    if (!document) {
      // YAML in braces, or JSON with a mistake.
      const auto yaml = validate_yaml(text, file);
      if (yaml && *yaml) return **yaml;
      const std::size_t key = text.find_first_not_of(" \t\n", start + 1);
      const bool is_yaml = key != std::string::npos && std::isalpha(static_cast<unsigned char>(text[key])) != 0;
      return is_yaml && !yaml ? yaml.error() : document.error();
    }
    TIDELINE_TRY(std::optional<Validated> result, validate_json(*document, text, path));
    if (result) return std::move(*result);
  }
  TIDELINE_TRY(std::optional<Validated> result, validate_yaml(text, file));
  if (!result) return unknown_kind(path);
  return std::move(*result);
}

Status validate(const Context& context, const std::string& path) {
  TIDELINE_TRY(const Validated validated, validate_file(path));
  if (context.output == Output::kJson) {
    const Json json{
        {"ok", true}, {"file", path}, {"kind", validated.kind}, {"config", validated.config}, {"notes", validated.notes}};
    fmt::print("{}\n", json.dump(2, ' ', false, Json::error_handler_t::replace));
  } else {
    fmt::print("{}: a valid {} file. Effective settings, including defaults:\n{}\n", path, validated.kind,
               validated.config.dump(2, ' ', false, Json::error_handler_t::replace));
    fmt::print("{}", validated.text);
    if (!context.quiet)
      for (const std::string& note : validated.notes) fmt::print(stderr, "note: {}\n", note);
  }
  return {};
}

}  // namespace

void add_config_command(CLI::App& app, Context& context) {
  CLI::App* config = app.add_subcommand("config", "Check configuration files");
  config->require_subcommand(1);
  CLI::App* command = config->add_subcommand("validate", "Validate one file and print its effective settings");
  const auto path = std::make_shared<std::string>();
  command
      ->add_option(
          "file", *path,
          "A cluster, fleet, cameras, sinks, training job, model, plan, profile, calibration or table file, a scheduling "
          "instance or result")
      ->required()
      ->type_name("FILE");
  add_output_option(*command, context);
  command->footer(
      "The file type is detected from its content. The exit code is 3 for an invalid file.\n\n"
      "Examples:\n"
      "  tideline config validate cluster.yaml\n"
      "  tideline config validate -o json ocr.plan.json");
  on_run(*command, context, [&context, path] { return validate(context, *path); });
}

}  // namespace tideline::app
