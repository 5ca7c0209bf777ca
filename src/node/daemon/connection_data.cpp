// What comes over a DATA connection: requests, segments and programs to install, questions, and frames for the nodes behind.
#include <algorithm>
#include <array>
#include <functional>
#include <new>
#include <optional>
#include <tuple>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "net/transport/idle_sockets.h"
#include "net/wire/idle_heartbeat.h"
#include "node/daemon/coding.h"
#include "node/daemon/connection.h"
#include "node/daemon/gates.h"
#include "node/daemon/video_hop.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// So many frames in a row that were there already are no chance: more than one request is under way.
constexpr unsigned kAheadOfAnswers = 3;
constexpr std::uint32_t kNotableLoadPpm = 50'000;

// Counters and clocks change all the time, and do not end a long poll.
bool differs_notably(const wire::NodeStatus& before, const wire::NodeStatus& now) {
  const auto facts = [](const wire::NodeStatus& status) {
    return std::tie(status.draining, status.segments_stored, status.segments_loaded, status.segments_dropped,
                    status.segments_reloaded, status.streams, status.cameras_away, status.certificate_expiry_unix_s);
  };
  const auto differ = [](std::uint32_t a, std::uint32_t b) { return std::max(a, b) - std::min(a, b) > kNotableLoadPpm; };
  return facts(before) != facts(now) || differ(before.load_ppm, now.load_ppm) || differ(before.reserved_ppm, now.reserved_ppm);
}

}  // namespace

NodeConnection::Outcome NodeConnection::serve_data() {
  // Frames in a row that were there already, which means that they were sent before the last one was answered, or by a caller
  // that is quick. On a slow link they come while an earlier one is under way.
  unsigned ahead = 0;
  while (!core_.stopping) {
    const bool is_buffered = channel_.has_frame();
    auto frame = channel_.receive(Clock::now());
    ahead = frame ? std::min(ahead + 1, kAheadOfAnswers) : 0;
    if ((!frame || frame->header.type != wire::FrameType::kRun || !is_buffered) && !uncork()) break;
    // Child processes end with the thread that has started them.
    const bool may_park = caller_->beats() && !has_hired_ && descriptor() >= 0;
    if (!frame && frame.error().code == ErrorCode::kDeadlineExceeded)
      frame = channel_.receive(deadline_in(may_park ? kThreadIdleTime : core_.options.idle_timeout));
    const bool pipelined = ahead == kAheadOfAnswers || upstream_->has_more();
    if (!frame) {
      if (frame.error().code == ErrorCode::kDeadlineExceeded && may_park && upstream_->release_threads()) return Outcome::kIdle;
      if (frame.error().code == ErrorCode::kDeadlineExceeded && (caller_->beats() || upstream_->busy() || has_hired_)) continue;
      if (frame.error().code == ErrorCode::kCorrupt) {
        log(LogLevel::kWarning, fmt::format("{}: {}", channel_.connection().peer(), frame.error().message));
        (void)refuse(0, frame.error());
      }
      break;
    }
    const SteadyTime arrived = Clock::now();
    heard(arrived);
    if (wire::is_use(frame->header.type)) caller_->note_use();
    if (frame->header.type == wire::FrameType::kGoodbye) {
      // No more requests: those that are here are answered still.
      if (channel_.skip_payload(*frame, transfer_deadline(frame->header.payload_bytes)))
        upstream_->wait_until_answered(upstream_->patience(0));
      break;
    }
    if (!dispatch(*frame, [&] { return handle(*frame, arrived, pipelined); })) break;
    heard(Clock::now());
  }
  return Outcome::kEnded;
}

void NodeConnection::run_batch() {
  std::vector<std::unique_ptr<Request>> batch = std::exchange(batch_, {});
  if (batch.size() > 1) compute_together(batch);
  for (auto& request : batch) upstream_->post(std::move(request), false, true);
}

Status NodeConnection::uncork() {
  run_batch();
  if (!channel_.cork(false)) return {};
  return send_with([&](Channel& channel) { return channel.flush(upstream_->patience(0)); });
}

