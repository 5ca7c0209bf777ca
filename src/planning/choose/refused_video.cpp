#include "planning/choose/refused_video.h"

#include <vector>

#include "planning/choose/fallback_video.h"

namespace tideline {

bool RefusedVideo::rules_out(std::string_view codec) const {
  return kind_ == Kind::kAll ? names_scaled_video(codec) : kind_ == Kind::kQuantised && names_quantised_video(codec);
}

bool RefusedVideo::learn(const Error& failure, std::string_view codec) {
  if (failure.code != ErrorCode::kUnsupported || !names_scaled_video(codec) || rules_out(codec)) return false;
  kind_ = names_quantised_video(codec) ? Kind::kQuantised : Kind::kAll;
  return true;
}

void RefusedVideo::remove_from(LossyOptions& lossy) const {
  std::erase_if(lossy.options, [&](const LossyOption& option) { return rules_out(option.codec); });
}

}  // namespace tideline
