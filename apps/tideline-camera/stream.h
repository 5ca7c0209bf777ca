// Video that FFmpeg reads: RTSP, a container over HTTP, a V4L2 device, a file.
#pragma once

#include "demuxer.h"
#include "session.h"

namespace tideline::camera {

// Until the attempt ends. `first`: what an RTSP camera is asked for first.
End read_stream(Session& session, RtspTransport first);

}  // namespace tideline::camera
