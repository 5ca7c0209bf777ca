#include "net/client/peer.h"

#include <algorithm>
#include <cstring>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/keyed_log_limit.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/refusals.h"
#include "core/base/units.h"
#include "net/client/control_link.h"
#include "net/trust/names.h"
#include "net/wire/idle_heartbeat.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// Management connections are closed so long after a deployment's last message.
constexpr std::chrono::milliseconds kDeploymentLinger{500};
constexpr std::string_view kCheckAddresses = "check the addresses in the cluster file";

bool ends_deployment(wire::FrameType type) {
  return type == wire::FrameType::kInstallProgram || type == wire::FrameType::kUninstall;
}

Error interrupted() { return {ErrorCode::kCancelled, "interrupted"}; }

Status check_node(const trust::Identity& proven, const PeerOptions& options) {
  if (proven.role == trust::Role::kNode && (options.peer_name.empty() || trust::is_valid_for(proven, options.peer_name)))
    return {};
  return with_fix({ErrorCode::kUnauthenticated,
                   fmt::format("expected the certificate of node '{}', found that of {} '{}'", options.peer_name,
                               to_string(proven.role), proven.name),
                   ErrorReason::kWrongCertificate},
                  kCheckAddresses);
}

// While it lives, whoever waits on the channel is woken when the caller gives up.
class EndsWith {
 public:
  EndsWith(Channel& channel, const Patience& patience) {
    if (patience.cancel != nullptr) watch_.emplace(patience.cancel->source(), [&channel] { channel.shutdown(); });
  }

 private:
  std::optional<CancelToken::Watch> watch_;
};

}  // namespace

Patience uncancellable(SteadyTime deadline) {
  static const CancelToken kNever = CancelToken::none();
  return {deadline, kNever};
}

class Peer::Lease {
 public:
  Lease(Peer& peer, std::unique_ptr<Channel> channel) : peer_(peer), channel_(std::move(channel)) {}
  ~Lease() {
    const std::lock_guard lock(peer_.mutex_);
    if (!broken && peer_.alive()) {
      peer_.idle_.push_back(std::move(channel_));
    } else {
      std::erase(peer_.open_, channel_.get());
    }
  }
  Channel& channel() { return *channel_; }
  // Set while an answer is owed, so that a connection that is out of step is never used again.
  bool broken = false;
  bool used_before = false;
  // The first byte of an answer has come: what follows is not tried again.
  bool answered = false;

 private:
  Peer& peer_;
  std::unique_ptr<Channel> channel_;
};

class Peer::Member final : public ControlLink::Session {
 public:
  explicit Member(Peer& peer) : peer_(peer) {}
  const wire::SessionId& id() const override { return peer_.options_.session; }
  void note_use() { is_in_use_ = true; }
  bool is_in_use() const override { return is_in_use_; }
  void on_lost() override { peer_.declare_dead(); }
  void on_tick(SteadyTime now) override {
    const std::lock_guard lock(peer_.mutex_);
    if (now < peer_.close_idle_at_) return;
    for (const auto& channel : peer_.idle_) std::erase(peer_.open_, channel.get());
    peer_.idle_.clear();
  }
  void visit_connections(const std::function<void(const Connection&)>& visit) override {
    const std::lock_guard lock(peer_.mutex_);
    for (Channel* channel : peer_.open_) visit(channel->connection());
  }

 private:
  Peer& peer_;
  std::atomic<bool> is_in_use_{false};
};

Peer::Peer(PeerOptions options) : options_(std::move(options)), member_(std::make_unique<Member>(*this)) {}

Result<std::unique_ptr<Peer>> Peer::connect(const PeerOptions& options, const Patience& patience) {
  std::unique_ptr<Peer> peer(new Peer(options));
  peer->name_ = options.peer_name.empty() ? to_string(options.address) : options.peer_name;
  if (Status joined = peer->join_link(patience); !joined) return peer->explain(std::move(joined).error());
  peer->capabilities_ = peer->control_->capabilities();
  return peer;
}

