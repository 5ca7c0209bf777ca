// Blocks of a model that run in this process, in front of or behind those that run elsewhere.
#pragma once

#include <memory>
#include <vector>

#include "models/engine/engine.h"
#include "models/load/load.h"

namespace tideline {

// kUnsupported when they do not read all tensors of the cut before them.
Result<std::unique_ptr<Session>> load_here(const LoadedModel& loaded, std::uint32_t first_block, std::uint32_t last_block);
Result<std::vector<Tensor>> run_here(Session& session, const std::vector<Tensor>& inputs, SteadyTime deadline,
                                     const CancelToken& cancel);

}  // namespace tideline
