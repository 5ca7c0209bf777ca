// Requests that change what a coordinator runs. A change is stored before it has an effect, and one that is refused has none.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "control/coordinator/control.h"
#include "control/coordinator/coordinator_setup.h"
#include "control/coordinator/held_model.h"

namespace tideline::fleet {

struct FleetParts;

class FleetRequest {
 public:
  // The reply as JSON, or nothing while the request waits for nodes.
  using Reply = std::optional<Result<std::string>>;
  virtual ~FleetRequest() = default;
  // The coordinator's thread calls it in each round until it has a reply. It never waits.
  virtual Reply poll(FleetParts& parts) = 0;
};

// Admits the tasks for which there is capacity, and replies when they run.
std::unique_ptr<FleetRequest> make_submission(ControlRequest request);
// Removes a task, with its second task.
// With `sensor` the task stays, and forgets that sensor.
std::unique_ptr<FleetRequest> make_removal(std::string name, std::string sensor = {});
// Applies an edited fleet, and replies with the changes when the tasks that it starts run. `models` are those of `next`.
std::unique_ptr<FleetRequest> make_reload(CoordinatorSetup next, HeldModels models);

// Returns `reply` as text, with `remedy` after each warning.
std::string with_warnings(nlohmann::json reply, const std::vector<std::string>& warnings, std::string_view remedy);

}  // namespace tideline::fleet