Status Peer::join_link(const Patience& patience) {
  Patience soon = patience;
  soon.deadline = std::min(patience.deadline, deadline_in(limits::kConnectTimeout));
  ControlLinks& links = options_.transport->shared<ControlLinks>();
  if (const auto known = links.find_or_add(options_, nullptr)) {
    Status attached = known->attach(*member_, patience);
    if (attached) control_ = known;
    if (attached || !known->has_ended() || Clock::now() >= soon.deadline) return attached;
  }
  TIDELINE_TRY(auto channel, open(wire::ConnectionKind::kControl, soon));
  TIDELINE_TRY(control_, ControlLink::start(std::move(channel), capabilities_, *member_, links.threads()));
  // Sessions do not wait for each other to connect. The link that was ready first stays.
  const auto first = links.find_or_add(options_, control_);
  if (first != control_ && first->attach(*member_, patience)) std::exchange(control_, first)->detach(*member_);
  return {};
}

Peer::~Peer() {
  if (control_) control_->detach(*member_);
}

void Peer::EndWait::operator()(ControlLink* link) const { link->end_wait(); }

Peer::Waiting Peer::begin_wait() {
  control_->begin_wait();
  return Waiting(control_.get());
}

void Peer::has_responded() { control_->has_responded(); }

Error Peer::explain(Error error) const {
  if (!error.node.empty()) return error;
  const auto blamed = [&](Error failure) { return with_node(std::move(failure), name_); };
  if (error.code == ErrorCode::kCorrupt)
    return blamed(with_context(with_reason(std::move(error), ErrorReason::kBadReply), fmt::format("node '{}'", name_)));
  if (!options_.hide_address) {
    if (!is_unreachable(error)) return error;
    return blamed(with_context(std::move(error), fmt::format("node '{}' at {}", name_, to_string(options_.address))));
  }
  const std::string& own = options_.own_name;
  switch (error.code) {
    case ErrorCode::kDisconnected:
      return blamed({error.code, fmt::format("node '{}' is offline or cannot be reached from '{}'", name_, own)});
    case ErrorCode::kDeadlineExceeded:
      if (error.reason == ErrorReason::kShed) return error;
      return blamed({error.code, fmt::format("node '{}' did not respond to '{}' before the deadline", name_, own)});
    case ErrorCode::kUnauthenticated: {
      static KeyedLogLimit failures;
      failures.log(name_, LogLevel::kWarning, fmt::format("next node '{}': {}", name_, error.message));
      return blamed(
          with_fix({error.code, fmt::format("node '{}' and '{}' failed to authenticate each other", name_, own), error.reason},
                   fmt::format("see the log of '{}'{}{}", own, error.fix.empty() ? "" : ", which says: ", error.fix)));
    }
    default: return error;
  }
}

Result<std::unique_ptr<Channel>> Peer::open(wire::ConnectionKind kind, const Patience& patience) {
  TIDELINE_TRY(auto connection, options_.transport->connect(options_.address, patience.deadline, patience.cancel));
  // Before HELLO, which reveals the session.
  if (const trust::Identity* proven = connection->identity()) TIDELINE_CHECK_OK(check_node(*proven, options_));
  auto channel = std::make_unique<Channel>(std::move(connection));
  const EndsWith ending(*channel, patience);
  wire::Hello hello;
  hello.role = options_.role;
  hello.kind = kind;
  hello.session = options_.session;
  hello.name = options_.own_name;
  hello.message = options_.on_behalf_of;
  const auto theirs = channel->greet(hello, patience.deadline);
  if (!theirs) return patience.cancelled() ? interrupted() : theirs.error();
  if (kind == wire::ConnectionKind::kControl) capabilities_ = theirs->capabilities;
  channel->connection().rely_on_heartbeats();
  channel->send_compact_frames();
  if (!options_.peer_name.empty() && theirs->name != options_.peer_name)
    return with_fix(
        {ErrorCode::kNotFound,
         fmt::format("expected node '{}' at {}, found '{}'", options_.peer_name, to_string(options_.address), theirs->name),
         ErrorReason::kWrongAddress},
        kCheckAddresses);
  return channel;
}

