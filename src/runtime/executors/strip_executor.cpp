#include "runtime/executors/strip_executor.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <future>
#include <numeric>
#include <utility>

#include <fmt/format.h>

namespace tideline {
namespace {

// Of the last picture in a node's speed: times of single pictures vary.
constexpr double kNewest = 0.5;
// Of a node's speed, for each frame in which it has no lines: one slow period must not exclude it for ever.
constexpr double kIdleGain = 1.05;
// Strips keep their heights until a node's share is off by so much of it.
constexpr double kShareOff = 0.05;

Tensor reference_to(const std::string& name, std::uint64_t number, std::size_t place, bool is_last) {
  const std::array<std::int64_t, 3> numbers{static_cast<std::int64_t>(number), static_cast<std::int64_t>(place), is_last ? 1 : 0};
  return {.spec = wire::KeptInput::spec(name), .data = Buffer::copy_of(std::as_bytes(std::span(numbers)))};
}

// Whether strips of the one are about as high as of the other.
bool are_alike(const std::vector<double>& a, const std::vector<double>& b) {
  const double all_a = std::accumulate(a.begin(), a.end(), 0.0), all_b = std::accumulate(b.begin(), b.end(), 0.0);
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [&](double one, double other) {
    return std::abs(one / all_a - other / all_b) <= kShareOff * std::min(one / all_a, other / all_b);
  });
}

std::vector<std::size_t> last_readers_of(const StripPart& part) {
  std::vector<std::size_t> readers(part.steps.size(), 0);
  for (std::size_t step = 0; step < part.steps.size(); ++step)
    for (const std::size_t tensor : part.steps[step].kept) readers[part.tensors[tensor].step] = step;
  return readers;
}

}  // namespace

StripExecutor::StripExecutor(const Site& site, const BlockRange& blocks, StripPart part)
    : DividedExecutor(site, blocks.first, blocks.last, part.tensors.front().spec),
      part_(std::move(part)),
      last_readers_(last_readers_of(part_)) {
  for (const double speed : expected_speeds(site.cluster, site.nodes)) speeds_.push_back({.expected = speed});
}

StripExecutor::StripExecutor(const TileHost& host, const HostedTiles& tiles)
    : DividedExecutor(host, tiles), part_(*tiles.strips), last_readers_(last_readers_of(part_)) {
  for (const double speed : tiles.speeds) speeds_.push_back({.expected = speed});
}

Result<std::shared_ptr<Executor>> StripExecutor::open(const Site& site, const PlanTiling& planned, const Control& control,
                                                      DeployReport& report) {
  const LoadedModel& loaded = site.loaded;
  TIDELINE_TRY(const BlockRange blocks, divided_blocks(loaded.model, loaded.chain, planned.last_block, "strips"));
  TIDELINE_TRY(StripPart part, make_strips(loaded.model, loaded.chain, blocks.first, blocks.last));
  const std::shared_ptr<StripExecutor> executor(new StripExecutor(site, blocks, std::move(part)));
  TIDELINE_TRY(const std::vector<NodePart> steps, make_steps(loaded, executor->part_, control));
  TIDELINE_CHECK_OK(executor->deploy(site, steps, control, report));
  return std::shared_ptr<Executor>(executor);
}

Result<std::shared_ptr<StripExecutor>> StripExecutor::open(const TileHost& host, const HostedTiles& tiles,
                                                           const CancelToken& cancel) {
  std::shared_ptr<StripExecutor> executor(new StripExecutor(host, tiles));
  TIDELINE_CHECK_OK(executor->install(host, tiles, cancel));
  return executor;
}

// Each runs once, with all lines in one strip, to learn its shapes.
Result<std::vector<NodePart>> StripExecutor::make_steps(const LoadedModel& loaded, const StripPart& part,
                                                        const Control& control) {
  if (part.steps.size() > limits::kNodeStagesPerCallerMax)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("the plan needs {} border exchanges, but nodes support at most {}: choose an earlier last block",
                             part.steps.size(), limits::kNodeStagesPerCallerMax)};
  std::vector<NodePart> steps;
  StripPicture whole(part, {1}, zeros_of(part.tensors.front().spec));
  for (std::size_t step = 0; step < part.steps.size(); ++step) {
    const StripStep& one = part.steps[step];
    control.report({"Reading strips", step, part.steps.size(), ""});
    std::vector<Tensor> inputs = whole.inputs(step, 0);
    for (const std::size_t tensor : one.kept) inputs.push_back(zeros_of(part.tensors[tensor].spec));
    TIDELINE_TRY(NodePart made,
                 make_part(loaded, one.onnx, fmt::format("{}, step {}", loaded.chain.model_name, step + 1), inputs, control));
    const std::vector<TensorSpec>& taken = made.chain->cuts.front().tensors;
    const bool fits = std::equal(taken.begin(), taken.end(), inputs.begin(), inputs.end(),
                                 [](const TensorSpec& spec, const Tensor& input) { return spec.name == input.spec.name; });
    if (!fits) return Error{ErrorCode::kInternal, "a step takes its inputs in a different order"};
    made.staying = {.inputs = static_cast<std::uint16_t>(one.kept.size()),
                    .sent = static_cast<std::uint16_t>(step + 1 < part.steps.size() ? one.makes.size() : 0)};
    steps.push_back(std::move(made));
  }
  return steps;
}

