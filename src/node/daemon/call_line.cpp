#include "node/daemon/call_line.h"

#include <algorithm>
#include <functional>
#include <thread>

#include <sched.h>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "net/transport/idle_sockets.h"
#include "node/daemon/coding.h"
#include "node/daemon/core.h"
#include "node/daemon/next_node.h"
#include "node/daemon/upstream.h"
#include "node/daemon/video_hop.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// For the next node's own word about a deadline or a cancellation to arrive.
constexpr std::chrono::milliseconds kDeadlineGrace{200};
constexpr std::chrono::milliseconds kCancelGrace{200};
// What waking the reader costs, about.
constexpr std::chrono::microseconds kLinger{50};
// For which a piece of a message beyond its share lets others go first.
constexpr std::chrono::seconds kPieceWaitMost{1};
// A socket that needs longer than this for its unsent bytes gets no further message, and is checked again after a fifth of it.
constexpr std::chrono::milliseconds kSocketQueueMax{100};

// A message can be dropped while it is in the outbox, but no longer in the socket.
bool is_backed_up(const PathState& path) {
  const double room =
      static_cast<double>(path.bytes_per_s) * std::chrono::duration<double>(kSocketQueueMax + path.round_trip).count();
  return path.is_stalled || (path.bytes_per_s > 0 && static_cast<double>(path.unsent_bytes) > room);
}

// A request that was cancelled or late at the next node had been decoded before.
void note_video_error(const Stage& stage, std::uint64_t packet, ErrorCode code) {
  if (packet != 0 && code != ErrorCode::kCancelled && code != ErrorCode::kDeadlineExceeded) stage.video()->report_loss(packet);
}

}  // namespace

// A RUN to the next node.
class OutgoingCall final : public Outgoing {
 public:
  OutgoingCall(CallLine& line, std::uint64_t id, const Request& request, TensorSet tensors)
      : line_(line),
        id_(id),
        upstream_(request.from()),
        upstream_id_(request.id()),
        deadline_(request.deadline),
        cancel_(request.cancel),
        stage_(request.stage),
        tensors_(std::move(tensors)) {
    run.geometry = request.geometry;
    run.spare_rank = request.terms.spare_rank;
    run.quantiser = request.quantiser;
    run.urgency = request.terms.urgency;
    const std::int64_t transit_ms = stage_->transit_times().estimate().typical / std::chrono::milliseconds(1);
    run.urgency.transit_ms = static_cast<std::uint16_t>(std::min<std::int64_t>(run.urgency.transit_ms + transit_ms, UINT16_MAX));
  }

  wire::Run run;

