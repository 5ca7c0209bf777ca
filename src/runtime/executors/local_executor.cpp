#include "runtime/executors/local_executor.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/tensor/strings.h"
#include "models/cores/elastic_session.h"
#include "models/engine/load_streamed.h"
#include "models/model/streamed.h"
#include "models/output/score_margin.h"

namespace tideline {
namespace {

std::optional<std::size_t> position_by_name(const std::vector<TensorSpec>& specs, const std::string& name) {
  const auto found = std::ranges::find(specs, name, &TensorSpec::name);
  if (found == specs.end()) return std::nullopt;
  return static_cast<std::size_t>(found - specs.begin());
}

Result<ByteSource> whole_model_bytes(const LoadedModel& loaded, const Chain& chain) {
  if (std::ranges::none_of(chain.blocks, &Block::is_step) && loaded.exits.empty() && loaded.exit_gates.empty())
    return stream_model(loaded.model);
  TIDELINE_TRY(StreamedSegment segment, stream_segment(loaded.model, chain, 0, chain.block_count() - 1));
  return std::move(segment.bytes);
}

Result<std::unique_ptr<Session>> load_whole_model(const ByteSource& bytes, Engine& engine, bool is_elastic,
                                                  const CancelToken& cancel) {
  const SessionOptions first{.deadline = std::nullopt, .cancel = &cancel};
  const auto load = [&engine, bytes](const SessionOptions& options) { return load_streamed(engine, bytes, options); };
  if (!is_elastic || engine.threads() == 1) return load(first);
  // Most programs send one request at a time, and so never need a second copy.
  using cores::ElasticSession;
  const ElasticSession::Options options{
      .cores = engine.threads(), .start = ElasticSession::Start::kWide, .bytes = bytes.size(), .load = load};
  TIDELINE_TRY(std::unique_ptr<Session> session, ElasticSession::open(options, first));
  return session;
}

class LocalExecutor final : public BlockingExecutor {
 public:
  LocalExecutor(std::unique_ptr<Engine> engine, std::unique_ptr<Session> session)
      : engine_(std::move(engine)), session_(std::move(session)) {}

  // A session omits inputs that it does not read, and outputs that are inputs.
  Status connect(const std::vector<TensorSpec>& inputs, const std::vector<TensorSpec>& outputs) {
    input_count_ = inputs.size();
    for (const TensorSpec& spec : session_->inputs()) {
      const auto position = position_by_name(inputs, spec.name);
      if (!position) return Error{ErrorCode::kInternal, fmt::format("the model has no input '{}'", printable(spec.name))};
      read_.push_back(*position);
    }
    for (const TensorSpec& spec : outputs) {
      const auto made = position_by_name(session_->outputs(), spec.name);
      const auto position = made ? made : position_by_name(inputs, spec.name);
      if (!position || (made && !is_tensor_type(session_->outputs()[*made].dtype)))
        return Error{ErrorCode::kUnsupported,
                     fmt::format("the model's output '{}' is not a numeric, boolean or string tensor; select the others "
                                 "with output.tensors in model.yaml",
                                 printable(spec.name))};
      results_.push_back({spec.name, made.has_value(), *position});
    }
    return {};
  }

 protected:
  Result<InferResponse> execute(const InferRequest& request) override {
    const SteadyTime began = std::chrono::steady_clock::now();
    const std::vector<Tensor>& given = *request.inputs;
    if (given.size() != input_count_)
      return Error{ErrorCode::kInvalidArgument, fmt::format("the model has {} inputs, not {}", input_count_, given.size())};
    std::vector<TensorView> inputs;
    for (const std::size_t position : read_) inputs.push_back(view(given[position]));
    std::vector<RunOutput> made(session_->outputs().size());
    TIDELINE_CHECK_OK(session_->run(inputs, made, {.deadline = began + request.timeout, .cancel = &request.cancel}));
    InferResponse response;
    for (const Output& result : results_) {
      const TensorView value =
          result.is_made ? TensorView{&made[result.position].spec, made[result.position].bytes} : view(given[result.position]);
      response.outputs.push_back({*value.spec, Buffer::copy_of(value.bytes)});
      response.outputs.back().spec.name = result.name;
    }
    response.latency = std::chrono::steady_clock::now() - began;
    response.stages = {{.node = "local", .compute = response.latency}};
    return response;
  }

 private:
  struct Output {
    std::string name;
    bool is_made = false;  // by the session; otherwise it is an input
    std::size_t position = 0;
  };

  const std::unique_ptr<Engine> engine_;
  const std::unique_ptr<Session> session_;
  std::size_t input_count_ = 0;
  std::vector<std::size_t> read_;  // for each input of the session, its position in a request
  std::vector<Output> results_;
};

Result<std::shared_ptr<Executor>> open_chain(const LoadedModel& loaded, const Chain& chain, const EngineOptions& options,
                                             const CancelToken& cancel) {
  TIDELINE_TRY(std::unique_ptr<Engine> engine, make_engine(options));
  TIDELINE_TRY(const ByteSource bytes, whole_model_bytes(loaded, chain));
  TIDELINE_TRY(std::unique_ptr<Session> session, load_whole_model(bytes, *engine, options.is_elastic, cancel));
  const auto executor = std::make_shared<LocalExecutor>(std::move(engine), std::move(session));
  TIDELINE_CHECK_OK(executor->connect(chain.cuts.front().tensors, chain.cuts.back().tensors));
  return std::shared_ptr<Executor>(executor);
}

}  // namespace

Result<std::shared_ptr<Executor>> open_local_executor(const LoadedModel& loaded, const EngineOptions& options,
                                                      const CancelToken& cancel) {
  return open_chain(loaded, loaded.chain, options, cancel);
}

Result<std::shared_ptr<Executor>> open_local_with_weak_boxes(const LoadedModel& loaded, const EngineOptions& options,
                                                             const CancelToken& cancel) {
  Chain chain = loaded.chain;
  chain.output_steps = with_weak_boxes(chain.output_steps);
  return open_chain(loaded, chain, options, cancel);
}

}  // namespace tideline
