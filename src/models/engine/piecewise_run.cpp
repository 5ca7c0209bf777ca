#include "models/engine/piecewise_run.h"

#include <algorithm>
#include <map>
#include <unordered_map>

#include "core/tensor/strings.h"
#include "models/engine/load_streamed.h"
#include "models/model/op_pieces.h"

namespace tideline {
namespace {

// Weights and results of one piece. Each piece costs a few milliseconds to load.
constexpr Bytes kProbePieceBytes = 24 << 20;
// Assumed where the size of an op's result is unknown, and it may be much larger than its inputs, as attention scores are.
constexpr Bytes kUnknownGrowth = 8;

class PieceRunner {
 public:
  PieceRunner(Engine& engine, const Model& model, const PiecewiseRun& run, const RunOptions& options)
      : engine_(engine),
        model_(model),
        graph_(model.graph()),
        run_(run),
        options_(options),
        needed_until_(graph_.tensors.size(), 0),
        bytes_(graph_.tensors.size(), 0) {
    for (std::uint32_t i = 0; i < graph_.tensors.size(); ++i) ids_.emplace(graph_.tensors[i].spec.name, TensorId{i});
    std::vector<bool> is_needed(graph_.tensors.size());
    for (const TensorId id : run.wanted) is_needed[index(id)] = true;
    for (auto i = static_cast<std::uint32_t>(graph_.ops.size()); i-- > 0;) {
      const Op& op = graph_.ops[i];
      if (op.is_constant || std::ranges::none_of(op.outputs, [&](TensorId id) { return is_needed[index(id)]; })) continue;
      order_.push_back(OpId{i});
      for (const TensorId id : op.inputs) is_needed[index(id)] = true;
    }
    std::ranges::reverse(order_);
    for (std::size_t i = 0; i < order_.size(); ++i)
      for (const TensorId id : graph_.op(order_[i]).inputs) needed_until_[index(id)] = i + 1;
  }

  Status run(const std::vector<TensorView>& inputs) {
    for (const TensorView& input : inputs) keep({.spec = *input.spec, .bytes = input.bytes});
    std::size_t begin = 0;
    do {
      const std::size_t end = end_of_piece(begin);
      if (begin == 0 && end == order_.size() && run_.whole != nullptr) return run_session(*run_.whole);
      TIDELINE_CHECK_OK(run_piece(begin, end));
      std::erase_if(live_, [&](const auto& entry) { return needed_until_[index(entry.first)] <= end; });
      begin = end;
    } while (begin < order_.size());
    return {};
  }

 private:
  void keep(RunOutput value) {
    const auto found = ids_.find(value.spec.name);
    if (found == ids_.end() || graph_.tensor(found->second).is_constant) return;
    bytes_[index(found->second)] = value.bytes.size();
    if (!live_.contains(found->second)) live_[found->second] = std::move(value);
  }

  Bytes expected_bytes(const Op& op, TensorId output) const {
    if (graph_.tensor(output).is_measured) return graph_.tensor(output).bytes;
    const TensorSpec& spec = run_.declared[index(output)];
    if (const auto known = byte_size(spec.dtype, spec.shape)) return *known;
    Bytes most = 0;
    for (const TensorId id : op.inputs) most = std::max(most, bytes_[index(id)]);
    const bool may_grow =
        op.type == "MatMul" || op.type == "Gemm" || op.type == "Einsum" || op.type == "Resize" || op.type == "ConvTranspose";
    return std::min(may_grow ? most * kUnknownGrowth : most, limits::kTensorBytesMax);
  }

  std::size_t end_of_piece(std::size_t begin) {
    Bytes sum = 0;
    std::size_t earliest = begin + 1;
    for (std::size_t i = begin; i < order_.size(); ++i) {
      const Op& op = graph_.op(order_[i]);
      sum += op.parameter_bytes;
      for (const TensorId id : op.outputs) sum += bytes_[index(id)] = expected_bytes(op, id);
      if (i >= earliest && sum > kProbePieceBytes) return i;
      for (const TensorId id : op.outputs)
        if (!is_tensor_type(run_.declared[index(id)].dtype)) earliest = std::max(earliest, needed_until_[index(id)]);
    }
    return order_.size();
  }

