#include "planning/profile/core_speeds.h"

#include <algorithm>
#include <utility>

#include "planning/profile/network_blocks.h"

namespace tideline {
namespace {

// A few cores can scale perfectly where more would not.
constexpr double kSerialShareMin = 0.1;

}  // namespace

CoreSpeeds on_cores(const CoreSpeeds& measured, int cores) {
  CoreSpeeds speeds = measured;
  speeds.cores = cores;
  if (cores == measured.cores || measured.cores == 1) return speeds;
  const double ideal = 1.0 / measured.cores;
  const double serial = std::clamp((measured.lone - ideal) / (1 - ideal), cores > measured.cores ? kSerialShareMin : 0, 1.0);
  speeds.lone *= (serial + (1 - serial) / cores) / (serial + (1 - serial) * ideal);
  if (cores < measured.cores) speeds.busy = 1 + (measured.busy - 1) * (cores - 1) / (measured.cores - 1);
  return speeds;
}

CoreSpeeds updated(const CoreSpeeds& stored, const CoreSpeeds& fresh) {
  if (!fresh.is_provisional || stored.cores != fresh.cores) return fresh;
  return {stored.cores, std::min(stored.lone, fresh.lone), std::min(stored.busy, fresh.busy), stored.is_provisional};
}

Profile under_full_load(Profile profile) {
  std::vector<Profile> variants = std::exchange(profile.variants, {});
  if (profile.speeds) {
    const double busy = std::exchange(profile.speeds->busy, 1);
    profile.speeds->lone /= busy;
    profile = scaled(std::move(profile), busy);
  }
  for (Profile& variant : variants) profile.variants.push_back(under_full_load(std::move(variant)));
  return profile;
}

Profile for_lone_request(Profile profile) {
  for (Profile& variant : profile.variants) variant = for_lone_request(std::move(variant));
  const std::optional<CoreSpeeds> speeds = std::exchange(profile.speeds, std::nullopt);
  if (!speeds) return profile;
  // A node leaves out threads that do not help. Input and output steps always have one.
  const double factor = std::min(speeds->lone, speeds->busy);
  const BlockSpan model = model_blocks(profile);
  for (std::uint32_t k = model.first; k <= model.last; ++k) {
    profile.blocks[k].time *= factor;
    profile.cuts[k].start *= factor;
    profile.cuts[k + 1].end *= factor;
    for (SizeProfile& size : profile.sizes)
      if (k < size.blocks.size()) size.blocks[k] *= factor;
  }
  raise_short_segments(profile);
  profile.crowding = speeds->busy / factor;
  return profile;
}

}  // namespace tideline
