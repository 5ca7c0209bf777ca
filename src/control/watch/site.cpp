#include "control/watch/site.h"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include "core/base/address_parts.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/camera_address.h"
#include "core/endpoints/reading_source.h"
#include "core/endpoints/sink_options.h"
#include "core/platform/command_folder.h"
#include "core/platform/environment.h"
#include "core/platform/files.h"
#include "planning/task/options.h"

namespace tideline::watch {
namespace {

namespace fs = std::filesystem;
using answers::AnswerSink;

// Leaves room for a number.
constexpr std::size_t kTaskNameBytesMax = 56;

// JSON is YAML too.
std::string yaml_text(const nlohmann::json& value) {
  return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

std::string video_task_name(const std::string& path) {
  std::string name = fs::path(path).stem().string();
  // One underscore for a character of several bytes.
  std::erase_if(name, [](char each) { return (static_cast<unsigned char>(each) & 0xC0U) == 0x80U; });
  name.resize(std::min(name.size(), kTaskNameBytesMax));
  for (char& each : name)
    if (!is_name(std::string("a") + each)) each = '_';
  return is_name(name) ? name : "video";
}

Status add_source(const std::string& given, const fs::path& here, Site& site) {
  const std::size_t number = site.sources.size() + 1;
  Source source{.task = fmt::format("camera{}", number), .address = given, .shown = camera::without_credentials(given)};
  std::error_code ignored;
  TIDELINE_TRY(const std::string expanded, fs::exists(given, ignored) ? Result<std::string>(given) : with_environment(given));
  camera::AddressKind kind = camera::address_kind(expanded);
  source.has_readings = series::names_readings(expanded);
  if (source.has_readings) {
    TIDELINE_TRY(const series::ReadingSource readings, series::parse_reading_source(expanded));
    const bool is_file = readings.kind == series::ReadingSource::Kind::kFile;
    if (expanded.starts_with('{') || (!is_file && expanded != given))
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("`watch` takes readings as a file or a plain mqtt:// address; other {}", series::kReadingsElsewhere)};
    // Like a device, such an address has nothing to resolve or conceal.
    kind = is_file ? camera::AddressKind::kFile : camera::AddressKind::kDevice;
    source.task = fmt::format("sensor{}", number);
  }
  if (kind == camera::AddressKind::kNone || (kind == camera::AddressKind::kFile && !fs::exists(expanded, ignored)))
    return Error{kind == camera::AddressKind::kNone ? ErrorCode::kInvalidArgument : ErrorCode::kNotFound,
                 fmt::format("'{}' is no camera (rtsp://.., http://.., /dev/video0) and no existing video file, recording or "
                             "table; for images use "
                             "`tideline init --input` or `tideline run`",
                             source.shown)};
  if (kind == camera::AddressKind::kFile) {
    source.task = video_task_name(expanded);
    source.address = (here / expanded).string();
    // A fleet file cannot escape "${", but the value of a variable is not expanded again.
    if (has_variables(source.address)) {
      site.secrets.push_back({fmt::format("VIDEO{}_FILE", number), source.address, "the absolute path of " + source.shown});
      source.address = "${" + site.secrets.back().variable + "}";
    }
  } else if (kind != camera::AddressKind::kDevice) {
    TIDELINE_TRY(source.address, conceal(given, fmt::format("CAMERA{}", number), site.secrets));
  }
  const std::string stem = source.task;
  for (std::size_t n = 2; std::ranges::count(site.sources, source.task, &Source::task) > 0; ++n)
    source.task = fmt::format("{}_{}", stem, n);
  site.sources.push_back(std::move(source));
  return {};
}

Status add_sink(AnswerSink sink, const fs::path& here, Site& site) {
  answers::resolve_paths(sink, here.string());
  if (sink.kind == AnswerSink::Kind::kCommand)
    sink.target = fmt::format("cd {} || exit; {}", shell_word(here.string()), sink.target);
  if (sink.kind == AnswerSink::Kind::kPost) {
    TIDELINE_TRY(sink.target, conceal(sink.target, fmt::format("SINK{}", site.sinks.size() + 1), site.secrets, "{}"));
  }
  site.sinks.push_back(std::move(sink));
  return {};
}

const char* key_of(AnswerSink::Kind kind) {
  switch (kind) {
    case AnswerSink::Kind::kCommand: return "command";
    case AnswerSink::Kind::kMqtt: return "mqtt";
    case AnswerSink::Kind::kPost: return "post";
    case AnswerSink::Kind::kPictures: return "pictures";
    case AnswerSink::Kind::kFile: break;
  }
  return "file";
}

// The inverse of read_answer_sink().
std::string sink_yaml(const AnswerSink& sink) {
  std::vector<std::string> keys;
  for (const auto& [key, value] : {std::pair{key_of(sink.kind), &sink.target},
                                   {"topic", &sink.topic},
                                   {"user", &sink.user},
                                   {"password_file", &sink.password_file},
                                   {"token_file", &sink.token_file},
                                   {"ca", &sink.ca_file}})
    if (!value->empty()) keys.push_back(fmt::format("{}: {}", key, yaml_text(*value)));
  if (sink.picture) keys.emplace_back("picture: true");
  if (sink.home_assistant) keys.emplace_back("home_assistant: true");
  if (sink.is_mqtt5) keys.emplace_back("version: 5");
  if (sink.bytes_max != AnswerSink{}.bytes_max) keys.push_back(fmt::format("bytes: {}B", sink.bytes_max));
  for (std::string& key : answers::filter_keys(sink.filter)) keys.push_back(std::move(key));
  return fmt::format("{{{}}}", fmt::join(keys, ", "));
}

std::string frames_yaml(const TaskSpec& task, const Source& source) {
  std::string keys;
  if (task.camera_timeout) keys += fmt::format(", timeout: {}ms", task.camera_timeout->count());
  if (!task.hwaccel.empty()) keys += ", hwaccel: " + yaml_text(task.hwaccel);
  return keys.empty() ? yaml_text(source.address) : fmt::format("{{address: {}{}}}", yaml_text(source.address), keys);
}

// The options that place the model, under their keys of a fleet.
std::string placement_yaml(const TaskSpec& task) {
  std::map<std::string, std::string> values;
  for (const auto& [option, text] : task.texts)
    if (option->needs == Feature::kCluster) values[option->key()] += (values[option->key()].empty() ? "" : ",") + text;
  if (std::error_code ignored; values.contains("leakage_file"))
    values["leakage_file"] = fs::absolute(task.choice.question.limits.leakage_file, ignored).string();
  std::string keys;
  for (const auto& [key, text] : values)
    keys += fmt::format("    {}: {}\n", key, text.find_first_not_of("0123456789.") == std::string::npos ? text : yaml_text(text));
  return keys;
}

std::string then_yaml(const Site& site) {
  const CropRule& crops = site.task.then.crops;
  std::string keys = fmt::format("model: second, rate: {}/s, score: {}, pad: {}", crop_rate_hz(crops, site.pace.rate_hz),
                                 crops.score, crops.pad);
  // Crops are raw pixels.
  if (site.task.cluster.empty() || site.task.keeps_blocks() || site.task.choice.question.limits.leakage)
    keys += fmt::format(", node: {}{}", yaml_text(site.node), site.task.cluster.empty() ? "" : ", keep_on_source: 1");
  if (crops.max_boxes > 0) keys += fmt::format(", max_boxes: {}", crops.max_boxes);
  if (!crops.classes.empty()) keys += ", classes: " + yaml_text(crops.classes);
  return "{" + keys + "}";
}

Error already_exists(const fs::path& path) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("{} already exists: save to another folder, or remove it", printable(path.string(), 400))};
}

