#include "runtime/executors/divided_executor.h"

#include <algorithm>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "core/base/error_reason.h"
#include "core/platform/files.h"
#include "core/tensor/lists.h"
#include "models/engine/probe.h"
#include "models/load/local_blocks.h"
#include "models/neurons/dense_layer.h"
#include "models/tiles/receipt.h"
#include "net/wire/stored_tiles.h"
#include "planning/choose/tile_offer.h"
#include "planning/profile/profile.h"
#include "runtime/executors/cut_executor.h"

namespace tideline {
namespace {

const wire::StartStream::Part& computing_part(const wire::StartStream& plan) {
  for (const wire::StartStream::Part& part : plan.parts)
    for (const wire::ProgramStage& stage : part.program.stages)
      if (stage.segment) return part;
  return plan.parts.back();
}

// From the host to the node that computes, and back.
std::vector<std::string> hosted_route(const TileHost& host, const wire::StartStream& plan) {
  std::vector<std::string> there{host.node};
  for (const wire::Forward::Hop& hop : computing_part(plan).way) there.push_back(hop.node);
  std::vector<std::string> route = there;
  route.insert(route.end(), there.rbegin() + 1, there.rend());
  return route;
}

// Every node has the host's address. So the addresses in the plans are called only by daemons, which check that they may.
Cluster hosted_cluster(const TileHost& host, const HostedTiles& tiles) {
  Cluster cluster;
  const auto add = [&](const std::string& name) {
    const std::size_t index = node_index(cluster, name);
    if (index < cluster.nodes.size()) return;
    cluster.nodes.push_back({.name = name, .host = host.address.host, .port = host.address.port});
    if (index > 0) cluster.links.push_back({.from = cluster.source, .to = static_cast<NodeId>(index), .bytes_per_s = 1});
  };
  const auto add_all = [&](const wire::StartStream& plan) {
    for (const wire::StartStream::Part& part : plan.parts) std::ranges::for_each(part.way, add, &wire::Forward::Hop::node);
  };
  add(host.node);
  std::ranges::for_each(tiles.workers, add_all);
  if (tiles.behind) add_all(*tiles.behind);
  for (const HostedLayer& layer : tiles.layers) std::ranges::for_each(layer.parts, add_all, &HostedLayer::Part::plan);
  return cluster;
}

// One session for these plans, which compute on the same node. REQUIRES: there is one.
std::unique_ptr<TilingNode> hosted_node(const TileHost& host, const Cluster& cluster, std::span<const wire::StartStream> plans) {
  const std::vector<std::string> route = hosted_route(host, plans.front());
  TilingNode::Setup setup{.name = route[route.size() / 2],
                          .route = route,
                          .parts = {},
                          .shares = {},
                          .connect_timeout = limits::kConnectTimeout,
                          .owner = host.owner};
  for (const wire::StartStream& plan : plans)
    setup.pushed.push_back({.parts = plan.parts, .roots = plan.roots, .outputs = plan.outputs, .endings = {}});
  return std::make_unique<TilingNode>(host.transport, cluster, std::move(setup));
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

const std::string& source_name(const Cluster& cluster) { return cluster.nodes[static_cast<std::size_t>(cluster.source)].name; }

Cluster seen_from_origin(Cluster cluster, const TileSharing& sharing) {
  if (sharing.through_gateway) cluster.source = static_cast<NodeId>(node_index(cluster, sharing.gateway));
  return cluster;
}

void add_transfer(const TilingDetails::Transfer& more, std::vector<TilingDetails::Transfer>& transfers) {
  auto link = std::ranges::find_if(transfers, [&](const auto& known) { return known.from == more.from && known.to == more.to; });
  if (link == transfers.end()) link = transfers.insert(link, {.from = more.from, .to = more.to});
  link->sent_bytes += more.sent_bytes;
  link->returned_bytes += more.returned_bytes;
}

// The calls of one request as its nodes report them, so with their codecs and with the delivery to a gateway.
void add_transfers(const RunAnswer& answer, std::vector<TilingDetails::Transfer>& transfers) {
  std::vector<std::string_view> callers;
  for (std::size_t i = 0; i + 1 < answer.stages.size(); ++i) {
    const StageReport& stage = answer.stages[i];
    const std::string& next = answer.stages[i + 1].node;
    callers.emplace_back(stage.node);
    if (const auto back = std::ranges::find(callers, next); back != callers.end())
      callers.erase(back, callers.end());
    else
      add_transfer({stage.node, next, stage.bytes, tensor_bytes(answer.outputs)}, transfers);
  }
}

}  // namespace

DividedExecutor::DividedExecutor(const Site& site, std::uint32_t first_block, std::optional<std::uint32_t> last_block,
                                 TensorSpec image)
    : input_count_(site.loaded.chain.cuts.front().tensors.size()),
      outputs_(site.loaded.chain.cuts.back().tensors),
      cluster_(site.cluster),
      from_origin_(seen_from_origin(site.cluster, site.options.sharing)),
      first_block_(first_block),
      end_block_(last_block ? *last_block + 1 : first_block),
      image_(std::move(image)),
      worker_count_(site.nodes.size()),
      usage_(worker_count_) {}

DividedExecutor::DividedExecutor(const TileHost& host, const HostedTiles& tiles)
    : input_count_(host.input_count),
      outputs_(host.outputs),
      cluster_(hosted_cluster(host, tiles)),
      from_origin_(cluster_),
      first_block_(0),
      end_block_(0),
      image_(tiles.input),
      worker_count_(tiles.worker_count()),
      hosted_before_(host.before),
      usage_(worker_count_) {}

DividedExecutor::~DividedExecutor() = default;

NodePart DividedExecutor::blocks_as_part(const LoadedModel& loaded, std::uint32_t first, std::uint32_t last,
                                         const std::string& codec) {
  const Chain& whole = loaded.chain;
  Chain part = whole;
  // Uploads are remembered by this and by block numbers, which begin at 0 in every part.
  part.sha256 = sha256(fmt::format("{} {} {}", whole.sha256.hex(), first, last));
  part.blocks.assign(whole.blocks.begin() + first, whole.blocks.begin() + last + 1);
  part.cuts.assign(whole.cuts.begin() + first, whole.cuts.begin() + last + 2);
  if (first > 0) {
    part.input.reset();
    part.signal.reset();
  }
  if (last + 1 < whole.block_count()) part.output_steps.clear();
  return {.model = std::shared_ptr<const Model>(std::shared_ptr<const Model>(), &loaded.model),
          .chain = std::make_shared<const Chain>(std::move(part)),
          .codec = codec};
}

bool DividedExecutor::lacks_segment() const {
  return std::ranges::any_of(nodes_, [](const auto& node) {
    const std::optional<Error> failure = node->failure();
    return failure && failure->code == ErrorCode::kNotFound;
  });
}

// In blocks per second, whatever they are. Only with a profile of each node can profiles be compared.
std::vector<double> DividedExecutor::expected_speeds(const Cluster& cluster, const std::vector<std::string>& nodes) {
  std::vector<double> by_slowdown, by_profile;
  for (const std::string& name : nodes) {
    const Node& node = cluster.nodes[node_index(cluster, name)];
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

Tensor DividedExecutor::zeros_of(const TensorSpec& spec) {
  Tensor tensor{.spec = spec, .data = Buffer(byte_size(spec.dtype, spec.shape).value())};
  std::ranges::fill(tensor.data.span(), std::byte{0});
  return tensor;
}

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
  const LoadedModel& loaded = site.loaded;
  std::vector<TilingNode::Setup> setups;
  for (const std::string& name : site.nodes) {
    TIDELINE_TRY(std::vector<std::string> route, route_to(name, from_origin_));
    setups.push_back({name, std::move(route), steps, {}, site.options.connect_timeout});
  }
  const std::string& source = source_name(cluster_);
  const TileSharing& sharing = site.options.sharing;
  // Only the first node of a route shares a worker's session: a failed tile ends that session.
  const auto add_part = [&](const std::string& node, const Cluster& from, NodePart part) -> Result<Undivided> {
    TIDELINE_TRY(std::vector<std::string> route, route_to(node, from));
    const auto found = route.size() == 1 ? std::ranges::find(setups, route, &TilingNode::Setup::route) : setups.end();
    const auto at = static_cast<std::size_t>(found - setups.begin());
    if (at == setups.size()) setups.push_back({node, std::move(route), {}, {}, site.options.connect_timeout});
    setups[at].parts.push_back(std::move(part));
    return Undivided{.here = nullptr, .node = at, .part = setups[at].parts.size() - 1};
  };
  const auto place = [&](std::uint32_t first, std::uint32_t last, const std::string& gateway) -> Result<Undivided> {
    if (site.options.runs_rest_here && gateway.empty()) {
      TIDELINE_TRY(auto session, load_here(loaded, first, last));
      return Undivided{.here = std::move(session)};
    }
    return add_part(gateway.empty() ? source : gateway, gateway.empty() ? cluster_ : from_origin_,
                    blocks_as_part(loaded, first, last, site.codec));
  };
  if (first_block_ > 0) {
    TIDELINE_TRY(before_, place(0, first_block_ - 1, ""));
  }
  if (sharing.through_gateway) {
    std::vector<Tensor> blank;
    blank.push_back(zeros_of(image_));
    TIDELINE_TRY(NodePart receipt, make_part(loaded, receipt_model(image_), "frame upload", blank, control));
    TIDELINE_TRY(upload_, add_part(sharing.gateway, cluster_, std::move(receipt)));
  }
  PlanNeurons neurons = site.neurons.value_or(PlanNeurons{});
  if (site.neurons) {
    TIDELINE_TRY(neurons.blocks, dense_layers(loaded.model, loaded.chain, end_block_, neurons.blocks));
    if (neurons.shares.empty()) neurons.shares = expected_speeds(site.cluster, site.nodes);
  }
  std::uint32_t count = loaded.chain.block_count();
  if (site.result_to != ResultTo::kSource) {
    count = neurons.blocks.empty() ? end_block_ : neurons.blocks.back() + 1;
    TIDELINE_CHECK_OK(deploy_delivery(site, count, control, report));
  }
  for (std::uint32_t block = end_block_; block < count;) {
    const auto layer = std::ranges::lower_bound(neurons.blocks, block);
    const std::uint32_t end = layer == neurons.blocks.end() ? count : *layer;
    Behind& next = behind_.emplace_back();
    if (block == end) {
      TIDELINE_TRY(next.layer, DividedLayer::make(loaded, block, neurons, setups, control));
    } else {
      TIDELINE_TRY(next.blocks, place(block, end - 1, sharing.gateway));
    }
    block = std::max(end, block + 1);
  }
  for (const TilingNode::Setup& setup : setups)
    if (site.neurons && setup.parts.size() > limits::kNodeStagesPerCallerMax)
      return Error{ErrorCode::kUnsupported,
                   fmt::format("node '{}' would run {} segments, but nodes support at most {}: divide fewer layers", setup.name,
                               setup.parts.size(), limits::kNodeStagesPerCallerMax)};
  for (TilingNode::Setup setup : setups) {
    setup.shares = shares_along(setup.route, setups, site.options.shares);
    const Cluster& from = setup.route.front() == source ? cluster_ : from_origin_;
    nodes_.push_back(std::make_unique<TilingNode>(site.transport, from, std::move(setup)));
  }
  return deploy_nodes(control, report);
}

Status DividedExecutor::deploy_delivery(const Site& site, std::uint32_t first, const Control& control, DeployReport& report) {
  const std::uint32_t count = site.loaded.chain.block_count();
  if (first == count)
    return Error{ErrorCode::kUnsupported, "--result-to needs a block behind the divided ones: add output steps to model.yaml"};
  const NodePart part = blocks_as_part(site.loaded, first, count - 1, site.codec);
  const std::string& gateway = site.options.sharing.gateway;
  TIDELINE_TRY(const std::vector<std::string> route, route_to(gateway.empty() ? source_name(cluster_) : gateway, cluster_));
  TIDELINE_TRY(const Plan plan, deliver_to(part.plan_along(route), cluster_, site.result_to));
  const auto client = std::make_shared<ClusterClient>(site.transport, cluster_, site.options.connect_timeout);
  TIDELINE_TRY(const DeployReport own, client->deploy(*part.model, *part.chain, plan, control.cancel, push_progress(control)));
  report.segments += own.segments;
  report.segments_pushed += own.segments_pushed;
  report.bytes_pushed += own.bytes_pushed;
  delivery_ = std::make_unique<CutExecutor>(client, site.options.fetches);
  return {};
}

Status DividedExecutor::install(const TileHost& host, const HostedTiles& tiles, const CancelToken& cancel) {
  if (outputs_.size() != (tiles.behind ? tiles.behind->outputs.size() : 1))
    return Error{ErrorCode::kInvalidArgument, "the task's tiles do not end in its outputs"};
  std::vector<std::vector<wire::StartStream>> by_worker(worker_count_);
  for (std::size_t i = 0; i < tiles.workers.size(); ++i) by_worker[i / tiles.step_count()].push_back(tiles.workers[i]);
  std::vector<wire::StartStream> undivided;
  const auto add_undivided = [&](const wire::StartStream& plan) {
    behind_.push_back({.blocks = Undivided{.here = nullptr, .node = worker_count_, .part = undivided.size()}});
    undivided.push_back(plan);
  };
  const auto open = [this, host](const wire::StartStream& plan) { return hosted_node(host, cluster_, {&plan, 1}); };
  for (const HostedLayer& layer : tiles.layers) {
    if (layer.before) add_undivided(*layer.before);
    behind_.push_back({.layer = std::make_unique<DividedLayer>(layer, by_worker, open)});
  }
  if (tiles.behind) add_undivided(*tiles.behind);
  std::set<std::string> names;
  for (const std::vector<wire::StartStream>& plans : by_worker) {
    nodes_.push_back(hosted_node(host, cluster_, plans));
    if (!names.insert(nodes_.back()->name()).second)
      return Error{ErrorCode::kInvalidArgument, fmt::format("node '{}' is named twice", nodes_.back()->name())};
  }
  if (!undivided.empty()) nodes_.push_back(hosted_node(host, cluster_, undivided));
  DeployReport report;
  return deploy_nodes({.cancel = cancel}, report);
}

Status DividedExecutor::deploy_nodes(const Control& control, DeployReport& report) {
  std::set<std::size_t> required;
  std::vector<const std::optional<Undivided>*> undivided{&before_, &upload_};
  for (const Behind& step : behind_) undivided.push_back(&step.blocks);
  for (const std::optional<Undivided>* blocks : undivided)
    if (*blocks && !(*blocks)->here && required.insert((*blocks)->node).second)
      TIDELINE_CHECK_OK(nodes_[(*blocks)->node]->deploy(control, report));
  bool has_worker = false;
  Status deployed;
  for (std::size_t i = 0; i < worker_count_; ++i) {
    deployed = required.contains(i) ? Status() : nodes_[i]->deploy(control, report);
    TIDELINE_CHECK_OK(control.check());
    has_worker = has_worker || deployed;
  }
  return has_worker ? Status() : deployed;
}

Status DividedExecutor::recover_workers(SteadyTime deadline, const CancelToken& cancel) {
  bool has_worker = false;
  for (std::size_t i = 0; i < worker_count_; ++i) has_worker = has_worker || !nodes_[i]->failure();
  if (!has_worker)
    for (const auto& node : nodes_) node->recover_now();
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
  ++usage.requests;
  add_transfers(answer, usage.transfers);
  usage.sent_bytes += tensor_bytes(inputs);
  usage.returned_bytes += tensor_bytes(answer.outputs);
  for (const StageReport& stage : answer.stages) {
    usage.queue += stage.queue;
    usage.compute += stage.compute;
  }
  return answer;
}

Result<std::vector<Tensor>> DividedExecutor::run_undivided(const Undivided& blocks, const std::vector<Tensor>& inputs,
                                                           SteadyTime deadline, const CancelToken& cancel, StageReport& stage,
                                                           TilingDetails& details) {
  if (blocks.here) return run_here(*blocks.here, inputs, deadline, cancel);
  TilingNode& node = *nodes_[blocks.node];
  const auto attempt = [&]() -> Result<RunAnswer> {
    node.recover_now();
    TIDELINE_CHECK_OK(node.await(deadline, cancel));
    // A frame that cannot be decoded is no failure of the node.
    return node.run(blocks.part, views_of(inputs), {.timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel},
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
  stage.node = node.name();
  add_transfers(*answer, details.transfers);
  return std::move(answer->outputs);
}

Result<std::vector<Tensor>> DividedExecutor::run_behind(Merged& merged, SteadyTime deadline, const CancelToken& cancel,
                                                        StageReport& stage) {
  const DividedLayer::Call call = [this, deadline, cancel](std::size_t index, std::size_t part,
                                                           const std::vector<Tensor>& inputs) {
    return run_step(index, part, inputs, {.timeout = deadline - std::chrono::steady_clock::now(), .cancel = cancel});
  };
  std::vector<Tensor> tensors;
  tensors.push_back(std::move(merged.output));
  for (const Behind& step : behind_) {
    if (step.layer) {
      TIDELINE_TRY(tensors.front(),
                   step.layer->run(tensors.front(), {call, pool_, deadline, cancel, merged.failures, merged.details}));
    } else {
      TIDELINE_TRY(tensors, run_undivided(*step.blocks, tensors, deadline, cancel, stage, merged.details));
    }
  }
  return tensors;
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
    work.requests = usage.requests;
    for (const TilingDetails::Transfer& transfer : usage.transfers) add_transfer(transfer, merged.details.transfers);
    if (usage.requests > 0)
      response.stages.push_back(
          {.node = name, .queue = usage.queue, .compute = usage.compute, .stage = divided_stage(node_index(cluster_, name))});
    if (!merged.failures[i].empty())
      response.missing.push_back({name, merged.failures[i]});
    else if (const auto failure = nodes_[i]->failure())
      response.missing.push_back({name, failure->message});
  }
}

Result<InferResponse> DividedExecutor::execute(const InferRequest& request) {
  struct Busy {
    DividedExecutor& executor;
    ~Busy() { executor.set_busy(false); }
  };
  set_busy(true);
  const Busy busy{*this};
  const SteadyTime began = std::chrono::steady_clock::now();
  Result<InferResponse> response = run_blocks(request, began);
  // A gateway drops the tiles of a worker whose session ends.
  for (std::size_t lost = 0; lost < worker_count_ && !response && response.error().reason == ErrorReason::kLostTiles; ++lost)
    response = run_blocks(request, began);
  return response;
}

Result<InferResponse> DividedExecutor::run_blocks(const InferRequest& request, SteadyTime began) {
  const SteadyTime deadline = began + std::min<Nanos>(request.timeout, limits::kRequestDeadlineMax);
  if (request.frame.is_video) return Error{ErrorCode::kUnsupported, "a tiled plan takes images, not compressed video"};
  if (request.inputs->size() != input_count_)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the plan takes {} inputs, {} were given", input_count_, request.inputs->size())};
  const std::string& source = source_name(cluster_);
  InferResponse response;
  TilingDetails before;
  response.stages.push_back({.node = source, .stage = kStageBeforeTiles});
  std::vector<Tensor> tensors;
  if (before_) {
    TIDELINE_TRY(tensors, run_undivided(*before_, *request.inputs, deadline, request.cancel, response.stages.front(), before));
  } else if (hosted_before_) {
    TIDELINE_TRY(InferResponse prepared, hosted_before_->run(request));
    tensors = std::move(prepared.outputs);
    for (const StageReport& stage : prepared.stages) response.stages.front().compute += stage.compute;
  } else {
    tensors = copies_of(*request.inputs);
  }
  Tensor& image = tensors.front();
  if (image.spec.dtype != image_.dtype || image.spec.shape != image_.shape ||
      image.data.size() != byte_size(image_.dtype, image_.shape).value())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the image is {}, but tiles and strips have a fixed size and were planned for {}",
                             describe(image.spec), describe(image_))};
  if (upload_) {
    StageReport unreported;
    TIDELINE_TRY([[maybe_unused]] const auto receipt,
                 run_undivided(*upload_, tensors, deadline, request.cancel, unreported, before));
  }
  TIDELINE_CHECK_OK(recover_workers(deadline, request.cancel));
  TIDELINE_TRY(Merged merged, compute(std::move(image), deadline, request.cancel));
  merged.details.transfers = std::move(before.transfers);
  merged.details.first_block = first_block_;
  merged.details.last_block = std::max(end_block_, first_block_ + 1) - 1;
  merged.details.until_merged = std::chrono::steady_clock::now() - began;
  StageReport behind{.node = source, .stage = kStageBehindTiles};
  TIDELINE_TRY(response.outputs, run_behind(merged, deadline, request.cancel, behind));
  if (delivery_) {
    const InferRequest last{.inputs = borrow_inputs(response.outputs),
                            .timeout = deadline - std::chrono::steady_clock::now(),
                            .cancel = request.cancel};
    TIDELINE_TRY(InferResponse delivered, delivery_->run(last));
    for (const StageReport& stage : delivered.stages) behind.compute += stage.compute;
    if (!delivered.stages.empty()) behind.node = std::ranges::max(delivered.stages, {}, &StageReport::compute).node;
    add_transfers(delivered, merged.details.transfers);
    response.outputs = std::move(delivered.outputs);
    response.receipt = delivered.receipt;
    response.finished = delivered.finished;
  }
  add_workers(merged, response);
  if (delivery_ || std::ranges::any_of(behind_, [](const Behind& step) { return step.blocks.has_value(); }))
    response.stages.push_back(std::move(behind));
  response.details = std::move(merged.details);
  for (std::size_t i = 0; i < response.outputs.size(); ++i) response.outputs[i].spec.name = outputs_[i].name;
  response.latency = response.finished.value_or(std::chrono::steady_clock::now()) - began;
  return response;
}

}  // namespace tideline
