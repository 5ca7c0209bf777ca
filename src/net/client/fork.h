// Fork: one question to several nodes at once, and one join that waits for their answers, no longer than a time-out, and says who
// is missing.
//
// A branch that was missing at a join is asked again at the next one and no longer waited for, until it has answered: so a dead
// node costs its time-out once, and comes back by itself. While a branch is still busy with an earlier question it is not asked.
// A resource with a thread for each branch; join() is called from one thread at a time.
//
//   Fork<RunAnswer> fork({"left", "right"});
//   const auto answers = fork.join({ask_left, ask_right}, deadline_in(200ms), cancel);
//   if (!answers[1]) fmt::print("right is missing: {}\n", answers[1].error().message);
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/base/units.h"

namespace tideline {

template <class Answer>
class Fork {
 public:
  // Runs on the branch's thread, perhaps until after its join, and so owns what it reads. Returns soon after its token is
  // cancelled.
  using Call = std::function<Result<Answer>(const CancelToken&)>;

  // `has_other`: somebody else answers when all branches are missing, and those that were missing before are never waited for.
  // Throws std::system_error where the system gives no thread.
  explicit Fork(std::vector<std::string> names, bool has_other = false) : has_other_(has_other), branches_(names.size()) {
    for (std::size_t i = 0; i < names.size(); ++i) branches_[i].name = std::move(names[i]);
    try {
      for (Branch& branch : branches_) threads_.emplace_back([this, &branch] { work(branch); });
    } catch (...) {
      stop();
      throw;
    }
  }
  ~Fork() { stop(); }
  Fork(const Fork&) = delete;
  Fork& operator=(const Fork&) = delete;

  // `calls`: one for each branch; an empty one is not asked, and its answer is kInvalidArgument. Who has not answered by `until`
  // is kDeadlineExceeded, or what it said when it failed before. After `cancel` all that are still out are kCancelled.
  std::vector<Result<Answer>> join(std::vector<Call> calls, SteadyTime until, const CancelToken& cancel) {
    const auto woken = cancel.watch([this] {
      const MutexLock lock(mutex_);
      changed_.notify_all();
    });
    MutexLock lock(mutex_);
    for (std::size_t i = 0; i < branches_.size(); ++i) {
      Branch& branch = branches_[i];
      branch.is_asked = false;
      branch.answer.reset();
      if (branch.is_busy || !calls[i]) continue;
      branch.is_asked = branch.is_busy = true;
      branch.cancel = CancelToken();
      branch.call = std::move(calls[i]);
    }
    changed_.notify_all();
    while (!cancel.cancelled() && is_awaited() && changed_.wait_until(lock, until)) continue;
    std::vector<Result<Answer>> answers;
    for (std::size_t i = 0; i < branches_.size(); ++i) answers.push_back(take(branches_[i], cancel.cancelled()));
    return answers;
  }

 private:
  void stop() {
    {
      const MutexLock lock(mutex_);
      stop_ = true;
      for (Branch& branch : branches_) branch.cancel.cancel();
    }
    changed_.notify_all();
    for (std::thread& thread : threads_) thread.join();
  }

  // Guarded by mutex_, but for the name.
  struct Branch {
    std::string name;
    Call call;  // to be made; empty while it is made
    CancelToken cancel;
    std::optional<Result<Answer>> answer;
    bool is_busy = false;
    bool is_asked = false;     // at this join
    bool was_missing = false;  // since its last answer
    std::optional<Error> why;  // as it said itself the last time
  };

  // Whether somebody is still out who was there the last time; of a group that was all missing, whether anybody is.
  bool is_awaited() const TIDELINE_REQUIRES(mutex_) {
    bool awaits_known = false, awaits_any = false, has_answer = false;
    for (const Branch& branch : branches_) {
      has_answer = has_answer || (branch.answer && *branch.answer);
      if (!branch.is_asked || branch.answer) continue;
      awaits_any = true;
      awaits_known = awaits_known || !branch.was_missing;
    }
    return awaits_known || (awaits_any && !has_answer && !has_other_);
  }

  Result<Answer> take(Branch& branch, bool is_cancelled) TIDELINE_REQUIRES(mutex_) {
    if (branch.answer) {
      Result<Answer> answer = std::move(*branch.answer);
      branch.answer.reset();
      branch.is_asked = false;
      return answer;
    }
    if (is_cancelled) {
      if (branch.is_busy) branch.cancel.cancel();
      return Error{ErrorCode::kCancelled, "interrupted"};
    }
    if (!branch.is_asked && !branch.is_busy) return Error{ErrorCode::kInvalidArgument, "not asked"};
    const bool was_late = std::exchange(branch.was_missing, true);
    branch.is_asked = false;
    if (branch.why) return *branch.why;
    return Error{ErrorCode::kDeadlineExceeded,
                 fmt::format("'{}' {}", branch.name, was_late ? "still does not answer" : "did not answer in time")};
  }

  void work(Branch& branch) {
    MutexLock lock(mutex_);
    while (!stop_) {
      if (!branch.call) {
        changed_.wait(lock);
        continue;
      }
      const Call call = std::exchange(branch.call, nullptr);
      const CancelToken cancel = branch.cancel;
      Result<Answer> answer = Error{};
      {
        const MutexPause pause(mutex_);
        answer = call(cancel);
      }
      branch.is_busy = false;
      branch.was_missing = !answer;
      branch.why = answer ? std::nullopt : std::optional(answer.error());
      if (branch.is_asked) branch.answer = std::move(answer);
      changed_.notify_all();
    }
  }

  const bool has_other_;
  Mutex mutex_;
  Condition changed_;
  std::vector<Branch> branches_;
  bool stop_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::vector<std::thread> threads_;
};

}  // namespace tideline
