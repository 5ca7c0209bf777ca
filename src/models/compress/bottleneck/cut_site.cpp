#include "models/compress/bottleneck/cut_site.h"

#include <algorithm>
#include <array>
#include <unordered_set>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "models/model/chain.h"

namespace tideline::compression {
namespace {

// Each site that is tried costs a pass over the samples.
constexpr std::size_t kSmallestSitesTried = 2;
constexpr std::size_t kSitesListed = 8;
// Exports of detectors often carry the image's size to their post-processing. load_model() chooses cuts of up to this width.
constexpr std::uint32_t kSiteWidthMax = 4;
constexpr Bytes kSideBytesMax = 256;

Bytes bytes_of_spec(const TensorSpec& spec) {
  const auto bytes = byte_size(spec.dtype, spec.shape);
  return bytes ? *bytes : 0;
}

// REQUIRES: a cut with a tensor.
const TensorSpec& largest_tensor(const Cut& cut) { return *std::ranges::max_element(cut.tensors, {}, bytes_of_spec); }

bool has_weights(const onnx::NodeProto& node) {
  constexpr std::array<std::string_view, 4> kTypes{"Conv", "ConvTranspose", "Gemm", "MatMul"};
  return std::ranges::find(kTypes, node.op_type()) != kTypes.end() && node.output_size() > 0;
}

const onnx::NodeProto* node_that_makes(const onnx::GraphProto& graph, const std::string& tensor) {
  for (const onnx::NodeProto& node : graph.node())
    if (std::ranges::find(node.output(), tensor) != node.output().end()) return &node;
  return nullptr;
}

// Before the first layer a tensor is still an image, in any layout. REQUIRES: nodes in topological order.
bool follows_layer(const onnx::GraphProto& graph, const std::string& tensor) {
  std::unordered_set<std::string> behind;
  for (const onnx::NodeProto& node : graph.node())
    if (has_weights(node) || std::ranges::any_of(node.input(), [&](const std::string& name) { return behind.contains(name); }))
      behind.insert(node.output().begin(), node.output().end());
  return behind.contains(tensor);
}

// Empty where a bottleneck fits.
std::string obstacle_at(const onnx::GraphProto& graph, const Cut& cut) {
  if (cut.tensors.empty() || (cut.tensors.size() > 1 && cut.bytes > bytes_of_spec(largest_tensor(cut)) + kSideBytesMax))
    return fmt::format("{} tensors cross it", cut.tensors.size());
  const TensorSpec& spec = largest_tensor(cut);
  if (!follows_layer(graph, spec.name)) return "no layer comes before it";
  if (spec.dtype != DType::kFloat32 || spec.shape.size() != 4 || spec.shape[0] != 1 || std::ranges::min(spec.shape) < 1)
    return fmt::format("it carries {}, not a float32 feature map [1,channels,height,width]", describe(spec));
  if (std::ranges::any_of(graph.output(), [&](const onnx::ValueInfoProto& output) { return output.name() == spec.name; }))
    return "it carries an output of the model";
  if (final_layer_outputs(graph, spec.name).empty()) return "no layer with weights comes after it";
  return {};
}

CutSite site_at(const Chain& chain, std::size_t cut) {
  const TensorSpec& spec = largest_tensor(chain.cuts[cut]);
  CutSite site{spec.name, spec.shape};
  for (std::size_t block = 0; block < chain.blocks.size(); ++block) {
    if (chain.blocks[block].is_step()) continue;
    site.flops += static_cast<double>(chain.blocks[block].flops);
    if (block < cut) site.flops_before = site.flops;
  }
  return site;
}

Result<std::vector<CutSite>> named_site(const onnx::GraphProto& graph, const Chain& chain, const std::string& wanted) {
  std::vector<std::string> possible;
  for (std::size_t cut = 0; cut < chain.cuts.size(); ++cut) {
    const std::vector<TensorSpec>& tensors = chain.cuts[cut].tensors;
    const std::string obstacle = obstacle_at(graph, chain.cuts[cut]);
    if ((cut > 0 && chain.blocks[cut - 1].name == wanted) ||
        (!tensors.empty() && largest_tensor(chain.cuts[cut]).name == wanted)) {
      if (obstacle.empty()) return std::vector{site_at(chain, cut)};
      return Error{ErrorCode::kUnsupported, fmt::format("cut '{}' cannot be used: {}", printable(wanted), obstacle)};
    }
    if (obstacle.empty() && possible.size() < kSitesListed) possible.push_back(printable(largest_tensor(chain.cuts[cut]).name));
  }
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("the model has no cut '{}': expected a cut's tensor or the block before it, as "
                           "`tideline inspect` lists them{}{}",
                           printable(wanted), possible.empty() ? "" : "; for example ", fmt::join(possible, ", "))};
}

// A rectifier turns the zero-mean error of quantisation into a bias when it comes first. Behind the decoder it removes the error
// of all negative values instead.
bool rectifies_other_site(const onnx::GraphProto& graph, const CutSite& site, const std::vector<CutSite>& all) {
  constexpr std::array<std::string_view, 5> kTypes{"Relu", "Clip", "LeakyRelu", "PRelu", "HardSwish"};
  const onnx::NodeProto& node = *node_that_makes(graph, site.tensor);
  return std::ranges::find(kTypes, node.op_type()) != kTypes.end() &&
         std::ranges::find(all, node.input(0), &CutSite::tensor) != all.end();
}

Result<std::vector<CutSite>> promising_sites(const onnx::GraphProto& graph, const Chain& chain) {
  std::vector<CutSite> early;
  std::string hint = "no cut carries a single float32 feature map [1,channels,height,width] between two layers";
  for (std::size_t cut = 0; cut < chain.cuts.size(); ++cut) {
    if (!obstacle_at(graph, chain.cuts[cut]).empty()) continue;
    CutSite site = site_at(chain, cut);
    if (2 * site.flops_before >= site.flops) {
      hint = fmt::format(
          "the first cut with a single feature map has {:.0f} % of the work before it; --set bottleneck.cut={} uses it",
          100 * site.flops_before / std::max(site.flops, 1.0), printable(site.tensor));
      break;
    }
    if (early.empty() || early.back().tensor != site.tensor) early.push_back(std::move(site));
  }
  if (early.empty()) return Error{ErrorCode::kUnsupported, hint};

  std::vector<CutSite> sites;
  std::copy_if(early.rbegin(), early.rend(), std::back_inserter(sites),
               [&](const CutSite& site) { return !rectifies_other_site(graph, site, early); });
  // The latest, whose features are the most abstract, and the smallest; of equal ones the later.
  const CutSite latest = sites.front();
  std::ranges::stable_sort(sites, {}, [](const CutSite& site) { return site.shape[1] * site.shape[2] * site.shape[3]; });
  sites.resize(std::min(sites.size(), kSmallestSitesTried));
  if (std::ranges::find(sites, latest.tensor, &CutSite::tensor) == sites.end()) sites.push_back(latest);
  return sites;
}

}  // namespace

