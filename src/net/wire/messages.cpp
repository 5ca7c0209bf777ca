// One visit() per message: the order of its fields and what they may be, for Writer and Reader alike.
#include "net/wire/messages.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/refusals.h"
#include "net/wire/coding.h"
#include "net/wire/link_messages.h"
#include "net/wire/piece_messages.h"
#include "net/wire/reserve.h"

namespace tideline::wire {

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
void visit(Codec& codec, Ref<Codec, Install> message) {
  codec.number(message.epoch);
  codec.number(message.stage);
  codec.number(message.stages);
  codec.require(message.stages >= 1 && message.stages <= limits::kPlanHopsMax && message.stage < message.stages,
                "has a stage outside the plan, or a plan with too many");
  bool has_segment = message.segment.has_value();
  codec.flag(has_segment);
  if (has_segment) {
    if constexpr (Codec::kReading) message.segment.emplace();
    codec.hash(*message.segment);
  }
  const auto name = [](Codec& c, auto& text) { c.text(text, limits::kWireTextBytesMax); };
  codec.list(message.inputs, limits::kFrameTensorsMax, name);
  codec.list(message.outputs, limits::kFrameTensorsMax, name);
  codec.require(has_segment || message.inputs == message.outputs, "forwards different tensors than it receives");
  codec.name(message.next_node, true);
  codec.message(message.next_address, limits::kWireMessageBytesMax);
  const bool last = message.stage + 1 == message.stages;
  codec.require(last == message.next_node.empty() && last == message.next_address.empty(),
                "names a next node at the last stage, or none before it");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Installed> message) {
  codec.number(message.epoch);
  codec.number(message.stage);
  codec.number(message.load_ns);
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

// What the stages at `index` of a RESULT's list took for their codecs.
struct StageCoding {
  std::uint16_t index = 0;
  std::uint64_t decode_ns = 0;
  std::uint64_t encode_ns = 0;
};
static std::vector<StageCoding> codings_of(const std::vector<StageTiming>& stages) {
  std::vector<StageCoding> codings;
  for (std::size_t i = 0; i < stages.size(); ++i)
    if (stages[i].decode_ns > 0 || stages[i].encode_ns > 0)
      codings.push_back({static_cast<std::uint16_t>(i), stages[i].decode_ns, stages[i].encode_ns});
  return codings;
}
template <class Codec>
void visit_coding(Codec& codec, Ref<Codec, StageCoding> coding) {
  codec.number(coding.index);
  codec.number(coding.decode_ns);
  codec.number(coding.encode_ns);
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
  codec.require(urgency != Urgency(), "has an empty urgency");
  codec.require(urgency.has_deadline || (!urgency.may_drop && urgency.grace_ms == 0), "has an urgency that needs a deadline");
}

template <class Codec>
void visit(Codec& codec, Ref<Codec, Run> message) {
  codec.number(message.epoch);
  codec.number(message.stage);
  codec.require(message.stage < limits::kPlanStagesMax, "has an invalid stage number");
  codec.number(message.deadline_us);
  visit_tensors(codec, message.tensors);
  const bool has_urgency = message.urgency != Urgency();
  const bool has_quantiser = has_urgency || message.quantiser != 0, has_rank = has_quantiser || message.spare_rank != 0;
  if (!has_trailer(codec, has_rank || message.geometry != 0)) return;
  codec.number(message.geometry);
  if (!has_trailer(codec, has_rank)) return codec.require(message.geometry != 0, "has an empty geometry");
  codec.number(message.spare_rank);
  if (!has_trailer(codec, has_quantiser)) return codec.require(message.spare_rank != 0, "has an empty rank");
  codec.number(message.quantiser);
  const bool goes_on = has_trailer(codec, has_urgency);
  codec.require(is_quantiser(message.quantiser) || (goes_on && message.quantiser == 0), "has an invalid quantiser");
  if (goes_on) visit(codec, message.urgency);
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
  });
  // Behind the rest, and only as far as there is something to say.
  std::vector<StageCoding> codings = codings_of(message.stages);
  const auto has_loads = [&] {
    return std::ranges::any_of(message.stages, [](const StageTiming& timing) { return timing.load_percent > 0; });
  };
  const auto has_paths = [&] {
    return has_loads() ||
           std::ranges::any_of(message.stages, [](const StageTiming& timing) { return timing.path != StageTiming::Path(); });
  };
  if constexpr (Codec::kReading) {
    if (codec.at_end()) return;
    codec.list(codings, limits::kPlanHopsMax, visit_coding<Codec>);
    codec.require(!codings.empty() || !codec.at_end(), "has an empty list of codings");
    int previous = -1;
    for (const StageCoding& coding : codings) {
      codec.require(coding.index > previous && coding.index < message.stages.size(), "has coding times without a stage");
      codec.require(coding.decode_ns > 0 || coding.encode_ns > 0, "has times for codings that did not occur");
      previous = coding.index;
      if (coding.index >= message.stages.size()) return;
      message.stages[coding.index].decode_ns = coding.decode_ns;
      message.stages[coding.index].encode_ns = coding.encode_ns;
    }
    if (codec.at_end()) return;
  } else {
    const bool has_more = message.ending > 0 || !message.caches.empty() || !message.absent.empty() || has_paths();
    if (!codings.empty() || has_more) codec.list(codings, limits::kPlanHopsMax, visit_coding<Codec>);
    if (!has_more) return;
  }
  codec.number(message.ending);
  codec.require(message.ending <= limits::kExitsMax, "reports an early exit without a gate");
  if constexpr (Codec::kReading) {
    codec.require(message.ending >= 1 || !codec.at_end(), "reports an early exit without a gate");
    if (codec.at_end()) return;
  } else {
    if (message.caches.empty() && message.absent.empty() && !has_paths()) return;
  }
  visit_cache_words<Codec>(codec, message.caches);
  if constexpr (Codec::kReading) {
    codec.require(!message.caches.empty() || !codec.at_end(), "has an empty list of caches");
    if (codec.at_end()) return;
  } else {
    if (message.absent.empty() && !has_paths()) return;
  }
  visit_absent<Codec>(codec, message.absent);
  if (!has_trailer(codec, has_paths())) return codec.require(!message.absent.empty(), "has an empty list of missing nodes");
  for (auto& timing : message.stages) {
    codec.number(timing.path.round_trip_ns);
    codec.number(timing.path.bytes_per_s);
    codec.number(timing.path.backlog_bytes);
  }
  if (!has_trailer(codec, has_loads())) return codec.require(has_paths(), "has only empty link measurements");
  for (auto& timing : message.stages) {
    codec.number(timing.load_percent);
    codec.require(timing.load_percent <= 100, "has an invalid load");
  }
  codec.require(has_loads(), "has only empty loads");
}

