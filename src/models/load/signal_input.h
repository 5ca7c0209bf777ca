// Requests of a loaded model that takes a series or sound (`loaded.chain.signal`), or has recurrent state (`loaded.chain.state`).
//
//   for (const StateLink& link : state_links(loaded.chain)) inputs[link.input].data = std::move(previous[link.output].data);
#pragma once

#include <optional>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"
#include "models/signal/signal_section.h"

namespace tideline {

// The tensor of cut 0 that is a window of readings or a WAV file, if there is one.
std::optional<std::size_t> signal_tensor(const Chain& chain);

// Positions of one entry of `state`, whose two tensors have the same type and shape.
struct StateLink {
  std::size_t input = 0;   // in chain.cuts.front() and loaded.sample, which has the initial value
  std::size_t output = 0;  // in chain.cuts.back(): the state is always last there, also after output steps
};
// In the order of chain.state.
std::vector<StateLink> state_links(const Chain& chain);

}  // namespace tideline
