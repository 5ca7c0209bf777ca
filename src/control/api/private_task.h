// The model of two-party inference (docs/guides/privacy.md). This process is the device: nothing is profiled or planned
// on nodes, and the cluster's source node is not contacted.
#pragma once

#include <cstdint>
#include <vector>

#include "control/api/task.h"
#include "models/private_model/split.h"

namespace tideline {

struct LoadedPrivateModel {
  LoadedModel loaded;  // of a public file, its stand-in
  PrivateModel parts;
};
// `model.model` is a whole model or a public file. Notes what is approximated or not used.
Result<LoadedPrivateModel> load_private_model(const TaskCaller& caller, ModelArguments model,
                                              const std::vector<std::string>& cuts);

// Two steps of load_task().
Status check_private_task(const TaskSpec& spec, const Cluster& cluster, Features known, const TaskCaller& caller);
Result<Task> load_private_task(const TaskSpec& spec, const Cluster& cluster, Features known, const TaskCaller& caller);

}  // namespace tideline
