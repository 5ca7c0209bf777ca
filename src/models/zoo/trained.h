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

// The networks as torchvision defines them, with the variant and the classes of these weights; without any, ImageNet's.
void build_torchvision_alexnet(OnnxBuilder& b, const StoredTensors& weights);
void build_torchvision_squeezenet(OnnxBuilder& b, const StoredTensors& weights);
void build_mobilenet_v2(OnnxBuilder& b, const StoredTensors& weights);
void build_resnet18(OnnxBuilder& b, const StoredTensors& weights);
void build_resnet50(OnnxBuilder& b, const StoredTensors& weights);
void build_shufflenet_v2(OnnxBuilder& b, const StoredTensors& weights);
std::string published_mobilenet_v2_layer(std::string_view layer);
std::string timm_mobilenet_v2_layer(std::string_view layer);
std::string published_resnet_layer(std::string_view layer);
std::string published_squeezenet_layer(std::string_view layer);

// How a network's published weights are read.
struct Published {
  void (*build)(OnnxBuilder&, const StoredTensors&) = nullptr;
  PublishedLayer layer = nullptr;       // null: the names are ours
  PublishedLayer timm_layer = nullptr;  // for weights with timm's `conv_stem`
};

// The first dimension of that tensor, or `fallback` if it is missing or empty.
std::int64_t outputs_of(const StoredTensors& weights, std::string_view tensor, std::int64_t fallback = 1000);

// Without what all names have in front, up to a dot: wrappers such as PyTorch's DataParallel put "module." there.
StoredTensors without_shared_prefix(const StoredTensors& trained);

// The network's bytes with the weights in `trained`, as float32 whatever kind of float they are. kInvalidArgument, naming the
// tensor, when one is missing, has another shape, is no float, or belongs to no layer. REQUIRES: network.output() was called.
Result<std::string> finish_trained(const OnnxBuilder& network, const StoredTensors& trained, PublishedLayer published);

}  // namespace tideline::zoo
