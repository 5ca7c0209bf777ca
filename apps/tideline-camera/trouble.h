// Errors of FFmpeg, libcurl and cameras as sentences for the operator, without the address.
#pragma once

#include <string>

#include "core/base/result.h"
#include "core/http_client/client.h"
#include "rtsp_replies.h"
#include "session.h"

namespace tideline::camera {

// Of an FFmpeg error. `reply`: the camera's last, if the error came while an RTSP stream was opened.
End end_of(const Session& session, int error, const RtspReply& reply = {});
// Of a request that failed, or whose status is not 2xx.
End end_of(const Session& session, const http_client::Client& request);

std::string unusable_picture(const Error& error);

}  // namespace tideline::camera
