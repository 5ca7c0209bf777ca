// Service: answers the requests of Frigate's `zmq` detectors (docs/internals/frigate.md). Thread-safe.
//
//   TIDELINE_TRY(const auto service, Service::open({.model = ModelPaths{"yolo.onnx"}}, cancel));
//   TIDELINE_CHECK_OK(server->serve([&](const ReplyServer::Message& message) { return service->handle(message); }, cancel));
#pragma once

#include <atomic>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "control/frigate/detector_cache.h"
#include "control/frigate/model_folder.h"
#include "control/frigate/refusal_log.h"
#include "control/frigate/reply_server.h"
#include "net/metrics/exposition.h"
#include "net/metrics/route_results.h"

namespace tideline::frigate {

struct ServiceOptions {
  // One model for all clients, whatever name they ask for. Without it, the handshake selects one of `folder`.
  std::optional<ModelPaths> model = {};
  ModelFolder folder = {};
  DetectorOptions detector = {};
};

class Service {
 public:
  // Loads `options.model`.
  static Result<std::unique_ptr<Service>> open(ServiceOptions options, const CancelToken& cancel);

  // The largest frame of a message that it may accept.
  Bytes frame_bytes_max() const;
  std::optional<std::string> handle(const ReplyServer::Message& message);
  void add_metrics(metrics::Exposition& out) const;

 private:
  Service(ServiceOptions options, const CancelToken& cancel)
      : options_(std::move(options)), cancel_(cancel), detectors_(options_.detector, cancel) {}
  std::string handshake(std::string_view peer, const std::string& name);
  Status upload(std::string_view peer, const ModelUpload& model);
  std::optional<std::string> detect(const ReplyServer::Message& message, const DetectRequest& request);
  std::string refuse(const Error& error);
  void remember(std::string_view peer, const ModelPaths& model);
  std::optional<ModelPaths> model_of(std::string_view peer);

  const ServiceOptions options_;
  const CancelToken cancel_;
  DetectorCache detectors_;
  std::mutex folder_mutex_;  // held from a look into the folder until the model is loaded
  std::mutex peers_mutex_;
  std::list<std::pair<std::string, ModelPaths>> peers_;  // guarded by peers_mutex_; the most recently active first
  RefusalLog request_log_;
  RefusalLog handshake_log_;

  metrics::Histogram latency_;
  std::atomic<std::uint64_t> invalid_{0};
  std::atomic<std::uint64_t> failed_{0};
  std::atomic<std::uint64_t> late_{0};
  std::atomic<std::uint64_t> fallbacks_{0};
  metrics::RouteResults route_results_;
};

}  // namespace tideline::frigate
