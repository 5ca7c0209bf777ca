#include "planning/cost/cost.h"

#include <algorithm>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/codec/codec.h"
#include "core/platform/memory_ceiling.h"
#include "planning/cost/workers.h"
#include "planning/profile/gates.h"
#include "planning/profile/network_blocks.h"
#include "planning/profile/variant_profiles.h"

namespace tideline {
namespace {

Error invalid(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

Status check_profiles(const CostInput& input) {
  if (input.cluster == nullptr || input.cluster->nodes.empty()) return invalid("no cluster was given");
  const Cluster& cluster = *input.cluster;
  if (input.profiles.size() != cluster.nodes.size())
    return invalid(fmt::format("{} profiles for {} nodes: give one for each", input.profiles.size(), cluster.nodes.size()));
  for (std::size_t i = 0; i < input.profiles.size(); ++i) {
    const Profile* profile = input.profiles[i];
    if (profile == nullptr) return invalid(fmt::format("no profile for node '{}'", cluster.nodes[i].name));
    if (profile->blocks.empty() || profile->cuts.size() != profile->blocks.size() + 1)
      return invalid(fmt::format("the profile of node '{}' has {} blocks and {} cuts", cluster.nodes[i].name,
                                 profile->blocks.size(), profile->cuts.size()));
    const Profile& first = *input.profiles[0];
    if (profile->chain_sha256 != first.chain_sha256 || profile->blocks.size() != first.blocks.size())
      return invalid(fmt::format(
          "the profiles of '{}' and '{}' are of different models, shapes or cuts: measure both with the same model and options",
          cluster.nodes[0].name, cluster.nodes[i].name));
  }
  return {};
}

StageEstimate stage_of(const Node& node, const Profile& profile, const ProgramStage& stage) {
  StageEstimate result{.node = node.name, .at = stage.id};
  if (!stage.blocks) return result;
  result.has_segment = true;
  std::tie(result.first_block, result.last_block) = *stage.blocks;
  result.compute = node.slowdown * segment_time(profile, result.first_block, result.last_block);
  result.memory_bytes = segment_memory_bytes(profile, result.first_block, result.last_block);
  return result;
}

double crowding_ms(const Node& node, const Profile& profile, std::uint32_t first_block, std::uint32_t last_block) {
  if (profile.crowding == 1) return 0;
  const BlockSpan model = model_blocks(profile);
  const std::uint32_t first = std::max(first_block, model.first), last = std::min(last_block, model.last);
  return first > last ? 0 : (profile.crowding - 1) * node.slowdown * segment_time(profile, first, last).count();
}

// Of all segments of each node together.
std::string lacking_memory(const Cluster& cluster, const std::vector<Bytes>& needs) {
  std::string why;
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i) {
    const Node& node = cluster.nodes[i];
    if (node.memory_bytes && memory_for(needs[i]) > *node.memory_bytes)
      why += fmt::format("{}{}: needs {}, has {}", why.empty() ? "" : "; ", node.name, format_bytes(memory_for(needs[i])),
                         format_bytes(*node.memory_bytes));
  }
  return why;
}

// The codecs around one stage: what its node does for them, and how many bytes leave.
struct Coding {
  Millis decode{0};
  Millis encode{0};
  Bytes bytes = 0;
  CodecLosses losses;
};

Result<const CodecProfile*> find_codec_profile(const Node& node, const Profile& profile, const std::string& codec) {
  if (const CodecProfile* found = codec_profile(profile, codec)) return found;
  return invalid(fmt::format("the profile of node '{}' has no data for codec '{}': measure it with: tideline profile --codecs {}",
                             node.name, printable(codec), printable(codec)));
}

Result<Coding> coding_of(const Node& node, const Profile& profile, const ProgramStage& stage, const std::string& codec_in,
                         std::size_t cut_in, std::size_t cut_out, Bytes arrived_bytes) {
  Coding coding{.bytes = profile.cuts[cut_out].bytes};
  const bool touches = stage.blocks.has_value() || codec_in != stage.codec;
  if (codec_in != "raw" && touches) {
    TIDELINE_TRY(const CodecProfile* codec, find_codec_profile(node, profile, codec_in));
    coding.decode = node.slowdown * codec->decode[cut_in];
  }
  if (stage.codec != "raw" && touches) {
    TIDELINE_TRY(const CodecProfile* codec, find_codec_profile(node, profile, stage.codec));
    coding.bytes = codec->bytes[cut_out];
    coding.encode = node.slowdown * codec->encode[cut_out];
    coding.losses = losses_of(*codec, cut_out);
  }
  // Passed on as they came.
  if (!touches) coding.bytes = arrived_bytes;
  return coding;
}

// One way of a call.
Bill::Crossing crossing_of(const Link& link, const HopEstimate& hop, bool is_back) {
  return {.link = hop.link,
          .from = static_cast<std::size_t>(is_back ? link.to : link.from),
          .to = static_cast<std::size_t>(is_back ? link.from : link.to),
          .is_back = is_back,
          .is_metered = link.metered,
          .bytes = static_cast<double>(is_back ? hop.result_bytes : hop.bytes),
          .ms = (is_back ? hop.back : hop.forward).count(),
          .wait_ms = ((hop.rtt + hop.overhead) / 2).count()};
}

// The mean over requests that leave early and those that do not.
class MeanBill {
 public:
  // REQUIRES: the result's bill is still empty.
  MeanBill(const CostInput& input, Estimate& result) : input_(input), result_(result), mean_(result.bill) {}

