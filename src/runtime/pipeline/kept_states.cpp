#include "runtime/pipeline/kept_states.h"

#include <utility>

#include "runtime/executors/stateful_executor.h"

namespace tideline {

std::shared_ptr<RecurrentStates> KeptStates::of(const std::string& model) {
  const MutexLock lock(mutex_);
  if (std::exchange(model_, model) != model || !states_) states_ = std::make_shared<RecurrentStates>();
  return states_;
}

}  // namespace tideline
