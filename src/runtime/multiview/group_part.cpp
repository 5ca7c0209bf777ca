#include "runtime/multiview/group_part.h"

#include <utility>

#include <fmt/format.h>

#include "core/codec/video.h"
#include "models/load/inputs.h"
#include "planning/choose/gated_exits.h"
#include "planning/plan/program.h"

namespace tideline {
Plan whole_on(const Chain& chain, const std::string& node) {
  return {.planner = "together",
          .model_sha256 = chain.model_sha256,
          .chain_sha256 = chain.sha256,
          .segments = {{.node = node, .first_block = 0, .last_block = chain.block_count() - 1}}};
}

GroupPart::GroupPart(const LoadedModel& model, Plan plan, const Cluster& cluster, Transport& transport, NodeShares shares)
    : model_(model), plan_(std::move(plan)), shares_(std::move(shares)), client_(transport, cluster, kFirstWord) {}

Result<std::unique_ptr<GroupPart>> GroupPart::make(const LoadedModel& model, const Plan& plan, const Cluster& cluster,
                                                   Transport& transport, NodeShares shares) {
  TIDELINE_TRY(Plan complete, complete_plan(plan, cluster));
  return std::unique_ptr<GroupPart>(new GroupPart(model, std::move(complete), cluster, transport, std::move(shares)));
}

Result<std::unique_ptr<GroupPart>> GroupPart::on_device(const LoadedModel& model, const std::string& node, const Device& device,
                                                        const Cluster& cluster, Transport& transport) {
  Plan plan = whole_on(model.chain, node);
  if (device.keeps_rest) {
    TIDELINE_TRY(plan.result_to, result_to_in(cluster, node));
  }
  TIDELINE_TRY(auto part, make(model, plan, cluster, transport));
  if (!device.reads_camera) return part;
  Plan& complete = part->plan_;
  const std::uint32_t moves_there = complete.segments.front().at;
  if (moves_there == 0)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("'{}' is the cluster's source, but camera frames must be requested over a link: choose "
                             "another source, or read that camera on another node",
                             node)};
  complete.codecs.assign(complete.route.size() - 1, "raw");
  for (std::uint32_t i = 0; i < moves_there; ++i) complete.codecs[i] = name_of(kOwnCamera);
  return part;
}

Status GroupPart::deploy(const CancelToken& cancel) {
  if (is_ready_) return {};
  const bool keeps = plan_.result_to.is_node();
  TIDELINE_CHECK_OK(client_.deploy(model_.model, model_.chain, plan_, cancel, {}, shares_, gated_exits(model_), {},
                                   static_cast<std::uint16_t>(keeps ? 1 : 0)));
  is_ready_ = true;
  return {};
}

Result<RunAnswer> GroupPart::ask(const std::vector<Tensor>& inputs, SteadyTime deadline, const CancelToken& cancel) {
  TIDELINE_CHECK_OK(deploy(cancel));
  Result<RunAnswer> answer =
      client_.run(views_of(inputs), {.timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel});
  // The client has installed the plan anew by itself; the node lacks the segment.
  if (!answer && answer.error().code == ErrorCode::kNotFound) is_ready_ = false;
  return answer;
}

Result<RunAnswer> GroupPart::fetch(const RunAnswer& answer, const Patience& patience) {
  RunAnswer rest;
  TIDELINE_TRY(rest.outputs, client_.fetch(answer, patience));
  return rest;
}

}  // namespace tideline
