#include "runtime/executors/strip_model.h"

#include <algorithm>
#include <array>
#include <atomic>
#include <cmath>
#include <cstring>
#include <map>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "core/platform/files.h"
#include "models/engine/probe.h"
#include "models/load/inputs.h"
#include "models/load/local_blocks.h"
#include "models/tiles/tiles.h"
#include "planning/plan/program.h"
#include "planning/profile/profile.h"

namespace tideline {
namespace {

// How long a node that was lost may take to say that it is back.
constexpr std::chrono::seconds kComeBack{5};
// Of the last picture in a node's speed: times of single pictures vary.
constexpr double kNewest = 0.5;
// Strips keep their heights until a node's share is off by so much of it.
constexpr double kShareOff = 0.05;

Tensor reference_to(const std::string& name, std::uint64_t number, std::size_t place, bool is_last) {
  const std::array<std::int64_t, 3> numbers{static_cast<std::int64_t>(number), static_cast<std::int64_t>(place), is_last ? 1 : 0};
  return {.spec = wire::KeptInput::spec(name), .data = Buffer::copy_of(std::as_bytes(std::span(numbers)))};
}

Tensor zeros_of(const TensorSpec& spec) {
  Tensor tensor{.spec = spec, .data = Buffer(byte_size(spec.dtype, spec.shape).value())};
  std::memset(tensor.data.data(), 0, tensor.data.size());
  return tensor;
}

// Whether strips of the one are about as high as of the other.
bool are_alike(const std::vector<double>& a, const std::vector<double>& b) {
  const double all_a = std::accumulate(a.begin(), a.end(), 0.0), all_b = std::accumulate(b.begin(), b.end(), 0.0);
  return std::equal(a.begin(), a.end(), b.begin(), b.end(), [&](double one, double other) {
    return std::abs(one / all_a - other / all_b) <= kShareOff * std::min(one / all_a, other / all_b);
  });
}

// In blocks per second, whatever they are. Only with a profile of each node can profiles be compared.
std::vector<double> speeds_before(const Cluster& cluster, const std::vector<std::string>& nodes) {
  std::vector<double> by_slowdown, by_profile;
  for (const std::string& name : nodes) {
    const std::size_t at = node_index(cluster, name);
    if (at == cluster.nodes.size()) return std::vector<double>(nodes.size(), 1);  // which complete_plan() refuses
    const Node& node = cluster.nodes[at];
    by_slowdown.push_back(1 / node.slowdown);
    const auto text = read_file(node.profile, limits::kConfigFileBytesMax);
    const auto profile = text ? parse_profile(*text, node.profile) : Result<Profile>(text.error());
    if (!profile) continue;
    Millis time{0};
    for (const BlockProfile& block : profile->blocks) time += block.time;
    if (time > Millis(0)) by_profile.push_back(1 / (node.slowdown * time.count()));
  }
  return by_profile.size() == nodes.size() ? by_profile : by_slowdown;
}

}  // namespace

struct StripModel::StepModel {
  Model model;
  Chain chain;
};

class StripModel::Member {
 public:
  Member(std::string name, Transport& transport, const Cluster& cluster, double speed)
      : name_(std::move(name)), node_(node_index(cluster, name_)), client_(transport, cluster), expected_speed_(speed) {}

  const std::string& name() const { return name_; }
  ClusterClient& client() { return client_; }
  // Before it has computed anything, and what it has shown since; the two have different units.
  double expected_speed() const { return expected_speed_; }
  std::optional<double> measured_speed() const { return measured_speed_; }
  const std::string& failure() const { return failure_; }

  Status deploy(const std::vector<StepModel>& steps, const StripPart& part, const Cluster& cluster, const Control& control) {
    DeployReport report;
    for (std::size_t step = 0; step < steps.size(); ++step) {
      const Chain& chain = steps[step].chain;
      const Plan whole{.planner = "strips",
                       .model_sha256 = chain.model_sha256,
                       .chain_sha256 = chain.sha256,
                       .segments = {{.node = name_, .first_block = 0, .last_block = chain.block_count() - 1}}};
      TIDELINE_TRY(const Plan plan, complete_plan(whole, cluster));
      control.report({"Pushing strips", step, steps.size(), name_});
      const Staying staying{.inputs = static_cast<std::uint16_t>(part.steps[step].kept.size()),
                            .sent = static_cast<std::uint16_t>(step + 1 < steps.size() ? part.steps[step].makes.size() : 0)};
      TIDELINE_TRY([[maybe_unused]] const std::uint32_t number,
                   client_.deploy_beside(steps[step].model, chain, plan, control.cancel, {}, report, staying));
    }
    return {};
  }

