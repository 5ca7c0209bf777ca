#include "net/wire/stream_messages.h"

#include <algorithm>
#include <cmath>

#include "net/wire/stored_coding.h"

namespace tideline::wire {

// Flags in one byte, the first in bit 0.
template <class Codec, class... Flags>
void visit_bits(Codec& codec, Flags&... flags) {
  unsigned bit = 0;
  std::uint8_t byte = 0;
  ((byte |= static_cast<std::uint8_t>(unsigned{flags} << bit++)), ...);
  codec.number(byte);
  codec.require(byte >> bit == 0, "has unknown flags");
  bit = 0;
  if constexpr (Codec::kReading) ((flags = (byte >> bit++ & 1U) != 0), ...);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, EndStream> message) {
  codec.hash(message.id);
  codec.flag(message.keeps_answers);
  visit_optional(codec, message.claim, visit_claim<Codec>);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, ReadStreams> message) {
  codec.number(message.patience_ms);
  codec.list(message.streams, limits::kNodeConnectionsMax, [](Codec& c, auto& wanted) {
    c.hash(wanted.id);
    c.number(wanted.run);
    c.number(wanted.done);
  });
  codec.flag(message.wants_sinks);
  codec.flag(message.wants_list);
  visit_optional(codec, message.claim, visit_claim<Codec>);
}

template <class Codec>
void visit_listed(Codec& codec, Ref<Codec, ListedStream> stream) {
  codec.hash(stream.id);
  codec.name(stream.task);
  codec.name(stream.camera);
  auto unread_s = static_cast<std::uint32_t>(stream.unread.count());
  codec.number(unread_s);
  if constexpr (Codec::kReading) stream.unread = std::chrono::seconds(unread_s);
  codec.number(stream.waiting);
  codec.flag(stream.is_paused);
  codec.flag(stream.is_on_fallback);
  codec.number(stream.description_bytes);
}

template <class Codec>
void visit_load(Codec& codec, Ref<Codec, camera::CameraLoad> load) {
  constexpr double kMillion = 1e6;
  auto width = static_cast<std::uint16_t>(load.format.width), height = static_cast<std::uint16_t>(load.format.height);
  auto jpeg_bytes = static_cast<std::uint32_t>(load.format.jpeg_bytes);
  auto cores = static_cast<std::uint32_t>(std::lround(kMillion * std::min(load.cores, camera::kDecoderCoresMax)));
  codec.number(width);
  codec.number(height);
  codec.flag(load.format.is_scaled);
  codec.number(jpeg_bytes);
  codec.number(cores);
  codec.require(std::max(width, height) <= limits::kImageSideMax && std::uint64_t{width} * height <= limits::kImagePixelsMax &&
                    (width == 0) == (height == 0) && jpeg_bytes <= limits::kImageFileBytesMax &&
                    cores <= kMillion * camera::kDecoderCoresMax,
                "has an impossible camera");
  if constexpr (Codec::kReading) {
    load.format.width = width;
    load.format.height = height;
    load.format.jpeg_bytes = jpeg_bytes;
    load.cores = cores / kMillion;
  }
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, StreamNews> message) {
  int previous = -1;
  codec.list(message.streams, limits::kNodeConnectionsMax, [&previous](Codec& c, auto& stream) {
    c.number(stream.index);
    c.require(stream.index < limits::kNodeConnectionsMax && stream.index > previous, "has streams out of order");
    previous = stream.index;
    visit_bits(c, stream.exists, stream.is_up, stream.has_ended, stream.lacks_plan, stream.is_on_fallback, stream.lacks_fallback);
    c.number(stream.run);
    c.number(stream.pictures);
    c.number(stream.damaged);
    c.number(stream.waiting);
    c.number(stream.lost);
    c.message(stream.trouble, limits::kWireMessageBytesMax);
    c.list(stream.answers, limits::kAnswersKeptPerSession, [](Codec& each, auto& answer) {
      visit_answer<Codec>(each, answer, true, true);
      visit_answer_trailer<Codec>(each, answer);
    });
    visit_load<Codec>(c, stream.load);
    c.blob(stream.counts);
  });
  codec.list(message.sinks, limits::kAnswerSinksMax, [](Codec& c, auto& sink) {
    c.name(sink.name);
    c.name(sink.kind);
    c.number(sink.delivered);
    c.number(sink.queued);
    c.number(sink.lost);
    c.message(sink.error, StreamNews::Sink::kErrorBytesMax);
    c.message(sink.last_error, StreamNews::Sink::kErrorBytesMax);
  });
  codec.list(message.listed, limits::kNodeConnectionsMax, visit_listed<Codec>);
  visit_optional(codec, message.refused, [](Codec& c, auto& held) {
    c.number(held.term);
    c.flag(held.is_holder_newer);
  });
}

std::uint64_t payload_bytes_of(const StreamAnswer& answer) { return sum_of_bytes(answer.tensors) + answer.picture_bytes; }

template <>
bool fits_payload(const EndStream&, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}
template <>
bool fits_payload(const ReadStreams&, std::uint64_t payload_bytes) {
  return payload_bytes == 0;
}
template <>
bool fits_payload(const StreamNews& message, std::uint64_t payload_bytes) {
  // The sum cannot wrap: a meta has room for some thousand tensors.
  std::uint64_t sum = 0;
  for (const StreamNews::Stream& stream : message.streams)
    for (const StreamAnswer& answer : stream.answers) sum += payload_bytes_of(answer);
  for (const ListedStream& stream : message.listed) sum += stream.description_bytes;
  return payload_bytes <= limits::kPingPayloadBytesMax && payload_bytes == sum;
}

TIDELINE_WIRE_CODING(EndStream);
TIDELINE_WIRE_CODING(ReadStreams);
TIDELINE_WIRE_CODING(StreamNews);

}  // namespace tideline::wire
