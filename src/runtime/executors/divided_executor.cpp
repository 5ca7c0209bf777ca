#include "runtime/executors/divided_executor.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/tensor/lists.h"
#include "models/engine/probe.h"
#include "models/load/local_blocks.h"
#include "planning/choose/tile_offer.h"

namespace tideline {
namespace {

// Blocks first..last as a chain of their own. REQUIRES: it has all input steps or none, and all output steps or none.
Chain chain_of_blocks(const Chain& whole, std::uint32_t first, std::uint32_t last) {
  Chain part = whole;
  part.blocks.assign(whole.blocks.begin() + first, whole.blocks.begin() + last + 1);
  part.cuts.assign(whole.cuts.begin() + first, whole.cuts.begin() + last + 2);
  if (first > 0) part.input.reset();
  if (last + 1 < whole.block_count()) part.output_steps.clear();
  return part;
}

Result<std::vector<std::string>> route_to(const std::string& node, const Cluster& cluster) {
  TIDELINE_TRY(Plan plan, complete_plan({.segments = {{.node = node}}}, cluster));
  return std::move(plan.route);
}

// The part of `shares` for the session that takes `route`. Nodes count shares by session.
NodeShares shares_along(const std::vector<std::string>& route, const std::vector<TilingNode::Setup>& all,
                        const NodeShares& shares) {
  NodeShares own;
  const std::size_t top = route.size() / 2;
  if (const auto found = shares.find(route[top]); found != shares.end()) own.insert(*found);
  for (std::size_t at = 0; at < top; ++at) {
    auto found = shares.find(link_share_key(route[at], route[at + 1]));
    if (found == shares.end()) found = shares.find(route[at]);
    if (found == shares.end() || found->second.link_bytes_per_s == 0) continue;
    const auto users = std::count_if(all.begin(), all.end(), [&](const TilingNode::Setup& other) {
      return std::search(other.route.begin(), other.route.end(), &route[at], &route[at + 2]) != other.route.end();
    });
    wire::Share& share = own[route[at]] = found->second;
    share.link_bytes_per_s = std::max<std::uint64_t>(1, share.link_bytes_per_s / static_cast<std::uint64_t>(users));
  }
  return own;
}

Bytes tensor_bytes(const std::vector<Tensor>& tensors) {
  Bytes sum = 0;
  for (const Tensor& tensor : tensors) sum += tensor.data.size();
  return sum;
}

}  // namespace

DividedExecutor::DividedExecutor(const Site& site, std::uint32_t first_block, std::uint32_t last_block, TensorSpec image)
    : loaded_(site.loaded),
      cluster_(site.cluster),
      first_block_(first_block),
      last_block_(last_block),
      image_(std::move(image)),
      worker_count_(site.nodes.size()),
      usage_(worker_count_) {}

DividedExecutor::~DividedExecutor() { stop_.cancel(); }

Result<NodePart> DividedExecutor::make_part(const LoadedModel& loaded, const std::string& onnx, const std::string& name,
                                            const std::vector<Tensor>& sample, const Control& control) {
  TIDELINE_TRY(Model model, Model::parse(onnx, name, ""));
  TIDELINE_CHECK_OK(probe_shapes(*loaded.engine, model, sample, {.cancel = &control.cancel}));
  TIDELINE_TRY(Chain chain, make_chain(model.graph(), model.sha256(), {}));
  return NodePart{.model = std::make_shared<const Model>(std::move(model)),
                  .chain = std::make_shared<const Chain>(std::move(chain))};
}

Status DividedExecutor::deploy(const Site& site, const std::vector<NodePart>& steps, const Control& control,
                               DeployReport& report) {
  std::vector<TilingNode::Setup> setups;
  for (const std::string& name : site.nodes) {
    TIDELINE_TRY(std::vector<std::string> route, route_to(name, cluster_));
    setups.push_back({name, std::move(route), steps, {}, site.options.connect_timeout});
  }
  const std::string& source = cluster_.nodes[static_cast<std::size_t>(cluster_.source)].name;
  const auto source_at = static_cast<std::size_t>(std::find(site.nodes.begin(), site.nodes.end(), source) - site.nodes.begin());
  const auto place = [&](std::uint32_t first, std::uint32_t last) -> Result<Undivided> {
    if (site.options.runs_rest_here) {
      TIDELINE_TRY(auto session, load_here(loaded_, first, last));
      return Undivided{.here = std::move(session)};
    }
    if (source_at == setups.size()) setups.push_back({source, {source}, {}, {}, site.options.connect_timeout});
    std::vector<NodePart>& parts = setups[source_at].parts;
    parts.push_back({.model = std::shared_ptr<const Model>(std::shared_ptr<const Model>(), &loaded_.model),
                     .chain = std::make_shared<const Chain>(chain_of_blocks(loaded_.chain, first, last))});
    return Undivided{.here = nullptr, .part = parts.size() - 1};
  };
  if (first_block_ > 0) {
    TIDELINE_TRY(before_, place(0, first_block_ - 1));
  }
  if (last_block_ + 1 < loaded_.chain.block_count()) {
    TIDELINE_TRY(behind_, place(last_block_ + 1, loaded_.chain.block_count() - 1));
  }
  for (TilingNode::Setup setup : setups) {
    setup.shares = shares_along(setup.route, setups, site.options.shares);
    nodes_.push_back(std::make_unique<TilingNode>(site.transport, cluster_, std::move(setup)));
  }
  if (!site.options.runs_rest_here && (before_ || behind_)) source_ = nodes_[source_at].get();
  return deploy_nodes(control, report);
}

Status DividedExecutor::deploy_nodes(const Control& control, DeployReport& report) {
  if (source_ != nullptr) TIDELINE_CHECK_OK(source_->deploy(control, report));
  bool has_worker = false;
  Status deployed;
  for (std::size_t i = 0; i < worker_count_; ++i) {
    deployed = nodes_[i].get() == source_ ? Status() : nodes_[i]->deploy(control, report);
    TIDELINE_CHECK_OK(control.check());
    has_worker = has_worker || deployed;
  }
  return has_worker ? Status() : deployed;
}

Status DividedExecutor::recover_workers(SteadyTime deadline, const CancelToken& cancel) {
  bool has_worker = false;
  for (std::size_t i = 0; i < worker_count_; ++i) has_worker = has_worker || !nodes_[i]->failure();
  for (const auto& node : nodes_) node->recover(pool_, stop_, !has_worker);
  Status back;
  for (std::size_t i = 0; i < worker_count_ && !has_worker; ++i) {
    back = nodes_[i]->await(deadline, cancel);
    has_worker = static_cast<bool>(back);
  }
  return back;
}

Result<RunAnswer> DividedExecutor::run_step(std::size_t index, std::size_t step, const std::vector<Tensor>& inputs,
                                            const RunRequest& request) {
  TIDELINE_TRY(RunAnswer answer, nodes_[index]->run(step, views_of(inputs), request, TilingNode::Drop::kOnAnyError));
  const MutexLock lock(mutex_);
  Usage& usage = usage_[index];
  usage.has_computed = true;
  usage.sent_bytes += tensor_bytes(inputs);
  usage.returned_bytes += tensor_bytes(answer.outputs);
  for (const StageReport& stage : answer.stages) {
    usage.queue += stage.queue;
    usage.compute += stage.compute;
  }
  return answer;
}

Result<std::vector<Tensor>> DividedExecutor::run_undivided(const Undivided& blocks, const std::vector<Tensor>& inputs,
                                                           SteadyTime deadline, const CancelToken& cancel, StageReport& stage) {
  if (blocks.here) return run_here(*blocks.here, inputs, deadline, cancel);
  const auto attempt = [&]() -> Result<RunAnswer> {
    source_->recover(pool_, stop_, true);
    TIDELINE_CHECK_OK(source_->await(deadline, cancel));
    // A frame that cannot be decoded is no failure of the node.
    return source_->run(blocks.part, views_of(inputs), {.timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel},
                        TilingNode::Drop::kOnLostPlan);
  };
  Result<RunAnswer> answer = attempt();
  // It was restarted without its segments.
  if (!answer && answer.error().code == ErrorCode::kNotFound) answer = attempt();
  if (!answer) return std::move(answer).error();
  for (const StageReport& reported : answer->stages) {
    stage.queue += reported.queue;
    stage.compute += reported.compute;
    stage.overhead += reported.overhead;
  }
  return std::move(answer->outputs);
}

void DividedExecutor::add_workers(Merged& merged, InferResponse& response) {
  const MutexLock lock(mutex_);
  for (std::size_t i = 0; i < worker_count_; ++i) {
    const std::string& name = nodes_[i]->name();
    const Usage usage = std::exchange(usage_[i], {});
    TilingDetails::NodeWork& work = merged.details.nodes[i];
    work.node = name;
    work.sent_bytes = usage.sent_bytes;
    work.returned_bytes = usage.returned_bytes;
    if (usage.has_computed)
      response.stages.push_back(
          {.node = name, .queue = usage.queue, .compute = usage.compute, .stage = divided_stage(node_index(cluster_, name))});
    if (!merged.failures[i].empty())
      response.missing.push_back({name, merged.failures[i]});
    else if (const auto failure = nodes_[i]->failure())
      response.missing.push_back({name, failure->message});
  }
}

Result<InferResponse> DividedExecutor::execute(const InferRequest& request) {
  const SteadyTime began = std::chrono::steady_clock::now();
  const SteadyTime deadline = began + std::min<Nanos>(request.timeout, limits::kRequestDeadlineMax);
  if (request.frame.is_video) return Error{ErrorCode::kUnsupported, "[tiles] a tiled plan takes images, not compressed video"};
  const std::size_t expected = loaded_.chain.cuts.front().tensors.size();
  if (request.inputs->size() != expected)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[tiles] the plan takes {} inputs, {} were given", expected, request.inputs->size())};
  const std::string& source = cluster_.nodes[static_cast<std::size_t>(cluster_.source)].name;
  InferResponse response;
  response.stages.push_back({.node = source, .stage = kStageBeforeTiles});
  std::vector<Tensor> tensors;
  if (before_) {
    TIDELINE_TRY(tensors, run_undivided(*before_, *request.inputs, deadline, request.cancel, response.stages.front()));
  } else {
    tensors = copies_of(*request.inputs);
  }
  Tensor& image = tensors.front();
  if (image.spec.dtype != image_.dtype || image.spec.shape != image_.shape ||
      image.data.size() != byte_size(image_.dtype, image_.shape).value())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[tiles] the image is {}, but tiles and strips have a fixed size and were planned for {}",
                             describe(image.spec), describe(image_))};
  TIDELINE_CHECK_OK(recover_workers(deadline, request.cancel));
  TIDELINE_TRY(Merged merged, compute(std::move(image), deadline, request.cancel));
  merged.details.first_block = first_block_;
  merged.details.last_block = last_block_;
  merged.details.until_merged = std::chrono::steady_clock::now() - began;
  add_workers(merged, response);
  response.details = std::move(merged.details);
  response.outputs.push_back(std::move(merged.output));
  if (behind_) {
    response.stages.push_back({.node = source, .stage = kStageBehindTiles});
    TIDELINE_TRY(response.outputs, run_undivided(*behind_, response.outputs, deadline, request.cancel, response.stages.back()));
  }
  for (std::size_t i = 0; i < response.outputs.size(); ++i)
    response.outputs[i].spec.name = loaded_.chain.cuts.back().tensors[i].name;
  response.latency = std::chrono::steady_clock::now() - began;
  return response;
}

}  // namespace tideline
