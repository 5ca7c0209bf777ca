#include "core/base/error_phrases.h"

#include <algorithm>
#include <array>
#include <utility>

#include <fmt/format.h>

#include "core/base/newer_model.h"

namespace tideline {
namespace {

struct ReasonPhrase {
  ErrorReason reason;
  std::optional<ErrorCode> code;  // Without a code, the row applies to all.
  std::string_view phrase;
  std::string_view second_phrase = {};  // The message must contain this one too.
};

constexpr std::string_view kDrainingPhrase = "[node] this node is shutting down";
constexpr std::string_view kVideoGapPhrase = "the sender continues with a key frame";
constexpr std::string_view kTooOldPhrase = " is too old";

// The phrases are part of the protocol and never change. The first row that matches a message gives its reason.
constexpr auto kReasonPhrases = std::to_array<ReasonPhrase>({
    {ErrorReason::kDraining, ErrorCode::kOverloaded, kDrainingPhrase},
    {ErrorReason::kVideoGap, ErrorCode::kOverloaded, kVideoGapPhrase},
    {ErrorReason::kLostTiles, {}, "a tile to merge is no longer stored"},
    {ErrorReason::kMemoryLimit, {}, "more memory than is available"},
    {ErrorReason::kMemoryLimit, {}, "cannot be measured within"},
    {ErrorReason::kConnectionQuota, ErrorCode::kOverloaded, "--identity-connections"},
    {ErrorReason::kNextNotAllowed, {}, "--allow-next"},
    {ErrorReason::kFilterRefused, ErrorCode::kUnsupported, "filter model"},
    {ErrorReason::kLostOnNode, ErrorCode::kNotFound, "[node]"},
    {ErrorReason::kDroppedFrame, ErrorCode::kCancelled, "could not be on time, and was dropped"},
    {ErrorReason::kShed, ErrorCode::kDeadlineExceeded, "would not finish before its timeout"},
    {ErrorReason::kShed, ErrorCode::kDeadlineExceeded, "the deadline passed while the request waited"},
    {ErrorReason::kShareRefused, ErrorCode::kOverloaded, "[node] cannot reserve "},
    {ErrorReason::kUploadsBusy, ErrorCode::kOverloaded, "[store] ", "concurrent uploads"},
    {ErrorReason::kStoreFull, ErrorCode::kOverloaded, "[store] "},

    {ErrorReason::kUnknownJpegCodec, ErrorCode::kUnsupported, "scheme 7"},
    {ErrorReason::kUnknownRangeCoder, ErrorCode::kUnsupported, "packing 3"},
    {ErrorReason::kUnknownSegmentSetting, {}, "[segment]", "unknown key"},
    {ErrorReason::kUnknownSegmentSetting, {}, "[segment]", "output steps:"},
    // No segment lacks that key, unless its input has a fixed height instead.
    {ErrorReason::kUnknownInputHeight, {}, "input section: size.shortest: this key is required"},
    {ErrorReason::kUnknownNoise, {}, "tideline.noise:ClipAndAddNoise", "not a registered"},
    {ErrorReason::kUnknownStringType, {}, "is not a type with elements of a fixed size"},
    {ErrorReason::kUnknownTensorSize, {}, "has a tensor whose size is not what its type and shape say"},
    {ErrorReason::kUnknownOutputSetting, ErrorCode::kInvalidArgument, "output steps:"},
    {ErrorReason::kUnknownOutputSetting, ErrorCode::kInvalidArgument, "[output] ", " read from "},
    // A coordinator before 0.3.0 lists the commands that it knows.
    {ErrorReason::kUnknownReload, {}, "down, found 'reload'"},
    {ErrorReason::kUnknownReload, {}, "the request: top level: unknown key 'stage'"},
    // The keys that 1.2.0 lacks.
    {ErrorReason::kUnknownReload, {}, "the request: top level: unknown key 'sensor'"},
    {ErrorReason::kUnknownReload, {}, ": events[", "]: unknown key 'tasks'"},
    {ErrorReason::kUnknownReload, {}, ": events[", "]: unknown key 'except_tasks'"},
    {ErrorReason::kUnknownReload, {}, ": tasks[", "]: unknown key 'classes'"},

    {ErrorReason::kNodeTooOld, {}, kTooOldPhrase},
});

bool has_phrases(std::string_view message, const ReasonPhrase& row) {
  return message.find(row.phrase) != std::string_view::npos && message.find(row.second_phrase) != std::string_view::npos;
}

// How a node names another that has failed it. An engine's "node 'Conv_3'" is none of these.
constexpr auto kQuotedNodePhrases = std::to_array<std::string_view>(
    {"[peer] ", "[node] ", "[client] ", "next ", "expected ", "certificate of ", "cannot reach ", "cannot use ", "upload to "});

// The last node that the message blames. Those that relay an error put their names in front, and advice may name others.
std::string blamed_node(std::string_view message) {
  constexpr std::string_view kNode = "node ";
  message = message.substr(0, message.find(kTooOldPhrase));
  std::string_view blamed;
  for (std::size_t at = message.find(kNode); at != std::string_view::npos; at = message.find(kNode, at + 1)) {
    const std::string_view before = message.substr(0, at), rest = message.substr(at + kNode.size());
    const std::string_view word = rest.substr(0, rest.find_first_of(": ")), after = rest.substr(word.size());
    if (rest.starts_with('\'')) {
      if (std::ranges::any_of(kQuotedNodePhrases, [&](std::string_view phrase) { return before.ends_with(phrase); }))
        blamed = rest.substr(1, rest.find('\'', 1) - 1);
    } else if ((before.empty() || before.ends_with(": ")) && (after.starts_with(':') || after.starts_with(" refused"))) {
      blamed = word;
    }
  }
  return std::string(blamed);
}

std::optional<std::size_t> last_named(std::string_view message, std::span<const std::string> nodes, std::size_t end) {
  std::optional<std::size_t> found;
  std::size_t latest = 0;
  for (std::size_t node = 0; node < nodes.size(); ++node) {
    for (const std::string& mention :
         {"node '" + nodes[node] + "'", "node " + nodes[node] + ":", "node " + nodes[node] + " refused"}) {
      const std::size_t at = message.rfind(mention, end);
      if (at == std::string::npos || at < latest) continue;
      latest = at;
      found = node;
    }
  }
  return found;
}

}  // namespace

std::string message_to_send(const Error& error) {
  const ReasonPhrase* missing = nullptr;
  for (const ReasonPhrase& row : kReasonPhrases) {
    if (row.reason != error.reason) continue;
    if (has_phrases(error.message, row)) return error.message;
    if (missing == nullptr) missing = &row;
  }
  if (missing == nullptr) return error.message;
  // The phrase comes first, because the wire cuts off the end of a long message.
  const std::string_view separator = missing->second_phrase.empty() ? "" : " ";
  return fmt::format("{}{}{}: {}", missing->phrase, separator, missing->second_phrase, error.message);
}

Error received_error(ErrorCode code, std::string message) {
  if (auto explained = explain_newer_model(message)) message = std::move(*explained);
  const auto row = std::ranges::find_if(
      kReasonPhrases, [&](const ReasonPhrase& each) { return each.code.value_or(code) == code && has_phrases(message, each); });
  std::string node = blamed_node(message);
  return {code, std::move(message), row == kReasonPhrases.end() ? ErrorReason::kNone : row->reason, std::move(node)};
}

Error draining_error() { return {ErrorCode::kOverloaded, std::string(kDrainingPhrase), ErrorReason::kDraining}; }

Error video_gap(std::string_view cause) {
  return {ErrorCode::kOverloaded, fmt::format("{}: {}", cause, kVideoGapPhrase), ErrorReason::kVideoGap};
}

Error node_too_old(std::string_view node, std::string_view detail, ErrorCode code) {
  return {code, fmt::format("[peer] node '{}'{} {}", node, kTooOldPhrase, detail), ErrorReason::kNodeTooOld, std::string(node)};
}

std::optional<std::size_t> too_old_among(const Error& error, std::span<const std::string> nodes) {
  const std::size_t end = error.message.find(kTooOldPhrase);
  // The phrase alone is enough, because the errors of several nodes may have been joined into one message.
  if (error.reason != ErrorReason::kNodeTooOld && end == std::string::npos) return std::nullopt;
  // Each node that relays the refusal may add its name, so the refusing node is the last one before the phrase.
  return last_named(error.message, nodes, end);
}

}  // namespace tideline
