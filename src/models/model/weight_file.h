// Moves a model's weights to a private file, for a process that keeps the model for long.
//
// The file has no name, so nothing else can replace it, and it disappears with the process. Segments are the same byte for byte
// as before, whatever has happened to the model's own file.
#pragma once

#include <string>

#include "core/base/result.h"
#include "models/model/model.h"

namespace tideline {

// The file is created in `folder`. After an error, such as a full disk, the weights stay where they were. Afterwards only the
// model's const functions may be called. Not thread-safe.
Status move_weights_to_file(Model& model, const std::string& folder);

// Whether weights are still read from the user's files, so that overwriting those makes the model unusable.
bool depends_on_its_files(const Model& model);

}  // namespace tideline
