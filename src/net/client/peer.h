// Peer: the calling end of one node; what a caller has of the first node and a node of the next one along the chain.
//
// One session at that node. Its heartbeat is a ControlLink, which it shares with other sessions. It has no thread, one data
// connection for all its RUNs (net/client/run_line.h), and as many others as there are management calls at once.
// A peer that is gone, frozen or lying ends every call with a typed error before
// its deadline: kDisconnected when heartbeats stop, kDeadlineExceeded, kCorrupt when its bytes make no sense. After kDisconnected
// the Peer stays dead; connect another. A resource; thread-safe. The transport must outlive it.
//
//   const PeerOptions options{.transport = &tcp, .address = address, .session = id, .own_name = "caller"};
//   TIDELINE_TRY(const auto peer, Peer::connect(options, {deadline_in(3s), cancel}));
//   TIDELINE_TRY(const auto missing, peer->missing_segments(hashes, {deadline_in(3s), cancel}));
#pragma once

#include <atomic>
#include <condition_variable>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "core/base/byte_range.h"
#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/platform/byte_source.h"
#include "net/client/run_line.h"
#include "net/transport/channel.h"
#include "net/transport/transport.h"
#include "net/wire/messages.h"
#include "net/wire/reserve.h"
#include "net/wire/stream_messages.h"

namespace tideline {

class ControlLink;

struct PeerOptions {
  Transport* transport = nullptr;
  Address address;
  wire::SessionId session;
  std::string own_name;
  std::string peer_name;  // for errors; the peer's HELLO must say the same unless this is empty
  wire::Role role = wire::Role::kCaller;
  // Errors name the peer and not where it is: for a node, whose errors travel to strangers.
  bool hide_address = false;
  // Of a node that forwards over TLS: the authenticated name of the caller whose session this is.
  std::string on_behalf_of = {};
};

// Until when a call waits, and who may end it before that. The token outlives the call, which then returns kCancelled.
struct Patience {
  Patience(SteadyTime until, const CancelToken& token) : deadline(until), cancel(&token) {}
  bool cancelled() const { return cancel != nullptr && cancel->cancelled(); }

  SteadyTime deadline;
  const CancelToken* cancel = nullptr;
};
// For a request that must also be sent after a cancellation, or whose caller has no token.
Patience uncancellable(SteadyTime deadline);

class Peer {
 public:
  // The first connection to a node may take limits::kConnectTimeout. Further sessions and connections may take up to
  // limits::kTransferTimeout while the link to it shows signs of life.
  static Result<std::unique_ptr<Peer>> connect(const PeerOptions& options, const Patience& patience);
  ~Peer();
  Peer(const Peer&) = delete;
  Peer& operator=(const Peer&) = delete;

  const std::string& name() const { return name_; }
  bool alive() const { return alive_.load(std::memory_order_acquire); }
  // The same, but asks the socket. One system call.
  bool still_there();

  // Management, of the peer or of the node at the end of `via`, to which the nodes in between pass it on. An empty path is the
  // peer.
  using Path = std::vector<wire::Forward::Hop>;
  Result<std::vector<wire::SegmentsMissing::Entry>> missing_segments(const std::vector<Sha256>& hashes, const Patience& patience,
                                                                     const Path& via = {});
  // From `from_byte` on, without the pieces that the node holds; calls `progress`, which may be empty, with the bytes that it
  // has. `tensors`: where they lie in a file of external data.
  Status push_segment(const Sha256& hash, const ByteSource& bytes, std::uint64_t from_byte, const CancelToken& cancel,
                      const std::function<void(std::uint64_t)>& progress, const Path& via = {},
                      const std::vector<ByteRange>& tensors = {});
  Result<wire::ProgramInstalled> install(const wire::InstallProgram& program, const Patience& patience, const Path& via = {});
  // For this session, and without a new connection.
  Status reserve(wire::Reserve request, const Patience& patience);
  // Forgets the session's stages there up to and with `epoch`.
  Result<wire::Uninstalled> uninstall(std::uint64_t epoch, const Patience& patience, const Path& via = {});
  Result<wire::NodeStatus> status(const Patience& patience, const Path& via = {});
  // The same as a long poll: the node responds when its status changes, or after `hold`.
  Result<wire::NodeStatus> watch_status(std::chrono::milliseconds hold, const Patience& patience, const Path& via = {});
  // The tensors of an answer that it keeps, without their names.
  Result<std::vector<Tensor>> answer(std::uint64_t receipt, const Patience& patience, const Path& via = {});
  // Of a model that it measures (wire::MeasureModel): how far it is, and a part of the profile's file.
  struct Measured {
    wire::ProfilePiece piece;
    Buffer bytes;
  };
  Result<Measured> measure(const wire::MeasureModel& question, const Patience& patience, const Path& via = {});
  Result<Measured> profile(const wire::GetProfile& question, const Patience& patience, const Path& via = {});
  // Of streams that it keeps up by itself (net/wire/stream_messages.h).
  Status start_stream(const wire::StartStream& stream, ConstPieces inputs, const Patience& patience);
  Status end_stream(const wire::EndStream& stream, const Patience& patience);
  struct StreamReading {
    wire::StreamNews news;
    Buffer payload;
  };
  Result<StreamReading> read_streams(const wire::ReadStreams& wanted, const Patience& patience);
  struct PingReport {
    Nanos total{0};
    wire::Pong pong;
  };
  // On a data connection of its own: `payload_bytes` there, `reply_bytes` back; each at most limits::kPingPayloadBytesMax.
  Result<PingReport> ping(std::uint64_t payload_bytes, std::uint64_t reply_bytes, const Patience& patience, const Path& via = {});
  bool hosts_streams() const { return (capabilities_ & wire::kCapStreams) != 0; }
  bool is_dealer() const { return (capabilities_ & wire::kCapDealer) != 0; }

