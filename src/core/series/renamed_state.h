// Home Assistant's history calls every quantity `state`, and training names that field after its entity. Such a model still reads
// the key `state`. Its mark is the name of its input tensor, because 1.2.0 refuses new keys in model.yaml and in task programs.
#pragma once

#include <string_view>

namespace tideline::series {

inline constexpr std::string_view kRenamedStateInput = "entity_state";

}  // namespace tideline::series
