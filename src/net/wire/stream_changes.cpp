#include "net/wire/stream_changes.h"

#include <algorithm>
#include <utility>

#include "net/wire/stream_cursor.h"

namespace tideline::wire {
namespace {

bool only_acknowledges(const ReadStreams& request, std::size_t index) { return is_cursor(request, index + 1); }

// Of the figures that change with every frame, only the first value matters at once.
StreamNews::Stream without_drift(StreamNews::Stream stream) {
  stream.pictures = std::min<std::uint64_t>(stream.pictures, 1);
  stream.load.cores = stream.load.cores > 0 ? 1 : 0;
  stream.load.format.jpeg_bytes = std::min<Bytes>(stream.load.format.jpeg_bytes, 1);
  return stream;
}

}  // namespace

ReportedStreams::ReportedStreams(const ReadStreams& request, const StreamNews& news) : sinks_(news.sinks) {
  for (const StreamNews::Stream& stream : news.streams) (streams_[request.streams[stream.index].id] = stream).answers.clear();
}

std::optional<StreamNews::Stream> ReportedStreams::implied(const ReadStreams& request, std::size_t index) const {
  const auto found = streams_.find(request.streams[index].id);
  if (found == streams_.end() && !only_acknowledges(request, index)) return std::nullopt;
  StreamNews::Stream stream = found == streams_.end() ? StreamNews::Stream() : found->second;
  stream.index = static_cast<std::uint16_t>(index);
  return stream;
}

bool ReportedStreams::differs_notably(const ReadStreams& request, const StreamNews& news) const {
  return news.sinks != sinks_ || std::ranges::any_of(news.streams, [&](const StreamNews::Stream& stream) {
           if (only_acknowledges(request, stream.index)) return false;
           const auto before = implied(request, stream.index);
           return !before || !stream.answers.empty() || without_drift(*before) != without_drift(stream);
         });
}

void ReportedStreams::omit_unchanged(const ReadStreams& request, StreamNews& news) const {
  std::erase_if(news.streams, [&](const StreamNews::Stream& stream) {
    return only_acknowledges(request, stream.index) || implied(request, stream.index) == stream;
  });
}

Status ReportedStreams::restore_unchanged(const ReadStreams& request, StreamNews& news) const {
  std::vector<StreamNews::Stream> all;
  auto next = news.streams.begin();
  for (std::size_t index = 0; index < request.streams.size(); ++index) {
    auto stream = next != news.streams.end() && next->index == index ? std::move(*next++) : implied(request, index);
    if (!stream) return Error{ErrorCode::kCorrupt, "a node omits a stream that it has never reported"};
    all.push_back(std::move(*stream));
  }
  if (next != news.streams.end()) return Error{ErrorCode::kCorrupt, "a node reports a stream that was not requested"};
  news.streams = std::move(all);
  return {};
}

}  // namespace tideline::wire
