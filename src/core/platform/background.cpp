#include "core/platform/background.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/frozen_costs.h"
#include "core/platform/descriptor.h"

namespace tideline {
namespace {

void raise_niceness_to(int niceness) {
  if (!costs_are_frozen() && ::getpriority(PRIO_PROCESS, 0) < niceness) (void)::setpriority(PRIO_PROCESS, 0, niceness);
}

}  // namespace

void give_way() {
  // A test waits for this work, which would starve on a busy host.
  if (costs_are_frozen()) return;
  // Not the idle policy: on a host that is always busy nothing would ever be done.
  (void)::setpriority(PRIO_PROCESS, 0, 19);
  // ioprio_set(this process, idle class), for which the C library has no name.
  constexpr int kWhoProcess = 1, kClassIdle = 3, kClassShift = 13;
  (void)::syscall(SYS_ioprio_set, kWhoProcess, 0, kClassIdle << kClassShift);
  const Descriptor score(::open("/proc/self/oom_score_adj", O_WRONLY | O_CLOEXEC));
  if (score) (void)!::write(score.get(), "1000", 4);
}

// About a tenth of a contended core.
void lower_thread_priority() { raise_niceness_to(10); }

// About a seventieth, so that the work still ends on a host that is always busy.
void use_spare_time_only() { raise_niceness_to(19); }

}  // namespace tideline
