// From a model's output tensors to a typed result: boxes and classes with their labels, in the image's own coordinates. Pure;
// thread-safe.
//
//   const ModelResult result = decode_result(signature, response.outputs, seen_pictures(signature, inputs));
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/input/input_steps.h"
#include "net/results/model_result.h"
#include "runtime/events/model_signature.h"

namespace tideline {

// An image after its orientation is applied, and where it lies in the model's input.
struct SeenPicture {
  std::string file;  // its name, where the caller knows it: says whose boxes of a batch these are
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  PictureFrame frame;
  int orientation = 1;               // of its file, as orient_image() takes it
  std::span<const std::byte> bytes;  // the file, in the request's input
};

// Of the request with these inputs (of cut 0): one, or those of a batch; empty where no image is among them. Reads the files'
// headers only.
std::vector<SeenPicture> seen_pictures(const ModelSignature& signature, const std::vector<Tensor>& inputs);
// The same from the image input alone.
std::vector<SeenPicture> seen_pictures_in(const ModelSignature& signature, std::span<const std::byte> file);

// OutputArrays where the last output step makes neither boxes nor classes, or more than limits::kTopkMax classes (a segmentation
// is an array, not a list), or where the outputs are not those of that step.
ModelResult decode_result(const ModelSignature& signature, std::span<const TensorView> outputs,
                          std::span<const SeenPicture> pictures);
ModelResult decode_result(const ModelSignature& signature, const std::vector<Tensor>& outputs,
                          std::span<const SeenPicture> pictures);

}  // namespace tideline
