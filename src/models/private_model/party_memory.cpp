#include "models/private_model/party_memory.h"

#include <algorithm>

#include "models/private_model/private_files.h"
#include "models/twoparty/geometry.h"

namespace tideline {

Bytes private_weights_bytes(const twoparty::Circuit& circuit) {
  const twoparty::Weights none{std::vector<twoparty::Words>(circuit.gates.size())};
  Bytes bytes = encode_weights_file({.id = {}, .circuit = circuit, .weights = none}).size();
  for (const twoparty::Gate& gate : circuit.gates) bytes += twoparty::secret_count(gate) * sizeof(twoparty::Word);
  return bytes;
}

Bytes private_request_bytes(const twoparty::Circuit& circuit, const twoparty::Cost& cost) {
  // A value has a share, a mask and temporaries; a message is built, sent and parsed.
  constexpr Bytes kCopies = 4;
  Bytes values = 0;
  for (const twoparty::Gate& gate : circuit.gates) values += gate.size * sizeof(twoparty::Word);
  Bytes round = 0;
  for (const twoparty::Round& each : cost.rounds) round = std::max<Bytes>(round, each.request + each.response);
  return 2 * cost.server_material + kCopies * (values + round);
}

}  // namespace tideline