template <class Codec>
void visit(Codec&, Ref<Codec, Cancel>) {}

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
  codec.require(message.clock_unix_ms > 0 || (message.disk_free_bytes == 0 && message.certificate_expiry_unix_s == 0),
                "has health fields without a clock");
  codec.require(message.capabilities != 0 || message.reserved_ppm == 0, "has reservations without capabilities");
  // Behind the rest, and only as far as there is something to say.
  const bool has_more[] = {message.segments_dropped > 0 || message.segments_reloaded > 0,
                           message.load_ppm > 0,
                           message.memory_max_bytes > 0,
                           message.streams > 0,
                           message.workers != 1,
                           message.clock_unix_ms > 0,
                           message.capabilities != 0};
  const auto ends_before = [&](int part) {
    if constexpr (Codec::kReading) return codec.at_end();
    return std::none_of(has_more + part, std::end(has_more), [](bool more) { return more; });
  };
  if (ends_before(0)) return;
  codec.number(message.segments_dropped);
  codec.number(message.segments_reloaded);
  if (ends_before(1))
    return codec.require(message.segments_dropped > 0 || message.segments_reloaded > 0, "counts segments that were not dropped");
  codec.number(message.load_ppm);
  codec.require(message.load_ppm <= limits::kShareMax, "has an invalid load");
  if (ends_before(2)) return codec.require(message.load_ppm > 0, "has an invalid load");
  codec.number(message.memory_max_bytes);
  if (ends_before(3)) return codec.require(message.memory_max_bytes > 0, "has an invalid memory limit");
  codec.number(message.streams);
  codec.list(message.cameras_away, limits::kNodeConnectionsMax, [](Codec& c, auto& away) {
    c.name(away.camera);
    c.message(away.trouble, limits::kWireMessageBytesMax);
  });
  codec.require(message.streams > 0 || message.cameras_away.empty(), "has cameras without streams");
  if (ends_before(4)) return codec.require(message.streams > 0, "has an invalid stream count");
  codec.number(message.workers);
  codec.require(message.workers >= 1 && message.workers <= limits::kEngineThreadsMax, "has an invalid worker count");
  if (ends_before(5)) return codec.require(message.workers > 1, "has an invalid worker count");
  codec.number(message.clock_unix_ms);
  codec.number(message.disk_free_bytes);
  codec.number(message.certificate_expiry_unix_s);
  // The end of the year 9999, where X.509 ends too. Readers can convert and subtract such times without overflow.
  constexpr std::uint64_t kUnixSecondsMax = 253'402'300'799;
  codec.require(message.clock_unix_ms > 0 && message.clock_unix_ms / 1000 <= kUnixSecondsMax, "has an invalid clock");
  codec.require(message.certificate_expiry_unix_s <= kUnixSecondsMax, "has an invalid certificate expiry");
  if (ends_before(6)) return;
  codec.number(message.capabilities);
  codec.number(message.reserved_ppm);
  codec.require(message.capabilities != 0, "has no capabilities");
  codec.require(message.reserved_ppm <= limits::kSharesTotalMax, "has an invalid reservation");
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
  if (!has_trailer(codec, message.wants_speeds)) return;
  codec.flag(message.wants_speeds);
  codec.require(message.wants_speeds, "has an empty trailer");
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
  if (!has_trailer(codec, message.cores != 0)) return;
  codec.number(message.cores);
  codec.require(message.cores >= 1 && message.cores <= limits::kEngineThreadsMax, "has an invalid number of cores");
}

