// The protocol's URL paths. Pure; thread-safe.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline::kserve {

enum class Endpoint {
  kServerMetadata,
  kServerLive,
  kServerReady,
  kRepositoryIndex,
  kModelList,
  kModelMetadata,
  kModelStatistics,
  kModelConfig,
  kModelReady,
  kInfer
};

struct Route {
  Endpoint endpoint = Endpoint::kServerMetadata;
  std::string model = {};    // percent-decoded; empty for the server's own endpoints
  std::string version = {};  // empty: the default

  bool is_post() const { return endpoint == Endpoint::kInfer || endpoint == Endpoint::kRepositoryIndex; }
  bool is_health() const { return endpoint == Endpoint::kServerLive || endpoint == Endpoint::kServerReady; }
};

// Nothing for any other path. A trailing slash is accepted.
std::optional<Route> parse_route(std::string_view path);

// Whether the body of an index request, which may be empty, asks for ready models only. kInvalidArgument.
Result<bool> parse_index_request(std::string_view body);

}  // namespace tideline::kserve
