#include "runtime/executors/local_executor.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/tensor/strings.h"
#include "models/cores/shared_graph.h"
#include "models/engine/segment_session.h"
#include "models/model/streamed.h"
#include "models/output/score_margin.h"

namespace tideline {
namespace {

std::optional<std::size_t> position_by_name(const std::vector<TensorSpec>& specs, const std::string& name) {
  const auto found = std::ranges::find(specs, name, &TensorSpec::name);
  if (found == specs.end()) return std::nullopt;
  return static_cast<std::size_t>(found - specs.begin());
}

// The blocks from `first` up to the cut `end`. Their graph is shared, and their steps are this session's own.
Result<std::unique_ptr<Session>> load_local_blocks(const LoadedModel& loaded, const Chain& chain, std::uint32_t first,
                                                   std::uint32_t end, const EngineChoice& engine, const CancelToken& cancel) {
  const bool is_file = std::ranges::none_of(chain.blocks, &Block::is_step) && loaded.exits.empty() && loaded.exit_gates.empty();
  std::unique_ptr<Session> graph;
  if (is_file || (first < chain.output_cut() && chain.input_cut() < chain.output_cut())) {
    TIDELINE_TRY(const ByteSource onnx, is_file ? stream_model(loaded.model) : stream_onnx(loaded.model, chain, first, end - 1));
    TIDELINE_TRY(graph, cores::open_shared_graph(loaded.model.sha256(), onnx, engine, cancel));
  }
  if (is_file) return graph;
  TIDELINE_TRY(const StreamedSegment segment, stream_segment(loaded.model, chain, first, end - 1));
  TIDELINE_TRY(const std::uint64_t offset, onnx_offset(segment.bytes));
  TIDELINE_TRY(std::string head, segment.bytes.slice(0, offset).read());
  const std::string package = with_onnx_part(std::move(head), graph ? "elsewhere" : "");
  TIDELINE_TRY(const SegmentParts parts, parse_segment(package));
  return connect_segment(parts, std::move(graph));
}

class LocalExecutor final : public BlockingExecutor {
 public:
  explicit LocalExecutor(std::unique_ptr<Session> session) : session_(std::move(session)) {}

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

  const std::unique_ptr<Session> session_;
  std::size_t input_count_ = 0;
  std::vector<std::size_t> read_;  // for each input of the session, its position in a request
  std::vector<Output> results_;
};

Result<std::shared_ptr<Executor>> open_blocks(const LoadedModel& loaded, const Chain& chain, std::uint32_t first,
                                              std::uint32_t end, const EngineChoice& engine, const CancelToken& cancel) {
  TIDELINE_TRY(std::unique_ptr<Session> session, load_local_blocks(loaded, chain, first, end, engine, cancel));
  const auto executor = std::make_shared<LocalExecutor>(std::move(session));
  TIDELINE_CHECK_OK(executor->connect(chain.cuts[first].tensors, chain.cuts[end].tensors));
  return std::shared_ptr<Executor>(executor);
}

// A classifier in two parts, so that its scores can be read in front of the output steps.
class ScoringExecutor final : public BlockingExecutor {
 public:
  // `steps` is null if the model has none.
  ScoringExecutor(std::shared_ptr<Executor> ops, std::shared_ptr<Executor> steps, LogitReader reader)
      : ops_(std::move(ops)), steps_(std::move(steps)), reader_(reader) {}

 protected:
  Result<InferResponse> execute(const InferRequest& request) override {
    TIDELINE_TRY(InferResponse response, ops_->run(request));
    std::optional<ClassLogits> logits = reader_.read(response.outputs);
    if (!logits) return Error{ErrorCode::kInvalidArgument, "the model's scores for this input are not rows of its classes"};
    response.details = std::move(*logits);
    if (!steps_) return response;
    TIDELINE_TRY(InferResponse finished, steps_->run({.inputs = share_inputs(std::move(response.outputs))}));
    response.outputs = std::move(finished.outputs);
    response.stages.front().compute = response.latency += finished.latency;
    return response;
  }

 private:
  const std::shared_ptr<Executor> ops_, steps_;
  const LogitReader reader_;
};

}  // namespace

Result<std::shared_ptr<Executor>> open_local_executor(const LoadedModel& loaded, const EngineChoice& engine,
                                                      const CancelToken& cancel) {
  return open_blocks(loaded, loaded.chain, 0, loaded.chain.block_count(), engine, cancel);
}

Result<std::shared_ptr<Executor>> open_local_for_budget(const LoadedModel& loaded, const EngineChoice& engine,
                                                        const CancelToken& cancel) {
  Chain chain = loaded.chain;
  chain.output_steps = with_weak_boxes(chain.output_steps);
  const std::optional<LogitReader> reader = LogitReader::of_scores(loaded);
  if (!reader) return open_blocks(loaded, chain, 0, chain.block_count(), engine, cancel);
  TIDELINE_TRY(std::shared_ptr<Executor> ops, open_blocks(loaded, chain, 0, chain.output_cut(), engine, cancel));
  std::shared_ptr<Executor> steps;
  if (!chain.output_steps.empty()) {
    TIDELINE_TRY(steps, open_blocks(loaded, chain, chain.output_cut(), chain.block_count(), engine, cancel));
  }
  return std::shared_ptr<Executor>(std::make_shared<ScoringExecutor>(std::move(ops), std::move(steps), *reader));
}

}  // namespace tideline
