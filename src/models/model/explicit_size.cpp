#include "models/model/explicit_size.h"

#include <algorithm>
#include <string_view>

#include <fmt/format.h>

#include "models/model/model_config.h"

namespace tideline {

std::string with_step_size(std::string yaml) {
  // Each try parses the file; comments and labels may hold the word any number of times.
  constexpr int kTriesMax = 16;
  const auto config = parse_model_config(yaml, "");
  if (!config || !config->output) return yaml;
  const std::vector<OutputStep>& steps = config->output->steps;
  const auto step = std::find_if(steps.begin(), steps.end(), [](const OutputStep& each) { return each.size[0] > 0; });
  if (step == steps.end()) return yaml;
  const std::string size = fmt::format("size: [{}, {}]", step->size[0], step->size[1]);
  constexpr std::string_view kKey = "format:";
  std::size_t at = yaml.find(kKey);
  for (int tries = 0; at != std::string::npos && tries < kTriesMax; at = yaml.find(kKey, at + 1), ++tries) {
    const std::size_t line = yaml.rfind('\n', at) + 1;  // 0 for the first line
    const std::string_view before = std::string_view(yaml).substr(line, at - line);
    if (before.find('#') != std::string_view::npos) continue;
    // The key stands in a flow map or in a block map. A second `size` does not parse.
    for (const std::string& separator : {std::string(", "), "\n" + std::string(before.size(), ' ')}) {
      std::string edited = yaml;
      edited.insert(at, size + separator);
      if (const auto again = parse_model_config(edited, ""); again && again->output == config->output) return edited;
    }
  }
  return yaml;
}

}  // namespace tideline
