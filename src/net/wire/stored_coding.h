// The parts of messages that are also stored: a node's store holds START_STREAM with its programs, and results with their tensors
// and errors (docs/internals/stored-formats.md). Every layout here must stay readable.
#pragma once

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include "core/base/cache_rules.h"
#include "core/base/error_kinds.h"
#include "core/base/name.h"
#include "core/codec/video.h"
#include "core/tensor/strings.h"
#include "net/wire/coding.h"
#include "net/wire/stream_messages.h"

namespace tideline::wire {

template <class Codec>
void visit_error_code(Codec& codec, Ref<Codec, ErrorCode> code) {
  codec.number(code);
  codec.require(code >= ErrorCode::kInvalidArgument && code <= kLastErrorCode, "has an unknown error code");
}

// The code, node and text.
template <class Codec>
void visit_error_head(Codec& codec, Ref<Codec, Error> error) {
  visit_error_code<Codec>(codec, error.code);
  // An error must always be sayable, also about a peer that is known only by its address.
  std::string node = is_node_name(error.node) ? error.node : "";
  codec.name(node, true);
  if constexpr (Codec::kReading) error.node = std::move(node);
  codec.message(error.message, limits::kWireErrorBytesMax);
}

template <class Codec>
void visit_error_details(Codec& codec, Ref<Codec, Error> error) {
  std::string reason(to_string(error.reason));
  codec.name(reason, true);
  if constexpr (Codec::kReading) error.reason = error_reason_named(reason);
  codec.message(error.cause, limits::kWireErrorBytesMax);
  codec.message(error.fix, limits::kWireMessageBytesMax);
  visit_optional(codec, error.place, [](Codec& c, auto& place) {
    c.message(place.file, limits::kWireMessageBytesMax);
    c.number(place.line);
    c.number(place.column);
    c.message(place.key, limits::kWireMessageBytesMax);
  });
}

template <class Codec>
void visit_error(Codec& codec, Ref<Codec, Error> error) {
  visit_error_head<Codec>(codec, error);
  visit_error_details<Codec>(codec, error);
}

// Always two bytes. Who installs the stage checks that it knows the scheme.
template <class Codec>
void visit_hop_codec(Codec& codec, Ref<Codec, tideline::Codec> hop) {
  codec.number(hop.scheme);
  if (hop.scheme == Scheme::kJpeg || hop.scheme == kScaledVideo)
    codec.number(hop.quality);
  else
    codec.number(hop.packing);
}

template <class Codec>
void visit_names(Codec& codec, Ref<Codec, std::vector<std::string>> names) {
  codec.list(names, limits::kFrameTensorsMax, [](Codec& c, auto& text) { c.text(text, limits::kWireTextBytesMax); });
}

template <class Codec>
void visit_share(Codec& codec, Ref<Codec, Share> share, bool calls) {
  codec.number(share.compute_ppm);
  codec.number(share.burst_ms);
  codec.number(share.link_bytes_per_s);
  codec.number(share.link_total_bytes_per_s);
  codec.require(share.compute_ppm <= limits::kShareMax && share.burst_ms <= limits::kShareBurstMsMax, "has too large a share");
  codec.require(share.compute_ppm > 0 || share.link_bytes_per_s > 0, "has an empty share");
  codec.require(share.link_bytes_per_s == 0 ? share.link_total_bytes_per_s == 0
                                            : calls && share.link_bytes_per_s <= share.link_total_bytes_per_s,
                "has a share of no link, or more than there is");
  codec.require(share.link_total_bytes_per_s <= limits::kShareLinkBytesMax, "has a link speed out of range");
}

template <class Codec>
void visit_claim(Codec& codec, Ref<Codec, FleetClaim> claim) {
  codec.hash(claim.fleet);
  codec.number(claim.term);
  codec.number(claim.holder);
  codec.number(claim.uptime_ms);
  codec.require(claim.term > 0, "has a claim without a term");
}

// Any bits that are a number within the ends.
template <class Codec>
void visit_share_of_one(Codec& codec, Ref<Codec, double> value) {
  visit_real<Codec>(codec, value);
  codec.require(value >= 0 && value <= 1, "has a threshold outside of 0 to 1");
}

template <class Codec>
void visit_optional_hash(Codec& codec, Ref<Codec, std::optional<Sha256>> hash) {
  visit_optional(codec, hash, [](Codec& c, auto& value) { c.hash(value); });
}

template <class Codec>
void visit_max_age(Codec& codec, Ref<Codec, std::uint32_t> max_age_ms) {
  codec.number(max_age_ms);
  codec.require(max_age_ms >= 1 && max_age_ms <= kMaxAgeLimitMs, "has an impossible maximum age");
}

// Set in a cache's `eviction` and in a cache word's `what` when an age follows.
inline constexpr std::uint8_t kAgeFollows = 128;
// Set in the same bytes for a shared cache, and for a hit on another member's result.
inline constexpr std::uint8_t kIsShared = 64;
// The last rule of StageCache::same_by. Stored caches may have the top bit set, which means nothing.
inline constexpr std::uint8_t kSameByMax = 6, kSameByMask = 127;

template <class Codec>
void visit_cache(Codec& codec, Ref<Codec, StageCache> cache) {
  codec.number(cache.number);
  codec.number(cache.size);
  codec.number(cache.answer_bytes);
  codec.require(cache.number < limits::kExitsMax && cache.size >= 1 && cache.size <= kCacheEntriesMax &&
                    cache.answer_bytes >= 1 && cache.answer_bytes <= limits::kFramePayloadBytesMax,
                "has a cache of an impossible size");
  codec.number(cache.distance);
  codec.require(cache.distance <= kFeatureKeyBits, "has a cache with an impossible distance");
  visit_share_of_one<Codec>(codec, cache.check);
  auto eviction =
      static_cast<std::uint8_t>(cache.eviction | (cache.max_age_ms > 0 ? kAgeFollows : 0) | (cache.shared ? kIsShared : 0));
  codec.number(eviction);
  if constexpr (Codec::kReading) cache.eviction = static_cast<std::uint8_t>(eviction & ~(kAgeFollows | kIsShared));
  codec.number(cache.same_by);
  if constexpr (Codec::kReading) cache.same_by &= kSameByMask;
  codec.number(cache.classes);
  codec.require(
      cache.eviction <= 1 && cache.same_by <= kSameByMax && cache.classes >= 1 && cache.classes <= limits::kBoxClassesMax,
      "has a cache with an unknown rule");
  if ((eviction & kAgeFollows) != 0) visit_max_age<Codec>(codec, cache.max_age_ms);
  if ((eviction & kIsShared) == 0) return;
  codec.require(cache.max_age_ms > 0, "has a shared cache without a maximum age");
  if constexpr (Codec::kReading) cache.shared.emplace();
  if (!cache.shared) return;
  codec.name(cache.shared->name);
  codec.hash(cache.shared->results);
  codec.number(cache.shared->member);
}

template <class Codec>
void visit_cache_words(Codec& codec, Ref<Codec, std::vector<CacheWord>> words) {
  codec.list(words, limits::kExitsMax, [](Codec& c, auto& word) {
    auto flagged = static_cast<std::uint8_t>(static_cast<std::uint8_t>(word.what) | (word.age_ms ? kAgeFollows : 0) |
                                             (word.is_shared ? kIsShared : 0));
    c.number(word.cache);
    c.number(flagged);
    const auto what = static_cast<std::uint8_t>(flagged & ~(kAgeFollows | kIsShared));
    c.require(word.cache < limits::kExitsMax && what >= 1 && what <= 3, "has an unknown cache status");
    if constexpr (Codec::kReading) word.what = static_cast<CacheWord::What>(what);
    if constexpr (Codec::kReading) word.is_shared = (flagged & kIsShared) != 0;
    if ((flagged & kAgeFollows) == 0) return c.require(!word.is_shared, "has a shared hit without an age");
    c.require(word.what == CacheWord::What::kAnswered, "has the age of a result that was not repeated");
    std::uint32_t age_ms = word.age_ms.value_or(0);
    c.number(age_ms);
    if constexpr (Codec::kReading) word.age_ms = age_ms;
  });
}

template <class Codec>
void visit_spec(Codec& codec, Ref<Codec, TensorSpec> spec) {
  codec.text(spec.name, limits::kWireTextBytesMax);
  codec.number(spec.dtype);
  auto rank = static_cast<std::uint8_t>(std::min<std::size_t>(spec.shape.size(), 255));
  codec.number(rank);
  codec.require(rank <= limits::kTensorRankMax, "has a tensor with too many dimensions");
  if constexpr (Codec::kReading) spec.shape.resize(rank <= limits::kTensorRankMax ? rank : 0);
  for (auto& dimension : spec.shape) {
    codec.number(dimension);
    codec.require(dimension >= kUnknownDim || (dimension == kUnknownRank && rank == 1), "has an invalid dimension");
  }
}

template <class Codec>
void visit_absent(Codec& codec, Ref<Codec, std::vector<Absent>> absent) {
  codec.list(absent, limits::kPlanHopsMax, [](Codec& c, auto& one) {
    c.number(one.gate);
    c.name(one.node);
    visit_error_code<Codec>(c, one.code);
    c.message(one.message, kAbsentMessageMax);
  });
}

template <class Codec>
void visit_ask(Codec& codec, Ref<Codec, StageAsk> ask, std::size_t tensors) {
  codec.number(ask.what);
  codec.require(ask.what <= StageAsk::What::kAnswer, "asks for something unknown");
  const bool is_answer = ask.what == StageAsk::What::kAnswer;
  codec.number(ask.patience_ms);
  visit_hop_codec<Codec>(codec, ask.codec);
  visit_spec<Codec>(codec, ask.present);
  codec.number(ask.endings);
  codec.require(ask.endings <= limits::kExitsMax && (is_answer ? ask.present == TensorSpec{} : ask.endings == 0),
                "requests a final result and processes it further");
  codec.list(ask.branches, limits::kNodeNextPerCallerMax, [&](Codec& c, auto& branch) {
    c.name(branch.node);
    c.message(branch.address, limits::kWireMessageBytesMax);
    c.number(branch.stage);
    c.require(branch.stage < limits::kPlanStagesMax, "asks for a stage that no plan has");
    c.blob(branch.program);
    c.require(branch.program.empty() || ask.what == StageAsk::What::kRun, "sends stages to a node that runs none");
    c.list(branch.sends, limits::kFrameTensorsMax, [&](Codec& each, auto& position) {
      each.number(position);
      each.require(position < tensors, "sends a tensor that is not there");
    });
    c.list(branch.answers, limits::kFrameTensorsMax, [](Codec& each, auto& spec) {
      visit_spec<Codec>(each, spec);
      const auto bytes = byte_size(spec.dtype, spec.shape);
      each.require(bytes && *bytes > 0 && *bytes <= limits::kFramePayloadBytesMax, "awaits a tensor without a size");
    });
    c.require(!branch.address.empty() && !branch.sends.empty() && branch.answers.empty() == is_answer,
              "has a branch without inputs or outputs");
  });
  codec.require(is_answer ? ask.branches.size() == 1 : !ask.branches.empty(), "has a wrong number of branches");
  if (ask.present == TensorSpec{}) return;
  const auto bytes = byte_size(ask.present.dtype, ask.present.shape);
  codec.require(
      !ask.present.name.empty() && ask.present.dtype == DType::kFloat32 && bytes && *bytes == sizeof(float) * ask.branches.size(),
      "has counts that do not match its branches");
}

template <class Codec>
void visit_gate(Codec& codec, Ref<Codec, StageGate> gate) {
  codec.number(gate.ending);
  const bool asks = gate.ending == StageGate::kAsks;
  if constexpr (Codec::kReading) {
    if (gate.ending == 0) gate.cache.emplace();
    if (asks) gate.ask.emplace();
  }
  codec.require(
      (gate.ending <= limits::kExitsMax || asks) && gate.cache.has_value() == (gate.ending == 0) && gate.ask.has_value() == asks,
      "has a gate without an ending");
  visit_optional_hash<Codec>(codec, gate.before);
  visit_names<Codec>(codec, gate.tensors);
  if (gate.ending == 0) {
    codec.require(!gate.tensors.empty(), "has a cache without tensors");
    return gate.cache ? visit_cache<Codec>(codec, *gate.cache) : void();
  }
  if (asks) return gate.ask ? visit_ask<Codec>(codec, *gate.ask, gate.tensors.size()) : void();
  codec.hash(gate.head);
  visit_names<Codec>(codec, gate.scores);
  codec.require(!gate.tensors.empty() && !gate.scores.empty(), "has a gate without tensors");
  codec.number(gate.measure);
  codec.require(gate.measure <= 2, "has a gate with an unknown measure");
  codec.flag(gate.is_probability);
  visit_share_of_one<Codec>(codec, gate.threshold);
  codec.list(gate.classes, limits::kBoxClassesMax, [](Codec& c, auto& one) {
    c.number(one.index);
    visit_share_of_one<Codec>(c, one.threshold);
  });
  visit_optional_hash<Codec>(codec, gate.finish);
  visit_names<Codec>(codec, gate.outputs);
  codec.require(gate.finish.has_value() == !gate.outputs.empty(), "has a gate whose outputs do not match its final segment");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, InstallProgram> message) {
  codec.number(message.epoch);
  int previous = -1;
  codec.list(message.stages, limits::kPlanStagesMax, [&previous](Codec& c, auto& stage) {
    c.number(stage.id);
    c.require(stage.id<limits::kPlanStagesMax&& static_cast<int>(stage.id)> previous, "has stages out of order, or one too many");
    previous = static_cast<int>(stage.id);
    visit_optional_hash<Codec>(c, stage.segment);
    visit_names<Codec>(c, stage.inputs);
    visit_names<Codec>(c, stage.outputs);
    c.require(!stage.inputs.empty(), "has a stage without tensors");
    c.flag(stage.on_answer);
    c.number(stage.after);
    c.require(stage.on_answer ? stage.after < stage.id : stage.after == 0, "has a stage that fires before what it waits for");
    // Bit 1: codecs follow, which raw ones need not. Bit 2: a share does, unless there is none. Bit 4: so do gates. Bit 5: so
    // does how many outputs are sent of an answer that is kept. Bit 6: it hears of caches. Bit 7: so does another byte of flags,
    // of which bit 0 says that inputs are kept. Stored stages may have its bits 1 and 2 set, which mean nothing.
    constexpr tideline::Codec kNone;
    auto flags = static_cast<std::uint8_t>(
        (stage.calls ? 1 : 0) | (stage.codec_in != kNone || stage.codec_out != kNone ? 2 : 0) | (stage.share != Share{} ? 4 : 0) |
        (stage.keeps_answer ? 8 : 0) | (!stage.gates.empty() || stage.early_answers > 0 ? 16 : 0) |
        (stage.sent_outputs > 0 ? 32 : 0) | (stage.hears_caches ? 64 : 0) | (stage.kept_inputs > 0 ? 128 : 0));
    c.number(flags);
    if constexpr (Codec::kReading) {
      stage.calls = (flags & 1) != 0;
      stage.keeps_answer = (flags & 8) != 0;
      stage.hears_caches = (flags & 64) != 0;
    }
    c.require(!stage.keeps_answer || (!stage.calls && !stage.outputs.empty()), "stores the result of a stage that has none");
    c.require(!stage.outputs.empty() || !stage.calls, "has a stage that calls without tensors");
    c.require(!stage.hears_caches || stage.calls, "expects a cache status without calling a node");
    c.number(stage.next);
    c.name(stage.next_node, true);
    c.message(stage.next_address, limits::kWireMessageBytesMax);
    c.require(stage.calls == !stage.next_node.empty() && stage.calls == !stage.next_address.empty(),
              "names a next node where none is called, or none where one is");
    c.require(stage.calls ? stage.next > stage.id && stage.next < limits::kPlanStagesMax : stage.next == 0,
              "calls an earlier stage");
    if ((flags & 2) != 0) {
      visit_hop_codec<Codec>(c, stage.codec_in);
      visit_hop_codec<Codec>(c, stage.codec_out);
      c.require(stage.codec_in != kNone || stage.codec_out != kNone, "has the codec flag without a codec");
    }
    if ((flags & 4) != 0) visit_share<Codec>(c, stage.share, stage.calls);
    if ((flags & 16) != 0) {
      c.list(stage.gates, limits::kExitsMax, visit_gate<Codec>);
      c.number(stage.early_answers);
      c.require(stage.early_answers <= limits::kExitsMax && (stage.calls || stage.early_answers == 0),
                "expects early results without calling a node");
      c.require(!stage.gates.empty() || stage.early_answers > 0, "has the gate flag without a gate");
      c.require(!stage.keeps_answer, "stores a result that may exit early");
    }
    if ((flags & 32) != 0) {
      c.number(stage.sent_outputs);
      c.require(stage.keeps_answer && stage.sent_outputs > 0 && stage.sent_outputs < stage.outputs.size(),
                "sends part of a result without storing the rest");
    }
    if ((flags & 128) == 0) return;
    std::uint8_t more = 1;
    c.number(more);
    c.require(more >= 1 && more <= 7, "has a stage with unknown flags");
    if ((more & 1) != 0) {
      c.number(stage.kept_inputs);
      c.require(stage.kept_inputs > 0 && stage.kept_inputs <= stage.inputs.size(), "has a wrong number of stored inputs");
      c.require(stage.segment && stage.gates.empty() && !stage.on_answer && stage.codec_in == kNone,
                "reads stored inputs in a stage that cannot");
    }
  });
  codec.require(!message.stages.empty(), "has no stage");
}

inline bool fits_encoded(std::uint64_t bytes, std::uint64_t raw_bytes, std::size_t rank) {
  return bytes >= encoded_head_bytes(rank) && bytes - encoded_head_bytes(rank) <= raw_bytes;
}

template <class Codec>
void visit_tensors(Codec& codec, Ref<Codec, std::vector<WireTensor>> tensors) {
  int previous = -1;
  codec.list(tensors, limits::kFrameTensorsMax, [&previous](Codec& c, auto& tensor) {
    c.number(tensor.index);
    c.require(tensor.index > previous, "has tensors out of order or twice");
    previous = tensor.index;
    c.number(tensor.dtype);
    c.number(tensor.encoding);
    c.require(tensor.encoding == Encoding::kRaw || tensor.encoding == Encoding::kCoded, "has a tensor in an unknown encoding");
    auto rank = static_cast<std::uint8_t>(tensor.shape.size());
    c.require(tensor.shape.size() <= limits::kTensorRankMax, "has a tensor with too many dimensions");
    c.number(rank);
    c.require(rank <= limits::kTensorRankMax, "has a tensor with too many dimensions");
    if constexpr (Codec::kReading) tensor.shape.resize(rank <= limits::kTensorRankMax ? rank : 0);
    for (auto& dimension : tensor.shape) c.number(dimension);
    c.number(tensor.bytes);
    if (tensor.dtype == DType::kString) {
      const auto least = least_byte_size(tensor.dtype, tensor.shape);
      c.require(
          least && *least <= tensor.bytes && tensor.bytes <= limits::kFramePayloadBytesMax && tensor.encoding == Encoding::kRaw,
          "has strings that are encoded, or whose size does not fit their shape");
      return;
    }
    const auto expected = byte_size(tensor.dtype, tensor.shape);
    const bool fits =
        expected && (tensor.encoding == Encoding::kRaw ? *expected == tensor.bytes
                                                       : fits_encoded(tensor.bytes, *expected, tensor.shape.size()));
    c.require(fits, "has a tensor whose size is not what its type and shape say");
    c.require(expected && *expected <= limits::kFramePayloadBytesMax, "has a tensor that is too large for a frame");
  });
}

// Empty for the full model.
template <class Codec>
void visit_variant(Codec& codec, Ref<Codec, std::string> variant) {
  codec.message(variant, limits::kNameBytesMax);
  codec.require(variant.empty() || is_name(variant), "has a variant with an invalid name");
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
    visit_error_head<Codec>(codec, answer.why);
    codec.require(answer.tensors.empty() && answer.stages.empty() && answer.picture_bytes == 0,
                  "has a result for a failed request");
    return;
  }
  codec.require(answer.why == Error{}, "has an error for a successful request");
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

template <class Codec>
void visit_answer_trailer(Codec& codec, Ref<Codec, StreamAnswer> answer) {
  visit_variant<Codec>(codec, answer.variant);
  if (answer.failed > 0) visit_error_details<Codec>(codec, answer.why);
}

}  // namespace tideline::wire
