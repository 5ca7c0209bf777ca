#include "models/model/model_config.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/first_release.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/base/yaml.h"
#include "models/noise/noise_switch.h"
#include "models/output/step_size.h"

namespace tideline {
namespace {

Result<std::vector<std::int64_t>> read_shape(const YamlNode& node) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.size() > limits::kTensorRankMax) return node.error(fmt::format("more than {} dimensions", limits::kTensorRankMax));
  std::vector<std::int64_t> shape;
  for (const YamlNode& item : items) {
    if (const auto text = item.text(); text && *text == "?") {
      shape.push_back(kUnknownDim);
      continue;
    }
    TIDELINE_TRY(const std::int64_t dim, item.integer());
    if (dim < 0) return item.error("a dimension must be 0 or more, or \"?\" to leave it open");
    shape.push_back(dim);
  }
  return shape;
}

StepSize step_size_of(const std::optional<InputSection>& input) {
  if (!input) return {};
  if (input->follow) return {.size = {input->follow->shortest, input->follow->shortest}, .follows_picture = true};
  return {.size = {input->width, input->height}};
}

Result<double> read_accuracy(const YamlNode& node) {
  TIDELINE_TRY(const double accuracy, node.number());
  if (!(accuracy > 0 && accuracy <= 1)) return node.error("an accuracy is the share of correct results: above 0 and at most 1");
  return accuracy;
}

Result<std::vector<ExitSection>> read_exits(const YamlNode& node) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.empty()) return node.error("an empty list: remove exits, or name an output of the model");
  if (items.size() > limits::kExitsMax) return node.error(fmt::format("more than {} exits", limits::kExitsMax));
  std::vector<ExitSection> exits;
  for (const YamlNode& item : items) {
    TIDELINE_TRY(YamlMap map, item.map());
    const YamlNode output = map.required("output");
    const YamlNode accuracy = map.required("accuracy");
    TIDELINE_CHECK_OK(map.finish());
    ExitSection exit;
    TIDELINE_TRY(exit.output, output.text());
    if (exit.output.empty() || exit.output.size() > limits::kNameBytesMax)
      return output.error("the name of an output is missing or too long");
    for (const ExitSection& other : exits)
      if (other.output == exit.output) return output.error(fmt::format("the exit '{}' appears twice", printable(exit.output)));
    TIDELINE_TRY(exit.accuracy, read_accuracy(accuracy));
    exits.push_back(std::move(exit));
  }
  return exits;
}

// It is compared only where a plan relies on it (models/load/measured_weights.h).
Result<std::optional<Sha256>> read_model_hash(const YamlNode& node) {
  if (!node.present()) return std::optional<Sha256>();
  TIDELINE_TRY(const std::string hex, node.text());
  const auto hash = parse_sha256(hex);
  if (!hash) return node.error("expected the 64 hexadecimal digits that `tideline inspect` prints as sha256");
  return std::optional(*hash);
}

Result<VariantSection> read_variant(const YamlNode& item, const ModelConfig& config) {
  TIDELINE_TRY(YamlMap map, item.map());
  const YamlNode name = map.required("name");
  const YamlNode model = map.required("model");
  const YamlNode accuracy = map.required("accuracy");
  TIDELINE_CHECK_OK(map.finish());
  VariantSection variant;
  TIDELINE_TRY(variant.name, name.text());
  if (!is_name(variant.name)) return name.error(fmt::format("a name must be {}, found '{}'", kNameRule, printable(variant.name)));
  if (std::ranges::find(config.variants, variant.name, &VariantSection::name) != config.variants.end())
    return name.error(fmt::format("the variant '{}' appears twice", variant.name));
  TIDELINE_TRY(variant.model, model.text());
  if (variant.model.empty() || variant.model == "-" || variant.model.starts_with("hf:"))
    return model.error("expected the path of an .onnx file, relative to this file");
  TIDELINE_TRY(variant.accuracy, read_accuracy(accuracy));
  if (config.accuracy && variant.accuracy > *config.accuracy)
    return accuracy.error(
        fmt::format("{0} is above the model's own accuracy of {1}, whose scale it shares: multiply an agreement with the model "
                    "by {1}",
                    variant.accuracy, *config.accuracy));
  return variant;
}

// REQUIRES: accuracy and gates are read.
Status read_variants(const YamlNode& node, ModelConfig& config) {
  TIDELINE_TRY(const std::vector<YamlNode> items, node.list());
  if (items.empty()) return node.error("an empty list: remove variants, or name another file of the model");
  if (items.size() > kVariantsMax) return node.error(fmt::format("more than {} variants", kVariantsMax));
  if (!std::ranges::all_of(config.gates, stands_at_source))
    return node.error(
        "variants cannot be combined with early exits or feature caches under `gates`, whose thresholds and blocks are those of "
        "one file");
  for (const YamlNode& item : items) {
    TIDELINE_TRY(VariantSection variant, read_variant(item, config));
    config.variants.push_back(std::move(variant));
  }
  std::ranges::stable_sort(config.variants, std::greater<>(), &VariantSection::accuracy);
  return {};
}

