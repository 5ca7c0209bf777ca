#include "models/engine/onnxruntime/graph_session.h"

#include <algorithm>
#include <filesystem>
#include <functional>

#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/platform/memory_ceiling.h"
#include "core/tensor/strings.h"
#include "models/engine/binary/rewrite.h"
#include "models/engine/lookup/rewrite.h"
#include "models/engine/onnxruntime/default_locale.h"
#include "models/engine/onnxruntime/kernel_profile.h"
#include "models/engine/onnxruntime/lookup_operator.h"
#include "models/engine/onnxruntime/noise_operator.h"
#include "models/engine/onnxruntime/safe_names.h"
#include "models/engine/onnxruntime/separate_allocations.h"
#include "models/noise/noise_section.h"

namespace tideline::ort {
namespace {

// Smaller models leave the allocator as it is: their holes are small beside the process.
constexpr Bytes kSeparateFromBytes = 32 << 20;

// Compressed weights are expanded once, at load time, or each run would decode them. So the limit on one folded tensor grows with
// the model's size: a small file still cannot claim much memory outside the arena.
std::uint64_t folded_bytes_max(std::uint64_t model_bytes) {
  constexpr std::uint64_t kExpansionMax = 256;
  constexpr std::uint64_t kEngineDefault = std::uint64_t{1} << 30;
  return std::clamp(model_bytes * kExpansionMax, limits::kFoldedBytesMax, kEngineDefault);
}

Ort::SessionOptions make_options(const Environment& environment, const SessionOptions& options, std::size_t model_bytes,
                                 const std::string& profile_folder) {
  Ort::SessionOptions result;
  result.SetIntraOpNumThreads(options.threads > 0 ? options.threads
                                                  : 1 + (environment.options.threads - 1) * environment.options.concurrent_runs);
  result.SetInterOpNumThreads(1);
  result.SetExecutionMode(ORT_SEQUENTIAL);
  result.SetLogSeverityLevel(ORT_LOGGING_LEVEL_FATAL);
  result.SetGraphOptimizationLevel(options.optimize ? ORT_ENABLE_ALL : ORT_DISABLE_ALL);
  result.AddConfigEntry("session.use_env_allocators", "1");
  result.AddConfigEntry("session.intra_op.allow_spinning", environment.options.spinning || options.threads > 1 ? "1" : "0");
  if (options.threads > 1) result.AddConfigEntry("session.force_spinning_stop", "1");
  result.AddConfigEntry("session.inter_op.allow_spinning", "0");
  // Weights bypass the arena, so that unloading a session gives their memory back to the system.
  result.AddConfigEntry("session.use_device_allocator_for_initializers", "1");
  result.AddConfigEntry("optimization.constant_folding_max_output_size_in_bytes",
                        std::to_string(folded_bytes_max(model_bytes)).c_str());
  if (environment.provider) environment.provider->configure(environment.process->env, result);
  if (!profile_folder.empty()) {
    result.EnableProfiling((profile_folder + "/kernels").c_str());
    result.SetOptimizedModelFilePath((profile_folder + "/optimized.onnx").c_str());
    // The graph is wanted, not its weights. Without symbolic links they go to the disk.
    std::error_code unsupported;
    std::filesystem::create_symlink("/dev/null", profile_folder + "/weights.bin", unsupported);
    result.AddConfigEntry("session.optimized_model_external_initializers_file_name", "weights.bin");
    result.AddConfigEntry("session.optimized_model_external_initializers_min_size_in_bytes", "256");
  }
  return result;
}

TensorSpec spec_of(std::string name, const Ort::TypeInfo& type) {
  TensorSpec spec;
  spec.name = std::move(name);
  if (type.GetONNXType() != ONNX_TYPE_TENSOR) return spec;
  const auto info = type.GetTensorTypeAndShapeInfo();
  spec.dtype = dtype_of(info.GetElementType());
  spec.shape = info.GetShape();
  for (std::int64_t& dim : spec.shape) dim = std::max(dim, kUnknownDim);
  if (!info.HasShape()) spec.shape = {kUnknownRank};
  return spec;
}

bool overlap(std::span<const std::byte> a, std::span<const std::byte> b) {
  const std::less<const std::byte*> before;
  return !a.empty() && !b.empty() && before(a.data(), b.data() + b.size()) && before(b.data(), a.data() + a.size());
}

// REQUIRES: check_run_inputs() has passed.
Ort::Value string_value(const TensorView& input) {
  const Ort::AllocatorWithDefaultOptions allocator;
  Ort::Value value = Ort::Value::CreateTensor(allocator, input.spec->shape.data(), input.spec->shape.size(),
                                              ONNX_TENSOR_ELEMENT_DATA_TYPE_STRING);
  const std::vector<std::string_view> strings = strings_of(input).value();
  for (std::size_t i = 0; i < strings.size(); ++i)
    std::ranges::copy(strings[i], value.GetResizedStringTensorElementBuffer(i, strings[i].size()));
  return value;
}

Status take_strings(const Ort::Value& made, RunOutput& output) {
  TIDELINE_TRY(const std::size_t count, string_count(output.spec.shape));
  auto data = std::make_shared<std::string>();
  for (std::size_t i = 0; i < count; ++i) TIDELINE_CHECK_OK(append_string(*data, made.GetStringTensorElement(i)));
  output.bytes = std::as_bytes(std::span(*data));
  output.owner = std::move(data);
  return {};
}

}  // namespace

GraphSession::~GraphSession() {
  [[maybe_unused]] const auto lock = environment_->lock_device(std::nullopt, nullptr, "unloading");
  // Profiling ends before its folder goes, and the session before what it took of the arena.
  session_ = Ort::Session(nullptr);
  environment_->process->remove_session();
}

Result<std::unique_ptr<GraphSession>> GraphSession::load(std::shared_ptr<Environment> environment, std::string_view onnx,
                                                         const SessionOptions& options, const std::string& weights_folder,
                                                         Bytes weights_bytes) {
  if (onnx.empty()) return Error{ErrorCode::kCorrupt, "the model is empty"};
  std::optional<SeparateAllocations> separate;
  if (onnx.size() + weights_bytes >= kSeparateFromBytes) separate.emplace();
  std::unique_ptr<GraphSession> session(new GraphSession(std::move(environment)));
  if (options.kernel_profile) {
    TIDELINE_TRY(session->profile_folder_, TempFolder::make("tideline-profile"));
  }
  Watchdog::Reason reason = Watchdog::Reason::kNone;
  const Status loaded = guard("loading", [&]() -> Status {
    TIDELINE_TRY([[maybe_unused]] const Provider::Lock lock,
                 session->environment_->lock_device(options.deadline, options.cancel, "loading"));
    Ort::SessionOptions ort_options = make_options(*session->environment_, options, onnx.size() + weights_bytes,
                                                   session->profile_folder_ ? session->profile_folder_->path() : "");
    if (!weights_folder.empty()) {
      ort_options.AddConfigEntry("session.model_external_initializers_file_folder_path", weights_folder.c_str());
      // Packing copies every matrix, which does not pay for the single run of a probe.
      if (!options.optimize) ort_options.AddConfigEntry("session.disable_prepacking", "1");
    }
    const bool rewrites = options.optimize && !session->environment_->provider;
    const std::optional<std::string> with_tables = rewrites ? lookup::rewrite_lookup_layers(onnx) : std::nullopt;
    if (with_tables) add_lookup_operator(ort_options);
    const std::string_view graph = with_tables ? *with_tables : onnx;
    const std::optional<std::string> rewritten = rewrites ? binary::rewrite_binary_layers(graph) : std::nullopt;
    if (rewritten) {
      TIDELINE_TRY(session->binary_, BinaryOperator::select());
    }
    if (session->binary_) session->binary_->add_to(ort_options);
    if (onnx.find(kNoiseOpType) != std::string_view::npos) add_noise_operator(ort_options);
    const auto stop = [&ort_options] {
      try {
        ort_options.SetLoadCancellationFlag(true);
      } catch (const Ort::Exception&) {  // Nothing more can be done to stop it.
        report_exception("cancelling the engine");
      }
    };
    // The optimiser allocates outside the arena.
    Watchdog::Watch watch(session->environment_->watchdog, options.deadline, options.cancel, stop, memory_ceiling() > 0);
    const Status status = guard("loading", [&]() -> Status {
      session->create(session->binary_ ? *rewritten : graph, ort_options);
      return {};
    });
    reason = watch.finish();
    return status;
  });
  if (reason != Watchdog::Reason::kNone) return stopped_error(reason, "loading");
  if (!loaded) return loaded.error();
  return session;
}

void GraphSession::create(std::string_view onnx, const Ort::SessionOptions& ort_options) {
  const std::optional<std::string> localized = with_available_locale(onnx);
  if (localized) onnx = *localized;
  std::string renamed;
  if (onnx::ModelProto model;
      profile_folder_ && model.ParseFromArray(onnx.data(), static_cast<int>(onnx.size())) && has_unsafe_names(model)) {
    make_names_safe(model);
    renamed = model.SerializeAsString();
    has_safe_names_ = !renamed.empty();
    if (has_safe_names_) onnx = renamed;
  }
  session_ = Ort::Session(environment_->process->env, onnx.data(), onnx.size(), ort_options);
  if (environment_->provider) environment_->provider->log_cpu_operators(session_);
  read_specs();
}

void GraphSession::read_specs() {
  Ort::AllocatorWithDefaultOptions allocator;
  for (std::size_t i = 0; i < session_.GetInputCount(); ++i) {
    inputs_.push_back(spec_of(session_.GetInputNameAllocated(i, allocator).get(), session_.GetInputTypeInfo(i)));
  }
  for (std::size_t i = 0; i < session_.GetOutputCount(); ++i) {
    const Ort::TypeInfo type = session_.GetOutputTypeInfo(i);
    outputs_.push_back(spec_of(session_.GetOutputNameAllocated(i, allocator).get(), type));
    output_is_tensor_.push_back(type.GetONNXType() == ONNX_TYPE_TENSOR);
  }
  output_sources_ = output_sources(inputs_, outputs_);
  std::vector<const char*> names;
  if (has_safe_names_) {
    for (std::vector<TensorSpec>* specs : {&inputs_, &outputs_})
      for (TensorSpec& spec : *specs) {
        engine_names_.push_back(spec.name);
        spec.name = original_name(spec.name);
      }
    for (const std::string& name : engine_names_) names.push_back(name.c_str());
  } else {
    for (const std::vector<TensorSpec>* specs : {&inputs_, &outputs_})
      for (const TensorSpec& spec : *specs) names.push_back(spec.name.c_str());
  }
  input_names_.assign(names.begin(), names.begin() + static_cast<std::ptrdiff_t>(inputs_.size()));
  for (std::size_t i = 0; i < outputs_.size(); ++i)
    if (output_sources_[i].from == OutputSource::From::kMade) output_names_.push_back(names[inputs_.size() + i]);
}

Status GraphSession::run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) {
  TIDELINE_CHECK_OK(check_run_inputs(*this, inputs, outputs));
  TIDELINE_CHECK_OK(check_not_stopped(options.deadline, options.cancel, "running"));
  TIDELINE_TRY([[maybe_unused]] const Provider::Lock lock,
               environment_->lock_device(options.deadline, options.cancel, "running"));
  Watchdog::Reason reason = Watchdog::Reason::kNone;
  const Status done = guard("running", [&]() -> Status {
    // One for each run: stopping this run must not stop others of the session.
    Ort::RunOptions run_options;
    Watchdog::Watch watch(environment_->watchdog, options.deadline, options.cancel, [&run_options] {
      try {
        run_options.SetTerminate();
      } catch (const Ort::Exception&) {  // Nothing more can be done to stop it.
        report_exception("cancelling the engine");
      }
    });
    const Status status = guard("running", [&] { return run_checked(inputs, outputs, run_options); });
    reason = watch.finish();
    return status;
  });
  // A run that came to its end just before it was stopped is a result all the same.
  if (!done && reason != Watchdog::Reason::kNone) return stopped_error(reason, "running");
  return done;
}

