#include "control/serve/inference_service.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/serve/embedded.h"
#include "core/base/text.h"

namespace tideline::serve {

InferenceService::InferenceService(Repository repository, ServeOptions options) : options_(std::move(options)) {
  for (const std::string& note : repository.notes) log(LogLevel::kWarning, note);
  for (RepositoryEntry& entry : repository.entries) models_.emplace_back(std::move(entry), options_);
}

Status InferenceService::load(const Control& control) {
  Status first;
  bool has_model = false;
  for (ServedModel& model : models_) {
    TIDELINE_CHECK_OK(control.check());
    Status loaded = model.load(control);
    has_model = has_model || loaded.has_value();
    if (loaded) continue;
    TIDELINE_CHECK_OK(control.check());
    if (models_.size() > 1) log(LogLevel::kError, printable(*model.why_not_loaded(), 1000));
    if (first) first = with_context(std::move(loaded).error(), fmt::format("model '{}'", printable(model.name())));
  }
  has_loaded_ = true;
  return has_model ? Status() : first;
}

bool InferenceService::is_public(std::string_view path) {
  const std::optional<kserve::Route> route = kserve::parse_route(path);
  return route && route->is_health();
}

http::Response InferenceService::handle(const http::Request& request) {
  const std::optional<kserve::Route> route = kserve::parse_route(request.path);
  if (!route && request.path != "/metrics" && request.path != "/openapi.json")
    return kserve::error_response(404, fmt::format("there is no endpoint {}; /openapi.json lists them", printable(request.path)));
  const bool is_post = route && route->is_post();
  if (is_post ? request.method != "POST" : request.method != "GET" && request.method != "HEAD") {
    http::Response refusal = kserve::error_response(405, fmt::format("this endpoint takes {}", is_post ? "POST" : "GET"));
    refusal.headers.emplace_back("Allow", is_post ? "POST" : "GET, HEAD");
    return refusal;
  }
  // Any web page could otherwise make a visitor's browser run models on loopback.
  if (is_post && request.is_cross_origin()) return kserve::error_response(403, "cross-origin requests are refused");
  if (!route) return request.path == "/metrics" ? scrape() : http::Response{.body = std::string(openapi_document())};
  switch (route->endpoint) {
    case kserve::Endpoint::kServerMetadata:
      return kserve::json_response(
          {{"name", "tideline"},
           {"version", server_version()},
           {"extensions", nlohmann::ordered_json::array({"binary_tensor_data", "model_configuration"})}});
    case kserve::Endpoint::kServerLive: return kserve::json_response({{"live", true}});
    case kserve::Endpoint::kServerReady: return readiness();
    case kserve::Endpoint::kRepositoryIndex: return repository_index();
    default: return handle_model(*route, request);
  }
}

http::Response InferenceService::handle_model(const kserve::Route& route, const http::Request& request) {
  ServedModel* model = nullptr;
  std::vector<std::string> versions;
  for (ServedModel& candidate : models_) {
    if (candidate.name() != route.model) continue;
    versions.push_back(candidate.version());
    if (route.version.empty() || route.version == versions.back()) model = &candidate;
  }
  if (versions.empty()) return kserve::error_response(404, fmt::format("there is no model '{}'", printable(route.model)));
  if (model == nullptr)
    return kserve::error_response(404, fmt::format("model '{}' has no version '{}'; its versions are: {}", printable(route.model),
                                                   printable(route.version), fmt::join(versions, ", ")));
  if (route.endpoint == kserve::Endpoint::kInfer) return model->infer(request);
  if (route.endpoint == kserve::Endpoint::kModelReady) {
    nlohmann::ordered_json body{{"name", model->name()}, {"ready", true}};
    const std::optional<std::string> reason = model->why_not_ready();
    if (reason) body.update({{"ready", false}, {"error", *reason}});
    return kserve::json_response(body, reason ? 503 : 200);
  }
  if (const auto reason = model->why_not_loaded()) return kserve::error_response(503, *reason);
  kserve::ModelDescription description = model->description();
  description.versions = std::move(versions);
  return route.endpoint == kserve::Endpoint::kModelConfig ? kserve::model_config(description)
                                                          : kserve::model_metadata(description);
}

// One broken model must not make a load balancer stop sending requests for the others.
http::Response InferenceService::readiness() const {
  const bool is_ready =
      has_loaded_ && std::ranges::any_of(models_, [](const ServedModel& model) { return !model.why_not_ready(); });
  return kserve::json_response({{"live", true}, {"ready", is_ready}}, is_ready ? 200 : 503);
}

http::Response InferenceService::repository_index() const {
  nlohmann::ordered_json index = nlohmann::ordered_json::array();
  for (const ServedModel& model : models_) {
    const std::optional<std::string> reason = model.why_not_ready();
    index.push_back({{"name", model.name()},
                     {"version", model.version()},
                     {"state", reason ? "UNAVAILABLE" : "READY"},
                     {"reason", reason.value_or("")}});
  }
  return kserve::json_response(index);
}

http::Response InferenceService::scrape() {
  metrics::Exposition exposition;
  for (ServedModel& model : models_) model.add_metrics(exposition);
  return {.type = metrics::kContentType, .body = exposition.text()};
}

}  // namespace tideline::serve
