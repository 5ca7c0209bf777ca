// The translation between reasons and text. Between processes an error is only a code and a message, so a fixed phrase in the
// message carries its reason. Released programs write and read the same phrases. No other code may search an error's text.
// The functions are pure.
#pragma once

#include <cstddef>
#include <optional>
#include <span>
#include <string>
#include <string_view>

#include "core/base/error_reason.h"

namespace tideline {

// The message to send to another process. If it lacks the phrase of the error's reason, that phrase is put in front.
std::string message_to_send(const Error& error);

// The error that another process has sent, with the reason that its phrase stands for. It has a node only if the message
// blames one behind the sender.
Error received_error(ErrorCode code, std::string message);

// The refusal of a node that is shutting down.
Error draining_error();

// The refusal of a video frame that cannot be decoded without an earlier one.
Error video_gap(std::string_view cause);

// "node 'NAME' is too old DETAIL".
Error node_too_old(std::string_view node, std::string_view detail, ErrorCode code = ErrorCode::kUnsupported);

// The index of the node that the error calls too old, if it is one of `nodes`.
std::optional<std::size_t> too_old_among(const Error& error, std::span<const std::string> nodes);

}  // namespace tideline
