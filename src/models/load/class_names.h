// The names of a model's classes: those that its files state, unless model.yaml lists or renames them
// (docs/formats/model.md#labels). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "models/output/output_section.h"
#include "models/stated/stated_model.h"

namespace tideline {

struct ClassNames {
  std::vector<std::string> labels = {};  // in results
  std::vector<std::string> listed = {};  // by model.yaml
  std::vector<std::string> stated = {};  // by the files; none if they are placeholders, or too many or too few
  bool is_confirmed = false;             // as in ModelVersion
  std::string note = {};
};

struct ListOrigin {
  std::string config;         // for messages
  std::string_view yaml;      // its text
  Sha256 weights;             // in use
  bool is_for_these = false;  // by its `model_sha256`
};

// Whether the steps choose classes that a model's files can name.
bool has_classes(const std::vector<OutputStep>& steps);

// `output.labels`: the list, if there is one. `classes`: the model's number of them, or kUnknownDim.
// kInvalidArgument if the list contradicts the files, or `rename` has a class that they lack.
Result<ClassNames> class_names_of(const OutputSection& output, const StatedModel& stated, std::int64_t classes,
                                  const ListOrigin& origin);

// Whether `init` of a release up to 1.3.0 has copied the list from the model's files.
bool has_copied_labels(std::string_view yaml);
std::string stale_labels_advice(const Sha256& weights);

}  // namespace tideline
