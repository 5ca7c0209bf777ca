// Home Assistant's history calls every quantity `state`, and training names that field after its entity. Such a model still reads
// the key `state`. Its mark is the name of its input tensor, which stored models and task programs keep.
#pragma once

#include <string_view>

namespace tideline::series {

inline constexpr std::string_view kRenamedStateInput = "entity_state";

}  // namespace tideline::series
