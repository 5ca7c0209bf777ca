#include "models/model/model.h"

#include <algorithm>
#include <filesystem>
#include <unordered_set>
#include <utility>

#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/linked_file.h"
#include "core/tensor/strings.h"
#include "models/model/find_label.h"
#include "models/model/fix_inputs.h"
#include "models/model/flops.h"
#include "models/model/fold_shapes.h"
#include "models/model/model_impl.h"
#include "models/model/noise_op.h"
#include "models/model/onnx_file.h"
#include "models/model/op_pieces.h"
#include "models/model/streamed.h"
#include "models/model/weights.h"

namespace tideline {
namespace {

Status build(Model::Impl& impl) {
  TIDELINE_TRY(impl.built, build_graph(impl.proto));
  TIDELINE_TRY(impl.built.graph.noise, read_noise_op(impl.proto));
  // Exporters call every graph "main_graph"; people know the file.
  impl.built.graph.name = impl.name.ends_with(".onnx") ? impl.name.substr(0, impl.name.size() - 5) : impl.name;
  for (const onnx::ValueInfoProto& input : impl.default_inputs)
    impl.built.graph.default_inputs.push_back(impl.built.tensor_by_name.at(input.name()));
  return {};
}

Status keep_outputs(onnx::GraphProto& graph, const ModelOptions& options) {
  if (options.outputs.empty() && options.exits.empty() && options.state_outputs.empty()) return {};
  google::protobuf::RepeatedPtrField<onnx::ValueInfoProto> all;
  all.Swap(graph.mutable_output());
  const auto is_exit = [&](const std::string& name) {
    return std::find(options.exits.begin(), options.exits.end(), name) != options.exits.end();
  };
  const auto is_state = [&](const std::string& name) { return std::ranges::count(options.state_outputs, name) > 0; };
  const auto keep = [&](const std::string& name, std::string_view what) -> Status {
    const auto found =
        std::find_if(all.begin(), all.end(), [&](const onnx::ValueInfoProto& output) { return output.name() == name; });
    if (found == all.end()) {
      std::vector<std::string_view> names;
      for (const onnx::ValueInfoProto& output : all) names.push_back(output.name());
      return Error{ErrorCode::kInvalidArgument, fmt::format("{} '{}', but the outputs are: {}", what, printable(name),
                                                            printable(fmt::format("{}", fmt::join(names, ", ")), 400))};
    }
    *graph.add_output() = *found;
    return {};
  };
  for (const std::string& name : options.outputs) {
    if (is_exit(name))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the output section reads '{}', which is an exit: name the whole model's output in output.tensor",
                               printable(name))};
    if (is_state(name))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the output section reads '{}', which is state: name another output", printable(name))};
    TIDELINE_CHECK_OK(keep(name, "the output section reads"));
  }
  if (options.outputs.empty())
    for (const onnx::ValueInfoProto& output : all)
      if (!is_exit(output.name()) && !is_state(output.name())) *graph.add_output() = output;
  if (graph.output().empty() && !options.state_outputs.empty())
    return Error{ErrorCode::kInvalidArgument,
                 "every output is state, so no result is left: export the model with one more output"};
  if (graph.output().empty())
    return Error{ErrorCode::kInvalidArgument, "every output is an exit: remove the final output from exits"};
  for (const std::string& name : options.exits) TIDELINE_CHECK_OK(keep(name, "an exit is"));
  for (const std::string& name : options.state_outputs) TIDELINE_CHECK_OK(keep(name, "`state` names the output"));
  return {};
}

// scikit-learn's exporter ends classifiers with an op that makes a list of maps of their probabilities, which no node carries.
// The output of that op keeps its name and becomes the tensor that the op reads.
void read_before_zip_maps(onnx::GraphProto& graph) {
  for (onnx::NodeProto& node : *graph.mutable_node()) {
    if (node.op_type() != "ZipMap" || node.domain() != "ai.onnx.ml" || node.input_size() != 1 || node.output_size() != 1)
      continue;
    const auto output = std::find_if(graph.mutable_output()->begin(), graph.mutable_output()->end(),
                                     [&](const onnx::ValueInfoProto& each) { return each.name() == node.output(0); });
    if (output == graph.mutable_output()->end()) continue;
    node.set_op_type("Identity");
    node.clear_domain();
    node.clear_attribute();
    output->clear_type();
    output->mutable_type()->mutable_tensor_type()->set_elem_type(onnx::TensorProto::FLOAT);
    for (onnx::ValueInfoProto& inferred : *graph.mutable_value_info())
      if (inferred.name() == output->name()) inferred = *output;
  }
}

