#include "control/launch/fleet_reload.h"

#include <filesystem>
#include <optional>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/base/yaml.h"
#include "core/platform/files.h"

namespace tideline::fleet {
namespace {

struct NamingValue {
  std::optional<YamlNode> node;
  std::size_t length = 0;
};

// Finds the value that names `path`. The fleet's folder may have been put before it, so the longest ending counts.
void find_naming_value(const YamlNode& node, const std::string& path, NamingValue& best) {
  if (const auto map = node.map()) {
    for (const auto& [key, value] : map->entries())
      if (key != "name") find_naming_value(value, path, best);
  } else if (const auto list = node.list()) {
    for (const YamlNode& item : *list) find_naming_value(item, path, best);
  } else if (const auto text = node.text(); text && text->size() > best.length) {
    if (path == *text || path.ends_with("/" + *text)) best = {node, text->size()};
  }
}

// Errors of models, cameras and sinks arise long after parsing. Their place is the file or source as a whole, and becomes the
// line of the fleet file that names it.
Error with_position(Error error, const std::string& file) {
  if (error.code == ErrorCode::kCancelled || (error.place && error.place->line > 0)) return error;
  NamingValue best;
  if (const auto faulty = std::exchange(error.place, std::nullopt))
    if (const auto text = read_file(file, limits::kYamlFileBytesMax))
      if (const auto root = parse_yaml(*text, file)) find_naming_value(*root, faulty->file, best);
  const std::optional<FilePlace> place = best.node ? best.node->error("").place : std::nullopt;
  return with_place(std::move(error), place.value_or(FilePlace{file}));
}

}  // namespace

Reloader::Reloader(std::string file, Coordinator& coordinator, Load load, std::function<void(const std::string& line)> report)
    : file_(std::move(file)), coordinator_(coordinator), load_(std::move(load)), report_(std::move(report)) {}

std::future<std::string> Reloader::reload(const ControlRequest& request) {
  const auto reply = std::make_shared<std::promise<std::string>>();
  std::future<std::string> future = reply->get_future();
  const Error shortage{ErrorCode::kOverloaded, "out of memory or threads; try again later"};
  const bool is_posted = pool_.post([this, request, reply, shortage] {
    Result<std::string> result = shortage;
    guarded("reloading the fleet", [&] { result = run(request); });
    reply->set_value(write_answer(result));
    if (!result && result.error().code != ErrorCode::kCancelled)
      report_(fmt::format("reload rejected, the fleet runs on unchanged: {}", result.error().message));
  });
  if (!is_posted) reply->set_value(write_answer(shortage));
  return future;
}

Result<std::string> Reloader::run(const ControlRequest& request) {
  const std::string& file = request.file;
  if (stop_.cancelled()) return Error{ErrorCode::kCancelled, "the coordinator is stopping"};
  // If its own file is missing, loading says so.
  std::error_code error;
  if (std::filesystem::exists(file_, error) && !std::filesystem::equivalent(file, file_, error))
    return Error{ErrorCode::kInvalidArgument, fmt::format("this coordinator runs {}, not {}: edit and reload that file",
                                                          printable(file_, 400), printable(file, 400))};
  std::vector<std::string> notes;
  auto tried = load_(stop_, request, notes);
  if (!tried) return request.stage.empty() ? with_position(tried.error(), file_) : tried.error();
  tried->setup.is_checked_edit = !request.stage.empty();
  auto changes = coordinator_.reload(std::move(tried->setup), stop_);
  if (!changes) return with_position(changes.error(), file_);
  tried->keep_versions();
  if (notes.empty()) return changes;
  nlohmann::json reply = nlohmann::json::parse(*changes);
  reply["notes"] = notes;
  return reply.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
}

}  // namespace tideline::fleet
