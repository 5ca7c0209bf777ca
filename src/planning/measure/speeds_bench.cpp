#include "planning/measure/speeds_bench.h"

#include <algorithm>
#include <atomic>
#include <fstream>
#include <future>

#include "core/base/frozen_costs.h"
#include "core/base/quantile.h"
#include "core/platform/cpu_quota.h"
#include "core/platform/heap.h"
#include "core/platform/host.h"
#include "models/engine/load_streamed.h"
#include "models/model/streamed.h"
#include "planning/measure/samples.h"

namespace tideline {
namespace {

constexpr Millis kSpeedsModelMin{2};
// Each of the two measurements gets this share of the profile's time, within these bounds, and at least one timed run.
constexpr double kSpeedsTimeShare = 0.05;
constexpr Millis kSpeedsTimeMin{200}, kSpeedsTimeMax{1000};
// A smaller slowdown is noise, which the margin of admission covers.
constexpr double kCrowdingMin = 1.05;
// A run that lasts so much longer than it computes has met other work, on this machine or on its hypervisor.
constexpr double kDisturbed = 1.2;

// For which the calling thread was ready while its core ran another. Zero if the kernel does not tell.
Nanos thread_queued_time() {
  std::int64_t computed = 0, queued = 0;
  std::ifstream("/proc/thread-self/schedstat") >> computed >> queued;
  return Nanos(queued);
}

class SpeedsBench {
 public:
  SpeedsBench(Engine& engine, ByteSource onnx, std::vector<const Tensor*> inputs, Millis time, const CancelToken& cancel)
      : engine_(engine), onnx_(std::move(onnx)), inputs_(std::move(inputs)), time_(time), cancel_(cancel) {}

  // Each worker goes on until the slowest has had its time, so that none is timed on a machine that is emptying.
  Result<std::vector<RunSamples>> measure(int workers, int threads) const {
    trim_heap();
    TIDELINE_TRY(const auto session, load_streamed(engine_, onnx_, {.deadline = {}, .cancel = &cancel_, .threads = threads}));
    const CancelToken over;
    const auto interrupted = cancel_.watch([&] { over.cancel(); });
    std::atomic<int> unfinished{workers};
    std::vector<std::future<Result<RunSamples>>> running;
    // If a thread cannot start, the others must not wait for it.
    const std::shared_ptr<void> stop(nullptr, [&](void*) { over.cancel(); });
    running.reserve(static_cast<std::size_t>(workers));
    for (int i = 0; i < workers; ++i)
      running.push_back(std::async(std::launch::async, [&] { return work(*session, over, unfinished); }));
    std::vector<RunSamples> all;
    for (auto& worker : running) {
      TIDELINE_TRY(all.emplace_back(), worker.get());
    }
    return all;
  }

 private:
  Result<RunSamples> work(Session& session, const CancelToken& over, std::atomic<int>& unfinished) const {
    const std::shared_ptr<void> stop(nullptr, [&](void*) { over.cancel(); });
    std::vector<TensorView> inputs;
    for (const TensorSpec& spec : session.inputs())
      for (const Tensor* tensor : inputs_)
        if (tensor->spec.name == spec.name) inputs.push_back(view(*tensor));
    RunSamples samples;
    Millis spent(0);
    for (bool is_warm = false; unfinished > 0; is_warm = true) {
      std::vector<RunOutput> outputs(session.outputs().size());
      const SteadyTime began = std::chrono::steady_clock::now();
      const Nanos queued_before = thread_queued_time(), computed_before = thread_cpu_time();
      const Status ran = session.run(inputs, outputs, {.deadline = {}, .cancel = &over});
      if (unfinished == 0) break;
      TIDELINE_CHECK_OK(ran);
      const Millis computed = thread_cpu_time() - computed_before, queued = thread_queued_time() - queued_before;
      const Millis wall = std::chrono::steady_clock::now() - began;
      if (!is_warm) continue;
      samples.wall.push_back(wall.count());
      samples.on_core.push_back(std::max(computed, wall - queued).count());
      samples.computed.push_back(computed.count());
      const bool was_finished = spent >= time_;
      spent += Millis(samples.on_core.back());
      if (!was_finished && spent >= time_) --unfinished;
    }
    return samples;
  }

