#include "planning/choose/refused_video.h"

#include <vector>

#include "core/codec/video.h"
#include "planning/choose/lossy_options.h"

namespace tideline {

bool RefusedVideo::learn(const Error& failure, std::string_view codec) {
  if (is_refused_ || failure.code != ErrorCode::kUnsupported || (!names_scaled_video(codec) && codec != name_of(kVideo)))
    return false;
  is_refused_ = true;
  return true;
}

void RefusedVideo::remove_from(LossyOptions& lossy) const {
  if (is_refused_) std::erase_if(lossy.options, [](const LossyOption& option) { return names_scaled_video(option.codec); });
}

}  // namespace tideline
