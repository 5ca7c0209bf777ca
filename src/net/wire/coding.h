// How a message becomes bytes and is read again: the bodies of what messages.h declares, for the files that define messages. Each
// message has a visit() that both writes and reads it.
#pragma once

#include <bit>
#include <optional>
#include <type_traits>

#include "net/wire/codec.h"
#include "net/wire/messages.h"

namespace tideline::wire {

// What visit() gets: a message to fill when reading, a constant one when writing.
template <class Codec, class Message>
using Ref = std::conditional_t<Codec::kReading, Message&, const Message&>;

// A flag, and then the value if there is one.
template <class Codec, class Optional, class Visit>
void visit_optional(Codec& codec, Optional& field, Visit visit_value) {
  bool is_there = field.has_value();
  codec.flag(is_there);
  if (!is_there) return;
  if constexpr (Codec::kReading) field.emplace();
  visit_value(codec, *field);
}

template <class Codec>
void visit_real(Codec& codec, Ref<Codec, double> value) {
  auto bits = std::bit_cast<std::uint64_t>(value);
  codec.number(bits);
  if constexpr (Codec::kReading) value = std::bit_cast<double>(bits);
}

// Cannot wrap: each is at most kFramePayloadBytesMax, and there are at most kFrameTensorsMax.
inline std::uint64_t sum_of_bytes(const std::vector<WireTensor>& tensors) {
  std::uint64_t sum = 0;
  for (const WireTensor& tensor : tensors) sum += tensor.bytes;
  return sum;
}
static_assert(limits::kFramePayloadBytesMax <= (~std::uint64_t{0}) / limits::kFrameTensorsMax);

template <class Message>
Status encode(const Message& message, std::vector<std::byte>& meta) {
  const std::size_t before = meta.size();
  Writer writer(meta);
  visit(writer, message);
  writer.require(meta.size() - before <= limits::kFrameMetaBytesMax, "has a meta of more than 64 KiB");
  return writer.status();
}

template <class Message>
Result<Message> decode(std::span<const std::byte> meta, std::uint64_t payload_bytes) {
  Reader reader(meta);
  Message message;
  visit(reader, message);
  TIDELINE_CHECK_OK(reader.status());
  if (!fits_payload(message, payload_bytes)) {
    return Error{ErrorCode::kCorrupt,
                 std::string(to_string(Message::kType)) + " has a payload of another size than it announces"};
  }
  return message;
}

// For a message that specialises fits_payload().
#define TIDELINE_WIRE_CODING(Message)                              \
  template Status encode(const Message&, std::vector<std::byte>&); \
  template Result<Message> decode(std::span<const std::byte>, std::uint64_t)

#define TIDELINE_WIRE_MESSAGE(Message)                       \
  template bool fits_payload(const Message&, std::uint64_t); \
  TIDELINE_WIRE_CODING(Message)

}  // namespace tideline::wire