Status parse_into(Model::Impl& impl, const DataFolders& folders, const ModelOptions& options) {
  TIDELINE_TRY(impl.proto, open_onnx(impl.stored, folders, true));
  if (impl.stored.size() < kMappedBytesMin) {
    TIDELINE_TRY(impl.sha256, std::exchange(impl.stored, {}).hash());
  }
  TIDELINE_CHECK_OK(check_and_normalise(impl.proto, impl.default_inputs));
  impl.label = find_own_label(impl.proto.graph());
  impl.classes = impl.label && !impl.label->is_index ? impl.label->classes : listed_classes(impl.proto.graph());
  read_before_zip_maps(*impl.proto.mutable_graph());
  impl.declared_inputs = impl.proto.graph().input();
  TIDELINE_CHECK_OK(fix_inputs(*impl.proto.mutable_graph(), options));
  TIDELINE_CHECK_OK(keep_outputs(*impl.proto.mutable_graph(), options));
  TIDELINE_CHECK_OK(build(impl));
  if (!options.noise) return {};
  TIDELINE_CHECK_OK(insert_noise_op(impl.proto, impl.built.graph, *options.noise));
  return build(impl);
}

bool agrees(std::int64_t declared, std::int64_t measured) { return declared == kUnknownDim || declared == measured; }

}  // namespace

Model::Model(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Model::~Model() = default;
Model::Model(Model&&) noexcept = default;
Model& Model::operator=(Model&&) noexcept = default;

const std::string& Model::name() const { return impl_->name; }
const Sha256& Model::sha256() const {
  std::call_once(impl_->hashed, [this] {
    if (impl_->stored.size() == 0) return;
    // The hash of a file that has changed stays zero. Reading its weights reports the error.
    if (const auto hash = impl_->stored.hash()) impl_->sha256 = *hash;
  });
  return impl_->sha256;
}
const Graph& Model::graph() const { return impl_->built.graph; }

namespace {

Result<std::unique_ptr<Model::Impl>> make_impl(const ByteSource& bytes, std::string_view name, const DataFolders& folders,
                                               const ModelOptions& options) {
  auto impl = std::make_unique<Model::Impl>();
  impl->name = printable(name, 255);
  impl->stored = bytes;
  if (const Status status = parse_into(*impl, folders, options); !status)
    return with_context(status.error(), fmt::format("'{}'", impl->name));
  return impl;
}

}  // namespace

Result<Model> Model::parse(std::string_view bytes, std::string_view name, const std::string& folder,
                           const ModelOptions& options) {
  ByteSource own;
  own.append_bytes(std::string(bytes));
  TIDELINE_TRY(auto impl, make_impl(own, name, {.folder = folder, .behind_link = std::nullopt}, options));
  return Model(std::move(impl));
}

Result<Model> Model::load(const std::string& path, const ModelOptions& options) {
  const std::filesystem::path file(path);
  TIDELINE_TRY(const ByteSource bytes, ByteSource::open(path, limits::kModelFileBytesMax));
  const std::string folder = file.parent_path().string();
  TIDELINE_TRY(auto impl, make_impl(bytes, file.filename().string(),
                                    {.folder = folder.empty() ? "." : folder, .behind_link = folder_behind_link(path)}, options));
  impl->hub_origin = read_hub_origin(path);
  return Model(std::move(impl));
}

namespace {

Status apply_shapes(Model::Impl& impl, const std::vector<Model::KnownShape>& shapes) {
  Graph& graph = impl.built.graph;
  for (const Model::KnownShape& shape : shapes) {
    const auto found = impl.built.tensor_by_name.find(shape.tensor);
    if (found == impl.built.tensor_by_name.end())
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("'{}' has no tensor '{}' to give a shape", impl.name, printable(shape.tensor))};
    GraphTensor& tensor = graph.tensors[static_cast<std::size_t>(found->second)];
    Bytes bytes = 0;
    if (element_bytes(shape.dtype) > 0) {
      TIDELINE_TRY(bytes, byte_size(shape.dtype, shape.measured));
    } else if (shape.dtype == DType::kString) {
      // Each request has its own lengths; plans count a word or a label.
      constexpr Bytes kPlannedStringBytes = 32;
      TIDELINE_TRY(const std::size_t count, string_count(shape.measured));
      bytes = count * kPlannedStringBytes;
    }
    tensor.spec.dtype = shape.dtype;
    tensor.spec.shape = shape.declared;
    // What was declared but is not so is not known.
    if (shape.declared.size() != shape.measured.size()) tensor.spec.shape = {kUnknownRank};
    for (std::size_t i = 0; has_rank(tensor.spec.shape) && i < shape.measured.size(); ++i)
      if (!agrees(tensor.spec.shape[i], shape.measured[i])) tensor.spec.shape[i] = kUnknownDim;
    tensor.measured_shape = shape.measured;
    tensor.is_measured = true;
    tensor.bytes = bytes;
  }
  return {};
}

}  // namespace

