// The headers and the body of a webhook's request, in each `format` (docs/formats/events.md). Pure; thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "runtime/sinks/event.h"

namespace tideline::answers {

struct PostContent {
  std::vector<std::string> headers;  // "Name: value"
  std::string body;
};

// The event's line, with `jpeg` in base64 under the key "snapshot". An empty `jpeg` adds nothing.
PostContent json_content(const Event& event, std::string_view jpeg);
// A message for an ntfy server, with `jpeg` as its attachment unless that is empty.
// One that is old at `now_ms` gets its date. Digests and ends are silent, and so is one that `has_rung` before.
PostContent ntfy_content(const Event& event, std::string_view jpeg, std::int64_t now_ms, bool has_rung = false);

// One JSON body that Slack, Discord, Telegram and Pushover all take. Names in it mention nobody and are no markup.
PostContent chat_content(const Event& event, std::int64_t now_ms, bool has_rung = false);
// "door: person entered drive at 23:41", in local time. It is made from the line, because a spooled event has nothing else.
std::string event_sentence(const Event& event);
// What the notification says of which camera or sensor, without times, counts and readings. Empty unless it is old at `now_ms`.
std::string subject_if_old(const Event& event, std::int64_t now_ms);

}  // namespace tideline::answers
