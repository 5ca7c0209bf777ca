#include "released_program.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstring>
#include <span>

#include <fmt/format.h>

#include "fields.h"
#include "net/wire/messages.h"

namespace tideline::releases {

namespace {

constexpr std::uint64_t kFrameBytesMax = std::uint64_t{1} << 31;
constexpr std::uint64_t kSegmentMax = std::uint64_t{1} << 32;
constexpr std::uint64_t kEchoMax = 16u << 20;

// Of the numbers of ONNX: undefined, float32, uint8, int8, uint16, int16, int32, int64, string, bool, float16, float64, uint32,
// uint64, complex64, complex128, bfloat16.
constexpr std::array<std::uint64_t, 17> kElementBytes = {0, 4, 1, 1, 2, 2, 4, 8, 0, 1, 2, 8, 4, 8, 8, 16, 2};

}  // namespace

std::uint64_t tensors(Fields& f, bool may_be_coded) {
  std::uint64_t all = 0;
  std::int64_t previous = -1;
  f.list(f.tensors_max, [&] {
    const auto index = static_cast<std::int64_t>(f.u16());
    f.need(index > previous);
    previous = index;
    const std::uint64_t type = f.u8();
    const std::uint64_t encoding = f.u8();
    f.need(encoding == 0 || (may_be_coded && encoding == 1));
    f.need(type < kElementBytes.size() && kElementBytes[type] > 0);
    const std::uint64_t rank = f.u8();
    f.need(rank <= 16);
    std::uint64_t raw = type < kElementBytes.size() ? kElementBytes[type] : 0;
    for (std::uint64_t i = 0; i < std::min<std::uint64_t>(rank, 16); ++i) {
      const std::uint64_t dimension = f.u64();
      f.need(dimension <= kFrameBytesMax);
      raw = std::min(raw, kFrameBytesMax + 1) * std::min(dimension, kFrameBytesMax + 1);
    }
    const std::uint64_t bytes = f.u64();
    // Encoded: a head of its own, and at most as many bytes again.
    const std::uint64_t head = 16 + 8 * rank;
    f.need(raw <= kFrameBytesMax && (encoding == 0 ? bytes == raw : bytes >= head && bytes - head <= raw));
    all += bytes;
  });
  return all;
}

void stages(Fields& f, std::uint64_t* count) {
  const std::uint64_t number = f.list(64, [&] {
    f.name();
    f.u32();
    f.u64s(9);
  });
  if (count != nullptr) *count = number;
}

void node_status(Fields& f) {
  f.name();
  f.printable();
  f.printable();
  f.u32();
  f.u64s(3);
  f.u32();
  f.u32();
  f.u32();
  f.u64s(2);
  f.u32();
  f.flag();
}

namespace {

// The release of 21 November 2026. A frame out of place ends the connection too.
bool knows_443ff72(Seat seat, std::uint16_t type, Fields& f, std::uint64_t payload) {
  const bool on_data = !seat.is_control;
  switch (type) {
    case 1: {  // ERROR
      const std::uint64_t code = f.u16();
      f.need(code >= 1 && code <= 10);
      f.name(true);
      f.printable();
      return f.end() && payload == 0 && !seat.is_node;
    }
    case 2:  // PING
      f.need(f.u64() <= kEchoMax);
      return f.end() && payload <= (on_data ? kEchoMax : 0) && seat.is_node;
    case 3:  // PONG
      f.u64s(2);
      return f.end() && payload <= kEchoMax && !seat.is_node;
    case 4:  // GOODBYE: a node's last word, on CONTROL
      f.printable();
      return f.end() && payload == 0 && !seat.is_node && seat.is_control;
    case 16:  // HAS_SEGMENTS
      f.list(1024, [&] { f.hash(); });
      return f.end() && payload == 0 && seat.is_node && on_data;
    case 17:  // SEGMENTS_MISSING
      f.list(1024, [&] {
        f.hash();
        f.need(f.u64() <= kSegmentMax);
      });
      return f.end() && payload == 0 && !seat.is_node && on_data;
    case 18: {  // PUT_SEGMENT
      f.hash();
      const std::uint64_t total = f.u64(), offset = f.u64();
      return f.end() && total >= 1 && total <= kSegmentMax && offset < total && payload >= 1 && payload <= (1u << 20) &&
             payload <= total - offset && seat.is_node && on_data;
    }
    case 19:  // SEGMENT_PROGRESS
      f.hash();
      f.need(f.u64() <= kSegmentMax);
      f.flag();
      return f.end() && payload == 0 && !seat.is_node && on_data;
    case 20: {  // INSTALL
      f.u64();
      const std::uint64_t stage = f.u32(), all = f.u32();
      f.need(all >= 1 && all <= 64 && stage < all);
      const bool has_segment = f.flag();
      if (has_segment) f.hash();
      const auto inputs = f.names();
      const auto outputs = f.names();
      f.need(has_segment || inputs == outputs);
      const bool has_next = f.name(true), has_address = f.printable();
      f.need(has_next == has_address && has_next == (stage + 1 < all));
      return f.end() && payload == 0 && seat.is_node && on_data;
    }
    case 21:  // INSTALLED
      f.u64();
      f.u32();
      f.u64();
      return f.end() && payload == 0 && !seat.is_node && on_data;
    case 22:  // UNINSTALL
      f.u64();
      return f.end() && payload == 0 && seat.is_node && on_data;
    case 23:  // UNINSTALLED
      f.u32();
      return f.end() && payload == 0 && !seat.is_node && on_data;
    case 32: {  // RUN
      f.u64();
      f.need(f.u32() < 64);
      f.u64();
      const std::uint64_t announced = tensors(f, false);
      return f.end() && payload == announced && seat.is_node && on_data;
    }
    case 33: {  // RESULT
      f.u64();
      const std::uint64_t announced = tensors(f, false);
      stages(f);
      return f.end() && payload == announced && !seat.is_node && on_data;
    }
    case 34: return f.end() && payload == 0 && seat.is_node && seat.is_control;  // CANCEL
    case 48: return f.end() && payload == 0 && seat.is_node;                     // GET_STATUS
    case 49:                                                                     // NODE_STATUS
      node_status(f);
      return f.end() && payload == 0 && !seat.is_node;
    default: return false;
  }
}

void program_stage(Fields& f) {
  f.need(f.u32() < 128);
  if (f.flag()) f.hash();
  f.need(!f.names().empty());
  f.names();
  f.flag();
  f.u32();
  const std::uint64_t flags = f.u8();
  f.need(flags <= 15);
  f.u32();
  const bool has_next = f.name(true), has_address = f.printable();
  f.need(has_next == ((flags & 1) != 0) && has_next == has_address);
  if ((flags & 2) != 0) f.u32();  // four bytes: scheme and packing of both ends
  if ((flags & 4) == 0) return;
  f.need(f.u32() <= 1'000'000);
  f.u32();
  f.u64s(2);
}

// The release of 23 December 2026. A well-formed frame with wrong contents is answered there, and the connection goes on; in
// these tests it is a fault all the same.
bool knows_107fa32(Seat seat, std::uint16_t type, Fields& f, std::uint64_t payload) {
  const bool on_data = !seat.is_control;
  switch (type) {
    case 1:  // ERROR
    case 3:  // PONG
    case 4:  // GOODBYE, from either end
      if (type != 4) return knows_443ff72(seat, type, f, payload);
      f.printable();
      return f.end() && payload == 0;
    case 24:  // INSTALL_PROGRAM
      f.u64();
      f.need(f.list(128, [&] { program_stage(f); }) > 0);
      return f.end() && payload == 0 && seat.is_node && on_data;
    case 25:  // PROGRAM_INSTALLED
      f.u64s(2);
      return f.end() && payload == 0 && !seat.is_node && on_data;
    case 26: {  // FORWARD
      f.need(f.list(16, [&] {
        f.name();
        f.need(f.printable());
      }) > 0);
      const auto inner = static_cast<std::uint16_t>(f.u16());
      constexpr std::array<std::uint16_t, 8> kForwarded = {2, 16, 18, 20, 22, 24, 36, 48};
      f.need(std::find(kForwarded.begin(), kForwarded.end(), inner) != kForwarded.end());
      Fields meta(f.take(f.u32()));
      return f.end() && seat.is_node && on_data && knows_107fa32(seat, inner, meta, payload);
    }
    case 32: {  // RUN
      f.u64();
      f.need(f.u32() < 128);
      f.u64();
      const std::uint64_t announced = tensors(f, true);
      return f.end() && payload == announced && seat.is_node && on_data;
    }
    case 33: {  // RESULT
      f.u64();
      const std::uint64_t announced = tensors(f, true);
      std::uint64_t count = 0;
      stages(f, &count);
      if (!f.at_end())  // what codecs took
        f.need(f.list(64, [&] {
          f.need(f.u16() < count);
          f.u64s(2);
        }) > 0);
      return f.end() && payload == announced && !seat.is_node && on_data;
    }
    case 35:  // CREDIT
      f.u32();
      f.u64();
      return f.end() && payload == 0 && !seat.is_node && on_data;
    case 36:  // GET_ANSWER
      f.u64s(2);
      return f.end() && payload == 0 && seat.is_node && on_data;
    case 37:  // ANSWER_PIECE
      tensors(f, true);
      f.u64();
      return f.end() && payload <= (4u << 20) && !seat.is_node && on_data;
    case 49:  // NODE_STATUS
      node_status(f);
      if (!f.at_end()) f.u64s(2);  // segments dropped, and loaded again
      if (!f.at_end()) f.need(f.u32() > 0);
      return f.end() && payload == 0 && !seat.is_node;
    case 50:  // HIRE_WORKERS
      f.u32();
      f.need(f.u32() >= 1);
      f.text(1024);
      return f.end() && payload == 0 && seat.is_node && on_data;
    case 51:  // WORKERS_HIRED
      f.list(256, [&] { f.u16(); });
      return f.end() && payload == 0 && !seat.is_node && on_data;
    default: return knows_443ff72(seat, type, f, payload);
  }
}

bool knows_a4bb1722(Seat /*seat*/, std::uint16_t type, Fields& /*fields*/, std::uint64_t /*payload_bytes*/) {
  constexpr std::array<std::pair<int, int>, 8> kTypes{
      {{1, 6}, {16, 26}, {32, 37}, {48, 58}, {64, 70}, {80, 86}, {96, 99}, {112, 119}}};
  return std::ranges::any_of(kTypes, [&](const auto& range) { return range.first <= type && type <= range.second; });
}

bool knows_a1518c54(Seat seat, std::uint16_t type, Fields& fields, std::uint64_t payload_bytes) {
  // The two frames of uploads in pieces.
  return type == 27 || type == 28 || knows_a4bb1722(seat, type, fields, payload_bytes);
}

bool knows_0a27a75a(Seat seat, std::uint16_t type, Fields& fields, std::uint64_t payload_bytes) {
  // The two frames of fetching a model.
  return type == 29 || type == 30 || knows_a1518c54(seat, type, fields, payload_bytes);
}

}  // namespace

// Payload checksums; then also credits, programs and forwarding, codecs, shares, kept answers.
const Release k443ff72{"443ff72", 0b1, &knows_443ff72};
const Release k107fa32{"107fa32", 0b11111, &knows_107fa32};
const Release kA4bb1722{"a4bb1722", 0x3371f1003f13ffff, &knows_a4bb1722};
// Without compact frames (bit 63), which the guard cannot read.
const Release kA1518c54{"a1518c54", 0x73f1f1903f13ffff, &knows_a1518c54};
const Release k0a27a75a{"0a27a75a", 0x77f1f3903f13ffff, &knows_0a27a75a};

class Released::Guarded final : public WrappedConnection {
 public:
  Guarded(std::unique_ptr<Connection> inner, Released& released)
      : WrappedConnection(std::move(inner)), released_(released), in_(*this, true), out_(*this, false) {}

