// Any text as each of the files that people write, and as the JSON form of the input section.
#include <array>
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "models/model/model_config.h"
#include "models/noise/noise_block.h"
#include "node/streams/cameras_file.h"
#include "node/streams/sinks_file.h"
#include "planning/cluster/routes.h"
#include "research/placement/application.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  if (const auto config = parse_model_config(text, "model.yaml"); config && config->input) {
    const auto again = parse_input_section_json(write_input_section(*config->input));
    if (!again || *again != *config->input) std::abort();
  }
  if (const auto config = parse_model_config(text, "model.yaml"); config && config->output && !config->output->steps.empty()) {
    std::vector<OutputStep> steps = config->output->steps;
    const auto again = parse_output_steps(write_output_steps(steps));
    for (OutputStep& step : steps) step.score_margin = 0;
    if (!again || *again != steps) std::abort();
  }
  if (const auto config = parse_model_config(text, "model.yaml"); config && !config->variants.empty())
    if (!parse_model_config(without_variants(text), "for nodes")) std::abort();
  if (const auto config = parse_model_config(text, "model.yaml"); config && !config->named_values.empty()) {
    const auto again = parse_value_sections(write_value_sections(config->named_values));
    if (!again || *again != config->named_values) std::abort();
  }
  // A node reads this section from the segments that it is sent.
  if (const auto section = parse_noise_section(text)) {
    std::array features{1.0F, -2.0F};
    if (!NoiseBlock::make(*section).value().apply(features)) std::abort();
  }
  if (const auto section = parse_input_section_json(text)) {
    const auto again = parse_input_section_json(write_input_section(*section));
    if (!again || *again != *section) std::abort();
  }
  if (const auto cluster = parse_cluster(text, "cluster.yaml")) {
    const auto again = parse_cluster(write_cluster(*cluster), "again.yaml");
    if (!again || *again != *cluster) std::abort();
    if (!routes_of(*cluster)) std::abort();
  }
  if (const auto application = placement::parse_application(text, "app.yaml", {.nodes = {{.name = "cam1"}}}))
    if (placement::topological_order(*application).size() != application->operators.size()) std::abort();
  (void)streams::parse_cameras(text, "cameras.yaml");
  (void)streams::parse_sinks(text, "sinks.yaml");
  return 0;
}
