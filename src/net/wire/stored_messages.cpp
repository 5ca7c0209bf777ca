// The two layouts that a node's store and task programs hold: START_STREAM, which is also sent, and the head of a result. They
// grow only by trailers, so that every stored one stays readable.
#include "net/wire/stored_messages.h"

#include <algorithm>
#include <string>

#include "net/wire/stored_coding.h"

namespace tideline::wire {

// Whether an optional last field follows; `is_set` is what a writer knows.
template <class Codec>
bool has_trailer([[maybe_unused]] Codec& codec, [[maybe_unused]] bool is_set) {
  if constexpr (Codec::kReading)
    return !codec.at_end();
  else
    return is_set;
}

// One of each kind.
constexpr std::size_t kPictureGatesMax = 2;

enum class PictureGateKind : std::uint8_t { kPlainMotion = 0, kCache = 1, kMotion = 2 };

template <class Codec>
void visit_motion_gate(Codec& codec, Ref<Codec, PictureGate> gate, bool is_plain) {
  bool has_least = gate.least.has_value();
  if (!is_plain) codec.flag(has_least);
  double least = gate.least.value_or(0);
  if (has_least) visit_share_of_one<Codec>(codec, least);
  if constexpr (Codec::kReading) gate.least = has_least ? std::optional(least) : std::nullopt;
  if (is_plain) return codec.require(has_least && gate.cells == 0, "has motion by region without a maximum age");
  codec.number(gate.cells);
  codec.number(gate.threshold);
  codec.require(gate.cells == 0 ? has_least : gate.cells <= kMotionGridSide * kMotionGridSide && gate.threshold > 0,
                "has a motion filter with an invalid measure");
  visit_max_age<Codec>(codec, gate.max_age_ms);
}

template <class Codec>
void visit_picture_gate(Codec& codec, Ref<Codec, PictureGate> gate) {
  using enum PictureGateKind;
  PictureGateKind kind = gate.cache ? kCache : gate.max_age_ms > 0 ? kMotion : kPlainMotion;
  codec.number(kind);
  codec.require(kind <= kMotion, "has an unknown kind of gate");
  if (kind != kCache) return visit_motion_gate<Codec>(codec, gate, kind == kPlainMotion);
  if constexpr (Codec::kReading) gate.cache.emplace();
  visit_cache<Codec>(codec, *gate.cache);
  codec.require(gate.cache->distance <= 64, "has a cache with an invalid distance");
  codec.require(!gate.cache->shared, "has a shared cache of pictures");
}

template <class Codec>
void visit_stream_sink(Codec& codec, Ref<Codec, StreamSink> sink) {
  codec.name(sink.name);
  codec.list(sink.classes, StreamSink::kClassesMax, [](Codec& c, auto& label) { c.text(label, limits::kLabelBytesMax); });
  visit_share_of_one<Codec>(codec, sink.score);
  codec.flag(sink.changes);
}

// For an optional field that is known to be present: a reader creates it.
template <class Codec, class Optional>
auto& present_value(Optional& field) {
  if constexpr (Codec::kReading) field = typename Optional::value_type{};
  return *field;
}

template <class Codec>
void visit_stream_plan(Codec& codec, Ref<Codec, std::vector<StartStream::Part>> parts,
                       Ref<Codec, std::vector<std::uint32_t>> roots) {
  codec.list(parts, limits::kPlanHopsMax, [](Codec& c, auto& part) {
    c.list(part.way, limits::kForwardHopsMax, [](Codec& each, auto& hop) {
      each.name(hop.node);
      each.message(hop.address, limits::kWireMessageBytesMax);
    });
    visit(c, part.program);
  });
  codec.require(!parts.empty() && parts.front().way.empty(), "has a plan that does not begin at its node");
  codec.list(roots, limits::kPlanStagesMax, [](Codec& c, auto& root) { c.number(root); });
}

template <class Codec>
void visit_stream_settings(Codec& codec, Ref<Codec, StartStream> message) {
  codec.hash(message.id);
  codec.name(message.task);
  codec.name(message.camera);
  codec.number(message.interval_us);
  codec.number(message.patience_us);
  codec.number(message.in_flight);
  codec.require(message.interval_us >= 1 && message.patience_us >= 1, "has a stream with an invalid period or timeout");
  codec.require(message.in_flight >= 1 && message.in_flight <= limits::kStreamInFlightMax,
                "has too many requests at once, or none");
  const bool has_gates = !message.endings.empty() || !message.gates.empty();
  auto flags = static_cast<std::uint8_t>((message.wants_pictures ? 1 : 0) | (has_gates ? 2 : 0) |
                                         (message.moment_age_ms > 0 ? 4 : 0) | (message.sinks.empty() ? 0 : 8) |
                                         (message.claim ? 16 : 0) | (message.description_bytes > 0 ? 32 : 0) |
                                         (message.fallback_parts.empty() ? 0 : 64) | (message.frame_scale.empty() ? 0 : 128));
  codec.number(flags);
  if constexpr (Codec::kReading) message.wants_pictures = (flags & 1) != 0;
  codec.number(message.picture);
  codec.require(message.picture < limits::kFrameTensorsMax, "has an invalid input index for its image");
  visit_tensors<Codec>(codec, message.tensors);
  visit_stream_plan<Codec>(codec, message.parts, message.roots);
  codec.list(message.outputs, limits::kFrameTensorsMax, [](Codec& c, auto& spec) { visit_spec<Codec>(c, spec); });
  codec.require(!message.outputs.empty(), "has a plan without a result");
  if ((flags & 4) != 0) {
    codec.number(message.moment_age_ms);
    codec.require(message.moment_age_ms > 0 && !message.wants_pictures && message.gates.empty(),
                  "has an invalid frame age, image request or gate for a multi-view stream");
  }
  if ((flags & 8) != 0) {
    codec.list(message.sinks, limits::kAnswerSinksMax, visit_stream_sink<Codec>);
    codec.number(message.format_bytes);
    codec.require(!message.sinks.empty(), "has the sink flag but no sink");
  }
  codec.require(message.sinks.empty() == (message.format_bytes == 0), "has sinks without a result format, or the reverse");
  if ((flags & 16) != 0) visit_claim<Codec>(codec, present_value<Codec>(message.claim));
  if ((flags & 32) != 0) {
    codec.number(message.description_bytes);
    codec.require(message.description_bytes > 0, "has the description flag but no description");
  }
  if ((flags & 64) != 0) visit_stream_plan<Codec>(codec, message.fallback_parts, message.fallback_roots);
  if ((flags & 128) != 0) {
    codec.message(message.frame_scale, StartStream::kFrameScaleBytesMax);
    codec.flag(message.takes_pixels);
    codec.require(!message.frame_scale.empty(), "has the scale flag but no scale");
  }
  if ((flags & 2) == 0) return;
  codec.list(message.endings, limits::kExitsMax, [](Codec& c, auto& ending) {
    c.list(ending, limits::kFrameTensorsMax, [](Codec& each, auto& spec) { visit_spec<Codec>(each, spec); });
    c.require(!ending.empty(), "has an ending without a result");
  });
  codec.list(message.gates, kPictureGatesMax, visit_picture_gate<Codec>);
  codec.require(!message.endings.empty() || !message.gates.empty(), "says that it has gates, and has none");
  const auto caches =
      std::count_if(message.gates.begin(), message.gates.end(), [](const PictureGate& gate) { return gate.cache.has_value(); });
  codec.require(caches <= 1 && message.gates.size() - static_cast<std::size_t>(caches) <= 1, "has two gates of the same kind");
}

template <class Codec>
void visit_hedging(Codec& codec, Ref<Codec, StartStream::Hedging> hedging) {
  codec.number(hedging.spare_rank);
  codec.require(hedging.spare_rank != 0, "has an empty rank");
  codec.flag(hedging.duplicates);
  codec.number(hedging.deadline_ms);
  codec.number(hedging.first_ms);
  codec.number(hedging.fallback_ms);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, StartStream> message) {
  visit_stream_settings<Codec>(codec, message);
  const auto has_variant = [&] { return !message.variant.empty() || !message.fallback_variant.empty(); };
  const auto has_more = [&] { return message.every_frame || message.program_bytes > 0 || message.hedging; };
  if (!has_trailer(codec, has_variant() || has_more())) return;
  visit_variant<Codec>(codec, message.variant);
  visit_variant<Codec>(codec, message.fallback_variant);
  if (has_trailer(codec, has_more())) {
    codec.flag(message.every_frame);
    if (has_trailer(codec, message.program_bytes > 0 || message.hedging)) {
      codec.number(message.program_bytes);
      if (has_trailer(codec, message.hedging.has_value())) visit_hedging<Codec>(codec, present_value<Codec>(message.hedging));
      codec.require((message.program_bytes > 0 || message.hedging) && message.moment_age_ms == 0,
                    "has an empty program, or one for a group");
    }
    codec.require(has_more(), "has an unset flag at its end");
  }
  codec.require(has_variant() || has_more(), "has only empty variants");
  codec.require(message.fallback_variant.empty() || !message.fallback_parts.empty(), "has a fall-back variant without a plan");
}

template <>
bool fits_payload(const StartStream& message, std::uint64_t payload_bytes) {
  return payload_bytes <= limits::kPingPayloadBytesMax && payload_bytes == sum_of_bytes(message.tensors) + message.program_bytes +
                                                                               message.description_bytes + message.format_bytes;
}

TIDELINE_WIRE_CODING(StartStream);

template <class Codec>
void visit_zeros(Codec& codec, int count) {
  for (std::uint8_t zero = 0; count > 0; --count) {
    codec.number(zero);
    codec.require(zero == 0, "has more than a stored result");
  }
}

template <class Codec>
void visit_one(Codec& codec) {
  std::uint16_t count = 1;
  codec.number(count);
  codec.require(count == 1, "is not one stored result");
}

// Protocol 1's STREAM_NEWS of one stream with one result. Its other fields are zero.
template <class Codec>
void visit_stored(Codec& codec, Ref<Codec, StoredResult> result) {
  constexpr std::uint8_t kExists = 1, kHasGates = 16, kHasAbsent = 32;
  auto& answer = result.answer;
  const bool has_gates = answer.ending > 0 || !answer.caches.empty() || !answer.gates.empty();
  auto flags = static_cast<std::uint8_t>(kExists | (has_gates ? kHasGates : 0) | (answer.absent.empty() ? 0 : kHasAbsent));
  visit_one(codec);
  visit_zeros(codec, 2);  // index
  codec.number(flags);
  codec.number(result.run);
  visit_zeros(codec, 8);  // pictures
  codec.number(result.checksum);
  visit_zeros(codec, 8 + 8 + 2);  // waiting, lost, trouble
  visit_one(codec);
  visit_answer<Codec>(codec, answer, (flags & kHasGates) != 0, (flags & kHasAbsent) != 0);
  if (!has_trailer(codec, !answer.variant.empty() || answer.failed > 0)) return;
  visit_zeros(codec, 2 + 2 + 1 + 13);  // sinks, listed, refused, load
  visit_variant<Codec>(codec, answer.variant);
  if (answer.failed > 0 && has_trailer(codec, true)) visit_error_details<Codec>(codec, answer.why);
}

Status encode_stored(const StoredResult& result, std::vector<std::byte>& head) {
  Writer writer(head);
  visit_stored<Writer>(writer, result);
  return writer.status();
}

Result<StoredResult> decode_stored(std::span<const std::byte> head, std::uint64_t payload_bytes) {
  Reader reader(head);
  StoredResult result;
  visit_stored<Reader>(reader, result);
  reader.require(payload_bytes == payload_bytes_of(result.answer), "has a payload of another size than it announces");
  TIDELINE_CHECK_OK(reader.status());
  return result;
}

}  // namespace tideline::wire
