// A second Model for one that is loaded, without its files. Weights that are stored in a file are shared. Thread-safe.
#pragma once

#include "models/model/model.h"

namespace tideline {

Result<Model> copy_model(const Model& model);

}  // namespace tideline
