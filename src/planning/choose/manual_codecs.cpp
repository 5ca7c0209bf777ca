#include "planning/choose/manual_codecs.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/codec/codec.h"
#include "core/codec/video.h"
#include "planning/plan/image_cuts.h"
#include "planning/plan/tiling.h"

namespace tideline {

Status put_codecs(const std::vector<std::string>& names, Plan& plan) {
  if (names.empty()) return {};
  for (const std::string& name : names)
    if (const auto known = names_scaled_video(name) ? find_hop_codec(name) : find_codec(name); !known)
      return Error{ErrorCode::kInvalidArgument, "--codec: " + known.error().message};
  if (plan.tiling) {
    plan.codecs = names;
    const std::string conflict = codec_conflict(*plan.tiling, names);
    return conflict.empty() ? Status() : Error{ErrorCode::kInvalidArgument, "--codec: " + conflict};
  }
  const std::size_t moves = plan.route.size() - 1;
  const std::size_t up = plan.segments.back().at;
  plan.codecs.assign(moves, "raw");
  // The tolerance belonged to the old codecs.
  plan.tolerance.reset();
  if (moves == 0) return {};
  if (names.size() == 1) {
    std::fill_n(plan.codecs.begin(), up, names.front());
  } else if (names.size() == up || names.size() == moves) {
    std::copy(names.begin(), names.end(), plan.codecs.begin());
  } else {
    return Error{ErrorCode::kInvalidArgument, fmt::format("--codec: {} codecs given, but the plan has {} hops up to its last "
                                                          "block and {} in total; give one codec for all, or one per hop",
                                                          names.size(), up, moves)};
  }
  return {};
}

Status put_codecs(const std::vector<std::string>& names, const Profile& profile, Plan& plan) {
  // The JPEG codec stands for "resize, then JPEG": a plan that would send the camera's file resizes first.
  if (!names.empty() && is_image_codec(names.front()) && profile.blocks.front().name == to_string(InputStep::kDecode))
    resize_on_source(plan);
  return put_codecs(names, plan);
}

}  // namespace tideline
