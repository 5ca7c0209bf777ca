// The two graphs of a binarised model (Rastegari et al., XNOR-Net, 2016): the student that is trained, and the file.
//
// A layer becomes normalise, binarise, convolve; its activation and pooling stay behind it. The normalisation is needed because
// the input is usually the output of a ReLU, whose sign is never negative. Functions without state.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "models/compress/layers.h"

namespace tideline::compression::xnor {

enum class Inputs : std::uint8_t {
  kBinary,  // signs
  kScaled,  // signs, and the output times the mean magnitude under the filter (the paper's K)
  kFloat,   // unchanged: the paper's Binary-Weight-Network
};

// Of one input channel over the calibration samples.
struct ChannelStatistics {
  double mean = 0;
  double variance = 0;
  double deviation = 0;  // the mean of |x - mean|
};

// A two-dimensional Conv, or a Gemm or MatMul, whose bias is its own or absent.
struct ChosenLayer {
  Layer layer;
  std::vector<ChannelStatistics> channels;  // empty for Inputs::kFloat
};

// mean |w|: the alpha that minimises the squared error of w ~ alpha x sign(w). REQUIRES: at least one weight.
float filter_scale(std::span<const float> filter);

// The student's initialisers for one layer.
struct LayerParameters {
  std::string weight, bias;
  std::string gain, offset, mean, variance;  // of the normalisation
};

struct Student {
  std::string onnx;
  std::vector<std::string> trainable;
  std::vector<LayerParameters> parameters;  // in the order of the layers
};

// Has real weights and binarises them in the graph. Starts as close to `model` as the statistics allow.
// REQUIRES: opset 13 or later.
Result<Student> make_student(const onnx::ModelProto& model, std::span<const ChosenLayer> layers, Inputs inputs);

// Computes what `trained` computes, from one bit per weight. `model`, `layers` and `inputs` are those of make_student().
// kInvalidArgument when training has left numbers that are not finite.
Result<std::string> write_binary_model(const onnx::ModelProto& model, std::span<const ChosenLayer> layers, Inputs inputs,
                                       const Student& student, const onnx::GraphProto& trained);

}  // namespace tideline::compression::xnor