  Status send(ConstPieces pieces, SteadyTime deadline) override {
    if (!out_.greeted) {
      out_.greeted = true;
      if (!in_.greeted) seat_.is_node = false;
      const auto masked = mask(pieces.front());
      const std::span<const std::byte> piece(masked);
      return WrappedConnection::send({&piece, 1}, deadline);
    }
    for (const auto& piece : pieces) out_.pass(piece);
    return WrappedConnection::send(pieces, deadline);
  }
  Status receive(Pieces pieces, SteadyTime deadline) override {
    TIDELINE_CHECK_OK(WrappedConnection::receive(pieces, deadline));
    if (!in_.greeted) {
      in_.greeted = true;
      if (!out_.greeted) seat_.is_node = true;
      const auto masked = mask(pieces.front());
      std::memcpy(pieces.front().data(), masked.data(), masked.size());
      return {};
    }
    for (const auto& piece : pieces)
      if (!in_.pass(piece)) return end();
    return {};
  }
  Result<std::size_t> receive_some(std::span<std::byte> into, SteadyTime deadline) override {
    TIDELINE_TRY(const std::size_t got, WrappedConnection::receive_some(into, deadline));
    if (!in_.pass(into.first(got))) return end();
    return got;
  }

 private:
  // One direction after HELLO: finds the heads of its frames.
  class Stream {
   public:
    Stream(Guarded& connection, bool is_to_it) : connection_(connection), is_to_it_(is_to_it) {}
    bool greeted = false;

