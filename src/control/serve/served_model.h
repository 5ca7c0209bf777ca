// ServedModel: one version of a model, with its deployments, its queue and its counters. Thread-safe.
//
// A model whose model.yaml has an input section has two deployments. Tensors go to the ONNX file as it is, so that adding a
// model.yaml does not change what existing clients get. Images go through model.yaml.
#pragma once

#include <array>
#include <atomic>
#include <map>
#include <optional>
#include <string>

#include "control/api/open_deployment.h"
#include "control/lifecycle/model_slot.h"
#include "control/serve/repository.h"
#include "control/serve/request_queue.h"
#include "core/base/log.h"
#include "models/model/state_section.h"
#include "net/access/node_access.h"
#include "net/health/health_monitor.h"
#include "net/http/server.h"
#include "net/kserve/responses.h"
#include "net/kserve/statistics.h"
#include "net/metrics/exposition.h"
#include "net/metrics/route_results.h"

namespace tideline::serve {

struct ServeOptions {
  TaskSpec task = {};  // for every model; without its files
  NodeAccess access = {};
  RequestQueue::Load queue = {};        // the limits of each model
  Bytes request_bytes_max = 0;          // after decompression
  EventPublisher* publisher = nullptr;  // of task.events
};

class ServedModel {
 public:
  // `options` must outlive it.
  ServedModel(const RepositoryEntry& entry, const ServeOptions& options);

  // Before the first reconcile(): answers from the cluster's source alone until that has profiled and planned the other nodes.
  // Returns whether it does.
  bool start_on_source(const RepositoryEntry& entry, const Control& control);

  // Loads the entry's files if this is the first call, or ModelSlot finds it due. One call at a time; requests may arrive
  // meanwhile. Returns an error only when it is new and leaves the model without a deployment.
  Status reconcile(const RepositoryEntry& entry, const Control& control);

  // Whether it will load without any further change of its files.
  bool is_about_to_load() const { return slot_.awaits_other_half(); }

  const std::string& name() const { return name_; }
  std::uint64_t number() const { return number_; }
  std::string version() const { return std::to_string(number_); }
  // Why it has no deployment: it is loading, or has failed to. Nothing: it is loaded.
  std::optional<std::string> why_not_loaded() const;
  // The same, or that its nodes are down.
  std::optional<std::string> why_not_ready() const;
  // Without `versions`. REQUIRES: it is loaded.
  kserve::ModelDescription description() const;

  // Refuses a request that its queue has no room for, before the body is read. Does not block.
  std::optional<http::Response> screen();
  // The server had no room for a request.
  void count_refusal();
  // Waits in the queue, and runs the request on this thread.
  http::Response infer(const http::Request& request);
  void add_metrics(metrics::Exposition& exposition);
  const kserve::Statistics& statistics() const { return statistics_; }

 private:
  struct Entrance {
    Deployment deployment;
    std::vector<TensorSpec> inputs;  // as requests have them: an image or a WAV file is BYTES
    std::optional<std::size_t> file_input;
    // Guarded by mutex_. The deployment keeps only the latest switches.
    Millis last_switch{-1};
  };

  // From one version of the files. A request uses one from start to end.
  struct Loaded {
    std::optional<Entrance> tensors;
    std::optional<Entrance> images;  // or sound
    std::vector<StateSection> state;
    bool has_config = false;
    bool has_noise = false;
    std::size_t output_steps = 0;
    const Entrance& default_entrance() const { return tensors ? *tensors : *images; }
    // The one that uses model.yaml.
    const Deployment& configured() const { return (images ? *images : *tensors).deployment; }
  };

  Result<OpenedModel<Loaded>> open_version(const WatchedFiles& files, const TaskCaller& caller) const;
  Result<std::shared_ptr<Loaded>> open_deployments(const WatchedFiles& entry, const TaskCaller& caller) const;
  Result<Entrance> open_entrance(TaskSpec task, const std::string& model, const std::string& config, const std::string& sample,
                                 const TaskCaller& caller) const;
  http::Response respond(const http::Request& request, SteadyTime arrived);
  // For an error of the queue.
  http::Response shed(const Error& error);
  static Result<kserve::InferRequest> decode(const Loaded& loaded, const http::Request& request, std::string_view body);
  Result<http::Response> run(const Loaded& loaded, kserve::InferRequest request, SteadyTime arrived, const CancelToken& cancel,
                             RequestQueue::Slot& slot);

  const std::string name_;
  const std::uint64_t number_;
  const ServeOptions& options_;
  RequestQueue queue_;
  ModelSlot<Loaded> slot_;
  // A model that was planned without a node's profile is loaded once more when all nodes respond. Of reconcile().
  enum class Replan : std::uint8_t { kNone, kAwaitsNodes, kDue };
  Replan replan_ = Replan::kNone;
  HealthMonitor nodes_;

  std::atomic<std::uint64_t> succeeded_ = 0, invalid_ = 0, dropped_ = 0, failed_ = 0, deadlines_missed_ = 0;
  metrics::Histogram latencies_;
  metrics::RouteResults route_results_;
  kserve::Statistics statistics_;
  LogLimit failure_log_;
  Mutex mutex_;
  std::uint64_t switches_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::map<std::string, Bytes> link_bytes_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline::serve
