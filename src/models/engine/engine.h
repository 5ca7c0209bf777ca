// Engine: runs one segment. ONNX Runtime is behind it (engine/onnxruntime/), with the input steps in front.
//
// An Engine is shared by all sessions of a process and must outlive them; thread-safe. Several threads may run one Session at
// once. Nothing a model does ends the process: memory is limited by the arena, time by the deadline.
//
//   TIDELINE_TRY(auto engine, make_engine({.threads = 1}));
//   TIDELINE_TRY(auto session, engine->load(segment.bytes, {}));
//   std::vector<RunOutput> outputs(session->outputs().size());
//   TIDELINE_CHECK_OK(session->run(inputs, outputs, {.deadline = now + 50ms}));
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/core_use.h"
#include "core/base/limits.h"
#include "core/base/memory_budget.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"

namespace tideline {

struct EngineOptions {
  int threads = 1;  // of one run
  // For activations of all sessions of the process; 0: memory_share_bytes() of core/platform/host.h. Weights come on top.
  Bytes memory_bytes = 0;
  // Where that is taken when others take from it too; null: the engine has its own.
  std::shared_ptr<MemoryBudget> memory = nullptr;
  bool spinning = false;  // idle threads of a run spin: a little faster alone on the machine, much slower for its neighbours
  // Runs that the caller has under way at once. Runs of one session share its helper threads: threads - 1 for each of these.
  int concurrent_runs = 1;
  // For those who open sessions on it: `threads` is the most that a run takes, and only while the cores are idle (models/cores).
  bool is_elastic = false;
};

struct SessionOptions {
  bool optimize = true;  // graph optimisations; off for the probe
  bool kernel_profile = false;
  // Loading ends with kDeadlineExceeded or kCancelled at the engine's next step after these.
  std::optional<SteadyTime> deadline;
  const CancelToken* cancel = nullptr;
  // Instead of the engine's, on the CPU. They spin within a run, and never between runs.
  int threads = 0;
};

struct RunOptions {
  std::optional<SteadyTime> deadline;   // the run ends with kDeadlineExceeded soon after it, whatever the model does
  const CancelToken* cancel = nullptr;  // kCancelled
  // What Session::run_input_steps() returned for these inputs: the run skips those steps.
  const TensorView* preprocessed = nullptr;
  CoreUse cores = CoreUse::kIdle;  // for a session that has the choice
};

// Where an output goes. With `buffer` set and its size equal to the output's, the engine writes there and nowhere else; otherwise
// the engine's own memory is lent until `owner` goes. An input that comes out again is copied: no output lies in an input.
struct RunOutput {
  std::span<std::byte> buffer;
  TensorSpec spec;                   // filled by run: the real shape
  std::span<const std::byte> bytes;  // filled by run
  std::shared_ptr<void> owner;
};

// The time of one kernel of the engine's optimised graph: the lower quartile of the profiled runs.
struct KernelTime {
  std::string name;  // of the fused node
  std::string op_type;
  Millis time{0};
  // Names of the tensors it reads and makes. Tensors of the original graph keep their names; those that the optimiser made up
  // (other memory layouts) do not occur in it.
  std::vector<std::string> inputs;
  std::vector<std::string> outputs;
  // Their shapes, in the same order: in the kernel's own memory layout, weights as they lie there. Empty where they are not
  // known.
  std::vector<std::vector<std::int64_t>> input_shapes;
  std::vector<std::vector<std::int64_t>> output_shapes;
  bool blocked = false;              // works on channels in blocks
  std::vector<std::int64_t> kernel;  // of convolutions and pools, as the optimised graph has them; of a linear resize 2 x 2
  std::vector<std::int64_t> stride;
  std::int64_t groups = 1;
  bool operator==(const KernelTime&) const = default;
};

class Session {
 public:
  virtual ~Session() = default;
  virtual const std::vector<TensorSpec>& inputs() const = 0;  // as in the package
  virtual const std::vector<TensorSpec>& outputs() const = 0;
  // `inputs` in the order of inputs(), read in place; `outputs` in the order of outputs().
  // kInvalidArgument when a dtype or shape does not fit.
  virtual Status run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) = 0;
  // Whether the segment has input steps (decode, resize, normalise) and a graph behind them, so that they can run separately.
  virtual bool has_input_steps() const { return false; }
  // Those steps alone, for RunOptions::preprocessed. REQUIRES: has_input_steps().
  virtual Result<Tensor> run_input_steps(std::span<const TensorView> /*inputs*/, const RunOptions& /*options*/) const {
    return Error{ErrorCode::kInternal, "the session has no input steps"};
  }
  // Kernel times since load, in the order of execution, without the first run (it warms up); ends profiling.
  // kInvalidArgument without kernel_profile, or when called twice.
  virtual Result<std::vector<KernelTime>> kernel_times() = 0;
};

class Engine {
 public:
  virtual ~Engine() = default;
  // A segment package (models/model/segment.h), checked. `package` need not outlive the call. Errors: kUnsupported for ops or
  // types that the engine does not have, kCorrupt or kInvalidArgument for what is no valid model, kOverloaded when memory_bytes
  // is reached.
  virtual Result<std::unique_ptr<Session>> load(std::string_view package, const SessionOptions& options) = 0;
  // A whole ONNX model, without input steps.
  virtual Result<std::unique_ptr<Session>> load_onnx(std::string_view onnx, const SessionOptions& options) = 0;
  virtual std::string version() const = 0;  // "ONNX Runtime 1.30.0"
  virtual int threads() const = 0;
  // As --device names it. Only the sessions of "cpu" have kernel times and compute on the calling thread.
  virtual std::string device() const { return "cpu"; }
  // A package or an ONNX model in a file. ONNX Runtime maps aligned weights (models/model/streamed.h), and has no limit of 2 GB
  // then. The file may be deleted afterwards, but must not change.
  virtual Result<std::unique_ptr<Session>> load_file(const std::string& path, const SessionOptions& options);
};

// ONNX Runtime keeps one environment per process: engines that live at the same time share one arena, and its limit is what
// all of them may use together. kInvalidArgument when another engine lives that has another limit; outputs that are still lent
// keep its arena alive.
Result<std::unique_ptr<Engine>> make_engine(const EngineOptions& options);

}  // namespace tideline
