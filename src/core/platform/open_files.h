// The process's limit of open files, and the part of it that connections and cameras must leave free. Thread-safe.
#pragma once

#include <cstdint>
#include <string>

namespace tideline {

// Raises the soft limit as far as the hard limit allows and a site needs. systemd and most shells start a process with 1,024,
// and a pod's spec cannot set it.
void raise_open_file_limit();
std::uint64_t open_file_limit();

// Whether a descriptor that was just opened is one of the last below the limit: an eighth of it, and at most 256. Whatever grows
// with the number of tasks closes such a descriptor and fails, so that sinks, spools, state files and the control socket still
// get theirs. The kernel always assigns the lowest free number, so nothing needs to be counted.
bool is_reserved_descriptor(int descriptor);

// For the message of that failure: the limit, and how to raise it.
std::string open_file_limit_text();

}  // namespace tideline
