#include "models/load/synthetic_sample.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <numbers>
#include <utility>

#include "core/image/image.h"
#include "core/image/stored_png.h"
#include "core/tensor/strings.h"
#include "models/input/picture_batch.h"
#include "models/load/inputs.h"
#include "models/load/sample_picture.h"
#include "models/load/signal_input.h"
#include "models/signal/signal_steps.h"

namespace tideline {
namespace {

// Zeros are valid as indices and lengths. Floats vary, or every codec would seem to be exact and to compress them to nothing.
Tensor synthetic_values(const Tensor& real) {
  const TensorSpec& spec = real.spec;
  Buffer data(spec.dtype == DType::kString ? least_byte_size(spec.dtype, spec.shape).value() : real.data.size());
  std::fill_n(data.data(), data.size(), std::byte{0});
  // The multiples of the golden ratio fill 0 to 1 evenly.
  for (std::size_t at = 0; spec.dtype == DType::kFloat32 && at + sizeof(float) <= data.size(); at += sizeof(float)) {
    const auto value = static_cast<float>(std::fmod(static_cast<double>(at) * std::numbers::phi, 1.0));
    std::memcpy(data.data() + at, &value, sizeof value);
  }
  return {spec, std::move(data)};
}

Result<Buffer> synthetic_image_file(const InputSection& section, std::uint32_t width, std::uint32_t height) {
  if (section.encoding != ImageEncoding::kPng) {
    TIDELINE_TRY(const std::vector<std::byte> jpeg, synthetic_jpeg(width, height));
    return Buffer::copy_of(std::span(jpeg));
  }
  const std::vector<std::uint8_t> black(std::size_t{width} * height);
  TIDELINE_TRY(const std::string png,
               encode_stored_png({.width = width, .height = height, .channels = 1, .pixels = black.data()}));
  return Buffer::copy_of(std::as_bytes(std::span(png)));
}

Result<Buffer> synthetic_image_files(const LoadedModel& loaded, std::size_t tensor) {
  const InputSection& section = *loaded.chain.input;
  if (section.batch == 1) {
    const std::vector<std::int64_t>& shape = loaded.chain.cuts[1].tensors[tensor].shape;
    return synthetic_image_file(section, static_cast<std::uint32_t>(shape[1]), static_cast<std::uint32_t>(shape[0]));
  }
  TIDELINE_TRY(std::vector<PackedPicture> pictures, unpack_pictures(loaded.sample[tensor].data.span(), section.batch));
  std::vector<Buffer> files(pictures.size());
  for (std::size_t i = 0; i < pictures.size(); ++i) {
    TIDELINE_TRY(const ImageInfo info, image_info(pictures[i].bytes));
    TIDELINE_TRY(files[i], synthetic_image_file(section, info.width, info.height));
    pictures[i].bytes = files[i].span();
  }
  return pack_pictures(pictures);
}

Result<Tensor> synthetic_input(const LoadedModel& loaded, std::size_t tensor, std::span<const std::string> kept) {
  const Tensor& real = loaded.sample[tensor];
  if (picture_tensor(loaded.chain) == tensor) {
    TIDELINE_TRY(Buffer files, synthetic_image_files(loaded, tensor));
    TensorSpec spec = real.spec;
    spec.shape = {static_cast<std::int64_t>(files.size())};
    return Tensor{std::move(spec), std::move(files)};
  }
  if (signal_tensor(loaded.chain) == tensor) {
    TIDELINE_TRY(Tensor window, window_tensor(*loaded.chain.signal, synthetic_window(*loaded.chain.signal)));
    window.spec.name = real.spec.name;
    return window;
  }
  if (std::ranges::count(kept, real.spec.name) + std::ranges::count(loaded.made_up_inputs, real.spec.name) > 0)
    return Tensor{real.spec, Buffer::copy_of(real.data.span())};
  return synthetic_values(real);
}

}  // namespace

Result<std::vector<Tensor>> synthetic_sample(const LoadedModel& loaded, std::span<const std::string> kept) {
  std::vector<Tensor> sample(loaded.sample.size());
  for (std::size_t i = 0; i < sample.size(); ++i) {
    TIDELINE_TRY(sample[i], synthetic_input(loaded, i, kept));
  }
  return sample;
}

}  // namespace tideline
