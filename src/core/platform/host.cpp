#include "core/platform/host.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <fstream>
#include <optional>
#include <vector>

#include <sched.h>
#include <unistd.h>

#include "core/base/limits.h"
#include "core/platform/cpu_quota.h"
#include "core/platform/resident.h"

namespace tideline {

std::string host_name() {
  std::array<char, 256> name{};
  if (::gethostname(name.data(), name.size() - 1) != 0 || name[0] == '\0') return "unknown";
  return name.data();
}

Bytes resident_bytes() { return resident_of().all; }

namespace {

// A number alone in a file; "max" and what is no number is no limit.
std::optional<Bytes> limit_in(const std::string& file) {
  std::ifstream stream(file);
  Bytes bytes = 0;
  if (!(stream >> bytes)) return std::nullopt;
  return bytes;
}

// The folders of this process's control groups for a controller, and of the groups around them. A container sees its own group at
// the top, while its path may be that of the host.
std::vector<std::string> group_folders(const std::string& root, const std::string& controller) {
  std::vector<std::string> folders;
  // "0::/user.slice" of version 2; "9:memory:/docker/ab12" of version 1, where several controllers may share a line.
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const std::size_t first = line.find(':');
    const std::size_t second = first == std::string::npos ? first : line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = "," + line.substr(first + 1, second - first - 1) + ",";
    const bool is_version_2 = controllers == ",,";
    if (!is_version_2 && controllers.find("," + controller + ",") == std::string::npos) continue;
    const std::string hierarchy = root + (is_version_2 ? "/sys/fs/cgroup" : "/sys/fs/cgroup/" + controller);
    std::string group = line.substr(second + 1);
    if (group == "/") group.clear();
    while (true) {
      folders.push_back(hierarchy + group + "/");
      if (group.empty()) break;
      group.resize(group.rfind('/') == std::string::npos ? 0 : group.rfind('/'));
    }
  }
  return folders;
}

// A group's CPU quota in cores. No quota is "max" in version 2 and -1 in version 1.
std::optional<double> quota_in(const std::string& folder) {
  double quota = 0;
  double period = 0;
  if (!(std::ifstream(folder + "cpu.max") >> quota >> period)) {
    std::ifstream(folder + "cpu.cfs_quota_us") >> quota;
    std::ifstream(folder + "cpu.cfs_period_us") >> period;
  }
  if (quota <= 0 || period <= 0) return std::nullopt;
  return quota / period;
}

int affinity_cores() {
  // Room for 8192 processors, the most that Linux can be configured for.
  std::array<cpu_set_t, 8> mask{};
  if (::sched_getaffinity(0, sizeof(mask), mask.data()) != 0) return static_cast<int>(::sysconf(_SC_NPROCESSORS_ONLN));
  return CPU_COUNT_S(sizeof(mask), mask.data());
}

}  // namespace

Bytes host_memory_bytes(const std::string& root) {
  std::ifstream information(root + "/proc/meminfo");
  Bytes least = 0;
  std::string word;
  while (information >> word && word != "MemTotal:") {
  }
  if (Bytes kilobytes = 0; information >> kilobytes) least = kilobytes << 10;
  if (least == 0) return 0;
  for (const std::string& folder : group_folders(root, "memory"))
    for (const char* name : {"memory.max", "memory.limit_in_bytes"})
      if (const auto limit = limit_in(folder + name)) least = std::min(least, *limit);
  return least;
}

std::optional<double> cpu_quota_cores(const std::string& root) {
  std::optional<double> least;
  for (const std::string& folder : group_folders(root, "cpu"))
    if (const auto quota = quota_in(folder)) least = std::min(least.value_or(*quota), *quota);
  return least;
}

int allowed_cores(const std::string& root) {
  const double cores = affinity_cores();
  // Rounded down: plans count a whole core for each worker.
  return std::max(1, static_cast<int>(std::min(cores, cpu_quota_cores(root).value_or(cores))));
}

Bytes memory_share_bytes() {
  static const Bytes share = [] {
    const Bytes all = host_memory_bytes();
    return all == 0 ? limits::kMemoryBytesUnknown : std::max(all / 4 * 3, limits::kNodeMemoryBytesMin);
  }();
  return share;
}

Nanos thread_cpu_time() {
  std::timespec time{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + Nanos(time.tv_nsec);
}

std::string utc_now() {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  ::gmtime_r(&now, &parts);
  std::array<char, 32> text{};
  std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &parts);
  return text.data();
}

}  // namespace tideline
