// Freezes costs for its lifetime, in this process and in those that it starts. Create it before any thread.
#pragma once

#include <cstdlib>

#include "core/base/frozen_costs.h"

namespace tideline {

class FrozenCosts {
 public:
  FrozenCosts() { set("1"); }
  ~FrozenCosts() { set("0"); }
  FrozenCosts(const FrozenCosts&) = delete;
  FrozenCosts& operator=(const FrozenCosts&) = delete;

 private:
  static void set(const char* value) {
    ::setenv(kFrozenCostsVariable, value, 1);
    reread_frozen_costs();
  }
};

}  // namespace tideline
