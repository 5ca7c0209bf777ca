#include "train/run/worker.h"

#include <atomic>
#include <condition_variable>
#include <mutex>
#include <optional>

#include <fmt/format.h>

#include "core/base/buffer.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/refusals.h"
#include "core/base/text.h"
#include "core/platform/host.h"
#include "net/transport/wait.h"
#include "train/exchange/ranged_codec.h"
#include "train/exchange/weighted.h"
#include "train/protocol/guarded.h"
#include "train/protocol/messages.h"
#include "train/run/peers.h"
#include "train/run/stage_answers.h"
#include "train/server/greeters.h"
#include "train/server/range_server.h"
#include "train/server/server_calls.h"
#include "train/strategy/draw.h"
#include "train/strategy/strategy.h"

namespace tideline::train {
namespace {

// `peer` is null on plain TCP.
Status authorise_peer(const trust::Identity* peer, bool is_member, const std::string& coordinator) {
  TIDELINE_CHECK_OK(authorise_role(peer, is_member));
  if (peer == nullptr || is_member || peer->name == coordinator) return {};
  return Error{ErrorCode::kPermissionDenied, fmt::format("this worker was hired by another identity than '{}'", peer->name)};
}

// Who calls a worker: first its coordinator, then other workers of the same run.
class Doorway {
 public:
  Doorway(Listener& listener, std::string coordinator, const CancelToken& cancel)
      : coordinator_name_(std::move(coordinator)),
        greeters_(listener, [this](Channel& channel, const wire::Hello& hello) { return greet(channel, hello); }),
        watch_(cancel.watch([this] { close(); })) {}
  ~Doorway() { close(); }

  // The first one to call in that role, at the start or since release().
  Result<std::unique_ptr<Channel>> coordinator(SteadyTime deadline) {
    std::unique_lock lock(mutex_);
    const bool has_come = wait_for(changed_, lock, deadline, [&] { return coordinator_ != nullptr || closed_; });
    if (coordinator_ == nullptr) return has_come ? Error{ErrorCode::kDisconnected, "interrupted"} : no_coordinator_;
    return std::move(coordinator_);
  }
  // The coordinator is gone: it may call again, and so may that of another run.
  void release() {
    const std::lock_guard lock(mutex_);
    is_free_ = true;
  }
  // REQUIRES: a coordinator has come.
  wire::SessionId session() {
    const std::lock_guard lock(mutex_);
    return *session_;
  }
  // From now on other members of the session are let in and given to `adopt`; empty: nobody is.
  using Adopt = std::function<void(std::uint32_t member, std::unique_ptr<Channel>)>;
  void let_in(Adopt adopt) {
    const std::lock_guard lock(mutex_);
    adopt_ = std::move(adopt);
    changed_.notify_all();
  }
  void close() {
    {
      const std::lock_guard lock(mutex_);
      closed_ = true;
    }
    changed_.notify_all();
    greeters_.close();
  }

 private:
  Greeters::Keep greet(Channel& channel, const wire::Hello& hello) {
    std::unique_lock lock(mutex_);
    const auto worker = worker_of_name(hello.name);
    std::optional<Error> refusal;
    if (const Status allowed = authorise_peer(channel.connection().identity(), worker.has_value(), coordinator_name_); !allowed) {
      refusal = allowed.error();
    } else if (worker && !session_) {
      refusal = Error{ErrorCode::kInvalidArgument, "this worker has no coordinator yet"};
    } else if (worker ? hello.session != *session_ : !is_free_) {
      refusal = Error{ErrorCode::kInvalidArgument, "this worker belongs to another run"};
    }
    if (!refusal && worker) {
      // A member may be told of the round before this one is.
      wait_for(changed_, lock, deadline_in(limits::kHandshakeTimeout), [&] { return adopt_ != nullptr || closed_; });
      if (adopt_ == nullptr) refusal = Error{ErrorCode::kInvalidArgument, "this worker takes no pieces from others"};
    }
    // One coordinator, even if two call at the same time; and nobody waits for a slow caller with the lock held.
    const bool is_coordinator = !refusal && !worker;
    const auto before = session_;
    if (is_coordinator) {
      session_ = hello.session;
      is_free_ = false;
    }
    lock.unlock();
    const wire::Hello ours{.role = wire::Role::kNode, .name = "worker"};
    const Status welcomed = channel.welcome(ours, hello, refusal ? &*refusal : nullptr, deadline_in(limits::kHandshakeTimeout));
    lock.lock();
    if (!welcomed) {
      if (is_coordinator) {
        session_ = before;
        is_free_ = true;
        if (is_other_version(welcomed.error())) no_coordinator_ = welcomed.error();
      }
      return nullptr;
    }
    return [this, worker](std::unique_ptr<Channel> welcome) { keep(worker, std::move(welcome)); };
  }

