// The input size of the default detector: the camera's aspect ratio, and no more pixels than the machine runs in half a second
// (docs/internals/site-edits.md). Stateless.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "control/site/folder_edit.h"
#include "control/watch/site_editor.h"
#include "core/base/control.h"
#include "models/input/input_section.h"
#include "planning/fleet/profiles.h"

namespace tideline::watch {

// As --detector-size has it. With a height of 0, `width` is the longer side, and the other follows from the camera.
using DetectorSize = InputSection::Size;
Result<DetectorSize> parse_detector_size(std::string_view text);

// The smallest input that holds such a frame with `side` pixels on its longer side.
DetectorSize size_for_frame(DetectorSize frame, std::uint32_t side);
// The largest of those that runs in time if `measured` takes `run`, or else the smallest that is allowed.
DetectorSize size_for_speed(DetectorSize frame, DetectorSize measured, Millis run);
// A third of the time that it takes to detect a visit: a wait for a worker, and two results. That is one lone run if it ends
// before the next frame comes. Otherwise frames keep all workers busy.
Millis run_for_visits(Millis lone, Millis busy, int workers, Millis frame_period);
// The same for the first task's model, on the quickest node.
Millis quickest_run(const fleet::Fleet& fleet, const fleet::FleetProfiles& profiles);

struct DetectorFit {
  std::string folder;        // gets the resized model, and must last as long as the site refers to that
  DetectorSize wanted = {};  // by the user; zeros: by the machine
  std::function<Result<Millis>(const Site&)> measure = {};
};
// Resizes the detector of a new site, and returns a note for the user. If its trial run fails, the original stays; with a
// wanted size that is an error. REQUIRES: the site has kConfigFile and kSampleFile.
Result<std::string> fit_detector(Site& site, const DetectorFit& fit, const Control& control);

// The same for the copy in an existing site. It adds to the notes and the changed tasks of `edited`.
Status resize_site_detector(site::FolderEdit& edit, DetectorSize wanted, const Control& control, EditedSite& edited);

// Whether all cameras of a new site have one shape. Waits a few seconds at most for them.
bool cameras_share_shape(const Site& site, const Control& control);

// An encoded frame for each task's name.
using TaskFrames = std::map<std::string, std::string>;
// Notes on the cameras whose shape makes them notably smaller in the detector's input, with the size that holds them all.
// This one is for a new site, and waits a few seconds at most for its later cameras. `folder` is empty without a lasting site.
// REQUIRES: as fit_detector().
std::vector<std::string> shape_warnings(const Site& site, const std::string& folder, const Control& control);
// For the cameras that an edit adds. Tasks of other models are ignored.
Result<std::vector<std::string>> shape_warnings(const site::FolderEdit& edit, TaskFrames frames);

// For the log, when a machine has joined the site. Empty unless its default detector is below the full size.
std::string full_size_offer(const std::string& folder, const fleet::Fleet& fleet);

}  // namespace tideline::watch
