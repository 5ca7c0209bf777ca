// Before an upload, has the node get the model's weights from the hub (docs/internals/uploads.md). Thread-safe.
#pragma once

#include "models/model/hub_origin.h"
#include "net/client/peer.h"
#include "planning/cluster/cluster.h"

namespace tideline {

// Of so many bytes over the slowest link to that node, by the cluster file. A longer wait for a fetch cannot pay.
Nanos upload_time(const Cluster& cluster, std::size_t node, Bytes bytes);

// Returns when the node at the end of `via` has the file, has failed, or still works after `wait_max`. The upload follows in
// every case, so a failure is only logged.
void await_model_fetch(Peer& peer, const Peer::Path& via, const HubOrigin& origin, Nanos wait_max, const CancelToken& cancel);

}  // namespace tideline
