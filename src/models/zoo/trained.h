// A network with the weights of a trained one.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"
#include "core/tensor/safetensors.h"
#include "models/zoo/onnx_builder.h"

namespace tideline::zoo {

// The published name of one of our layers.
using PublishedLayer = std::string (*)(std::string_view layer);

// Networks whose published weights are read, with another number of classes.
void build_resnet50_for(OnnxBuilder& b, std::int64_t classes);

// What is known of a network's published weights.
struct Published {
  PublishedLayer layer = nullptr;
  std::string_view classes;  // the tensor whose first dimension is the number of classes
  void (*build)(OnnxBuilder&, std::int64_t classes) = nullptr;
};

// Without what all names have in front, up to a dot: wrappers such as PyTorch's DataParallel put "module." there.
StoredTensors without_shared_prefix(const StoredTensors& trained);

// The network's bytes with the weights in `trained`, as float32 whatever kind of float they are. kInvalidArgument, naming the
// tensor, when one is missing, has another shape, is no float, or belongs to no layer. REQUIRES: network.output() was called.
Result<std::string> finish_trained(const OnnxBuilder& network, const StoredTensors& trained, PublishedLayer published);

}  // namespace tideline::zoo
