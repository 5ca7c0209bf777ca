// The clock, the free disk space and the certificate's expiry in NODE_STATUS. Stateless; thread-safe.
#pragma once

#include "net/wire/messages.h"
#include "node/daemon/options.h"

namespace tideline {

// A store that is read-only or cannot be examined has no free space.
void add_health(const NodeOptions& options, wire::NodeStatus& status);

}  // namespace tideline
