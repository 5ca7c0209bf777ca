// What --max-loss has measured on a source's own frames (control/api/loss_budget.h), and how that enters profiles. Values.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace tideline {

struct Plan;
struct Profile;

// A model file and a codec, judged together against the original model.
struct LossyOption {
  std::string variant;    // empty: the original
  std::string codec;      // empty: none
  std::uint32_t cut = 0;  // where the codec applies
  double bytes = 0;       // means for one frame
  double encode_ms = 0;
  double decode_ms = 0;
  double agreement = 1;
  bool is_within_budget = true;
  std::string sha256 = {};            // of the variant's file
  std::string failed_class = {};      // a class that is outside the budget, with its agreement
  double growth = 0;                  // a frame of video at 1 / n of the sampled rate takes n to this power times `bytes`
  std::optional<double> strict = {};  // `agreement` without the model's score margin; nothing: it has none
  bool operator==(const LossyOption&) const = default;
};

// Following the boxes of one option's results by optical flow (models/gates/box_follower.h), judged together with that option.
// Plans do not count on it.
struct FollowingOption {
  std::string option;        // its option_name(); empty: exact results
  std::uint32_t frames = 0;  // the most in a row while anything moves
  double run_share = 1;      // of the frames, those that the model still runs on
  double agreement = 1;
  std::optional<double> strict = {};
  bool is_within_budget = true;
  bool operator==(const FollowingOption&) const = default;
};

inline constexpr const char* kInt8Option = "int8";
inline constexpr const char* kBfloat16Option = "bfloat16";

// A quicker form of the model, which runs in the caller, in front of an exact plan (docs/internals/cascade.md).
struct FirstStageOption {
  std::string variant;      // one of the two above
  std::string sha256 = {};  // of its file; empty: the original's
  double time = 1;          // over the original's
  double agreement = 1;     // of both stages together
  // Of a classifier, as in budget::Doubt. Other models answer every input themselves.
  double noise = 0;
  double threshold = 0;
  double passed = 0;

  bool has_threshold() const { return noise > 0; }
  bool operator==(const FirstStageOption&) const = default;
};

struct LossyOptions {
  std::vector<LossyOption> options;
  std::string host;     // whose times these are
  double whole_ms = 0;  // of the original model there
  std::vector<std::string> notes;
  double rate_hz = 0;          // of the sampled frames
  std::int64_t fitted_ms = 0;  // since 1970; 0: never, or the scene has changed since
  std::string folder = {};     // where they are stored
  bool is_complete = true;     // false: the fit has further options to measure
  std::vector<FollowingOption> following = {};
  // In a fleet, `options` has only those within the budget, and this has the others.
  std::vector<LossyOption> outside = {};
  std::optional<FirstStageOption> first_stage = {};  // within the budget, and quicker than the original
  bool operator==(const LossyOptions&) const = default;
};

// What plans count for an option with that agreement. No sample shows that one is exact, and a cascade's second stage must be.
constexpr double planned_loss(double agreement) {
  constexpr double kLossMin = 1e-4;
  return 1 - agreement > kLossMin ? 1 - agreement : kLossMin;
}

// Replaces the lossy codecs of a profile and its variants, which know one sample only, by the options within the budget.
void use_lossy_options(const LossyOptions& lossy, Profile& profile);

// Under a budget, a camera's frames that no option encodes cross a link as pixels (runtime/pipeline/scaled_input.h). This gives
// the input of a profile and its variants that size. REQUIRES: the model takes an image.
void count_input_as_pixels(Profile& profile);

// `option`: a LossyOption or a FirstStageOption.
std::string variant_file(const std::string& folder, const auto& option) { return folder + "/" + option.sha256 + ".onnx"; }

// In a fleet, this and a hash follow the name of a variant, because each scene has its own.
inline constexpr char kSceneSeparator = '.';
// As in events: "int8", "h264:23", "int8+jpeg:75". Empty for an exact plan.
std::string option_name(const LossyOption& option);
std::string option_name(const Plan& plan);
// The N of its codec "h264:qpN"; 0 for any other.
std::uint8_t quantiser_in(const LossyOption& option);
// "follow" for exact results, otherwise as in "h264:23+follow".
std::string following_name(const std::string& option);

// The option of that name has left the budget. Rules out all that are no safer. False if it was ruled out already.
bool withdraw_option(const std::string& name, LossyOptions& lossy);
// Leaves only exact results, until the next fit.
void withdraw_all_options(LossyOptions& lossy);

}  // namespace tideline
