#include "models/compress/graph_edit.h"

#include <algorithm>
#include <cstring>
#include <limits>
#include <unordered_map>

#include <fmt/format.h>

#include "core/base/check.h"
#include "models/model/newest_opset.h"

namespace tideline::compression {
namespace {

// Its inputs, and every name that its subgraphs read. Their inner names do no harm: they shadow no outer one.
void collect_reads(const onnx::NodeProto& node, std::vector<const std::string*>& reads) {
  std::vector<const onnx::NodeProto*> open{&node};
  const auto enter = [&](const onnx::GraphProto& graph) {
    for (const onnx::NodeProto& inner : graph.node()) open.push_back(&inner);
    for (const onnx::ValueInfoProto& output : graph.output()) reads.push_back(&output.name());
  };
  while (!open.empty()) {
    const onnx::NodeProto& next = *open.back();
    open.pop_back();
    for (const std::string& input : next.input())
      if (!input.empty()) reads.push_back(&input);
    for (const onnx::AttributeProto& attribute : next.attribute()) {
      if (attribute.has_g()) enter(attribute.g());
      for (const onnx::GraphProto& graph : attribute.graphs()) enter(graph);
    }
  }
}

template <class Field, class Predicate>
void remove_where(Field& field, const Predicate& is_unwanted) {
  int kept = 0;
  for (int i = 0; i < field.size(); ++i)
    if (!is_unwanted(field.Get(i))) field.SwapElements(kept++, i);
  field.DeleteSubrange(kept, field.size() - kept);
}

// Depth-first over the producers of what nodes read, without recursion: graphs can be deep.
class NodeOrder {
 public:
  explicit NodeOrder(const onnx::GraphProto& graph) : sources_(graph.node_size()) {
    for (int i = 0; i < graph.node_size(); ++i)
      for (const std::string& output : graph.node(i).output()) producers_[output] = i;
    for (int i = 0; i < graph.node_size(); ++i) {
      std::vector<const std::string*> reads;
      collect_reads(graph.node(i), reads);
      for (const std::string* name : reads)
        if (const auto found = producers_.find(*name); found != producers_.end()) sources_[i].push_back(found->second);
    }
  }
  std::vector<int> producers_of_outputs(const onnx::GraphProto& graph) const {
    std::vector<int> roots;
    for (const onnx::ValueInfoProto& output : graph.output())
      if (const auto found = producers_.find(output.name()); found != producers_.end()) roots.push_back(found->second);
    return roots;
  }
  // The roots and all they need, each behind its sources.
  Result<std::vector<int>> from(const std::vector<int>& roots) const {
    enum class State : std::uint8_t { kNew, kOpen, kDone };
    std::vector<State> states(sources_.size(), State::kNew);
    std::vector<int> order;
    std::vector<std::pair<int, std::size_t>> path;
    for (const int root : roots) {
      if (states[root] != State::kNew) continue;
      states[root] = State::kOpen;
      path.emplace_back(root, 0);
      while (!path.empty()) {
        auto& [node, next] = path.back();
        if (next == sources_[node].size()) {
          states[node] = State::kDone;
          order.push_back(node);
          path.pop_back();
          continue;
        }
        const int source = sources_[node][next++];
        if (states[source] == State::kOpen) return Error{ErrorCode::kInternal, "the edited graph has a cycle"};
        if (states[source] == State::kDone) continue;
        states[source] = State::kOpen;
        path.emplace_back(source, 0);
      }
    }
    return order;
  }

 private:
  std::unordered_map<std::string, int> producers_;
  std::vector<std::vector<int>> sources_;
};

}  // namespace

std::int64_t opset_of(const onnx::ModelProto& model) {
  for (const onnx::OperatorSetIdProto& set : model.opset_import())
    if (set.domain().empty() || set.domain() == "ai.onnx") return set.version();
  return 0;
}

Result<onnx::ModelProto> parse_onnx(std::string_view bytes) {
  onnx::ModelProto model;
  if (bytes.size() > static_cast<std::size_t>(std::numeric_limits<int>::max()) ||
      !model.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())))
    return Error{ErrorCode::kCorrupt, "the bytes are not an ONNX model"};
  return model;
}

const onnx::TensorProto* find_initializer(const onnx::GraphProto& graph, std::string_view name) {
  for (const onnx::TensorProto& tensor : graph.initializer())
    if (tensor.name() == name) return &tensor;
  return nullptr;
}

