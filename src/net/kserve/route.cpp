#include "net/kserve/route.h"

#include <algorithm>

#include "core/base/percent_decoding.h"
#include "net/kserve/json_reader.h"

namespace tideline::kserve {
namespace {

bool take_prefix(std::string_view& path, std::string_view prefix) {
  if (!path.starts_with(prefix)) return false;
  path.remove_prefix(prefix.size());
  return true;
}

// Up to the next slash.
std::string take_segment(std::string_view& path) {
  const std::string_view text = path.substr(0, path.find('/'));
  path.remove_prefix(text.size());
  return percent_decoded(text);
}

}  // namespace

std::optional<Route> parse_route(std::string_view path) {
  if (path.ends_with('/')) path.remove_suffix(1);
  if (path == "/v2") return Route{Endpoint::kServerMetadata};
  if (path == "/v2/health/live") return Route{Endpoint::kServerLive};
  if (path == "/v2/health/ready") return Route{Endpoint::kServerReady};
  if (path == "/v2/repository/index") return Route{Endpoint::kRepositoryIndex};
  if (path == "/v2/models") return Route{Endpoint::kModelList};
  if (!take_prefix(path, "/v2/models/")) return std::nullopt;
  Route route{Endpoint::kModelMetadata, take_segment(path)};
  if (route.model.empty()) return std::nullopt;
  if (take_prefix(path, "/versions/")) {
    route.version = take_segment(path);
    if (route.version.empty()) return std::nullopt;
  }
  if (path == "/infer")
    route.endpoint = Endpoint::kInfer;
  else if (path == "/ready")
    route.endpoint = Endpoint::kModelReady;
  else if (path == "/config")
    route.endpoint = Endpoint::kModelConfig;
  else if (path == "/stats")
    route.endpoint = Endpoint::kModelStatistics;
  else if (!path.empty())
    return std::nullopt;
  return route;
}

Result<bool> parse_index_request(std::string_view body) {
  JsonReader reader(body);
  bool wants_ready = false;
  if (reader.peek() == '\0' || reader.take_null()) return false;
  TIDELINE_CHECK_OK(reader.object([&](const std::string& key) -> Status {
    if (key != "ready") return reader.skip();
    if (reader.take_null()) return {};
    TIDELINE_TRY(wants_ready, reader.boolean());
    return {};
  }));
  return wants_ready;
}

}  // namespace tideline::kserve
