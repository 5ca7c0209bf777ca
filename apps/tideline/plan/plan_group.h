// `plan` of a model that several devices answer together (docs/guides/parallel.md): what is behind the devices is planned as
// any other model, and the devices' part of the time is measured on them.
#pragma once

#include <optional>
#include <string>

#include "command.h"
#include "planning/choose/plan_answer.h"
#include "planning/choose/plan_inputs.h"

namespace tideline::app {

struct GroupInPlan {
  std::size_t devices = 0;
  std::string slowest;
  Millis slowest_takes{0};  // for its part of the model
  Millis scores_after{0};   // at the source, of all devices
  Millis features_take{0};  // from there to the source again, for questions that the first exit does not answer

  // For people: how long a question takes. `answer`: of what is behind the devices.
  std::string text(const PlanAnswer& answer) const;
};

// Nothing for any other model. Otherwise `arguments` name from now on what is behind the devices, in files beside the cluster's.
Result<std::optional<GroupInPlan>> find_group(const Context& context, PlanInputArguments& arguments, const Cluster& cluster,
                                              const std::string& cluster_file);

}  // namespace tideline::app
