#include "models/engine/engine_rules.h"

#include <algorithm>
#include <cstring>

#include "core/base/error_reason.h"
#include "core/base/text.h"
#include "core/tensor/strings.h"

namespace tideline {
namespace {

bool fits_declared(const TensorSpec& declared, const TensorSpec& given) {
  if (declared.dtype != given.dtype) return false;
  if (!has_rank(declared.shape)) return std::all_of(given.shape.begin(), given.shape.end(), [](auto dim) { return dim >= 0; });
  if (declared.shape.size() != given.shape.size()) return false;
  for (std::size_t i = 0; i < declared.shape.size(); ++i) {
    if (given.shape[i] < 0 || (declared.shape[i] != kUnknownDim && declared.shape[i] != given.shape[i])) return false;
  }
  return true;
}

}  // namespace

Status check_engine_options(const EngineOptions& options) {
  if (options.threads < 1 || options.threads > limits::kEngineThreadsMax) {
    return Error{ErrorCode::kInvalidArgument, "threads must be 1 to " + std::to_string(limits::kEngineThreadsMax) + ", not " +
                                                  std::to_string(options.threads)};
  }
  if (options.concurrent_runs < 1 || options.concurrent_runs > limits::kEngineThreadsMax / options.threads) {
    return Error{ErrorCode::kInvalidArgument, "workers times threads must be 1 to " + std::to_string(limits::kEngineThreadsMax)};
  }
  return {};
}

Error stopped_error(Watchdog::Reason reason, std::string_view doing) {
  if (reason == Watchdog::Reason::kMemory)
    return Error{ErrorCode::kOverloaded, std::string(doing) + " the model needs more memory than is available",
                 ErrorReason::kMemoryLimit};
  if (reason == Watchdog::Reason::kCancelled) {
    return Error{ErrorCode::kCancelled, std::string(doing) + " the model was cancelled"};
  }
  return Error{ErrorCode::kDeadlineExceeded, std::string(doing) + " the model took longer than its deadline allows"};
}

Status check_not_stopped(const std::optional<SteadyTime>& deadline, const CancelToken* cancel, std::string_view doing) {
  if (cancel != nullptr && cancel->cancelled()) return stopped_error(Watchdog::Reason::kCancelled, doing);
  if (deadline && *deadline <= std::chrono::steady_clock::now()) return stopped_error(Watchdog::Reason::kDeadline, doing);
  return {};
}

Status check_run_inputs(const Session& session, std::span<const TensorView> inputs, std::span<const RunOutput> outputs) {
  const std::vector<TensorSpec>& declared = session.inputs();
  if (inputs.size() != declared.size() || outputs.size() != session.outputs().size()) {
    return Error{ErrorCode::kInvalidArgument, "the model has " + std::to_string(declared.size()) + " inputs and " +
                                                  std::to_string(session.outputs().size()) + " outputs, given are " +
                                                  std::to_string(inputs.size()) + " and " + std::to_string(outputs.size())};
  }
  for (std::size_t i = 0; i < inputs.size(); ++i) TIDELINE_CHECK_OK(check_run_input(declared[i], inputs[i]));
  return {};
}

Status check_run_input(const TensorSpec& declared, const TensorView& input) {
  if (input.spec == nullptr || !fits_declared(declared, *input.spec))
    return Error{ErrorCode::kInvalidArgument, "input " + printable(declared.name) + " must be " + describe(declared) + ", not " +
                                                  (input.spec == nullptr ? std::string("missing") : describe(*input.spec))};
  if (Status data = check_tensor_data(input); !data)
    return with_context(std::move(data).error(), "input " + printable(declared.name));
  return {};
}

void copy_to(RunOutput& output, std::span<const std::byte> bytes) {
  if (!bytes.empty() && output.buffer.size() == bytes.size()) {
    std::memcpy(output.buffer.data(), bytes.data(), bytes.size());
    output.bytes = output.buffer;
    output.owner.reset();
    return;
  }
  auto owner = std::make_shared<Buffer>(Buffer::copy_of(bytes));
  output.bytes = owner->span();
  output.owner = std::move(owner);
}

std::vector<OutputSource> output_sources(std::span<const TensorSpec> inputs, std::span<const TensorSpec> outputs) {
  const auto position = [](std::span<const TensorSpec> specs, const std::string& name) {
    return static_cast<std::size_t>(std::ranges::find(specs, name, &TensorSpec::name) - specs.begin());
  };
  std::vector<OutputSource> sources;
  std::size_t made = 0;
  for (std::size_t i = 0; i < outputs.size(); ++i) {
    const std::size_t input = position(inputs, outputs[i].name);
    const std::size_t earlier = position(outputs.first(i), outputs[i].name);
    if (input < inputs.size())
      sources.push_back({OutputSource::From::kInput, input});
    else if (earlier < i)
      sources.push_back({OutputSource::From::kEarlierOutput, earlier});
    else
      sources.push_back({OutputSource::From::kMade, made++});
  }
  return sources;
}

void copy_repeated(const OutputSource& source, std::span<const TensorView> inputs, std::span<const RunOutput> outputs,
                   RunOutput& output) {
  const bool is_input = source.from == OutputSource::From::kInput;
  output.spec.shape = is_input ? inputs[source.index].spec->shape : outputs[source.index].spec.shape;
  copy_to(output, is_input ? inputs[source.index].bytes : outputs[source.index].bytes);
}

}  // namespace tideline
