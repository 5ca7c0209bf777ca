// What ends our programs from outside: Ctrl-C, SIGTERM, and SIGHUP unless nohup has started us.
#pragma once

#include "core/base/cancel.h"

namespace tideline::app {

// From now on they wait for watch_signals(), in threads that are started later too; and a pipe without a reader is an error of
// the writer and no signal.
void block_signals();
// The first one cancels, the second one ends the process at once. A thread of its own waits for them, so that the token's
// callbacks run as ordinary code and not inside a signal handler: whoever copies this process does that before. Blocks them
// itself.
void watch_signals(const CancelToken& interrupted);
// From now on SIGHUP does not end the program, and take_hang_up() returns true once after each.
void catch_hang_ups();
bool take_hang_up();
// Whether that was Ctrl-C: a person who has had enough, and no system that stops or restarts a service.
bool is_ended_by_hand();

}  // namespace tideline::app
