// `--reader` of `run` and `local run`: a text recogniser as the second model, in this process. It reads the saved results once
// the run is over, so that it disturbs no measurement.
#pragma once

#include <string>

#include "command.h"
#include "core/base/result.h"
#include "run_session.h"

namespace tideline::app {

// kInvalidArgument unless there are characters for --reader, and --characters has a reader.
Status check_reader(const RunArguments& arguments);

// Adds `text` and `text_score` to each box of the results in the folder, and prints them where people read. Nothing without
// --reader.
Status read_texts(const Context& context, const RunArguments& arguments, const std::string& answers);

}  // namespace tideline::app
