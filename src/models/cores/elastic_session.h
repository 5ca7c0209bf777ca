// ElasticSession: a model whose runs take the idle cores, and one core each under load (docs/internals/cores.md). ONNX Runtime
// fixes the threads of a session, so it holds a narrow one and a wide one. The second is loaded in the background when it is of
// use, and goes when memory is short. All such sessions of a process share its cores. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <optional>

#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "models/cores/thread_choice.h"
#include "models/engine/engine.h"

namespace tideline::cores {

class ElasticSession final : public Session {
 public:
  // The session that it begins with.
  enum class Start : std::uint8_t {
    kNarrow,
    kWide,
    kBoth,  // as kNarrow, but an idle machine loads the wide one of a heavy model at the same time
  };
  struct Options {
    int cores = 2;  // at least 2
    Start start = Start::kNarrow;
    Bytes bytes = 0;                                 // of the weights
    std::shared_ptr<MemoryBudget> memory = nullptr;  // for the second session; null: the host's share is the limit
    // Also called on another thread, for as long as the session lives.
    std::function<Result<std::unique_ptr<Session>>(const SessionOptions&)> load = {};
  };
  // Fails only if the first session does.
  static Result<std::unique_ptr<ElasticSession>> open(Options options, SessionOptions first);
  ~ElasticSession() override;
  ElasticSession(const ElasticSession&) = delete;
  ElasticSession& operator=(const ElasticSession&) = delete;

  const std::vector<TensorSpec>& inputs() const override { return inputs_; }
  const std::vector<TensorSpec>& outputs() const override { return outputs_; }
  Status run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) override;
  Result<std::vector<KernelTime>> kernel_times() override;

  // Unloads the wide session, or stops loading a second one. False: there was only one.
  bool drop_copy();

 private:
  struct Loaded {
    std::shared_ptr<Session> session = nullptr;
    int threads = 1;
  };
  explicit ElasticSession(Options options);
  Status start(SessionOptions first);
  void drop_if_unused();
  Loaded choose(CoreUse use, int concurrent, Bytes input_bytes) TIDELINE_REQUIRES(mutex_);
  void request(int threads) TIDELINE_REQUIRES(mutex_);
  bool has_room(Bytes sessions) const;
  void load(int threads, const CancelToken& cancel);

  const Options options_;
  std::vector<TensorSpec> inputs_, outputs_;
  Mutex mutex_;
  Condition has_loaded_;
  std::uint64_t wide_runs_ TIDELINE_GUARDED_BY(mutex_) = 0;
  Loaded narrow_ TIDELINE_GUARDED_BY(mutex_), wide_ TIDELINE_GUARDED_BY(mutex_);  // at least one has a session
  ThreadChoice choice_ TIDELINE_GUARDED_BY(mutex_);
  int long_runs_ TIDELINE_GUARDED_BY(mutex_);         // in a row
  int waiting_runs_ TIDELINE_GUARDED_BY(mutex_) = 0;  // in a row, that had to wait for a core
  std::optional<CancelToken> loading_ TIDELINE_GUARDED_BY(mutex_);
  SteadyTime retry_at_ TIDELINE_GUARDED_BY(mutex_);
  bool has_memory_ TIDELINE_GUARDED_BY(mutex_) = false;  // of the budget
  std::shared_ptr<void> keeper_;
  ThreadPool loader_{1};
};

}  // namespace tideline::cores
