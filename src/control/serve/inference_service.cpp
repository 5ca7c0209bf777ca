#include "control/serve/inference_service.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/serve/embedded.h"
#include "core/base/text.h"

namespace tideline::serve {

InferenceService::InferenceService(Repository repository, ServeOptions options, KnownHosts hosts,
                                   std::shared_ptr<trust::Credentials> credentials)
    : options_(std::move(options)), hosts_(std::move(hosts)), credentials_(std::move(credentials)) {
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
  const bool is_foreign = http::has_foreign_origin(request, hosts_.proxy);
  if (is_post && is_foreign)
    return kserve::error_response(
        403, "cross-origin requests are refused; behind a reverse proxy, give its address with --public-url");
  // Only browsers send `Origin`, and with every POST. Other clients may use any name.
  if (request.header_count("origin") > 0 && !is_foreign &&
      !http::has_known_host(request, hosts_.own_name, hosts_.proxy, hosts_.security))
    return kserve::error_response(403, fmt::format("web pages may not use the unknown host name '{}': give it with --public-url",
                                                   printable(http::host_name(request))));
  if (!route) return request.path == "/metrics" ? scrape() : http::Response{.body = std::string(openapi_document())};
  switch (route->endpoint) {
    case kserve::Endpoint::kServerMetadata:
      return kserve::json_response(
          {{"name", "tideline"},
           {"version", server_version()},
           {"extensions", nlohmann::ordered_json::array({"binary_tensor_data", "model_configuration", "statistics"})}});
    case kserve::Endpoint::kServerLive: return kserve::json_response({{"live", true}});
    case kserve::Endpoint::kServerReady: return readiness();
    case kserve::Endpoint::kRepositoryIndex: return repository_index(request);
    case kserve::Endpoint::kModelList: return model_list();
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
  // Triton's route for all models, unless one has that name.
  if (versions.empty() && route.model == "stats" && route.version.empty() && route.endpoint == kserve::Endpoint::kModelMetadata)
    return statistics("", "");
  if (versions.empty()) return kserve::error_response(404, fmt::format("there is no model '{}'", printable(route.model)));
  if (model == nullptr)
    return kserve::error_response(404, fmt::format("model '{}' has no version '{}'; its versions are: {}", printable(route.model),
                                                   printable(route.version), fmt::join(versions, ", ")));
  if (route.endpoint == kserve::Endpoint::kInfer) return model->infer(request);
  if (route.endpoint == kserve::Endpoint::kModelStatistics) return statistics(route.model, route.version);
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

http::Response InferenceService::repository_index(const http::Request& request) const {
  const Result<bool> wants_ready = kserve::parse_index_request(request.body);
  if (!wants_ready) return kserve::error_response(400, wants_ready.error().message);
  nlohmann::ordered_json index = nlohmann::ordered_json::array();
  for (const ServedModel& model : models_) {
    const std::optional<std::string> reason = model.why_not_ready();
    if (reason && *wants_ready) continue;
    index.push_back({{"name", model.name()},
                     {"version", model.version()},
                     {"state", reason ? "UNAVAILABLE" : "READY"},
                     {"reason", reason.value_or("")}});
  }
  return kserve::json_response(index);
}

http::Response InferenceService::model_list() const {
  std::vector<std::string> names;
  for (const ServedModel& model : models_)
    if (names.empty() || names.back() != model.name()) names.push_back(model.name());
  return kserve::json_response({{"models", names}});
}

http::Response InferenceService::statistics(const std::string& name, const std::string& version) const {
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  for (const ServedModel& model : models_)
    if ((name.empty() || model.name() == name) && (version.empty() || model.version() == version))
      list.push_back(model.statistics().report(model.name(), model.version()));
  return kserve::json_response({{"model_stats", list}});
}

http::Response InferenceService::scrape() {
  metrics::Exposition exposition;
  for (ServedModel& model : models_) model.add_metrics(exposition);
  if (credentials_) trust::add_metrics(credentials_->standing(), exposition);
  return {.type = metrics::kContentType, .body = exposition.text()};
}

}  // namespace tideline::serve
