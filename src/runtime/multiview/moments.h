// What several cameras have seen at the same moments: a folder with a folder of pictures for each device, called like its node.
// Files of the same name are of one moment.
//
//   views/camera-1/0001.jpg  views/camera-2/0001.jpg  ..
#pragma once

#include <string>
#include <vector>

#include "core/base/result.h"
#include "runtime/multiview/device_group.h"

namespace tideline {

struct MomentFiles {
  std::string name;                // of the files
  std::vector<std::string> files;  // one for each device; empty: it has none of this moment
};

// The folder of each device. kNotFound, naming the device, when there is none.
Result<std::vector<std::string>> device_folders(const std::string& folder, const std::vector<std::string>& devices);
// In the order of their names. `folders`: one for each device of the model.
Result<std::vector<MomentFiles>> find_moments(const GroupModel& model, const std::vector<std::string>& folders);
// REQUIRES: as many files as the model has devices.
Result<Moment> read_moment(const GroupModel& model, const MomentFiles& files);

}  // namespace tideline