  // Those that leave from the stage. `now`: the bill when its tensors are there; `way`: the hops whose calls are open.
  void leave(const Bill& now, std::size_t node, std::uint32_t first_block, std::uint32_t last_block,
             const std::vector<std::size_t>& way) {
    const Profile& profile = *input_.profiles[node];
    for (std::size_t i = 0; i < profile.gates.size(); ++i) {
      const GateProfile& gate = profile.gates[i];
      if (gate.block() < first_block || gate.block() > last_block) continue;
      Bill early = now;
      early.compute(node, (input_.cluster->nodes[node].slowdown * time_to_leave(profile, first_block, i)).count());
      early.nodes[node].crowding_ms += crowding_ms(input_.cluster->nodes[node], profile, first_block, gate.block());
      for (auto open = way.rbegin(); open != way.rend(); ++open) {
        const Link& link = input_.cluster->links[result_.hops[*open].link];
        HopEstimate home = result_.hops[*open];
        home.result_bytes = gate.answer_bytes;
        home.back = Millis{1e3 * static_cast<double>(home.result_bytes) / link.back_bytes_per_s};
        early.cross(crossing_of(link, home, true));
      }
      mean_.add(early, gate.share);
      left_ += gate.share;
      result_.gates.push_back({.exit = gate.exit,
                               .node = input_.cluster->nodes[node].name,
                               .share = gate.share,
                               .latency = Millis{early.latency_ms()}});
    }
  }

  void finish() {
    if (result_.gates.empty()) return;
    mean_.add(result_.bill, std::max(0.0, 1 - left_));
    result_.to_the_end = std::exchange(result_.bill, std::move(mean_));
  }

