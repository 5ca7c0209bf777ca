#include "core/platform/resident.h"

#include <fstream>

#include <unistd.h>

namespace tideline {

Bytes page_bytes() { return static_cast<Bytes>(::sysconf(_SC_PAGESIZE)); }

Resident resident_of(const std::string& process) {
  Bytes mapped = 0, all = 0, of_files = 0;
  std::ifstream("/proc/" + process + "/statm") >> mapped >> all >> of_files;
  return {all * page_bytes(), of_files * page_bytes()};
}

}  // namespace tideline
