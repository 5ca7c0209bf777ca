// The input section of model.yaml for sensor series and sound: how one window of samples becomes the model's input tensor.
// docs/formats/model.md has the file format.
//
//   input:                                   input:
//     window: {length: 128, hop: 64}           type: sound
//     fields: [x, y, z]                        rate: 16000
//     rate: 50                                 window: {length: 1s, hop: 250ms}
//     range: {z: [-20, 20]}                    features: {type: mfcc, bins: 40, coefficients: 10}
//     mean: [0, 0, 9.8]                        mean: -4.2
//     std: 3.5                                 std: 4.5
//
// Values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/base/yaml.h"
#include "core/tensor/tensor.h"
#include "models/input/input_section.h"

namespace tideline {

// Values in a window, in a decoded clip and in a feature matrix: 64 MB as floats, or 17 minutes of sound at 16 kHz.
inline constexpr std::uint32_t kSignalValuesMax = 1U << 24;
inline constexpr std::uint32_t kSignalFieldsMax = 1024;
// From below telephone quality to ultrasonic recorders; bounds the ratio, and so the filters, of a resampler.
inline constexpr std::uint32_t kSoundRateMin = 1000;
inline constexpr std::uint32_t kSoundRateMax = 384'000;

enum class SignalType { kSeries, kSound };
// [1, length, fields], [1, fields, length] or [1, length * fields]. The features of sound are its fields.
enum class SignalLayout { kNlc, kNcl, kFlat };
// Which part of a clip that is longer than the window is used.
enum class ClipCrop { kRefuse, kStart, kCentre };
enum class FeatureType { kLogMel, kMfcc };
enum class FrameTaper { kPovey, kHann, kHamming, kBlackman, kRectangular };

// Kaldi's filter bank and MFCC features, with its defaults except for dither (none).
struct SoundFeatures {
  FeatureType type = FeatureType::kLogMel;
  std::uint32_t frame = 0;  // samples
  std::uint32_t step = 0;   // samples between frames
  std::uint32_t bins = 23;
  float low_hz = 20;
  float high_hz = 0;  // resolved: above low_hz, at most half of the rate
  FrameTaper taper = FrameTaper::kPovey;
  float preemphasis = 0.97F;
  bool remove_dc = true;
  bool snip_edges = true;           // false: frames are centred on their steps, and the window is mirrored at its ends
  std::uint32_t coefficients = 13;  // this and the following: of MFCC only
  float lifter = 22;
  bool energy = true;  // the first coefficient is the frame's log energy
  bool operator==(const SoundFeatures&) const = default;
};

// Plausible values of a field, both ends included.
struct FieldRange {
  double min = 0;
  double max = 0;
  bool operator==(const FieldRange&) const = default;
};

struct SignalSection {
  SignalType type = SignalType::kSeries;
  std::string tensor;         // the model's input; in a Chain never empty
  std::uint32_t length = 0;   // samples of a window, without its context
  std::uint32_t hop = 0;      // samples from one window to the next; may exceed `length`
  std::uint32_t context = 0;  // of sound: earlier samples in front of each window; zeros at the start of a source
  double rate = 0;            // samples a second. Of sound a whole number; of a series 0 when it is not stated
  // Values in a sample: 1 for sound. 0 while only the model's input tells; in a Chain never 0.
  std::uint32_t fields = 0;
  std::vector<std::string> field_names;           // empty, or one for each field
  std::vector<std::optional<FieldRange>> ranges;  // empty, one for all fields, or one for each: use range_of()
  ClipCrop crop = ClipCrop::kRefuse;
  std::uint32_t channel = 0;  // of sound, from 1; 0: the mean of all
  float scale = 1;            // of sound: the value of a full-scale sample
  std::optional<SoundFeatures> features;
  std::vector<float> mean{0};  // one for all columns, or one for each
  std::vector<float> std{1};
  SignalLayout layout = SignalLayout::kNlc;
  // The model's input; not keys of the file: fit_signal() sets them.
  DType dtype = DType::kFloat32;
  std::vector<std::int64_t> shape;
  bool operator==(const SignalSection&) const = default;

  bool is_sound() const { return type == SignalType::kSound; }
  std::uint32_t sound_rate() const { return static_cast<std::uint32_t>(rate); }
  // Samples in one request.
  std::uint32_t samples() const { return context + length; }
  std::optional<FieldRange> range_of(std::size_t field) const {
    return ranges.empty() ? std::nullopt : ranges[ranges.size() == 1 ? 0 : field];
  }
  // The matrix that is normalised: samples by fields, or frames by features.
  std::uint32_t rows() const;
  std::uint32_t columns() const;
  // Its blocks, in order (signal_steps.h).
  std::vector<InputStep> steps() const;
};

// Whether `input:` describes a series or sound, and not images.
bool is_signal_section(const YamlNode& node);
// kInvalidArgument names file, line and column.
Result<SignalSection> read_signal_section(const YamlNode& node);

// The section with tensor, fields, dtype and shape as the model's input has them. `input` may have unknown dimensions, and
// dimensions of 1 anywhere. kInvalidArgument says which setting to change.
Result<SignalSection> fit_signal(SignalSection section, const TensorSpec& input);

// As one JSON object with the keys of the file; of a fitted section also dtype and shape.
std::string write_signal_section(const SignalSection& section);
// The same without what only sources use (hop, names, ranges, a series' rate), so that changing those invalidates no profile.
std::string write_signal_steps(const SignalSection& section);
// Reads what either wrote of a fitted section. Safe for untrusted text.
Result<SignalSection> parse_signal_section_json(std::string_view json);

}  // namespace tideline
