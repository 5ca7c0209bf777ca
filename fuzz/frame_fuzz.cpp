// Any bytes as a stream of frames. The first byte says in what pieces they arrive and whether the checksums are corrected first,
// since a fuzzer does not guess CRCs. An accepted message must survive a round trip.
#include <cstdlib>
#include <vector>

#include "net/transport/channel.h"
#include "net/wire/codec.h"
#include "net/wire/link_messages.h"
#include "net/wire/piece_messages.h"
#include "net/wire/private_messages.h"
#include "net/wire/reserve.h"
#include "net/wire/stored_messages.h"
#include "net/wire/stream_messages.h"
#include "stranger.h"

using namespace tideline;

namespace {

// Repairs what can be found: frame after frame, as long as the lengths stay inside.
void repair(std::vector<std::byte>& bytes) {
  for (std::size_t at = 0; at + wire::kFrameHeaderBytes <= bytes.size();) {
    std::byte* header = bytes.data() + at;
    const std::size_t head = wire::frame_head_bytes(wire::load_le<std::uint32_t>(header + 24));
    const auto payload = wire::load_le<std::uint64_t>(header + 16);
    if (head <= bytes.size() - at) {
      wire::store_le(header + 28, wire::crc32c(std::span(bytes).subspan(at, head).subspan(wire::kFrameHeaderBytes)));
    }
    wire::store_le(header + 36, wire::crc32c(std::span(bytes).subspan(at, 36)));
    if (head > bytes.size() - at || payload > bytes.size() - at - head) return;
    at += head + static_cast<std::size_t>(payload);
  }
}

template <class Message>
void check_round_trip(const Frame& frame) {
  if (frame.header.type != Message::kType) return;
  const auto message = wire::decode<Message>(frame.meta, frame.header.payload_bytes);
  if (!message) {
    if (message.error().code != ErrorCode::kCorrupt) std::abort();
    return;
  }
  std::vector<std::byte> meta;
  if (!wire::encode(*message, meta) || wire::decode<Message>(meta, frame.header.payload_bytes).value() != *message) std::abort();
}

void check_stored_result(const Frame& frame) {
  const auto result = wire::decode_stored(frame.meta, frame.header.payload_bytes);
  if (!result) return;
  std::vector<std::byte> head;
  if (!wire::encode_stored(*result, head) || wire::decode_stored(head, frame.header.payload_bytes).value() != *result)
    std::abort();
}

template <class... Messages>
void check_all(const Frame& frame) {
  (check_round_trip<Messages>(frame), ...);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  std::vector<std::byte> bytes(reinterpret_cast<const std::byte*>(data) + 1, reinterpret_cast<const std::byte*>(data) + size);
  if ((data[0] & 1) != 0) repair(bytes);
  Channel channel(std::make_unique<Stranger>(bytes, (data[0] & 2) != 0 ? 1 + data[0] / 4u : bytes.size()));
  std::vector<std::byte> room(1 << 16);
  while (true) {
    const auto frame = channel.receive(kNoDeadline);
    if (!frame) break;
    using namespace wire;
    check_all<ErrorMessage, Ping, Pong, Goodbye, HasSegments, SegmentsMissing, PutSegment, SegmentProgress, Uninstall,
              Uninstalled, InstallProgram, ProgramInstalled, Forward, Run, RunResult, Credit, GetAnswer, AnswerPiece, GetStatus,
              NodeStatus, HireWorkers, WorkersHired, StartStream, EndStream, ReadStreams, StreamNews, MeasureModel, GetProfile,
              ProfilePiece>(*frame);
    check_all<PrivateOpen, PrivateCircuit, PrivateReady, PrivateDeal, PrivateFetch, PrivateMaterial, PrivateBegin, PrivateRound>(
        *frame);
    check_all<SessionControl, WatchStatus, Reserve>(*frame);
    check_all<OfferPieces, PiecesHeld, FetchModel, FetchProgress>(*frame);
    check_stored_result(*frame);
    const auto run = decode<Run>(*frame);
    if (run) {
      std::size_t used = 0;
      const auto buffer_for = [&](std::size_t, const WireTensor& tensor) -> Result<std::span<std::byte>> {
        if (tensor.bytes > room.size() - used) return Error{ErrorCode::kInvalidArgument, "no room"};
        used += tensor.bytes;
        return std::span(room).subspan(used - tensor.bytes, tensor.bytes);
      };
      const Status received = receive_tensors(channel, *frame, run->tensors, buffer_for, kNoDeadline);
      if (!received && received.error().code == ErrorCode::kDisconnected) break;
    } else if (!channel.skip_payload(*frame, kNoDeadline)) {
      break;
    }
  }
  return 0;
}
