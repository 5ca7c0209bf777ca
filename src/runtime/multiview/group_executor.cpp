#include "runtime/multiview/group_executor.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/camera_limits.h"
#include "planning/choose/gated_exits.h"
#include "planning/plan/program.h"
#include "runtime/multiview/group_from_here.h"
#include "runtime/multiview/group_part.h"
#include "runtime/multiview/joined_group.h"
#include "runtime/multiview/moments.h"
#include "runtime/multiview/picture_copy.h"

namespace tideline {
namespace {

Error group_failure(ErrorCode code, std::string message) { return Error{code, std::move(message)}; }

// Up to the last exit with a gate on the first node of the tier `edge`, the rest in the cloud.
Plan plan_behind(const LoadedModel& behind, const Cluster& cluster) {
  const auto first_of = [&](Tier tier) {
    const auto found =
        std::find_if(cluster.nodes.begin(), cluster.nodes.end(), [&](const Node& node) { return node.tier == tier; });
    return found == cluster.nodes.end() ? std::string() : found->name;
  };
  const std::string edge = first_of(Tier::kEdge), cloud = first_of(Tier::kCloud);
  const std::string source = cluster.nodes[static_cast<std::size_t>(cluster.source)].name;
  Plan plan = whole_on(behind.chain, !cloud.empty() ? cloud : !edge.empty() ? edge : source);
  std::uint32_t cut = 0;
  for (const GatedExit& exit : gated_exits(behind)) cut = std::max(cut, exit.after());
  if (edge.empty() || cloud.empty() || cut == 0 || cut >= behind.chain.block_count()) return plan;
  plan.segments.insert(plan.segments.begin(), {.node = edge, .first_block = 0, .last_block = cut - 1});
  plan.segments.back().first_block = cut;
  return plan;
}

}  // namespace

std::vector<std::string> devices_of(const Cluster& cluster) {
  std::vector<std::string> names;
  for (const Node& node : cluster.nodes)
    if (node.tier == Tier::kDevice) names.push_back(node.name);
  return names;
}

Status check_devices(const GroupModel& model, const std::vector<std::string>& devices) {
  if (devices.size() != model.devices.size())
    return group_failure(ErrorCode::kInvalidArgument,
                         fmt::format("the model is made for {} devices, not for {} ({})", model.devices.size(), devices.size(),
                                     fmt::join(devices, ", ")));
  for (const std::string& device : devices)
    if (std::count(devices.begin(), devices.end(), device) > 1)
      return group_failure(ErrorCode::kInvalidArgument, fmt::format("the device '{}' is named twice", printable(device)));
  return {};
}

GroupExecutor::GroupExecutor(const GroupModel& model, GroupChoice choice) : model_(model), choice_(std::move(choice)) {}

GroupExecutor::~GroupExecutor() = default;

Result<std::unique_ptr<GroupExecutor>> GroupExecutor::open(const GroupModel& model, const Cluster& cluster, Transport& transport,
                                                           const GroupChoice& choice, const Control& control) {
  TIDELINE_CHECK_OK(check_devices(model, choice.devices));
  std::unique_ptr<GroupExecutor> group(new GroupExecutor(model, choice));
  TIDELINE_CHECK_OK(group->check_cameras());
  if (choice.shows_pictures) {
    TIDELINE_TRY(group->copy_, load_picture_copy(control));
    for (const std::string& device : choice.devices) {
      TIDELINE_TRY(auto pictures, GroupPart::on_device(*group->copy_, device, {.reads_camera = true}, cluster, transport));
      group->pictures_.push_back(std::move(pictures));
    }
    group->picture_fork_ = std::make_unique<Fork<RunAnswer>>(choice.devices);
  }
  const LoadedModel& behind = choice.behind ? *choice.behind->model : model.behind;
  TIDELINE_TRY(const Plan plan, complete_plan(choice.behind ? choice.behind->plan : plan_behind(behind, cluster), cluster));
  // Later errors of the upstream part only make an earlier exit give the result.
  TIDELINE_CHECK_OK(lower(plan, cluster, behind.chain));
  auto joined = JoinedGroup::open(model, behind, plan, cluster, transport, choice, control);
  TIDELINE_CHECK_OK(control.check());
  if (joined) {
    group->asked_ = std::move(*joined);
    return group;
  }
  // The node at the source cannot be reached now, or has refused.
  log(LogLevel::kDebug, fmt::format("the devices are queried directly from this process: {}", joined.error().message));
  TIDELINE_TRY(group->asked_, GroupFromHere::open(model, behind, plan, cluster, transport, choice, control));
  return group;
}

Status GroupExecutor::check_cameras() const {
  if (choice_.cameras.empty()) return {};
  if (choice_.cameras.size() != devices().size())
    return group_failure(ErrorCode::kInvalidArgument,
                         fmt::format("{} cameras for {} devices: name one per device, or one name that all devices use",
                                     choice_.cameras.size(), devices().size()));
  for (const std::string& camera : choice_.cameras)
    if (!is_name(camera))
      return group_failure(ErrorCode::kInvalidArgument,
                           fmt::format("'{}': a camera name must be {}", printable(camera), kNameRule));
  if (choice_.age_max <= Nanos(0) || choice_.age_max > limits::kPictureAgeMax)
    return group_failure(ErrorCode::kInvalidArgument, fmt::format("the maximum frame age must be above 0 and at most {} minutes",
                                                                  limits::kPictureAgeMax.count()));
  if (!model_.input)
    return group_failure(ErrorCode::kInvalidArgument, "cameras send images: add an `input` section to the model's configuration");
  return {};
}

Result<InferResponse> GroupExecutor::execute(const InferRequest& request) {
  if (request.inputs->size() != devices().size())
    return group_failure(ErrorCode::kInvalidArgument,
                         fmt::format("{} images for {} devices", request.inputs->size(), devices().size()));
  const SteadyTime began = std::chrono::steady_clock::now();
  TIDELINE_TRY(GroupResult result, asked_->ask(*request.inputs, deadline_in(request.timeout), request.cancel));
  return group_response(model_, std::move(result), std::chrono::steady_clock::now() - began);
}

Result<Moment> GroupExecutor::camera_images(const InferRequest& request, const GroupResult& result) {
  const SteadyTime deadline = deadline_in(request.timeout);
  std::vector<Fork<RunAnswer>::Call> calls(devices().size());
  for (std::size_t i = 0; i < calls.size(); ++i) {
    if (result.heard[i] == 0) continue;
    TIDELINE_TRY(Tensor again, same_frame_again((*request.inputs)[i]));
    const auto inputs = std::make_shared<std::vector<Tensor>>();
    inputs->push_back(std::move(again));
    calls[i] = [part = pictures_[i].get(), deadline, inputs](const CancelToken& given_up) {
      return part->ask(*inputs, deadline, given_up);
    };
  }
  std::vector<Result<RunAnswer>> joined = picture_fork_->join(std::move(calls), deadline, request.cancel);
  Moment images;
  for (std::size_t i = 0; i < joined.size(); ++i) {
    if (result.heard[i] != 0 && !joined[i])
      return with_context(joined[i].error(), fmt::format("the image of '{}'", devices()[i]));
    images.push_back(result.heard[i] == 0 ? no_image() : std::move(joined[i]->outputs.front()));
  }
  return images;
}

}  // namespace tideline