Result<std::unique_ptr<Channel>> Peer::open_data(const Patience& patience) {
  const Waiting waiting = begin_wait();
  const CancelToken abort;
  const auto stop = [&abort] { abort.cancel(); };
  const auto stalled = control_->stalled().watch(stop), lost = lost_.watch(stop);
  const auto cancelled = (patience.cancel != nullptr ? *patience.cancel : CancelToken::none()).watch(stop);
  auto opened = open(wire::ConnectionKind::kData, {std::min(patience.deadline, deadline_in(limits::kTransferTimeout)), abort});
  if (!abort.cancelled()) return opened;
  return patience.cancelled() ? interrupted() : Error{ErrorCode::kDisconnected, "it stopped responding"};
}

Result<std::unique_ptr<Peer::Lease>> Peer::lease(const Patience& patience, bool fresh) {
  const Error dead{ErrorCode::kDisconnected, "it stopped responding"};
  {
    const std::lock_guard lock(mutex_);
    if (!alive()) return explain(dead);
    while (!fresh && !idle_.empty()) {
      auto channel = std::move(idle_.back());
      idle_.pop_back();
      if (channel->connection().ended()) {
        std::erase(open_, channel.get());
        continue;
      }
      auto lease = std::make_unique<Lease>(*this, std::move(channel));
      lease->used_before = true;
      return lease;
    }
  }
  if (!still_there()) return explain(dead);
  auto opened = open_data(patience);
  if (!opened) return explain(std::move(opened).error());
  const std::lock_guard lock(mutex_);
  if (!alive()) return explain(dead);
  open_.push_back(opened->get());
  return std::make_unique<Lease>(*this, std::move(*opened));
}

bool Peer::still_there() {
  if (alive() && !control_->has_ended()) return true;
  // What would be opened now would belong to a node that has started anew, and end with this peer.
  declare_dead();
  return false;
}

void Peer::declare_dead() {
  const std::lock_guard lock(mutex_);
  alive_.store(false, std::memory_order_release);
  lost_.cancel();
  // Whoever waits on one of these returns with kDisconnected.
  for (Channel* channel : open_) channel->shutdown();
  for (const auto& channel : idle_) std::erase(open_, channel.get());
  idle_.clear();
}

void Peer::send_cancel(std::uint64_t request_id) { control_->cancel(options_.session, request_id); }

template <class Attempt>
auto Peer::with_connection(const Patience& patience, Attempt attempt) -> decltype(attempt(std::declval<Lease&>())) {
  TIDELINE_TRY(auto connection, lease(patience));
  auto result = attempt(*connection);
  if (result || result.error().code != ErrorCode::kDisconnected || !connection->used_before || connection->answered || !alive())
    return result;
  connection.reset();
  TIDELINE_TRY(connection, lease(patience, true));
  return attempt(*connection);
}

Result<Peer::Answer> Peer::relay(wire::FrameType type, std::span<const std::byte> meta, ConstPieces payload,
                                 const Patience& patience) {
  return exchange(type, type, meta, payload, patience);
}

