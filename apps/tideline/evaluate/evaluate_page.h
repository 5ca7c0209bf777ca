// How a classifier answered, as a table and as the page of `evaluate --report`.
#pragma once

#include <string>
#include <vector>

#include "command.h"
#include "models/evaluate/evaluate.h"

namespace tideline::app {

// A row for each class; `classes` are their names, or empty.
report::Table evaluation_table(const train::Evaluation& result, const std::vector<std::string>& classes);
// "accuracy 91.20 % (9120 of 10000), loss 0.2511".
std::string evaluation_text(const train::Evaluation& result);
// Nothing for an empty `file`; `title` says which model on which data.
Status write_evaluation_page(const Context& context, const std::string& file, const std::string& title,
                             const train::Evaluation& result, const std::vector<std::string>& classes);

}  // namespace tideline::app
