// Loads a model so that the layers which --cuts names end blocks.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "control/api/caller.h"
#include "models/load/block_names.h"
#include "models/load/cut_width.h"

namespace tideline {

// Unless a width or a profile is given, numbers count blocks with cuts of one tensor, and names get the width that `plan`
// chooses, or another if they need it. `load` reads `model`, and returns a Result of something with a member `loaded`.
template <class Load>
auto load_for_cuts(ModelArguments& model, const std::vector<std::string>& cuts, const TaskCaller& caller, const Load& load) {
  if (cuts.empty() || model.cut_width || !model.known_chains.empty()) return load();
  if (has_block_number(cuts)) model.cut_width = 1;
  {
    auto first = load();
    if (!first) return first;
    if (const std::string note = numbered_cuts_note(first->loaded, cuts); !note.empty()) caller.note(note);
    // Standard input can be read only once.
    if (model.cut_width || model.model == "-" || model.config == "-") return first;
    model.cut_width = width_for_layers(first->loaded, cuts);
    if (!model.cut_width) return first;
  }
  return load();
}

// The same with load_model().
inline Result<LoadedModel> load_for_cuts(ModelArguments& model, const std::vector<std::string>& cuts, const TaskCaller& caller) {
  struct Holder {
    LoadedModel loaded;
  };
  const auto load = [&]() -> Result<Holder> {
    TIDELINE_TRY(LoadedModel loaded, load_model(model, caller.control));
    return Holder{std::move(loaded)};
  };
  TIDELINE_TRY(Holder holder, load_for_cuts(model, cuts, caller, load));
  return std::move(holder.loaded);
}

}  // namespace tideline
