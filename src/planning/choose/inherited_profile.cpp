#include "planning/choose/inherited_profile.h"

#include <algorithm>
#include <limits>

#include "core/codec/codec.h"

namespace tideline {
namespace {

void forget_codec_errors(std::vector<CodecProfile>& codecs) {
  for (CodecProfile& codec : codecs) {
    if (const auto known = find_codec(codec.name); known && !known->is_lossy()) continue;
    for (std::vector<double>* errors : {&codec.max_abs_error, &codec.max_rel_error, &codec.rms_rel_error})
      std::ranges::fill(*errors, std::numeric_limits<double>::infinity());
    std::ranges::fill(codec.top1_agreement, 0);
  }
}

}  // namespace

bool has_same_structure(const Profile& profile, const Chain& chain) {
  return profile.structure_sha256 != Sha256{} && profile.structure_sha256 == chain.structure_sha256 &&
         profile.cuts.size() == chain.cuts.size();
}

void inherit_profile(const LoadedModel& loaded, Profile& profile) {
  const Chain& chain = loaded.chain;
  if (profile.model_sha256 != chain.model_sha256) {
    profile.accuracy = loaded.accuracy.value_or(1);
    forget_codec_errors(profile.codecs);
    for (ExitProfile& exit : profile.exits) forget_codec_errors(exit.codecs);
  }
  profile.model_sha256 = chain.model_sha256;
  profile.chain_sha256 = chain.sha256;
  for (std::size_t k = 0; k < chain.blocks.size(); ++k) profile.blocks[k].name = chain.blocks[k].name;
  for (ExitProfile& measured : profile.exits) {
    const auto inherit = [&](const Chain& own, double accuracy) {
      if (!own.exit || own.exit->output != measured.output || own.structure_sha256 != measured.structure_sha256) return;
      measured.chain_sha256 = own.sha256;
      measured.accuracy = accuracy;
    };
    for (const LoadedGate& gate : loaded.exit_gates) inherit(gate.chain, 1);
    for (const LoadedExit& exit : loaded.exits) inherit(exit.chain, exit.accuracy);
  }
}

bool confirms_profile(const Profile& brief, const Profile& inherited) {
  // A short profile has a few runs with cold caches.
  constexpr double kRatioMax = 1.3;
  constexpr Millis kNoise{0.5};
  return std::max(brief.whole, inherited.whole) <= std::min(brief.whole, inherited.whole) * kRatioMax + kNoise;
}

}  // namespace tideline