  void keep(const Result<std::uint32_t>& worker, std::unique_ptr<Channel> channel) {
    const std::lock_guard lock(mutex_);
    if (closed_) return;
    if (!worker) {
      coordinator_ = std::move(channel);
      changed_.notify_all();
    } else if (adopt_ != nullptr) {
      adopt_(*worker, std::move(channel));
    }
  }

  const std::string coordinator_name_;
  std::mutex mutex_;
  std::condition_variable changed_;
  bool closed_ = false;
  std::optional<wire::SessionId> session_;
  bool is_free_ = true;  // no coordinator holds it
  std::unique_ptr<Channel> coordinator_;
  Error no_coordinator_{ErrorCode::kDisconnected, "no coordinator has connected"};
  Adopt adopt_;
  Greeters greeters_;
  CancelToken::Watch watch_;
};

// One run, once its coordinator has said what it is; however often that one's connection is lost and made anew.
class WorkerRun {
 public:
  WorkerRun(const WorkerOptions& options, Doorway& doorway) : options_(options), doorway_(doorway), session_(doorway.session()) {}
  ~WorkerRun() { doorway_.let_in(nullptr); }
  const wire::SessionId& session() const { return session_; }

  // Until GOODBYE.
  Status serve(Channel& channel) {
    channel_ = &channel;
    is_broken_ = false;
    while (true) {
      TIDELINE_TRY(const Frame frame, channel.receive(kNoDeadline));
      if (frame.header.type == wire::FrameType::kGoodbye) return {};
      Status answered;
      // Nothing that is thrown in the middle of an answer leaves a connection that can go on.
      TIDELINE_CHECK_OK(guarded([&] {
        switch (frame.header.type) {
          case wire::FrameType::kTrainState: answered = answer<TrainState>(frame); break;
          case wire::FrameType::kTrainSetup: answered = answer<TrainSetup>(frame); break;
          case wire::FrameType::kTrainWork: answered = answer<TrainWork>(frame); break;
          case wire::FrameType::kTrainFetch: answered = answer<TrainFetch>(frame); break;
          case wire::FrameType::kTrainStage: answered = answer<TrainStage>(frame); break;
          case wire::FrameType::kTrainMeasure: answered = answer<TrainMeasure>(frame); break;
          case TrainServe::kType: answered = answer<TrainServe>(frame); break;
          default:
            if (server_ != nullptr) {
              answered = server_->answer(channel, frame);
              break;
            }
            answered = Error{ErrorCode::kCorrupt, fmt::format("a worker does not accept {}", to_string(frame.header.type))};
        }
      }));
      TIDELINE_CHECK_OK(answered);
    }
  }

 private:
  // An error of its own ends the request and not the run: it is sent instead of the answer. What is returned ends the run.
  template <class Message>
  Status answer(const Frame& frame) {
    TIDELINE_TRY(const Message message, decode_train<Message>(frame));
    // Takes memory only as it is filled: a stranger may announce much and send nothing.
    Buffer payload(static_cast<std::size_t>(frame.header.payload_bytes));
    const std::uint64_t id = frame.header.request_id;
    const std::span<std::byte> piece = payload.span();
    if (!piece.empty()) TIDELINE_CHECK_OK(channel_->receive_payload(frame, {&piece, 1}, kNoDeadline));
    Status done;
    if (const Status thrown = guarded([&] { done = handle(message, piece, id); }); !thrown) done = thrown;
    if (done || is_broken_) return done;
    // Another member that sent what no member may is named; else it is this one's own failure.
    const auto accused = peers_ == nullptr ? std::nullopt : peers_->take_accused();
    Error error = with_node(done.error(), worker_name(worker_));
    if (accused) error.node = worker_name(*accused);
    return channel_->send(id, wire::ErrorMessage{std::move(error)}, kNoDeadline);
  }

