// Tells a node's Renewer where its callers connect from, so that it can follow an issuer whose address has changed.
#pragma once

#include <memory>

#include "net/transport/transport.h"
#include "net/trust/credentials.h"

namespace tideline::authority {

// `inner`, whose listeners also call note_caller() (renewer.h) for each peer with the role caller or node. `inner` outlives
// it. `credentials` may be null.
std::unique_ptr<Transport> watch_callers(Transport& inner, std::shared_ptr<trust::Credentials> credentials);

}  // namespace tideline::authority
