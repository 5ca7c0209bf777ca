// KeptStates: the recurrent state of a feed that loses no frame, which so outlives the executors of its task. Thread-safe.
#pragma once

#include <memory>
#include <string>

#include "core/base/mutex.h"

namespace tideline {

class RecurrentStates;

class KeptStates {
 public:
  // They are reset for another `model`.
  std::shared_ptr<RecurrentStates> of(const std::string& model);

 private:
  Mutex mutex_;
  std::string model_ TIDELINE_GUARDED_BY(mutex_);
  std::shared_ptr<RecurrentStates> states_ TIDELINE_GUARDED_BY(mutex_);
};

}  // namespace tideline
