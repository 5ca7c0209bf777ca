// What planning a branching model as a chain of blocks loses against placing each of its ops: the best plan that cuts between
// blocks over that of --planner min-cut, for two nodes, a range of bandwidths and of speeds. Times are those of a roofline:
// operations and bytes over what a node does of each in a second.
//   branch_bench resnet50.onnx det.onnx x=1,3,640,640 ...      sizes that a model leaves open stand behind it
// Prints a Markdown table.
#include <algorithm>
#include <vector>

#include <fmt/format.h>

#include "models/load/load.h"
#include "planning/choose/op_cuts.h"

namespace tideline::bench {
namespace {

constexpr double kDeviceFlopsPerMs = 5e6;
constexpr double kDeviceBytesPerMs = 4e6;

// Over the device's.
struct Speed {
  double compute = 1;
  double memory = 1;
};

Millis roofline(const Graph& graph, OpId id, const Speed& speed) {
  const Op& op = graph.op(id);
  auto moved = static_cast<double>(op.parameter_bytes);
  for (const std::vector<TensorId>* tensors : {&op.inputs, &op.outputs})
    for (const TensorId tensor : *tensors)
      if (!graph.tensor(tensor).is_constant) moved += static_cast<double>(graph.tensor(tensor).bytes);
  return Millis(static_cast<double>(op.flops) / kDeviceFlopsPerMs / speed.compute + moved / kDeviceBytesPerMs / speed.memory);
}

Profile profile_of(const Graph& graph, const Chain& chain, const Speed& speed) {
  Profile profile{.model_sha256 = chain.model_sha256, .chain_sha256 = chain.sha256};
  for (const Cut& cut : chain.cuts) profile.cuts.push_back({.bytes = cut.bytes});
  for (const Block& block : chain.blocks) {
    BlockProfile own{.name = block.name};
    for (const OpId id : block.ops) own.time += roofline(graph, id, speed);
    if (block.ops.size() > 1)
      for (const OpId id : block.ops) own.op_shares.push_back(roofline(graph, id, speed) / own.time);
    profile.blocks.push_back(std::move(own));
  }
  return profile;
}

struct Site {
  Cluster cluster;
  PlanInputs inputs;
  PlanRequest request() const { return {.cost = inputs.cost(cluster), .walks = Walks::kUpOnly}; }
};

Site site_of(const Graph& graph, const Chain& chain, const Speed& server, double bytes_per_s) {
  Site site;
  site.cluster.nodes = {{.name = "device"}, {.name = "server"}};
  site.cluster.links = {
      {.from = NodeId{0}, .to = NodeId{1}, .bytes_per_s = bytes_per_s, .back_bytes_per_s = bytes_per_s, .rtt = Millis{2}}};
  for (const Speed& speed : {Speed(), server}) {
    site.inputs.profiles.push_back(std::make_unique<Profile>(profile_of(graph, chain, speed)));
    site.inputs.by_node.push_back(site.inputs.profiles.back().get());
  }
  return site;
}

// What the best plan between blocks takes over the best of all ops.
Result<double> loss(const Graph& graph, const Chain& chain, const Speed& server, double bytes_per_s, double best) {
  const Site site = site_of(graph, chain, server, bytes_per_s);
  TIDELINE_TRY(const PlanResult blocks, run_planner(site.request(), "auto"));
  return blocks.values.latency_ms / best - 1;
}

struct Losses {
  int cases = 0;
  int equal = 0;
  double sum = 0;
  double largest = 0;
  double largest_wide = 0;
};

Result<Losses> losses_of(LoadedModel& loaded) {
  const Graph& graph = loaded.model.graph();
  TIDELINE_TRY(Chain wide, make_chain(graph, loaded.model.sha256(), {.cut_width = 4}));
  Chain chain = loaded.chain;
  const Bytes tensors = chain.cuts[0].bytes;
  Losses losses;
  for (const Speed server : {Speed{3, 3}, Speed{10, 4}, Speed{10, 10}, Speed{50, 10}, Speed{4, 10}})
    for (const Bytes input : {tensors, Bytes{100'000}})
      for (double bytes_per_s = 1e5; bytes_per_s < 3e8; bytes_per_s *= 1.5) {
        chain.cuts[0].bytes = wide.cuts[0].bytes = input;
        loaded.chain = chain;
        Site site = site_of(graph, chain, server, bytes_per_s);
        TIDELINE_TRY(const PlanResult ops, plan_by_ops(site.request(), loaded, site.inputs));
        TIDELINE_TRY(const double of_blocks, loss(graph, chain, server, bytes_per_s, ops.values.latency_ms));
        TIDELINE_TRY(const double of_wide, loss(graph, wide, server, bytes_per_s, ops.values.latency_ms));
        ++losses.cases;
        losses.equal += of_blocks < 1e-9;
        losses.sum += of_blocks;
        losses.largest = std::max(losses.largest, of_blocks);
        losses.largest_wide = std::max(losses.largest_wide, of_wide);
      }
  loaded.chain = std::move(chain);
  return losses;
}

int run(const std::vector<std::string>& words) {
  std::vector<ModelArguments> models;
  for (const std::string& word : words)
    if (word.find('=') == std::string::npos)
      models.push_back({.model = word});
    else if (!models.empty())
      models.back().shapes.push_back(word);
  fmt::print("| model | ops | blocks | cases | no loss | mean loss | largest loss | largest with cuts of 4 tensors |\n");
  fmt::print("|---|---|---|---|---|---|---|---|\n");
  for (const ModelArguments& model : models) {
    auto loaded = load_model(model, {});
    const auto losses = loaded ? losses_of(*loaded) : Result<Losses>(loaded.error());
    if (!losses) {
      fmt::print(stderr, "{}\n", losses.error().message);
      return 1;
    }
    fmt::print("| {} | {} | {} | {} | {} | {:.3f} % | {:.2f} % | {:.2f} % |\n", loaded->model.graph().name,
               loaded->model.graph().ops.size(), loaded->chain.blocks.size(), losses->cases, losses->equal,
               100 * losses->sum / losses->cases, 100 * losses->largest, 100 * losses->largest_wide);
  }
  return 0;
}

}  // namespace
}  // namespace tideline::bench

int main(int argc, char** argv) { return tideline::bench::run({argv + 1, argv + argc}); }