Status NodeConnection::handle_watch(const Frame& frame) {
  const auto request = decode<wire::WatchStatus>(frame);
  if (!request) return refuse(frame, request.error());
  const SteadyTime until = deadline_in(std::chrono::milliseconds(request->hold_ms));
  wire::NodeStatus now = status();
  for (; watched_ && !differs_notably(*watched_, now) && Clock::now() < until; now = status()) {
    // A coordinator renews its claim after each response, and so learns that it is superseded.
    if (core_.terms.takeovers() != watched_takeovers_) break;
    const auto next = channel_.receive(std::min(until, deadline_in(limits::kHeartbeatPeriod)));
    if (next) return Error{ErrorCode::kCorrupt, "a frame arrived during WATCH_STATUS"};
    if (next.error().code != ErrorCode::kDeadlineExceeded) return next.error();
  }
  watched_ = std::move(now);
  watched_takeovers_ = core_.terms.takeovers();
  return send(frame.header.request_id, *watched_, {}, transfer_deadline(0));
}

Status NodeConnection::handle(const Frame& frame, SteadyTime arrived, bool pipelined) {
  const SteadyTime deadline = transfer_deadline(0);
  const std::uint64_t id = frame.header.request_id;
  switch (frame.header.type) {
    case wire::FrameType::kRun: return handle_run(frame, arrived, pipelined);
    case wire::FrameType::kPutSegment: return handle_put(frame);
    case wire::FrameType::kOfferPieces: return handle_offer(frame);
    case wire::FrameType::kFetchModel: return handle_fetch(frame);
    case wire::FrameType::kForward: return handle_forward(frame);
    case wire::FrameType::kPing: return handle_ping(frame);
    case wire::FrameType::kGetAnswer: return handle_get_answer(frame);
    case wire::FrameType::kHireWorkers: return handle_hire(frame);
    case wire::FrameType::kMeasureModel:
    case wire::FrameType::kGetProfile: return handle_measure(frame);
    case wire::FrameType::kStartStream: return handle_start_stream(frame);
    case wire::FrameType::kEndStream: return handle_end_stream(frame);
    case wire::FrameType::kReadStreams: return handle_read_streams(frame);
    case wire::FrameType::kPrivateOpen:
    case wire::FrameType::kPrivateBegin:
    case wire::FrameType::kPrivateCircuit:
    case wire::FrameType::kPrivateDeal:
    case wire::FrameType::kPrivateFetch: return handle_private(frame);
    case wire::FrameType::kWatchStatus: return handle_watch(frame);
    case wire::FrameType::kGetStatus: {
      const auto question = decode<wire::GetStatus>(frame);
      if (!question) return refuse(frame, question.error());
      return send(id, status(), {}, deadline);
    }
    case wire::FrameType::kHasSegments: {
      const auto question = decode<wire::HasSegments>(frame);
      if (!question) return refuse(frame, question.error());
      wire::SegmentsMissing answer;
      for (const Sha256& hash : question->hashes) {
        if (core_.store->has(hash)) continue;
        answer.missing.push_back({hash, core_.store->resume_at(caller_->session(), hash, owner())});
      }
      return send(id, answer, {}, deadline);
    }
    case wire::FrameType::kInstallProgram: {
      const auto request = decode<wire::InstallProgram>(frame);
      if (!request) return refuse(frame, request.error());
      const auto loaded = install(request->epoch, request->stages);
      if (!loaded) return refuse(id, loaded.error());
      return send(id, wire::ProgramInstalled{request->epoch, *loaded}, {}, transfer_deadline(0));
    }
    case wire::FrameType::kUninstall: {
      const auto request = decode<wire::Uninstall>(frame);
      if (!request) return refuse(frame, request.error());
      return send(id, wire::Uninstalled{static_cast<std::uint32_t>(caller_->uninstall(request->epoch))}, {}, deadline);
    }
    default:
      return refuse(frame, Error{ErrorCode::kInvalidArgument, fmt::format("a node does not accept {} on a DATA connection",
                                                                          wire::to_string(frame.header.type))});
  }
}

Status NodeConnection::handle_ping(const Frame& frame) {
  static constexpr std::array<std::byte, 65536> kZeros{};
  const SteadyTime start = Clock::now();
  const auto ping = decode<wire::Ping>(frame);
  if (!ping) return refuse(frame, ping.error());
  TIDELINE_CHECK_OK(channel_.skip_payload(frame, transfer_deadline(frame.header.payload_bytes)));
  const wire::Pong pong{frame.header.payload_bytes, nanoseconds(Clock::now() - start)};
  // The same zeros over and over: an echo takes no memory of its own.
  std::vector<std::span<const std::byte>> pieces;
  for (std::uint64_t left = ping->reply_bytes; left > 0; left -= pieces.back().size())
    pieces.push_back(std::span(kZeros).first(static_cast<std::size_t>(std::min<std::uint64_t>(left, kZeros.size()))));
  return send(frame.header.request_id, pong, pieces, transfer_deadline(ping->reply_bytes));
}