Status GraphSession::run_checked(std::span<const TensorView> inputs, std::span<RunOutput> outputs,
                                 const Ort::RunOptions& run_options) {
  std::vector<Ort::Value> values;
  values.reserve(inputs.size());
  for (const TensorView& input : inputs) {
    if (input.spec->dtype == DType::kString) {
      values.push_back(string_value(input));
      continue;
    }
    // The engine only reads its inputs; its interface does not say so. Empty tensors need an address all the same.
    static std::byte nothing{};
    std::byte* data = input.bytes.empty() ? &nothing : const_cast<std::byte*>(input.bytes.data());
    values.push_back(Ort::Value::CreateTensor(environment_->process->memory, data, input.bytes.size(), input.spec->shape.data(),
                                              input.spec->shape.size(),
                                              static_cast<ONNXTensorElementDataType>(input.spec->dtype)));
  }
  std::vector<Ort::Value> results;
  results.reserve(output_names_.size());
  std::vector<bool> is_placed(outputs.size());
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    if (output_sources_[i].from != OutputSource::From::kMade) continue;
    const TensorSpec& spec = outputs_[i];
    const auto bytes = byte_size(spec.dtype, spec.shape);
    if (bytes && *bytes > 0 && outputs[i].buffer.size() == *bytes) {
      results.push_back(Ort::Value::CreateTensor(environment_->process->memory, outputs[i].buffer.data(),
                                                 outputs[i].buffer.size(), spec.shape.data(), spec.shape.size(),
                                                 static_cast<ONNXTensorElementDataType>(spec.dtype)));
      is_placed[i] = true;
    } else {
      results.emplace_back(nullptr);
    }
  }
  if (!results.empty())
    session_.Run(run_options, input_names_.data(), values.data(), values.size(), output_names_.data(), results.data(),
                 results.size());
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    const OutputSource& source = output_sources_[i];
    RunOutput& output = outputs[i];
    output.spec = outputs_[i];
    output.bytes = {};
    output.owner.reset();
    if (source.from != OutputSource::From::kMade) {
      copy_repeated(source, inputs, outputs, output);
    } else if (is_placed[i]) {
      // What was made in the place that was given has its type and shape, or the run has failed.
      output.bytes = output.buffer;
    } else if (output_is_tensor_[i]) {
      TIDELINE_CHECK_OK(take(inputs, std::move(results[source.index]), output));
    }
  }
  return {};
}