  // As declared, except where the file is wrong. Fixing further sizes would let shape inference reject branches that never run.
  TensorSpec input_spec(TensorId id, const TensorSpec& real) const {
    TensorSpec spec{real.name, real.dtype, run_.declared[index(id)].shape};
    if (spec.shape.size() != real.shape.size()) spec.shape = {kUnknownRank};
    for (std::size_t d = 0; has_rank(spec.shape) && d < spec.shape.size(); ++d)
      if (spec.shape[d] != real.shape[d]) spec.shape[d] = kUnknownDim;
    return spec;
  }

  Status run_piece(std::size_t begin, std::size_t end) {
    const std::span<const OpId> ops = std::span(order_).subspan(begin, end - begin);
    std::set<TensorId> read;
    std::vector<TensorSpec> inputs;
    std::vector<TensorId> outputs;
    for (const OpId op : ops) {
      for (const TensorId id : graph_.op(op).inputs)
        if (live_.contains(id) && read.insert(id).second) inputs.push_back(input_spec(id, live_.at(id).spec));
      outputs.insert(outputs.end(), graph_.op(op).outputs.begin(), graph_.op(op).outputs.end());
    }
    if (end == order_.size())
      std::ranges::copy_if(run_.wanted, std::back_inserter(outputs), [&](TensorId id) { return graph_.tensor(id).is_constant; });
    if (outputs.empty()) return {};
    TIDELINE_TRY(const ByteSource onnx, stream_ops(model_, ops, inputs, outputs));
    TIDELINE_TRY(const auto session,
                 load_streamed(engine_, onnx, {.optimize = false, .deadline = options_.deadline, .cancel = options_.cancel}));
    return run_session(*session);
  }

  Status run_session(Session& session) {
    std::vector<TensorView> inputs;
    for (const TensorSpec& spec : session.inputs()) {
      const RunOutput& value = live_.at(ids_.at(spec.name));
      inputs.push_back({&value.spec, value.bytes});
    }
    std::vector<RunOutput> outputs(session.outputs().size());
    TIDELINE_CHECK_OK(session.run(inputs, outputs, options_));
    for (RunOutput& output : outputs) {
      // Sequences and optionals have no owner.
      if (output.owner == nullptr) continue;
      run_.visit({&output.spec, output.bytes});
      keep(std::move(output));
    }
    return {};
  }

  Engine& engine_;
  const Model& model_;
  const Graph& graph_;
  const PiecewiseRun& run_;
  const RunOptions& options_;
  std::unordered_map<std::string_view, TensorId> ids_;
  std::vector<OpId> order_;
  std::vector<std::size_t> needed_until_;  // by tensor: the position behind its last reader
  std::vector<Bytes> bytes_;               // by tensor: measured, or expected
  std::map<TensorId, RunOutput> live_;
};

}  // namespace

Status run_piecewise(Engine& engine, const Model& model, const std::vector<TensorView>& inputs, const PiecewiseRun& run,
                     const RunOptions& options) {
  return PieceRunner(engine, model, run, options).run(inputs);
}

Result<std::vector<Tensor>> tensor_values(Engine& engine, const Model& model, const std::vector<TensorView>& inputs,
                                          std::set<std::string> names, const RunOptions& options) {
  std::vector<Tensor> values;
  PiecewiseRun run;
  run.visit = [&](const TensorView& value) {
    if (names.erase(value.spec->name) > 0) values.push_back({*value.spec, Buffer::copy_of(value.bytes)});
  };
  std::ranges::for_each(inputs, run.visit);
  for (const GraphTensor& tensor : model.graph().tensors) {
    if (names.contains(tensor.spec.name)) run.wanted.push_back(TensorId{static_cast<std::uint32_t>(run.declared.size())});
    run.declared.push_back(tensor.is_measured ? tensor.spec : TensorSpec());
  }
  TIDELINE_CHECK_OK(run_piecewise(engine, model, inputs, run, options));
  return values;
}

}  // namespace tideline
