#include "models/engine/probe.h"

#include <algorithm>
#include <charconv>
#include <cstring>
#include <random>
#include <unordered_map>

#include "core/base/text.h"
#include "core/platform/host.h"
#include "core/tensor/lists.h"
#include "core/tensor/strings.h"
#include "models/engine/engine_rules.h"
#include "models/engine/piecewise_run.h"
#include "models/engine/sample_categories.h"
#include "models/model/op_pieces.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

using Categories = std::map<std::size_t, std::string>;

// "1" is both a word and a number.
Result<Buffer> sample_strings(const TensorSpec& spec, const Categories& categories) {
  TIDELINE_TRY(const std::size_t count, string_count(spec.shape));
  std::vector<std::string_view> elements(count, "1");
  for (const auto& [column, category] : categories)
    for (std::size_t i = column; i < count; i += column_count(spec)) elements[i] = category;
  return pack_strings(elements);
}

template <class Number>
void set_columns(Tensor& tensor, const Categories& categories) {
  for (const auto& [column, category] : categories) {
    std::int64_t whole = 0;
    if (std::from_chars(category.data(), category.data() + category.size(), whole).ec != std::errc()) continue;
    const auto value = static_cast<Number>(whole);
    for (std::size_t i = column; i < tensor.data.size() / sizeof value; i += column_count(tensor.spec))
      std::memcpy(tensor.data.data() + i * sizeof value, &value, sizeof value);
  }
}

void set_categories(Tensor& tensor, const Categories& categories) {
  switch (tensor.spec.dtype) {
    case DType::kFloat32: return set_columns<float>(tensor, categories);
    case DType::kFloat64: return set_columns<double>(tensor, categories);
    case DType::kInt32: return set_columns<std::int32_t>(tensor, categories);
    case DType::kInt64: return set_columns<std::int64_t>(tensor, categories);
    default: return;
  }
}

// Small and positive, so that nothing overflows in a deep network, and nobody divides by zero or takes a negative root.
void fill(Tensor& tensor, std::uint64_t seed) {
  std::mt19937_64 random(seed);
  std::byte* const data = tensor.data.data();
  const auto each = [&]<typename T>(T) {
    for (std::size_t i = 0; i < tensor.data.size() / sizeof(T); ++i) {
      T value{};
      if constexpr (std::is_floating_point_v<T>) {
        value = static_cast<T>(static_cast<double>(random() >> 11) * 0x1p-53);
      } else {
        value = static_cast<T>(random() & 1);
      }
      std::memcpy(data + i * sizeof(T), &value, sizeof(T));
    }
  };
  switch (tensor.spec.dtype) {
    case DType::kFloat32: each(float{}); break;
    case DType::kFloat64: each(double{}); break;
    case DType::kInt64:
    case DType::kUint64: each(std::int64_t{}); break;
    case DType::kInt32:
    case DType::kUint32: each(std::int32_t{}); break;
    case DType::kInt16:
    case DType::kUint16: each(std::int16_t{}); break;
    case DType::kInt8:
    case DType::kUint8:
    case DType::kBool: each(std::int8_t{}); break;
    // 2^-14 .. 1 in float16, and small powers in bfloat16: bit patterns that are finite and positive.
    case DType::kFloat16:
      each(std::uint16_t{});
      for (std::size_t i = 0; i < tensor.data.size() / 2; ++i) {
        const auto bits = static_cast<std::uint16_t>(0x3000 | (random() & 0x0bff));
        std::memcpy(data + i * 2, &bits, 2);
      }
      break;
    case DType::kBfloat16:
      for (std::size_t i = 0; i < tensor.data.size() / 2; ++i) {
        const auto bits = static_cast<std::uint16_t>(0x3e00 | (random() & 0x00ff));
        std::memcpy(data + i * 2, &bits, 2);
      }
      break;
    default: std::memset(data, 0, tensor.data.size());
  }
}

// Its inputs and outputs are all tensors, as far as the engine infers them.
Result<std::unique_ptr<Session>> load_outline(Engine& engine, const Model& model, const RunOptions& options) {
  TIDELINE_TRY(const std::string bytes, outline_onnx(model));
  return engine.load_onnx(bytes, {.optimize = false, .deadline = options.deadline, .cancel = options.cancel});
}