    bool pass(std::span<const std::byte> bytes) {
      while (!bytes.empty() && is_known_) {
        if (payload_left_ > 0) {
          const auto here = static_cast<std::size_t>(std::min<std::uint64_t>(payload_left_, bytes.size()));
          payload_left_ -= here;
          bytes = bytes.subspan(here);
          continue;
        }
        const std::size_t part = std::min(head_bytes_ - head_.size(), bytes.size());
        head_.insert(head_.end(), bytes.begin(), bytes.begin() + static_cast<std::ptrdiff_t>(part));
        bytes = bytes.subspan(part);
        if (head_.size() < head_bytes_) break;
        Fields header(std::span<const std::byte>(head_).first(40));
        header.u32();
        const auto type = static_cast<std::uint16_t>(header.u16());
        header.u16();
        header.u64();
        const std::uint64_t payload = header.u64();
        const std::uint64_t meta = header.u32();
        if (head_bytes_ == 40) {
          head_bytes_ = static_cast<std::size_t>((40 + meta + 63) / 64 * 64);
          continue;
        }
        Fields fields(std::span<const std::byte>(head_).subspan(40, static_cast<std::size_t>(meta)));
        is_known_ = connection_.accepts(is_to_it_, type, fields, payload);
        payload_left_ = payload;
        head_.clear();
        head_bytes_ = 40;
      }
      return is_known_;
    }

