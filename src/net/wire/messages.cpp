// One visit() per message: the order of its fields and what they may be, for Writer and Reader alike.
#include "net/wire/messages.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/refusals.h"
#include "net/wire/stored_coding.h"

namespace tideline::wire {

template <class Codec>
void visit(Codec& codec, Ref<Codec, ErrorMessage> message) {
  visit_error<Codec>(codec, message.error);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Ping> message) {
  codec.number(message.reply_bytes);
  codec.require(message.reply_bytes <= limits::kPingPayloadBytesMax, "asks for too large an echo");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Pong> message) {
  codec.number(message.received_bytes);
  codec.number(message.receive_ns);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Goodbye> message) {
  codec.message(message.reason, limits::kWireMessageBytesMax);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, HasSegments> message) {
  codec.list(message.hashes, limits::kWireHashesMax, [](Codec& c, auto& hash) { c.hash(hash); });
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, SegmentsMissing> message) {
  codec.list(message.missing, limits::kWireHashesMax, [](Codec& c, auto& entry) {
    c.hash(entry.hash);
    c.number(entry.have_bytes);
    c.require(entry.have_bytes <= limits::kSegmentBytesMax, "has more of a segment than is allowed");
  });
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, PutSegment> message) {
  codec.hash(message.hash);
  codec.number(message.total_bytes);
  codec.number(message.offset);
  codec.require(message.total_bytes >= 1 && message.total_bytes <= limits::kSegmentBytesMax,
                "announces an empty or too large segment");
  codec.require(message.offset < message.total_bytes, "has an offset past the segment's end");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, SegmentProgress> message) {
  codec.hash(message.hash);
  codec.number(message.have_bytes);
  codec.flag(message.complete);
  codec.require(message.have_bytes <= limits::kSegmentBytesMax, "has more of a segment than is allowed");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Uninstall> message) {
  codec.number(message.epoch);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Uninstalled> message) {
  codec.number(message.stages);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, ProgramInstalled> message) {
  codec.number(message.epoch);
  codec.number(message.load_ns);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Forward> message) {
  codec.list(message.path, limits::kForwardHopsMax, [](Codec& c, auto& hop) {
    c.name(hop.node);
    c.message(hop.address, limits::kWireMessageBytesMax);
  });
  codec.require(!message.path.empty(), "has no destination");
  codec.number(message.inner);
  codec.require(is_forwardable(message.inner), "carries a message that cannot be forwarded");
  codec.blob(message.meta);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Credit> message) {
  codec.number(message.requests);
  codec.number(message.bytes);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Urgency> urgency) {
  codec.flag(urgency.has_deadline);
  codec.flag(urgency.may_drop);
  codec.flag(urgency.is_guaranteed);
  codec.number(urgency.grace_ms);
  codec.number(urgency.transit_ms);
  codec.number(urgency.priority);
  codec.number(urgency.fleet);
  codec.number(urgency.cores);
  codec.require(urgency.cores <= CoreUse::kAll, "has an unknown use of cores");
  codec.require(urgency.has_deadline || (!urgency.may_drop && urgency.grace_ms == 0), "has an urgency that needs a deadline");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Run> message) {
  codec.number(message.epoch);
  codec.number(message.stage);
  codec.require(message.stage < limits::kPlanStagesMax, "has an invalid stage number");
  codec.number(message.deadline_us);
  visit_tensors(codec, message.tensors);
  codec.number(message.geometry);
  codec.number(message.spare_rank);
  codec.number(message.quantiser);
  codec.require(message.quantiser == 0 || is_quantiser(message.quantiser), "has an invalid quantiser");
  visit(codec, message.urgency);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, RunResult> message) {
  codec.number(message.epoch);
  visit_tensors(codec, message.tensors);
  codec.list(message.stages, limits::kPlanHopsMax, [](Codec& c, auto& timing) {
    c.name(timing.node);
    c.number(timing.stage);
    c.number(timing.receive_ns);
    c.number(timing.queue_ns);
    c.number(timing.compute_ns);
    c.number(timing.send_ns);
    c.number(timing.wait_ns);
    c.number(timing.return_ns);
    c.number(timing.total_ns);
    c.number(timing.input_bytes);
    c.number(timing.output_bytes);
    c.number(timing.decode_ns);
    c.number(timing.encode_ns);
    c.number(timing.path.round_trip_ns);
    c.number(timing.path.bytes_per_s);
    c.number(timing.path.backlog_bytes);
    c.number(timing.load_percent);
    c.require(timing.load_percent <= 100, "has an invalid load");
  });
  codec.number(message.ending);
  codec.require(message.ending <= limits::kExitsMax, "reports an early exit without a gate");
  visit_cache_words<Codec>(codec, message.caches);
  visit_absent<Codec>(codec, message.absent);
}

template <class Codec>
void visit(Codec&, Ref<Codec, GetStatus>) {}

template <class Codec>
void visit(Codec& codec, Ref<Codec, NodeStatus> message) {
  codec.name(message.name);
  codec.message(message.version, limits::kWireMessageBytesMax);
  codec.message(message.engine, limits::kWireMessageBytesMax);
  codec.number(message.threads);
  codec.number(message.uptime_ms);
  codec.number(message.memory_bytes);
  codec.number(message.memory_limit_bytes);
  codec.number(message.connections);
  codec.number(message.segments_stored);
  codec.number(message.segments_loaded);
  codec.number(message.requests_done);
  codec.number(message.requests_failed);
  codec.number(message.requests_running);
  codec.flag(message.draining);
  codec.number(message.segments_dropped);
  codec.number(message.segments_reloaded);
  codec.number(message.load_ppm);
  codec.require(message.load_ppm <= limits::kShareMax, "has an invalid load");
  codec.number(message.memory_max_bytes);
  codec.number(message.streams);
  codec.list(message.cameras_away, limits::kNodeConnectionsMax, [](Codec& c, auto& away) {
    c.name(away.camera);
    c.message(away.trouble, limits::kWireMessageBytesMax);
  });
  codec.number(message.workers);
  codec.require(message.workers >= 1 && message.workers <= limits::kEngineThreadsMax, "has an invalid worker count");
  codec.number(message.clock_unix_ms);
  codec.number(message.disk_free_bytes);
  codec.number(message.certificate_expiry_unix_s);
  // The end of the year 9999, where X.509 ends too. Readers can convert and subtract such times without overflow.
  constexpr std::uint64_t kUnixSecondsMax = 253'402'300'799;
  codec.require(message.clock_unix_ms / 1000 <= kUnixSecondsMax, "has an invalid clock");
  codec.require(message.certificate_expiry_unix_s <= kUnixSecondsMax, "has an invalid certificate expiry");
  codec.number(message.reserved_ppm);
  codec.require(message.reserved_ppm <= limits::kSharesTotalMax, "has an invalid reservation");
  visit_real<Codec>(codec, message.slowdown);
  codec.require(message.slowdown > 0 && std::isfinite(message.slowdown), "has an invalid slowdown");
  codec.flag(message.is_optimised);
  codec.message(message.open_to, limits::kWireMessageBytesMax);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, GetAnswer> message) {
  codec.number(message.number);
  codec.number(message.offset);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, AnswerPiece> message) {
  visit_tensors(codec, message.tensors);
  codec.number(message.offset);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, HireWorkers> message) {
  codec.number(message.first);
  codec.number(message.count);
  codec.require(message.count >= 1 && message.count <= limits::kNodeWorkersMax && message.first < limits::kTrainWorkersMax,
                "asks for no workers, or for too many");
  codec.text(message.data, limits::kTrainDataWordBytesMax);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, WorkersHired> message) {
  codec.list(message.ports, limits::kNodeWorkersMax, [](Codec& c, auto& port) { c.number(port); });
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, MeasureModel> message) {
  using Kind = MeasureModel::Kind;
  std::size_t models = 0, configs = 0;
  codec.list(message.files, kMeasureFilesMax, [&](Codec& c, auto& file) {
    c.number(file.kind);
    c.require(file.kind <= Kind::kValue, "has a file of an unknown kind");
    c.text(file.name, limits::kNameBytesMax);
    const bool is_named = file.kind == Kind::kModel || file.kind == Kind::kData || file.kind == Kind::kValue;
    c.require(file.name.empty() != is_named, "has a missing or unexpected file name");
    c.hash(file.hash);
    models += file.kind == Kind::kModel ? 1 : 0;
    configs += file.kind == Kind::kConfig ? 1 : 0;
  });
  codec.require(message.files.empty() ? models == 0 : models == 1, "has no model, or several");
  codec.require(configs <= 1, "has several configurations");
  codec.list(message.shapes, kMeasureFilesMax, [](Codec& c, auto& shape) { c.text(shape, limits::kNameBytesMax); });
  codec.number(message.cut_width);
  codec.list(message.codecs, limits::kCodecsMax, [](Codec& c, auto& name) {
    c.text(name, limits::kCodecNameBytesMax);
    c.require(!name.empty(), "has a codec without a name");
  });
  codec.number(message.time_ms);
  codec.require(message.time_ms >= 1 && message.time_ms <= kMeasureTimeMsMax, "has an invalid time");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, GetProfile> message) {
  codec.number(message.number);
  codec.number(message.offset);
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, ProfilePiece> message) {
  codec.number(message.number);
  codec.number(message.done_ppm);
  codec.require(message.done_ppm <= limits::kShareMax, "reports progress above 100 %");
  codec.message(message.what, limits::kWireMessageBytesMax);
  codec.number(message.bytes);
  codec.number(message.offset);
  codec.require(message.bytes <= limits::kConfigFileBytesMax && message.offset <= message.bytes,
                "has a profile that is too long, or an offset past its end");
  codec.hash(message.machine);
  codec.number(message.threads);
  codec.message(message.engine, limits::kWireMessageBytesMax);
  codec.number(message.cores);
  codec.require(message.cores <= limits::kEngineThreadsMax, "has an invalid number of cores");
}

bool is_forwardable(FrameType type) {
  switch (type) {
    case FrameType::kHasSegments:
    case FrameType::kPutSegment:
    case FrameType::kOfferPieces:
    case FrameType::kFetchModel:
    case FrameType::kInstallProgram:
    case FrameType::kUninstall:
    case FrameType::kGetAnswer:
    case FrameType::kGetStatus:
    case FrameType::kWatchStatus:
    case FrameType::kMeasureModel:
    case FrameType::kGetProfile:
    case FrameType::kPing: return true;
    default: return false;
  }
}

ErrorMessage to_message(Error error, std::string_view node) {
  if (!error.node.empty() || !is_node_name(node)) return {std::move(error)};
  return {with_context(with_node(std::move(error), node), fmt::format("node {}", node))};
}

Result<WireTensor> coded_tensor(std::uint16_t index, DType dtype, std::span<const std::int64_t> shape, std::uint64_t bytes) {
  TIDELINE_TRY(const Bytes raw_bytes, byte_size(dtype, shape));
  if (!fits_encoded(bytes, raw_bytes, shape.size()))
    return Error{ErrorCode::kInvalidArgument, fmt::format("an encoded tensor has {} bytes for {}", bytes, raw_bytes)};
  return WireTensor{index, dtype, Encoding::kCoded, {shape.begin(), shape.end()}, bytes};
}

Result<WireTensor> wire_tensor(std::uint16_t index, DType dtype, std::span<const std::int64_t> shape) {
  TIDELINE_TRY(const Bytes bytes, byte_size(dtype, shape));
  return WireTensor{.index = index, .dtype = dtype, .shape = {shape.begin(), shape.end()}, .bytes = bytes};
}

template <class Message>
bool fits_payload(const Message& message, std::uint64_t payload_bytes) {
  if constexpr (std::is_same_v<Message, Ping> || std::is_same_v<Message, Pong> || std::is_same_v<Message, Forward>) {
    return payload_bytes <= limits::kPingPayloadBytesMax;
  } else if constexpr (std::is_same_v<Message, PutSegment>) {
    return payload_bytes >= 1 && payload_bytes <= limits::kSegmentPieceBytes &&
           payload_bytes <= message.total_bytes - message.offset;
  } else if constexpr (std::is_same_v<Message, AnswerPiece>) {
    const std::uint64_t all = sum_of_bytes(message.tensors);
    return message.offset <= all && payload_bytes == std::min<std::uint64_t>(all - message.offset, limits::kAnswerPieceBytes);
  } else if constexpr (std::is_same_v<Message, ProfilePiece>) {
    return message.offset <= message.bytes &&
           payload_bytes == std::min<std::uint64_t>(message.bytes - message.offset, limits::kAnswerPieceBytes);
  } else if constexpr (std::is_same_v<Message, Run> || std::is_same_v<Message, RunResult>) {
    return payload_bytes <= limits::kFramePayloadBytesMax && payload_bytes == sum_of_bytes(message.tensors);
  } else {
    return payload_bytes == 0;
  }
}

TIDELINE_WIRE_MESSAGE(ErrorMessage);
TIDELINE_WIRE_MESSAGE(Ping);
TIDELINE_WIRE_MESSAGE(Pong);
TIDELINE_WIRE_MESSAGE(Goodbye);
TIDELINE_WIRE_MESSAGE(HasSegments);
TIDELINE_WIRE_MESSAGE(SegmentsMissing);
TIDELINE_WIRE_MESSAGE(PutSegment);
TIDELINE_WIRE_MESSAGE(SegmentProgress);
TIDELINE_WIRE_MESSAGE(Uninstall);
TIDELINE_WIRE_MESSAGE(Uninstalled);
TIDELINE_WIRE_MESSAGE(GetAnswer);
TIDELINE_WIRE_MESSAGE(AnswerPiece);
TIDELINE_WIRE_MESSAGE(InstallProgram);
TIDELINE_WIRE_MESSAGE(ProgramInstalled);
TIDELINE_WIRE_MESSAGE(Forward);
TIDELINE_WIRE_MESSAGE(Credit);
TIDELINE_WIRE_MESSAGE(Run);
TIDELINE_WIRE_MESSAGE(RunResult);
TIDELINE_WIRE_MESSAGE(GetStatus);
TIDELINE_WIRE_MESSAGE(NodeStatus);
TIDELINE_WIRE_MESSAGE(HireWorkers);
TIDELINE_WIRE_MESSAGE(WorkersHired);
TIDELINE_WIRE_MESSAGE(MeasureModel);
TIDELINE_WIRE_MESSAGE(GetProfile);
TIDELINE_WIRE_MESSAGE(ProfilePiece);

}  // namespace tideline::wire
