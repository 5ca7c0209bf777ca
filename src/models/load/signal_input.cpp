#include "models/load/signal_input.h"

#include <algorithm>

namespace tideline {

std::optional<std::size_t> signal_tensor(const Chain& chain) {
  if (!chain.signal) return std::nullopt;
  const std::vector<TensorSpec>& inputs = chain.cuts[chain.input_cut()].tensors;
  return static_cast<std::size_t>(std::ranges::find(inputs, chain.signal->tensor, &TensorSpec::name) - inputs.begin());
}

std::vector<StateLink> state_links(const Chain& chain) {
  std::vector<StateLink> links;
  const std::vector<TensorSpec>& inputs = chain.cuts.front().tensors;
  for (const StateSection& state : chain.state)
    links.push_back(
        {.input = static_cast<std::size_t>(std::ranges::find(inputs, state.input, &TensorSpec::name) - inputs.begin()),
         .output = chain.cuts.back().tensors.size() - chain.state.size() + links.size()});
  return links;
}

}  // namespace tideline
