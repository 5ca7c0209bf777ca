// model.yaml: what a model's ONNX file does not say. docs/formats/model.md has the format.
//
//   TIDELINE_TRY(const ModelConfig config, parse_model_config(text, "det.yaml"));
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/input/input_section.h"
#include "models/model/gate_section.h"
#include "models/model/state_section.h"
#include "models/noise/noise_section.h"
#include "models/output/output_section.h"
#include "models/output/result_type.h"
#include "models/output/value_section.h"
#include "models/signal/signal_section.h"

namespace tideline {

// An early output of the model, and how well it answers.
struct ExitSection {
  std::string output;
  double accuracy = 0;  // above 0, at most 1
  bool operator==(const ExitSection&) const = default;
};

// Each variant is loaded and profiled like a model of its own.
inline constexpr std::size_t kVariantsMax = 8;

// Another file with the model's inputs and outputs, usually a compressed one.
struct VariantSection {
  std::string name;     // as in core/base/name.h
  std::string model;    // an .onnx file, relative to model.yaml
  double accuracy = 0;  // on the scale of the model's own, and not above it
  bool operator==(const VariantSection&) const = default;
};

// The path of the model itself is the command line's.
struct ModelConfig {
  std::optional<InputSection> input;
  std::optional<OutputSection> output;
  std::optional<double> accuracy;             // of the whole model; there where there are exits
  std::vector<ExitSection> exits;             // in the order of the file, each output once
  std::vector<GateSection> gates;             // in the order of the file
  std::string exit_curve = {};                // a file that says what each threshold of the exits among them gives; empty: none
  std::vector<TensorSpec> shapes;             // dynamic inputs given a size (dtype unset)
  std::vector<VariantSection> variants = {};  // the most accurate first; equal ones in the order of the file
  std::vector<ValueSection> named_values = {};
  std::optional<SignalSection> signal = {};  // `input:` of a series or sound; `input` is then empty
  std::vector<StateSection> state = {};
  std::vector<ConstantSection> constants = {};
  std::optional<NoiseSection> noise = {};
  std::vector<ResultSection> results = {};
  std::optional<Sha256> weights = {};  // `model_sha256`
};

// `name` is what errors call the text. kInvalidArgument with file, line and column.
Result<ModelConfig> parse_model_config(std::string_view yaml, std::string_view name);

// Whether its results are arrays, and neither classes, boxes nor text.
bool has_numeric_result(const ModelConfig& config);

// The same file without `variants`. Any layout; a file without them is returned as it is.
std::string without_variants(std::string_view yaml);

}  // namespace tideline
