// The command-line options of a model and its input, and notes about them.
//
//   const auto arguments = std::make_shared<ModelArguments>();
//   add_model_options(*command, *arguments);
//   ...
//   TIDELINE_TRY(const LoadedModel loaded, load_model(*arguments, StepBar(context).control()));
#pragma once

#include <string>

#include "command.h"
#include "control/api/caller.h"
#include "models/load/load.h"

namespace tideline::app {

// MODEL, --config, --shape, --cut-width, --input and --threads.
void add_model_options(CLI::App& command, ModelArguments& arguments);
// --shape, --cut-width and --input alone.
void add_sample_options(CLI::App& command, ModelArguments& arguments);
// Two words of a command line that runs a model, in either order: `cluster.yaml model.onnx`, or the model beside --cluster FILE.
// `cluster_first`: how they are meant where the names do not tell. Refuses the command line without a model.
void settle_words(const std::string& first, const std::string& second, bool cluster_first, std::string& model,
                  std::string& cluster);
// One line on standard error for inputs that nobody gave (LoadedModel::made_up_inputs), unless there are none.
void note_made_up(const Context& context, const std::vector<std::string>& inputs);
// "note: TEXT" on standard error, unless notes are not wanted.
void print_note(const Context& context, const std::string& text);
// Prints notes and draws a progress bar, which is cleared with the last copy. `context` must outlive it.
TaskCaller caller_of(const Context& context);

// What an option that takes codecs may be given: those, and the names of codecs().
std::vector<std::string> codec_names(std::vector<std::string> before);
// Accepts those, and jpeg:QUALITY.
CLI::Check is_codec(std::vector<std::string> before = {});

void add_ungrouped_option(CLI::App& command, ModelArguments& arguments);

}  // namespace tideline::app
