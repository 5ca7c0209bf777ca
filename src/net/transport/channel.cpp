#include "net/transport/channel.h"

#include <algorithm>
#include <array>
#include <cstring>

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/refusals.h"
#include "net/wire/compact_frame.h"
#include "net/wire/link_messages.h"
#include "net/wire/piece_messages.h"
#include "net/wire/reserve.h"
#include "net/wire/stream_messages.h"

namespace tideline {
namespace {

// Enough for any usual meta and for a whole small RESULT, so that one read gets it; little enough that copying what of a large
// payload comes with it costs nothing to speak of.
constexpr std::size_t kReadAheadBytes = 8192;
// Beyond this, copying costs more than the system call that it saves.
constexpr std::size_t kCollectedBytesMax = 32768;
// 100 kbit/s: the slowest link that a tensor is ever sent over.
constexpr std::uint64_t kSlowestLinkBytesPerS = 12'500;

}  // namespace

template <class Message>
Result<Message> decode(const Frame& frame) {
  if (frame.header.type == Message::kType) return wire::decode<Message>(frame.meta, frame.header.payload_bytes);
  if (frame.header.type == wire::FrameType::kError) {
    TIDELINE_TRY(auto message, wire::decode<wire::ErrorMessage>(frame.meta, frame.header.payload_bytes));
    return std::move(message.error);
  }
  return Error{ErrorCode::kCorrupt,
               "expected " + std::string(to_string(Message::kType)) + ", got " + std::string(to_string(frame.header.type))};
}

struct Channel::Compact {
  wire::CompactHeads sent, received;
};

Channel::Channel(std::unique_ptr<Connection> connection)
    : connection_(std::move(connection)), compact_(std::make_unique<Compact>()), buffer_(kReadAheadBytes) {}
Channel::~Channel() = default;

Result<wire::Hello> Channel::receive_hello(SteadyTime deadline) {
  std::array<std::byte, wire::kHelloBytes> bytes;
  const std::span<std::byte> piece(bytes);
  TIDELINE_CHECK_OK(connection_->receive({&piece, 1}, deadline));
  return wire::decode_hello(bytes);
}

Result<wire::Hello> Channel::greet(const wire::Hello& ours, SteadyTime deadline, std::string_view who) {
  TIDELINE_TRY(const auto bytes, wire::encode_hello(ours));
  const std::span<const std::byte> piece(bytes);
  TIDELINE_CHECK_OK(connection_->send({&piece, 1}, deadline));
  TIDELINE_TRY(auto theirs, receive_hello(deadline));
  if (!who.empty()) TIDELINE_CHECK_OK(wire::check_version(who, theirs));
  if (Status spoken = wire::check_version("node '" + theirs.name + "'", theirs); !spoken)
    return with_node(std::move(spoken).error(), theirs.name);
  if (theirs.status != 0) {
    TIDELINE_TRY(const Frame frame, receive(deadline));
    TIDELINE_TRY(auto refusal, decode<wire::ErrorMessage>(frame));
    return with_context(with_node(std::move(refusal.error), theirs.name), "node " + theirs.name + " refused the connection");
  }
  if (theirs.role != wire::Role::kNode || theirs.kind != ours.kind || theirs.session != ours.session) {
    return Error{ErrorCode::kCorrupt, "the reply to HELLO belongs to another connection"};
  }
  return theirs;
}

Result<wire::Hello> Channel::await_hello(SteadyTime deadline) { return receive_hello(deadline); }

Status Channel::welcome(const wire::Hello& ours, const wire::Hello& theirs, const Error* refusal, SteadyTime deadline) {
  wire::Hello reply = ours;
  reply.role = wire::Role::kNode;
  reply.kind = theirs.kind;
  reply.session = theirs.session;
  const auto refuse = [&](const Error& told, const Error& returned) -> Status {
    TIDELINE_TRY(const auto bytes, wire::encode_refusal(reply, told));
    const std::span<const std::byte> piece(bytes);
    TIDELINE_CHECK_OK(connection_->send({&piece, 1}, deadline));
    connection_->finish(deadline);
    return returned;
  };
  // Protocol 1 shows the text behind "node NAME refused the connection: ".
  if (const Status spoken = wire::check_version("'" + theirs.name + "'", theirs); !spoken)
    return refuse({ErrorCode::kUnsupported,
                   fmt::format("it speaks protocol {}, and the caller protocol {}; upgrade Tideline on all machines to one "
                               "release (docs/operate/upgrade.md)",
                               wire::kVersion, theirs.version_max)},
                  spoken.error());
  if (refusal != nullptr) return refuse(*refusal, *refusal);
  TIDELINE_TRY(const auto bytes, wire::encode_hello(reply));
  const std::span<const std::byte> piece(bytes);
  TIDELINE_CHECK_OK(connection_->send({&piece, 1}, deadline));
  return {};
}

template <class Message>
Status Channel::send(std::uint64_t request_id, const Message& message, ConstPieces payload, SteadyTime deadline,
                     const Pace* pace) {
  wire::FrameHeader header{.type = Message::kType, .request_id = request_id};
  for (const auto& piece : payload) header.payload_bytes += piece.size();
  head_.resize(wire::kFrameHeaderBytes);
  TIDELINE_CHECK_OK(wire::encode(message, head_));
  if (!wire::fits_payload(message, header.payload_bytes)) {
    return Error{ErrorCode::kInvalidArgument, "the payload of " + std::string(to_string(Message::kType)) + " has " +
                                                  std::to_string(header.payload_bytes) +
                                                  " bytes, not what the message announces"};
  }
  return send_encoded(header, payload, deadline, pace);
}

Status Channel::send_frame(std::uint64_t request_id, wire::FrameType type, std::span<const std::byte> meta, ConstPieces payload,
                           SteadyTime deadline) {
  wire::FrameHeader header{.type = type, .request_id = request_id};
  for (const auto& piece : payload) header.payload_bytes += piece.size();
  if (meta.size() > limits::kFrameMetaBytesMax || header.payload_bytes > limits::kFramePayloadBytesMax)
    return Error{ErrorCode::kInvalidArgument, "a frame exceeds the size limits"};
  head_.resize(wire::kFrameHeaderBytes);
  head_.insert(head_.end(), meta.begin(), meta.end());
  return send_encoded(header, payload, deadline, nullptr);
}

Status Channel::send_encoded(wire::FrameHeader header, ConstPieces payload, SteadyTime deadline, const Pace* pace) {
  header.meta_bytes = static_cast<std::uint32_t>(head_.size() - wire::kFrameHeaderBytes);
  const bool is_paced = pace != nullptr && header.payload_bytes > pace->bytes;
  if (sends_compact_ && !is_paced && wire::fits_compact(header)) return send_compact(header, payload, deadline);
  wire::complete_frame_head(header, head_);
  if (is_corked_ && collected_.size() + head_.size() + header.payload_bytes <= kCollectedBytesMax) {
    collected_.insert(collected_.end(), head_.begin(), head_.end());
    for (const auto& piece : payload) collected_.insert(collected_.end(), piece.begin(), piece.end());
    return {};
  }
  head_.insert(head_.begin(), collected_.begin(), collected_.end());
  collected_.clear();
  gather_.assign(1, head_);
  if (is_paced) return send_at_pace(payload, deadline, *pace);
  gather_.insert(gather_.end(), payload.begin(), payload.end());
  return connection_->send(gather_, deadline);
}

// As one piece, which TLS puts into one record.
Status Channel::send_compact(const wire::FrameHeader& header, ConstPieces payload, SteadyTime deadline) {
  const std::size_t begin = collected_.size();
  try {
    compact_->sent.encode(header, std::span(head_).subspan(wire::kFrameHeaderBytes), collected_);
    for (const auto& piece : payload) collected_.insert(collected_.end(), piece.begin(), piece.end());
    Status sent = is_corked_ && collected_.size() <= kCollectedBytesMax ? Status() : flush(deadline);
    compact_->sent.commit();
    return sent;
  } catch (...) {
    // The caller may go on with an ERROR for this request.
    collected_.resize(begin);
    throw;
  }
}

Status Channel::flush(SteadyTime deadline) {
  if (collected_.empty()) return {};
  const std::span<const std::byte> piece(collected_);
  Status sent = connection_->send({&piece, 1}, deadline);
  collected_.clear();
  return sent;
}

bool Channel::has_frame() const {
  if (payload_left_ > 0 || read_ahead() < wire::kCompactPrefixBytes) return false;
  if (wire::is_compact(buffer_.data()[begin_])) {
    const auto sizes = wire::compact_sizes(buffer_.span().subspan(begin_).first<wire::kCompactPrefixBytes>());
    return sizes && sizes->head_bytes + sizes->payload_bytes <= read_ahead();
  }
  if (read_ahead() < wire::kFrameHeaderBytes) return false;
  const auto header = wire::decode_frame_header(buffer_.span().subspan(begin_).first<wire::kFrameHeaderBytes>());
  return header && wire::frame_head_bytes(header->meta_bytes) + header->payload_bytes <= read_ahead();
}

Status Channel::send_at_pace(ConstPieces payload, SteadyTime deadline, const Pace& pace) {
  std::size_t at = 0, within = 0, left = 0;  // left: of the whole payload
  for (const auto& piece : payload) left += piece.size();
  for (bool is_first = true; left > 0; is_first = false) {
    std::size_t bytes = std::min(pace.bytes, left);
    left -= bytes;
    if (!is_first) {
      pace.before(bytes);
      gather_.clear();
    }
    while (bytes > 0) {
      const std::span<const std::byte> part = payload[at].subspan(within, std::min(bytes, payload[at].size() - within));
      if (!part.empty()) gather_.push_back(part);
      bytes -= part.size();
      within += part.size();
      if (within == payload[at].size()) ++at, within = 0;
    }
    TIDELINE_CHECK_OK(connection_->send(gather_, deadline));
  }
  return {};
}

Status Channel::fill(std::size_t bytes, SteadyTime deadline) {
  if (begin_ == end_) begin_ = end_ = 0;
  // A connection that carries batches reads a whole one ahead.
  const std::size_t room = std::max(bytes, is_corked_ ? kCollectedBytesMax : 0);
  if (begin_ + bytes > buffer_.size() || room > buffer_.size()) {
    std::memmove(buffer_.data(), buffer_.data() + begin_, read_ahead());
    end_ -= begin_;
    begin_ = 0;
    if (room > buffer_.size()) {  // at most one largest meta: the header's numbers were checked
      Buffer larger(room);
      std::memcpy(larger.data(), buffer_.data(), end_);
      buffer_ = std::move(larger);
    }
  }
  while (read_ahead() < bytes) {
    TIDELINE_TRY(const std::size_t got, connection_->receive_some(buffer_.span().subspan(end_), deadline));
    end_ += got;
  }
  return {};
}

Result<Frame> Channel::receive(SteadyTime deadline) {
  TIDELINE_CHECK(payload_left_ == 0);
  if (corrupt_) return Error{ErrorCode::kCorrupt, "an earlier frame was damaged; the next one cannot be found"};
  TIDELINE_CHECK_OK(fill(wire::kCompactPrefixBytes, deadline));
  auto frame = wire::is_compact(buffer_.data()[begin_]) ? receive_compact(deadline) : receive_standard(deadline);
  if (frame) payload_left_ = frame->header.payload_bytes;
  corrupt_ = !frame && frame.error().code == ErrorCode::kCorrupt;
  return frame;
}

Result<Frame> Channel::receive_compact(SteadyTime deadline) {
  TIDELINE_TRY(const wire::CompactSizes sizes,
               wire::compact_sizes(std::as_const(buffer_).span().subspan(begin_).first<wire::kCompactPrefixBytes>()));
  TIDELINE_CHECK_OK(fill(sizes.head_bytes, deadline));
  TIDELINE_TRY(const auto head, compact_->received.decode(buffer_.span().subspan(begin_, sizes.head_bytes)));
  begin_ += sizes.head_bytes;
  return Frame{head.header, head.meta};
}

Result<Frame> Channel::receive_standard(SteadyTime deadline) {
  TIDELINE_CHECK_OK(fill(wire::kFrameHeaderBytes, deadline));
  TIDELINE_TRY(const wire::FrameHeader header,
               wire::decode_frame_header(std::as_const(buffer_).span().subspan(begin_).first<wire::kFrameHeaderBytes>()));
  const std::size_t head_bytes = wire::frame_head_bytes(header.meta_bytes);
  TIDELINE_CHECK_OK(fill(head_bytes, deadline));
  const auto rest = std::as_const(buffer_).span().subspan(begin_, head_bytes).subspan(wire::kFrameHeaderBytes);
  const auto padding = rest.subspan(header.meta_bytes);
  if (wire::crc32c(rest) != header.meta_crc32c || std::ranges::any_of(padding, [](std::byte b) { return b != std::byte{0}; })) {
    return Error{ErrorCode::kCorrupt, "a frame's metadata has a wrong checksum"};
  }
  begin_ += head_bytes;
  return Frame{header, rest.first(header.meta_bytes)};
}

Status Channel::receive_payload(const Frame& frame, Pieces pieces, SteadyTime deadline) {
  std::uint64_t total = 0;
  for (const auto& piece : pieces) total += piece.size();
  TIDELINE_CHECK(total == frame.header.payload_bytes && total == payload_left_);
  payload_left_ = 0;
  // First what was read ahead, then the rest straight from the connection.
  std::vector<std::span<std::byte>> rest;
  rest.reserve(pieces.size());
  for (const auto& piece : pieces) {
    const std::size_t here = std::min(piece.size(), read_ahead());
    if (here > 0) std::memcpy(piece.data(), buffer_.data() + begin_, here);
    begin_ += here;
    if (here < piece.size()) rest.push_back(piece.subspan(here));
  }
  if (!rest.empty()) {
    if (auto received = connection_->receive(rest, deadline); !received) {
      shutdown();
      return received;
    }
  }
  return {};
}

Status Channel::skip_payload(const Frame& frame, SteadyTime deadline) {
  TIDELINE_CHECK(payload_left_ == frame.header.payload_bytes);
  const std::size_t here = static_cast<std::size_t>(std::min<std::uint64_t>(payload_left_, read_ahead()));
  begin_ += here;
  payload_left_ -= here;
  std::vector<std::byte> waste(static_cast<std::size_t>(std::min<std::uint64_t>(payload_left_, 65536)));
  while (payload_left_ > 0) {
    const auto size = static_cast<std::size_t>(std::min<std::uint64_t>(payload_left_, waste.size()));
    auto got = connection_->receive_some(std::span(waste).first(size), deadline);
    if (!got) {
      payload_left_ = 0;
      shutdown();
      return std::move(got).error();
    }
    payload_left_ -= *got;
  }
  return {};
}

SteadyTime transfer_deadline(std::uint64_t bytes) {
  return deadline_in(limits::kTransferTimeout + std::chrono::milliseconds(bytes * 1000 / kSlowestLinkBytesPerS));
}

Status receive_tensors(Channel& channel, const Frame& frame, std::span<const wire::WireTensor> tensors,
                       const TensorBuffer& buffer_for, SteadyTime deadline) {
  std::vector<std::span<std::byte>> pieces(tensors.size());
  for (std::size_t i = 0; i < tensors.size(); ++i) {
    auto buffer = buffer_for(i, tensors[i]);
    if (!buffer) {
      TIDELINE_CHECK_OK(channel.skip_payload(frame, deadline));
      return std::move(buffer).error();
    }
    TIDELINE_CHECK(buffer->size() == tensors[i].bytes);
    pieces[i] = *buffer;
  }
  return channel.receive_payload(frame, pieces, deadline);
}

#define TIDELINE_CHANNEL_MESSAGE(Message)                    \
  template Result<wire::Message> decode(const Frame& frame); \
  template Status Channel::send(std::uint64_t, const wire::Message&, ConstPieces, SteadyTime, const Pace*)

TIDELINE_CHANNEL_MESSAGE(ErrorMessage);
TIDELINE_CHANNEL_MESSAGE(Ping);
TIDELINE_CHANNEL_MESSAGE(Pong);
TIDELINE_CHANNEL_MESSAGE(Goodbye);
TIDELINE_CHANNEL_MESSAGE(SessionControl);
TIDELINE_CHANNEL_MESSAGE(WatchStatus);
TIDELINE_CHANNEL_MESSAGE(Reserve);
TIDELINE_CHANNEL_MESSAGE(HasSegments);
TIDELINE_CHANNEL_MESSAGE(SegmentsMissing);
TIDELINE_CHANNEL_MESSAGE(PutSegment);
TIDELINE_CHANNEL_MESSAGE(SegmentProgress);
TIDELINE_CHANNEL_MESSAGE(OfferPieces);
TIDELINE_CHANNEL_MESSAGE(PiecesHeld);
TIDELINE_CHANNEL_MESSAGE(FetchModel);
TIDELINE_CHANNEL_MESSAGE(FetchProgress);
TIDELINE_CHANNEL_MESSAGE(Uninstall);
TIDELINE_CHANNEL_MESSAGE(Uninstalled);
TIDELINE_CHANNEL_MESSAGE(GetAnswer);
TIDELINE_CHANNEL_MESSAGE(AnswerPiece);
TIDELINE_CHANNEL_MESSAGE(InstallProgram);
TIDELINE_CHANNEL_MESSAGE(ProgramInstalled);
TIDELINE_CHANNEL_MESSAGE(Forward);
TIDELINE_CHANNEL_MESSAGE(Credit);
TIDELINE_CHANNEL_MESSAGE(Run);
TIDELINE_CHANNEL_MESSAGE(RunResult);
TIDELINE_CHANNEL_MESSAGE(GetStatus);
TIDELINE_CHANNEL_MESSAGE(NodeStatus);
TIDELINE_CHANNEL_MESSAGE(HireWorkers);
TIDELINE_CHANNEL_MESSAGE(WorkersHired);
TIDELINE_CHANNEL_MESSAGE(MeasureModel);
TIDELINE_CHANNEL_MESSAGE(GetProfile);
TIDELINE_CHANNEL_MESSAGE(ProfilePiece);
TIDELINE_CHANNEL_MESSAGE(StartStream);
TIDELINE_CHANNEL_MESSAGE(EndStream);
TIDELINE_CHANNEL_MESSAGE(ReadStreams);
TIDELINE_CHANNEL_MESSAGE(StreamNews);

}  // namespace tideline