 private:
  const CostInput& input_;
  Estimate& result_;
  Bill mean_;
  double left_ = 0;
};

}  // namespace

std::vector<std::string> energy_of(const Cluster& cluster) {
  std::vector<std::string> names;
  for (const Node& node : cluster.nodes)
    if (node.power) names.push_back(node.name);
  return names;
}

MoveCost move_cost(double bytes_per_s, Millis rtt, Millis hop_overhead) {
  return {.ms = ((rtt + hop_overhead) / 2).count(), .ms_per_byte = 1e3 / bytes_per_s};
}

CodecLosses losses_of(const CodecProfile& codec, std::size_t cut) {
  const auto known = find_codec(codec.name);
  if (known && !known->is_lossy()) return {};
  return {.accuracy = codec.top1_agreement.empty() ? 0 : 1 - codec.top1_agreement[cut], .output_error = codec.max_rel_error[cut]};
}

Result<Estimate> estimate(const CostInput& input, const Plan& plan) {
  TIDELINE_CHECK_OK(check_profiles(input));
  // The caller may have passed the profiles of the variant's own file.
  const Profile& given = *input.profiles[0];
  const bool is_its_file = given.variants.empty() && plan.model_sha256 == given.model_sha256;
  if (plan.variant != given.variant && !is_its_file) {
    CostInput there = input;
    for (std::size_t i = 0; i < there.profiles.size(); ++i)
      if ((there.profiles[i] = variant_profile(*input.profiles[i], plan.variant)) == nullptr)
        return Error{ErrorCode::kNotFound,
                     fmt::format("the profile of node '{}' has no data for the variant '{}': measure again with "
                                 "`tideline profile` and the model.yaml that lists it",
                                 input.cluster->nodes[i].name, plan.variant)};
    return estimate(there, plan);
  }
  if (plan.exit && !input.profiles[0]->exit) {
    std::vector<Profile> own;
    for (const Profile* profile : input.profiles) {
      TIDELINE_TRY(Profile at, at_exit(*profile, *plan.exit));
      own.push_back(std::move(at));
    }
    CostInput there = input;
    for (std::size_t i = 0; i < own.size(); ++i) there.profiles[i] = &own[i];
    return estimate(there, plan);
  }
  const Profile& profile = *input.profiles[0];
  TIDELINE_TRY(const Program program, lower(plan, *input.cluster,
                                            ProgramShape{.chain_sha256 = profile.chain_sha256,
                                                         .block_count = static_cast<std::uint32_t>(profile.blocks.size())}));
  return estimate(input, program);
}

Result<Estimate> estimate(const CostInput& input, const Program& program) {
  TIDELINE_CHECK_OK(check_profiles(input));
  const Cluster& cluster = *input.cluster;
  const std::vector<CutProfile>& cuts = input.profiles[0]->cuts;
  Estimate result;
  Bill& bill = result.bill;
  for (std::size_t i = 0; i < cluster.nodes.size(); ++i)
    bill.nodes.push_back({.power = cluster.nodes[i].power, .workers = workers_of(cluster.nodes[i], *input.profiles[i])});
  bill.links.resize(cluster.links.size());
  std::vector<Bytes> needs(cluster.nodes.size(), 0);
  MeanBill mean(input, result);
  std::map<std::uint32_t, std::size_t> open;  // calling stage -> its hop
  std::vector<std::size_t> way;               // the hops of calls that have no answer yet
  std::size_t done_blocks = 0;
  std::string codec_in = "raw";                // of the move before
  Bytes arrived_bytes = cuts[0].bytes;         // by it
  Millis answer_encode{0};                     // at its other end, when it was an answer
  std::map<std::uint32_t, std::size_t> shown;  // calling stage -> its stage estimate
  bool is_wanted = true;                       // what travels, by somebody further on
  for (const ProgramStage& stage : program.stages) {
    const std::size_t node = node_index(cluster, stage.node);
    if (node == cluster.nodes.size()) return invalid(fmt::format("the cluster has no node '{}'", stage.node));
    const std::size_t arrived_cut = done_blocks;
    if (stage.blocks) done_blocks = std::size_t{stage.blocks->second} + 1;
    TIDELINE_TRY(const Coding coding,
                 coding_of(cluster.nodes[node], *input.profiles[node], stage, codec_in, arrived_cut, done_blocks, arrived_bytes));
    bill.code(node, (coding.decode + coding.encode).count());
    // The hop by which the tensors came: of the stage's own call, or of the stage before.
    if (stage.from == ProgramStage::From::kAnswer) {
      HopEstimate& hop = result.hops[open.at(stage.after)];
      const Link& link = cluster.links[hop.link];
      hop.answered = stage.id;
      hop.result_bytes = is_wanted ? arrived_bytes : 0;
      hop.back_codec = codec_in;
      hop.back = Millis{1e3 * static_cast<double>(hop.result_bytes) / link.back_bytes_per_s};
      hop.coding += answer_encode + coding.decode;
      bill.cross(crossing_of(link, hop, true));
      way.pop_back();
    } else if (stage.id > 0) {
      result.hops[open.at(stage.id - 1)].coding += coding.decode;
    }
    if (stage.from == ProgramStage::From::kRequest || stage.blocks) {
      StageEstimate estimated = stage_of(cluster.nodes[node], *input.profiles[node], stage);
      estimated.decode = coding.decode;
      estimated.encode = coding.encode;
      if (stage.blocks && !input.profiles[node]->gates.empty()) {
        Bill now = bill;
        now.code(node, -coding.encode.count());
        mean.leave(now, node, stage.blocks->first, stage.blocks->second, way);
      }
      bill.compute(node, estimated.compute.count());
      if (stage.blocks)
        bill.nodes[node].crowding_ms +=
            crowding_ms(cluster.nodes[node], *input.profiles[node], stage.blocks->first, stage.blocks->second);
      needs[node] += estimated.memory_bytes;
      shown[stage.id] = result.stages.size();
      result.stages.push_back(std::move(estimated));
    } else if (const auto call = shown.find(stage.after); call != shown.end()) {
      result.stages[call->second].decode += coding.decode;
      result.stages[call->second].encode += coding.encode;
    }
    result.lost_accuracy += coding.losses.accuracy;
    result.output_error += coding.losses.output_error;
    codec_in = stage.codec;
    arrived_bytes = coding.bytes;
    if (done_blocks + 1 == cuts.size() && (program.result_to == ResultTo::kNowhere || stage.keeps_answer)) is_wanted = false;
    answer_encode = coding.encode;
    if (stage.then == ProgramStage::Then::kAnswer) continue;
    const Link& link = cluster.links[stage.link];
    HopEstimate hop{.from = stage.node,
                    .to = stage.next_node,
                    .bytes = is_wanted ? coding.bytes : 0,
                    .rtt = link.rtt,
                    .overhead = input.hop_overhead,
                    .at = stage.id,
                    .link = stage.link,
                    .coding = coding.encode,
                    .codec = stage.codec};
    hop.forward = Millis{1e3 * static_cast<double>(hop.bytes) / link.bytes_per_s};
    bill.cross(crossing_of(link, hop, false));
    open[stage.id] = result.hops.size();
    way.push_back(result.hops.size());
    result.hops.push_back(std::move(hop));
  }
  mean.finish();
  result.compute = Millis{bill.compute_ms};
  result.transfer = Millis{bill.transfer_ms};
  result.latency = Millis{bill.latency_ms()};
  result.accuracy = input.profiles[0]->accuracy - result.lost_accuracy;
  result.infeasible = lacking_memory(cluster, needs);
  return result;
}

}  // namespace tideline