const std::vector<double>& StripExecutor::speeds_now(const std::vector<std::string>& failures) {
  double measured = 0;
  double expected = 0;
  for (const Speed& speed : speeds_)
    if (speed.measured) {
      measured += *speed.measured;
      expected += speed.expected;
    }
  std::vector<double> speeds;
  for (std::size_t i = 0; i < speeds_.size(); ++i) {
    const double guess = speeds_[i].expected * (expected > 0 ? measured / expected : 1);
    speeds.push_back(failures[i].empty() ? speeds_[i].measured.value_or(guess) : 0);
  }
  if (!are_alike(speeds, speeds_in_use_)) speeds_in_use_ = std::move(speeds);
  return speeds_in_use_;
}

void StripExecutor::learn_speeds(const std::vector<Progress>& progress, const std::vector<std::string>& failures) {
  for (std::size_t i = 0; i < speeds_.size(); ++i) {
    Speed& speed = speeds_[i];
    if (!failures[i].empty()) speed = {.expected = speed.expected};
    if (progress[i].flops <= 0 || progress[i].busy <= Millis(0)) {
      if (speed.measured) *speed.measured *= kIdleGain;
      continue;
    }
    // A node's first frame warms it up, and says little about its speed.
    if (!std::exchange(speed.is_warm, true)) continue;
    const double now = progress[i].flops / progress[i].busy.count();
    speed.measured = kNewest * now + (1 - kNewest) * speed.measured.value_or(now);
  }
}

std::vector<Tensor> StripExecutor::inputs_of(std::size_t step, std::size_t index, StripPicture& strips,
                                             const Progress& progress) const {
  std::vector<Tensor> inputs = strips.inputs(step, index);
  for (const std::size_t tensor : part_.steps[step].kept) {
    const StripTensor& kept = part_.tensors[tensor];
    const auto found = progress.kept.find(kept.step);
    // 0: the node had no lines in that step.
    const std::uint64_t receipt = found == progress.kept.end() ? 0 : found->second;
    inputs.push_back(reference_to(kept.spec.name, receipt, kept.place, last_readers_[kept.step] == step));
  }
  return inputs;
}

bool StripExecutor::run_on_all(std::size_t step, StripPicture& strips, const RunRequest& request, std::vector<Progress>& progress,
                               std::vector<std::string>& failures) {
  std::vector<std::future<Result<RunAnswer>>> answers(worker_count());
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!strips.has_lines(step, i)) continue;
    const auto call = std::make_shared<std::packaged_task<Result<RunAnswer>()>>(
        [this, i, step, request, inputs = inputs_of(step, i, strips, progress[i])] {
          return run_step(i, step, inputs, request);
        });
    answers[i] = call->get_future();
    if (!pool().post([call] { (*call)(); })) (*call)();
  }
  // Each call ends by its timeout.
  for (const auto& answer : answers)
    if (answer.valid()) answer.wait();
  const std::size_t made = part_.steps[step].makes.front();
  const double flops_per_line = part_.steps[step].flops / static_cast<double>(part_.tensors[made].spec.shape[part_.axis]);
  bool is_complete = true;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    if (!answers[i].valid()) continue;
    const Result<RunAnswer> answer = answers[i].get();
    if (const Status taken = answer ? strips.take(step, i, answer->outputs) : Status(answer.error()); !taken) {
      failures[i] = taken.error().message;
      is_complete = false;
      continue;
    }
    // A pushed plan returns its receipt as an output.
    if (step + 1 < part_.steps.size())
      progress[i].kept[step] =
          answer->receipt ? answer->receipt->number : static_cast<std::uint64_t>(receipt_in(answer->outputs));
    progress[i].flops += flops_per_line * static_cast<double>(strips.lines_of(made, i));
    for (const StageReport& stage : answer->stages) progress[i].busy += stage.compute;
  }
  return is_complete;
}

Result<DividedExecutor::Merged> StripExecutor::compute(Tensor image, SteadyTime deadline, const CancelToken& cancel) {
  Merged merged{
      .output = {},
      .details = {.cuts_rows = part_.axis == 2, .exchanges = part_.steps.size() - 1, .parameter_bytes = part_.parameter_bytes},
      .failures = std::vector<std::string>(worker_count())};
  std::vector<std::string>& failures = merged.failures;
  for (std::size_t i = 0; i < failures.size(); ++i)
    if (const auto failure = worker(i).failure()) failures[i] = failure->message;
  for (; std::find(failures.begin(), failures.end(), "") != failures.end(); ++merged.details.restarts) {
    StripPicture strips(part_, speeds_now(failures), {.spec = image.spec, .data = Buffer::copy_of(image.data.span())});
    std::vector<Progress> progress(worker_count());
    bool is_complete = true;
    for (std::size_t step = 0; is_complete && step < part_.steps.size(); ++step) {
      const RunRequest request{.timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel};
      is_complete = run_on_all(step, strips, request, progress, failures);
      if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
      if (std::chrono::steady_clock::now() >= deadline)
        return Error{ErrorCode::kDeadlineExceeded, "the strips were not done before the deadline"};
    }
    if (!is_complete) continue;
    learn_speeds(progress, failures);
    for (std::size_t i = 0; i < progress.size(); ++i)
      merged.details.nodes.push_back({.node = {}, .lines = strips.lines_of(0, i), .busy = progress[i].busy});
    merged.details.border_bytes = strips.border_bytes();
    merged.output = strips.output();
    return merged;
  }
  return Error{ErrorCode::kDisconnected, fmt::format("no node is left: {}", failures.front())};
}

}  // namespace tideline