  Status summarise(std::span<const std::byte> payload, std::uint64_t id) {
    TIDELINE_CHECK_OK(need_setup());
    const std::size_t numbers = learner_->parameters().size() + learner_->buffers().size();
    if (payload.size() != numbers * sizeof(float)) return Error{ErrorCode::kInvalidArgument, "the model has the wrong size"};
    if (job_.privacy) return Error{ErrorCode::kPermissionDenied, "a job with privacy gives no summaries"};
    TIDELINE_TRY(const Summary summary, learner_->summary({reinterpret_cast<const float*>(payload.data()), numbers}));
    return say(id, TrainState{TrainFetch::What::kSummary}, write_summary(summary));
  }

  // All classes of the job, as far as they are known; the answer is the folders here.
  Status handle(const TrainState& state, std::span<const std::byte> payload, std::uint64_t id) {
    if (state.what == TrainFetch::What::kSummary) return summarise(payload, id);
    if (state.what != TrainFetch::What::kClasses)
      return Error{ErrorCode::kInvalidArgument, "a worker accepts only class names as state"};
    TIDELINE_TRY(classes_, read_names(payload));
    std::vector<std::string> own;
    if (options_.class_names) {
      TIDELINE_TRY(own, options_.class_names());
    }
    return say(id, TrainState{TrainFetch::What::kClasses}, write_names(own));
  }

  Status handle(const TrainSetup& setup, std::span<const std::byte> payload, std::uint64_t id) {
    const std::string_view text(reinterpret_cast<const char*>(setup.job.data()), setup.job.size());
    const auto model_bytes = static_cast<std::size_t>(setup.model_bytes);
    const std::string_view model(reinterpret_cast<const char*>(payload.data()), model_bytes);
    const std::string digest = sha256(model).hex();
    const bool is_known = learner_ != nullptr && text == text_ && digest == model_digest_ && setup.worker == worker_ &&
                          (classes_.empty() || classes_ == job_.classes);
    if (rule_ != nullptr && !is_known) return Error{ErrorCode::kInvalidArgument, "this worker is set up already"};
    // A set-up that fails leaves nothing that could be asked to work.
    rule_.reset();
    if (!is_known) {
      doorway_.let_in(nullptr);
      peers_.reset();
      servers_.reset();
      learner_.reset();
      TIDELINE_TRY(job_, parse_job(text, "job"));
      if (job_.workers != setup.workers)
        return Error{ErrorCode::kInvalidArgument, fmt::format("the job has {} workers, not {}", job_.workers, setup.workers)};
      worker_ = setup.worker;
      if (!classes_.empty()) job_.classes = classes_;
      TIDELINE_TRY(learner_, options_.make_learner(job_, worker_, std::string(model)));
      text_ = text;
      model_digest_ = digest;
    }
    const ModelSize size{learner_->parameters().size(), learner_->buffers().size(), learner_->layers()};
    const auto seed = [this](std::size_t range) {
      return range == 0 ? seed_of(job_.seed, DrawFor::kCompression, {worker_})
                        : seed_of(job_.seed, DrawFor::kCompression, {worker_, range});
    };
    TIDELINE_TRY(codec_,
                 RangedCodec::make(job_.compression, divide_model(size, std::max<std::size_t>(1, job_.servers.count)), seed));
    kept_ = {};
    auto rule = make_worker_rule(job_, worker_, *learner_);
    if (setup.state_bytes > 0) TIDELINE_CHECK_OK(load(*rule, payload.subspan(model_bytes)));
    if (job_.exchange != Exchange::kParameterServer && peers_ == nullptr) {
      std::size_t piece_bytes = kWeightBytes + static_cast<std::size_t>(codec_->of(0).bytes_max());
      if (rule->stage() != nullptr) {
        TIDELINE_TRY(piece_bytes, stage_piece_bytes(job_, *learner_));
      }
      peers_ = std::make_unique<PeerNetwork>(options_.transport, worker_, session_, piece_bytes,
                                             std::chrono::duration_cast<Nanos>(job_.deadlines.patience),
                                             [this] { return options_.cancel.cancelled() || channel_->connection().ended(); });
      doorway_.let_in([peers = peers_.get()](std::uint32_t member, std::unique_ptr<Channel> channel) {
        peers->adopt(member, std::move(channel));
      });
    }
    if (job_.servers.count > 0 && servers_ == nullptr)
      servers_ = std::make_unique<ServerCalls>(options_.transport, worker_, session_, codec_->ranges(), server_patience(job_));
    rule_ = std::move(rule);
    return say(id, TrainReady{learner_->samples(), learner_->parameters().size(), learner_->buffers().size()}, {});
  }

  // What a worker answers an order with.
  struct Computed {
    std::optional<std::uint64_t> round;
    TrainUpdate update;
    std::vector<std::vector<std::byte>> parts;  // of the update, for each range of the model; none between peers
  };

