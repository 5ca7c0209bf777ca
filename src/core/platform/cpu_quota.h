// The CPU quota of this process's control groups. Stateless.
#pragma once

#include <optional>
#include <string>

namespace tideline {

// The smallest quota, in cores; nothing if there is none. `root` is put before /proc and /sys.
std::optional<double> cpu_quota_cores(const std::string& root = "");

}  // namespace tideline
