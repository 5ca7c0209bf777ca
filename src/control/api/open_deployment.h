// A Deployment for the services, which have a TaskSpec and need no DeploymentOptions.
#pragma once

#include "control/api/caller.h"
#include "control/api/deployment.h"
#include "planning/task/task_spec.h"

namespace tideline {

class EventPublisher;

// For several models with the same sinks. The publisher must outlive them.
struct SharedEvents {
  EventPublisher* publisher = nullptr;
  std::string task = {};
};

// The notes go to Deployment::notes(), not to `caller`. REQUIRES: spec.takes_requests().
Result<Deployment> open_deployment(const TaskSpec& spec, const TaskCaller& caller, const SharedEvents& shared = {});

// DeploymentOptions::threads and concurrent_runs.
EngineOptions local_engine(int threads, int concurrent_runs = 1);

}  // namespace tideline
