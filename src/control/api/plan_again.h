// Plans a running task after its lossy options have changed.
#pragma once

#include "control/api/task.h"

namespace tideline {

// As plan_task(), without the second model. It keeps the profiles of `previous`, unless a fit has brought a new variant.
Status plan_again(Task& task, const Task& previous, const TaskCaller& caller);

}  // namespace tideline
