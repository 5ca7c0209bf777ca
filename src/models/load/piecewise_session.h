// The reference for a model that is too large to load whole: every run loads, runs and frees a few blocks at a time.
#pragma once

#include <memory>

#include "models/engine/engine.h"
#include "models/model/model.h"

namespace tideline {

// Whether the weights exceed 1 GB, or a third of what this process may use. Unsplit then runs in pieces.
bool is_too_large_to_load(const Model& model);

// From chain.input_cut() to chain.output_cut(). `engine`, `model` and `chain` must outlive it.
std::unique_ptr<Session> make_piecewise_session(Engine& engine, const Model& model, const Chain& chain, bool optimize);

}  // namespace tideline
