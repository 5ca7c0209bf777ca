#include "planning/choose/inherited_profile.h"

#include <algorithm>
#include <limits>
#include <span>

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

std::optional<Profile> without_steps(Profile profile, const Chain& chain) {
  if (profile.model_sha256 != chain.model_sha256 || profile.noise_cut > 0 || !profile.exits.empty() ||
      std::ranges::any_of(chain.blocks, &Block::is_step))
    return std::nullopt;
  const auto ops = std::ranges::search(profile.blocks, chain.blocks, {}, &BlockProfile::name, &Block::name);
  if (ops.empty() || ops.size() == profile.blocks.size()) return std::nullopt;
  const auto first = static_cast<std::uint32_t>(ops.begin() - profile.blocks.begin());
  const auto cuts = std::span(profile.cuts).subspan(first, chain.cuts.size());
  if (!std::ranges::equal(cuts, chain.cuts, {}, &CutProfile::bytes, &Cut::bytes)) return std::nullopt;
  cuts.front().start = cuts.front().end = cuts.back().start = cuts.back().end = Millis(0);
  profile.blocks = std::vector(ops.begin(), ops.end());
  profile.cuts = std::vector(cuts.begin(), cuts.end());
  const Millis whole = segment_time(profile, 0, chain.block_count() - 1);
  if (profile.whole > Millis(0)) profile.whole_wall *= whole / profile.whole;
  profile.whole = whole;
  profile.structure_sha256 = chain.structure_sha256;
  profile.accuracy = 1;
  profile.codecs.clear();
  profile.sizes.clear();
  profile.variants.clear();
  return profile;
}

bool confirms_profile(const Profile& brief, const Profile& inherited) {
  // A short profile has a few runs with cold caches.
  constexpr double kRatioMax = 1.3;
  constexpr Millis kNoise{0.5};
  return std::max(brief.whole, inherited.whole) <= std::min(brief.whole, inherited.whole) * kRatioMax + kNoise;
}

}  // namespace tideline
