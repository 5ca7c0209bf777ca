#include "node/daemon/slow_engine.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>

#include <fmt/format.h>

#include "core/base/check.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/platform/host.h"
#include "models/model/segment.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

// A session's first run is done again, so often at most and for so much of the processor: the node then is as slow from its first
// request on as it stays, and as its neighbours with the same segment are.
constexpr int kFirstRuns = 50;
constexpr auto kFirstRunsTime = std::chrono::milliseconds(100);

// Sleeps until `until`, but wakes for cancellation and the deadline.
Status sleep_until(SteadyTime until, const RunOptions& options) {
  struct Wake {
    std::mutex mutex;
    std::condition_variable changed;
  };
  const auto wake = std::make_shared<Wake>();
  const CancelToken never;
  const CancelToken& cancel = options.cancel != nullptr ? *options.cancel : never;
  const auto watch = cancel.watch([wake] {
    const std::lock_guard lock(wake->mutex);
    wake->changed.notify_all();
  });
  const SteadyTime end = options.deadline ? std::min(until, *options.deadline) : until;
  std::unique_lock lock(wake->mutex);
  wake->changed.wait_until(lock, end, [&] { return cancel.cancelled(); });
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "the client cancelled the request"};
  if (end < until) return Error{ErrorCode::kDeadlineExceeded, "the deadline passed in the engine"};
  return {};
}

// The given times, for the blocks of one segment.
struct GivenTimes {
  SegmentTimes times = nullptr;
  SegmentRun segment = {};
};

// The package in a file, with a placeholder for its weights.
Result<std::string> package_without_weights(const std::string& path) {
  TIDELINE_TRY(const ByteSource file, ByteSource::open(path, limits::kSegmentBytesMax));
  TIDELINE_TRY(const std::uint64_t offset, onnx_offset(file));
  if (offset == 0) return std::string();
  TIDELINE_TRY(std::string head, file.slice(0, offset).read());
  return with_onnx_part(std::move(head), "-");
}

class SlowSession final : public Session {
 public:
  SlowSession(std::unique_ptr<Session> inner, double factor, const std::atomic<double>* load, bool runs_inline, GivenTimes given)
      : inner_(std::move(inner)), factor_(factor), load_(load), runs_inline_(runs_inline), given_(std::move(given)) {}
  const std::vector<TensorSpec>& inputs() const override { return inner_->inputs(); }
  const std::vector<TensorSpec>& outputs() const override { return inner_->outputs(); }
  Status run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) override {
    const Beginning began = Beginning::now();
    TIDELINE_CHECK_OK(inner_->run(inputs, outputs, options));
    Nanos took = took_since(began);
    std::size_t bytes = 0;
    for (const TensorView& input : inputs) bytes += input.bytes.size();
    const double factor = factor_ * (load_ != nullptr ? load_->load() : 1);
    if (const std::optional<Nanos> given = given_time(bytes, outputs)) return stretch(began, *given, factor, options);
    for (int n = 1; n < kFirstRuns && is_first() && took_since(began) < kFirstRunsTime; ++n) {
      const Beginning again = Beginning::now();
      TIDELINE_CHECK_OK(inner_->run(inputs, outputs, options));
      took = std::min(took, took_since(again));
    }
    return stretch(began, least(bytes, took), factor, options);
  }
  Result<std::vector<KernelTime>> kernel_times() override { return inner_->kernel_times(); }

 private:
  Nanos took_since(const Beginning& began) const { return runs_inline_ ? computed_since(began) : Nanos(Clock::now() - began.at); }

  std::optional<Nanos> given_time(Bytes input_bytes, std::span<const RunOutput> outputs) {
    if (!given_.times) return std::nullopt;
    SegmentRun run = given_.segment;
    run.input_bytes = input_bytes;
    for (const RunOutput& output : outputs) run.output_bytes += output.bytes.size();
    const std::optional<Nanos> time = given_.times(run);
    if (!time && is_first())
      log(LogLevel::kWarning,
          fmt::format("blocks {} to {} do not match exactly one --slowdown-profile, so their time is measured", run.first_block,
                      run.last_block));
    return time;
  }

  bool is_first() {
    const std::lock_guard lock(mutex_);
    return !has_run_;
  }

  Nanos least(std::size_t bytes, Nanos took) {
    const std::lock_guard lock(mutex_);
    has_run_ = true;
    least_ = bytes == bytes_ ? std::min(least_, took) : took;
    bytes_ = bytes;
    return least_;
  }

  const std::unique_ptr<Session> inner_;
  const double factor_;
  const std::atomic<double>* const load_;
  const bool runs_inline_;  // a run is all on the calling thread
  const GivenTimes given_;
  std::mutex mutex_;
  // Guarded by mutex_: the inputs of the last run, and the least that such runs have taken.
  bool has_run_ = false;
  std::size_t bytes_ = 0;
  Nanos least_{0};
};

class SlowEngine final : public Engine {
 public:
  SlowEngine(Engine& inner, double factor, const std::atomic<double>* load, SegmentTimes times)
      : inner_(inner), factor_(factor), load_(load), times_(std::move(times)) {}
  Result<std::unique_ptr<Session>> load(std::string_view package, const SessionOptions& options) override {
    return slow(inner_.load(package, options), package);
  }
  Result<std::unique_ptr<Session>> load_onnx(std::string_view onnx, const SessionOptions& options) override {
    return slow(inner_.load_onnx(onnx, options), {});
  }
  Result<std::unique_ptr<Session>> load_file(const std::string& path, const SessionOptions& options) override {
    TIDELINE_TRY(const std::string package, times_ ? package_without_weights(path) : std::string());
    return slow(inner_.load_file(path, options), package);
  }
  std::string version() const override { return inner_.version(); }
  int threads() const override { return inner_.threads(); }
  std::string device() const override { return inner_.device(); }

 private:
  Result<std::unique_ptr<Session>> slow(Result<std::unique_ptr<Session>> loaded, std::string_view package) const {
    if (!loaded) return loaded;
    GivenTimes given;
    if (times_ && !package.empty()) {
      TIDELINE_TRY(const SegmentParts parts, parse_segment(package));
      given = {.times = times_, .segment = {.first_block = parts.first_block, .last_block = parts.last_block}};
    }
    return std::unique_ptr<Session>(std::make_unique<SlowSession>(
        std::move(*loaded), factor_, load_, inner_.threads() == 1 && inner_.device() == "cpu", std::move(given)));
  }

  Engine& inner_;
  const double factor_;
  const std::atomic<double>* const load_;
  const SegmentTimes times_;
};

}  // namespace

Beginning Beginning::now() { return {Clock::now(), thread_cpu_time()}; }

Nanos computed_since(const Beginning& began) { return thread_cpu_time() - began.computed; }

Status stretch(const Beginning& began, Nanos takes, double factor, const RunOptions& options) {
  // Longer than a day nobody waits, and the clock's arithmetic holds.
  const auto longer = std::min<std::chrono::duration<double>>(takes * factor, std::chrono::hours(24));
  return sleep_until(began.at + std::chrono::duration_cast<Clock::duration>(longer), options);
}

std::unique_ptr<Engine> make_slow_engine(Engine& inner, double factor, const std::atomic<double>* load, SegmentTimes times) {
  TIDELINE_CHECK(factor >= 1);
  return std::make_unique<SlowEngine>(inner, factor, load, std::move(times));
}

}  // namespace tideline