  // The next node may be too busy to read, for as long as its heart beats; expire() breaks off what nobody waits for.
  Status write(Channel& channel) override {
    SteadyTime began = Clock::now();
    if (const auto reason = over(began)) {
      drop(*reason, true);
      return {};
    }
    run.deadline_us = static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::microseconds>(deadline_ - began).count());
    if (const Status encoded = encode_video(began); !encoded) {
      drop(encoded.error(), true);
      return {};
    }
    Status sent;
    if (in_pieces_) {
      const Pace pace{.bytes = in_pieces_->piece_bytes(), .before = [&](std::size_t bytes) { wait_for_room(bytes); }};
      sent = channel.send(id_, run, tensors_.bytes, kNoDeadline, &pace);
    } else {
      sent = channel.send(id_, run, tensors_.bytes, kNoDeadline);
    }
    if (!sent && sent.error().code == ErrorCode::kInvalidArgument) {  // nothing has left
      drop(sent.error(), true);
      return {};
    }
    if (sent) line_.has_sent(id_, began, path_, watch_cancellation());
    tensors_ = {};
    upstream_->passed_on(upstream_id_);
    return sent;
  }
  void dropped(const Error& error) override { drop(error, false); }
  std::optional<Error> over(SteadyTime now) const override {
    if (cancel_.cancelled()) return Error{ErrorCode::kCancelled, "the client cancelled the request"};
    if (now >= deadline_) return Error{ErrorCode::kDeadlineExceeded, "the deadline passed before the next node was called"};
    return std::nullopt;
  }
  std::optional<SteadyTime> held_until() override {
    const SteadyTime now = Clock::now();
    if (over(now)) return std::nullopt;
    path_ = line_.channel_->connection().path_state();
    if (is_backed_up(path_)) return now + kSocketQueueMax / 5;
    Leave leave = stage_->leave(now, tensors_.total_bytes());
    in_pieces_ = std::move(leave.in_pieces);
    return leave.at > now ? std::optional(leave.at) : std::nullopt;
  }
  std::optional<std::uint64_t> bytes_of_credit() const override { return tensors_.total_bytes(); }

 private:
  // From here on the request is sent even if it is cancelled, since later frames refer to it. Moves `began` past the encoding.
  Status encode_video(SteadyTime& began) {
    VideoHop* const video = stage_->video();
    if (video == nullptr || !video->encodes()) return {};
    TIDELINE_TRY(packet_, video->encode(tensors_, line_.opened_ns_, run.quantiser));
    run.quantiser = 0;
    TIDELINE_TRY(run.tensors, announce(tensors_));
    const Nanos took = Clock::now() - began;
    began += took;
    run.deadline_us -= std::min(run.deadline_us - 1, nanoseconds(took) / 1000);
    line_.has_encoded(id_, packet_, tensors_.total_bytes(), took);
    return {};
  }

  // Only a request that has left needs a CANCEL.
  std::unique_ptr<CancelToken::Watch> watch_cancellation() const {
    // The token may fire after this line is gone: what it touches is the peer, by a reference that does not keep it.
    return std::make_unique<CancelToken::Watch>(cancel_.source(), [peer = std::weak_ptr<Peer>(line_.peer_), id = id_] {
      if (const auto alive = peer.lock()) alive->send_cancel(id);
    });
  }

  // Until nothing is under way on the link, but not for ever: what has begun comes to its end.
  void wait_for_room(std::size_t bytes) const {
    const SteadyTime latest = Clock::now() + kPieceWaitMost;
    for (SteadyTime now = Clock::now(); !in_pieces_->add_if_free(now, static_cast<double>(bytes)); now = Clock::now()) {
      if (now >= latest) return in_pieces_->add(now, static_cast<double>(bytes));
      std::this_thread::sleep_until(std::min(in_pieces_->free_at(), latest));
    }
  }

  void drop(const Error& error, bool took_credit) {
    auto entry = line_.take(id_);
    if (!entry) return;
    if (took_credit) line_.outbox_.give_back(entry->bytes);
    tensors_ = {};
    Request::fail(std::move(entry->request), line_.peer_->explain(error));
  }

  CallLine& line_;
  const std::uint64_t id_;
  const std::shared_ptr<Upstream> upstream_;
  const std::uint64_t upstream_id_;
  const SteadyTime deadline_;
  const CancelToken cancel_;
  const std::shared_ptr<Stage> stage_;   // that calls
  std::shared_ptr<LinkLoad> in_pieces_;  // when it leaves beyond its share
  TensorSet tensors_;
  std::uint64_t packet_ = 0;  // as in CallLine::Entry
  PathState path_;            // just before it is sent
};

CallLine::CallLine(NodeCore& core, std::shared_ptr<Peer> peer, std::unique_ptr<Channel> channel)
    : core_(core), peer_(std::move(peer)), channel_(std::move(channel)), outbox_(*channel_, true) {
  const MutexLock lock(mutex_);
  start_reader();
}

void CallLine::start_reader() {
  if (has_reader_) return;
  if (reader_.joinable()) reader_.join();
  reader_ = std::thread([this] { read(); });
  has_reader_ = true;
}

CallLine::~CallLine() {
  {
    const MutexLock lock(mutex_);
    if (!broken_) broken_ = Error{ErrorCode::kDisconnected, "the connection was closed"};
    changed_.notify_all();
  }
  shut_down();
  if (reader_.joinable()) reader_.join();
  outbox_.close();
  peer_->forget(*channel_);
}

bool CallLine::ended() const {
  const MutexLock lock(mutex_);
  // Nobody reads while nothing is out: so it is asked.
  return ended_ || (calls_.empty() && channel_->connection().ended());
}

void CallLine::call(std::unique_ptr<Request> request) {
  Request& r = *request;
  TensorSet tensors = std::move(r.tensors);
  r.tensors = {};
  Entry entry;
  entry.waiting = peer_->begin_wait();
  entry.bytes = tensors.total_bytes();
  std::uint64_t id = 0;
  {
    const MutexLock lock(mutex_);
    id = next_id_++;
  }
  auto announced = announce(tensors);
  if (!announced) return Request::fail(std::move(request), announced.error());
  auto outgoing = std::make_unique<OutgoingCall>(*this, id, r, std::move(tensors));
  outgoing->run.epoch = r.epoch();
  outgoing->run.stage = r.stage->next_stage();
  outgoing->run.tensors = std::move(*announced);
  entry.request = std::move(request);
  bool ended = false;
  {
    const MutexLock lock(mutex_);
    ended = ended_;
    start_reader();
    if (!ended) calls_.emplace(id, std::move(entry));
  }
  if (ended)
    return Request::fail(std::move(entry.request), peer_->explain({ErrorCode::kDisconnected, "the connection was closed"}));
  outbox_.post(std::move(outgoing));
  linger();
}

