#include "runtime/multiview/joined_group.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/tensor/lists.h"
#include "net/client/absent.h"
#include "planning/choose/gated_exits.h"
#include "runtime/multiview/group_part.h"

namespace tideline {
namespace {

Bytes bytes_of(const TensorSpec& spec) { return byte_size(spec.dtype, spec.shape).value(); }

Error upstream_is_down() { return {ErrorCode::kDisconnected, "an upstream node is unreachable"}; }

}  // namespace

Result<GroupResult> read_group_answer(const GroupModel& model, const LoadedModel& behind, const std::vector<std::string>& devices,
                                      const RunAnswer& came, const std::string& upstream_error) {
  GroupResult answer;
  answer.heard.assign(devices.size(), 1.0F);
  std::vector<float> has_features(devices.size(), 1.0F);
  for (const wire::Absent& one : came.absent) {
    const auto at = static_cast<std::size_t>(std::find(devices.begin(), devices.end(), one.node) - devices.begin());
    if (one.gate > kFetchesFeatures || at == devices.size()) {
      answer.behind_failure = one.message;
      continue;
    }
    (one.gate == kAsksDevices ? answer.heard : has_features)[at] = 0;
    answer.missing.push_back({one.node, one.message, one.code});
  }
  for (const StageReport& stage : came.stages)
    if (stage.compute.count() > 0) answer.stages.push_back(stage);
  // Ending k left by the k-th gate behind the devices, the last ending by the first exit; 0 is the answer of the whole.
  const std::vector<GatedExit> gates = gated_exits(behind);
  std::string output = model.exits.back().output;
  if (came.ending > 0)
    output = came.ending > gates.size() ? model.exits.front().output : gates[came.ending - 1U].chain->exit->output;
  const auto exit =
      std::find_if(model.exits.begin(), model.exits.end(), [&](const GroupExit& known) { return known.output == output; });
  TIDELINE_TRY(answer.probabilities, class_probabilities(*exit, view(came.outputs.front())));
  answer.exit = static_cast<std::size_t>(exit - model.exits.begin());
  answer.present = answer.heard;
  const bool has_fetched = answer.exit != 0 || std::any_of(came.absent.begin(), came.absent.end(),
                                                           [](const wire::Absent& one) { return one.gate >= kFetchesFeatures; });
  for (std::size_t i = 0; i < devices.size(); ++i) {
    if (answer.heard[i] == 0) continue;
    answer.score_bytes += bytes_of(model.parts.devices[i].scores);
    if (!has_fetched || has_features[i] == 0) continue;
    answer.feature_bytes += bytes_of(model.parts.devices[i].bits);
  }
  if (answer.exit != 0)
    for (std::size_t i = 0; i < devices.size(); ++i) answer.present[i] = std::min(answer.heard[i], has_features[i]);
  const bool is_sure = came.ending == 0 || (exit->rule && may_leave(*exit->rule, answer.probabilities));
  if (!is_sure && answer.behind_failure.empty())
    answer.behind_failure = answer.exit == 0 && has_fetched ? "no device has sent its features" : upstream_error;
  return answer;
}

JoinedGroup::JoinedGroup(const GroupModel& model, const LoadedModel& behind, const Plan& plan, const Cluster& cluster,
                         Transport& transport, const GroupChoice& choice)
    : model_(model),
      behind_(behind),
      plan_(plan),
      cluster_(cluster),
      choice_(choice),
      shares_(choice.behind ? choice.behind->shares : NodeShares{}),
      client_(transport, cluster, kFirstWord) {}

Result<std::unique_ptr<JoinedGroup>> JoinedGroup::open(const GroupModel& model, const LoadedModel& behind, const Plan& plan,
                                                       const Cluster& cluster, Transport& transport, const GroupChoice& choice,
                                                       const Control& control) {
  std::unique_ptr<JoinedGroup> group(new JoinedGroup(model, behind, plan, cluster, transport, choice));
  control.report({"Deploying to the nodes", 0, 1, ""});
  TIDELINE_CHECK_OK(group->deploy(true, control));
  if (group->ends_at_source_) group->health_.report_failure(upstream_is_down());
  return group;
}

Status JoinedGroup::install(bool ends_at_source, const Control& control) {
  using Brings = GroupProgram::Brings;
  const GroupProgram program{.model = model_,
                             .behind = behind_,
                             .plan = plan_,
                             .shares = shares_,
                             .cluster = cluster_,
                             .devices = choice_.devices,
                             .brings = choice_.cameras.empty() ? Brings::kPictures : Brings::kMoments,
                             .patience = choice_.patience,
                             .ends_at_source = ends_at_source};
  TIDELINE_TRY(const PlanParts parts, push_group(client_, program, control));
  TIDELINE_CHECK_OK(client_.deploy(parts, control.cancel));
  ends_at_source_ = ends_at_source;
  return {};
}

Status JoinedGroup::deploy(bool has_lost_parts, const Control& control) {
  Status whole = install(false, control);
  if (whole || plan_.route.size() == 1) return whole;
  if (!is_offline(whole.error())) return whole;
  {
    const std::lock_guard lock(mutex_);
    upstream_error_ = cause_of(whole.error());
  }
  return ends_at_source_ && !has_lost_parts ? Status() : install(true, control);
}

Result<GroupResult> JoinedGroup::ask(const Moment& pictures, SteadyTime deadline, const CancelToken& cancel) {
  Result<RunAnswer> result =
      client_.run(views_of(pictures), {.timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel});
  if (!result) {
    // The source, or all devices, may have restarted without their segments.
    if (may_have_lost_plan(result.error())) report_lost_parts();
    return result.error();
  }
  RunAnswer& came = *result;
  const bool has_lost_parts = std::any_of(came.absent.begin(), came.absent.end(),
                                          [](const wire::Absent& one) { return one.code == ErrorCode::kNotFound; });
  if (has_lost_parts)
    report_lost_parts();
  else if (!ends_at_source_)
    health_.report_success();
  for (std::size_t i = 0; i < pictures.size(); ++i)
    if (!has_image(pictures[i])) came.absent.push_back({.gate = kAsksDevices, .node = choice_.devices[i], .message = kNoPicture});
  const std::lock_guard lock(mutex_);
  return read_group_answer(model_, behind_, choice_.devices, came, upstream_error_);
}

void JoinedGroup::report_lost_parts() {
  has_lost_parts_ = true;
  health_.report_failure({ErrorCode::kNotFound, "a node has lost its part"});
}

Status JoinedGroup::repair(const CancelToken& stop) {
  TIDELINE_CHECK_OK(deploy(has_lost_parts_.exchange(false), {.cancel = stop}));
  return ends_at_source_ ? upstream_is_down() : Status();
}

}  // namespace tideline
