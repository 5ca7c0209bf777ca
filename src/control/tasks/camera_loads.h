// CameraLoads: the measured frame format and decoding cost of a fleet's cameras. They are stored beside the profiles, one small
// file for each camera, so that `fleet plan` counts what `fleet up` has seen. A value.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/endpoints/camera_load.h"
#include "planning/fleet/fleet.h"

namespace tideline::fleet {

std::string write_camera_load(const camera::CameraLoad& load);
Result<camera::CameraLoad> parse_camera_load(std::string_view json, std::string_view name);

// Whether the task's frames come from a camera or a command, whose load can be measured.
bool has_camera_load(const FleetTask& task);

class CameraLoads {
 public:
  // What is stored of the fleet's tasks. A file that cannot be read counts as missing.
  static CameraLoads read(const std::string& folder, const Fleet& fleet);
  // Writes the files that differ from `stored`.
  Status write(const std::string& folder, const CameraLoads& stored) const;

  // Returns whether that changes the plan's figures. Small differences are ignored, so that plans stay put.
  bool observe(const Fleet& fleet, const FleetTask& task, const camera::CameraLoad& load);
  std::optional<camera::CameraLoad> find(const Fleet& fleet, const FleetTask& task) const;
  // Sets FleetTask::camera of all tasks of a site.
  void apply(const Fleet& fleet, const std::vector<FleetTask*>& tasks) const;

 private:
  std::map<std::string, camera::CameraLoad> loads_;  // by file name
};

}  // namespace tideline::fleet
