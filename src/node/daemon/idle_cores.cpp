#include "node/daemon/idle_cores.h"

#include <algorithm>
#include <utility>

#include "core/base/mutex.h"

namespace tideline {
namespace {

// Several threads do less work for each core, so a node that is nearly full must not take a short gap for idleness.
constexpr int kLoneRunsMin = 8;

struct Occupancy {
  Mutex mutex;
  int running TIDELINE_GUARDED_BY(mutex) = 0;
  int lone_runs TIDELINE_GUARDED_BY(mutex) = kLoneRunsMin;  // in a row
};

class CountedRun {
 public:
  explicit CountedRun(Occupancy& node) : node_(node) {
    const MutexLock lock(node_.mutex);
    node_.lone_runs = node_.running++ > 0 ? 0 : std::min(node_.lone_runs + 1, kLoneRunsMin);
    is_node_idle_ = node_.lone_runs == kLoneRunsMin;
  }
  ~CountedRun() {
    const MutexLock lock(node_.mutex);
    --node_.running;
  }
  CountedRun(const CountedRun&) = delete;
  CountedRun& operator=(const CountedRun&) = delete;

  bool is_node_idle() const { return is_node_idle_; }

 private:
  Occupancy& node_;
  bool is_node_idle_ = false;
};

class TwoWidthSession final : public Session {
 public:
  TwoWidthSession(Occupancy& node, std::unique_ptr<Session> narrow, std::unique_ptr<Session> wide)
      : node_(node), narrow_(std::move(narrow)), wide_(std::move(wide)) {}
  const std::vector<TensorSpec>& inputs() const override { return narrow_->inputs(); }
  const std::vector<TensorSpec>& outputs() const override { return narrow_->outputs(); }
  Status run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) override {
    const CountedRun counted(node_);
    return (counted.is_node_idle() ? wide_ : narrow_)->run(inputs, outputs, options);
  }
  bool has_input_steps() const override { return narrow_->has_input_steps(); }
  Result<Tensor> run_input_steps(std::span<const TensorView> inputs, const RunOptions& options) const override {
    return narrow_->run_input_steps(inputs, options);
  }
  Result<std::vector<KernelTime>> kernel_times() override { return narrow_->kernel_times(); }

 private:
  Occupancy& node_;
  const std::unique_ptr<Session> narrow_, wide_;
};

class IdleCoresEngine final : public Engine {
 public:
  IdleCoresEngine(std::unique_ptr<Engine> narrow, std::unique_ptr<Engine> wide)
      : narrow_(std::move(narrow)), wide_(std::move(wide)) {}
  Result<std::unique_ptr<Session>> load(std::string_view package, const SessionOptions& options) override {
    return load_both([&](Engine& engine) { return engine.load(package, options); });
  }
  Result<std::unique_ptr<Session>> load_onnx(std::string_view onnx, const SessionOptions& options) override {
    return load_both([&](Engine& engine) { return engine.load_onnx(onnx, options); });
  }
  Result<std::unique_ptr<Session>> load_file(const std::string& path, const SessionOptions& options) override {
    return load_both([&](Engine& engine) { return engine.load_file(path, options); });
  }
  std::string version() const override { return narrow_->version(); }
  int threads() const override { return narrow_->threads(); }

 private:
  Result<std::unique_ptr<Session>> load_both(const auto& load_on) {
    TIDELINE_TRY(auto narrow, load_on(*narrow_));
    TIDELINE_TRY(auto wide, load_on(*wide_));
    return std::unique_ptr<Session>(std::make_unique<TwoWidthSession>(node_, std::move(narrow), std::move(wide)));
  }

  const std::unique_ptr<Engine> narrow_, wide_;
  Occupancy node_;
};

}  // namespace

std::unique_ptr<Engine> with_idle_cores(std::unique_ptr<Engine> narrow, std::unique_ptr<Engine> wide) {
  return std::make_unique<IdleCoresEngine>(std::move(narrow), std::move(wide));
}

}  // namespace tideline