void CallLine::linger() {
  {
    const MutexLock lock(mutex_);
    if (reading_ || broken_) return;
    if (calls_.size() != 1 || calls_.begin()->second.sent == SteadyTime{}) return changed_.notify_all();
    reading_ = true;
  }
  const SteadyTime until = Clock::now() + kLinger;
  Status read;
  bool waiting = true;
  while (read && waiting && Clock::now() < until) {
    read = read_one(Clock::now(), false);
    ::sched_yield();
    const MutexLock lock(mutex_);
    waiting = !calls_.empty();
  }
  const MutexLock lock(mutex_);
  reading_ = false;
  if (!read) broken_ = read.error();
  changed_.notify_all();
}

std::optional<CallLine::Entry> CallLine::take(std::uint64_t id) {
  const MutexLock lock(mutex_);
  const auto found = calls_.find(id);
  if (found == calls_.end()) return std::nullopt;
  Entry entry = std::move(found->second);
  calls_.erase(found);
  entry.waiting.reset();
  return entry;
}

void CallLine::has_sent(std::uint64_t id, SteadyTime began, const PathState& path, std::unique_ptr<CancelToken::Watch> watch) {
  const SteadyTime now = Clock::now();
  const MutexLock lock(mutex_);
  if (const auto found = calls_.find(id); found != calls_.end()) {
    found->second.began = began;
    found->second.sent = now;
    found->second.watch = std::move(watch);
    found->second.request->timing.path = {nanoseconds(path.round_trip), path.bytes_per_s, path.unacknowledged_bytes};
  }
}

void CallLine::expire(SteadyTime now) {
  outbox_.expire(now);
  std::vector<std::pair<std::uint64_t, Error>> over;
  {
    const MutexLock lock(mutex_);
    for (auto& [id, entry] : calls_) {
      if (entry.request->cancel.cancelled()) {
        if (!entry.cancelled) entry.cancelled = now;
        if (now - *entry.cancelled > kCancelGrace)
          over.emplace_back(id, Error{ErrorCode::kCancelled, "the client cancelled the request"});
      } else if (now > entry.request->deadline + kDeadlineGrace) {
        over.emplace_back(id, Error{ErrorCode::kDeadlineExceeded,
                                    fmt::format("the next node '{}' did not respond to '{}' before the deadline", peer_->name(),
                                                core_.options.name),
                                    {},
                                    peer_->name()});
      }
    }
  }
  for (const auto& [id, error] : over) {
    // Its credit comes back when the next node lets go of it.
    if (auto entry = take(id)) {
      abandon(id, *entry);
      Request::fail(std::move(entry->request), error);
    }
  }
  // A message that takes for ever may have everybody else behind it, and its sender does not come back.
  const auto since = outbox_.sending_since();
  if (!since || now - *since < limits::kTransferTimeout) return;
  const MutexLock lock(mutex_);
  if (calls_.empty()) shut_down();
}

void CallLine::has_encoded(std::uint64_t id, std::uint64_t packet, std::uint64_t bytes, Nanos took) {
  const MutexLock lock(mutex_);
  if (const auto found = calls_.find(id); found != calls_.end()) {
    found->second.packet = packet;
    found->second.request->timing.output_bytes = bytes;
    found->second.request->timing.encode_ns += nanoseconds(took);
  }
}

void CallLine::abandon(std::uint64_t id, const Entry& entry) {
  const MutexLock lock(mutex_);
  abandoned_[id] = {entry.credited ? std::nullopt : std::optional(entry.bytes), entry.packet, entry.request->stage};
  if (abandoned_.size() > limits::kNodeRequestsPerCallerMax) abandoned_.erase(abandoned_.begin());
}