Result<std::vector<Model::KnownShape>> find_shapes(Engine& engine, const Model& model, const std::vector<Tensor>& inputs,
                                                   const RunOptions& options) {
  const Graph& graph = model.graph();
  TIDELINE_TRY(const auto outline, load_outline(engine, model, options));
  std::unordered_map<std::string_view, TensorSpec> declared;
  for (const std::vector<TensorSpec>* specs : {&outline->inputs(), &outline->outputs()})
    for (const TensorSpec& spec : *specs) declared.emplace(spec.name, spec);
  std::vector<Model::KnownShape> shapes;
  const auto add = [&](const TensorSpec& real) {
    shapes.push_back({real.name, real.dtype, declared.at(real.name).shape, real.shape});
  };
  PiecewiseRun run{.declared = {}, .wanted = graph.outputs, .visit = [&](const TensorView& value) { add(*value.spec); }};
  for (const GraphTensor& tensor : graph.tensors) run.declared.push_back(declared[tensor.spec.name]);
  std::vector<TensorView> views;
  for (const TensorId id : graph.inputs) {
    const std::string& name = graph.tensor(id).spec.name;
    const auto found = std::ranges::find_if(inputs, [&](const Tensor& input) { return input.spec.name == name; });
    if (found == inputs.end())
      return Error{ErrorCode::kInvalidArgument, "no value given for the model's input " + printable(name)};
    views.push_back(view(*found));
    TIDELINE_CHECK_OK(check_run_input(run.declared[index(id)], views.back()));
    add(found->spec);
  }
  // A small model runs in any case: that finds wrong declarations and bad inputs before anything is deployed.
  const auto is_inferred = [](const TensorSpec& spec) { return static_cast<bool>(byte_size(spec.dtype, spec.shape)); };
  if (graph.parameter_bytes >= kLargeModelBytes && std::ranges::all_of(outline->outputs(), is_inferred)) {
    std::ranges::for_each(outline->outputs(), add);
    return shapes;
  }
  if (outline->inputs().size() == graph.inputs.size()) run.whole = outline.get();
  TIDELINE_CHECK_OK(run_piecewise(engine, model, views, run, options));
  return shapes;
}

// An If counts the FLOPs of the branch that the sample takes. One that cannot run alone, as when it reads a sequence, is skipped.
Status count_branches(Engine& engine, Model& model, const std::vector<Tensor>& inputs, const RunOptions& options) {
  const Graph& graph = model.graph();
  std::vector<OpId> branching;
  std::set<std::string> names;
  for (std::uint32_t i = 0; i < graph.ops.size(); ++i) {
    if (!has_costly_branch(model, OpId{i})) continue;
    branching.push_back(OpId{i});
    for (const TensorId id : graph.ops[i].inputs)
      if (!graph.tensor(id).is_constant || id == graph.ops[i].inputs.front()) names.insert(graph.tensor(id).spec.name);
  }
  if (branching.empty()) return {};
  std::vector<TensorView> views = views_of(inputs);
  std::erase_if(views, [&](const TensorView& value) {
    return std::ranges::none_of(graph.inputs, [&](TensorId id) { return graph.tensor(id).spec.name == value.spec->name; });
  });
  TIDELINE_TRY(const std::vector<Tensor> values, tensor_values(engine, model, views, std::move(names), options));
  for (const OpId op : branching) {
    const std::string& name = graph.tensor(graph.op(op).inputs.front()).spec.name;
    const auto condition = std::ranges::find_if(values, [&](const Tensor& value) { return value.spec.name == name; });
    if (condition == values.end() || condition->data.empty()) continue;
    auto branch = model.branch(op, *condition->data.data() != std::byte{0});
    if (!branch || !probe_shapes(engine, *branch, values, options)) continue;
    std::uint64_t flops = 0;
    for (const Op& inner : branch->graph().ops) flops += inner.flops;
    model.set_flops(op, flops);
  }
  return check_not_stopped(std::nullopt, options.cancel, "running");
}

// " --shape ids=1,128": one picture or one text of usual sizes.
std::string shape_option(const TensorSpec& spec) {
  const std::int64_t usual = spec.shape.size() > 2 ? 224 : 128;
  std::string option = " --shape " + printable(spec.name) + "=";
  for (std::size_t i = 0; i < spec.shape.size(); ++i) {
    const std::int64_t dim = spec.shape[i] != kUnknownDim ? spec.shape[i] : i == 0 ? 1 : usual;
    option += (i == 0 ? "" : ",") + std::to_string(dim);
  }
  return option;
}

}  // namespace

