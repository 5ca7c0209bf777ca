#include "models/engine/openvino/compiled_session.h"

#include <algorithm>
#include <mutex>
#include <new>
#include <set>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "core/base/text.h"
#include "models/engine/engine_rules.h"

namespace tideline::openvino {
namespace {

constexpr std::string_view kLoading = "loading the model";
constexpr std::string_view kRunning = "running the model";
constexpr int kInvalidParameter = -14;

Error refused(std::string_view what) {
  return Error{ErrorCode::kUnsupported, fmt::format("OpenVINO {}; run this segment on another device", what)};
}

// OpenVINO would read the file that the tensor names, and a segment comes from the network.
Status check_embedded(const onnx::TensorProto& tensor) {
  if (tensor.data_location() != onnx::TensorProto::EXTERNAL) return {};
  return Error{ErrorCode::kInvalidArgument, "the model refers to a file for tensor " + printable(tensor.name())};
}

Status check_embedded(const onnx::SparseTensorProto& tensor) {
  TIDELINE_CHECK_OK(check_embedded(tensor.values()));
  return check_embedded(tensor.indices());
}

Status check_graph(const onnx::GraphProto& graph);

// Protobuf limits the depth of this recursion when it parses.
Status check_node(const onnx::NodeProto& node) {
  for (const onnx::AttributeProto& attribute : node.attribute()) {
    TIDELINE_CHECK_OK(check_embedded(attribute.t()));
    TIDELINE_CHECK_OK(check_embedded(attribute.sparse_tensor()));
    for (const auto& tensor : attribute.tensors()) TIDELINE_CHECK_OK(check_embedded(tensor));
    for (const auto& tensor : attribute.sparse_tensors()) TIDELINE_CHECK_OK(check_embedded(tensor));
    TIDELINE_CHECK_OK(check_graph(attribute.g()));
    for (const auto& inner : attribute.graphs()) TIDELINE_CHECK_OK(check_graph(inner));
  }
  return {};
}

Status check_graph(const onnx::GraphProto& graph) {
  for (const auto& tensor : graph.initializer()) TIDELINE_CHECK_OK(check_embedded(tensor));
  for (const auto& tensor : graph.sparse_initializer()) TIDELINE_CHECK_OK(check_embedded(tensor));
  for (const auto& node : graph.node()) TIDELINE_CHECK_OK(check_node(node));
  return {};
}

Result<TensorSpec> declared_spec(const onnx::ValueInfoProto& value) {
  const auto& type = value.type().tensor_type();
  const bool is_known = type.elem_type() >= 0 && type.elem_type() <= static_cast<int>(DType::kBfloat16);
  TensorSpec spec{value.name(), is_known ? static_cast<DType>(type.elem_type()) : DType::kUndefined, {}};
  if (!element_type_of(spec.dtype))
    return refused(fmt::format("cannot exchange {}, of type {}", printable(value.name()), to_string(spec.dtype)));
  if (!type.has_shape()) spec.shape = {kUnknownRank};
  for (const auto& dim : type.shape().dim())
    spec.shape.push_back(dim.has_dim_value() ? std::max(dim.dim_value(), kUnknownDim) : kUnknownDim);
  return spec;
}

class CompiledSession final : public Session {
 public:
  explicit CompiledSession(Runtime& runtime)
      : runtime_(runtime), api_(runtime.api), compiled_(nullptr, api_.compiled_model_free) {}

  const std::vector<TensorSpec>& inputs() const override { return inputs_; }
  const std::vector<TensorSpec>& outputs() const override { return outputs_; }
  Result<std::vector<KernelTime>> kernel_times() override {
    return Error{ErrorCode::kInvalidArgument, "OpenVINO sessions have no kernel profile"};
  }

  Status load(std::string_view onnx) {
    TIDELINE_TRY(const std::string reduced, read_interface(onnx));
    if (made_count_ == 0) return {};
    TIDELINE_CHECK_OK(compile(reduced.empty() ? onnx : reduced));
    return match_ports();
  }

  Status run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) override {
    TIDELINE_CHECK_OK(check_run_inputs(*this, inputs, outputs));
    TIDELINE_CHECK_OK(check_not_stopped(options.deadline, options.cancel, "running"));
    try {
      return run_checked(inputs, outputs, options);
    } catch (const std::bad_alloc&) {
      return Error{ErrorCode::kOverloaded, "out of memory while running the model"};
    }
  }