  void begin() {
    kept_.clear();
    flops_ = 0;
    busy_ = Millis(0);
  }
  // Of a step that it had a part in.
  void took(std::size_t step, double flops, const RunAnswer& answer) {
    if (answer.receipt) kept_[step] = answer.receipt->number;
    flops_ += flops;
    for (const StageReport& stage : answer.stages) busy_ += stage.compute;
  }
  // What it keeps of that step; 0: it had no part in it.
  std::uint64_t kept(std::size_t step) const {
    const auto found = kept_.find(step);
    return found == kept_.end() ? 0 : found->second;
  }
  Millis busy() const { return busy_; }
  void end() {
    if (flops_ <= 0 || busy_ <= Millis(0)) return;
    // A node's first picture warms it up, and says little of its speed.
    if (!std::exchange(is_warm_, true)) return;
    const double speed = flops_ / busy_.count();
    measured_speed_ = kNewest * speed + (1 - kNewest) * measured_speed_.value_or(speed);
  }

  void lose(const Error& error, bool for_good = false) {
    failure_ = error.message;
    is_gone_ = for_good;
    is_back_ = false;
  }
  // Whether it is worth asking.
  bool may_come_back() const { return !failure_.empty() && !is_gone_; }
  // On its branch's thread.
  Status ask_whether_it_is_back() {
    TIDELINE_TRY([[maybe_unused]] const auto status, client_.status(node_, deadline_in(kComeBack)));
    is_back_ = true;
    return {};
  }
  void come_back() {
    if (is_back_.exchange(false)) failure_.clear();
  }