Status CallLine::handle_abandoned(const Frame& frame) {
  Abandoned call;
  {
    const MutexLock lock(mutex_);
    if (auto found = abandoned_.extract(frame.header.request_id)) call = std::move(found.mapped());
  }
  if (call.credit_bytes) outbox_.give_back(*call.credit_bytes);
  if (const auto stage = frame.header.type == wire::FrameType::kError ? call.stage.lock() : nullptr)
    if (const auto told = decode<wire::ErrorMessage>(frame)) note_video_error(*stage, call.packet, told->error.code);
  return channel_->skip_payload(frame, transfer_deadline(frame.header.payload_bytes));
}

void CallLine::end(const Error& reason) {
  std::map<std::uint64_t, Entry> left;
  {
    const MutexLock lock(mutex_);
    ended_ = true;
    left.swap(calls_);
  }
  for (auto& [id, entry] : left) Request::fail(std::move(entry.request), reason);
}

Status CallLine::read_one(SteadyTime deadline, bool reader) {
  try {
    auto frame = channel_->receive(deadline);
    if (frame) return handle(*frame, reader);
    return frame.error().code == ErrorCode::kDeadlineExceeded ? Status() : Status(frame.error());
  } catch (const std::exception& error) {
    log(LogLevel::kError, fmt::format("the connection to next node '{}' ended: {}", peer_->name(), error.what()));
    return Error{ErrorCode::kDisconnected, "the connection was closed"};
  }
}

void CallLine::read() {
  MutexLock lock(mutex_);
  while (true) {
    const auto has_work = [&]() TIDELINE_REQUIRES(mutex_) { return broken_ || awaits_credit_ || !calls_.empty(); };
    while (reading_ || !has_work()) {
      has_reader_ = changed_.wait_until(lock, deadline_in(kThreadIdleTime)) || reading_ || has_work();
      if (!has_reader_) return;
    }
    if (broken_) break;
    reading_ = true;
    lock.unlock();
    const Status read = read_one(kNoDeadline, true);
    lock.lock();
    reading_ = false;
    if (!read && !broken_) broken_ = read.error();
  }
  const Error reason =
      broken_->code == ErrorCode::kCorrupt ? *broken_ : Error{ErrorCode::kDisconnected, "the connection was closed"};
  lock.unlock();
  shut_down();
  end(peer_->explain(reason));
  // A queued call owns its stage, and through it this line: left in the outbox, it would keep a stopping node waiting.
  outbox_.close();
}

Status CallLine::handle(const Frame& frame, bool reader) {
  const SteadyTime arrived = Clock::now();
  const SteadyTime deadline = transfer_deadline(frame.header.payload_bytes);
  Channel& channel = *channel_;
  switch (frame.header.type) {
    case wire::FrameType::kCredit: return handle_credit(frame);
    case wire::FrameType::kGoodbye: return channel.skip_payload(frame, deadline);
    case wire::FrameType::kResult:
    case wire::FrameType::kError: break;
    default: return Error{ErrorCode::kCorrupt, fmt::format("it responded with {}", wire::to_string(frame.header.type))};
  }
  peer_->has_responded();
  auto entry = take(frame.header.request_id);
  if (!entry && frame.header.request_id == 0) return Error{ErrorCode::kDisconnected, "the next node closed the connection"};
  if (!entry) return handle_abandoned(frame);
  if (!entry->credited) outbox_.give_back(entry->bytes);
  if (frame.header.type == wire::FrameType::kResult) return handle_result(frame, std::move(*entry), arrived, reader);
  const auto told = decode<wire::ErrorMessage>(frame);
  if (told) note_video_error(*entry->request->stage, entry->packet, told->error.code);
  Request::fail(std::move(entry->request), told ? told->error : peer_->explain(told.error()));
  return told ? Status() : told.error();
}

Status CallLine::handle_credit(const Frame& frame) {
  TIDELINE_TRY(const auto credit, decode<wire::Credit>(frame));
  const std::uint64_t id = frame.header.request_id;
  if (id == 0) {
    outbox_.grant(credit.requests, credit.bytes);
    const MutexLock lock(mutex_);
    awaits_credit_ = false;
    return {};
  }
  std::optional<std::uint64_t> bytes;
  {
    const MutexLock lock(mutex_);
    if (const auto found = abandoned_.find(id); found != abandoned_.end()) bytes = std::exchange(found->second.credit_bytes, {});
    if (const auto found = calls_.find(id); found != calls_.end() && !std::exchange(found->second.credited, true))
      bytes = found->second.bytes;
  }
  if (bytes) outbox_.give_back(*bytes);
  return {};
}

