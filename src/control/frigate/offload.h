// Offload: a model on a cluster that may be unreachable, for a caller that has a local copy and little time. It deploys in the
// background, once all nodes respond. After a failed request it declines all requests until a background probe succeeds within
// the timeout, so one outage delays only the requests that discover it. Fail-over within the cluster is the deployment's own.
//
// Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "control/api/open_deployment.h"
#include "net/access/node_access.h"
#include "net/health/health_monitor.h"

namespace tideline::frigate {

class Offload {
 public:
  // `name` is for the log. `is_unchanged`: whether the files are still those of the local copy; no others are deployed.
  Offload(TaskSpec task, NodeAccess access, Millis timeout, std::string name, std::function<bool()> is_unchanged);

  // Nothing: run it locally.
  std::optional<Deployment::Answer> run(const std::vector<Tensor>& inputs);
  bool is_up() const { return !health_.failure(); }

 private:
  Status probe(const CancelToken& stop);
  Status try_cluster(const CancelToken& stop);

  const TaskSpec task_;
  const NodeAccess access_;
  const Millis timeout_;
  const std::string name_;
  const std::function<bool()> is_unchanged_;
  std::optional<Deployment> deployment_;  // set once, before the first probe succeeds
  std::atomic<bool> has_warned_ = false;
  HealthMonitor health_{[this](const CancelToken& stop) { return probe(stop); }};
};

}  // namespace tideline::frigate
