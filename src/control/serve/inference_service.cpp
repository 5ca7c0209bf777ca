#include "control/serve/inference_service.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/serve/embedded.h"
#include "core/base/error_kinds.h"
#include "core/base/text.h"

namespace tideline::serve {

InferenceService::InferenceService(const Repository& repository, ServeOptions options, KnownHosts hosts,
                                   std::shared_ptr<trust::Credentials> credentials)
    : options_(std::move(options)), hosts_(std::move(hosts)), credentials_(std::move(credentials)) {
  for (const RepositoryEntry& entry : repository.entries) model_of(entry);
}

InferenceService::Models InferenceService::models() const {
  const MutexLock lock(mutex_);
  return models_;
}

std::shared_ptr<ServedModel> InferenceService::model_of(const RepositoryEntry& entry) {
  using Key = std::pair<std::string_view, std::uint64_t>;
  const auto key_of = [](const auto& model) { return Key(model->name(), model->number()); };
  const Key key(entry.name, entry.version);
  const MutexLock lock(mutex_);
  const auto at = std::ranges::lower_bound(models_, key, {}, key_of);
  return at != models_.end() && key_of(*at) == key ? *at : *models_.insert(at, std::make_shared<ServedModel>(entry, options_));
}

// Files may be missing because they are being replaced, so a version goes only when another one can take its requests.
void InferenceService::remove_others(const Models& wanted) {
  for (const auto& model : models()) {
    const auto replaces = [&](const auto& other) { return other->name() == model->name() && !other->why_not_loaded(); };
    if (std::ranges::count(wanted, model) > 0 || (!model->why_not_loaded() && std::ranges::none_of(wanted, replaces))) continue;
    log(LogLevel::kInfo, fmt::format("model '{}' version {} is removed", printable(model->name()), model->version()));
    const MutexLock lock(mutex_);
    std::erase(models_, model);
  }
}

bool InferenceService::start_on_source(const Repository& repository, const Control& control) {
  const auto starts = [&](const RepositoryEntry& entry) { return model_of(entry)->start_on_source(entry, control); };
  const auto started = static_cast<std::size_t>(std::ranges::count_if(repository.entries, starts));
  return has_started_ = started > 0 && started == repository.entries.size();
}

Status InferenceService::reconcile(const Repository& repository, const Control& control) {
  for (const std::string& note : repository.notes)
    if (std::ranges::count(notes_, note) == 0) log(LogLevel::kWarning, note);
  notes_ = repository.notes;
  Status first;
  bool goes_on = has_loaded_;
  Models wanted;
  for (const RepositoryEntry& entry : repository.entries) {
    ServedModel& model = *wanted.emplace_back(model_of(entry));
    Status loaded = model.reconcile(entry, control);
    TIDELINE_CHECK_OK(control.check());
    goes_on = goes_on || loaded.has_value() || is_unreachable(loaded.error()) || model.is_about_to_load();
    if (loaded) continue;
    const std::string why = model.why_not_loaded().value_or(
        fmt::format("model '{}' version {} stays on the source: {}", model.name(), model.version(), loaded.error().message));
    if (goes_on || repository.entries.size() > 1) log(LogLevel::kError, printable(why, 1000));
    if (first) first = with_context(std::move(loaded).error(), fmt::format("model '{}'", printable(model.name())));
  }
  remove_others(wanted);
  has_loaded_ = true;
  return goes_on ? Status() : first;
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

std::shared_ptr<ServedModel> InferenceService::model_for(const kserve::Route& route) const {
  std::shared_ptr<ServedModel> model;
  for (const auto& candidate : models()) {
    if (candidate->name() != route.model) continue;
    // The default is the highest version that is loaded.
    if (route.version.empty() ? !model || model->why_not_loaded() || !candidate->why_not_loaded()
                              : route.version == candidate->version())
      model = candidate;
  }
  return model;
}

http::Screening InferenceService::screen(const http::Request& head) const {
  const std::optional<kserve::Route> route = kserve::parse_route(head.path);
  const auto model = route && route->endpoint == kserve::Endpoint::kInfer ? model_for(*route) : nullptr;
  if (!model) return {};
  const auto count = [weak = std::weak_ptr(model)] {
    if (const auto refused = weak.lock()) refused->count_refusal();
  };
  return {.target = model->name(), .refusal = model->screen(), .on_no_room = count};
}

http::Response InferenceService::handle_model(const kserve::Route& route, const http::Request& request) {
  const std::shared_ptr<ServedModel> model = model_for(route);
  std::vector<std::string> versions;
  for (const auto& candidate : models())
    if (candidate->name() == route.model) versions.push_back(candidate->version());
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
      (has_loaded_ || has_started_) && std::ranges::any_of(models(), [](const auto& model) { return !model->why_not_ready(); });
  return kserve::json_response({{"live", true}, {"ready", is_ready}}, is_ready ? 200 : 503);
}

http::Response InferenceService::repository_index(const http::Request& request) const {
  const Result<bool> wants_ready = kserve::parse_index_request(request.body);
  if (!wants_ready) return kserve::error_response(400, wants_ready.error().message);
  nlohmann::ordered_json index = nlohmann::ordered_json::array();
  for (const auto& model : models()) {
    const std::optional<std::string> reason = model->why_not_ready();
    if (reason && *wants_ready) continue;
    index.push_back({{"name", model->name()},
                     {"version", model->version()},
                     {"state", reason ? "UNAVAILABLE" : "READY"},
                     {"reason", reason.value_or("")}});
  }
  return kserve::json_response(index);
}

http::Response InferenceService::model_list() const {
  std::vector<std::string> names;
  for (const auto& model : models())
    if (names.empty() || names.back() != model->name()) names.push_back(model->name());
  return kserve::json_response({{"models", names}});
}

http::Response InferenceService::statistics(const std::string& name, const std::string& version) const {
  nlohmann::ordered_json list = nlohmann::ordered_json::array();
  for (const auto& model : models())
    if ((name.empty() || model->name() == name) && (version.empty() || model->version() == version))
      list.push_back(model->statistics().report(model->name(), model->version()));
  return kserve::json_response({{"model_stats", list}});
}

http::Response InferenceService::scrape() {
  metrics::Exposition exposition;
  for (const auto& model : models()) model->add_metrics(exposition);
  if (credentials_) trust::add_metrics(credentials_->standing(), exposition);
  return {.type = metrics::kContentType, .body = exposition.text()};
}

}  // namespace tideline::serve
