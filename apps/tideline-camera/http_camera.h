// Cameras with an http or https address.
#pragma once

#include "session.h"

namespace tideline::camera {

// Reads snapshots or Motion JPEG until the attempt ends. Other video is left to FFmpeg (stream.h).
End read_http(Session& session);

}  // namespace tideline::camera
