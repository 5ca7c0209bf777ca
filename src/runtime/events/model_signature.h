// ModelSignature: what it takes to turn a model's outputs into an event, without weights or an engine. It can be stored and sent
// to a node. A value; the functions are pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include <nlohmann/json_fwd.hpp>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/input/input_section.h"
#include "models/output/output_section.h"
#include "models/output/value_section.h"

namespace tideline {

struct LoadedModel;

struct ModelSignature {
  std::string model = {};  // its SHA-256
  // The outputs by RunAnswer::ending, without shapes: the number of boxes, for one, differs from result to result.
  struct Output {
    std::string name;
    DType dtype = DType::kUndefined;
    bool operator==(const Output&) const = default;
  };
  std::vector<std::vector<Output>> endings = {};
  std::vector<std::string> exits = {};     // their names, by ending - 1
  std::vector<std::string> gates = {};     // their names: results refer to them by position
  std::optional<InputSection> input = {};  // none: coordinates are those of the model's input
  std::size_t image_input = 0;             // with `input`: which of a request's inputs is the image file
  std::vector<OutputStep> steps = {};
  std::vector<std::string> labels = {};
  // For text boxes, which are scaled from one to the other: the model's input and its map.
  std::vector<std::int64_t> input_shape = {}, map_shape = {};
  std::vector<ValueSection> named_values = {};
  std::vector<std::string> reason_fields = {};  // the input's fields, if the model has a kReasonOutput
  std::uint32_t window = 0, hop = 0;            // of a model of readings; otherwise 0
  // Of a group. Its stored results are the scores of an exit, to which `steps` are still to be applied.
  std::vector<std::string> devices = {};
  std::vector<bool> is_probability = {};  // by ending
  std::string exit = {};                  // the name of ending 0, if the model stops at an exit
  std::string hash = {};                  // ModelVersion::hash; empty in those that releases up to 1.3.0 have stored
  bool ends_with_sigmoid = false;         // the graph does
  bool operator==(const ModelSignature&) const = default;
};

// Of the whole model and its exits. Copies the labels: call it once for a model, not for each result.
ModelSignature signature_of(const LoadedModel& loaded);

// Whether each class has a score of its own, and excludes no other.
bool is_multi_label(const ModelSignature& signature);

// What the `classes` of a sink can name: labels, and values that have a threshold.
std::vector<std::string> class_names(const ModelSignature& signature);

// One line of JSON, and back. Unknown keys are ignored; kInvalidArgument for anything else.
std::string write_signature(const ModelSignature& signature);
Result<ModelSignature> parse_signature(std::string_view text);

// The same for formats that add keys of their own.
nlohmann::json signature_json(const ModelSignature& signature);
Result<ModelSignature> signature_in(const nlohmann::json& json);

}  // namespace tideline