 private:
  // Returns the model without the outputs that are copied; empty if it has none.
  Result<std::string> read_interface(std::string_view onnx) {
    onnx::ModelProto model;
    if (onnx.size() > limits::kModelFileBytesMax || !model.ParseFromArray(onnx.data(), static_cast<int>(onnx.size())) ||
        !model.has_graph())
      return Error{ErrorCode::kCorrupt, "the model is not valid ONNX"};
    onnx::GraphProto& graph = *model.mutable_graph();
    TIDELINE_CHECK_OK(check_graph(graph));
    for (const auto& function : model.functions())
      for (const auto& node : function.node()) TIDELINE_CHECK_OK(check_node(node));
    std::set<std::string_view> weights;
    for (const auto& tensor : graph.initializer()) weights.insert(tensor.name());
    for (const auto& value : graph.input()) {
      if (weights.contains(value.name())) continue;
      TIDELINE_TRY(inputs_.emplace_back(), declared_spec(value));
    }
    for (const auto& value : graph.output()) {
      TIDELINE_TRY(outputs_.emplace_back(), declared_spec(value));
    }
    sources_ = output_sources(inputs_, outputs_);
    for (std::size_t i = sources_.size(); i-- > 0;) {
      if (sources_[i].from == OutputSource::From::kMade)
        ++made_count_;
      else
        graph.mutable_output()->DeleteSubrange(static_cast<int>(i), 1);
    }
    return made_count_ == outputs_.size() ? std::string() : model.SerializeAsString();
  }

  Status compile(std::string_view onnx) {
    const CoreHandle* const core = runtime_.core.get();
    ModelHandle* read = nullptr;
    TIDELINE_CHECK_OK(api_.check(api_.core_read_model_from_memory_buffer(core, onnx.data(), onnx.size(), nullptr, &read),
                                 kLoading, ErrorCode::kUnsupported));
    const Owned<ModelHandle> model(read, api_.model_free);
    const std::string& unit = runtime_.device.unit;
    const std::string streams = std::to_string(runtime_.options.concurrent_runs);
    const std::string threads = std::to_string(runtime_.options.threads * runtime_.options.concurrent_runs);
    CompiledHandle* compiled = nullptr;
    int status = 0;
    // Without the precision hint, OpenVINO computes in 16 bits wherever the hardware can. An NPU has nothing else.
    if (unit == "CPU")
      status = api_.core_compile_model(core, read, unit.c_str(), 10, &compiled, "INFERENCE_PRECISION_HINT",
                                       runtime_.uses_bfloat16 ? "bf16" : "f32", "NUM_STREAMS", streams.c_str(),
                                       "INFERENCE_NUM_THREADS", threads.c_str(), "ENABLE_CPU_PINNING", "NO",
                                       "ENABLE_HYPER_THREADING", "YES");
    else if (unit.starts_with("GPU"))
      status = api_.core_compile_model(core, read, unit.c_str(), 4, &compiled, "INFERENCE_PRECISION_HINT", "f32", "NUM_STREAMS",
                                       streams.c_str());
    else
      status = api_.core_compile_model(core, read, unit.c_str(), 0, &compiled);
    compiled_.reset(compiled);
    return api_.check(status, kLoading, ErrorCode::kUnsupported);
  }

  // OpenVINO keeps the order of inputs and outputs, and drops inputs that nothing reads.
  Status match_ports() {
    std::size_t input_count = 0;
    std::size_t output_count = 0;
    TIDELINE_CHECK_OK(api_.check(api_.compiled_model_inputs_size(compiled_.get(), &input_count), kLoading));
    TIDELINE_CHECK_OK(api_.check(api_.compiled_model_outputs_size(compiled_.get(), &output_count), kLoading));
    for (std::size_t i = 0; i < inputs_.size(); ++i)
      if (input_count == inputs_.size() || has_input(inputs_[i].name)) fed_.push_back(i);
    if (fed_.size() != input_count || made_count_ != output_count) return refused("changed the model's inputs or outputs");
    return {};
  }

  bool has_input(const std::string& name) const {
    PortHandle* port = nullptr;
    if (api_.compiled_model_input_by_name(compiled_.get(), name.c_str(), &port) != 0) return false;
    api_.output_const_port_free(port);
    return true;
  }

  Status run_checked(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) {
    Owned<RequestHandle> request(nullptr, api_.infer_request_free);
    if (compiled_) {
      TIDELINE_TRY(request, take_request());
      // After a failure the request is dropped, not reused.
      TIDELINE_CHECK_OK(infer(request.get(), inputs, options));
    }
    for (std::size_t i = 0; i < outputs.size(); ++i) {
      outputs[i].spec = outputs_[i];
      if (sources_[i].from == OutputSource::From::kMade)
        TIDELINE_CHECK_OK(read_output(request.get(), sources_[i].index, outputs[i]));
      else
        copy_repeated(sources_[i], inputs, outputs, outputs[i]);
    }
    const std::lock_guard lock(mutex_);
    if (request) idle_.push_back(std::move(request));
    return {};
  }