   private:
    Guarded& connection_;
    const bool is_to_it_;
    bool is_known_ = true;
    std::vector<std::byte> head_;
    std::size_t head_bytes_ = 40;  // of the header, then with the meta and its padding
    std::uint64_t payload_left_ = 0;
  };

  // Bits that the release did not know mean nothing to it, and it sets none of them.
  std::array<std::byte, wire::kHelloBytes> mask(std::span<const std::byte> bytes) {
    std::array<std::byte, wire::kHelloBytes> copy{};
    std::memcpy(copy.data(), bytes.data(), std::min(bytes.size(), copy.size()));
    auto hello = wire::decode_hello(copy);
    if (!hello) return copy;
    hello->capabilities &= released_.release_.capabilities;
    seat_.is_control = hello->kind == wire::ConnectionKind::kControl;
    return wire::encode_hello(*hello).value();
  }
  bool accepts(bool is_to_it, std::uint16_t type, Fields& fields, std::uint64_t payload) {
    // What it sends is for the other end's seat.
    const Seat seat{is_to_it ? seat_.is_node : !seat_.is_node, seat_.is_control};
    if (released_.release_.knows(seat, type, fields, payload)) return true;
    released_.note(fmt::format("{}: {} ({}) {} on {}", released_.release_.commit, to_string(static_cast<wire::FrameType>(type)),
                               type, is_to_it ? "to it" : "from it", seat.is_control ? "CONTROL" : "DATA"));
    return false;
  }
  Error end() {
    shutdown();
    return {ErrorCode::kDisconnected, "[releases] it does not know the frame"};
  }

  Released& released_;
  Seat seat_;
  Stream in_, out_;
};

Released::Released(Transport& inner, const Release& release)
    : release_(release), transport_(inner, [this](std::unique_ptr<Connection> connection) {
        return std::make_unique<Guarded>(std::move(connection), *this);
      }) {}

std::vector<std::string> Released::record() const {
  const std::lock_guard lock(mutex_);
  return record_;
}
void Released::forget() {
  const std::lock_guard lock(mutex_);
  record_.clear();
}
void Released::note(std::string what) {
  const std::lock_guard lock(mutex_);
  record_.push_back(std::move(what));
}

}  // namespace tideline::releases