Result<Peer::Answer> Peer::exchange(wire::FrameType type, wire::FrameType purpose, std::span<const std::byte> meta,
                                    ConstPieces payload, const Patience& patience) {
  if (wire::is_use(type)) member_->note_use();
  const SteadyTime deadline = patience.deadline;
  const bool may_be_held = purpose == wire::FrameType::kWatchStatus || purpose == wire::FrameType::kReadStreams;
  const Waiting waiting = may_be_held ? nullptr : begin_wait();
  auto answer = with_connection(patience, [&](Lease& connection) -> Result<Answer> {
    Channel& channel = connection.channel();
    const EndsWith ending(channel, patience);
    connection.broken = true;
    const std::uint64_t id = next_request_.fetch_add(1);
    TIDELINE_CHECK_OK(channel.send_frame(id, type, meta, payload, deadline));
    Result<Frame> frame = Error{};
    while (true) {
      frame = channel.receive(deadline);
      TIDELINE_CHECK_OK(frame);
      connection.answered = true;
      // What it grants for RUNs does not concern this connection.
      if (frame->header.type != wire::FrameType::kCredit && frame->header.type != wire::FrameType::kGoodbye) break;
      connection.answered = false;
      TIDELINE_CHECK_OK(channel.skip_payload(*frame, deadline));
    }
    Answer made{frame->header.type, {frame->meta.begin(), frame->meta.end()}, {}};
    if (frame->header.payload_bytes > limits::kPingPayloadBytesMax)
      return Error{ErrorCode::kCorrupt, "it sent more data than requested"};
    if (frame->header.payload_bytes > 0) {
      made.payload = Buffer(frame->header.payload_bytes);
      const std::span<std::byte> pieces[] = {made.payload.span()};
      TIDELINE_CHECK_OK(channel.receive_payload(*frame, pieces, deadline));
    }
    // An ERROR with id 0 is about the connection, and ends it.
    if (frame->header.request_id != id && made.type == wire::FrameType::kError) return made;
    if (frame->header.request_id != id) return Error{ErrorCode::kCorrupt, "it responded to an unknown request"};
    connection.broken = false;
    const std::lock_guard lock(mutex_);
    // A failed deployment is tried again, and each new connection costs a handshake.
    const bool has_deployed = ends_deployment(purpose) && made.type != wire::FrameType::kError;
    close_idle_at_ = has_deployed ? deadline_in(kDeploymentLinger) : kNoDeadline;
    return made;
  });
  if (!answer && patience.cancelled()) return interrupted();
  if (!answer) return explain(std::move(answer).error());
  return answer;
}

Result<Peer::Answer> Peer::relay(const wire::Forward& forward, ConstPieces payload, const Patience& patience) {
  std::vector<std::byte> meta;
  TIDELINE_CHECK_OK(wire::encode(forward, meta));
  return exchange(wire::FrameType::kForward, forward.inner, meta, payload, patience);
}

template <class Message, class Question>
Result<Message> Peer::ask(const Question& question, ConstPieces payload, const Patience& patience, const Path& via,
                          Buffer* answered) {
  std::vector<std::byte> meta;
  TIDELINE_CHECK_OK(wire::encode(question, meta));
  TIDELINE_TRY(Answer answer, via.empty() ? relay(Question::kType, meta, payload, patience)
                                          : relay(wire::Forward{via, Question::kType, meta}, payload, patience));
  const Frame frame{{.type = answer.type, .payload_bytes = answer.payload.size()}, answer.meta};
  auto message = decode<Message>(frame);
  if (!message) return via.empty() ? explain(std::move(message).error()) : std::move(message).error();
  if (answered != nullptr) *answered = std::move(answer.payload);
  return message;
}

Result<std::vector<wire::SegmentsMissing::Entry>> Peer::missing_segments(const std::vector<Sha256>& hashes,
                                                                         const Patience& patience, const Path& via) {
  TIDELINE_TRY(auto answer, ask<wire::SegmentsMissing>(wire::HasSegments{hashes}, {}, patience, via));
  return std::move(answer.missing);
}

Result<Peer::Measured> Peer::measure(const wire::MeasureModel& question, const Patience& patience, const Path& via) {
  Measured measured;
  TIDELINE_TRY(measured.piece, ask<wire::ProfilePiece>(question, {}, patience, via, &measured.bytes));
  return measured;
}

Result<Peer::Measured> Peer::profile(const wire::GetProfile& question, const Patience& patience, const Path& via) {
  Measured measured;
  TIDELINE_TRY(measured.piece, ask<wire::ProfilePiece>(question, {}, patience, via, &measured.bytes));
  return measured;
}

Result<wire::ProgramInstalled> Peer::install(const wire::InstallProgram& program, const Patience& patience, const Path& via) {
  return ask<wire::ProgramInstalled>(program, {}, patience, via);
}

Status Peer::reserve(wire::Reserve request, const Patience& patience) {
  request.session = options_.session;
  const Status reserved = control_->reserve(request, patience);
  return reserved ? reserved : explain(reserved.error());
}

Result<wire::Uninstalled> Peer::uninstall(std::uint64_t epoch, const Patience& patience, const Path& via) {
  return ask<wire::Uninstalled>(wire::Uninstall{epoch}, {}, patience, via);
}

