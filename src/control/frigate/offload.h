// Offload: a model on a cluster that may be unreachable, for a caller that has a local copy and little time. It deploys in the
// background, once all nodes respond. After a failed request it declines all requests until a background probe succeeds within
// the timeout, so one outage delays only the requests that discover it. Fail-over within the cluster is the deployment's own.
//
// Thread-safe.
#pragma once

#include <atomic>
#include <optional>
#include <string>
#include <vector>

#include "control/api/open_deployment.h"
#include "core/base/backoff.h"
#include "core/platform/thread_pool.h"

namespace tideline::frigate {

class Offload {
 public:
  // `name` is for the log.
  Offload(TaskSpec task, std::shared_ptr<trust::Credentials> credentials, Millis timeout, std::string name);
  ~Offload();
  Offload(const Offload&) = delete;
  Offload& operator=(const Offload&) = delete;

  // Nothing: run it locally.
  std::optional<Deployment::Answer> run(const std::vector<Tensor>& inputs);
  bool is_up() const { return is_up_; }

 private:
  void schedule_probe(SteadyTime at);
  void probe();
  Status try_cluster();

  const TaskSpec task_;
  const std::shared_ptr<trust::Credentials> credentials_;
  const Millis timeout_;
  const std::string name_;
  const CancelToken stop_;
  std::atomic<bool> is_up_{false};  // while it is false, exactly one probe is scheduled or running
  // Of the probe, and of whoever clears is_up_:
  std::optional<Deployment> deployment_;  // set once, before is_up_
  Backoff backoff_{std::chrono::milliseconds(250), std::chrono::seconds(10)};
  bool has_warned_ = false;
  ThreadPool pool_{1};  // last: its jobs use the members above
};

}  // namespace tideline::frigate