  // One request. The result's tensors go straight into the buffers that `buffer_for` gives. At cancellation the peer is told, and
  // the call returns kCancelled when it has answered, or after a short grace. Many may run at once.
  Result<wire::RunResult> run(const wire::Run& run, ConstPieces payload, const TensorBuffer& buffer_for, SteadyTime deadline,
                              const CancelToken& cancel, CallTiming* timing);
  // The same in two parts, so that one thread can have many under way: sends as soon as the peer has room for it; then finish()
  // waits for the answer, which is one whatever happens. `buffer_for` may be called until finish() has returned.
  class Pending;
  Result<std::unique_ptr<Pending>> start(const wire::Run& run, ConstPieces payload, TensorBuffer buffer_for, SteadyTime deadline,
                                         const CancelToken& cancel);
  Result<wire::RunResult> finish(Pending& pending, CallTiming* timing);

  // Opens the connection of the RUNs, so that the first of them does not pay for it.
  Status prepare_runs(const Patience& patience);
  // Whether an idle connection had ended unnoticed before anything of it was answered: another try goes over a fresh one.
  bool may_try_again(const Pending& pending, const Error& error) const;

  // For a node that calls on (node/daemon/call_line.h): a data connection of its own, ended with the peer; what goes over it, so
  // that heartbeats may wait behind it; and a frame passed on as it is.
  Result<std::unique_ptr<Channel>> open_line(const Patience& patience);
  void forget(Channel& channel);
  void send_cancel(std::uint64_t request_id);
  // While one lives a response is awaited, and heartbeats have their full rate. The peer must outlive it.
  struct EndWait {
    void operator()(ControlLink* link) const;
  };
  using Waiting = std::unique_ptr<ControlLink, EndWait>;
  Waiting begin_wait();
  // A response has arrived on a line.
  void has_responded();
  // A failure of a connection to this peer, with its name. An error that blames a node already stays as it is.
  Error explain(Error error) const;
  struct Answer {
    wire::FrameType type = wire::FrameType::kError;
    std::vector<std::byte> meta;
    Buffer payload;
  };
  Result<Answer> relay(wire::FrameType type, std::span<const std::byte> meta, ConstPieces payload, const Patience& patience);
  Result<Answer> relay(const wire::Forward& forward, ConstPieces payload, const Patience& patience);
  // Ends all its connections; it is dead then.
  void shut_down();

 private:
  // A data connection; back to the idle ones when it goes out of scope unbroken.
  class Lease;
  // What the control link sees of this peer.
  class Member;

  explicit Peer(PeerOptions options);
  Status join_link(const Patience& patience);
  Result<std::unique_ptr<Channel>> open(wire::ConnectionKind kind, const Patience& patience);
  Result<std::unique_ptr<Channel>> open_data(const Patience& patience);
  // A new connection, or one that was used before and has not ended since.
  Result<std::unique_ptr<Lease>> lease(const Patience& patience, bool fresh = false);
  // Calls `attempt` with a connection; once more with a fresh one when a used one had ended before it answered anything.
  template <class Attempt>
  auto with_connection(const Patience& patience, Attempt attempt) -> decltype(attempt(std::declval<Lease&>()));
  // `purpose`: the type of the frame, or of the one that it forwards.
  Result<Answer> exchange(wire::FrameType type, wire::FrameType purpose, std::span<const std::byte> meta, ConstPieces payload,
                          const Patience& patience);
  void declare_dead();
  template <class Message, class Question>
  Result<Message> ask(const Question& question, ConstPieces payload, const Patience& patience, const Path& via,
                      Buffer* answered = nullptr);
  struct Runs {
    std::shared_ptr<RunLine> line;
    bool used_before = false;
  };
  // The line of the RUNs; another when `not_this` is it.
  Result<Runs> run_line(const Patience& patience, const RunLine* not_this);

  PeerOptions options_;
  std::string name_;
  std::atomic<bool> alive_{true};
  const CancelToken lost_;  // cancelled when it is no longer alive
  std::atomic<std::uint64_t> next_request_{1};

  std::uint64_t capabilities_ = 0;  // as its first HELLO said
  const std::unique_ptr<Member> member_;
  std::shared_ptr<ControlLink> control_;

  std::mutex mutex_;
  // Guarded by mutex_:
  SteadyTime close_idle_at_ = kNoDeadline;
  std::vector<std::unique_ptr<Channel>> idle_;
  std::vector<Channel*> open_;
  std::shared_ptr<RunLine> run_line_;
  std::mutex line_mutex_;  // held while a line for RUNs is opened
};

// A RUN under way. The peer must outlive it.
class Peer::Pending {
 public:
  Pending(Peer& peer, const wire::Run& run, TensorBuffer buffer_for, SteadyTime deadline, const CancelToken& cancel);
  ~Pending();
  Pending(const Pending&) = delete;
  Pending& operator=(const Pending&) = delete;

 private:
  friend class Peer;
  Peer& peer_;
  const Waiting waiting_ = peer_.begin_wait();
  std::shared_ptr<RunLine> line_;
  bool line_used_before_ = false;
  const std::shared_ptr<RunLine::Call> call_;
  const CancelToken::Watch cancellation_;  // the last: it ends before what it tells the peer about
};

}  // namespace tideline
