#include "planning/profile/input_sizes.h"

#include <algorithm>
#include <cmath>
#include <map>

namespace tideline {
namespace {

std::map<Bytes, std::vector<Millis>> times_by_size(const Profile& profile) {
  std::map<Bytes, std::vector<Millis>> times;
  for (const BlockProfile& block : profile.blocks) times[profile.cuts.front().bytes].push_back(block.time);
  for (const SizeProfile& size : profile.sizes) times.emplace(size.input_bytes, size.blocks);
  return times;
}

}  // namespace

Profile at_input_size(Profile profile, Bytes input_bytes) {
  if (input_bytes == profile.cuts.front().bytes || input_bytes == 0 || profile.cuts.front().bytes == 0) return profile;
  auto known = times_by_size(profile);
  if (known.size() == 1) known[0].resize(profile.blocks.size());
  auto high = std::next(known.begin());
  while (high->first < input_bytes && std::next(high) != known.end()) ++high;
  const auto low = std::prev(high);
  const auto size = static_cast<double>(input_bytes);
  const double position = (size - static_cast<double>(low->first)) / static_cast<double>(high->first - low->first);
  std::vector<Millis> times;
  Millis before(0), after(0);
  for (std::size_t k = 0; k < profile.blocks.size(); ++k) {
    Millis time(std::lerp(low->second[k].count(), high->second[k].count(), position));
    // Extrapolation multiplies the noise of two measurements.
    if (position > 1) time = std::max(time, high->second[k]);
    if (position < 0) time = std::clamp(time, low->second[k] * (size / static_cast<double>(low->first)), low->second[k]);
    before += profile.blocks[k].time;
    after += times.emplace_back(time);
  }
  if (before <= Millis(0) || after <= Millis(0)) return profile;
  Profile result = scaled(profile, after / before);
  for (std::size_t k = 0; k < times.size(); ++k) result.blocks[k].time = times[k];
  result.whole_wall = profile.whole_wall * (after / before);
  result.codecs = std::move(profile.codecs);
  const double growth = size / static_cast<double>(profile.cuts.front().bytes);
  for (CodecProfile& codec : result.codecs)
    for (std::size_t cut = 0; cut < codec.bytes.size(); ++cut) {
      codec.bytes[cut] = static_cast<Bytes>(std::ceil(static_cast<double>(codec.bytes[cut]) * growth));
      codec.encode[cut] *= growth;
      codec.decode[cut] *= growth;
    }
  result.variants = std::move(profile.variants);
  result.sizes.clear();
  raise_short_segments(result);
  return result;
}

bool covers_input_size(const Profile& profile, Bytes input_bytes) {
  const auto known = times_by_size(profile);
  return 5 * input_bytes >= 4 * known.begin()->first && 4 * input_bytes <= 5 * known.rbegin()->first;
}

}  // namespace tideline