Status NodeConnection::handle_get_answer(const Frame& frame) {
  const auto request = decode<wire::GetAnswer>(frame);
  if (!request) return refuse(frame, request.error());
  const std::uint64_t id = frame.header.request_id;
  const auto answer = core_.answers->find(caller_->session(), request->number);
  if (!answer)
    return refuse(id, Error{ErrorCode::kNotFound, "the stored result has expired: fetch results soon after they are stored",
                            ErrorReason::kLostOnNode});
  auto tensors = announce(*answer);
  if (!tensors) return refuse(id, tensors.error());
  if (request->offset > answer->total_bytes())
    return refuse(id, Error{ErrorCode::kInvalidArgument, "the requested offset is past the end of the result"});
  // One run of bytes through all tensors.
  std::vector<std::span<const std::byte>> pieces;
  std::uint64_t skip = request->offset;
  std::uint64_t room = limits::kAnswerPieceBytes;
  for (const std::span<const std::byte> tensor : answer->bytes) {
    const std::uint64_t from = std::min<std::uint64_t>(skip, tensor.size());
    skip -= from;
    pieces.push_back(tensor.subspan(from, std::min<std::uint64_t>(tensor.size() - from, room)));
    room -= pieces.back().size();
  }
  return send(id, wire::AnswerPiece{std::move(*tensors), request->offset}, pieces, transfer_deadline(limits::kAnswerPieceBytes));
}

Status NodeConnection::handle_hire(const Frame& frame) {
  const auto request = decode<wire::HireWorkers>(frame);
  if (!request) return refuse(frame, request.error());
  const std::uint64_t id = frame.header.request_id;
  if (hired_) return refuse(id, Error{ErrorCode::kOverloaded, "this connection already has training workers"});
  auto hired = HiredWorkers::start(core_.options, *request, caller_->principal().certificate_name(), core_.worker_processes,
                                   [this] { return core_.stopping || channel_.connection().ended(); });
  if (!hired) return refuse(id, hired.error());
  hired_ = std::move(*hired);
  has_hired_ = true;
  log(LogLevel::kInfo, fmt::format("{} training worker(s) for {}", request->count, channel_.connection().peer()));
  return send(id, wire::WorkersHired{hired_->ports()}, {}, transfer_deadline(0));
}

Status NodeConnection::handle_measure(const Frame& frame) {
  const std::uint64_t id = frame.header.request_id;
  Result<Measurements::Part> part = Error{};
  if (frame.header.type == wire::FrameType::kMeasureModel) {
    const auto question = decode<wire::MeasureModel>(frame);
    if (!question) return refuse(frame, question.error());
    part = core_.measurements.begin(*question, owner());
  } else {
    const auto question = decode<wire::GetProfile>(frame);
    if (!question) return refuse(frame, question.error());
    part = core_.measurements.part(question->number, question->offset, owner());
  }
  if (!part) return refuse(id, part.error());
  ConstPieces payload;
  std::span<const std::byte> rest;
  if (part->profile) {
    rest = std::as_bytes(std::span(*part->profile)).subspan(part->message.offset);
    rest = rest.first(std::min<std::size_t>(rest.size(), limits::kAnswerPieceBytes));
  }
  if (!rest.empty()) payload = ConstPieces(&rest, 1);
  return send(id, part->message, payload, transfer_deadline(rest.size()));
}

Status NodeConnection::handle_private(const Frame& frame) {
  if (!private_)
    private_ =
        std::make_unique<PrivateSession>(core_, *caller_, channel_, [this](const auto& write) { return send_with(write); });
  Status handled;
  // Not left to dispatch(), which knows only the first frame of a request.
  try {
    handled = private_->handle(frame);
  } catch (const std::bad_alloc&) {
    handled = Error{ErrorCode::kOverloaded, "out of memory for private inference; try again later"};
  }
  return handled ? handled : refuse(private_->frame(), handled.error());
}

Status NodeConnection::handle_put(const Frame& frame) {
  const auto request = decode<wire::PutSegment>(frame);
  if (!request) return refuse(frame, request.error());
  const auto lent = core_.buffers.take(frame.header.payload_bytes);
  const std::span<std::byte> piece = lent.bytes;
  const std::span<std::byte> pieces[] = {piece};
  TIDELINE_CHECK_OK(channel_.receive_payload(frame, pieces, transfer_deadline(frame.header.payload_bytes)));
  core_.store->await_offset(caller_->session(), request->hash, request->offset,
                            [this] { return core_.stopping || channel_.connection().ended(); });
  const auto stored = core_.store->put(caller_->session(), request->hash, request->total_bytes, request->offset, piece, owner());
  if (!stored) return refuse(frame.header.request_id, stored.error());
  // Also the answer to a piece from the wrong place: where the upload stands.
  return send(frame.header.request_id, wire::SegmentProgress{request->hash, stored->have_bytes, stored->complete}, {},
              transfer_deadline(0));
}