Result<wire::NodeStatus> Peer::status(const Patience& patience, const Path& via) {
  return ask<wire::NodeStatus>(wire::GetStatus{}, {}, patience, via);
}

Result<wire::NodeStatus> Peer::watch_status(std::chrono::milliseconds hold, const Patience& patience, const Path& via) {
  const Waiting waiting = hold.count() == 0 ? begin_wait() : nullptr;
  return ask<wire::NodeStatus>(wire::WatchStatus{static_cast<std::uint32_t>(hold.count())}, {}, patience, via);
}

Result<std::vector<Tensor>> Peer::answer(std::uint64_t receipt, const Patience& patience, const Path& via) {
  std::vector<Tensor> tensors;
  std::uint64_t all = 0;
  std::uint64_t done = 0;
  do {
    Buffer piece;
    TIDELINE_TRY(const auto told, ask<wire::AnswerPiece>(wire::GetAnswer{receipt, done}, {}, patience, via, &piece));
    const Error strange{ErrorCode::kCorrupt, fmt::format("node '{}' switched to a different result during the transfer", name_)};
    if (told.offset != done) return strange;
    if (done == 0) {
      for (const wire::WireTensor& tensor : told.tensors) {
        if (tensor.encoding != wire::Encoding::kRaw) return strange;
        all += tensor.bytes;
      }
      if (all > limits::kFramePayloadBytesMax) return strange;
      for (const wire::WireTensor& tensor : told.tensors) {
        Buffer data(static_cast<std::size_t>(tensor.bytes));
        tensors.push_back({{"", tensor.dtype, tensor.shape}, std::move(data)});
      }
    }
    if ((piece.empty() && done < all) || piece.size() > all - done) return strange;
    std::uint64_t begin = 0;  // of a tensor in the whole
    for (Tensor& tensor : tensors) {
      const std::uint64_t from = std::max(begin, done);
      const std::uint64_t to = std::min<std::uint64_t>(begin + tensor.data.size(), done + piece.size());
      if (from < to) std::memcpy(tensor.data.data() + (from - begin), piece.data() + (from - done), to - from);
      begin += tensor.data.size();
    }
    done += piece.size();
  } while (done < all);
  return tensors;
}

Status Peer::start_stream(const wire::StartStream& stream, ConstPieces inputs, const Patience& patience) {
  const auto started = ask<wire::StreamNews>(stream, inputs, patience, {});
  return started ? Status() : started.error();
}

Status Peer::end_stream(const wire::EndStream& stream, const Patience& patience) {
  const auto ended = ask<wire::StreamNews>(stream, {}, patience, {});
  return ended ? Status() : ended.error();
}

Result<Peer::StreamReading> Peer::read_streams(const wire::ReadStreams& wanted, const Patience& patience) {
  const Waiting waiting = std::chrono::milliseconds(wanted.patience_ms) <= limits::kHeartbeatPeriod ? begin_wait() : nullptr;
  StreamReading reading;
  TIDELINE_TRY(reading.news, ask<wire::StreamNews>(wanted, {}, patience, {}, &reading.payload));
  return reading;
}

Result<Peer::PingReport> Peer::ping(std::uint64_t payload_bytes, std::uint64_t reply_bytes, const Patience& patience,
                                    const Path& via) {
  if (payload_bytes > limits::kPingPayloadBytesMax || reply_bytes > limits::kPingPayloadBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("an echo may have {} each way", format_bytes(limits::kPingPayloadBytesMax))};
  const std::vector<std::byte> payload(payload_bytes);
  const std::span<const std::byte> pieces[] = {payload};
  const SteadyTime start = Clock::now();
  auto pong = ask<wire::Pong>(wire::Ping{reply_bytes}, payload_bytes == 0 ? ConstPieces{} : ConstPieces(pieces), patience, via);
  if (!pong) return std::move(pong).error();
  return PingReport{Clock::now() - start, *pong};
}

Peer::Pending::Pending(Peer& peer, const wire::Run& run, TensorBuffer buffer_for, SteadyTime deadline, const CancelToken& cancel)
    : peer_(peer),
      call_(std::make_shared<RunLine::Call>(RunLine::Call{.id = peer.next_request_.fetch_add(1),
                                                          .epoch = run.epoch,
                                                          .buffer_for = std::move(buffer_for),
                                                          .deadline = deadline,
                                                          .cancel = cancel})),
      cancellation_(cancel.source(), [this] { peer_.send_cancel(call_->id); }) {}

