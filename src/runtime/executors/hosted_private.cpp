#include "runtime/executors/hosted_private.h"

#include <algorithm>
#include <utility>

#include "core/base/name.h"
#include "runtime/executors/divided_executor.h"

namespace tideline {
namespace {

Result<Link> link_to_address(const std::string& text) {
  TIDELINE_TRY(const Address address, parse_address(text));
  return Link{.host = address.host, .port = address.port};
}

// The head may leave sizes open that the model fixes, and may not read every input.
Result<NodePart> head_as_part(const LoadedModel& loaded, const std::string& onnx, const CancelToken& cancel) {
  const std::vector<TensorSpec>& inputs = loaded.chain.cuts[loaded.chain.input_cut()].tensors;
  TIDELINE_TRY(const auto session, loaded.engine->load_onnx(onnx, {}));
  std::vector<Tensor> sample;
  for (const TensorSpec& wanted : session->inputs()) {
    const auto input = std::ranges::find(inputs, wanted.name, &TensorSpec::name);
    if (input == inputs.end() || !byte_size(input->dtype, input->shape))
      return Error{ErrorCode::kInvalidArgument, "the layers before the private cut need inputs of a fixed size"};
    sample.push_back(DividedExecutor::zeros_of(*input));
  }
  return DividedExecutor::make_part(loaded, onnx, loaded.chain.model_name + ", head", sample, {.cancel = cancel});
}

}  // namespace

Result<PrivateRun> private_run_of(const HostedPrivate& hosted, const std::string& device) {
  if (!is_node_name(hosted.server) || !is_node_name(hosted.dealer) || hosted.server == hosted.dealer || hosted.server == device ||
      hosted.dealer == device)
    return Error{ErrorCode::kInvalidArgument, "device, server and dealer must be three different nodes"};
  PrivateRun run{.roles = {.device = {.name = device}, .server = {.name = hosted.server}, .dealer = {.name = hosted.dealer}}};
  TIDELINE_TRY(run.roles.device_to_server, link_to_address(hosted.server_address));
  TIDELINE_TRY(run.roles.device_to_dealer, link_to_address(hosted.dealer_address));
  TIDELINE_TRY(run.roles.server_to_dealer, link_to_address(hosted.dealer_address_at_server));
  TIDELINE_TRY(run.model.device, decode_public_file(hosted.public_file));
  if (!hosted.weights_file.empty()) {
    TIDELINE_TRY(run.model.server, decode_weights_file(hosted.weights_file));
  }
  return run;
}

Result<PushedPrivate> push_private(const LoadedModel& loaded, const PrivateModel& model, const PrivateRoles& roles,
                                   ClusterClient& client, const CancelToken& cancel) {
  const Chain& chain = loaded.chain;
  const PublicModel& device = model.device;
  HostedPrivate hosted{.public_file = encode_public_file({.id = device.id, .circuit = device.circuit, .scales = device.scales}),
                       .weights_file = model.server ? encode_weights_file(*model.server) : "",
                       .server = roles.server.name,
                       .dealer = roles.dealer.name,
                       .server_address = to_string(address_over(roles.device_to_server, roles.server)),
                       .dealer_address = to_string(address_over(roles.device_to_dealer, roles.dealer)),
                       .dealer_address_at_server = to_string(address_over(roles.server_to_dealer, roles.dealer))};
  const auto push = [&](const NodePart& part) -> Result<wire::StartStream> {
    TIDELINE_TRY(const PlanParts pushed, client.push(*part.model, *part.chain, part.plan_along({roles.device.name}), cancel));
    return as_message(pushed);
  };
  if (chain.input_cut() > 0) {
    TIDELINE_TRY(hosted.before.emplace_back(), push(DividedExecutor::blocks_as_part(loaded, 0, chain.input_cut() - 1)));
  }
  if (!device.head.empty()) {
    TIDELINE_TRY(const NodePart head, head_as_part(loaded, device.head, cancel));
    TIDELINE_TRY(hosted.before.emplace_back(), push(head));
  }
  if (chain.output_cut() < chain.block_count()) {
    TIDELINE_TRY(hosted.after, push(DividedExecutor::blocks_as_part(loaded, chain.output_cut(), chain.block_count() - 1)));
  }
  PlanParts plan{.parts = {}, .roots = {0}, .outputs = chain.cuts.back().tensors, .endings = {}};
  wire::ProgramStage& stage = plan.parts.emplace_back().program.stages.emplace_back();
  for (const TensorSpec& input : chain.cuts.front().tensors) stage.inputs.push_back(input.name);
  stage.outputs = stage.inputs;
  return PushedPrivate{std::move(plan), std::move(hosted)};
}

}  // namespace tideline
