// What an ONNX file says of itself beside its graph, and what its first ops do to the input: whatever helps to find out how the
// model was trained. Pure; thread-safe. Texts are the file's own and may hold anything.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "models/model/model.h"

namespace tideline {

struct FileFacts {
  std::string producer;                                      // "pytorch", "tf2onnx"
  std::map<std::string, std::string, std::less<>> metadata;  // as the exporter wrote it: names, imgsz, character
  std::vector<std::string> classes;                          // of a classifier of ONNX's own machine-learning ops
  std::string module;                                        // "torchvision.models.resnet.ResNet", as newer PyTorch notes it
};
FileFacts file_facts(const Model& model);

// The ops right behind an input that only scale and shift its numbers: each channel's x becomes factor x + shift.
struct InputArithmetic {
  std::vector<double> factor;  // one for all channels, or one for each
  std::vector<double> shift;
};
// Nothing where the first op that counts does something else.
std::optional<InputArithmetic> input_arithmetic(const Model& model, std::string_view input);

}  // namespace tideline
