#include "net/kube/objects.h"

#include <utility>

#include <fmt/format.h>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"

namespace tideline::kube {
namespace {

Error malformed(std::string_view what) { return {ErrorCode::kCorrupt, fmt::format("the API server sent {}", what)}; }

// The library parses and destroys without recursion, but copies, compares and writes with it.
void limit_depth(Json& value, int depth) {
  if (!value.is_structured()) return;
  if (depth == 0) {
    value = nullptr;
    return;
  }
  for (Json& member : value) limit_depth(member, depth - 1);
}

Result<WatchEvent> parse_event(std::string_view line) {
  TIDELINE_TRY(Json json, parse_object(line));
  const std::string& type = text_at(json, {"type"});
  WatchEvent event;
  if (type == "ADDED" || type == "MODIFIED")
    event.type = WatchEvent::Type::kChanged;
  else if (type == "DELETED")
    event.type = WatchEvent::Type::kDeleted;
  else if (type == "BOOKMARK")
    event.type = WatchEvent::Type::kBookmark;
  else if (type != "ERROR")
    return malformed(fmt::format("an event of the unknown type '{}'", printable(type, 40)));
  event.object = std::move(json["object"]);
  if (event.type == WatchEvent::Type::kError) return event;
  if (version_of(event.object).empty() || (event.type != WatchEvent::Type::kBookmark && name_of(event.object).empty()))
    return malformed("an event without a name or a resource version");
  return event;
}

}  // namespace

const Json& value_at(const Json& object, Keys keys) {
  static const Json kNull;
  const Json* value = &object;
  for (const std::string_view key : keys) {
    const auto found = value->find(key);
    if (found == value->end()) return kNull;
    value = &*found;
  }
  return *value;
}

const std::string& text_at(const Json& object, Keys keys) {
  static const std::string kEmpty;
  const Json& value = value_at(object, keys);
  return value.is_string() ? value.get_ref<const std::string&>() : kEmpty;
}

std::int64_t integer_at(const Json& object, Keys keys) { return json_integer(value_at(object, keys)).value_or(0); }

const Json& array_at(const Json& object, Keys keys) {
  static const Json kEmpty = Json::array();
  const Json& value = value_at(object, keys);
  return value.is_array() ? value : kEmpty;
}

std::string text_of(const Json& value) { return value.dump(-1, ' ', false, Json::error_handler_t::replace); }

Result<Json> parse_object(std::string_view text) {
  Json json = Json::parse(text, nullptr, false);
  if (!json.is_object()) return malformed("something other than a JSON object");
  limit_depth(json, 2 * limits::kConfigDepthMax);
  return json;
}

Result<ListPage> parse_list_page(Json list) {
  ListPage page{.items = {}, .version = version_of(list), .next = text_at(list, {"metadata", "continue"})};
  if (page.version.empty()) return malformed("a list without a resource version");
  Json& items = list["items"];
  if (!items.is_array() && !items.is_null()) return malformed("a list whose items are no array");
  for (Json& item : items) {
    if (name_of(item).empty()) return malformed("a list with an item that has no name");
    page.items.push_back(std::move(item));
  }
  return page;
}

Result<std::vector<WatchEvent>> WatchDecoder::add(std::string_view bytes) {
  std::vector<WatchEvent> events;
  while (!bytes.empty()) {
    const std::size_t end = bytes.find('\n');
    const std::string_view piece = bytes.substr(0, end);
    if (piece.size() > kEventBytesMax - line_.size()) return malformed(fmt::format("an event of over {} bytes", kEventBytesMax));
    line_ += piece;
    if (end == std::string_view::npos) break;
    bytes.remove_prefix(end + 1);
    const std::string line = std::exchange(line_, {});
    if (line.find_first_not_of(" \r") == std::string::npos) continue;
    TIDELINE_TRY(WatchEvent event, parse_event(line));
    events.push_back(std::move(event));
  }
  return events;
}

}  // namespace tideline::kube
