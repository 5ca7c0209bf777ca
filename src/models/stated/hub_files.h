// What a model hub keeps beside a model: config.json, preprocessor_config.json and vocab.json of Hugging Face, config.json of
// timm. Thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "models/stated/hub_preparation.h"

namespace tideline {

struct HubFiles {
  std::string type;                          // "detr", "resnet"; empty: there is no such config.json
  std::vector<std::string> labels;           // empty: none that say anything
  bool is_multi_label = false;               // each class has a score of its own
  bool is_regression = false;                // its outputs are quantities, not classes
  std::vector<std::int64_t> feature_widths;  // of its hidden states and embeddings
  std::optional<HubPreparation> preparation;
  std::int64_t sample_rate = 0;       // of a model of sound; 0: not stated
  bool standardises_sound = false;    // the makers scale each clip to zero mean and unit variance
  std::optional<std::int64_t> blank;  // the blank class of a CTC model
  std::vector<std::string> tokens;    // of a CTC model, by class; empty without a usable vocab.json
  std::vector<std::string> notes;     // of what is there and cannot be read

  // "config.json and preprocessor_config.json": those that say something; empty where none does.
  std::string names() const;
};

// Of the texts of the files, each empty where it is missing. Files of other tools count as missing.
HubFiles parse_hub_files(std::string_view config, std::string_view processor, std::string_view vocabulary = {});
// Of the folder of the model, or the one above where that is called `onnx`.
HubFiles read_hub_files(const std::string& model);

}  // namespace tideline
