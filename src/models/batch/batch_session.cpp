#include "models/batch/batch_session.h"

#include <algorithm>
#include <utility>

#include "core/tensor/lists.h"
#include "models/batch/open_batch.h"
#include "models/engine/segment_session.h"
#include "models/load/compare.h"
#include "models/signal/signal_steps.h"

namespace tideline {
namespace {

// A larger model takes too long for its requests to be batched, and larger windows do not arrive together.
constexpr Bytes kBatchedPackageBytesMax = 4 << 20;
constexpr Bytes kBatchedWindowValuesMax = 2048;
constexpr std::size_t kTrialRows = 3;

Error uneven_rows() { return {ErrorCode::kInvalidArgument, "a tensor does not have one row for each window"}; }

Tensor tensor_of(const RunOutput& output) { return {output.spec, Buffer::copy_of(output.bytes)}; }

}  // namespace

std::unique_ptr<BatchSession> BatchSession::open(Engine& engine, std::string_view package, Session& single,
                                                 const SessionOptions& options) {
  if (package.size() > kBatchedPackageBytesMax || engine.device() != "cpu" || !single.has_input_steps()) return nullptr;
  auto parts = parse_segment(package);
  if (!parts || !parts->signal || parts->inputs.size() != 1) return nullptr;
  const SignalSection section = parts->signal.value_or(SignalSection());
  if (section.is_sound() || Bytes{section.samples()} * section.fields > kBatchedWindowValuesMax) return nullptr;
  const std::optional<std::string> onnx = with_open_batch(parts->onnx);
  auto graph = onnx ? engine.load_onnx(*onnx, options) : Error{};
  if (!graph) return nullptr;
  std::unique_ptr<BatchSession> batch(new BatchSession(single));
  batch->graph_ = std::move(*graph);
  if (!parts->output_steps.empty()) {
    parts->steps.clear();
    parts->inputs = batch->graph_->outputs();
    auto steps = connect_segment(*parts, nullptr);
    if (!steps) return nullptr;
    batch->output_steps_ = std::move(*steps);
  }
  const Result<bool> agrees = batch->agrees(section, {.deadline = options.deadline, .cancel = options.cancel});
  return agrees && *agrees ? std::move(batch) : nullptr;
}

Result<bool> BatchSession::agrees(const SignalSection& section, const RunOptions& options) const {
  std::vector<float> values = synthetic_window(section);
  std::vector<Tensor> windows(kTrialRows);
  for (Tensor& window : windows) {
    TIDELINE_TRY(window, window_tensor(section, values));
    std::ranges::rotate(values, values.begin() + section.fields);
  }
  const std::vector<TensorView> views = views_of(windows);
  TIDELINE_TRY(const std::vector<Row> rows, run(views, options));
  const auto is_close = [](const RunOutput& alone, const RunOutput& batched) {
    return alone.spec == batched.spec && compare(tensor_of(alone), tensor_of(batched)).is_within_tolerance;
  };
  for (std::size_t i = 0; i < kTrialRows; ++i) {
    Row alone(single_.outputs().size());
    TIDELINE_CHECK_OK(single_.run({&views[i], 1}, alone, options));
    if (!std::ranges::equal(alone, rows[i], is_close)) return false;
  }
  return true;
}

Result<Tensor> BatchSession::stack(std::span<const TensorView> windows, const RunOptions& options) const {
  Tensor stacked;
  for (std::size_t i = 0; i < windows.size(); ++i) {
    TIDELINE_TRY(const Tensor row, single_.run_input_steps(windows.subspan(i, 1), options));
    if (i == 0) stacked = {row.spec, Buffer(windows.size() * row.data.size())};
    if (row.spec.shape.empty() || row.spec != stacked.spec) return uneven_rows();
    std::ranges::copy(row.data.span(), stacked.data.span().subspan(i * row.data.size()).begin());
  }
  stacked.spec.shape.front() = std::ssize(windows);
  return stacked;
}

Result<std::vector<BatchSession::Row>> BatchSession::run(std::span<const TensorView> windows, const RunOptions& options) const {
  TIDELINE_TRY(const Tensor stacked, stack(windows, options));
  const TensorView input = view(stacked);
  Row made(graph_->outputs().size());
  TIDELINE_CHECK_OK(graph_->run({&input, 1}, made, options));
  std::vector<Row> rows(windows.size());
  for (RunOutput& all : made) {
    if (all.spec.shape.empty() || std::exchange(all.spec.shape.front(), 1) != std::ssize(rows)) return uneven_rows();
    const std::size_t bytes = all.bytes.size() / rows.size();
    for (std::size_t i = 0; i < rows.size(); ++i) rows[i].emplace_back(all).bytes = all.bytes.subspan(i * bytes, bytes);
  }
  if (!output_steps_) return rows;
  for (Row& row : rows) {
    const Row of_graph = std::exchange(row, Row(output_steps_->outputs().size()));
    std::vector<TensorView> read(of_graph.size());
    std::ranges::transform(of_graph, read.begin(), [](const RunOutput& one) { return TensorView{&one.spec, one.bytes}; });
    TIDELINE_CHECK_OK(output_steps_->run(read, row, options));
  }
  return rows;
}

}  // namespace tideline