 private:
  const std::string name_;
  const std::size_t node_;
  ClusterClient client_;
  const double expected_speed_;
  bool is_warm_ = false;
  std::optional<double> measured_speed_;
  std::string failure_;
  bool is_gone_ = false;
  std::atomic<bool> is_back_{false};
  // Of this picture:
  std::map<std::size_t, std::uint64_t> kept_;
  double flops_ = 0;
  Millis busy_{0};
};

StripModel::StripModel(const LoadedModel& loaded, StripPart part, std::uint32_t first, std::uint32_t last)
    : loaded_(loaded), part_(std::move(part)), first_block_(first), last_block_(last), last_readers_(part_.steps.size(), 0) {
  for (std::size_t step = 0; step < part_.steps.size(); ++step)
    for (const std::size_t tensor : part_.steps[step].kept) last_readers_[part_.tensors[tensor].step] = step;
}

StripModel::~StripModel() = default;

// Each runs once, with all lines in one strip, to learn its shapes.
Result<std::vector<StripModel::StepModel>> StripModel::load_steps(const Control& control) const {
  std::vector<StepModel> steps;
  StripPicture whole(part_, {1}, zeros_of(part_.tensors.front().spec));
  for (std::size_t step = 0; step < part_.steps.size(); ++step) {
    const StripStep& one = part_.steps[step];
    control.report({"Reading strips", step, part_.steps.size(), ""});
    TIDELINE_TRY(Model model, Model::parse(one.onnx, fmt::format("{}, step {}", loaded_.chain.model_name, step + 1), ""));
    std::vector<Tensor> inputs = whole.inputs(step, 0);
    for (const std::size_t tensor : one.kept) inputs.push_back(zeros_of(part_.tensors[tensor].spec));
    TIDELINE_CHECK_OK(probe_shapes(*loaded_.engine, model, inputs, {.cancel = &control.cancel}));
    TIDELINE_TRY(Chain chain, make_chain(model.graph(), model.sha256(), {}));
    const std::vector<TensorSpec>& taken = chain.cuts.front().tensors;
    const bool fits = std::equal(taken.begin(), taken.end(), inputs.begin(), inputs.end(),
                                 [](const TensorSpec& spec, const Tensor& input) { return spec.name == input.spec.name; });
    if (!fits) return Error{ErrorCode::kInternal, "[strips] a step takes its inputs in a different order"};
    steps.push_back({std::move(model), std::move(chain)});
  }
  return steps;
}

Result<std::unique_ptr<StripModel>> StripModel::open(const LoadedModel& loaded, const Cluster& cluster, Transport& transport,
                                                     const StripChoice& choice, const Control& control) {
  const Chain& chain = loaded.chain;
  const std::uint32_t first = chain.blocks.front().step ? kInputSteps : 0;
  if (choice.last_block && (*choice.last_block < first || *choice.last_block >= chain.output_cut()))
    return Error{ErrorCode::kInvalidArgument, fmt::format("[strips] the last block in strips must be {} to {}, not {}", first,
                                                          chain.output_cut() - 1, *choice.last_block)};
  const std::uint32_t last =
      choice.last_block ? *choice.last_block : last_tiled_block(loaded.model, chain, first).value_or(first);
  TIDELINE_TRY(StripPart part, make_strips(loaded.model, chain, first, last));
  if (part.steps.size() > limits::kNodeStagesPerCallerMax)
    return Error{
        ErrorCode::kUnsupported,
        fmt::format("[strips] the plan needs {} border exchanges, but nodes support at most {}: choose an earlier last block",
                    part.steps.size(), limits::kNodeStagesPerCallerMax)};
  std::unique_ptr<StripModel> strips(new StripModel(loaded, std::move(part), first, last));
  if (first > 0) {
    TIDELINE_TRY(strips->before_, load_here(loaded, 0, first - 1));
  }
  if (last + 1 < chain.block_count()) {
    TIDELINE_TRY(strips->after_, load_here(loaded, last + 1, chain.block_count() - 1));
  }
  TIDELINE_TRY(const std::vector<StepModel> steps, strips->load_steps(control));
  std::vector<std::string> nodes = choice.nodes;
  if (nodes.empty())
    for (const Node& node : cluster.nodes) nodes.push_back(node.name);
  const std::vector<double> speeds = speeds_before(cluster, nodes);
  Error failure;
  std::size_t ready = 0;
  for (std::size_t i = 0; i < nodes.size(); ++i) {
    auto member = std::make_unique<Member>(nodes[i], transport, cluster, speeds[i]);
    if (const Status deployed = member->deploy(steps, strips->part_, cluster, control); deployed) {
      ++ready;
    } else if (deployed.error().code == ErrorCode::kCancelled || deployed.error().code == ErrorCode::kInvalidArgument) {
      return deployed.error();
    } else {
      // The others do without it.
      failure = deployed.error();
      member->lose(failure, true);
    }
    strips->members_.push_back(std::move(member));
  }
  if (ready == 0) return failure;
  strips->fork_ = std::make_unique<Fork<RunAnswer>>(nodes);
  return strips;
}

void StripModel::look_for_lost(const CancelToken& cancel) {
  std::vector<Fork<RunAnswer>::Call> calls(members_.size());
  bool is_any = false;
  for (std::size_t i = 0; i < members_.size(); ++i) {
    Member& member = *members_[i];
    member.come_back();
    if (!member.may_come_back()) continue;
    is_any = true;
    calls[i] = [&member](const CancelToken&) -> Result<RunAnswer> {
      TIDELINE_CHECK_OK(member.ask_whether_it_is_back());
      return RunAnswer{};
    };
  }
  if (is_any) fork_->join(std::move(calls), std::chrono::steady_clock::now(), cancel);
}

std::vector<double> StripModel::speeds_now() {
  double measured = 0, expected = 0;
  for (const auto& member : members_)
    if (member->measured_speed()) {
      measured += *member->measured_speed();
      expected += member->expected_speed();
    }
  std::vector<double> speeds;
  for (const auto& member : members_) {
    const double guess = member->expected_speed() * (expected > 0 ? measured / expected : 1);
    speeds.push_back(member->failure().empty() ? member->measured_speed().value_or(guess) : 0);
  }
  if (!are_alike(speeds, speeds_)) speeds_ = speeds;
  return speeds_;
}

Fork<RunAnswer>::Call StripModel::call_of(std::size_t step, std::size_t node, StripPicture& strips, SteadyTime deadline) const {
  Member& member = *members_[node];
  const auto inputs = std::make_shared<std::vector<Tensor>>(strips.inputs(step, node));
  for (const std::size_t tensor : part_.steps[step].kept) {
    const StripTensor& kept = part_.tensors[tensor];
    inputs->push_back(reference_to(kept.spec.name, member.kept(kept.step), kept.place, last_readers_[kept.step] == step));
  }
  return [&member, inputs, deadline, plan = static_cast<std::uint32_t>(step + 1)](const CancelToken& cancel) {
    return member.client().run(views_of(*inputs),
                               {.timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel, .plan = plan});
  };
}

Result<bool> StripModel::go_through(StripPicture& strips, SteadyTime deadline, const CancelToken& cancel, Answer& answer) {
  for (const auto& member : members_) member->begin();
  for (std::size_t step = 0; step < part_.steps.size(); ++step) {
    std::vector<Fork<RunAnswer>::Call> calls(members_.size());
    for (std::size_t i = 0; i < members_.size(); ++i)
      if (strips.has_lines(step, i)) calls[i] = call_of(step, i, strips, deadline);
    const std::vector<Result<RunAnswer>> answers = fork_->join(std::move(calls), deadline, cancel);
    if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "[strips] interrupted"};
    bool is_lost = false;
    for (std::size_t i = 0; i < members_.size(); ++i) {
      if (!strips.has_lines(step, i)) continue;
      const Status taken = answers[i] ? strips.take(step, i, answers[i]->outputs) : Status(answers[i].error());
      if (taken) {
        const std::size_t made = part_.steps[step].makes.front();
        const auto lines = static_cast<double>(part_.tensors[made].spec.shape[part_.axis]);
        members_[i]->took(step, part_.steps[step].flops * static_cast<double>(strips.lines_of(made, i)) / lines, *answers[i]);
        continue;
      }
      members_[i]->lose(taken.error());
      is_lost = true;
    }
    if (std::chrono::steady_clock::now() >= deadline)
      return Error{ErrorCode::kDeadlineExceeded, "[strips] the strips were not done before the deadline"};
    if (is_lost) return false;
  }
  answer.border_bytes = strips.border_bytes();
  return true;
}