Status Model::set_shapes(const std::vector<KnownShape>& measured) {
  std::unordered_set<std::string> expanded;
  for (const TensorId id : expanded_weights(graph())) expanded.insert(graph().tensor(id).spec.name);
  std::vector<KnownShape> shapes, weights;
  for (const KnownShape& shape : measured) (expanded.contains(shape.tensor) ? weights : shapes).push_back(shape);
  TIDELINE_CHECK_OK(apply_shapes(*impl_, shapes));
  FoldedShapes folded = fold_shapes(impl_->proto, impl_->built);
  // What a tensor's makers tell is declared, as far as the engine has not seen it.
  std::vector<KnownShape> known = shapes;
  for (KnownShape& shape : known) {
    const auto id = static_cast<std::size_t>(impl_->built.tensor_by_name.at(shape.tensor));
    if (folded.settled[id] != 0)
      shape.declared = shape.measured;
    else if (folded.ranked[id] != 0 && (!has_rank(shape.declared) || shape.declared.size() != shape.measured.size()))
      shape.declared.assign(shape.measured.size(), kUnknownDim);
  }
  if (!folded.folded.empty()) TIDELINE_CHECK_OK(build(*impl_));
  std::move(folded.folded.begin(), folded.folded.end(), std::back_inserter(impl_->folded));
  TIDELINE_CHECK_OK(apply_shapes(*impl_, known));
  for (const KnownShape& weight : weights)
    if (const auto bytes = byte_size(weight.dtype, weight.measured); bytes && weight.dtype != DType::kInt64)
      impl_->built.graph.tensors[index(impl_->built.tensor_by_name.at(weight.tensor))].bytes = *bytes;
  const FlopCounter counter(impl_->built);
  for (int i = 0; i < impl_->proto.graph().node_size(); ++i) {
    Op& op = impl_->built.graph.ops[static_cast<std::size_t>(i)];
    op.flops = op.is_constant ? 0 : counter.of(impl_->proto.graph().node(i));
  }
  return {};
}

struct Model::Closed {
  google::protobuf::RepeatedPtrField<onnx::ValueInfoProto> inputs;
  std::vector<std::pair<int, onnx::NodeProto>> nodes;   // as they are in this run, by their place
  std::vector<std::pair<int, onnx::NodeProto>> folded;  // as the file has them
  BuiltGraph built;
};

bool Model::has_open_shapes() const {
  return std::any_of(impl_->declared_inputs.begin(), impl_->declared_inputs.end(), [](const onnx::ValueInfoProto& input) {
    const TensorSpec spec = spec_of(input);
    return std::any_of(spec.shape.begin(), spec.shape.end(), [](std::int64_t dim) { return dim < 0; });
  });
}