  Result<Owned<RequestHandle>> take_request() {
    const std::lock_guard lock(mutex_);
    if (idle_.empty()) {
      RequestHandle* made = nullptr;
      TIDELINE_CHECK_OK(api_.check(api_.compiled_model_create_infer_request(compiled_.get(), &made), kRunning));
      return Owned<RequestHandle>(made, api_.infer_request_free);
    }
    Owned<RequestHandle> request = std::move(idle_.back());
    idle_.pop_back();
    return request;
  }

  Status infer(RequestHandle* request, std::span<const TensorView> inputs, const RunOptions& options) {
    for (std::size_t port = 0; port < fed_.size(); ++port) {
      const TensorView& input = inputs[fed_[port]];
      // The engine only reads its inputs; its interface does not say so. Empty tensors need an address all the same.
      static std::byte nothing{};
      std::byte* const data = input.bytes.empty() ? &nothing : const_cast<std::byte*>(input.bytes.data());
      const Shape shape{static_cast<std::int64_t>(input.spec->shape.size()), const_cast<std::int64_t*>(input.spec->shape.data())};
      TensorHandle* made = nullptr;
      TIDELINE_CHECK_OK(
          api_.check(api_.tensor_create_from_host_ptr(*element_type_of(input.spec->dtype), shape, data, &made), kRunning));
      const Owned<TensorHandle> tensor(made, api_.tensor_free);
      TIDELINE_CHECK_OK(api_.check(api_.infer_request_set_input_tensor_by_index(request, port, made), kRunning));
    }
    // Started before it is watched: cancelling a request that has not started has no effect.
    TIDELINE_CHECK_OK(api_.check(api_.infer_request_start_async(request), kRunning));
    Watchdog::Watch watch(runtime_.watchdog, options.deadline, options.cancel, [&] { api_.infer_request_cancel(request); });
    const int status = api_.infer_request_wait(request);
    // The outputs of a cancelled request are undefined even if the wait succeeds.
    if (const Watchdog::Reason reason = watch.finish(); reason != Watchdog::Reason::kNone)
      return stopped_error(reason, "running");
    return api_.check(status, kRunning);
  }

  // Copied, because the request's next run overwrites its tensors.
  Status read_output(const RequestHandle* request, std::size_t port, RunOutput& output) const {
    TensorHandle* made = nullptr;
    TIDELINE_CHECK_OK(api_.check(api_.infer_request_get_output_tensor_by_index(request, port, &made), kRunning));
    const Owned<TensorHandle> tensor(made, api_.tensor_free);
    int type = 0;
    TIDELINE_CHECK_OK(api_.check(api_.tensor_get_element_type(made, &type), kRunning));
    if (dtype_of_element(type) != output.spec.dtype) return refused("changed the type of output " + printable(output.spec.name));
    Shape shape;
    // For a scalar OpenVINO reports an invalid parameter and leaves the shape empty.
    if (const int status = api_.tensor_get_shape(made, &shape); status != kInvalidParameter)
      TIDELINE_CHECK_OK(api_.check(status, kRunning));
    output.spec.shape.assign(shape.dims, shape.dims + shape.rank);
    api_.shape_free(&shape);
    TIDELINE_TRY(const Bytes bytes, byte_size(output.spec.dtype, output.spec.shape));
    void* data = nullptr;
    if (bytes > 0) TIDELINE_CHECK_OK(api_.check(api_.tensor_data(made, &data), kRunning));
    copy_to(output, {static_cast<const std::byte*>(data), bytes});
    return {};
  }

  Runtime& runtime_;
  const Api& api_;
  std::vector<TensorSpec> inputs_;
  std::vector<TensorSpec> outputs_;
  std::vector<OutputSource> sources_;  // one for each output
  std::size_t made_count_ = 0;
  std::vector<std::size_t> fed_;    // for each input of the compiled model: which of ours
  Owned<CompiledHandle> compiled_;  // null: every output is a copy of an input
  std::mutex mutex_;
  std::vector<Owned<RequestHandle>> idle_;  // guarded by mutex_; each concurrent run has a request of its own
};

}  // namespace

Result<std::unique_ptr<Session>> compile_session(Runtime& runtime, std::string_view onnx, const SessionOptions& options) {
  TIDELINE_CHECK_OK(check_not_stopped(options.deadline, options.cancel, "loading"));
  try {
    auto session = std::make_unique<CompiledSession>(runtime);
    TIDELINE_CHECK_OK(session->load(onnx));
    TIDELINE_CHECK_OK(check_not_stopped(options.deadline, options.cancel, "loading"));
    return std::unique_ptr<Session>(std::move(session));
  } catch (const std::bad_alloc&) {
    return Error{ErrorCode::kOverloaded, "out of memory while loading the model"};
  }
}

}  // namespace tideline::openvino