Result<StripModel::Answer> StripModel::run(const std::vector<Tensor>& inputs, SteadyTime deadline, const CancelToken& cancel) {
  const SteadyTime began = std::chrono::steady_clock::now();
  if (inputs.size() != 1) return Error{ErrorCode::kUnsupported, "[strips] the model has more than one input"};
  std::vector<Tensor> prepared;
  if (before_) {
    TIDELINE_TRY(prepared, run_here(*before_, inputs, deadline, cancel));
  }
  const Tensor& picture = before_ ? prepared.front() : inputs.front();
  const TensorSpec& expected = part_.tensors.front().spec;
  if (picture.spec.shape != expected.shape)
    return Error{ErrorCode::kInvalidArgument, fmt::format("[strips] the image is {}, but the strips were planned for {}",
                                                          describe(picture.spec), describe(expected))};
  look_for_lost(cancel);
  Answer answer;
  while (true) {
    const std::vector<double> speeds = speeds_now();
    if (std::all_of(speeds.begin(), speeds.end(), [](double speed) { return speed == 0; }))
      return Error{ErrorCode::kDisconnected, fmt::format("[strips] no node is left: {}", members_.front()->failure())};
    StripPicture strips(part_, speeds, {.spec = picture.spec, .data = Buffer::copy_of(picture.data.span())});
    TIDELINE_TRY(const bool is_done, go_through(strips, deadline, cancel, answer));
    if (!is_done) {
      ++answer.begun_again;
      continue;
    }
    for (std::size_t i = 0; i < members_.size(); ++i)
      answer.shares.push_back({.node = members_[i]->name(),
                               .lines = strips.lines_of(0, i),
                               .busy = members_[i]->busy(),
                               .failure = members_[i]->failure()});
    answer.outputs.push_back(strips.output());
    break;
  }
  for (const auto& member : members_) member->end();
  answer.in_strips = std::chrono::steady_clock::now() - began;
  if (after_) {
    TIDELINE_TRY(answer.outputs, run_here(*after_, answer.outputs, deadline, cancel));
  }
  for (std::size_t i = 0; i < answer.outputs.size(); ++i) answer.outputs[i].spec.name = loaded_.chain.cuts.back().tensors[i].name;
  answer.latency = std::chrono::steady_clock::now() - began;
  return answer;
}

}  // namespace tideline