Peer::Pending::~Pending() {
  if (line_ && line_->abandon(call_)) peer_.send_cancel(call_->id);
}

Result<std::unique_ptr<Channel>> Peer::open_line(const Patience& patience) {
  member_->note_use();
  if (!still_there()) return explain(Error{ErrorCode::kDisconnected, "it stopped responding"});
  auto opened = open_data(patience);
  if (!opened) return explain(std::move(opened).error());
  const std::lock_guard lock(mutex_);
  if (!alive()) return explain(Error{ErrorCode::kDisconnected, "it stopped responding"});
  open_.push_back(opened->get());
  return opened;
}

void Peer::forget(Channel& channel) {
  const std::lock_guard lock(mutex_);
  std::erase(open_, &channel);
}

void Peer::shut_down() {
  control_->detach(*member_);
  declare_dead();
}

Result<Peer::Runs> Peer::run_line(const Patience& patience, const RunLine* not_this) {
  const std::lock_guard opening(line_mutex_);
  {
    const std::lock_guard lock(mutex_);
    if (!alive()) return explain(Error{ErrorCode::kDisconnected, "it stopped responding"});
    if (run_line_ && run_line_.get() != not_this && !run_line_->ended()) return Runs{run_line_, true};
  }
  TIDELINE_TRY(auto channel, open_line(patience));
  // Forgotten when the last call on it is over.
  std::shared_ptr<RunLine> made(new RunLine(std::move(channel), name_), [this](RunLine* gone) {
    forget(gone->channel());
    delete gone;
  });
  // What it replaces goes after the lock: it has the channel forgotten, under the lock.
  std::shared_ptr<RunLine> before;
  const std::lock_guard lock(mutex_);
  before = std::exchange(run_line_, made);
  return Runs{made, false};
}

Result<std::unique_ptr<Peer::Pending>> Peer::start(const wire::Run& run, ConstPieces payload, TensorBuffer buffer_for,
                                                   SteadyTime deadline, const CancelToken& cancel) {
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "the client cancelled the request"};
  const RunLine* stale = nullptr;
  while (true) {
    TIDELINE_TRY(const Runs runs, run_line({deadline, cancel}, stale));
    auto pending = std::make_unique<Pending>(*this, run, buffer_for, deadline, cancel);
    pending->line_ = runs.line;
    pending->line_used_before_ = runs.used_before;
    const Status sent = runs.line->send(pending->call_, run, payload);
    if (sent) return pending;
    if (sent.error().code != ErrorCode::kDisconnected || !runs.used_before || !alive()) return explain(sent.error());
    stale = runs.line.get();
  }
}

Result<wire::RunResult> Peer::finish(Pending& pending, CallTiming* timing) {
  auto result = pending.line_->wait(pending.call_);
  if (pending.call_->answered)
    has_responded();
  else
    control_->check();
  if (!result) return explain(std::move(result).error());
  if (timing != nullptr) *timing = pending.call_->timing;
  return result;
}

Result<wire::RunResult> Peer::run(const wire::Run& run, ConstPieces payload, const TensorBuffer& buffer_for, SteadyTime deadline,
                                  const CancelToken& cancel, CallTiming* timing) {
  while (true) {
    TIDELINE_TRY(const auto pending, start(run, payload, buffer_for, deadline, cancel));
    auto result = finish(*pending, timing);
    // A connection that had been idle may have ended unnoticed: once more over a fresh one, when nothing was answered.
    if (result || !may_try_again(*pending, result.error())) return result;
  }
}

Status Peer::prepare_runs(const Patience& patience) {
  TIDELINE_CHECK_OK(run_line(patience, nullptr));
  return {};
}

bool Peer::may_try_again(const Pending& pending, const Error& error) const {
  return error.code == ErrorCode::kDisconnected && !pending.call_->answered && pending.line_used_before_ && alive();
}

}  // namespace tideline
