// CameraMoment: what stands for a picture where the node that computes on it has the camera itself: the camera's name, and the
// moment that is asked for. Pure; thread-safe.
//
//   "TLMOMENT door 500 00000000000000f7"     name, the picture's age in ms at most, number
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline::camera {

struct CameraMoment {
  std::string camera;                   // as the node's operator calls it
  std::chrono::milliseconds age_max{};  // 0: only what this moment has shown somebody already
  std::uint64_t number = 0;             // asked for again, a moment has the same picture
  bool operator==(const CameraMoment&) const = default;
};

// By the first bytes alone.
bool is_camera_moment(std::string_view bytes);
// REQUIRES: is_name(moment.camera), and an age from 0 to limits::kPictureAgeMax.
std::string write_camera_moment(const CameraMoment& moment);
// kCorrupt for what write_camera_moment() does not write.
Result<CameraMoment> parse_camera_moment(std::string_view bytes);

}  // namespace tideline::camera
