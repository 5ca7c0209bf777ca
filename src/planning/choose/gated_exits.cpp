#include "planning/choose/gated_exits.h"

namespace tideline {

std::vector<GatedExit> gated_exits(const LoadedModel& loaded) {
  std::vector<GatedExit> exits;
  const std::optional<ChainExit>& end = loaded.chain.exit;
  for (const LoadedGate& gate : loaded.exit_gates) {
    const GatedExit exit{.chain = &gate.chain, .rule = gate.rule, .is_probability = gate.is_probability};
    if (!end || (end->output != gate.chain.exit->output && exit.after() <= end->after)) exits.push_back(exit);
  }
  return exits;
}

}  // namespace tideline
