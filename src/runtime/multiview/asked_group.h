// AskedGroup: a group whose devices are asked by the node at the source (JoinedGroup), or, where that cannot be reached, by this
// process (GroupFromHere). Internal; used by one thread at a time.
#pragma once

#include "runtime/multiview/group_executor.h"

namespace tideline {

class AskedGroup {
 public:
  virtual ~AskedGroup() = default;
  // Errors as of GroupExecutor. REQUIRES: a tensor for each device.
  virtual Result<GroupResult> ask(const Moment& pictures, SteadyTime deadline, const CancelToken& cancel) = 0;
};

inline constexpr const char* kNoPicture = "no picture of this moment";

}  // namespace tideline