// REQUIRES: input and state are read.
Status check_gates_fit(const YamlNode& node, const ModelConfig& config) {
  for (const GateSection& gate : config.gates) {
    const std::string name = printable(name_of(gate));
    if (std::holds_alternative<SilenceGate>(gate)) {
      if (!config.signal || !config.signal->is_sound())
        return node.error("the gate 'filter silence' needs an input section with `type: sound`");
    } else if (config.signal && stands_at_source(gate)) {
      return node.error(fmt::format("the gate '{}' looks at images, but the input is {}", name,
                                    config.signal->is_sound() ? "sound" : "a series"));
    } else if (!config.state.empty()) {
      return node.error(fmt::format("the gate '{}' cannot be combined with `state`: it would skip the state's update", name));
    }
  }
  return {};
}

// REQUIRES: input, state and variants are read.
Status read_noise(const YamlNode& node, ModelConfig& config) {
  TIDELINE_TRY(config.noise, read_noise_section(node));
  if (!config.state.empty()) return node.error("noise cannot be combined with `state`, which would cross the cut without noise");
  if (!config.variants.empty())
    return node.error("noise cannot be combined with `variants`: its block and its bound are those of one file");
  if (config.input && config.input->batch > 1)
    return node.error("noise clips a request as a whole, so the images of a batch would share one bound: remove `batch`");
  return {};
}

// Without the line of the key at `key`, and the lines of its value.
std::string without_block_entry(std::string_view yaml, std::size_t key) {
  const std::size_t first = yaml.rfind('\n', key) + 1;  // 0 for the first line
  std::size_t end = first;
  while ((end = yaml.find('\n', end)) != std::string_view::npos) {
    const std::size_t word = yaml.find_first_not_of(" \t", ++end);
    // A list may be indented no more than its key.
    if (word == std::string_view::npos ||
        (word - end <= key - first && std::string_view("\r\n#-]").find(yaml[word]) == std::string_view::npos))
      break;
  }
  return std::string(yaml.substr(0, first)).append(yaml.substr(std::min(end, yaml.size())));
}

// Without the text from `key` to the bracket at `last`, and one of the commas around it.
std::string without_flow_entry(std::string_view yaml, std::size_t key, std::size_t last) {
  constexpr std::string_view kSpace = " \t\r\n";
  const std::size_t next = yaml.find_first_not_of(kSpace, last + 1);
  const std::size_t previous = key == 0 ? std::string_view::npos : yaml.find_last_not_of(kSpace, key - 1);
  if (next != std::string_view::npos && yaml[next] == ',')
    last = next;
  else if (previous != std::string_view::npos && yaml[previous] == ',')
    key = previous;
  return std::string(yaml.substr(0, key)).append(yaml.substr(last + 1));
}

}  // namespace