Status GraphSession::take(std::span<const TensorView> inputs, Ort::Value made, RunOutput& output) const {
  if (!made.IsTensor()) return {};
  const auto info = made.GetTensorTypeAndShapeInfo();
  output.spec.dtype = dtype_of(info.GetElementType());
  output.spec.shape = info.GetShape();
  if (output.spec.dtype == DType::kString) return take_strings(made, output);
  const auto bytes = byte_size(output.spec.dtype, output.spec.shape);
  if (!bytes) return {};
  const std::span<const std::byte> data(static_cast<const std::byte*>(made.GetTensorRawData()), *bytes);
  // A view of an input lasts as long as the caller's memory, and the answer must last longer.
  if (std::any_of(inputs.begin(), inputs.end(), [&](const TensorView& input) { return overlap(data, input.bytes); })) {
    copy_to(output, data);
    return {};
  }
  struct Lent {
    std::shared_ptr<Environment> environment;
    Ort::Value value;
  };
  output.bytes = data;
  output.owner = std::make_shared<Lent>(Lent{environment_, std::move(made)});
  return {};
}

Result<std::vector<KernelTime>> GraphSession::kernel_times() {
  if (!profile_folder_) return Error{ErrorCode::kInvalidArgument, "the session was loaded without kernel_profile"};
  return guard("profiling", [&]() -> Result<std::vector<KernelTime>> {
    Ort::AllocatorWithDefaultOptions allocator;
    const std::string file = session_.EndProfilingAllocated(allocator).get();
    auto times = read_kernel_profile(file, profile_folder_->path() + "/optimized.onnx");
    if (times && has_safe_names_) {
      for (KernelTime& kernel : *times) {
        kernel.name = original_name(kernel.name);
        for (std::vector<std::string>* names : {&kernel.inputs, &kernel.outputs})
          for (std::string& name : *names) name = original_name(name);
      }
    }
    profile_folder_.reset();
    return times;
  });
}

}  // namespace tideline::ort
