// What model.yaml and --shape say of a model: the same for every command.
//
//   TIDELINE_TRY(const Configured configured, configure({.model = "m.onnx", .config = "m.yaml"}));
//   TIDELINE_TRY(const Model model, read_model("m.onnx", configured.model_options()));
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/class_names.h"
#include "models/load/load.h"
#include "models/model/model.h"
#include "models/model/model_config.h"

namespace tideline {

struct Configured {
  std::map<std::string, std::vector<std::int64_t>> shapes;
  std::optional<InputSection> section;
  std::optional<OutputSection> output;  // with its labels, whether it lists them or the model's files state them
  std::optional<double> accuracy;
  std::vector<ExitSection> exits;
  std::vector<GateSection> gates;
  std::vector<VariantSection> variants = {};  // with paths that can be opened; none for ModelArguments::variant
  std::vector<ValueSection> named_values = {};
  std::optional<SignalSection> signal = {};
  std::vector<StateSection> state = {};
  std::vector<ConstantSection> constants = {};
  std::optional<NoiseSection> noise = {};
  std::vector<ResultSection> results = {};
  std::string text = {};               // of model.yaml, with the values of its `from_model` if a model was named
  std::optional<Sha256> weights = {};  // its `model_sha256`
  bool lists_labels = false;

  // Outputs that are early ones: `exits`, and those of gates that have no accuracy there.
  std::vector<std::string> exit_names() const;
  // The inputs that `state` and `constants` give values.
  std::vector<std::string> fixed_inputs() const;
  ModelOptions model_options() const;
};
// `onnx`: the model, if it is in memory.
Result<Configured> configure(const ModelArguments& arguments, std::string_view onnx = {});

ModelVersion version_of(const ModelArguments& arguments, const Configured& configured, const Sha256& weights,
                        const ClassNames& names);

// load_model() with what is said here; `arguments.config` is not read again.
Result<LoadedModel> load_configured(Configured configured, const ModelArguments& arguments, const Control& control);

}  // namespace tideline
