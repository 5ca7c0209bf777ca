// Listing a node's streams. Between peers without kCapTerms the list travels in the entries of READ_STREAMS and STREAM_NEWS. A
// node without kCapStreamSinks answers that the stream does not exist, which reads as an empty list. docs/internals/protocol.md,
// section Streams.
#pragma once

#include <chrono>
#include <cstdint>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "net/wire/stream_messages.h"

namespace tideline::wire {

inline ReadStreams list_request(bool knows_terms) {
  if (knows_terms) return {.patience_ms = 0, .streams = {}, .wants_list = true};
  return {.patience_ms = 0, .streams = {{Sha256{}}}};
}

inline void add_listed(StreamNews& news, const ListedStream& stream) {
  StreamNews::Stream entry;
  entry.index = static_cast<std::uint16_t>(news.streams.size());
  entry.waiting = stream.waiting;
  entry.trouble = stream.id.hex() + " " + std::to_string(stream.unread.count()) + " " + stream.task;
  news.streams.push_back(std::move(entry));
}

// Skips entries that describe no stream.
inline std::vector<ListedStream> listed_streams(const StreamNews& news) {
  std::vector<ListedStream> streams = news.listed;
  for (const StreamNews::Stream& entry : news.streams) {
    std::istringstream text(entry.trouble);
    std::string hex, task;
    std::int64_t unread = 0;
    if (!(text >> hex >> unread >> std::ws) || !std::getline(text, task)) continue;
    if (const auto id = parse_sha256(hex)) streams.push_back({*id, std::move(task), std::chrono::seconds(unread), entry.waiting});
  }
  return streams;
}

}  // namespace tideline::wire