Status NodeConnection::handle_offer(const Frame& frame) {
  const auto offer = decode<wire::OfferPieces>(frame);
  if (!offer) return refuse(frame, offer.error());
  const auto held = core_.store->offer(caller_->session(), *offer, owner());
  if (!held) return refuse(frame.header.request_id, held.error());
  return send(frame.header.request_id, *held, {}, transfer_deadline(0));
}

Status NodeConnection::handle_fetch(const Frame& frame) {
  const auto model = decode<wire::FetchModel>(frame);
  if (!model) return refuse(frame, model.error());
  const auto progress = core_.fetcher.request(*model, owner());
  if (!progress) return refuse(frame.header.request_id, progress.error());
  return send(frame.header.request_id, *progress, {}, transfer_deadline(0));
}

Status NodeConnection::handle_forward(const Frame& frame) {
  auto forward = decode<wire::Forward>(frame);
  if (!forward) return refuse(frame, forward.error());
  const std::uint64_t id = frame.header.request_id;
  const auto lent = core_.buffers.take(frame.header.payload_bytes);
  const std::span<std::byte> pieces[] = {lent.bytes};
  if (channel_.owes_payload())
    TIDELINE_CHECK_OK(channel_.receive_payload(frame, pieces, transfer_deadline(frame.header.payload_bytes)));
  const auto next =
      reach_next_node(core_, caller_->origin(), *caller_->ways(), forward->path.front().node, forward->path.front().address);
  if (!next) return refuse(id, next.error());
  caller_->keep(*next);
  const auto peer = (*next)->connected(deadline_in(limits::kTransferTimeout));
  if (!peer) return refuse(id, peer.error());
  forward->path.erase(forward->path.begin());
  const std::span<const std::byte> payload[] = {lent.bytes};
  const ConstPieces inner = lent.bytes.empty() ? ConstPieces{} : ConstPieces(payload);
  const CancelToken abandoned = caller_->control_ended();
  const Patience patience(deadline_in(limits::kForwardTimeout), abandoned);
  auto answer = forward->path.empty() ? (*peer)->relay(forward->inner, forward->meta, inner, patience)
                                      : (*peer)->relay(*forward, inner, patience);
  if (!answer) return refuse(id, answer.error());
  const std::span<const std::byte> answered[] = {answer->payload.span()};
  return send_with([&](Channel& channel) {
    return channel.send_frame(id, answer->type, answer->meta, answer->payload.empty() ? ConstPieces{} : ConstPieces(answered),
                              transfer_deadline(answer->payload.size()));
  });
}

Status NodeConnection::check_video(const Codec& codec) const {
  if (core_.options.video == nullptr)
    return Error{ErrorCode::kUnsupported, "this node cannot decode camera video", ErrorReason::kMissingFeature};
  return core_.options.video->check(codec);
}

