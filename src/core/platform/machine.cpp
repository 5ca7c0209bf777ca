#include "core/platform/machine.h"

#include <algorithm>
#include <array>
#include <fstream>
#include <set>
#include <string_view>

namespace tideline {

Sha256 machine_kind(const std::string& root) {
  // What /proc/cpuinfo says of a kind of processor; the rest (clocks, flags that a kernel hides) changes from start to start.
  constexpr std::array<std::string_view, 9> kNamed{"vendor_id",        "cpu family", "model",    "model name", "CPU implementer",
                                                   "CPU architecture", "CPU part",   "Hardware", "Model"};
  std::ifstream file(root + "/proc/cpuinfo");
  std::set<std::string> known;
  std::size_t processors = 0;
  for (std::string line; std::getline(file, line);) {
    const std::string before = line.substr(0, line.find(':'));
    const std::string key = before.substr(0, before.find_last_not_of(" \t") + 1);
    if (key == "processor") ++processors;
    if (std::find(kNamed.begin(), kNamed.end(), key) != kNamed.end()) known.insert(line);
  }
  std::string all = std::to_string(processors);
  for (const std::string& line : known) all += "\n" + line;
  return sha256(all);
}

}  // namespace tideline
