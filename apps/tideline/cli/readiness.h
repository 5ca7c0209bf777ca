// Tells a service manager that a daemon is ready, by systemd's protocol for units with Type=notify (sd_notify(3)).
#pragma once

namespace tideline::app {

// Moves NOTIFY_SOCKET out of the environment, so that child processes, such as a site's node, do not report for this one.
// REQUIRES: no other thread runs.
void take_notify_socket();
// Does nothing if that variable was not set. A failure is logged.
void report_ready();

}  // namespace tideline::app
