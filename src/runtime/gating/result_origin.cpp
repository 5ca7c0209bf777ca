#include "runtime/gating/result_origin.h"

#include "net/client/stage_cache.h"

namespace tideline {

void name_origin(const LoadedModel& loaded, const std::vector<GatedExit>& exits, std::optional<std::size_t> at_source,
                 RunAnswer& answer) {
  ResultOrigin& origin = answer.origin;
  if (loaded.chain.exit) origin.exit = loaded.chain.exit->output;
  if (answer.ending > 0 && answer.ending <= exits.size()) origin.exit = exits[answer.ending - 1U].chain->exit->output;
  if (at_source) {
    origin.gate = name_of(loaded.gates[*at_source]);
    origin.is_repeated = !std::holds_alternative<ModelGate>(loaded.gates[*at_source]);
    return;
  }
  for (const wire::CacheWord& word : answer.caches) {
    if (word.what != wire::CacheWord::What::kAnswered) continue;
    origin.is_repeated = true;
    origin.is_shared = word.is_shared;
    origin.age = repeated_age(answer.caches);
    // Feature caches are numbered in the order of the file.
    std::size_t number = 0;
    for (const GateSection& gate : loaded.gates)
      if (std::holds_alternative<CacheGate>(gate) && !stands_at_source(gate) && number++ == word.cache)
        origin.gate = name_of(gate);
  }
}

}  // namespace tideline
