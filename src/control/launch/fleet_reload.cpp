#include "control/launch/fleet_reload.h"

#include <algorithm>
#include <array>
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

// Keys of the fleet file whose values errors quote.
constexpr std::array<std::string_view, 16> kQuotedKeys{
    "cluster", "file", "config",        "input",      "profiles", "frames", "listen",      "pictures",
    "mqtt",    "post", "password_file", "token_file", "ca_file",  "url",    "certificate", "key"};

struct QuotedValue {
  std::optional<YamlNode> node;
  std::pair<bool, std::size_t> rank;  // a path or an address comes before a name, and then the longer one
};

void find_quoted(const YamlNode& node, std::string_view key, const std::string& message, QuotedValue& best) {
  if (const auto map = node.map()) {
    for (const auto& [name, value] : map->entries()) find_quoted(value, key == "profiles" ? key : name, message, best);
  } else if (const auto list = node.list()) {
    for (const YamlNode& item : *list) find_quoted(item, key, message, best);
  } else if (const auto text = node.text(); text && !text->empty()) {
    const bool is_path = std::ranges::find(kQuotedKeys, key) != kQuotedKeys.end();
    const std::string quoted = is_path ? *text : fmt::format("'{}'", *text);
    const std::pair rank(is_path, quoted.size());
    if ((is_path || key == "name") && message.find(quoted) != std::string::npos && rank > best.rank) best = {node, rank};
  }
}

// Whether the message has "FILE:LINE:COLUMN: ".
bool has_position(std::string_view message) {
  for (std::size_t end = message.find(": "); end != std::string_view::npos; end = message.find(": ", end + 1)) {
    std::string_view rest = message.substr(0, end);
    const auto strip_number = [&] {
      const std::size_t colon = rest.find_last_not_of("0123456789");
      if (colon == std::string_view::npos || colon + 1 == rest.size() || rest[colon] != ':') return false;
      rest = rest.substr(0, colon);
      return true;
    };
    const bool has_column = strip_number();
    if (has_column && strip_number()) return true;
  }
  return false;
}

// Errors of models, cameras and sinks arise long after parsing. They get the position of the value that they quote.
Error with_position(Error error, const std::string& file) {
  if (error.code == ErrorCode::kCancelled || has_position(error.message)) return error;
  QuotedValue best;
  if (const auto text = read_file(file, limits::kYamlFileBytesMax))
    if (const auto root = parse_yaml(*text, file)) find_quoted(*root, "", error.message, best);
  error.message = best.node ? best.node->error(error.message).message : fmt::format("{}: {}", file, error.message);
  return error;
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
  auto setup = load_(stop_, request, notes);
  if (!setup) return request.stage.empty() ? with_position(setup.error(), file_) : setup.error();
  setup->is_checked_edit = !request.stage.empty();
  auto changes = coordinator_.reload(std::move(*setup), stop_);
  if (!changes) return with_position(changes.error(), file_);
  if (notes.empty()) return changes;
  nlohmann::json reply = nlohmann::json::parse(*changes);
  reply["notes"] = notes;
  return reply.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace);
}

}  // namespace tideline::fleet
