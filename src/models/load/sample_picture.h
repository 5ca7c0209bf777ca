// Synthetic images for a model whose frames come from a camera: to load, profile and warm it up before the camera has sent
// anything. They are the same every time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"

namespace tideline {

// Gradients with as much noise as brings the file closest to `bytes`, since decoding time depends on both size and detail. 0: as
// much as a photo has. REQUIRES: a size within the limits of images.
Result<std::vector<std::byte>> synthetic_jpeg(std::uint32_t width, std::uint32_t height, Bytes bytes = 0);
// Writes such an image: as an uncompressed PNG if `path` ends in .png, otherwise as a JPEG.
Status write_synthetic_image(const std::string& path, std::uint32_t width, std::uint32_t height);

// load_model(), with a synthetic image where the model takes one and `arguments` name none; `made_up_inputs` then lists it.
// kInvalidArgument as there when the model's sizes follow the image.
Result<LoadedModel> load_camera_model(ModelArguments arguments, const Control& control);

}  // namespace tideline