std::vector<float> floats_of(const onnx::TensorProto& tensor) {
  TIDELINE_CHECK(tensor.data_type() == onnx::TensorProto::FLOAT);
  if (tensor.raw_data().empty()) return {tensor.float_data().begin(), tensor.float_data().end()};
  std::vector<float> values(tensor.raw_data().size() / sizeof(float));
  std::memcpy(values.data(), tensor.raw_data().data(), values.size() * sizeof(float));
  return values;
}

Dims dims_of(const onnx::TensorProto& tensor) { return {tensor.dims().begin(), tensor.dims().end()}; }

void set_initializer(onnx::GraphProto& graph, const std::string& name, onnx::TensorProto::DataType type, const Dims& dims,
                     std::span<const std::byte> bytes) {
  onnx::TensorProto made;
  made.set_name(name);
  made.set_data_type(type);
  for (const std::int64_t dim : dims) made.add_dims(dim);
  made.set_raw_data(bytes.data(), bytes.size());
  auto& all = *graph.mutable_initializer();
  const auto found = std::ranges::find_if(all, [&](const onnx::TensorProto& tensor) { return tensor.name() == name; });
  (found == all.end() ? *graph.add_initializer() : *found) = std::move(made);
}

void set_floats(onnx::GraphProto& graph, const std::string& name, const Dims& dims, std::span<const float> values) {
  set_initializer(graph, name, onnx::TensorProto::FLOAT, dims, std::as_bytes(values));
}

void set_integers(onnx::GraphProto& graph, const std::string& name, const Dims& dims, std::span<const std::int64_t> values) {
  set_initializer(graph, name, onnx::TensorProto::INT64, dims, std::as_bytes(values));
}

std::map<std::string, std::size_t, std::less<>> count_uses(const onnx::GraphProto& graph) {
  std::vector<const std::string*> reads;
  for (const onnx::NodeProto& node : graph.node()) collect_reads(node, reads);
  std::map<std::string, std::size_t, std::less<>> uses;
  for (const std::string* name : reads) ++uses[*name];
  for (const onnx::ValueInfoProto& output : graph.output()) ++uses[output.name()];
  return uses;
}

Names::Names(const onnx::GraphProto& graph) {
  for (const auto& [name, count] : count_uses(graph)) taken_.insert(name);
  for (const onnx::ValueInfoProto& input : graph.input()) taken_.insert(input.name());
  for (const onnx::TensorProto& tensor : graph.initializer()) taken_.insert(tensor.name());
  for (const onnx::NodeProto& node : graph.node()) {
    taken_.insert(node.name());
    taken_.insert(node.output().begin(), node.output().end());
  }
}

std::string Names::fresh(const std::string& wanted) {
  std::string name = wanted;
  for (int number = 2; !taken_.insert(name).second; ++number) name = fmt::format("{}_{}", wanted, number);
  return name;
}

Result<std::string> finish(onnx::ModelProto& model) {
  onnx::GraphProto& graph = *model.mutable_graph();
  const NodeOrder sorter(graph);
  TIDELINE_TRY(std::vector<int> live, sorter.from(sorter.producers_of_outputs(graph)));
  std::ranges::sort(live);
  TIDELINE_TRY(const std::vector<int> order, sorter.from(live));
  google::protobuf::RepeatedPtrField<onnx::NodeProto> nodes;
  for (const int node : order) nodes.Add()->Swap(graph.mutable_node(node));
  graph.mutable_node()->Swap(&nodes);

  std::unordered_set<std::string> made, removed;
  for (const onnx::NodeProto& node : graph.node()) made.insert(node.output().begin(), node.output().end());
  const auto uses = count_uses(graph);
  remove_where(*graph.mutable_initializer(), [&](const onnx::TensorProto& tensor) {
    if (uses.contains(tensor.name()) && !made.contains(tensor.name())) return false;
    removed.insert(tensor.name());
    return true;
  });
  remove_where(*graph.mutable_input(), [&](const onnx::ValueInfoProto& input) { return removed.contains(input.name()); });
  graph.clear_value_info();
  // The edit may have quantised the model.
  lower_newest_opset(model);
  if (model.ByteSizeLong() > static_cast<std::size_t>(std::numeric_limits<int>::max()))
    return Error{ErrorCode::kUnsupported, "the model is larger than 2 GB, the limit of one ONNX file"};
  return model.SerializeAsString();
}

}  // namespace tideline::compression
