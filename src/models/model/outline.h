// ModelOutline: what an ONNX file declares, read without its weights and without checking its graph. A value.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/hash.h"
#include "core/base/result.h"
#include "core/tensor/tensor.h"

namespace tideline {

class Model;

struct ModelOutline {
  std::map<std::string, std::string, std::less<>> metadata = {};
  // Without types. Inputs that have a value in the file are left out.
  std::vector<TensorSpec> inputs = {};
  std::vector<TensorSpec> outputs = {};
  // Of the ops' types in their order, and the names of inputs and outputs. Training keeps it, also with another number of
  // classes.
  Sha256 ops = {};
};

Result<ModelOutline> read_outline(const std::string& path);
Result<ModelOutline> parse_outline(std::string_view onnx);
// With the shapes and outputs that loading has chosen.
ModelOutline outline_of(const Model& model);

}  // namespace tideline
