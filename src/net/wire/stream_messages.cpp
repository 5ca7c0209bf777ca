#include "net/wire/stream_messages.h"

#include <algorithm>
#include <cmath>
#include <string>

#include "core/base/name.h"
#include "net/wire/coding.h"

namespace tideline::wire {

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
  if constexpr (Codec::kReading) field.emplace();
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

// Empty for the full model.
template <class Codec>
void visit_variant(Codec& codec, Ref<Codec, std::string> variant) {
  codec.message(variant, limits::kNameBytesMax);
  codec.require(variant.empty() || is_name(variant), "has a variant with an invalid name");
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

template <class Codec>
void visit(Codec& codec, Ref<Codec, EndStream> message) {
  codec.hash(message.id);
  codec.flag(message.keeps_answers);
  if (has_trailer(codec, message.claim.has_value())) visit_claim<Codec>(codec, present_value<Codec>(message.claim));
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, ReadStreams> message) {
  codec.number(message.patience_ms);
  codec.list(message.streams, limits::kNodeConnectionsMax, [](Codec& c, auto& wanted) {
    c.hash(wanted.id);
    c.number(wanted.run);
    c.number(wanted.done);
  });
  auto flags = static_cast<std::uint8_t>((message.wants_sinks ? 1 : 0) | (message.claim ? 2 : 0) | (message.wants_list ? 4 : 0) |
                                         (message.wants_loads ? 8 : 0));
  if (!has_trailer(codec, flags != 0)) return;
  codec.number(flags);
  codec.require(flags >= 1 && flags <= 15, "has empty or unknown flags");
  if constexpr (Codec::kReading) {
    message.wants_sinks = (flags & 1) != 0;
    message.wants_list = (flags & 4) != 0;
    message.wants_loads = (flags & 8) != 0;
  }
  if ((flags & 2) != 0) visit_claim<Codec>(codec, present_value<Codec>(message.claim));
}

template <class Codec>
void visit_answer(Codec& codec, Ref<Codec, StreamAnswer> answer, bool with_gates, bool with_absent) {
  codec.number(answer.number);
  codec.number(answer.taken_ms);
  codec.number(answer.latency_us);
  codec.number(answer.dropped);
  codec.number(answer.failed);
  codec.require(answer.number > 0 && answer.failed <= answer.number, "has a request without a number");
  if (answer.failed > 0) {
    visit(codec, answer.why);
    codec.require(answer.tensors.empty() && answer.stages.empty() && answer.picture_bytes == 0,
                  "has a result for a failed request");
    return;
  }
  codec.require(answer.why == ErrorMessage{}, "has an error for a successful request");
  codec.list(answer.stages, limits::kPlanStagesMax, [](Codec& c, auto& stage) {
    c.name(stage.node);
    c.number(stage.compute_ns);
    c.number(stage.coding_ns);
    c.number(stage.bytes);
  });
  visit_tensors<Codec>(codec, answer.tensors);
  for (const WireTensor& tensor : answer.tensors) codec.require(tensor.encoding == Encoding::kRaw, "has an encoded result");
  codec.number(answer.picture_bytes);
  if (with_absent) visit_absent<Codec>(codec, answer.absent);
  if (!with_gates) return;
  codec.number(answer.ending);
  codec.require(answer.ending <= limits::kExitsMax, "reports an early exit without a gate");
  visit_cache_words<Codec>(codec, answer.caches);
  visit_cache_words<Codec>(codec, answer.gates);
}

bool says_gates(const StreamAnswer& answer) { return answer.ending > 0 || !answer.caches.empty() || !answer.gates.empty(); }

bool says_absent(const StreamAnswer& answer) { return !answer.absent.empty(); }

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

bool has_loads(const StreamNews& message) {
  return std::ranges::any_of(message.streams, [](const StreamNews::Stream& stream) { return stream.load.format.width > 0; });
}

bool has_counts(const StreamNews& message) {
  return std::ranges::any_of(message.streams, [](const StreamNews::Stream& stream) { return !stream.counts.empty(); });
}

bool has_variants_or_counts(const StreamNews& message) {
  return has_counts(message) || std::ranges::any_of(message.streams, [](const StreamNews::Stream& stream) {
           return std::ranges::any_of(stream.answers, [](const StreamAnswer& answer) { return !answer.variant.empty(); });
         });
}

// What follows the sinks, for a caller that knows terms.
template <class Codec>
void visit_list_and_refusal(Codec& codec, Ref<Codec, StreamNews> message) {
  codec.list(message.listed, limits::kNodeConnectionsMax, visit_listed<Codec>);
  bool is_refused = message.refused.has_value();
  codec.flag(is_refused);
  if (is_refused) {
    auto& held = present_value<Codec>(message.refused);
    codec.number(held.term);
    codec.flag(held.is_holder_newer);
  }
  if (!has_trailer(codec, has_loads(message) || has_variants_or_counts(message))) {
    codec.require(is_refused || !message.listed.empty(), "has an empty list of streams");
    return;
  }
  for (auto& stream : message.streams) visit_load<Codec>(codec, stream.load);
  if (!has_trailer(codec, has_variants_or_counts(message)))
    return codec.require(has_loads(message), "has only empty camera loads");
  for (auto& stream : message.streams)
    for (auto& answer : stream.answers) visit_variant<Codec>(codec, answer.variant);
  if (!has_trailer(codec, has_counts(message))) return codec.require(has_variants_or_counts(message), "has only empty variants");
  for (auto& stream : message.streams) codec.blob(stream.counts);
  codec.require(has_counts(message), "has only empty counts");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, StreamNews> message) {
  int previous = -1;
  codec.list(message.streams, limits::kNodeConnectionsMax, [&previous](Codec& c, auto& stream) {
    c.number(stream.index);
    c.require(stream.index < limits::kNodeConnectionsMax && stream.index > previous, "has streams out of order");
    previous = stream.index;
    const bool has_gates = std::any_of(stream.answers.begin(), stream.answers.end(), says_gates);
    const bool has_absent = std::any_of(stream.answers.begin(), stream.answers.end(), says_absent);
    auto flags = static_cast<std::uint8_t>((stream.exists ? 1 : 0) | (stream.is_up ? 2 : 0) | (stream.has_ended ? 4 : 0) |
                                           (stream.lacks_plan ? 8 : 0) | (has_gates ? 16 : 0) | (has_absent ? 32 : 0) |
                                           (stream.is_on_fallback ? 64 : 0) | (stream.lacks_fallback ? 128 : 0));
    c.number(flags);
    c.require(flags == 0 || (flags & 1) != 0, "has a stream with unknown flags");
    if constexpr (Codec::kReading) {
      stream.exists = (flags & 1) != 0;
      stream.is_up = (flags & 2) != 0;
      stream.has_ended = (flags & 4) != 0;
      stream.lacks_plan = (flags & 8) != 0;
      stream.is_on_fallback = (flags & 64) != 0;
      stream.lacks_fallback = (flags & 128) != 0;
    }
    c.number(stream.run);
    c.number(stream.pictures);
    c.number(stream.damaged);
    c.number(stream.waiting);
    c.number(stream.lost);
    c.message(stream.trouble, limits::kWireMessageBytesMax);
    c.list(stream.answers, limits::kAnswersKeptPerSession,
           [flags](Codec& each, auto& answer) { visit_answer<Codec>(each, answer, (flags & 16) != 0, (flags & 32) != 0); });
    c.require((flags & 16) == 0 || std::any_of(stream.answers.begin(), stream.answers.end(), says_gates),
              "has the gate flag but no gate result");
    c.require((flags & 32) == 0 || std::any_of(stream.answers.begin(), stream.answers.end(), says_absent),
              "has the flag for missing nodes but lists none");
  });
  const bool has_more =
      !message.listed.empty() || message.refused.has_value() || has_loads(message) || has_variants_or_counts(message);
  if (!has_trailer(codec, has_more || !message.sinks.empty())) return;
  codec.list(message.sinks, limits::kAnswerSinksMax, [](Codec& c, auto& sink) {
    c.name(sink.name);
    c.name(sink.kind);
    c.number(sink.delivered);
    c.number(sink.queued);
    c.number(sink.lost);
    c.message(sink.error, StreamNews::Sink::kErrorBytesMax);
    c.message(sink.last_error, StreamNews::Sink::kErrorBytesMax);
  });
  if (has_trailer(codec, has_more)) return visit_list_and_refusal<Codec>(codec, message);
  codec.require(!message.sinks.empty(), "has an empty list of sinks");
}

void cut_for(std::uint64_t capabilities, StreamNews& news) {
  if ((capabilities & kCapTaskPrograms) == 0)
    for (StreamNews::Stream& stream : news.streams) stream.counts.clear();
  for (StreamNews::Stream& stream : news.streams)
    for (StreamAnswer& answer : stream.answers) {
      if ((capabilities & kCapAsks) == 0) answer.absent.clear();
      if ((capabilities & kCapStreamVariants) == 0) answer.variant.clear();
      if ((capabilities & kCapSharedCaches) == 0 || (capabilities & kCapExpiry) == 0)
        for (std::vector<CacheWord>* words : {&answer.caches, &answer.gates})
          for (CacheWord& word : *words) word.is_shared = false;
      if ((capabilities & kCapExpiry) == 0)
        for (std::vector<CacheWord>* words : {&answer.caches, &answer.gates})
          for (CacheWord& word : *words) word.age_ms.reset();
      if ((capabilities & kCapStreamGates) != 0) continue;
      answer.ending = 0;
      answer.caches.clear();
      answer.gates.clear();
    }
}

std::uint64_t payload_bytes_of(const StreamAnswer& answer) { return sum_of_bytes(answer.tensors) + answer.picture_bytes; }

template <>
bool fits_payload(const StartStream& message, std::uint64_t payload_bytes) {
  return payload_bytes <= limits::kPingPayloadBytesMax && payload_bytes == sum_of_bytes(message.tensors) + message.program_bytes +
                                                                               message.description_bytes + message.format_bytes;
}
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

TIDELINE_WIRE_CODING(StartStream);
TIDELINE_WIRE_CODING(EndStream);
TIDELINE_WIRE_CODING(ReadStreams);
TIDELINE_WIRE_CODING(StreamNews);

}  // namespace tideline::wire
