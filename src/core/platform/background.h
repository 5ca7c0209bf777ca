// Work that nobody waits for. Stateless.
#pragma once

namespace tideline {

// From here on everything else on this host goes before this thread, those that it starts and their processes: for the processor,
// for the disks, and when memory runs out. What the system does not allow is left as it is.
void give_way();

// Only a lower priority for the processor, for a thread of a process that has more important work.
void lower_thread_priority();
// The lowest one: the thread gets the time that others leave. Neither can be undone.
void use_spare_time_only();

}  // namespace tideline