  Status handle(const TrainWork& work, std::span<const std::byte> payload, std::uint64_t id) {
    TIDELINE_CHECK_OK(need_setup());
    if (servers_ == nullptr) {
      TIDELINE_TRY(const Computed computed, compute(work, payload));
      return say(id, computed.update, computed.parts.empty() ? std::span<const std::byte>() : std::span(computed.parts.front()));
    }
    // After the loss of a server only the sending is repeated.
    if (work.attempt == 0 || kept_.round != work.round) {
      kept_ = {};
      TIDELINE_TRY(kept_, compute(work, payload));
    }
    kept_.update.attempt = work.attempt;
    if (!work.servers.empty()) TIDELINE_CHECK_OK(servers_->push(work.servers, work.round, kept_.parts));
    const ServerCalls::Bytes moved = servers_->take_bytes();
    kept_.update.peer_sent_bytes = moved.sent;
    kept_.update.peer_received_bytes = moved.received;
    return say(id, kept_.update, {});
  }

  Result<Computed> compute(const TrainWork& work, std::span<const std::byte> payload) {
    // Where it has come to: a buffer begins at a float's address.
    std::span<const float> model(reinterpret_cast<const float*>(payload.data()), payload.size() / sizeof(float));
    std::vector<float> pulled;
    const std::size_t numbers = learner_->parameters().size() + learner_->buffers().size();
    if (!work.servers.empty()) {
      if (servers_ == nullptr || !model.empty())
        return Error{ErrorCode::kInvalidArgument, "the job has no servers, or the model came with their names"};
      pulled.resize(numbers);
      TIDELINE_CHECK_OK(servers_->pull(work.servers, pulled));
      model = pulled;
    }
    if (!model.empty() && model.size() != numbers)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("a model of {} numbers was sent for one of {}", model.size(), numbers)};
    const bool has_update = !model.empty() && peers_ == nullptr;
    if (model.empty() && peers_ == nullptr && !rule_->works_alone())
      return Error{ErrorCode::kInvalidArgument, "no model was sent"};
    if (work.commit) rule_->commit(*learner_);
    Computed computed{.round = work.round, .update = {.round = work.round, .attempt = work.attempt}, .parts = {}};
    TrainUpdate& update = computed.update;
    if (peers_ != nullptr) {
      TIDELINE_CHECK_OK(peers_->begin(work.round, work.attempt, work.members));
      update.replica_crc32c = wire::crc32c(std::as_bytes(learner_->parameters()));
    }
    const Nanos before = thread_cpu_time();
    auto done =
        rule_->work(*learner_, {.round = work.round, .model = model, .codec = codec_.get(), .rounds = work.rounds}, peers_.get());
    update.compute_ns = static_cast<std::uint64_t>((thread_cpu_time() - before).count());
    if (!done) {
      if (peers_ != nullptr) peers_->abort();
      return done.error();
    }
    update.samples = done->samples;
    update.correct = done->correct;
    update.loss = done->loss;
    if (peers_ != nullptr) {
      const PeerNetwork::Bytes moved = peers_->take_bytes();
      update.peer_sent_bytes = moved.sent;
      update.peer_received_bytes = moved.received;
    }
    if (has_update) {
      TIDELINE_TRY(computed.parts, codec_->encode(done->update, {.round = work.round, .loss = done->loss}));
    }
    return computed;
  }

  // This member holds a part of the model instead of computing on data.
  Status handle(const TrainServe& serve, std::span<const std::byte> payload, std::uint64_t id) {
    if (learner_ != nullptr) return Error{ErrorCode::kInvalidArgument, "this member is a worker already"};
    doorway_.let_in(nullptr);
    server_.reset();
    TIDELINE_TRY(auto made, RangeServer::make(options_.transport, session_, serve, payload));
    if (!made->settings().name_space.empty())
      return with_fix({ErrorCode::kUnsupported, "this worker does not support `namespace`", ErrorReason::kMissingFeature},
                      "start it with `tideline-train worker --serve`");
    server_ = std::move(made);
    doorway_.let_in([server = server_.get()](std::uint32_t member, std::unique_ptr<Channel> channel) {
      server->adopt(member, std::move(channel));
    });
    return say(id, TrainServed{}, {});
  }

  Status handle(const TrainStage& order, std::span<const std::byte> state, std::uint64_t id) {
    TIDELINE_CHECK_OK(need_stage());
    const auto answer = answer_stage(job_, *rule_->stage(), *learner_, *peers_, order, state);
    if (!answer) peers_->abort();
    return answer ? say(id, answer->staged, answer->state) : Status(answer.error());
  }

