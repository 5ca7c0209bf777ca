// AskedGroup: a group whose devices are asked by the node at the source (JoinedGroup), or, where that is too old or cannot be
// reached, by this process (GroupFromHere). Internal; used by one thread at a time.
#pragma once

#include "runtime/multiview/device_group.h"

namespace tideline {

class AskedGroup {
 public:
  virtual ~AskedGroup() = default;
  // As DeviceGroup::ask(). REQUIRES: a list of pictures for each device.
  virtual Result<DeviceGroup::Answer> ask(Moment pictures, SteadyTime deadline, const CancelToken& cancel) = 0;
};

inline constexpr const char* kNoPicture = "no picture of this moment";

}  // namespace tideline
