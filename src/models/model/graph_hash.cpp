#include "models/model/graph_hash.h"

#include <algorithm>
#include <set>
#include <string>
#include <unordered_map>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "models/model/model_impl.h"

namespace tideline {
namespace {

void hash_field(Sha256Stream& hash, std::string_view text) { hash.update(fmt::format("{}:{}", text.size(), text)); }

bool computes_data(const Op& op, const std::vector<bool>& is_data) {
  return !op.outputs.empty() && is_data[index(op.outputs.front())];
}

std::set<std::string> hashed_attributes(const onnx::NodeProto& node) {
  std::set<std::string> texts;
  // Trees and linear models have their weights in attributes.
  if (node.domain() == "ai.onnx.ml") return texts;
  for (const onnx::AttributeProto& each : node.attribute())
    texts.insert(fmt::format("{} {} {} {}", each.name(), each.i(), fmt::join(each.ints(), ","), each.s()));
  return texts;
}

}  // namespace

std::vector<bool> data_tensors(const Graph& graph) {
  std::vector<bool> is_data(graph.tensors.size());
  for (const TensorId id : graph.inputs) is_data[index(id)] = true;
  for (const Op& op : graph.ops) {
    if (op.domain.empty() && (op.type == "Shape" || op.type == "Size")) continue;
    if (std::ranges::any_of(op.inputs, [&](TensorId id) -> bool { return is_data[index(id)]; }))
      for (const TensorId id : op.outputs) is_data[index(id)] = true;
  }
  return is_data;
}

Sha256 graph_sha256(const Model& model) {
  const Graph& graph = model.graph();
  const std::vector<bool> is_data = data_tensors(graph);
  Sha256Stream hash;
  std::unordered_map<TensorId, std::size_t> numbers;
  const auto add_tensors = [&](const std::vector<TensorId>& ids) {
    std::vector<std::size_t> listed;
    for (const TensorId id : ids)
      if (is_data[index(id)]) listed.push_back(numbers.emplace(id, numbers.size()).first->second);
    hash_field(hash, fmt::format("{}", fmt::join(listed, ",")));
  };
  hash_field(hash, "tideline graph 1");
  for (const onnx::ValueInfoProto& input : model.impl().declared_inputs) hash_field(hash, describe(spec_of(input)));
  add_tensors(graph.inputs);
  for (std::size_t i = 0; i < graph.ops.size(); ++i) {
    const Op& op = graph.ops[i];
    if (!computes_data(op, is_data)) continue;
    hash_field(hash, op.domain + " " + op.type);
    for (const std::string& text : hashed_attributes(model.impl().proto.graph().node(static_cast<int>(i))))
      hash_field(hash, text);
    add_tensors(op.inputs);
    add_tensors(op.outputs);
  }
  // Exporters merge vectors with equal values, such as biases of zero, so their number depends on the training.
  std::multiset<std::string> matrices;
  for (const GraphTensor& tensor : graph.tensors)
    if (tensor.weight_elements > 0 && std::ranges::count_if(tensor.spec.shape, [](std::int64_t dim) { return dim > 1; }) > 1)
      matrices.insert(describe(tensor.spec));
  for (const std::string& matrix : matrices) hash_field(hash, matrix);
  return hash.finish();
}

Sha256 blocks_sha256(const Graph& graph, const Chain& chain, ChainSteps steps) {
  const std::vector<bool> is_data = data_tensors(graph);
  std::unordered_map<std::string_view, std::size_t> numbers;
  for (const Op& op : graph.ops)
    if (computes_data(op, is_data)) numbers.emplace(op.name, numbers.size());
  Sha256Stream hash;
  hash_field(hash, "tideline blocks 1");
  for (const Block& block : chain.blocks) {
    if (block.is_step()) continue;
    const auto number = numbers.find(block.name);
    hash_field(hash, number == numbers.end() ? "sizes" : std::to_string(number->second));
  }
  if (chain.noise) hash_field(hash, write_noise_section(*chain.noise));
  if (steps == ChainSteps::kIgnored) return hash.finish();
  if (chain.input) hash_field(hash, write_input_section(*chain.input));
  if (chain.signal) hash_field(hash, write_signal_steps(*chain.signal));
  if (!chain.output_steps.empty()) hash_field(hash, write_output_steps(with_nominal_counts(chain.output_steps)));
  return hash.finish();
}

bool is_known_chain(const Graph& graph, const Chain& chain, const std::vector<Sha256>& hashes) {
  const auto has = [&](const Sha256& hash) { return std::ranges::count(hashes, hash) > 0; };
  return has(chain.sha256) || has(chain.structure_sha256) || has(blocks_sha256(graph, chain)) ||
         has(blocks_sha256(graph, chain, ChainSteps::kIgnored));
}

}  // namespace tideline
