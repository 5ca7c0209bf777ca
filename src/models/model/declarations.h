// What an ONNX file declares beyond types and sizes: its description, its metadata and the names of open dimensions. Pure;
// thread-safe. Texts are the file's own and need not be UTF-8.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "models/model/model.h"

namespace tideline {

struct ModelDeclarations {
  std::string producer = {};
  std::string domain = {};
  std::string description = {};
  std::string graph_name = {};
  std::string graph_description = {};
  std::int64_t version = 0;
  std::map<std::string, std::string> metadata = {};
  // For each input and output, the name of each dimension; empty where it has none, or has been fixed.
  std::map<std::string, std::vector<std::string>> dimensions = {};
};

ModelDeclarations declarations_of(const Model& model);

}  // namespace tideline
