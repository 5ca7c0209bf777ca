// The headers and the body of a webhook's request, in each `format` (docs/formats/events.md). Pure; thread-safe.
#pragma once

#include <span>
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
// One that is late at `now_ms` gets its date. Digests and ends are silent.
PostContent ntfy_content(const Event& event, std::string_view jpeg, std::int64_t now_ms);

// One JSON body that Slack, Discord, Telegram and Pushover all take. Names in it mention nobody and are no markup.
PostContent chat_content(const Event& event, std::int64_t now_ms);
// "door: person entered drive at 23:41", in local time. It is made from the line, because a spooled event has nothing else.
std::string event_sentence(const Event& event);
// Whether the notification is late at `now_ms`, and one of `later` says the same of the same camera or sensor.
bool is_superseded(const Event& event, std::span<const Event* const> later, std::int64_t now_ms);

}  // namespace tideline::answers
