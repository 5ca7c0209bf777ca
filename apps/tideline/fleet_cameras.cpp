#include "fleet_cameras.h"

#include <vector>

#include <fmt/format.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "node/streams/cameras_file.h"

namespace tideline::app {

Status read_cameras_here(fleet::Fleet& fleet, const std::string& file) {
  TIDELINE_TRY(const streams::NamedCameras cameras, streams::load_cameras(file));
  for (fleet::FleetTask& task : fleet.tasks) {
    if (task.frames.kind != fleet::FrameOrigin::Kind::kCamera) continue;
    const auto found = cameras.find(task.frames.text);
    if (found == cameras.end()) {
      std::vector<std::string_view> names;
      for (const auto& [name, settings] : cameras) names.push_back(name);
      return Error{ErrorCode::kInvalidArgument, fmt::format("task '{}': {} has no camera '{}'{}", task.name, printable(file, 400),
                                                            task.frames.text, instead_of(task.frames.text, names))};
    }
    task.frames = {.kind = fleet::FrameOrigin::Kind::kAddress, .text = found->second.address, .timeout = found->second.timeout};
  }
  return {};
}

}  // namespace tideline::app
