// ModelVersion: the identity of a model's weights, labels and settings together (docs/guides/models.md). A value.
#pragma once

#include <string>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"

namespace tideline {

struct ModelVersion {
  // Twelve hexadecimal digits. Comments, layout and the names of the model and its model.yaml do not count.
  std::string hash = {};
  std::vector<std::string> files = {};  // files_of_model()
  // By which check_successor() tells whether a list of labels has stayed behind its weights.
  Sha256 weights = {};
  std::string listed = {};    // a hash of the `labels` of model.yaml; empty: it has none
  std::string stated = {};    // a hash of the class names in the model's files; empty: they have none
  bool is_confirmed = false;  // the list has the files' names, or `model_sha256` says that it is for these weights
};

// Every file that loading reads, the model first; also those that it would read if they existed. Of a model that does not load,
// the files that can be told. `config` may be empty.
std::vector<std::string> files_of_model(const std::string& model, const std::string& config);
// Changes when one of the files is written, replaced or removed.
std::string stamp_of_files(const std::vector<std::string>& files);

// kInvalidArgument if the files' class names have changed, and the list that replaces them has not.
Status check_successor(const ModelVersion& previous, const ModelVersion& next);
// Whether only the weights or only the list have changed, and nothing shows that they belong together.
bool may_lack_other_half(const ModelVersion& previous, const ModelVersion& next);

}  // namespace tideline