bool is_forwardable(FrameType type) {
  switch (type) {
    case FrameType::kHasSegments:
    case FrameType::kPutSegment:
    case FrameType::kOfferPieces:
    case FrameType::kFetchModel:
    case FrameType::kInstall:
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

std::uint64_t capabilities_for(FrameType type) {
  switch (type) {
    case FrameType::kInstallProgram:
    case FrameType::kForward:
    case FrameType::kCredit:
    case FrameType::kHireWorkers: return kCapFlow;  // HIRE_WORKERS came with it and has no bit of its own
    case FrameType::kGetAnswer: return kCapAnswers;
    case FrameType::kReserve: return kCapAccounts;
    case FrameType::kOfferPieces: return kCapPieces;
    case FrameType::kFetchModel: return kCapFetch;
    case FrameType::kSession:
    case FrameType::kWatchStatus: return kCapSharedControl;
    case FrameType::kMeasureModel:
    case FrameType::kGetProfile: return kCapMeasures;
    case FrameType::kStartStream:
    case FrameType::kEndStream:
    case FrameType::kReadStreams: return kCapStreams;
    default: return 0;
  }
}

ErrorMessage to_message(const Error& error, std::string_view node) {
  return {error.code, is_node_name(node) ? std::string(node) : std::string(), message_to_send(error)};
}

Error to_error(const ErrorMessage& message) {
  Error error = received_error(message.code, message.message);
  if (message.node.empty()) return error;
  if (error.reason == ErrorReason::kNone) error.reason = ErrorReason::kReportedByNode;
  return with_context(with_node(std::move(error), message.node), "node " + message.node);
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
TIDELINE_WIRE_MESSAGE(Install);
TIDELINE_WIRE_MESSAGE(Installed);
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
TIDELINE_WIRE_MESSAGE(Cancel);
TIDELINE_WIRE_MESSAGE(GetStatus);
TIDELINE_WIRE_MESSAGE(NodeStatus);
TIDELINE_WIRE_MESSAGE(HireWorkers);
TIDELINE_WIRE_MESSAGE(WorkersHired);
TIDELINE_WIRE_MESSAGE(MeasureModel);
TIDELINE_WIRE_MESSAGE(GetProfile);
TIDELINE_WIRE_MESSAGE(ProfilePiece);

}  // namespace tideline::wire
