#include "planning/measure/bench.h"

#include <algorithm>
#include <set>

#include "core/base/frozen_costs.h"
#include "core/base/text.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "models/engine/load_streamed.h"
#include "models/engine/piecewise_run.h"
#include "models/model/streamed.h"
#include "planning/measure/nominal_times.h"
#include "planning/measure/samples.h"

namespace tideline {
namespace {

using Clock = std::chrono::steady_clock;

constexpr std::uint32_t kWarmups = 2;
// Timed runs of advance(), after one warm-up: as many as fit into the time, and at least one.
constexpr std::size_t kPassRunsMax = 5;
constexpr Millis kPassTime{60};
// Long runs vary less, so fewer of them give the kernel times.
constexpr Millis kSlowRun{500};
constexpr std::uint32_t kSlowKernelRuns = 4;

// Otherwise every loaded segment holds its last results, also during its next run.
void release(std::vector<RunOutput>& outputs) {
  for (RunOutput& output : outputs) output = {};
}

Result<std::vector<KernelTime>> kernels_of(Session& session) {
  TIDELINE_TRY(std::vector<KernelTime> kernels, session.kernel_times());
  if (costs_are_frozen())
    for (KernelTime& kernel : kernels) kernel.time = nominal_time(kernel);
  return kernels;
}

}  // namespace

Status SegmentBench::check_cancelled() const {
  if (cancel_ != nullptr && cancel_->cancelled()) return Error{ErrorCode::kCancelled, "interrupted; nothing was written"};
  return {};
}

Result<Engine*> SegmentBench::cpu_engine() const {
  if (!is_accelerated()) return &engine_;
  if (!cpu_engine_) {
    TIDELINE_TRY(cpu_engine_, make_engine({.threads = engine_.threads()}));
  }
  return cpu_engine_.get();
}

Result<SegmentBench::Loaded> SegmentBench::load(SegmentRange range, const SessionOptions& options) const {
  TIDELINE_TRY(Engine* const engine, options.kernel_profile ? cpu_engine() : Result<Engine*>(&engine_));
  // glibc keeps what earlier sessions have freed, in fragments that the next weights do not fit.
  if (model_.graph().parameter_bytes >= kMappedBytesMin) trim_heap();
  Loaded loaded{.range = range};
  if (chain_.blocks[range.first].is_step() || chain_.blocks[range.last].is_step()) {
    TIDELINE_TRY(const StreamedSegment segment, stream_segment(model_, chain_, range.first, range.last));
    TIDELINE_TRY(loaded.session, load_streamed(*engine, segment.bytes, options));
  } else {
    TIDELINE_TRY(const ByteSource onnx, stream_onnx(model_, chain_, range.first, range.last));
    TIDELINE_TRY(loaded.session, load_streamed(*engine, onnx, options));
  }
  for (const TensorSpec& spec : loaded.session->inputs()) {
    const auto found = values_.find(spec.name);
    if (found == values_.end()) {
      return Error{ErrorCode::kInternal, "no value for tensor " + printable(spec.name)};
    }
    loaded.inputs.push_back(view(found->second));
  }
  loaded.outputs.resize(loaded.session->outputs().size());
  return loaded;
}

Result<SegmentBench::Times> SegmentBench::run(Loaded& loaded) const {
  // A run of one thread is all on this one: its processor time is what it takes on a machine that has nothing else to do, even
  // while this one has.
  const bool alone = engine_.threads() == 1 && !is_accelerated();
  const Nanos cpu_start = thread_cpu_time();
  const auto start = Clock::now();
  TIDELINE_CHECK_OK(loaded.session->run(loaded.inputs, loaded.outputs, {.cancel = cancel_}));
  const Millis wall = Clock::now() - start;
  if (costs_are_frozen()) {
    const Millis nominal = nominal_time(chain_, loaded.range.first, loaded.range.last);
    return Times{nominal, nominal};
  }
  return Times{alone ? Millis(thread_cpu_time() - cpu_start) : wall, wall};
}

void SegmentBench::set_sample(const std::vector<Tensor>& sample) {
  for (const Tensor& tensor : sample) values_[tensor.spec.name] = {tensor.spec, Buffer::copy_of(tensor.data.span())};
}

Result<SegmentBench::Pass> SegmentBench::advance(SegmentRange range) {
  TIDELINE_CHECK_OK(check_cancelled());
  const bool has_kernels = !chain_.blocks[range.first].is_step();
  const Bytes before = resident_bytes();
  TIDELINE_TRY(Loaded loaded, load(range, {.kernel_profile = has_kernels && !is_accelerated()}));
  TIDELINE_CHECK_OK(run(loaded));
  for (Millis spent(0); loaded.samples.size() < kPassRunsMax && spent < kPassTime;) {
    release(loaded.outputs);
    TIDELINE_TRY(const Times times, run(loaded));
    loaded.samples.push_back(times.time.count());
    loaded.wall.push_back(times.wall.count());
    spent += times.time;
  }
  Pass pass{.timing = {.range = range,
                       .time = Millis(typical(loaded.samples)),
                       .spread = Millis(half_quartiles(loaded.samples)),
                       .wall = Millis(typical(loaded.wall))},
            .memory_bytes = std::max(resident_bytes(), before) - before};
  // Copied first: an output may be an input that is passed through.
  std::vector<Tensor> outputs;
  if (!has_kernels || (range.last + 1 < chain_.block_count() && chain_.blocks[range.last + 1].is_step()))
    for (const RunOutput& output : loaded.outputs) outputs.push_back({output.spec, Buffer::copy_of(output.bytes)});
  for (std::size_t i = 0; i < outputs.size(); ++i) values_[loaded.session->outputs()[i].name] = std::move(outputs[i]);
  if (has_kernels) {
    TIDELINE_TRY(pass.kernels, is_accelerated() ? kernel_times(range, kWarmups + 1) : kernels_of(*loaded.session));
  }
  return pass;
}

Status SegmentBench::fill_cuts(const std::vector<Tensor>& sample, const std::vector<SegmentRange>* only) {
  set_sample(sample);
  std::uint32_t k = 0;
  for (; k < chain_.block_count() && chain_.blocks[k].step; ++k) TIDELINE_CHECK_OK(fill_from_step(k));
  if (k < chain_.block_count()) TIDELINE_CHECK_OK(fill_from_model(only));
  for (k = chain_.output_cut(); k < chain_.block_count(); ++k) TIDELINE_CHECK_OK(fill_from_step(k));
  return {};
}

Status SegmentBench::fill_from_step(std::uint32_t block) {
  TIDELINE_CHECK_OK(check_cancelled());
  TIDELINE_TRY(Loaded loaded, load({block, block}, {}));
  TIDELINE_TRY([[maybe_unused]] const Times times, run(loaded));
  for (const RunOutput& output : loaded.outputs) values_[output.spec.name] = {output.spec, Buffer::copy_of(output.bytes)};
  return {};
}

Status SegmentBench::fill_from_model(const std::vector<SegmentRange>* only) {
  TIDELINE_CHECK_OK(check_cancelled());
  std::vector<TensorView> inputs;
  TIDELINE_TRY(const std::vector<const Tensor*> given, cut_values(chain_.input_cut()));
  inputs.reserve(given.size());
  for (const Tensor* input : given) inputs.push_back(view(*input));
  std::set<std::string> wanted;
  for (std::uint32_t cut = chain_.input_cut(); cut <= chain_.output_cut(); ++cut) {
    const bool feeds_step = cut == chain_.output_cut() && !chain_.output_steps.empty();
    if (only != nullptr && !feeds_step && std::ranges::count(*only, cut, &SegmentRange::first) == 0) continue;
    for (const TensorSpec& spec : chain_.cuts[cut].tensors) wanted.insert(spec.name);
  }
  TIDELINE_TRY(Engine* const engine, cpu_engine());
  TIDELINE_TRY(std::vector<Tensor> values, tensor_values(*engine, model_, inputs, std::move(wanted), {.cancel = cancel_}));
  for (Tensor& value : values) {
    const std::string name = value.spec.name;
    values_.try_emplace(name, std::move(value));
  }
  return {};
}

Result<SegmentBench::Reference> SegmentBench::load_reference() {
  Reference result;
  trim_heap();  // or the model would fill pages that are resident already
  const Bytes before = resident_bytes();
  const auto start = Clock::now();
  TIDELINE_TRY(Loaded loaded, load({0, chain_.block_count() - 1}, {}));
  result.load = measured_or_frozen<Millis>(Clock::now() - start, Millis(0));
  reference_ = std::make_unique<Loaded>(std::move(loaded));
  for (std::uint32_t i = 0; i <= kWarmups; ++i) {
    TIDELINE_TRY(const Times times, run(*reference_));
    result.time = times.time;
    release(reference_->outputs);
  }
  const Bytes after = resident_bytes();
  result.memory_bytes = after > before ? after - before : 0;
  return result;
}

Result<std::vector<SegmentTiming>> SegmentBench::measure(const std::vector<SegmentRange>& segments, const Effort& effort) {
  std::vector<Loaded> batch;
  for (const SegmentRange range : segments) {
    TIDELINE_CHECK_OK(check_cancelled());
    TIDELINE_TRY(Loaded loaded, load(range, {}));
    batch.push_back(std::move(loaded));
  }
  reference_->samples.clear();
  reference_->wall.clear();
  std::vector<Loaded*> all;
  for (Loaded& loaded : batch) all.push_back(&loaded);
  all.push_back(reference_.get());
  for (std::uint32_t i = 0; i < kWarmups; ++i) {
    for (Loaded* loaded : all) {
      TIDELINE_TRY([[maybe_unused]] const Times times, run(*loaded));
      release(loaded->outputs);
    }
  }
  const auto start = Clock::now();
  for (std::uint32_t round = 0; round < effort.rounds_max; ++round) {
    for (Loaded* loaded : all) {
      TIDELINE_TRY(const Times times, run(*loaded));
      release(loaded->outputs);
      loaded->samples.push_back(times.time.count());
      loaded->wall.push_back(times.wall.count());
    }
    if (round + 1 < effort.rounds_min) continue;
    if (Clock::now() - start > effort.time_max) break;
    if (std::all_of(all.begin(), all.end(), [&](const Loaded* l) { return relative_error(l->samples) < effort.relative_error; }))
      break;
  }
  const Millis reference(typical(reference_->samples));
  std::vector<SegmentTiming> timings;
  for (const Loaded* loaded : all) {
    timings.push_back({loaded->range, Millis(typical(loaded->samples)), Millis(half_quartiles(loaded->samples)), reference,
                       relative_error(reference_->samples), Millis(typical(loaded->wall))});
  }
  return timings;
}

Result<std::vector<const Tensor*>> SegmentBench::cut_values(std::size_t cut) const {
  std::vector<const Tensor*> tensors;
  for (const TensorSpec& spec : chain_.cuts[cut].tensors) {
    const auto found = values_.find(spec.name);
    if (found == values_.end()) return Error{ErrorCode::kInternal, "no value for tensor " + printable(spec.name)};
    tensors.push_back(&found->second);
  }
  return tensors;
}

Result<SegmentBench::Tail> SegmentBench::load_tail(std::uint32_t cut) const {
  return load_blocks({cut, chain_.block_count() - 1});
}

Result<SegmentBench::Tail> SegmentBench::load_blocks(SegmentRange range) const {
  TIDELINE_CHECK_OK(check_cancelled());
  TIDELINE_TRY(Loaded loaded, load(range, {}));
  return Tail(*this, std::move(loaded));
}

Result<std::vector<Tensor>> SegmentBench::Tail::run(const std::vector<Tensor>& values) {
  std::vector<TensorView> inputs = loaded_.inputs;
  for (std::size_t i = 0; i < inputs.size(); ++i)
    for (const Tensor& value : values)
      if (value.spec.name == loaded_.session->inputs()[i].name) inputs[i] = view(value);
  TIDELINE_CHECK_OK(loaded_.session->run(inputs, loaded_.outputs, {.cancel = bench_->cancel_}));
  std::vector<Tensor> made;
  for (std::size_t i = 0; i < loaded_.outputs.size(); ++i) {
    TensorSpec spec = loaded_.outputs[i].spec;
    spec.name = loaded_.session->outputs()[i].name;
    made.push_back({std::move(spec), Buffer::copy_of(loaded_.outputs[i].bytes)});
  }
  release(loaded_.outputs);
  return made;
}

Result<std::vector<KernelTime>> SegmentBench::kernel_times(SegmentRange range, std::uint32_t runs) {
  while (range.first <= range.last && chain_.blocks[range.first].is_step()) ++range.first;
  if (range.first > range.last) return std::vector<KernelTime>{};
  while (chain_.blocks[range.last].is_step()) --range.last;
  TIDELINE_TRY(Loaded loaded, load(range, {.kernel_profile = true}));
  for (std::uint32_t i = 0; i < runs; ++i) {
    TIDELINE_CHECK_OK(check_cancelled());
    TIDELINE_TRY(const Times times, run(loaded));
    release(loaded.outputs);
    if (i + 1 >= kSlowKernelRuns && times.time > kSlowRun) break;
  }
  return kernels_of(*loaded.session);
}

}  // namespace tideline