Status CallLine::handle_result(const Frame& frame, Entry entry, SteadyTime arrived, bool reader) {
  std::unique_ptr<Request> request = std::move(entry.request);
  Channel& channel = *channel_;
  const SteadyTime deadline = std::max(request->deadline, transfer_deadline(frame.header.payload_bytes));
  // A request that cannot go on is answered, and its payload forgotten.
  const auto give_up = [&](const Error& error) {
    Request::fail(std::move(request), peer_->explain(error));
    return channel.owes_payload() ? channel.skip_payload(frame, deadline) : Status();
  };
  auto result = decode<wire::RunResult>(frame);
  if (!result) return give_up(result.error());
  if (result->epoch != request->epoch()) return give_up({ErrorCode::kCorrupt, "the next node responded for a different plan"});
  if (result->stages.size() + request->timings.size() >= limits::kPlanHopsMax)
    return give_up({ErrorCode::kCorrupt, "the next node reports too many stages"});
  if (result->ending > request->stage->early_answers())
    return give_up({ErrorCode::kCorrupt, "the next node reports a gate that is not in the plan"});
  if (!result->caches.empty() && !request->stage->hears_caches())
    return give_up({ErrorCode::kCorrupt, "the next node reports caches that are not in the plan"});
  if (!result->absent.empty())
    return give_up({ErrorCode::kCorrupt, "the next node reports missing nodes that are not in the plan"});
  // An early answer goes home as it is.
  const std::shared_ptr<Stage> then = result->ending == 0 ? request->stage->on_answer() : nullptr;
  if (then && result->tensors.size() != then->inputs().size())
    return give_up({ErrorCode::kCorrupt, "the next node's result does not match the next stage's input"});
  if (std::max(frame.header.payload_bytes, decoded_bytes(result->tensors)) > core_.options.request_bytes)
    return give_up({ErrorCode::kOverloaded, "the result exceeds --request-bytes"});

  const std::shared_ptr<Upstream> upstream = request->from();
  upstream->outbox().wait_below(limits::kAnswersWaitingMax);
  TensorSet tensors;
  const auto buffer_for = [&](std::size_t position, const wire::WireTensor& tensor) -> Result<std::span<std::byte>> {
    if (tensor.index != position) return Error{ErrorCode::kCorrupt, "the result's tensors are out of order"};
    if (then) TIDELINE_CHECK_OK(then->accepts(tensor));
    auto lent = core_.buffers.take(tensor.bytes);
    tensors.add({then ? then->inputs()[position] : "", tensor.dtype, tensor.shape}, lent.bytes, std::move(lent.owner),
                tensor.encoding);
    return lent.bytes;
  };
  const Status received = receive_tensors(channel, frame, result->tensors, std::ref(buffer_for), deadline);
  if (!received) {
    Request::fail(std::move(request), peer_->explain(received.error()));
    return channel.owes_payload() || received.error().code == ErrorCode::kDisconnected ? received : Status();
  }
  const SteadyTime now = Clock::now();
  wire::StageTiming& timing = request->timing;
  if (entry.sent != SteadyTime{}) {
    timing.send_ns = nanoseconds(entry.sent - entry.began);
    timing.wait_ns = nanoseconds(arrived - entry.sent);
    const std::uint64_t call_ns = nanoseconds(now - entry.began);
    if (!result->stages.empty())
      request->stage->transit_times().add(Nanos(call_ns - std::min(call_ns, result->stages.back().total_ns)));
  }
  timing.return_ns = nanoseconds(now - arrived);
  timing.total_ns = nanoseconds(now - request->fired);
  std::vector<wire::StageTiming> timings = std::move(result->stages);
  timings.push_back(std::move(timing));
  for (auto& earlier : request->timings) timings.push_back(std::move(earlier));
  request->timings = std::move(timings);
  request->tensors = std::move(tensors);
  request->ending = result->ending;
  request->caches.insert(request->caches.end(), result->caches.begin(), result->caches.end());
  if (!then) {
    Request::answer(std::move(request));
    return {};
  }
  request->stage = then;
  request->fired = arrived;
  request->timing = then->new_timing(request->tensors);
  request->timing.receive_ns = nanoseconds(now - arrived);
  if (!then->computes()) {
    execute(std::move(request));
    return {};
  }
  bool alone = false;
  {
    const MutexLock lock(mutex_);
    alone = calls_.empty();
  }
  upstream->post(std::move(request), reader, alone);
  return {};
}

}  // namespace tideline
