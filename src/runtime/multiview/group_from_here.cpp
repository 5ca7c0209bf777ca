#include "runtime/multiview/group_from_here.h"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <utility>

#include "net/client/absent.h"
#include "planning/choose/gated_exits.h"

namespace tideline {
namespace {

// Segments travel to a device once.
constexpr std::chrono::minutes kDeployTime{5};

Tensor zeros(const TensorSpec& spec) {
  Tensor tensor{.spec = spec, .data = Buffer(byte_size(spec.dtype, spec.shape).value())};
  std::memset(tensor.data.data(), 0, tensor.data.size());
  return tensor;
}

Tensor presence_of(const TensorSpec& spec, const std::vector<float>& present) {
  return {.spec = spec, .data = Buffer::copy_of(std::as_bytes(std::span(present)))};
}

Error nobody(const std::vector<GroupResult::Missing>& missing) {
  std::vector<wire::Absent> absent;
  for (const GroupResult::Missing& one : missing) absent.push_back({.node = one.node, .code = one.code, .message = one.why});
  return nobody_answers(absent);
}

void add_stages(const std::vector<StageReport>& stages, GroupResult& answer) {
  std::copy_if(stages.begin(), stages.end(), std::back_inserter(answer.stages),
               [](const StageReport& stage) { return stage.compute.count() > 0; });
}

}  // namespace

GroupFromHere::GroupFromHere(const GroupModel& model, const GroupChoice& choice)
    : model_(model),
      names_(choice.devices),
      patience_(choice.patience),
      device_fork_(names_),
      behind_fork_({"the upstream nodes"}, true) {}

Result<std::unique_ptr<GroupFromHere>> GroupFromHere::open(const GroupModel& model, const LoadedModel& behind, const Plan& plan,
                                                           const Cluster& cluster, Transport& transport,
                                                           const GroupChoice& choice, const Control& control) {
  std::unique_ptr<GroupFromHere> group(new GroupFromHere(model, choice));
  const auto deploy = [](GroupPart& part) {
    return [&part](const CancelToken& cancel) -> Result<RunAnswer> {
      TIDELINE_CHECK_OK(part.deploy(cancel));
      return RunAnswer{};
    };
  };
  std::vector<Fork<RunAnswer>::Call> calls;
  for (std::size_t i = 0; i < model.devices.size(); ++i) {
    const GroupPart::Device part{.keeps_rest = true, .reads_camera = !choice.cameras.empty()};
    TIDELINE_TRY(auto device, GroupPart::on_device(model.devices[i], choice.devices[i], part, cluster, transport));
    calls.push_back(deploy(*device));
    group->devices_.push_back(std::move(device));
  }
  TIDELINE_TRY(group->behind_,
               GroupPart::make(behind, plan, cluster, transport, choice.behind ? choice.behind->shares : NodeShares{}));
  control.report({"Deploying to the devices", 0, 2, ""});
  const Joined deployed = group->device_fork_.join(std::move(calls), deadline_in(kDeployTime), control.cancel);
  TIDELINE_CHECK_OK(control.check());
  std::vector<Missing> missing;
  for (std::size_t i = 0; i < deployed.size(); ++i)
    if (!deployed[i]) missing.push_back(group->missing(i, deployed[i].error()));
  if (missing.size() == deployed.size()) return nobody(missing);
  control.report({"Deploying to the devices", 1, 2, "upstream nodes"});
  static_cast<void>(group->behind_fork_.join({deploy(*group->behind_)}, deadline_in(kDeployTime), control.cancel));
  TIDELINE_CHECK_OK(control.check());
  return group;
}

GroupResult::Missing GroupFromHere::missing(std::size_t device, const Error& error) const {
  wire::Absent absent = absent_node(names_[device], error);
  return {std::move(absent.node), std::move(absent.message), absent.code};
}

Result<GroupResult> GroupFromHere::ask(const Moment& pictures, SteadyTime deadline, const CancelToken& cancel) {
  const SteadyTime soon = std::min(deadline, deadline_in(patience_));
  std::vector<Fork<RunAnswer>::Call> calls(devices_.size());
  std::vector<bool> is_asked(devices_.size());
  for (std::size_t i = 0; i < devices_.size(); ++i) {
    is_asked[i] = has_image(pictures[i]);
    if (!is_asked[i]) continue;
    // A late device's call outlives the request.
    const auto picture = std::make_shared<std::vector<Tensor>>();
    picture->push_back({pictures[i].spec, Buffer::copy_of(pictures[i].data.span())});
    calls[i] = [device = devices_[i].get(), soon, picture](const CancelToken& given_up) {
      return device->ask(*picture, soon, given_up);
    };
  }
  Joined joined = device_fork_.join(std::move(calls), soon, cancel);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  Answer answer;
  std::vector<RunAnswer> seen(devices_.size());
  for (std::size_t i = 0; i < joined.size(); ++i) {
    answer.heard.push_back(joined[i] ? 1.0F : 0.0F);
    if (joined[i]) {
      add_stages(joined[i]->stages, answer);
      seen[i] = std::move(*joined[i]);
    } else {
      answer.missing.push_back(is_asked[i] ? missing(i, joined[i].error()) : Missing{names_[i], kNoPicture});
    }
  }
  answer.present = answer.heard;
  if (answer.missing.size() == devices_.size()) return nobody(answer.missing);
  TIDELINE_TRY(answer.probabilities, ask_local(seen, answer, cancel));
  const std::optional<ExitRule>& rule = model_.exits.front().rule;
  if (!rule || !may_leave(*rule, answer.probabilities)) {
    Status asked = fetch_features(seen, deadline, cancel, answer);
    if (asked) asked = ask_behind(seen, deadline, cancel, answer);
    if (!asked && asked.error().code == ErrorCode::kCancelled) return asked.error();
    if (!asked) {
      answer.behind_failure = asked.error().message;
      answer.present = answer.heard;
    }
  }
  return answer;
}

Status GroupFromHere::fetch_features(std::vector<RunAnswer>& seen, SteadyTime deadline, const CancelToken& cancel,
                                     Answer& answer) {
  const SteadyTime soon = std::min(deadline, deadline_in(patience_));
  std::vector<Fork<RunAnswer>::Call> calls(devices_.size());
  std::vector<bool> is_asked(devices_.size());
  for (std::size_t i = 0; i < devices_.size(); ++i) {
    is_asked[i] = answer.heard[i] != 0 && seen[i].receipt.has_value();
    if (!is_asked[i]) continue;
    RunAnswer kept;
    kept.receipt = seen[i].receipt;
    calls[i] = [device = devices_[i].get(), soon,
                kept = std::make_shared<const RunAnswer>(std::move(kept))](const CancelToken& stop) {
      return device->fetch(*kept, {soon, stop});
    };
  }
  Joined joined = device_fork_.join(std::move(calls), soon, cancel);
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  for (std::size_t i = 0; i < devices_.size(); ++i) {
    if (is_asked[i] && !joined[i]) {
      answer.present[i] = 0;
      answer.missing.push_back(missing(i, joined[i].error()));
    } else if (is_asked[i]) {
      seen[i].outputs.push_back(std::move(joined[i]->outputs.front()));
    }
    if (answer.present[i] != 0) answer.feature_bytes += seen[i].outputs.back().data.size();
  }
  if (std::count(answer.present.begin(), answer.present.end(), 0.0F) == static_cast<std::ptrdiff_t>(devices_.size()))
    return Error{ErrorCode::kDisconnected, "no device has sent its features"};
  return {};
}

Result<std::vector<double>> GroupFromHere::ask_local(const std::vector<RunAnswer>& seen, Answer& answer,
                                                     const CancelToken& cancel) {
  std::vector<Tensor> own;
  own.reserve(seen.size() + 1);
  own.push_back(presence_of(model_.parts.present, answer.heard));
  std::vector<TensorView> inputs{view(own.front())};
  for (std::size_t i = 0; i < seen.size(); ++i) {
    if (answer.heard[i] == 0) {
      own.push_back(zeros(model_.parts.devices[i].scores));
      inputs.push_back(view(own.back()));
      continue;
    }
    inputs.push_back(view(seen[i].outputs.front()));
    answer.score_bytes += seen[i].outputs.front().data.size();
  }
  std::vector<RunOutput> outputs(1);
  TIDELINE_CHECK_OK(model_.local->run(inputs, outputs, {.deadline = {}, .cancel = &cancel}));
  return class_probabilities(model_.exits.front(), {&outputs.front().spec, outputs.front().bytes});
}

Status GroupFromHere::ask_behind(const std::vector<RunAnswer>& seen, SteadyTime deadline, const CancelToken& cancel,
                                 Answer& answer) {
  Bytes bytes = 0;
  for (const GroupDevice& device : model_.parts.devices) bytes += static_cast<Bytes>(device.bits.shape.back());
  Tensor bits = zeros({kGroupBits, DType::kUint8, {1, static_cast<std::int64_t>(bytes)}});
  std::byte* to = bits.data.data();
  for (std::size_t i = 0; i < seen.size(); ++i) {
    if (answer.present[i] != 0) {
      const std::span<const std::byte> features = seen[i].outputs.back().data.span();
      std::memcpy(to, features.data(), features.size());
    }
    to += model_.parts.devices[i].bits.shape.back();
  }
  std::vector<Tensor> inputs;
  inputs.push_back(std::move(bits));
  inputs.push_back(presence_of(model_.parts.present, answer.present));
  if (behind_->model().chain.cuts.front().tensors.front().name != kGroupBits) std::swap(inputs[0], inputs[1]);
  const auto question = std::make_shared<const std::vector<Tensor>>(std::move(inputs));
  Joined joined = behind_fork_.join(
      {[this, deadline, question](const CancelToken& given_up) { return behind_->ask(*question, deadline, given_up); }}, deadline,
      cancel);
  TIDELINE_TRY(const RunAnswer came, std::move(joined.front()));
  add_stages(came.stages, answer);
  // Ending k left by the k-th gate; 0 is the answer of the whole.
  std::string output = model_.exits.back().output;
  if (came.ending > 0) output = gated_exits(behind_->model())[came.ending - 1U].chain->exit->output;
  const auto exit =
      std::find_if(model_.exits.begin(), model_.exits.end(), [&](const GroupExit& known) { return known.output == output; });
  TIDELINE_TRY(answer.probabilities, class_probabilities(*exit, view(came.outputs.front())));
  answer.exit = static_cast<std::size_t>(exit - model_.exits.begin());
  return {};
}

}  // namespace tideline