Result<std::shared_ptr<Model::Closed>> Model::open_shapes() {
  onnx::GraphProto& graph = *impl_->proto.mutable_graph();
  const auto closed = std::make_shared<Closed>();
  closed->inputs = graph.input();
  closed->built = std::move(impl_->built);
  closed->folded = std::move(impl_->folded);
  impl_->folded.clear();
  *graph.mutable_input() = impl_->declared_inputs;
  for (const auto& [place, node] : closed->folded) {
    closed->nodes.emplace_back(place, graph.node(place));
    *graph.mutable_node(place) = node;
  }
  Status opened = fix_inputs(graph, {});
  if (opened) opened = build(*impl_);
  if (opened) return closed;
  close_shapes(closed);
  return std::move(opened).error();
}

void Model::close_shapes(const std::shared_ptr<Closed>& closed) {
  onnx::GraphProto& graph = *impl_->proto.mutable_graph();
  *graph.mutable_input() = closed->inputs;
  // What was folded meanwhile was so before.
  for (const auto& [place, node] : closed->nodes) *graph.mutable_node(place) = node;
  impl_->folded = closed->folded;
  impl_->built = std::move(closed->built);
}

Status Model::fix_shapes(const std::map<std::string, std::vector<std::int64_t>>& shapes) {
  if (const Status status =
          fix_inputs(*impl_->proto.mutable_graph(), {.shapes = shapes, .input = std::nullopt, .outputs = {}, .exits = {}});
      !status)
    return with_context(status.error(), fmt::format("'{}'", impl_->name));
  return build(*impl_);
}

Status Model::set_default(const Tensor& value) {
  const auto refused = [&](std::string_view why) {
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}': {}", impl_->name, why)};
  };
  const auto declared = std::find_if(impl_->default_inputs.begin(), impl_->default_inputs.end(),
                                     [&](const auto& input) { return input.name() == value.spec.name; });
  onnx::TensorProto* weight = nullptr;
  for (onnx::TensorProto& tensor : *impl_->proto.mutable_graph()->mutable_initializer())
    if (tensor.name() == value.spec.name) weight = &tensor;
  if (declared == impl_->default_inputs.end() || weight == nullptr)
    return refused(fmt::format("'{}' is not an input with a default", printable(value.spec.name)));
  const TensorSpec spec = spec_of(*declared);
  bool fits = spec.dtype == value.spec.dtype && (!has_rank(spec.shape) || spec.shape.size() == value.spec.shape.size());
  for (std::size_t i = 0; fits && has_rank(spec.shape) && i < spec.shape.size(); ++i)
    fits = agrees(spec.shape[i], value.spec.shape[i]);
  if (!fits)
    return refused(fmt::format("the input '{}' is {}, the given value is {}", printable(value.spec.name), describe(spec),
                               describe(value.spec)));
  const int dtype = weight->data_type();
  weight->Clear();
  weight->set_name(value.spec.name);
  weight->set_data_type(dtype);
  for (const std::int64_t dim : value.spec.shape) weight->add_dims(dim);
  weight->set_raw_data(value.data.data(), value.data.size());
  // Another value is another model.
  Sha256Stream hash;
  hash.update(fmt::format("{} with {}:{}{}:", sha256().hex(), value.spec.name.size(), value.spec.name, describe(value.spec)));
  hash.update({reinterpret_cast<const char*>(value.data.data()), value.data.size()});
  impl_->sha256 = hash.finish();
  return build(*impl_);
}

Result<Model> Model::branch(OpId op, bool condition) const {
  auto impl = std::make_unique<Impl>();
  impl->name = impl_->name;
  impl->stored = impl_->stored;
  impl->proto = branch_proto(*this, op, condition);
  TIDELINE_CHECK_OK(check_and_normalise(impl->proto, impl->default_inputs));
  TIDELINE_CHECK_OK(build(*impl));
  return Model(std::move(impl));
}

void Model::set_flops(OpId op, std::uint64_t flops) { impl_->built.graph.ops[index(op)].flops = flops; }

}  // namespace tideline
