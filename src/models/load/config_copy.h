// A model.yaml for a model that is derived from another one.
#pragma once

#include <string>

#include "core/base/result.h"

namespace tideline {

// `from` is the config of `model`.
// Copies the file without its `variants`; the files that it names stay the same. Never replaces a file with other content.
Status copy_config(const std::string& model, const std::string& from, const std::string& to);

}  // namespace tideline