  Status handle(const TrainMeasure& question, std::span<const std::byte>, std::uint64_t id) {
    TIDELINE_CHECK_OK(need_stage());
    TIDELINE_TRY(const TrainMeasured measured, answer_measure(*learner_, *peers_, question));
    return say(id, measured, {});
  }

  Status handle(const TrainFetch& fetch, std::span<const std::byte>, std::uint64_t id) {
    TIDELINE_CHECK_OK(need_setup());
    if (fetch.commit) rule_->commit(*learner_);
    if (fetch.what == TrainFetch::What::kModel) {
      const std::vector<float> model = rule_->model(*learner_);
      return say(id, TrainState{fetch.what}, std::as_bytes(std::span(model)));
    }
    StateWriter state;
    state.number(worker_);
    for (std::size_t k = 0; k < codec_->ranges().size(); ++k) {
      const std::vector<std::byte> memory = codec_->of(k).memory();
      state.number(memory.size());
      state.raw(memory);
    }
    rule_->save(*learner_, state);
    return say(id, TrainState{fetch.what}, state.take());
  }

  Status load(WorkerRule& rule, std::span<const std::byte> state) {
    StateReader reader(state);
    TIDELINE_TRY(const std::uint64_t owner, reader.number());
    for (std::size_t k = 0; k < codec_->ranges().size(); ++k) {
      TIDELINE_TRY(const std::uint64_t memory_bytes, reader.number());
      TIDELINE_TRY(const std::span<const std::byte> memory, reader.raw(memory_bytes));
      // What another worker has left out of its updates is that one's to send.
      if (owner == worker_) TIDELINE_CHECK_OK(codec_->of(k).restore(memory));
    }
    TIDELINE_CHECK_OK(rule.load(*learner_, reader));
    return reader.finish();
  }
  Status need_setup() const {
    if (rule_ != nullptr) return {};
    return Error{ErrorCode::kInvalidArgument, "this worker is not set up"};
  }
  Status need_stage() const {
    TIDELINE_CHECK_OK(need_setup());
    if (rule_->stage() != nullptr) return {};
    return Error{ErrorCode::kInvalidArgument, "this job has no stages"};
  }
  template <class Message>
  Status say(std::uint64_t id, const Message& message, std::span<const std::byte> payload) {
    const Status sent =
        send_train(*channel_, id, message, payload.empty() ? ConstPieces{} : ConstPieces{&payload, 1}, kNoDeadline);
    is_broken_ = !sent && sent.error().code == ErrorCode::kDisconnected;
    return sent;
  }

  const WorkerOptions& options_;
  Doorway& doorway_;
  const wire::SessionId session_;
  Channel* channel_ = nullptr;
  std::vector<std::string> classes_;  // of the whole job, as far as they are known
  std::string text_;                  // of the job
  std::string model_digest_;          // of the file that the learner was made of
  Job job_;
  std::uint32_t worker_ = 0;
  bool is_broken_ = false;
  std::unique_ptr<Learner> learner_;
  std::unique_ptr<RangedCodec> codec_;
  std::unique_ptr<WorkerRule> rule_;
  std::unique_ptr<PeerNetwork> peers_;
  std::unique_ptr<ServerCalls> servers_;
  Computed kept_;                        // where there are servers: for those that have not got it yet
  std::unique_ptr<RangeServer> server_;  // where this member is one
};

}  // namespace

Status run_worker(const WorkerOptions& options) {
  Doorway doorway(options.listener, options.coordinator, options.cancel);
  std::unique_ptr<WorkerRun> run;
  std::unique_ptr<Channel> channel;
  Status last;
  while (true) {
    auto caller = doorway.coordinator(deadline_in(run == nullptr ? limits::kTrainOrphanPatience : options.return_patience));
    if (options.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (!caller) return run == nullptr ? Status(caller.error()) : last;
    channel = std::move(*caller);
    if (run == nullptr || run->session() != doorway.session()) {
      run.reset();
      run = std::make_unique<WorkerRun>(options, doorway);
    }
    const auto watch = options.cancel.watch([&] { channel->shutdown(); });
    last = run->serve(*channel);
    if (options.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
    if (last) return last;
    channel->shutdown();
    if (last.error().code != ErrorCode::kDisconnected) return last;
    doorway.release();
  }
}

}  // namespace tideline::train