Status check_input_types(const Model& model) {
  for (const TensorId id : model.graph().inputs) {
    const TensorSpec& spec = model.graph().tensor(id).spec;
    if (is_tensor_type(spec.dtype)) continue;
    return Error{ErrorCode::kUnsupported,
                 "the model's input '" + printable(spec.name) +
                     "' is a sequence, a map, an optional value or a tensor of an unsupported type; only numeric, boolean and "
                     "string tensors can be given"};
  }
  return {};
}

Result<std::vector<Tensor>> seeded_inputs(const Model& model, std::uint64_t seed, const std::vector<std::string>& except) {
  TIDELINE_CHECK_OK(check_input_types(model));
  const auto is_left_out = [&](const std::string& name) { return std::find(except.begin(), except.end(), name) != except.end(); };
  std::vector<Tensor> inputs;
  std::string unknown, options;
  for (const TensorId id : model.graph().inputs) {
    const TensorSpec& spec = model.graph().tensor(id).spec;
    for (const std::int64_t dim : spec.shape) {
      if (dim != kUnknownDim || is_left_out(spec.name)) continue;
      unknown += (unknown.empty() ? "" : ", ") + printable(spec.name) + " is " + describe(spec);
      options += shape_option(spec);
      break;
    }
  }
  if (!unknown.empty()) {
    return Error{ErrorCode::kInvalidArgument,
                 "the size of these inputs is not in the model: " + unknown + "; give them, for example with" + options};
  }
  for (const TensorId id : model.graph().inputs) {
    Tensor tensor;
    tensor.spec = model.graph().tensor(id).spec;
    if (is_left_out(tensor.spec.name)) {
      ++seed;
      continue;
    }
    if (tensor.spec.dtype == DType::kString) {
      TIDELINE_TRY(tensor.data, sample_strings(tensor.spec, sample_categories(model, id)));
      inputs.push_back(std::move(tensor));
      continue;
    }
    TIDELINE_TRY(const Bytes bytes, byte_size(tensor.spec.dtype, tensor.spec.shape));
    if (bytes > memory_share_bytes()) {
      return Error{ErrorCode::kOverloaded, "input " + describe(tensor.spec) + " is over " + format_bytes(memory_share_bytes()) +
                                               ", three quarters of this host's memory; give a smaller --shape"};
    }
    tensor.data = Buffer(bytes);
    fill(tensor, seed++);
    set_categories(tensor, sample_categories(model, id));
    inputs.push_back(std::move(tensor));
  }
  return inputs;
}

Status probe_shapes(Engine& engine, Model& model, const RunOptions& options) {
  TIDELINE_TRY(const std::vector<Tensor> inputs, seeded_inputs(model, 1));
  return probe_shapes(engine, model, inputs, options);
}

Status probe_shapes(Engine& engine, Model& model, const std::vector<Tensor>& inputs, const RunOptions& options) {
  TIDELINE_CHECK_OK(check_input_types(model));
  RunOptions limited = options;
  if (!limited.deadline)
    limited.deadline = std::chrono::steady_clock::now() +
                       limits::kProbeDeadline * static_cast<int>(1 + model.graph().parameter_bytes / kLargeModelBytes);
  TIDELINE_TRY(const std::vector<Model::KnownShape> shapes, find_shapes(engine, model, inputs, limited));
  TIDELINE_CHECK_OK(model.set_shapes(shapes));
  return count_branches(engine, model, inputs, limited);
}

Result<std::shared_ptr<Model::Closed>> open_shapes(Engine& engine, Model& model) {
  std::unordered_map<std::string, Model::KnownShape> known;
  for (const GraphTensor& tensor : model.graph().tensors)
    if (tensor.is_measured && !tensor.is_constant)
      known.emplace(tensor.spec.name, Model::KnownShape{tensor.spec.name, tensor.spec.dtype, {}, tensor.measured_shape});
  TIDELINE_TRY(auto closed, model.open_shapes());
  const auto declare = [&]() -> Status {
    TIDELINE_TRY(const auto session, load_outline(engine, model, {}));
    std::vector<Model::KnownShape> shapes;
    for (const std::vector<TensorSpec>* specs : {&session->inputs(), &session->outputs()})
      for (const TensorSpec& spec : *specs) {
        const auto found = known.find(spec.name);
        if (found == known.end()) continue;
        found->second.declared = spec.shape;
        shapes.push_back(std::move(found->second));
        known.erase(found);
      }
    return model.set_shapes(shapes);
  };
  if (Status declared = declare(); !declared) {
    model.close_shapes(closed);
    return std::move(declared).error();
  }
  return closed;
}

}  // namespace tideline
