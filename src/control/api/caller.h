// TaskCaller: who prepares a task: how it follows the work, and how it proves itself to nodes. A value.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/base/control.h"

namespace tideline {

namespace trust {
class Credentials;
}

struct TaskCaller {
  Control control = {};
  std::function<void(const std::string&)> note = [](const std::string&) {};  // what was assumed or left out
  std::shared_ptr<trust::Credentials> credentials = nullptr;                 // null: plain TCP
};

}  // namespace tideline