Result<ModelConfig> parse_model_config(std::string_view yaml, std::string_view name) {
  TIDELINE_TRY(const YamlNode root, parse_first_yaml(yaml, name));
  TIDELINE_TRY(YamlMap map, root.map());
  ModelConfig config;
  const YamlNode version = map.optional("version");
  TIDELINE_TRY(const std::int64_t version_number, version.integer_or(1));
  if (version_number != 1) return version.error(fmt::format("version {} is newer than this program; it reads 1", version_number));
  const YamlNode input = map.optional("input");
  const YamlNode output = map.optional("output");
  const YamlNode accuracy = map.optional("accuracy");
  const YamlNode exits = map.optional("exits");
  const YamlNode gates = map.optional("gates");
  const YamlNode exit_curve = map.optional("exit_curve");
  const YamlNode shapes = map.optional("shapes");
  const YamlNode variants = map.optional("variants");
  const YamlNode values = map.optional("values");
  const YamlNode results = map.optional("results");
  const YamlNode state = map.optional("state");
  const YamlNode constants = map.optional("constants");
  const YamlNode noise = map.optional("noise");
  TIDELINE_TRY(config.weights, read_model_hash(map.optional("model_sha256")));
  if (!noise.present() && has_unread_noise(yaml))
    return root.error("`noise` stands after `---` or `...`, where it is not read: remove that marker");
  TIDELINE_CHECK_OK(map.finish());
  if (input.present() && is_signal_section(input)) {
    TIDELINE_TRY(config.signal, read_signal_section(input));
  } else if (input.present()) {
    TIDELINE_TRY(config.input, read_input_section(input));
  }
  if (state.present()) {
    TIDELINE_TRY(config.state, read_state(state));
    if (exits.present()) return exits.error("exits cannot be combined with `state`: they would skip the state's update");
  }
  if (constants.present()) {
    TIDELINE_TRY(config.constants, read_constants(constants));
    for (const ConstantSection& constant : config.constants)
      if (std::ranges::count(config.state, constant.input, &StateSection::input) > 0)
        return constants.error(fmt::format("'{}' is also listed under `state`", printable(constant.input)));
  }
  if (output.present()) {
    TIDELINE_TRY(config.output, read_output_section(output, step_size_of(config.input)));
  }
  if (values.present()) {
    TIDELINE_TRY(config.named_values, read_value_sections(values));
    if (!has_numeric_result(config))
      return values.error(fmt::format("values name the numbers of a result, but the step '{}' turns them into classes or boxes",
                                      to_string(config.output->steps.back().kind)));
  }
  if (results.present()) {
    TIDELINE_TRY(config.results, read_result_sections(results));
    if (!has_numeric_result(config))
      return results.error(fmt::format("the step '{}' already decides the type of the result: remove `results`",
                                       to_string(config.output->steps.back().kind)));
  }
  if (accuracy.present()) {
    TIDELINE_TRY(config.accuracy, read_accuracy(accuracy));
  }
  if (exits.present()) {
    TIDELINE_TRY(config.exits, read_exits(exits));
    if (!config.accuracy)
      return exits.error("exits are compared with the whole model: write its own accuracy too, as in accuracy: 0.9");
  }
  if (gates.present()) {
    TIDELINE_TRY(config.gates, read_gates(gates));
    TIDELINE_CHECK_OK(check_gates_fit(gates, config));
  }
  if (exit_curve.present()) {
    TIDELINE_TRY(config.exit_curve, exit_curve.text());
    const bool has_exits = std::any_of(config.gates.begin(), config.gates.end(),
                                       [](const GateSection& gate) { return std::holds_alternative<ExitGate>(gate); });
    if (!has_exits)
      return exit_curve.error("it selects exit thresholds, so list the exits under `gates`, as in {exit: exit1, entropy: 0.5}");
  }
  if (variants.present()) TIDELINE_CHECK_OK(read_variants(variants, config));
  if (noise.present() && !is_noise_off(noise)) TIDELINE_CHECK_OK(read_noise(noise, config));
  if (!shapes.present()) return config;
  // The keys are the model's own names, so they are read in the order of the file instead of being asked for.
  TIDELINE_TRY(const YamlMap entries, shapes.map());
  for (const auto& [tensor, node] : entries.entries()) {
    if (tensor.empty() || tensor.size() > limits::kNameBytesMax) return node.error("the name of an input is missing or too long");
    TensorSpec spec;
    spec.name = tensor;
    TIDELINE_TRY(spec.shape, read_shape(node));
    config.shapes.push_back(std::move(spec));
  }
  return config;
}

bool has_numeric_result(const ModelConfig& config) {
  if (!config.output || config.output->steps.empty()) return true;
  const OutputKind last = config.output->steps.back().kind;
  return last == OutputKind::kSigmoid || last == OutputKind::kSoftmax || last == OutputKind::kThreshold;
}

std::string without_variants(std::string_view yaml) {
  constexpr std::string_view kKey = "variants";
  // Each try parses the file; comments, labels and paths may hold the word and brackets any number of times.
  constexpr int kTriesMax = 16;
  auto config = parse_model_config(yaml, "");
  if (!config || config->variants.empty()) return std::string(yaml);
  config->variants.clear();
  const auto is_the_rest = [&](const std::string& text) {
    const auto rest = parse_model_config(text, "");
    return rest && rest->variants == config->variants && rest->named_values == config->named_values &&
           rest->input == config->input && rest->output == config->output && rest->accuracy == config->accuracy &&
           rest->exits == config->exits && rest->gates.size() == config->gates.size() && rest->shapes == config->shapes &&
           rest->signal == config->signal && rest->state == config->state && rest->constants == config->constants &&
           rest->noise == config->noise && rest->results == config->results;
  };
  // A file of that list alone would become empty.
  if (const std::string nothing = "version: 1\n"; is_the_rest(nothing)) return nothing;
  std::size_t at = yaml.find(kKey);
  for (int keys = 0; at != std::string_view::npos && keys < kTriesMax; at = yaml.find(kKey, at + 1), ++keys) {
    const std::size_t key = at > 0 && (yaml[at - 1] == '"' || yaml[at - 1] == '\'') ? at - 1 : at;
    if (std::string text = without_block_entry(yaml, key); is_the_rest(text)) return text;
    std::size_t last = yaml.find(']', at);
    for (int ends = 0; last != std::string_view::npos && ends < kTriesMax; last = yaml.find(']', last + 1), ++ends)
      if (std::string text = without_flow_entry(yaml, key, last); is_the_rest(text)) return text;
  }
  return std::string(yaml);
}

}  // namespace tideline
