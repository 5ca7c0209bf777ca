// ask_plan() for models with open dimensions or an input section, which it loads as a Deployment does. Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "planning/choose/ask_plan.h"

namespace tideline::python {

struct PlanRequest {
  PlanQuery query;
  std::vector<std::string> shapes = {};  // as in DeploymentOptions
  std::string sample = {};
};

struct PlanResult {
  PlanReply reply;
  std::string note = {};  // the sizes that were assumed; empty: none
};

Result<PlanResult> plan_request(PlanRequest request, const Control& control);

}  // namespace tideline::python
