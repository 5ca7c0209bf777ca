#include "node/daemon/upstream.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "node/daemon/core.h"

namespace tideline {
namespace {

class OutgoingCredit final : public Outgoing {
 public:
  OutgoingCredit(const Upstream& upstream, std::uint64_t id, wire::Credit credit)
      : upstream_(upstream), id_(id), credit_(credit) {}
  Status write(Channel& channel) override { return channel.send(id_, credit_, upstream_.patience(0)); }
  void dropped(const Error&) override {}

 private:
  const Upstream& upstream_;  // whose outbox this is in
  const std::uint64_t id_;
  const wire::Credit credit_;
};

}  // namespace

Upstream::Upstream(NodeCore& core, std::shared_ptr<Caller> caller, Channel& channel, Status source_access)
    : core_(core),
      caller_(std::move(caller)),
      channel_(channel),
      source_access_(std::move(source_access)),
      turns_max_(core.options.connection_turns()),
      credit_requests_(static_cast<std::uint32_t>(
          std::clamp<std::size_t>(2 * turns_max_, wire::kCreditRequests, limits::kNodeRequestsPerCallerMax))),
      outbox_(channel, false) {
  // So that beginning a turn cannot fail.
  turns_.reserve(turns_max_);
}

void Upstream::open() {
  outbox_.post(std::make_unique<OutgoingCredit>(*this, 0, wire::Credit{credit_requests_, wire::kCreditBytes}));
}

Result<CancelToken> Upstream::begin(std::uint64_t id, std::uint64_t bytes, SteadyTime deadline) {
  CancelToken token = CancelToken::none();
  std::vector<Due> due;
  {
    const MutexLock lock(mutex_);
    if (!out_.empty() && (out_.size() >= credit_requests_ || bytes > wire::kCreditBytes - out_bytes_))
      return Error{ErrorCode::kOverloaded,
                   fmt::format("{} requests of {} are already in flight, which uses all flow-control credit", out_.size(),
                               format_bytes(out_bytes_))};
    TIDELINE_TRY(token, caller_->begin(this, id));
    latest_deadline_ = std::max(latest_deadline_.load(), deadline);
    ++core_.requests_running;
    const std::uint64_t room = std::min(bytes, wire::kCreditBytes);
    out_.push_back({id, room, false});
    out_bytes_ += room;
    ++unanswered_;
    ++under_way_;
    due = due_credits();
  }
  send_credits(due);
  return token;
}

void Upstream::end(std::uint64_t id) {
  caller_->end(this, id);
  {
    const MutexLock lock(mutex_);
    --under_way_;
    if (const auto found = find_out(id); found != out_.end()) {
      out_bytes_ -= found->bytes;
      out_.erase(found);
    }
    // The newest: a request that has come back from the next node may have its first turn still.
    const auto turn = std::find_if(turns_.rbegin(), turns_.rend(), [&](const Turn& one) { return one.request_id == id; });
    if (turn != turns_.rend()) end_turn(turn->number);
    changed_.notify_all();
  }
}

std::vector<Upstream::Out>::iterator Upstream::find_out(std::uint64_t id) {
  return std::find_if(out_.begin(), out_.end(), [&](const Out& request) { return request.id == id; });
}

void Upstream::end_turn(std::uint64_t turn) {
  if (std::erase_if(turns_, [&](const Turn& one) { return one.number == turn; }) == 0) return;
  if (beginning_ == turn) beginning_ = 0;
  if (!queue_.empty()) queued_.notify_one();
}

bool Upstream::may_overlap(const Request& request) const {
  // With one worker, that only serves a task whose priority may entitle it to several runs in a row.
  return request.stage->may_overlap() &&
         (core_.options.workers + core_.options.input_workers > 1 || request.terms.urgency.is_guaranteed);
}

void Upstream::allow_next(std::uint64_t turn) {
  const MutexLock lock(mutex_);
  if (beginning_ == turn) beginning_ = 0;
  if (!queue_.empty()) queued_.notify_one();
}

Nanos Upstream::wait_for_earlier(std::uint64_t turn) {
  MutexLock lock(mutex_);
  if (turns_.empty() || turns_.front().number >= turn) return Nanos(0);
  const SteadyTime since = std::chrono::steady_clock::now();
  while (!closed_ && !turns_.empty() && turns_.front().number < turn) changed_.wait(lock);
  return std::chrono::steady_clock::now() - since;
}

void Upstream::add_thread() {
  if (idle_threads_ > queue_.size() || threads_.size() >= turns_max_) return;
  const auto start = [this]() TIDELINE_REQUIRES(mutex_) {
    threads_.emplace_back([this] { run(); });
    ++idle_threads_;
  };
  if (threads_.empty()) return start();
  try {
    start();
  } catch (const std::exception&) {
    // The others do its work.
    report_exception("starting a request thread");
  }
}

void Upstream::answered() {
  {
    const MutexLock lock(mutex_);
    --unanswered_;
    changed_.notify_all();
  }
  if (--core_.requests_running > 0) return;
  // Who waits for this has either seen it or waits already.
  { const MutexLock lock(core_.running_mutex); }
  core_.running_changed.notify_all();
}

void Upstream::passed_on(std::uint64_t id) {
  std::vector<Due> due;
  {
    const MutexLock lock(mutex_);
    const auto found = find_out(id);
    if (found == out_.end() || found->left) return;
    found->left = true;
    due = due_credits();
  }
  send_credits(due);
}

std::vector<Upstream::Due> Upstream::due_credits() {
  std::vector<Due> due;
  // One request at a time needs none: its answer gives the credit back.
  if (out_.size() < credit_requests_ / 2 && out_bytes_ < wire::kCreditBytes / 2) return due;
  std::erase_if(out_, [&](const Out& request) TIDELINE_REQUIRES(mutex_) {
    if (request.left) {
      due.push_back({request.id, request.bytes});
      out_bytes_ -= request.bytes;
    }
    return request.left;
  });
  return due;
}

void Upstream::send_credits(const std::vector<Due>& due) {
  for (const Due& credit : due) outbox_.post(std::make_unique<OutgoingCredit>(*this, credit.id, wire::Credit{1, credit.bytes}));
}

bool Upstream::busy() const {
  const MutexLock lock(mutex_);
  return unanswered_ > 0;
}

bool Upstream::has_more() const {
  const MutexLock lock(mutex_);
  return under_way_ > 0;
}

void Upstream::post(std::unique_ptr<Request> request, bool answered, bool may_run_here) {
  MutexLock lock(mutex_);
  while (answered && !closed_ && answered_waiting_ >= limits::kAnswersWaitingMax) changed_.wait(lock);
  request->terms.connection_requests = &posted_;
  request->terms.number = ++posted_;
  // This thread reads the connection. While it waits or computes, further requests would age unseen in the socket.
  const Stage& stage = *request->stage;
  const bool blocks_others = stage.computes() && !(stage.is_brief() && core_.slot.is_free());
  const bool here = may_run_here && !blocks_others && queue_.empty() && turns_.empty();
  if (!closed_ && !here) {
    Waiting waiting{std::move(request), answered};
    try {
      add_thread();
      // Takes it when there is room for it and not before.
      queue_.push_back(std::move(waiting));
      answered_waiting_ += answered ? 1 : 0;
      queued_.notify_one();
      return;
    } catch (const std::exception&) {
      report_exception("queuing a request");
      // No thread or memory to be had: in turn, on this one.
      request = std::move(waiting.request);
      while (!closed_ && !turns_.empty()) changed_.wait(lock);
    }
  }
  if (closed_) {
    lock.unlock();
    return Request::fail(std::move(request), Error{ErrorCode::kDisconnected, "the client has disconnected"});
  }
  run_in_turn(std::move(request));
}

void Upstream::run_in_turn(std::unique_ptr<Request> request) {
  const std::uint64_t turn = beginning_ = ++last_turn_;
  turns_.push_back({turn, request->id()});
  {
    const MutexPause pause(mutex_);
    execute(std::move(request), turn);
  }
  // If it was answered, its turn has ended already.
  end_turn(turn);
  changed_.notify_all();
}

void Upstream::run() {
  MutexLock lock(mutex_);
  while (true) {
    while (!closed_ && !is_releasing_ && (queue_.empty() || !may_begin_turn())) queued_.wait(lock);
    if (closed_ || is_releasing_) return;
    Waiting next = std::move(queue_.front());
    queue_.pop_front();
    if (next.answered) --answered_waiting_;
    changed_.notify_all();
    --idle_threads_;
    run_in_turn(std::move(next.request));
    ++idle_threads_;
  }
}

Status Upstream::open_video(Request& request) {
  const MutexLock lock(video_mutex_);
  // Whoever has installed the stage has seen that there is one.
  if (!video_) video_ = core_.options.video->open(source_access_);
  return request.stage->open_video(*video_, request.tensors, request.timing, core_.buffers, request.deadline, request.cancel);
}

void Upstream::wait_until_answered(SteadyTime deadline) {
  MutexLock lock(mutex_);
  while (!closed_ && unanswered_ > 0 && changed_.wait_until(lock, deadline)) continue;
}

bool Upstream::release_threads() {
  if (busy()) return false;
  {
    // The decoder's process would end with the thread that has started it.
    const MutexLock lock(video_mutex_);
    if (video_) return false;
  }
  MutexLock lock(mutex_);
  std::vector<std::thread> threads = std::exchange(threads_, {});
  is_releasing_ = true;
  queued_.notify_all();
  lock.unlock();
  for (std::thread& thread : threads) thread.join();
  lock.lock();
  is_releasing_ = false;
  idle_threads_ = 0;
  return true;
}

void Upstream::shut_down() {
  const MutexLock lock(mutex_);
  if (!closed_) channel_.shutdown();
}

void Upstream::close() {
  std::deque<Waiting> left;
  std::vector<std::thread> threads;
  {
    MutexLock lock(mutex_);
    closed_ = true;
    left.swap(queue_);
    threads.swap(threads_);
    changed_.notify_all();
    queued_.notify_all();
  }
  for (std::thread& thread : threads) thread.join();
  {
    const MutexLock lock(video_mutex_);
    video_.reset();
  }
  for (Waiting& waiting : left)
    Request::fail(std::move(waiting.request), Error{ErrorCode::kDisconnected, "the client has disconnected"});
  outbox_.close();
}

}  // namespace tideline
