// What an error means to its receiver: its class, exit code and HTTP status. One table in error_kinds.cpp defines all of them.
#pragma once

#include <optional>
#include <string_view>

#include "core/base/error_reason.h"

namespace tideline {

// Exit codes; part of the interface.
inline constexpr int kExitOk = 0;
inline constexpr int kExitFailure = 1;
inline constexpr int kExitUsage = 2;
inline constexpr int kExitBadInput = 3;
inline constexpr int kExitInfeasible = 4;
inline constexpr int kExitUnreachable = 5;
inline constexpr int kExitDenied = 6;
inline constexpr int kExitResourceLimit = 7;
inline constexpr int kExitThresholdMissed = 8;
inline constexpr int kExitInterrupted = 130;

int exit_code_of(const Error& error);
int http_status_of(const Error& error);

// The inverses of to_string(). An unknown reason is none, so a later release can add reasons within the protocol's version.
std::optional<ErrorCode> error_code_named(std::string_view name);
ErrorReason error_reason_named(std::string_view name);

// A certificate or token is not accepted, or does not permit the request. The exit code is 6.
bool is_denial(ErrorCode code);

// The node is gone or does not respond in time.
bool is_unreachable(const Error& error);

// No connection to the node is possible. A node whose certificate has expired or been revoked counts as offline, so that a site
// fails over and takes the node back once it has a new one.
bool is_offline(const Error& error);

// The same call to the same peer is worth retrying after a back-off.
bool is_temporary(const Error& error);

// The request itself is wrong, so no retry can succeed.
bool is_permanent(const Error& error);

// The request may succeed once the site has recovered. Frames that all count, such as those of a recording, wait for that.
bool is_outage(const Error& error);

// The route is at fault and not the request, which is therefore retried on another route.
bool is_route_failure(const Error& error);

// The node may have restarted, so its plan must be installed again.
bool may_have_lost_plan(const Error& error);

}  // namespace tideline
