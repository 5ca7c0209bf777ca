#include "runtime/executors/divided_layer.h"

#include <algorithm>
#include <future>
#include <utility>

#include <fmt/format.h>

#include "core/tensor/lists.h"
#include "models/load/local_blocks.h"
#include "models/model/segment.h"
#include "models/neurons/dense_layer.h"
#include "runtime/executors/divided_executor.h"

namespace tideline {
namespace {

std::vector<float> float_values(const Tensor& tensor) {
  std::vector<float> values(tensor.data.size() / sizeof(float));
  std::ranges::copy(tensor.data.span().first(values.size() * sizeof(float)), reinterpret_cast<std::byte*>(values.data()));
  return values;
}

Tensor float_tensor(TensorSpec spec, const std::vector<float>& values) {
  return {.spec = std::move(spec), .data = Buffer::copy_of(std::as_bytes(std::span(values)))};
}

std::size_t last_dimension(const TensorSpec& spec) { return static_cast<std::size_t>(spec.shape.back()); }

}  // namespace

Result<DividedLayer::Division> DividedLayer::divide(const LoadedModel& loaded, std::uint32_t block, const PlanNeurons& how,
                                                    const Control& control) {
  TIDELINE_TRY(const DenseLayer dense, DenseLayer::read(*loaded.engine, loaded.model, loaded.chain, block));
  NeuronPartition partition =
      how.clusters ? partition_clusters(dense.weights(), how.shares, how.outliers) : partition_rows(dense.weights(), how.shares);
  for (OutlierWeight& outlier : partition.outliers) outlier.weight *= dense.scale();
  const std::string name = fmt::format("{}, neurons of block {}", loaded.chain.model_name, block);
  std::vector<NodePart> parts(partition.parts.size());
  for (std::size_t i = 0; i < parts.size(); ++i) {
    control.report({"Dividing layers", i, parts.size(), ""});
    const NeuronPart& own = partition.parts[i];
    if (own.neurons.empty()) continue;
    std::vector<Tensor> sample;
    sample.push_back(DividedExecutor::zeros_of(part_input(loaded.chain.cuts[block].tensors.front(), own)));
    TIDELINE_TRY(parts[i], DividedExecutor::make_part(loaded, dense.part_onnx(own), name, sample, control));
  }
  return Division{std::move(partition), std::move(parts)};
}

Result<std::unique_ptr<DividedLayer>> DividedLayer::make(const LoadedModel& loaded, std::uint32_t block, const PlanNeurons& how,
                                                         std::vector<TilingNode::Setup>& setups, const Control& control) {
  TIDELINE_TRY(Division division, divide(loaded, block, how, control));
  std::unique_ptr<DividedLayer> layer(new DividedLayer(loaded.chain, block));
  layer->outliers_ = std::move(division.partition.outliers);
  for (std::size_t i = 0; i < division.parts.size(); ++i) {
    const NodePart& part = division.parts[i];
    const auto load = [&loaded, part](const CancelToken& /*cancel*/) -> Result<Standby> {
      TIDELINE_TRY(const Segment segment, extract_segment(*part.model, *part.chain, 0, 0));
      TIDELINE_TRY(const std::shared_ptr<Session> session, loaded.engine->load(segment.bytes, {}));
      return Standby([session](const std::vector<Tensor>& inputs, const Frame& frame) {
        return run_here(*session, inputs, frame.deadline, frame.cancel);
      });
    };
    layer->workers_.push_back({std::move(division.partition.parts[i]), setups[i].parts.size(), load});
    if (part.model) setups[i].parts.push_back(part);
  }
  return layer;
}

DividedLayer::DividedLayer(const HostedLayer& hosted, std::vector<std::vector<wire::StartStream>>& plans, const Open& open)
    : block_(hosted.block), input_(hosted.input), output_(hosted.output) {
  for (std::size_t i = 0; i < hosted.parts.size(); ++i) {
    const HostedLayer::Part& part = hosted.parts[i];
    const auto load = [open, plan = part.standby](const CancelToken& cancel) -> Result<Standby> {
      const std::shared_ptr<TilingNode> node = open(plan);
      DeployReport report;
      TIDELINE_CHECK_OK(node->deploy({.cancel = cancel}, report));
      return Standby([node](const std::vector<Tensor>& inputs, const Frame& frame) -> Result<std::vector<Tensor>> {
        const RunRequest request{.timeout = frame.deadline - std::chrono::steady_clock::now(), .cancel = frame.cancel};
        TIDELINE_TRY(RunAnswer answer, node->run(0, views_of(inputs), request, TilingNode::Drop::kOnLostPlan));
        return std::move(answer.outputs);
      });
    };
    workers_.push_back({part.neurons, plans[i].size(), load});
    if (!part.neurons.neurons.empty()) plans[i].push_back(part.plan);
  }
}

std::vector<Tensor> DividedLayer::inputs_of(const Worker& worker, std::span<const float> input) const {
  std::vector<Tensor> inputs;
  inputs.push_back(
      float_tensor(part_input(input_, worker.neurons), gather_columns(worker.neurons, input, last_dimension(input_))));
  return inputs;
}

Result<std::vector<float>> DividedLayer::neurons_of(std::size_t index, const Result<RunAnswer>& answer,
                                                    std::span<const float> input, const Frame& frame) {
  Worker& worker = workers_[index];
  const Bytes expected = input.size_bytes() / last_dimension(input_) * worker.neurons.neurons.size();
  if (answer && answer->outputs.size() == 1 && answer->outputs.front().data.size() == expected) {
    worker.standby = nullptr;
    return float_values(answer->outputs.front());
  }
  if (frame.cancel.cancelled()) return Error{ErrorCode::kCancelled, "interrupted"};
  if (std::chrono::steady_clock::now() >= frame.deadline)
    return Error{ErrorCode::kDeadlineExceeded, "the layer was not done before the deadline"};
  frame.failures[index] = answer ? "the node returned other neurons than were requested" : answer.error().message;
  if (!worker.standby) {
    TIDELINE_TRY(worker.standby, worker.load_standby(frame.cancel));
  }
  TIDELINE_TRY(const std::vector<Tensor> outputs, worker.standby(inputs_of(worker, input), frame));
  if (outputs.size() != 1 || outputs.front().data.size() != expected)
    return Error{ErrorCode::kInvalidArgument, "the source computed other neurons than were requested"};
  return float_values(outputs.front());
}

Result<Tensor> DividedLayer::run(const Tensor& input, const Frame& frame) {
  const SteadyTime began = std::chrono::steady_clock::now();
  if (input.spec.dtype != DType::kFloat32 || input.spec.shape != input_.shape ||
      input.data.size() != byte_size(input_.dtype, input_.shape).value())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("block {} received {}, but was divided for {}", block_, describe(input.spec), describe(input_))};
  const std::vector<float> values = float_values(input);
  const std::size_t outputs = last_dimension(output_);
  std::vector<std::future<Result<RunAnswer>>> answers(workers_.size());
  for (std::size_t i = 0; i < workers_.size(); ++i) {
    if (workers_[i].neurons.neurons.empty()) continue;
    const auto task = std::make_shared<std::packaged_task<Result<RunAnswer>()>>(
        [call = frame.call, i, part = workers_[i].number, inputs = inputs_of(workers_[i], values)] {
          return call(i, part, inputs);
        });
    answers[i] = task->get_future();
    if (!frame.pool.post([task] { (*task)(); })) (*task)();
  }
  const std::vector<float> sums = outlier_sums(outliers_, values, last_dimension(input_), outputs);
  // Each call ends by its timeout.
  for (const auto& answer : answers)
    if (answer.valid()) answer.wait();
  std::vector<float> merged(sums.size());
  TilingDetails::Layer report{.block = block_, .outliers = outliers_.size()};
  for (std::size_t i = 0; i < workers_.size(); ++i) {
    const NeuronPart& part = workers_[i].neurons;
    report.parts.push_back({.neurons = part.neurons.size(), .inputs = part.inputs.size()});
    if (!answers[i].valid()) continue;
    const Result<RunAnswer> answer = answers[i].get();
    TIDELINE_TRY(const std::vector<float> neurons, neurons_of(i, answer, values, frame));
    scatter_neurons(part, neurons, merged, outputs);
    if (answer)
      for (const StageReport& stage : answer->stages) frame.details.nodes[i].busy += stage.compute;
  }
  // Adding zeros would change the sign of a negative zero.
  if (!outliers_.empty()) std::ranges::transform(merged, sums, merged.begin(), std::plus<>());
  report.time = std::chrono::steady_clock::now() - began;
  frame.details.layers.push_back(std::move(report));
  return float_tensor(output_, merged);
}

}  // namespace tideline