  Engine& engine_;
  const ByteSource onnx_;
  const std::vector<const Tensor*> inputs_;
  const Millis time_;
  const CancelToken& cancel_;
};

// The time of one run at the workers' joint rate.
double joint_ms(const std::vector<RunSamples>& workers, std::vector<double> RunSamples::*times) {
  double rate = 0;
  for (const RunSamples& worker : workers) rate += 1 / typical(worker.*times);
  return static_cast<double>(workers.size()) / rate;
}

// Not the lower quartile: threads that wait for each other vary more than one does, and requests pay for that.
double lone_ms(const RunSamples& runs) { return quantile(runs.wall, 0.5, QuantileRule::kLinear); }

// A short stall of one core hides the whole gain, and leaves no other trace. So it takes two measurements to find none.
Result<RunSamples> measure_lone(const RunSampler& measure, int cores, double one_thread_ms) {
  TIDELINE_TRY(const auto first, measure(1, cores));
  if (kDisturbed * lone_ms(first.front()) < one_thread_ms) return first.front();
  TIDELINE_TRY(const auto second, measure(1, cores));
  return std::ranges::min(first.front(), second.front(), {}, lone_ms);
}

// A short profile has timed a session's second run, in which the engine allocates its memory anew, and with kernels traced.
void shorten_network(Profile& profile, SegmentRange network, double factor) {
  const Millis before = profile.whole;
  for (std::uint32_t k = network.first; k <= network.last; ++k) {
    profile.whole -= (1 - factor) * profile.blocks[k].time;
    profile.blocks[k].time *= factor;
    profile.blocks[k].spread *= factor;
  }
  profile.whole_wall *= profile.whole / before;
  profile.whole_spread *= profile.whole / before;
}

}  // namespace

Result<MeasuredSpeeds> speeds_of(const RunSampler& measure, const CoreSupply& supply, Millis one_core) {
  const auto [workers, cores, granted] = supply;
  TIDELINE_TRY(const auto full, measure(cores, 1));
  const double on_core = joint_ms(full, &RunSamples::on_core), computed = joint_ms(full, &RunSamples::computed);
  const double unit = cores == 1 ? computed : std::min(computed, one_core.count());
  // A quota makes a thread wait as other work does.
  const double full_ms = std::max(on_core, computed * cores / granted), busy = full_ms / unit * workers / cores;
  CoreSpeeds speeds{.cores = workers, .lone = full_ms / unit, .busy = busy < kCrowdingMin ? 1 : busy};
  speeds.is_provisional = on_core > kDisturbed * computed;
  if (cores == 1) return MeasuredSpeeds{speeds, Millis(unit)};
  // Threads that spin for a starved one would take long, and tell nothing.
  const auto is_starved = [](const RunSamples& own) { return std::ranges::min(own.wall) > kDisturbed * typical(own.on_core); };
  if (std::ranges::any_of(full, is_starved)) {
    speeds.is_provisional = true;
    return MeasuredSpeeds{speeds, Millis(unit)};
  }
  TIDELINE_TRY(const RunSamples lone, measure_lone(measure, cores, full_ms));
  speeds.lone = std::max(lone_ms(lone) / unit, 1.0 / cores);
  speeds.is_provisional |= joint_ms(full, &RunSamples::wall) > kDisturbed * on_core || is_starved(lone);
  // Only the calling thread's wait is known. Another one has waited if they are clearly slower together than one alone.
  speeds.is_provisional |= speeds.lone > kDisturbed * full_ms / unit;
  return MeasuredSpeeds{speeds, Millis(unit)};
}

Status add_speeds(Engine& engine, const Model& model, const Chain& chain, const std::vector<Tensor>& sample,
                  const MeasureOptions& options, Profile& profile) {
  if (options.workers == 0 || costs_are_frozen() || chain.output_cut() <= chain.input_cut()) return {};
  const std::uint32_t first = chain.input_cut(), last = chain.output_cut() - 1;
  const Millis one_core = segment_time(profile, first, last);
  // A node has two copies of the weights, and needs two more while it loads one.
  const Bytes weights = std::min(model.graph().parameter_bytes, profile.whole_memory_bytes);
  const Bytes needed =
      resident_bytes() + 4 * weights + static_cast<Bytes>(options.workers) * (profile.whole_memory_bytes - weights);
  if (one_core < kSpeedsModelMin || needed > (options.memory_bytes > 0 ? options.memory_bytes : memory_share_bytes()) / 3 * 2)
    return {};
  SegmentBench steps(engine, model, chain, options.cancel);
  steps.set_sample(sample);
  for (std::uint32_t k = 0; k < first; ++k) TIDELINE_CHECK_OK(steps.advance({k, k}));
  TIDELINE_TRY(std::vector<const Tensor*> inputs, steps.cut_values(first));
  TIDELINE_TRY(ByteSource onnx, stream_onnx(model, chain, first, last));
  const Millis time = std::clamp(kSpeedsTimeShare * options.time, kSpeedsTimeMin, kSpeedsTimeMax);
  const CancelToken cancel = options.cancel != nullptr ? *options.cancel : CancelToken();
  const SpeedsBench bench(engine, std::move(onnx), std::move(inputs), time, cancel);
  const int cores = std::min(options.workers, allowed_cores());
  const CoreSupply supply{options.workers, cores, std::min<double>(cores, cpu_quota_cores().value_or(cores))};
  const auto measured = speeds_of(std::bind_front(&SpeedsBench::measure, &bench), supply, one_core);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted; nothing was written"};
  if (!measured) return {};
  CoreSpeeds& speeds = profile.speeds.emplace(measured->speeds);
  for (double* factor : {&speeds.lone, &speeds.busy}) *factor = std::min(*factor, CoreSpeeds::kFactorMax);
  if (profile.is_short && measured->one_core < one_core) shorten_network(profile, {first, last}, measured->one_core / one_core);
  return {};
}

}  // namespace tideline
