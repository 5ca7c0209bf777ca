#include "core/platform/host.h"

#include <algorithm>
#include <array>
#include <ctime>
#include <fstream>
#include <optional>

#include <unistd.h>

#include "core/base/limits.h"

namespace tideline {

std::string host_name() {
  std::array<char, 256> name{};
  if (::gethostname(name.data(), name.size() - 1) != 0 || name[0] == '\0') return "unknown";
  return name.data();
}

Bytes resident_bytes() {
  std::ifstream file("/proc/self/statm");
  Bytes total_pages = 0;
  Bytes resident_pages = 0;
  if (!(file >> total_pages >> resident_pages)) return 0;
  return resident_pages * static_cast<Bytes>(::sysconf(_SC_PAGESIZE));
}

namespace {

// A number alone in a file; "max" and what is no number is no limit.
std::optional<Bytes> limit_in(const std::string& file) {
  std::ifstream stream(file);
  Bytes bytes = 0;
  if (!(stream >> bytes)) return std::nullopt;
  return bytes;
}

// The least of a group's limits: its own and those of the groups around it. A container sees its own group at the top, while its
// path may be that of the host.
void apply_limits(const std::string& hierarchy, std::string group, const char* name, Bytes& least) {
  while (true) {
    if (const auto limit = limit_in(hierarchy + group + "/" + name)) least = std::min(least, *limit);
    if (group.empty()) return;
    group.resize(group.rfind('/') == std::string::npos ? 0 : group.rfind('/'));
  }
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
  // "0::/user.slice" of version 2; "9:memory:/docker/ab12" of version 1, where several controllers may share a line.
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    const std::size_t first = line.find(':');
    const std::size_t second = first == std::string::npos ? first : line.find(':', first + 1);
    if (second == std::string::npos) continue;
    const std::string controllers = "," + line.substr(first + 1, second - first - 1) + ",";
    std::string group = line.substr(second + 1);
    if (group == "/") group.clear();
    if (controllers == ",,") apply_limits(root + "/sys/fs/cgroup", group, "memory.max", least);
    if (controllers.find(",memory,") != std::string::npos)
      apply_limits(root + "/sys/fs/cgroup/memory", group, "memory.limit_in_bytes", least);
  }
  return least;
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