Result<std::uint64_t> NodeConnection::install(std::uint64_t epoch, const std::vector<wire::ProgramStage>& stages) {
  const SteadyTime start = Clock::now();
  std::uint64_t load_ns = 0;
  StageOptions stage_options;
  stage_options.node_name = core_.options.name;
  stage_options.slowdown = core_.options.slowdown;
  // Every turn of every connection may wait.
  stage_options.waiting_max = core_.options.connections_max * core_.options.connection_turns();
  stage_options.input_slot = core_.input_slot.get();
  stage_options.shares = &core_.shares;
  stage_options.principal = caller_->principal().name;
  std::map<std::uint32_t, std::shared_ptr<Stage>> made;
  for (const wire::ProgramStage& program : stages) {
    if ((program.segment || !program.gates.empty()) && is_of_camera(program.codec_in))
      TIDELINE_CHECK_OK(check_video(program.codec_in));
    for (const Codec& codec : {program.codec_in, program.codec_out})
      if (!is_known(codec) && !is_of_camera(codec) && !is_scaled_video(codec))
        return Error{ErrorCode::kUnsupported,
                     fmt::format("stage {} requires a codec (scheme {}, packing {}) that this node does not support", program.id,
                                 static_cast<int>(codec.scheme), static_cast<int>(codec.packing)),
                     ErrorReason::kMissingFeature};
    std::shared_ptr<LoadedSegment> segment;
    if (program.segment) {
      TIDELINE_TRY(segment, core_.segments.load(*program.segment));
      load_ns = nanoseconds(Clock::now() - start);
    }
    std::shared_ptr<NextNode> next;
    if (program.calls) {
      TIDELINE_TRY(next, reach_next_node(core_, caller_->origin(), *caller_->ways(), program.next_node, program.next_address));
      TIDELINE_CHECK_OK(next->prepare(deadline_in(limits::kTransferTimeout)));
    }
    TIDELINE_TRY(stage_options.video, VideoHop::open(program, core_.options.slowdown));
    const ShareBook::Holder holder{.account = scoped_to(owner(), wire::account_of(caller_->origin().id)),
                                   .session = caller_->session(),
                                   .computes = segment || !program.gates.empty(),
                                   .next = next ? next->name() : ""};
    TIDELINE_TRY(stage_options.booking, core_.shares.book(holder, program.share));
    std::shared_ptr<Stage> stage;
    if (program.gates.empty()) {
      TIDELINE_TRY(stage, Stage::make(program, std::move(segment), std::move(next), core_.slot, stage_options));
    } else {
      const auto load = [&](const Sha256& hash) { return core_.segments.load(hash); };
      const auto reach = [&core = core_, origin = caller_->origin(), ways = caller_->ways()](const std::string& name,
                                                                                             const std::string& address) {
        return reach_next_node(core, origin, *ways, name, address);
      };
      const AskedNodes::Place place{
          .epoch = epoch, .reach = reach, .bytes_max = core_.options.request_bytes, .asked = core_.asked_nodes};
      const auto open_cache = [&](const wire::StageCache& told) { return core_.caches.open(told, caller_->principal()); };
      TIDELINE_TRY(auto gates, StageGates::make(program, load, open_cache, place, core_.slot, stage_options));
      load_ns = nanoseconds(Clock::now() - start);
      stage = Stage::make_gated(program, std::move(gates), std::move(next), core_.slot, stage_options);
    }
    if (program.on_answer) {
      const auto before = made.find(program.after);
      if (before == made.end() || before->second->next() == nullptr || before->second->on_answer())
        return Error{
            ErrorCode::kInvalidArgument,
            fmt::format("stage {} waits for the response to stage {}, which calls no other node", program.id, program.after)};
      before->second->set_on_answer(stage);
    }
    made[program.id] = std::move(stage);
  }
  TIDELINE_CHECK_OK(caller_->install(epoch, made));
  for (const wire::ProgramStage& program : stages)
    log(LogLevel::kDebug, fmt::format("installed stage {} of plan {}: {}", program.id, epoch,
                                      program.segment         ? "segment " + program.segment->hex().substr(0, 12)
                                      : program.gates.empty() ? std::string("forwards")
                                                              : std::string("gates")));
  return load_ns;
}

// A broken connection shows itself at the next receive, and a broken video stream at the next packet.
void NodeConnection::follow_video(const Frame& frame, const wire::Run& run, const Stage& stage) {
  if (run.tensors.size() != stage.inputs().size() ||
      std::max(frame.header.payload_bytes, decoded_bytes(run.tensors)) > core_.options.request_bytes)
    return;
  TensorSet inputs;
  if (receive_inputs(frame, run, stage, transfer_deadline(frame.header.payload_bytes), inputs))
    (void)stage.video()->decode(inputs);
}

Status NodeConnection::receive_inputs(const Frame& frame, const wire::Run& run, const Stage& stage, SteadyTime deadline,
                                      TensorSet& inputs) {
  const auto buffer_for = [&](std::size_t position, const wire::WireTensor& tensor) -> Result<std::span<std::byte>> {
    TIDELINE_CHECK_OK(stage.accepts(tensor));
    if (tensor.index != position)
      return Error{ErrorCode::kInvalidArgument, "a request must contain each input of its stage once, in order"};
    BufferPool::Lent lent;
    try {
      lent = core_.buffers.take(tensor.bytes);
    } catch (const std::bad_alloc&) {
      return Error{
          ErrorCode::kOverloaded,
          fmt::format("out of memory for a tensor of {}; try again later or send a smaller request", format_bytes(tensor.bytes))};
    }
    inputs.add({stage.inputs()[position], tensor.dtype, tensor.shape}, lent.bytes, std::move(lent.owner), tensor.encoding);
    return lent.bytes;
  };
  return receive_tensors(channel_, frame, run.tensors, std::ref(buffer_for), deadline);
}

