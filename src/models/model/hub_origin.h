// HubOrigin: the file of the model hub that has a model's weights, so that a node can fetch them instead of receiving them
// (docs/guides/models.md). It is stored beside the ONNX file. It is only a hint: a wrong one costs a download, and changes no
// result.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

class Model;

struct HubOrigin {
  std::string repository;  // OWNER/NAME
  std::string commit;
  Sha256 hash;
  Bytes bytes = 0;
  bool operator==(const HubOrigin&) const = default;
};

inline std::string hub_origin_file(const std::string& model_file) { return model_file + ".origin"; }

std::string write_hub_origin(const HubOrigin& origin);
Result<HubOrigin> parse_hub_origin(std::string_view text);
// Nothing if that file is missing, damaged or of a later version.
std::optional<HubOrigin> read_hub_origin(const std::string& model_file);
// As Model::load() has found it. Null if there is none.
const HubOrigin* hub_origin_of(const Model& model);

}  // namespace tideline
