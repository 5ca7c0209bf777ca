// model.yaml for nodes of earlier releases, which require `size` in a `boxes` step. Pure; thread-safe.
#pragma once

#include <string>

namespace tideline {

// The same configuration with the size that its `boxes` step takes from the input section written out. Unchanged where the step
// has no size or states it already, and where the text is no valid model.yaml.
std::string with_step_size(std::string yaml);

}  // namespace tideline