Status NodeConnection::handle_run(const Frame& frame, SteadyTime arrived, bool pipelined) {
  const std::uint64_t id = frame.header.request_id;
  const auto run = decode<wire::Run>(frame);
  if (!run) return refuse(frame, run.error());
  const SteadyTime deadline =
      arrived + std::min<std::chrono::microseconds>(std::chrono::microseconds(run->deadline_us), std::chrono::hours(24));
  std::shared_ptr<Stage> stage = core_.callers.find_stage(*caller_, {run->epoch, run->stage});
  auto request = Request::begin(upstream_, id, run->epoch, frame.header.payload_bytes, arrived, deadline);
  if (!request) {
    if (request.error().code == ErrorCode::kCancelled && stage && stage->video() != nullptr) follow_video(frame, *run, *stage);
    return refuse(frame, request.error());
  }
  // The payload goes first: the answer may leave at once, and the stream must be in step.
  const auto fail = [&](const Error& error) -> Status {
    if (channel_.owes_payload()) TIDELINE_CHECK_OK(channel_.skip_payload(frame, transfer_deadline(frame.header.payload_bytes)));
    Request::fail(std::move(*request), error);
    return {};
  };
  if (!stage)
    return fail({ErrorCode::kNotFound, fmt::format("plan {} is not installed here; install it again", run->epoch),
                 ErrorReason::kLostOnNode});
  if (stage->fires_on_answer())
    return fail({ErrorCode::kInvalidArgument, fmt::format("stage {} accepts responses, not requests", run->stage)});
  if (core_.draining) return fail(draining_error());
  // Also of what it becomes once it is decoded.
  const std::uint64_t bytes = std::max(frame.header.payload_bytes, decoded_bytes(run->tensors));
  if (bytes > core_.options.request_bytes)
    return fail({ErrorCode::kOverloaded, fmt::format("a request of {} exceeds the limit of {} (--request-bytes)",
                                                     format_bytes(bytes), format_bytes(core_.options.request_bytes))});
  if (run->tensors.size() != stage->inputs().size())
    return fail({ErrorCode::kInvalidArgument, "a request must contain each input of its stage once, in order"});
  if (run->deadline_us == 0) return fail({ErrorCode::kDeadlineExceeded, "the deadline has passed already"});

  TensorSet& inputs = (*request)->tensors;
  const Status received =
      receive_inputs(frame, *run, *stage, std::max(deadline, transfer_deadline(frame.header.payload_bytes)), inputs);
  // A refusal leaves the stream in step and is answered; a broken stream shows itself at the next receive.
  if (!received) return fail(received.error());
  Request& ready = **request;
  ready.fired = arrived;
  ready.geometry = run->geometry;
  ready.terms = {.spare_rank = run->spare_rank, .urgency = run->urgency};
  ready.terms.caller = std::hash<std::string>()(owner().empty() ? caller_->name() : owner());
  ready.quantiser = run->quantiser;
  ready.timing = stage->new_timing(inputs);
  ready.timing.receive_ns = nanoseconds(Clock::now() - arrived);
  if (stage->video() != nullptr) {
    if (const Status decoded = stage->video()->decode(inputs); !decoded) return fail(decoded.error());
    ready.timing.decode_ns = nanoseconds(Clock::now() - arrived) - ready.timing.receive_ns;
  }
  // Tiny requests that have arrived together run on this thread, and their results leave in one write. Not while the node has
  // other work, for which collected results would wait.
  const bool has_company = channel_.has_frame() || !batch_.empty();
  const std::size_t batch_max = has_company && run->spare_rank == 0 ? stage->batch_max() : 1;
  const bool is_batched = (stage->is_tiny() || batch_max > 1) && stage->next() == nullptr && core_.slot.is_free();
  if (!is_batched) TIDELINE_CHECK_OK(uncork());
  if (is_batched && channel_.has_frame()) channel_.cork(true);
  if (!batch_.empty() && (batch_max == 1 || batch_.front()->stage != stage)) run_batch();
  ready.stage = std::move(stage);
  if (is_batched && batch_max > 1)
    batch_.push_back(std::move(*request));
  else
    upstream_->post(std::move(*request), false, !pipelined || is_batched);
  if (batch_.size() >= batch_max || !channel_.has_frame()) run_batch();
  return {};
}

}  // namespace tideline
