#include "train/leakage/images.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <set>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/image/stored_png.h"
#include "core/platform/files.h"
#include "core/platform/user_folder.h"
#include "models/data/class_folders.h"
#include "models/data/numbers.h"
#include "models/data/unlabelled.h"
#include "models/input/input_steps.h"
#include "train/strategy/draw.h"

namespace tideline::train::leakage {
namespace {

constexpr std::size_t kTestPercent = 15, kValidationPercent = 10;
// Targets, estimates and residuals of one image that the attacker holds at once.
constexpr std::size_t kTargetCopies = 7;

Error invalid_images(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

// The model's image input, and how it lies in a tensor.
struct ImageInput {
  TensorSpec spec;
  Planes planes;
};

Result<ImageInput> image_input_of(const Chain& chain) {
  if (chain.signal || !chain.state.empty())
    return invalid_images("only models of images can be measured; this one takes a series or sound, or has state");
  std::vector<ImageInput> found;
  for (const TensorSpec& spec : chain.cuts[chain.input_cut()].tensors) {
    const std::vector<std::int64_t>& s = spec.shape;
    if (s.size() != 4 || (chain.input && spec.name != chain.input->tensor)) continue;
    const bool is_first = chain.input ? chain.input->layout == ImageLayout::kNchw : s[1] == 1 || s[1] == 3;
    const Planes planes = is_first ? Planes::channels_first(s[1], s[2], s[3]) : Planes::channels_last(s[3], s[1], s[2]);
    if ((planes.channels == 1 || planes.channels == 3) && planes.height > 0 && planes.width > 0) found.push_back({spec, planes});
  }
  if (found.size() != 1)
    return invalid_images(fmt::format("the model must take one image with 1 or 3 channels, and takes {}", found.size()));
  const TensorSpec& spec = found.front().spec;
  if (spec.shape[0] != 1)
    return invalid_images(fmt::format("the model takes {}; only a batch of 1 can be measured", describe(spec)));
  if (!chain.input && spec.dtype != DType::kFloat32)
    return invalid_images(fmt::format("the model takes {}: give it an input section with --config", describe(spec)));
  return std::move(found.front());
}

Result<Tensor> resized_pixels(std::string_view file, const InputSection& section) {
  const TensorSpec encoded{"", DType::kUint8, {std::ssize(file)}};
  TIDELINE_TRY(const Tensor decoded, run_input_step(InputStep::kDecode, section, {&encoded, std::as_bytes(std::span(file))}));
  return run_input_step(InputStep::kResize, section, view(decoded));
}

// One image of an array of bytes as a file, so that it takes the way of any other image.
Result<std::string> sample_as_png(const DataSet& data, std::size_t row) {
  const std::vector<std::int64_t>& s = data.samples.spec.shape;
  const Planes from = s.size() == 3   ? Planes::channels_first(1, s[1], s[2])
                      : s.size() != 4 ? Planes{}
                      : s[1] <= 3     ? Planes::channels_first(s[1], s[2], s[3])
                                      : Planes::channels_last(s[3], s[1], s[2]);
  if (data.samples.spec.dtype != DType::kUint8 || (from.channels != 1 && from.channels != 3))
    return invalid_images(
        fmt::format("the samples are {}; an input section takes uint8 images with 1 or 3 channels", describe(data.samples.spec)));
  const auto* const bytes = reinterpret_cast<const std::uint8_t*>(data.samples.data.data()) + row * from.size();
  std::vector<std::uint8_t> pixels;
  for (std::int64_t y = 0; y < from.height; ++y)
    for (std::int64_t x = 0; x < from.width; ++x)
      for (std::int64_t c = 0; c < from.channels; ++c) pixels.push_back(bytes[from.at(c, y, x)]);
  return encode_stored_png({static_cast<std::uint32_t>(from.width), static_cast<std::uint32_t>(from.height),
                            static_cast<std::uint32_t>(from.channels), pixels.data()});
}

class ImageReader {
 public:
  ImageReader(const Request& request, const ImageInput& input, Images& images, const Control& control)
      : request_(request), input_(input), images_(images), control_(control) {}

  // Up to `most` images that were not read before.
  Result<std::vector<Tensor>> read(const std::string& where, std::size_t most) {
    const auto folder = image_folder(where);
    std::vector<std::string> files;
    DataSet data;
    if (folder) {
      TIDELINE_TRY(files, image_files(*folder, images_.notes.emplace_back()));
      if (!images_.section) return invalid_images("images need an input section (model.yaml): give it with --config");
    } else {
      TIDELINE_TRY(data, read_unlabelled(where));
      has_floats_ = has_floats_ || data.samples.spec.dtype != DType::kUint8;
    }
    std::vector<std::uint32_t> order(folder ? files.size() : data.size());
    std::iota(order.begin(), order.end(), 0);
    SeededDraw(seed_of(request_.seed, DrawFor::kParticipants, {})).shuffle(order);
    std::vector<Tensor> taken;
    std::vector<LeftOut> unread;
    std::size_t duplicates = 0, tried = 0;
    for (; tried < order.size() && taken.size() < most; ++tried) {
      TIDELINE_CHECK_OK(control_.check());
      control_.report({"Reading images", taken.size(), std::min(most, order.size())});
      auto image = folder ? from_file(*folder + "/" + files[order[tried]]) : from_array(data, order[tried]);
      if (!image && !folder) return image.error();
      if (!image)
        unread.push_back({files[order[tried]], image.error().message, true});
      else if (seen_.insert(sha256({reinterpret_cast<const char*>(image->data.data()), image->data.size()})).second)
        taken.push_back(std::move(*image));
      else
        ++duplicates;
    }
    images_.notes.push_back(left_out_note(tried, unread));
    if (duplicates > 0)
      images_.notes.push_back(fmt::format("{} images of '{}' equal others and were left out", duplicates, printable(where, 400)));
    return taken;
  }

  bool has_floats() const { return has_floats_; }

 private:
  Result<Tensor> from_file(const std::string& path) const {
    TIDELINE_TRY(const std::string file, read_file(path, limits::kImageFileBytesMax));
    return resized_pixels(file, *images_.section);
  }

  Result<Tensor> from_array(const DataSet& data, std::uint32_t row) const {
    if (images_.section) {
      TIDELINE_TRY(const std::string file, sample_as_png(data, row));
      return resized_pixels(file, *images_.section);
    }
    const std::vector<std::int64_t>& shape = input_.spec.shape;
    TIDELINE_TRY(
        Tensor sample,
        make_batch(data, {&row, 1}, {{shape.begin() + 1, shape.end()}, request_.mean.value_or(0), request_.std.value_or(1)}));
    const std::span numbers(reinterpret_cast<const float*>(sample.data.data()), sample.data.size() / sizeof(float));
    if (!std::ranges::all_of(numbers, [](float value) { return std::isfinite(value); }))
      return invalid_images(fmt::format("sample {} has values that are not finite", row));
    sample.spec.name = input_.spec.name;
    return sample;
  }

  const Request& request_;
  const ImageInput& input_;
  Images& images_;
  const Control& control_;
  std::set<Sha256> seen_;
  bool has_floats_ = false;
};

// The values of Images::stored that are black and white.
std::pair<float, float> stored_range(const Images& images, const Request& request, bool has_floats) {
  if (images.section) return {0, 255};
  const float mean = request.mean.value_or(0), deviation = request.std.value_or(1);
  if (!has_floats) return {-mean / deviation, (1 - mean) / deviation};
  float low = std::numeric_limits<float>::max(), high = -low;
  for (const Tensor& sample : images.stored) {
    const auto [least, most] =
        std::ranges::minmax(std::span(reinterpret_cast<const float*>(sample.data.data()), sample.data.size() / sizeof(float)));
    low = std::min(low, least);
    high = std::max(high, most);
  }
  return {low, high};
}

// Each pixel of a target is the mean of `factor` x `factor` stored ones.
Status make_targets(const Planes& stored, std::int64_t factor, std::pair<float, float> range, Images& images) {
  const Planes& shape = images.shape;
  const bool is_reversed = images.section && images.section->channels == ChannelOrder::kBgr;
  images.targets = Rows::zeros(images.stored.size(), shape.size());
  for (std::size_t i = 0; i < images.stored.size(); ++i) {
    TIDELINE_TRY(const Tensor numbers, to_float32(view(images.stored[i])));
    const auto* const from = reinterpret_cast<const float*>(numbers.data.data());
    const std::span<float> target = images.targets.row(i);
    for (std::int64_t c = 0; c < shape.channels; ++c)
      for (std::int64_t y = 0; y < shape.height * factor; ++y)
        for (std::int64_t x = 0; x < shape.width * factor; ++x)
          target[shape.at(is_reversed ? 2 - c : c, y / factor, x / factor)] += from[stored.at(c, y, x)];
    for (float& pixel : target)
      pixel = std::clamp((pixel / static_cast<float>(factor * factor) - range.first) / (range.second - range.first), 0.0F, 1.0F);
  }
  return {};
}

// Every image gets the size at which the model was cut, whatever its format.
InputSection fixed_section(InputSection section, const Planes& input) {
  if (section.follow) section.resize = ResizeMode::kCrop;
  section.follow.reset();
  section.width = static_cast<std::uint32_t>(input.width);
  section.height = static_cast<std::uint32_t>(input.height);
  section.encoding = ImageEncoding::kAny;
  return section;
}

}  // namespace

Result<Tensor> Images::input(std::size_t image) const {
  if (section) return run_input_step(InputStep::kNormalize, *section, view(stored[image]));
  Buffer data = Buffer::copy_of(stored[image].data.span());
  return Tensor{stored[image].spec, std::move(data)};
}

Result<std::vector<std::string>> image_files(const std::string& folder, std::string& note) {
  TIDELINE_TRY(const std::vector<UserEntry> entries,
               list_user_folder(folder, {.depth = kClassDepthMax, .entries_max = 2 * limits::kTrainPicturesMax}));
  std::vector<std::string> names;
  for (const UserEntry& entry : entries)
    if (!entry.is_folder) names.push_back(entry.name);
  PictureFiles picked = pick_pictures(folder, names);
  if (picked.pictures.empty()) return invalid_images(fmt::format("'{}' has no JPEG and no PNG file", printable(folder, 400)));
  note = left_out_note(names.size(), picked.left_out);
  return std::move(picked.pictures);
}

Result<Images> read_images(const Request& request, const LoadedModel& loaded, const Control& control) {
  TIDELINE_TRY(const ImageInput input, image_input_of(loaded.chain));
  const Planes& planes = input.planes;
  Images images;
  images.tensor = input.spec.name;
  if (loaded.chain.input) images.section = fixed_section(*loaded.chain.input, planes);
  if (images.section && (request.mean || request.std))
    return invalid_images("the input section of model.yaml normalises the images: leave out --mean and --std");
  std::int64_t factor = 1;
  while (std::max(planes.height, planes.width) / factor > request.side && std::min(planes.height, planes.width) >= 2 * factor)
    factor *= 2;
  images.shape = Planes::channels_first(planes.channels, planes.height / factor, planes.width / factor);
  // The other half of the memory is for features.
  const Bytes each = kTargetCopies * sizeof(float) * images.shape.size() + (images.section ? 1 : sizeof(float)) * planes.size();
  const std::size_t most = std::min<std::size_t>(request.samples, request.memory_bytes / 2 / each);
  if (most < kImagesMin)
    return invalid_images(fmt::format("--memory has room for {} images, and {} are needed", most, kImagesMin));

  ImageReader reader(request, input, images, control);
  std::vector<Tensor> test;
  if (!request.test_data.empty()) {
    TIDELINE_TRY(test, reader.read(request.test_data, most * kTestPercent / 100));
    if (test.size() < 2) return invalid_images("--test-data needs at least 2 different images that can be read");
  }
  TIDELINE_TRY(images.stored, reader.read(request.data, most - test.size()));
  const std::size_t count = images.stored.size() + test.size(),
                    held_out = test.empty() ? count * kTestPercent / 100 : test.size();
  if (count - held_out < kImagesMin - kImagesMin * kTestPercent / 100 || count < kImagesMin)
    return invalid_images(
        fmt::format("'{}' has {} different images that can be read and are not held out; at least {} are needed",
                    printable(request.data, 400), images.stored.size(), kImagesMin));
  std::ranges::move(test, std::back_inserter(images.stored));
  const std::size_t validation = std::max<std::size_t>(std::min(count * kValidationPercent / 100, (count - held_out) / 4), 2);
  images.split = {count - held_out - validation, validation, held_out};

  if (count == most && most < request.samples) images.notes.push_back(fmt::format("--memory limits the images to {}", most));
  if (reader.has_floats() && (request.mean || request.std))
    return invalid_images("--mean and --std are for byte samples; floating-point samples are taken as they are");
  if (!images.section && !reader.has_floats() && !request.mean && !request.std)
    images.notes.emplace_back("pixels enter the model as 0 to 1; if it was trained otherwise, give --mean and --std");
  std::erase(images.notes, "");
  const Planes stored = images.section ? Planes::channels_last(planes.channels, planes.height, planes.width) : planes;
  TIDELINE_CHECK_OK(make_targets(stored, factor, stored_range(images, request, reader.has_floats()), images));
  return images;
}

}  // namespace tideline::train::leakage
