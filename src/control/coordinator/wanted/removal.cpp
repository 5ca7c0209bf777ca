// `fleet remove`.
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "control/coordinator/fleet_parts.h"
#include "control/coordinator/wanted/fleet_request.h"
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
  // The second task may have been removed by itself.
  if (task->task.then) (void)remove_task(parts, second_task_name(name));
  parts.planner.replan();
  return with_warnings(reply, parts.io.streams().unstoppable(name), "The coordinator stops it when the node is back");
}

class Removal final : public FleetRequest {
 public:
  explicit Removal(std::string name) : name_(std::move(name)) {}
  Reply poll(FleetParts& parts) override { return remove_task(parts, name_); }

 private:
  const std::string name_;
};

}  // namespace

std::unique_ptr<FleetRequest> make_removal(std::string name) { return std::make_unique<Removal>(std::move(name)); }

std::string with_warnings(nlohmann::json reply, const std::vector<std::string>& warnings, std::string_view remedy) {
  for (const std::string& warning : warnings) reply["warnings"].push_back(fmt::format("{}. {}", warning, remedy));
  return reply.dump();
}

}  // namespace tideline::fleet
