// The memory that the parties of private inference need. Nodes reserve it, and admission counts it. Pure functions.
#pragma once

#include "core/base/units.h"
#include "models/twoparty/cost.h"

namespace tideline {

// A decoded circuit is at most so many times as large as its encoding.
inline constexpr Bytes kCircuitGrowth = 4;

// The size of the weights file. A server holds as much, and twice that while it loads the file.
Bytes private_weights_bytes(const twoparty::Circuit& circuit);

// An estimate from above of what one request takes at a party, without the weights.
Bytes private_request_bytes(const twoparty::Circuit& circuit, const twoparty::Cost& cost);

}  // namespace tideline
