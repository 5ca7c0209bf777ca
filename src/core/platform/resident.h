// The memory of a process that is in RAM now. Stateless; thread-safe.
#pragma once

#include <string>

#include "core/base/units.h"

namespace tideline {

struct Resident {
  Bytes all = 0;
  Bytes of_files = 0;
  // The kernel can drop mapped files, such as weights, but kills a process for these.
  Bytes anonymous() const { return all - of_files; }
};

Bytes page_bytes();
// `process`: its id. Zeros when the system does not tell.
Resident resident_of(const std::string& process = "self");

}  // namespace tideline
