// The input section of model.yaml: how the bytes a camera sends become the model's input tensor.
//
// Decode, resize and normalise are ordinary blocks at the head of the chain, so that "all in the cloud" sends the JPEG, as in
// life, and a cut after "resize" sends bytes, not floats. docs/formats/model.md has the file format.
//
//   input:
//     tensor: x                     # the model's input; may be left out when there is one
//     encoding: jpeg                # jpeg | png | image (the default: either, told apart by its first bytes)
//     orientation: auto             # auto: turned as EXIF data says | exif: and refused if that is damaged | none
//     decode: full                  # full | scaled: a large JPEG is decoded at 1/2, 1/4 or 1/8 of its size
//     size: [224, 224]              # width, height; or {shortest: 736, multiple: 32, longest: 1600}: as the picture has it;
//                                   # or {height: 48, min_width: 320, max_width: 3200}: a line of text
//     resize: stretch               # stretch | crop | letterbox
//     crop: 0.875                   # of stretch and crop: the share of each side that is kept, around the centre
//     crop_rounding: down           # of crop: down | even
//     filter: bilinear              # bilinear | bicubic
//     pad: [114, 114, 114]          # of letterbox
//     align: centre                 # of letterbox: centre | start
//     channels: rgb                 # rgb | bgr | grey
//     mean: [0.485, 0.456, 0.406]   # of values in 0..1, in the order of `channels`
//     std: [0.229, 0.224, 0.225]
//     layout: nchw                  # nchw | nhwc
//     batch: 1                      # pictures of one request
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"
#include "core/image/image.h"
#include "core/tensor/tensor.h"

namespace tideline {

enum class ImageEncoding { kJpeg, kPng, kAny };
enum class ResizeMode { kStretch, kCrop, kLetterbox };
enum class Align { kCentre, kStart };
// kAuto is not written, so the hashes of a section without the key do not depend on what the default does.
enum class Orientation { kAsStored, kExif, kAuto };
// Of a crop's margin that is no whole number of pixels: transformers rounds down, torchvision and timm to the even number.
enum class CropRounding : std::uint8_t { kDown, kEven };
enum class DecodeMode { kFull, kScaled };
enum class ChannelOrder { kRgb, kBgr, kGrey };
enum class ImageLayout { kNchw, kNhwc };

// No maker keeps less. It bounds the enlargement.
inline constexpr double kCropShareMin = 0.25;

// Sizes that follow the picture: both sides scaled by the same number, so that the shorter one is `shortest` or the longer one
// `longest`, whichever is smaller; then each to the nearest multiple, at least one of it and at most `longest`.
struct FollowSize {
  std::uint32_t shortest = 0;
  std::uint32_t multiple = 1;
  std::uint32_t longest = 0;  // a multiple of `multiple`
  // Above 0 for a line of text: `shortest` is then the height and `longest` the largest width, and the normalise step pads a
  // narrower line to this width with zeros.
  std::uint32_t min_width = 0;
  bool is_line() const { return min_width > 0; }
  bool operator==(const FollowSize&) const = default;
};

struct InputSection {
  std::string tensor;
  ImageEncoding encoding = ImageEncoding::kAny;
  Orientation orientation = Orientation::kAuto;
  DecodeMode decode = DecodeMode::kFull;
  // What the model sees; 0 where it follows the picture.
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  std::optional<FollowSize> follow;
  ResizeMode resize = ResizeMode::kStretch;
  // The picture is resized to whole pixels of size / crop, and its centre is cut out at whole pixels.
  std::optional<double> crop = {};
  CropRounding crop_rounding = CropRounding::kDown;
  ResizeFilter filter = ResizeFilter::kBilinear;
  ChannelOrder channels = ChannelOrder::kRgb;
  std::array<float, 3> mean{0, 0, 0};
  std::array<float, 3> std{1, 1, 1};
  ImageLayout layout = ImageLayout::kNchw;
  std::array<std::uint8_t, 3> pad{114, 114, 114};  // of letterbox
  Align align = Align::kCentre;                    // of letterbox
  std::uint32_t batch = 1;  // pictures of one request: with more than one, cuts 0 and 1 are packed (picture_batch.h)
  // What the model's input holds: float32, float16 or uint8 (nothing is normalised then). No key of the file: make_chain sets it.
  DType dtype = DType::kFloat32;
  bool operator==(const InputSection&) const = default;

  struct Size {
    std::uint32_t width = 0;
    std::uint32_t height = 0;
    bool operator==(const Size&) const = default;
  };
  // Of what the model sees of a picture of this size, none of whose sides is 0.
  Size size_for(std::uint32_t picture_width, std::uint32_t picture_height) const;
  // The same with the padding of a line.
  Size padded_size_for(std::uint32_t picture_width, std::uint32_t picture_height) const;
  std::uint32_t channel_count() const { return channels == ChannelOrder::kGrey ? 1 : 3; }
};

// The steps in order; each is one block of the chain. Step k turns cut k into cut k+1:
//   encoded  uint8[n]  --decode-->  uint8[h,w,c]  --resize-->  uint8[height,width,c]  --normalize-->  the model's input
// and of a batch
//   uint8[n]  --decode-->  uint8[m]  --resize-->  uint8[batch,height,width,c]  --normalize-->  the model's input
// The others are those of series and sound (models/signal/signal_steps.h).
enum class InputStep : std::uint8_t { kDecode = 0, kResize = 1, kNormalize = 2, kResample, kWindow, kLogMel, kMfcc };
inline constexpr std::uint32_t kInputSteps = 3;  // of images
std::string_view to_string(InputStep step);

// Its list names settings that the loader takes from the model's files (models/stated/stated_input.h). Until then `size` is 1
// x 1.
inline constexpr const char* kFromModelKey = "from_model";
Result<InputSection> read_input_section(const YamlNode& node);
// The same section as one JSON object, for the segment container, and back (hostile-safe).
std::string write_input_section(const InputSection& section);
Result<InputSection> parse_input_section_json(std::string_view json);
// For Chain::structure_sha256: `orientation: none` counts as the default, so that profiles and plans hold for both.
std::string write_input_structure(InputSection section);

}  // namespace tideline
