#include "control/coordinator/fleet_groups.h"

#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/platform/files.h"
#include "models/load/multi_view.h"

namespace tideline::fleet {
namespace {

Result<std::string> keep(const std::string& folder, const std::string& name, const std::string& text) {
  std::string file = folder + "/" + name;
  TIDELINE_CHECK_OK(write_file_atomic(file, text));
  return file;
}

}  // namespace

Result<FleetGroup> take_group_apart(FleetModel& model, const std::string& folder, const Control& control) {
  TIDELINE_TRY(GroupModel loaded, GroupModel::load({.model = model.file, .config = model.config, .pictures = {}}, control));
  FleetGroup group{.model = std::make_shared<const GroupModel>(std::move(loaded)), .config = model.config, .device = {}};
  const GroupModel& whole = *group.model;
  TIDELINE_CHECK_OK(make_folders(folder));
  TIDELINE_TRY(group.device.model, keep(folder, model.name + ".device.onnx", whole.parts.devices.front().onnx));
  TIDELINE_TRY(group.device.config, keep(folder, model.name + ".device.yaml", whole.device_config));
  TIDELINE_TRY(model.file, keep(folder, model.name + ".behind.onnx", whole.parts.behind));
  TIDELINE_TRY(model.config, keep(folder, model.name + ".behind.yaml", whole.behind_config));
  return group;
}

Result<FleetGroups> take_groups_apart(Fleet& fleet, const std::string& folder, const Control& control) {
  FleetGroups groups;
  for (const FleetTask& task : fleet.tasks) {
    if (task.devices.empty()) continue;
    FleetModel& model = fleet.models[task.model];
    if (!groups.contains(task.model)) {
      if (!model.input.empty())
        return Error{ErrorCode::kInvalidArgument,
                     fmt::format("model '{}' has an `input`, but the devices of task '{}' read their own cameras: remove it",
                                 model.name, task.name)};
      auto group = take_group_apart(model, folder, control);
      if (!group) return with_context(group.error(), fmt::format("task '{}'", task.name));
      groups.emplace(task.model, std::move(*group));
    }
    const std::size_t made_for = groups.at(task.model).model->devices.size();
    if (made_for != task.devices.size())
      return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}' has {} devices, but model '{}' expects {}", task.name,
                                                            task.devices.size(), model.name, made_for)};
  }
  std::set<std::size_t> checked;
  for (const FleetTask& task : fleet.tasks)
    if (task.devices.empty() && checked.insert(task.model).second &&
        (groups.contains(task.model) || is_multi_view(fleet.models[task.model].file)))
      return lacks_devices(fleet, task);
  return groups;
}

Error lacks_devices(const Fleet& fleet, const FleetTask& task) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("model '{}' is a multi-view model, but task '{}' lists no devices: add devices: [..], or use "
                      "`tideline multiview`",
                      fleet.models[task.model].name, task.name)};
}

}  // namespace tideline::fleet
