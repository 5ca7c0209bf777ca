#include "runtime/multiview/group_program.h"

#include <algorithm>
#include <future>
#include <utility>

#include <fmt/format.h>

#include "core/codec/video.h"
#include "models/model/segment.h"
#include "planning/choose/gated_exits.h"
#include "planning/plan/program.h"

namespace tideline {
namespace {

// Behind the stages of any plan.
constexpr std::uint32_t kDeviceStage = limits::kPlanHopsMax;
constexpr std::int64_t kPatienceMsMax = 86'400'000;  // a day

Error cannot(std::string why) { return {ErrorCode::kUnsupported, std::move(why)}; }

std::vector<std::string> names_of(const std::vector<TensorSpec>& specs) {
  std::vector<std::string> names;
  for (const TensorSpec& spec : specs) names.push_back(spec.name);
  return names;
}

std::vector<std::uint16_t> first_numbers(std::size_t count) {
  std::vector<std::uint16_t> numbers;
  for (std::size_t i = 0; i < count; ++i) numbers.push_back(static_cast<std::uint16_t>(i));
  return numbers;
}

TensorSpec receipt_of(std::size_t device) {
  TensorSpec spec = wire::Receipt::spec();
  spec.name = fmt::format("receipt{}", device + 1);
  return spec;
}

// As the source reaches it.
Result<std::string> address_of(const ClusterClient& client, const Cluster& cluster, std::size_t node) {
  for (const Link& link : cluster.links)
    if (link.from == cluster.source && static_cast<std::size_t>(link.to) == node) return to_string(client.address_over(link));
  return cannot(fmt::format("no link leads from the source to '{}'", cluster.nodes[node].name));
}

wire::StageGate gate_that_asks(std::vector<std::string> tensors, wire::StageAsk ask) {
  wire::StageGate gate{.ending = wire::StageGate::kAsks};
  gate.tensors = std::move(tensors);
  gate.ask = std::move(ask);
  return gate;
}

void set_rule(const ExitRule& rule, wire::StageGate& gate) {
  gate.measure = static_cast<std::uint8_t>(rule.measure);
  gate.threshold = rule.threshold;
  gate.classes.clear();
  for (const ExitRule::OfClass& one : rule.classes) gate.classes.push_back({one.index, one.threshold});
}

// Pushes one of the models of the first exit to the source.
struct ExitSegment {
  Sha256 hash;
  std::vector<TensorSpec> outputs;
};
Result<ExitSegment> push_exit_segment(ClusterClient& client, const Cluster& cluster, const std::string& onnx,
                                      const Control& control) {
  TIDELINE_TRY(const LoadedModel loaded, load_model_bytes(onnx, "the first exit", {}, control));
  TIDELINE_TRY(const Segment segment, extract_segment(loaded.model, loaded.chain, 0, loaded.chain.block_count() - 1));
  TIDELINE_CHECK_OK(client.push(static_cast<std::size_t>(cluster.source), segment.hash, segment.bytes, control.cancel, {}));
  return ExitSegment{segment.hash, loaded.chain.cuts.back().tensors};
}

// Fills in the segments and the rule of the first exit, and returns its outputs.
//
// An exit without a gate still answers when the nodes behind it fail. The protocol has no threshold that cannot be met, so such
// an exit asks for a margin of 1 between scores that are always tied. Nodes of every release understand that.
Result<std::vector<TensorSpec>> push_first_exit(ClusterClient& client, const GroupProgram& program, wire::StageGate& gate,
                                                const Control& control) {
  const GroupExit& exit = program.model.exits.front();
  const GroupParts& parts = program.model.parts;
  set_rule(exit.rule.value_or(ExitRule{.measure = ExitMeasure::kMargin, .threshold = 1}), gate);
  gate.is_probability = exit.has_softmax;
  TIDELINE_TRY(ExitSegment head, push_exit_segment(client, program.cluster, exit.rule ? parts.local : parts.tied, control));
  gate.head = head.hash;
  gate.scores = names_of(head.outputs);
  if (exit.rule) return std::move(head.outputs);
  TIDELINE_TRY(ExitSegment finish, push_exit_segment(client, program.cluster, parts.untied, control));
  gate.finish = finish.hash;
  gate.outputs = names_of(finish.outputs);
  return std::move(finish.outputs);
}

// As ClusterClient::push() of the upstream plan, but only its exits on the source, and no other node is contacted.
Result<PlanParts> push_source_exits(ClusterClient& client, const GroupProgram& program, const CancelToken& cancel) {
  const LoadedModel& behind = program.behind;
  ProgramShape shape = shape_of(behind.chain);
  shape.exits = gated_exits(behind);
  TIDELINE_TRY(const Program lowered, lower(program.plan, program.cluster, shape));
  const auto push = [&](const Chain& chain, std::uint32_t first, std::uint32_t end) -> Result<Sha256> {
    TIDELINE_TRY(const Segment segment, extract_segment(behind.model, chain, first, end - 1));
    TIDELINE_CHECK_OK(client.push(static_cast<std::size_t>(program.cluster.source), segment.hash, segment.bytes, cancel, {}));
    return segment.hash;
  };
  wire::ProgramStage stage;
  if (const auto share = program.shares.find(lowered.stages.front().node); share != program.shares.end())
    stage.share = share->second;
  std::uint32_t done = 0;
  for (const ProgramGate& placed : lowered.stages.front().gates) {
    const GatedExit& exit = shape.exits[placed.exit];
    wire::StageGate& gate = stage.gates.emplace_back();
    if (placed.after > done) {
      TIDELINE_TRY(gate.before, push(behind.chain, done, placed.after));
    }
    done = placed.after;
    TIDELINE_TRY(gate.head, push(*exit.chain, done, exit.chain->output_cut()));
    gate.ending = static_cast<std::uint8_t>(placed.exit + 1);
    gate.tensors = stage.outputs = names_of(behind.chain.cuts[done].tensors);
    gate.scores = names_of(exit.chain->cuts[exit.chain->output_cut()].tensors);
    gate.is_probability = exit.is_probability;
    set_rule(exit.rule, gate);
  }
  PlanParts plan{.parts = {}, .roots = {0}, .outputs = behind.chain.cuts.back().tensors, .endings = {}};
  for (const GatedExit& exit : shape.exits) plan.endings.push_back(exit.chain->cuts.back().tensors);
  plan.parts.emplace_back().program.stages.push_back(std::move(stage));
  return plan;
}

// The source's node goes on behind the devices: with the gates there, and then with its blocks or the call to the next node.
Status go_on(wire::ProgramStage behind, wire::ProgramStage& stage) {
  stage.gates.insert(stage.gates.end(), behind.gates.begin(), behind.gates.end());
  stage.share = behind.share;
  stage.share.link_bytes_per_s = stage.share.link_total_bytes_per_s = 0;
  if (stage.share.compute_ppm == 0) stage.share = {};
  if (!behind.calls) {
    stage.segment = behind.segment;
    stage.outputs = std::move(behind.outputs);
    return {};
  }
  wire::StageAsk last{.what = wire::StageAsk::What::kAnswer, .codec = behind.codec_out, .endings = behind.early_answers};
  last.branches.push_back({.node = behind.next_node,
                           .address = behind.next_address,
                           .stage = behind.next,
                           .sends = first_numbers(behind.outputs.size())});
  wire::StageGate gate = gate_that_asks(std::move(behind.outputs), std::move(last));
  gate.before = behind.segment;
  stage.gates.push_back(std::move(gate));
  return {};
}

struct Device {
  std::size_t node = 0;
  Segment segment;
  wire::ProgramStage stage;
};

Result<Device> place_device(const GroupProgram& program, std::size_t i, const Codec& codec) {
  const LoadedModel& model = program.model.devices[i];
  Device device{.node = node_index(program.cluster, program.devices[i])};
  if (device.node == program.cluster.nodes.size() || device.node == static_cast<std::size_t>(program.cluster.source))
    return cannot("a device is the source, or unknown");
  TIDELINE_TRY(device.segment, extract_segment(model.model, model.chain, 0, model.chain.block_count() - 1));
  device.stage = {.id = kDeviceStage, .segment = device.segment.hash};
  device.stage.inputs = names_of(model.chain.cuts.front().tensors);
  device.stage.outputs = names_of(model.chain.cuts.back().tensors);
  device.stage.codec_in = codec;
  device.stage.keeps_answer = true;
  device.stage.sent_outputs = 1;
  return device;
}

// All at once: a device that is away costs its time-out.
Status push_devices(ClusterClient& client, const std::vector<Device>& devices, const CancelToken& cancel) {
  std::vector<std::future<Status>> pushed;
  for (const Device& device : devices)
    pushed.push_back(std::async(std::launch::async, [&]() -> Status {
      TIDELINE_CHECK_OK(client.push(device.node, device.segment.hash, device.segment.bytes, cancel, {}));
      return client.install_at(device.node, {device.stage}, {deadline_in(limits::kInstallTimeout), cancel});
    }));
  Status last;
  std::size_t there = 0;
  for (std::future<Status>& one : pushed) {
    const Status brought = one.get();
    if (brought)
      ++there;
    else if (last || last.error().code != ErrorCode::kUnsupported)
      last = brought;
  }
  return there > 0 && (last || last.error().code != ErrorCode::kUnsupported) ? Status() : last;
}

}  // namespace

Result<PlanParts> push_group(ClusterClient& client, const GroupProgram& program, const Control& control) {
  const GroupParts& parts = program.model.parts;
  const std::size_t count = parts.devices.size();
  if (program.devices.size() != count || count >= limits::kNodeNextPerCallerMax)
    return cannot(fmt::format("one node queries at most {} devices", limits::kNodeNextPerCallerMax - 1));
  using Brings = GroupProgram::Brings;
  const auto patience_ms = static_cast<std::uint32_t>(
      std::clamp<std::int64_t>(std::chrono::ceil<std::chrono::milliseconds>(program.patience).count(), 1, kPatienceMsMax));
  wire::StageAsk scores{.patience_ms = patience_ms, .present = parts.present};
  if (program.brings != Brings::kPictures) scores.codec = kOwnCamera;
  wire::StageAsk features{.what = wire::StageAsk::What::kFetch, .patience_ms = patience_ms, .present = parts.present};
  wire::ProgramStage stage;
  wire::StageGate exit;
  std::vector<std::string> receipts;
  std::vector<Device> devices;
  for (std::size_t i = 0; i < count; ++i) {
    TIDELINE_TRY(Device device, place_device(program, i, scores.codec));
    TIDELINE_TRY(const std::string address, address_of(client, program.cluster, device.node));
    const bool is_shared = program.brings == Brings::kOneMoment;
    if (!is_shared || i == 0) stage.inputs.push_back(is_shared ? "moment" : parts.devices[i].picture.name);
    const TensorSpec receipt = receipt_of(i);
    receipts.push_back(receipt.name);
    exit.tensors.push_back(parts.devices[i].scores.name);
    exit.tensors.push_back(receipt.name);
    wire::StageAsk::Branch branch{.node = program.devices[i], .address = address, .stage = kDeviceStage};
    TIDELINE_CHECK_OK(wire::encode(wire::InstallProgram{.epoch = 0, .stages = {device.stage}}, branch.program));
    branch.sends = {static_cast<std::uint16_t>(is_shared ? 0 : i)};
    branch.answers = {parts.devices[i].scores, receipt};
    scores.branches.push_back(std::move(branch));
    TensorSpec bits = parts.devices[i].bits;
    bits.name = kGroupBits;
    features.branches.push_back(
        {.node = program.devices[i], .address = address, .sends = {static_cast<std::uint16_t>(i)}, .answers = {std::move(bits)}});
    devices.push_back(std::move(device));
  }
  exit.tensors.push_back(parts.present.name);
  TIDELINE_TRY(std::vector<TensorSpec> exit_outputs, push_first_exit(client, program, exit, control));
  TIDELINE_TRY(PlanParts plan, program.ends_at_source ? push_source_exits(client, program, control.cancel)
                                                      : client.push(program.behind.model, program.behind.chain, program.plan,
                                                                    control.cancel, program.shares, gated_exits(program.behind)));
  std::vector<wire::ProgramStage>& at_source = plan.parts.front().program.stages;
  if (at_source.size() != 1) return cannot("the plan routes later blocks back to the source");
  plan.endings.push_back(std::move(exit_outputs));
  exit.ending = static_cast<std::uint8_t>(plan.endings.size());
  stage.gates = {gate_that_asks(stage.inputs, std::move(scores)), std::move(exit),
                 gate_that_asks(std::move(receipts), std::move(features))};
  TIDELINE_CHECK_OK(go_on(std::move(at_source.front()), stage));
  if (program.ends_at_source) {
    // Without a later exit the features are of no use.
    if (stage.gates.back().ask) {
      stage.gates.pop_back();
      stage.outputs = {parts.present.name};
    }
    set_rule({.measure = ExitMeasure::kMargin, .threshold = 0}, stage.gates.back());
  }
  at_source = {std::move(stage)};
  TIDELINE_CHECK_OK(push_devices(client, devices, control.cancel));
  TIDELINE_CHECK_OK(control.check());
  return plan;
}

}  // namespace tideline
