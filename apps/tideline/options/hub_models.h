// Models named hf:OWNER/NAME on the command line and in the user's files (models/hub/resolve.h).
//
//   TIDELINE_CHECK_OK(fetch_model(context, arguments.model));   // before anything opens it
#pragma once

#include <string>

#include "command.h"

namespace tideline::app {

inline constexpr const char* kModelHelp = "The model: an .onnx file, or hf:OWNER/NAME[/FILE][@REVISION] (docs/guides/models.md)";

// Replaces a name of the hub with its file in the cache. Other names stay.
Status fetch_model(const Context& context, std::string& model);

}  // namespace tideline::app
