// READ_STREAMS that waits for long and reports only changes: docs/internals/protocol.md#quiet-polls.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <vector>

#include "net/wire/stream_messages.h"

namespace tideline::wire {

// Below the two minutes after which some NAT routers forget an idle connection.
inline constexpr std::chrono::milliseconds kQuietPollMax{60'000};
// The state of a stream is at most this old; results come at once.
inline constexpr std::chrono::milliseconds kStreamStatePeriod{2'000};

inline bool is_quiet_poll(const ReadStreams& request) { return request.claim && !request.wants_list && !request.streams.empty(); }

// What the replies on one connection have said of the streams in its last quiet poll. Both ends keep one. Not thread-safe.
class ReportedStreams {
 public:
  ReportedStreams() = default;
  // REQUIRES, here and in the next two: `news` has an entry for each one of `request`.
  ReportedStreams(const ReadStreams& request, const StreamNews& news);

  // Whether `news` is worth a reply before the poll's time is up. A camera's frame count and measured load are not.
  bool differs_notably(const ReadStreams& request, const StreamNews& news) const;
  void omit_unchanged(const ReadStreams& request, StreamNews& news) const;
  // The inverse. kCorrupt if `news` lacks a stream that was never reported, or has one that was not requested.
  Status restore_unchanged(const ReadStreams& request, StreamNews& news) const;

 private:
  // What an omitted entry stands for; nothing if it cannot be omitted.
  std::optional<StreamNews::Stream> implied(const ReadStreams& request, std::size_t index) const;

  std::map<Sha256, StreamNews::Stream> streams_;  // without results
  std::vector<StreamNews::Sink> sinks_;
};

}  // namespace tideline::wire
