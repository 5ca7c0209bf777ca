// TaskCaller: who prepares a task: how it follows the work, and how it proves itself to nodes. A value.
#pragma once

#include <functional>
#include <memory>
#include <string>

#include "core/base/control.h"
#include "net/access/node_access.h"

namespace tideline {

struct TaskCaller {
  Control control = {};
  std::function<void(const std::string&)> note = [](const std::string&) {};  // what was assumed or left out
  NodeAccess access = {};
  bool needs_results = true;  // false: a guessed normalisation will do, because only times and sizes count
  // The plan runs on the source and contacts no other node. kInfeasible if the options rule that out.
  bool starts_on_source = false;
};

inline TaskCaller without_results(TaskCaller caller) {
  caller.needs_results = false;
  return caller;
}

}  // namespace tideline
