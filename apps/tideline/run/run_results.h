// What a run has found, for people: classes, text, boxes or named values.
#pragma once

#include <cstddef>

#include "command.h"
#include "control/api/run.h"

namespace tideline::app {

// Inputs whose results are printed.
inline constexpr std::size_t kResultsShown = 10;

// Prints nothing for a model whose results are plain arrays.
void print_results(const Context& context, const RunReport& report);

}  // namespace tideline::app
