#include "runtime/multiview/device_group.h"

#include <algorithm>
#include <random>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/camera_limits.h"
#include "planning/choose/gated_exits.h"
#include "runtime/camera/camera_moment.h"
#include "runtime/multiview/group_from_here.h"
#include "runtime/multiview/group_part.h"
#include "runtime/multiview/joined_group.h"
#include "runtime/multiview/picture_copy.h"

namespace tideline {
namespace {

Error group_failure(ErrorCode code, std::string message) { return Error{code, "[together] " + std::move(message)}; }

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

Tensor words(const std::string& text) {
  Buffer bytes = Buffer::copy_of(std::as_bytes(std::span(text)));
  return {{"", DType::kUint8, {static_cast<std::int64_t>(text.size())}}, std::move(bytes)};
}

}  // namespace

std::vector<std::string> devices_of(const Cluster& cluster) {
  std::vector<std::string> names;
  for (const Node& node : cluster.nodes)
    if (node.tier == Tier::kDevice) names.push_back(node.name);
  return names;
}

DeviceGroup::DeviceGroup(const GroupModel& model, const GroupChoice& choice)
    : model_(model), names_(choice.devices), choice_(choice) {
  // Others may ask the same cameras.
  std::random_device source;
  moment_number_ = std::uint64_t{source()} << 32;
}

DeviceGroup::~DeviceGroup() = default;

Result<std::unique_ptr<DeviceGroup>> DeviceGroup::open(const GroupModel& model, const Cluster& cluster, Transport& transport,
                                                       const GroupChoice& choice, const Control& control) {
  if (choice.devices.size() != model.devices.size())
    return group_failure(ErrorCode::kInvalidArgument,
                         fmt::format("the model is made for {} devices, not for {} ({})", model.devices.size(),
                                     choice.devices.size(), fmt::join(choice.devices, ", ")));
  std::unique_ptr<DeviceGroup> group(new DeviceGroup(model, choice));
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
  auto joined = JoinedGroup::open(model, behind, plan, cluster, transport, choice, control);
  TIDELINE_CHECK_OK(control.check());
  if (joined) {
    group->asked_ = std::move(*joined);
    return group;
  }
  // An older node, or one that cannot be reached now.
  log(LogLevel::kDebug, fmt::format("[together] the devices are queried directly from this process: {}", joined.error().message));
  TIDELINE_TRY(group->asked_, GroupFromHere::open(model, behind, plan, cluster, transport, choice, control));
  return group;
}

Status DeviceGroup::check_cameras() const {
  if (!is_live()) return {};
  if (choice_.cameras.size() != names_.size())
    return group_failure(ErrorCode::kInvalidArgument,
                         fmt::format("{} cameras for {} devices: name one per device, or one name that all devices use",
                                     choice_.cameras.size(), names_.size()));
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

Moment DeviceGroup::moment_of_cameras(std::chrono::milliseconds age_max) const {
  Moment moment(names_.size());
  for (std::size_t i = 0; i < names_.size(); ++i)
    moment[i].push_back(
        words(camera::write_camera_moment({.camera = choice_.cameras[i], .age_max = age_max, .number = moment_number_})));
  return moment;
}

Result<DeviceGroup::Answer> DeviceGroup::ask(Moment pictures, SteadyTime deadline, const CancelToken& cancel) {
  if (pictures.size() != names_.size())
    return group_failure(ErrorCode::kInvalidArgument, fmt::format("{} images for {} devices", pictures.size(), names_.size()));
  return asked_->ask(std::move(pictures), deadline, cancel);
}

Result<DeviceGroup::Answer> DeviceGroup::ask_cameras(SteadyTime deadline, const CancelToken& cancel) {
  ++moment_number_;
  const auto age_max = std::chrono::duration_cast<std::chrono::milliseconds>(choice_.age_max);
  return ask(moment_of_cameras(std::max(age_max, std::chrono::milliseconds(1))), deadline, cancel);
}

Result<Moment> DeviceGroup::last_pictures(const Answer& answer, SteadyTime deadline, const CancelToken& cancel) {
  Moment asked = moment_of_cameras(std::chrono::milliseconds(0));
  Moment pictures(names_.size());
  std::vector<Fork<RunAnswer>::Call> calls(names_.size());
  for (std::size_t i = 0; i < names_.size(); ++i) {
    if (answer.heard[i] == 0) continue;
    const auto moment = std::make_shared<const std::vector<Tensor>>(std::move(asked[i]));
    calls[i] = [part = pictures_[i].get(), deadline, moment](const CancelToken& given_up) {
      return part->ask(*moment, deadline, given_up);
    };
  }
  std::vector<Result<RunAnswer>> joined = picture_fork_->join(std::move(calls), deadline, cancel);
  for (std::size_t i = 0; i < names_.size(); ++i) {
    if (answer.heard[i] == 0) continue;
    if (!joined[i]) return with_context(joined[i].error(), fmt::format("the image of '{}'", names_[i]));
    pictures[i] = std::move(joined[i]->outputs);
  }
  return pictures;
}

}  // namespace tideline