Result<std::vector<CutSite>> find_sites(const onnx::GraphProto& graph, const LoadedModel& loaded,
                                        const std::optional<std::string>& wanted) {
  ChainOptions options{.cut_width = kSiteWidthMax, .input = loaded.chain.input, .output_steps = loaded.chain.output_steps};
  for (const LoadedExit& exit : loaded.exits) options.exits.push_back(exit.chain.exit->output);
  for (const LoadedGate& gate : loaded.exit_gates)
    if (std::ranges::count(options.exits, gate.chain.exit->output) == 0) options.exits.push_back(gate.chain.exit->output);
  TIDELINE_TRY(const Chain chain, make_chain(loaded.model.graph(), loaded.chain.model_sha256, options));
  return wanted ? named_site(graph, chain, *wanted) : promising_sites(graph, chain);
}

std::vector<std::string> final_layer_outputs(const onnx::GraphProto& graph, const std::string& tensor) {
  const auto any_in = [](const auto& names, const std::unordered_set<std::string>& set) {
    return std::ranges::any_of(names, [&](const std::string& name) { return !name.empty() && set.contains(name); });
  };
  std::unordered_set<std::string> dependent{tensor}, before_layer;
  for (const onnx::NodeProto& node : graph.node())
    if (any_in(node.input(), dependent)) dependent.insert(node.output().begin(), node.output().end());
  std::vector<std::string> outputs;
  for (int i = graph.node_size(); i-- > 0;) {
    const onnx::NodeProto& node = graph.node(i);
    const bool feeds_layer = any_in(node.output(), before_layer);
    if (feeds_layer || has_weights(node)) before_layer.insert(node.input().begin(), node.input().end());
    if (!feeds_layer && has_weights(node) && any_in(node.input(), dependent)) outputs.push_back(node.output(0));
  }
  return outputs;
}

onnx::ModelProto model_behind(const onnx::ModelProto& model, const CutSite& site) {
  onnx::ModelProto behind = model;
  onnx::GraphProto& graph = *behind.mutable_graph();
  const std::string unused = Names(graph).fresh("unused");
  for (onnx::NodeProto& node : *graph.mutable_node()) std::ranges::replace(*node.mutable_output(), site.tensor, unused);
  graph.clear_input();
  graph.clear_output();
  onnx::ValueInfoProto& input = *graph.add_input();
  input.set_name(site.tensor);
  onnx::TypeProto::Tensor& type = *input.mutable_type()->mutable_tensor_type();
  type.set_elem_type(onnx::TensorProto::FLOAT);
  for (const std::int64_t dimension : site.shape) type.mutable_shape()->add_dim()->set_dim_value(dimension);
  return behind;
}

}  // namespace tideline::compression
