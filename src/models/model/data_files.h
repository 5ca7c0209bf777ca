// The files with weights beside an ONNX file (external data), for who copies a model.
#pragma once

#include <string>
#include <vector>

#include "core/base/byte_range.h"
#include "core/base/result.h"

namespace tideline {

struct DataFile {
  std::string name;  // as the model has it, relative to its folder
  std::string path;  // where it is read
  std::vector<ByteRange> tensors = {};
};
// Each file once, sorted by name; none of most models. Errors as of Model::load.
Result<std::vector<DataFile>> data_files(const std::string& model);
// Their names alone, unchecked, whether or not the files exist.
Result<std::vector<std::string>> data_file_names(const std::string& model);

}  // namespace tideline
