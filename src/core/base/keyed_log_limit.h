// A LogLimit for each key, so that one peer's repeated failure does not hide another's. Keys may come from the network: they
// share a fixed number of limits. Thread-safe.
#pragma once

#include <array>
#include <functional>
#include <string_view>

#include "core/base/log.h"

namespace tideline {

class KeyedLogLimit {
 public:
  void log(std::string_view key, LogLevel level, std::string_view message) {
    limits_[std::hash<std::string_view>()(key) % limits_.size()].log(level, message);
  }

 private:
  std::array<LogLimit, 64> limits_;
};

}  // namespace tideline
