// What `tideline compress` and `tideline-train compress` share: the options, and the run with its output.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "command.h"
#include "models/compress/run/compress.h"

namespace tideline::app {

struct CompressArguments {
  ModelArguments model;
  compression::SampleSources sources;
  std::vector<std::string> methods;
  std::vector<std::string> assignments;
  std::optional<std::string> max_loss;
  std::uint64_t seed = 1;
  std::string out;
  std::string report;
};

void add_compress_options(CLI::App& command, CompressArguments& arguments, Context& context);
// The words from which those options make `arguments` again.
std::vector<std::string> compress_words(const CompressArguments& arguments);

// Checks all that needs no work: methods, options, sources, and that no output would replace an input.
Result<compression::Request> compress_request(const CompressArguments& arguments);
// Sets the exit code of a missed loss limit.
Status run_compress(Context& context, const CompressArguments& arguments, compression::Trainer* trainer);

// Copies model.yaml, if there is one, beside the compressed model.
void write_config_beside(const Context& context, const CompressArguments& arguments);

}  // namespace tideline::app