Status write_new_file(const fs::path& path, const std::string& content, std::vector<fs::path>& created) {
  const auto failure = [&] {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("cannot write {}: {}", printable(path.string(), 400), std::strerror(errno))};
  };
  // Private: the path of a webhook or a camera may be a token, and the sample shows what the camera sees.
  const int descriptor = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (descriptor < 0) return errno == EEXIST ? already_exists(path) : failure();
  created.push_back(path);
  std::FILE* const file = ::fdopen(descriptor, "w");
  if (file == nullptr) {
    Error error = failure();
    ::close(descriptor);
    return error;
  }
  const bool is_written = std::fwrite(content.data(), 1, content.size(), file) == content.size();
  const bool is_closed = std::fclose(file) == 0;
  return is_written && is_closed ? Status() : Status(failure());
}

}  // namespace

Result<Site> site_of(const std::vector<std::string>& sources, const std::vector<std::string>& sinks) {
  if (sources.empty() || sources.size() > limits::kCoordinatedTasksMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("expected 1 to {} sources", limits::kCoordinatedTasksMax)};
  std::error_code error;
  const fs::path here = fs::current_path(error);
  if (error) return Error{ErrorCode::kNotFound, "cannot find the current folder: " + error.message()};
  Site site;
  for (const std::string& source : sources) TIDELINE_CHECK_OK(add_source(source, here, site));
  TIDELINE_TRY(const std::vector<AnswerSink> parsed, answers::parse_sink_options(sinks));
  for (const AnswerSink& sink : parsed) TIDELINE_CHECK_OK(add_sink(sink, here, site));
  return site;
}

