// Who takes which role in private inference, and the predicted time of a request. Nothing overlaps within a request, so it is the
// sum of the three parties' computing, one round trip for each half of the material and for each round, and all bytes over their
// link's bandwidth.
#pragma once

#include <string>

#include "core/base/address.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "models/twoparty/cost.h"
#include "planning/cluster/cluster.h"

namespace tideline {

struct PrivateRoles {
  Node device;  // the cluster's source
  Node server;
  Node dealer;
  Link device_to_server;
  Link device_to_dealer;
  Link server_to_dealer;
};

// Where the calling end of `link` reaches `node`.
Address address_over(const Link& link, const Node& node);

// An empty `dealer` is the node of that name, and an empty `server` the only one left. kInvalidArgument unless they are three
// different nodes with the three links.
Result<PrivateRoles> private_roles(const Cluster& cluster, std::string server, std::string dealer);

// Of one request.
struct PrivateTimes {
  Millis dealer{0};           // computing
  Millis device_material{0};  // on the link
  Millis server_material{0};
  Millis device{0};
  Millis server{0};
  Millis rounds{0};  // on the link between device and server

  Millis total() const { return dealer + device_material + server_material + device + server + rounds; }
};

// Times the protocol on this host, with zeros as input and weights: its work does not depend on their values.
Result<PrivateTimes> time_parties(const twoparty::Circuit& circuit);
// `times`: of time_parties().
PrivateTimes predict_private(const twoparty::Circuit& circuit, const PrivateRoles& roles, PrivateTimes times);
// Both steps.
Result<PrivateTimes> predict_private(const twoparty::Circuit& circuit, const PrivateRoles& roles);

}  // namespace tideline
