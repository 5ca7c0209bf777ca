// `fleet remove`.
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/fleet_parts.h"
#include "control/coordinator/wanted/fleet_request.h"
#include "core/base/text.h"
#include "planning/fleet/second_task.h"

namespace tideline::fleet {
namespace {

Result<std::string> remove_task(FleetParts& parts, const std::string& name) {
  auto removed = parts.wanted.remove(name, [&] { return parts.state.save(); });
  if (!removed) {
    log_decision("request: the removal is refused: {}", removed.error().message);
    parts.state.take_snapshot();
    return removed.error();
  }
  log_decision("request: task '{}' is removed", name);
  const nlohmann::json reply{{"removed", name}};
  const std::unique_ptr<ManagedTask> task = std::move(*removed);
  if (!task) return reply.dump();
  TaskIo::end_cameras(*task);
  parts.deployer.stop(*task, {.cause = {ErrorCode::kCancelled, "it was removed"}});
  parts.io.publisher().forget_sensor(name, std::nullopt);
  // The second task may have been removed by itself.
  if (task->task.then) (void)remove_task(parts, second_task_name(name));
  parts.planner.replan();
  return with_warnings(reply, parts.io.streams().unstoppable(name), "The coordinator stops it when the node is back");
}

Result<std::string> remove_sensor(FleetParts& parts, const std::string& task, const std::string& sensor) {
  if (!parts.io.publisher().forget_sensor(task, sensor))
    return Error{ErrorCode::kNotFound,
                 fmt::format("no task '{}' has a sensor '{}'; under an MQTT wildcard, a sensor's name is its whole topic", task,
                             printable(sensor, 400))};
  return nlohmann::json{{"removed", task + "/" + sensor}}.dump();
}

class Removal final : public FleetRequest {
 public:
  Removal(std::string name, std::string sensor) : name_(std::move(name)), sensor_(std::move(sensor)) {}
  Reply poll(FleetParts& parts) override {
    return sensor_.empty() ? remove_task(parts, name_) : remove_sensor(parts, name_, sensor_);
  }

 private:
  const std::string name_, sensor_;
};

}  // namespace

std::unique_ptr<FleetRequest> make_removal(std::string name, std::string sensor) {
  return std::make_unique<Removal>(std::move(name), std::move(sensor));
}

std::string with_warnings(nlohmann::json reply, const std::vector<std::string>& warnings, std::string_view remedy) {
  for (const std::string& warning : warnings) reply["warnings"].push_back(fmt::format("{}. {}", warning, remedy));
  return reply.dump();
}

}  // namespace tideline::fleet
