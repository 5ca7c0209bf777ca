// How a message of training becomes bytes and is read again: the bodies of what messages.h declares. For the files that define
// messages. Each message has, in this namespace, a visit() that both writes and reads it, as in net/wire/messages.cpp, and a
// fits() that says whether its payload may be so long.
#pragma once

#include <bit>
#include <type_traits>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "net/wire/codec.h"
#include "train/protocol/messages.h"

namespace tideline::train {

template <class Codec, class T>
using TrainRef = std::conditional_t<Codec::kReading, T&, const T&>;

template <class Codec>
void visit_real(Codec& codec, TrainRef<Codec, double> value) {
  auto bits = std::bit_cast<std::uint64_t>(value);
  codec.number(bits);
  if constexpr (Codec::kReading) value = std::bit_cast<double>(bits);
}

template <class Codec, class Member>
void visit_member(Codec& codec, Member& member) {
  codec.number(member.worker);
  codec.require(member.worker < limits::kTrainWorkersMax, "names a member that there is not");
  codec.message(member.address, limits::kNodeNameBytesMax + 1 + limits::kHostBytesMax + 8);
}

// What every answer to a work order begins with.
template <class Codec, class Message>
void visit_result(Codec& codec, Message& message) {
  codec.number(message.round);
  codec.number(message.attempt);
  codec.number(message.samples);
  codec.number(message.correct);
  codec.require(message.correct <= message.samples, "has more right answers than samples");
  visit_real<Codec>(codec, message.loss);
}

template <class Codec>
void visit_what(Codec& codec, TrainRef<Codec, TrainFetch::What> what, const char* refusal) {
  codec.number(what);
  codec.require(what == TrainFetch::What::kModel || what == TrainFetch::What::kState, refusal);
}

template <class Message>
Status encode_train(const Message& message, std::vector<std::byte>& meta) {
  const std::size_t before = meta.size();
  wire::Writer writer(meta);
  visit(writer, message);
  writer.require(meta.size() - before <= limits::kFrameMetaBytesMax, "has a meta of more than 64 KiB");
  return writer.status();
}

template <class Message>
bool fits_train_payload(const Message& message, std::uint64_t payload_bytes) {
  return fits(message, payload_bytes);
}

template <class Message>
Result<Message> decode_train(std::span<const std::byte> meta, std::uint64_t payload_bytes) {
  wire::Reader reader(meta);
  Message message;
  visit(reader, message);
  TIDELINE_CHECK_OK(reader.status());
  if (!fits_train_payload(message, payload_bytes))
    return Error{ErrorCode::kCorrupt, fmt::format("{} has a payload of another size than it may", to_string(Message::kType))};
  return message;
}

template <class Message>
Result<Message> decode_train(const Frame& frame) {
  if (frame.header.type == Message::kType) return decode_train<Message>(frame.meta, frame.header.payload_bytes);
  if (frame.header.type == wire::FrameType::kError) {
    TIDELINE_TRY(auto refusal, wire::decode<wire::ErrorMessage>(frame.meta, frame.header.payload_bytes));
    return std::move(refusal.error);
  }
  return Error{ErrorCode::kCorrupt, fmt::format("expected {}, got {}", to_string(Message::kType), to_string(frame.header.type))};
}

template <class Message>
Status send_train(Channel& channel, std::uint64_t id, const Message& message, ConstPieces payload, SteadyTime deadline) {
  std::vector<std::byte> meta;
  TIDELINE_CHECK_OK(encode_train(message, meta));
  std::uint64_t bytes = 0;
  for (const auto& piece : payload) bytes += piece.size();
  if (!fits_train_payload(message, bytes))
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} cannot carry {} bytes", to_string(Message::kType), bytes)};
  return channel.send_frame(id, Message::kType, meta, payload, deadline);
}

#define TIDELINE_TRAIN_MESSAGE(Message)                                             \
  template Status encode_train(const Message&, std::vector<std::byte>&);            \
  template bool fits_train_payload(const Message&, std::uint64_t);                  \
  template Result<Message> decode_train(std::span<const std::byte>, std::uint64_t); \
  template Result<Message> decode_train(const Frame&);                              \
  template Status send_train(Channel&, std::uint64_t, const Message&, ConstPieces, SteadyTime)

}  // namespace tideline::train
