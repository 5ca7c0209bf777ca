#include "slowdown_profiles.h"

#include <utility>

#include "core/base/limits.h"
#include "core/platform/files.h"
#include "planning/profile/profile.h"

namespace tideline::app {
namespace {

// A model's input and result may vary in size, so only inner cuts are compared.
bool is_segment_of(const Profile& profile, const SegmentRun& run) {
  const std::size_t end = std::size_t{run.last_block} + 1;
  if (run.first_block >= end || end > profile.blocks.size()) return false;
  return (run.first_block == 0 || run.input_bytes == profile.cuts[run.first_block].bytes) &&
         (end == profile.blocks.size() || run.output_bytes == profile.cuts[end].bytes);
}

std::optional<Nanos> time_in(const std::vector<Profile>& profiles, const SegmentRun& run) {
  std::vector<const Profile*> matches;
  for (const Profile& profile : profiles)
    if (is_segment_of(profile, run)) matches.push_back(&profile);
  // The head of one model can have as many blocks as the whole of another.
  if (matches.size() > 1)
    std::erase_if(matches, [&](const Profile* profile) { return run.output_bytes != profile->cuts[run.last_block + 1].bytes; });
  if (matches.size() != 1) return std::nullopt;
  return std::chrono::duration_cast<Nanos>(segment_time(*matches.front(), run.first_block, run.last_block));
}

}  // namespace

Result<SegmentTimes> read_slowdown_profiles(const std::vector<std::string>& files) {
  if (files.empty()) return SegmentTimes();
  std::vector<Profile> profiles;
  for (const std::string& file : files) {
    TIDELINE_TRY(const std::string text, read_file(file, limits::kConfigFileBytesMax));
    TIDELINE_TRY(Profile profile, parse_profile(text, file));
    profiles.push_back(std::move(profile));
  }
  return SegmentTimes([profiles = std::move(profiles)](const SegmentRun& run) { return time_in(profiles, run); });
}

}  // namespace tideline::app
