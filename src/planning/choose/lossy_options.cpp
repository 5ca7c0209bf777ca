#include "planning/choose/lossy_options.h"

#include <algorithm>
#include <limits>

#include "core/base/device.h"
#include "core/codec/codec.h"
#include "core/codec/video.h"
#include "planning/plan/image_cuts.h"
#include "planning/plan/plan.h"
#include "planning/profile/profile.h"

namespace tideline {
namespace {

// `variant_loss` is already in the profile's accuracy.
CodecProfile profile_of_option(const LossyOption& option, const Profile& profile, double time_factor, double variant_loss) {
  const std::size_t cuts = profile.cuts.size();
  const double loss = std::max(0.0, planned_loss(option.agreement) - variant_loss);
  std::vector<double> errors(cuts, std::numeric_limits<double>::infinity());
  errors[option.cut] = loss;
  CodecProfile codec{option.codec, {},     std::vector<Millis>(cuts), std::vector<Millis>(cuts), errors,
                     errors,       errors, std::vector<double>(cuts)};
  for (const CutProfile& cut : profile.cuts) codec.bytes.push_back(cut.bytes);
  codec.encode[option.cut] = Millis(time_factor * option.encode_ms);
  codec.decode[option.cut] = Millis(time_factor * option.decode_ms);
  codec.top1_agreement[option.cut] = 1 - loss;
  return codec;
}

void replace_lossy_codecs(const LossyOptions& lossy, double time_factor, double full_accuracy, Profile& profile) {
  std::erase_if(profile.codecs, [](const CodecProfile& codec) {
    const auto known = find_codec(codec.name);
    return is_image_codec(codec.name) || (known && known->is_lossy());
  });
  for (const LossyOption& option : lossy.options) {
    if (option.variant != profile.variant || !option.is_within_budget || option.cut >= profile.cuts.size()) continue;
    if (is_image_codec(option.codec))
      profile.codecs.push_back(profile_of_option(option, profile, time_factor, full_accuracy - profile.accuracy));
    // Also of a bottleneck, whose code is smaller for the profile's sample than for frames that it was not fitted to.
    if (const auto codec = std::ranges::find(profile.codecs, option.codec, &CodecProfile::name); codec != profile.codecs.end())
      codec->bytes[option.cut] = static_cast<Bytes>(option.bytes);
  }
}

}  // namespace

void use_lossy_options(const LossyOptions& lossy, Profile& profile) {
  // Another processor is taken to code as much slower as it runs the model.
  const bool is_comparable = profile.host != lossy.host && device_of_engine(profile.engine) == "cpu" && lossy.whole_ms > 0;
  const double time_factor = is_comparable ? profile.whole.count() * profile.threads / lossy.whole_ms : 1;
  replace_lossy_codecs(lossy, time_factor, profile.accuracy, profile);
  for (Profile& variant : profile.variants) replace_lossy_codecs(lossy, time_factor, profile.accuracy, variant);
}

void count_input_as_pixels(Profile& profile) {
  const auto count = [](Profile& own) {
    own.cuts.front().bytes = own.cuts[kDecodedCut].bytes;
    for (CodecProfile& codec : own.codecs) codec.bytes.front() = own.cuts.front().bytes;
  };
  count(profile);
  std::ranges::for_each(profile.variants, count);
}

std::string option_name(const LossyOption& option) {
  std::string name = option.variant.substr(0, option.variant.find(kSceneSeparator));
  if (is_image_codec(option.codec)) name += (name.empty() ? "" : "+") + option.codec;
  return name;
}

std::string option_name(const Plan& plan) {
  const auto codec = std::ranges::find_if(plan.codecs, is_image_codec);
  return option_name(LossyOption{.variant = plan.variant, .codec = codec == plan.codecs.end() ? "" : *codec});
}

std::string following_name(const std::string& option) { return option.empty() ? "follow" : option + "+follow"; }

std::uint8_t quantiser_in(const LossyOption& option) {
  const auto codec = find_hop_codec(option.codec);
  return codec ? quantiser_of(*codec) : 0;
}

bool withdraw_option(const std::string& name, LossyOptions& lossy) {
  for (FollowingOption& failed : lossy.following) {
    if (following_name(failed.option) != name || !failed.is_within_budget) continue;
    for (FollowingOption& each : lossy.following)
      if (failed.option.empty() || each.agreement <= failed.agreement) each.is_within_budget = false;
    lossy.fitted_ms = 0;
    return true;
  }
  const auto failed = std::ranges::find(lossy.options, name, [](const LossyOption& option) { return option_name(option); });
  const bool is_first_stage = lossy.first_stage && lossy.first_stage->variant == name;
  if (is_first_stage) {
    lossy.first_stage.reset();
    lossy.fitted_ms = 0;
  }
  if (failed == lossy.options.end() || !failed->is_within_budget) return is_first_stage;
  for (const LossyOption& base : lossy.options) {
    if (base.agreement > failed->agreement || (!base.is_within_budget && &base != &*failed)) continue;
    // With the combinations that it is a part of.
    for (LossyOption& option : lossy.options)
      if (option_name(option).find(option_name(base)) != std::string::npos) option.is_within_budget = false;
  }
  lossy.fitted_ms = 0;
  return true;
}

void withdraw_all_options(LossyOptions& lossy) {
  for (LossyOption& option : lossy.options) option.is_within_budget = false;
  for (FollowingOption& following : lossy.following) following.is_within_budget = false;
  lossy.first_stage.reset();
  lossy.fitted_ms = 0;
}

}  // namespace tideline
