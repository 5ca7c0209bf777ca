// What this host and process are: for profiles and reports. Stateless; thread-safe.
#pragma once

#include <string>

#include "core/base/units.h"

namespace tideline {

// "unknown" when the system does not tell.
std::string host_name();
// Memory of this process that is in RAM now; 0 when the system does not tell.
Bytes resident_bytes();
// What this host lets a process have: its memory, or less where a control group (a container, a service) has a limit. `root` is a
// folder with the system's files, for tests. 0 when the system does not tell.
Bytes host_memory_bytes(const std::string& root = "");
// Of that, what one program of ours takes at most unless it is told otherwise: three quarters; the rest is for the system, other
// programs and what is not counted. The same for as long as the process runs.
Bytes memory_share_bytes();
// The cores that this process may keep busy, at least 1: those of its affinity mask, or fewer where a control group has a CPU
// quota. A quota is rounded down. `root` as above.
int allowed_cores(const std::string& root = "");
// What the calling thread has computed so far: unlike a clock's time, it does not grow while others have the processor.
Nanos thread_cpu_time();
// "2026-01-02T03:04:05Z".
std::string utc_now();

}  // namespace tideline
