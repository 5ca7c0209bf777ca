#include "control/frigate/service.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/text.h"
#include "net/metrics/names.h"

namespace tideline::frigate {
namespace {

// Frigate opens a new connection after each timeout, and a ROUTER socket does not report those that have ended.
constexpr std::size_t kPeersMax = 1024;

}  // namespace

Result<std::unique_ptr<Service>> Service::open(ServiceOptions options, const CancelToken& cancel) {
  std::unique_ptr<Service> service(new Service(std::move(options), cancel));
  if (service->options_.model) TIDELINE_CHECK_OK(service->detectors_.refresh(*service->options_.model));
  return service;
}

Bytes Service::frame_bytes_max() const {
  return std::max(kFrameBytesMax, options_.folder.allows_uploads ? options_.folder.upload_bytes_max : 0);
}

std::optional<std::string> Service::handle(const ReplyServer::Message& message) {
  const auto request = parse_request(message.parts);
  if (!request) return refuse(request.error());
  if (const auto* detection = std::get_if<DetectRequest>(&*request)) return detect(message, *detection);
  if (const auto* question = std::get_if<ModelRequest>(&*request)) return handshake(message.peer, question->name);
  const Status uploaded = upload(message.peer, std::get<ModelUpload>(*request));
  if (!uploaded)
    handshake_log_.log(LogLevel::kError, fmt::format("refused an upload: {}", terminal_safe(uploaded.error().message)));
  return upload_reply(uploaded);
}

std::string Service::handshake(std::string_view peer, const std::string& name) {
  const std::lock_guard lock(folder_mutex_);
  const Result<ModelPaths> model = options_.model ? Result<ModelPaths>(*options_.model) : options_.folder.find(name);
  if (!model && model.error().code == ErrorCode::kNotFound && options_.folder.allows_uploads)
    return model_reply(false, model.error());
  Status loaded = model ? detectors_.refresh(*model) : model.error();
  if (!loaded && model && detectors_.has(*model)) {
    handshake_log_.log(LogLevel::kWarning,
                       fmt::format("{}: the loaded version stays in use: {}", printable(name), loaded.error().message));
    loaded = {};
  }
  if (!loaded) {
    handshake_log_.log(LogLevel::kError, fmt::format("refused the model '{}'; restart Frigate when this is fixed: {}",
                                                     printable(name), loaded.error().message));
  } else if (!options_.model) {
    remember(peer, *model);
  } else if (std::filesystem::path(model->model).filename() != name) {
    handshake_log_.log(LogLevel::kWarning, fmt::format("Frigate asks for '{}' and gets {}: check that its label map fits",
                                                       printable(name), printable(model->model, 400)));
  }
  // Even if it is missing: after "not available" Frigate would send the whole file in vain.
  return model_reply(true, loaded);
}

Status Service::upload(std::string_view peer, const ModelUpload& model) {
  const std::lock_guard lock(folder_mutex_);
  TIDELINE_TRY(const bool is_new, options_.folder.save(model.name, model.bytes, cancel_));
  TIDELINE_TRY(const ModelPaths paths, options_.folder.find(model.name));
  if (Status loaded = detectors_.refresh(paths); !loaded) {
    // Otherwise it would block a corrected upload of the same name.
    if (std::error_code ignored; is_new) std::filesystem::remove(paths.model, ignored);
    return loaded;
  }
  if (is_new)
    log(LogLevel::kInfo, fmt::format("saved the uploaded model '{}' ({})", model.name, format_bytes(model.bytes.size())));
  remember(peer, paths);
  return {};
}

std::optional<std::string> Service::detect(const ReplyServer::Message& message, const DetectRequest& request) {
  const std::optional<ModelPaths> model = options_.model ? options_.model : model_of(message.peer);
  if (!model) {
    // ZeroMQ has reconnected silently, as after our restart. Only a timeout makes Frigate repeat its handshake.
    ++invalid_;
    request_log_.log(LogLevel::kWarning,
                     "ignored a request without a handshake. Frigate will repeat it; a client that has no "
                     "handshake needs `tideline detector MODEL`");
    return std::nullopt;
  }
  const auto detector = detectors_.get(*model, {.type = request.type, .size = request.frame.size});
  if (!detector) return refuse(detector.error());
  const auto found = (*detector)->detect(request.frame, cancel_);
  if (!found) return refuse(found.error());
  const Millis latency = std::chrono::steady_clock::now() - message.arrived;
  latency_.observe(latency);
  if (latency > options_.detector.timeout) ++late_;
  if (found->is_fallback) ++fallbacks_;
  route_results_.add(found->route);
  return detections_reply(found->boxes, request.frame.size);
}

std::string Service::refuse(const Error& error) {
  ++(error.code == ErrorCode::kInvalidArgument || error.code == ErrorCode::kUnsupported ? invalid_ : failed_);
  request_log_.log(LogLevel::kError, fmt::format("refused a request: {}", terminal_safe(error.message)));
  return error_reply(error);
}

void Service::remember(std::string_view peer, const ModelPaths& model) {
  const std::lock_guard lock(peers_mutex_);
  peers_.remove_if([&](const auto& entry) { return entry.first == peer; });
  peers_.emplace_front(peer, model);
  if (peers_.size() > kPeersMax) peers_.pop_back();
}

std::optional<ModelPaths> Service::model_of(std::string_view peer) {
  const std::lock_guard lock(peers_mutex_);
  const auto found = std::ranges::find_if(peers_, [&](const auto& entry) { return entry.first == peer; });
  if (found == peers_.end()) return std::nullopt;
  peers_.splice(peers_.begin(), peers_, found);
  return found->second;
}

void Service::add_metrics(metrics::Exposition& out) const {
  const metrics::HistogramCounts latency = latency_.counts();
  out.add(metrics::kRequests, {{"outcome", metrics::kOutcomeOk}}, latency.count());
  out.add(metrics::kRequests, {{"outcome", metrics::kOutcomeInvalid}}, invalid_.load());
  out.add(metrics::kRequests, {{"outcome", metrics::kOutcomeFailed}}, failed_.load());
  out.add(metrics::kRequestDuration, {}, latency);
  out.add(metrics::kDeadlinesMissed, {}, late_.load() + failed_.load());
  for (const auto& [model, hash] : detectors_.versions())
    out.add(metrics::kModelInfo, {{"model", model}, {"model_hash", hash}}, 1);
  metrics::add_route_results(out, {}, route_results_.counts());
  out.add(metrics::CounterName{"tideline_detector_fallbacks_total", "Requests that ran locally although there is a cluster."}, {},
          fallbacks_.load());
  out.add(metrics::GaugeName{"tideline_detector_offloaded_models", "Loaded models that currently run on the cluster."}, {},
          static_cast<double>(detectors_.offloaded()));
}

}  // namespace tideline::frigate
