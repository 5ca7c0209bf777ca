// The frames that 9ef209c accepted, where they differ from those of 107fa32.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <span>

#include "fields.h"
#include "released_program.h"

namespace tideline::releases {
namespace {
namespace v9ef209c {

constexpr std::uint64_t kTensorsMax = 512;
constexpr std::uint64_t kExitsMax = 64;
constexpr std::uint64_t kStreamsMax = 256;
constexpr std::uint64_t kPayloadMax = 16U << 20U;

void error_code(Fields& f) {
  const std::uint64_t code = f.u16();
  f.need(code >= 1 && code <= 10);
}

void optional_hash(Fields& f) {
  if (f.flag()) f.hash();
}

void hop(Fields& f) {
  f.name();
  f.need(f.printable());
}

void spec(Fields& f) {
  f.text(4096);
  f.u8();
  const std::uint64_t rank = f.u8();
  f.need(rank <= 16);
  f.take(8 * rank);
}

std::uint64_t specs(Fields& f) {
  return f.list(kTensorsMax, [&] { spec(f); });
}

void cache(Fields& f) {
  f.need(f.u8() < kExitsMax);
  f.need(f.u32() >= 1);
  f.need(f.u64() >= 1);
  f.need(f.u16() <= 256);
  f.u64();
  f.need(f.u8() <= 1);
  f.need(f.u8() <= 3);
  f.need(f.u32() >= 1);
}

std::uint64_t cache_words(Fields& f) {
  return f.list(kExitsMax, [&] {
    f.need(f.u8() < kExitsMax);
    const std::uint64_t what = f.u8();
    f.need(what >= 1 && what <= 3);
  });
}

std::uint64_t absent(Fields& f) {
  return f.list(64, [&] {
    f.u8();
    f.name();
    error_code(f);
    f.printable();
  });
}

void ask(Fields& f) {
  f.need(f.u8() <= 2);
  f.u32();
  f.u16();  // the codec: scheme and packing
  spec(f);
  f.need(f.u8() <= kExitsMax);
  f.need(f.list(16, [&] {
    hop(f);
    f.need(f.u32() < 128);
    f.take(f.u32());
    f.need(f.list(kTensorsMax, [&] { f.u16(); }) > 0);
    specs(f);
  }) > 0);
}

void gate(Fields& f) {
  const std::uint64_t ending = f.u8();
  f.need(ending <= kExitsMax || ending == 255);
  optional_hash(f);
  f.names();
  if (ending == 0) return cache(f);
  if (ending == 255) return ask(f);
  f.hash();
  f.need(!f.names().empty());
  f.need(f.u8() <= 2);
  f.flag();
  f.u64();
  f.list(10'000, [&] {
    f.u32();
    f.u64();
  });
  optional_hash(f);
  f.names();
}

void stage(Fields& f) {
  f.need(f.u32() < 128);
  optional_hash(f);
  f.need(!f.names().empty());
  f.names();
  f.flag();
  f.u32();
  const std::uint64_t flags = f.u8();
  f.u32();
  const bool has_next = f.name(true), has_address = f.printable();
  f.need(has_next == ((flags & 1) != 0) && has_next == has_address);
  if ((flags & 2) != 0) f.u32();
  if ((flags & 4) != 0) {
    f.need(f.u32() <= 1'000'000);
    f.u32();
    f.u64s(2);
  }
  if ((flags & 16) != 0) {
    f.list(kExitsMax, [&] { gate(f); });
    f.need(f.u8() <= kExitsMax);
  }
  if ((flags & 32) != 0) f.need(f.u16() > 0);
  if ((flags & 128) != 0) {
    f.need(f.u8() == 1);
    f.need(f.u16() > 0);
  }
}

void program(Fields& f) {
  f.u64();
  f.need(f.list(128, [&] { stage(f); }) > 0);
}

// This and the next two return the payload that the message announces.
std::uint64_t result(Fields& f) {
  f.u64();
  const std::uint64_t announced = tensors(f, true);
  std::uint64_t count = 0;
  stages(f, &count);
  if (f.at_end()) return announced;
  const std::uint64_t codings = f.list(64, [&] {
    f.need(f.u16() < count);
    f.u64s(2);
  });
  f.need(codings > 0 || !f.at_end());
  if (!f.at_end()) f.need(f.u8() <= kExitsMax);
  if (!f.at_end()) cache_words(f);
  if (!f.at_end()) f.need(absent(f) > 0);
  return announced;
}

std::uint64_t start_stream(Fields& f) {
  f.hash();
  f.name();
  f.name();
  f.need(f.u64() >= 1);
  f.need(f.u64() >= 1);
  const std::uint64_t in_flight = f.u32(), flags = f.u8();
  f.need(in_flight >= 1 && in_flight <= 64 && flags <= 7);
  f.need(f.u16() < kTensorsMax);
  const std::uint64_t announced = tensors(f, true);
  f.need(f.list(64, [&] {
    f.list(16, [&] { hop(f); });
    program(f);
  }) > 0);
  f.list(128, [&] { f.u32(); });
  f.need(specs(f) > 0);
  if ((flags & 4) != 0) f.need(f.u32() > 0);
  if ((flags & 2) == 0) return announced;
  f.list(kExitsMax, [&] { f.need(specs(f) > 0); });
  f.list(2, [&] {
    if (f.flag()) return cache(f);
    f.u64();
  });
  return announced;
}

std::uint64_t stream_result(Fields& f, std::uint64_t flags) {
  const std::uint64_t number = f.u64();
  f.u64s(2);
  f.u32();
  const std::uint64_t failed = f.u32();
  f.need(number > 0 && failed <= number);
  if (failed > 0) {
    error_code(f);
    f.name(true);
    f.printable();
    return 0;
  }
  f.list(128, [&] {
    f.name();
    f.u64s(3);
  });
  std::uint64_t announced = tensors(f, false);
  announced += f.u32();
  if ((flags & 32) != 0) absent(f);
  if ((flags & 16) != 0) {
    f.need(f.u8() <= kExitsMax);
    cache_words(f);
    cache_words(f);
  }
  return announced;
}

bool stream_news(Fields& f, std::uint64_t payload) {
  std::uint64_t announced = 0;
  f.list(kStreamsMax, [&] {
    f.need(f.u16() < kStreamsMax);
    const std::uint64_t flags = f.u8();
    f.need(flags == 0 || (flags <= 63 && (flags & 1) != 0));
    f.u64s(5);
    f.printable();
    f.list(256, [&] { announced += stream_result(f, flags); });
  });
  return f.end() && payload == announced && payload <= kPayloadMax;
}

// The release decodes a stream that is listed twice, and takes each entry as an acknowledgement: results would be lost.
void read_streams(Fields& f) {
  f.u32();
  std::span<const std::byte> previous;
  f.list(kStreamsMax, [&] {
    const auto id = f.take(32);
    f.need(!std::ranges::equal(id, previous));
    previous = id;
    f.u64s(2);
  });
}

void status(Fields& f) {
  node_status(f);
  if (!f.at_end()) f.u64s(2);
  if (!f.at_end()) f.need(f.u32() <= 1'000'000);
  if (!f.at_end()) f.u64();
  if (f.at_end()) return;
  f.need(f.u32() > 0);
  f.list(kStreamsMax, [&] {
    f.name();
    f.printable();
  });
}

void measure_model(Fields& f) {
  f.list(256, [&] {
    f.need(f.u8() <= 4);
    f.text(4096);
    f.hash();
  });
  f.list(256, [&] { f.text(4096); });
  f.u32();
  f.list(64, [&] { f.need(!f.text(32).empty()); });
  const std::uint64_t time_ms = f.u32();
  f.need(time_ms >= 1 && time_ms <= 3'600'000);
}

bool profile_piece(Fields& f, std::uint64_t payload) {
  f.u64();
  f.need(f.u32() <= 1'000'000);
  f.printable();
  const std::uint64_t bytes = f.u64(), offset = f.u64();
  f.hash();
  f.u32();
  f.printable();
  return f.end() && offset <= bytes && payload == std::min<std::uint64_t>(bytes - offset, 4U << 20U);
}

bool knows(Seat seat, std::uint16_t type, Fields& f, std::uint64_t payload) {
  f.tensors_max = kTensorsMax;
  const bool is_request = seat.is_node && !seat.is_control, is_reply = !seat.is_node && !seat.is_control;
  switch (type) {
    case 24:  // INSTALL_PROGRAM
      program(f);
      return f.end() && payload == 0 && is_request;
    case 26: {  // FORWARD
      f.need(f.list(16, [&] { hop(f); }) > 0);
      const auto inner = static_cast<std::uint16_t>(f.u16());
      constexpr std::array<std::uint16_t, 10> kForwarded = {2, 16, 18, 20, 22, 24, 36, 48, 56, 57};
      f.need(std::ranges::count(kForwarded, inner) == 1);
      Fields meta(f.take(f.u32()));
      return f.end() && is_request && knows(seat, inner, meta, payload);
    }
    case 33: return result(f) == payload && f.end() && is_reply;  // RESULT
    case 49:                                                      // NODE_STATUS
      status(f);
      return f.end() && payload == 0 && !seat.is_node;
    case 52: return start_stream(f) == payload && f.end() && payload <= kPayloadMax && is_request;  // START_STREAM
    case 53:                                                                                        // END_STREAM
      f.hash();
      f.flag();
      return f.end() && payload == 0 && is_request;
    case 54:  // READ_STREAMS
      read_streams(f);
      return f.end() && payload == 0 && is_request;
    case 55: return stream_news(f, payload) && is_reply;  // STREAM_NEWS
    case 56:                                              // MEASURE_MODEL
      measure_model(f);
      return f.end() && payload == 0 && is_request;
    case 57:  // GET_PROFILE
      f.u64s(2);
      return f.end() && payload == 0 && is_request;
    case 58: return profile_piece(f, payload) && is_reply;  // PROFILE_PIECE
    default: return k107fa32.knows(seat, type, f, payload);
  }
}

}  // namespace v9ef209c
}  // namespace

// Also many tensors, streams, measuring, gates, parts, caches, stream gates, recalls and asks.
const Release k9ef209c{"9ef209c", (1U << 14U) - 1, &v9ef209c::knows};

}  // namespace tideline::releases