std::string cluster_yaml(const Site& site, const std::string& address) {
  return fmt::format(
      "# To use more machines, add their nodes and the links to them (docs/formats/cluster.md).\n"
      "version: 2\n"
      "nodes:\n"
      "  - {{name: {}, tier: edge, address: {}{}}}\n",
      kNodeName, yaml_text(address), site.device.empty() ? "" : ", device: " + yaml_text(site.device));
}

std::string fleet_yaml(const Site& site) {
  std::string text = "# Written by `tideline watch`; docs/formats/fleet.md describes the keys.\n";
  for (const Secret& secret : site.secrets) text += fmt::format("# Set {} to {}.\n", secret.variable, secret.meaning);
  text += fmt::format("version: 1\ncluster: {}\nmodels:\n  - name: model\n    file: {}\n    config: {}\n",
                      site.task.cluster.empty() ? kClusterFile : yaml_text(site.task.cluster), yaml_text(site.model),
                      site.config.empty() ? kConfigFile : yaml_text(site.config));
  if (site.has_images) text += fmt::format("    input: {}\n", kSampleFile);
  const TaskSpec::Second& then = site.task.then;
  if (!then.model.empty()) text += fmt::format("  - name: second\n    file: {}\n", yaml_text(then.model));
  if (!then.config.empty()) text += fmt::format("    config: {}\n", yaml_text(then.config));
  if (!site.sinks.empty()) text += "events:\n";
  for (const AnswerSink& sink : site.sinks) text += fmt::format("  - {}\n", sink_yaml(sink));
  text += "tasks:\n";
  for (const Source& source : site.sources) {
    text += fmt::format("  - name: {}\n    model: model\n    source: {}\n    rate: {}/s\n    deadline: {}s\n    frames: {}\n",
                        yaml_text(source.task), site.node, site.pace.rate_hz, site.pace.deadline.count() / 1e3,
                        frames_yaml(site.task, source));
    if (!then.model.empty()) text += fmt::format("    then: {}\n", then_yaml(site));
    text += placement_yaml(site.task);
    if (!site.zones.empty()) text += fmt::format("    zones: {}\n", write_zones(site.zones));
  }
  return text;
}

Status check_unused(const std::string& folder, const Site& site) {
  std::error_code ignored;
  if (fs::exists(folder, ignored) && !fs::is_directory(folder, ignored)) return already_exists(folder);
  for (const std::string_view name : {kFleetFile, kClusterFile, kSampleFile, kConfigFile}) {
    const fs::path path = fs::path(folder) / name;
    if ((name != kConfigFile || site.config.empty()) && fs::exists(fs::symlink_status(path, ignored)))
      return already_exists(path);
  }
  return {};
}

Status write_new_files(const std::string& folder, const Files& files) {
  TIDELINE_CHECK_OK(make_folders(folder));
  std::vector<fs::path> created;
  for (const auto& [name, content] : files) {
    Status written = write_new_file(fs::path(folder) / name, content, created);
    if (written) continue;
    std::error_code ignored;
    for (const fs::path& path : created) fs::remove(path, ignored);
    return written;
  }
  return {};
}

}  // namespace tideline::watch
