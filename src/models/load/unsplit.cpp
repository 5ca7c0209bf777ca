#include "models/load/unsplit.h"

#include <map>
#include <string_view>

#include "core/base/text.h"
#include "models/engine/load_streamed.h"
#include "models/input/input_steps.h"
#include "models/load/piecewise_session.h"
#include "models/load/signal_input.h"
#include "models/model/streamed.h"
#include "models/output/output_steps.h"
#include "models/signal/signal_steps.h"

namespace tideline {
namespace {

Status check(const CancelToken& cancel) {
  if (cancel.cancelled()) return Error{ErrorCode::kCancelled, "running the unsplit model was cancelled"};
  return {};
}

// What the input steps make of a picture's file.
Result<Tensor> prepare(const InputSection& section, const Tensor& file, const CancelToken& cancel) {
  TIDELINE_TRY(const Tensor pixels, run_input_step(InputStep::kDecode, section, view(file)));
  TIDELINE_CHECK_OK(check(cancel));
  TIDELINE_TRY(const Tensor resized, run_input_step(InputStep::kResize, section, view(pixels)));
  TIDELINE_CHECK_OK(check(cancel));
  return run_input_step(InputStep::kNormalize, section, view(resized));
}

}  // namespace

Result<Unsplit> Unsplit::load(const LoadedModel& loaded, const SessionOptions& options) {
  return load(loaded, loaded.chain, options);
}

Result<Unsplit> Unsplit::load(const LoadedModel& loaded, const Chain& chain, const SessionOptions& options) {
  if (is_too_large_to_load(loaded.model))
    return Unsplit(chain, make_piecewise_session(*loaded.engine, loaded.model, chain, options.optimize));
  const std::uint32_t first = chain.input_cut();
  // The file's own ops; of a model with exits only those of the way that is taken.
  const bool has_exits = !loaded.exits.empty() || !loaded.exit_gates.empty();
  TIDELINE_TRY(const ByteSource onnx,
               has_exits ? stream_onnx(loaded.model, chain, first, chain.output_cut() - 1) : stream_model(loaded.model));
  TIDELINE_TRY(auto ops, load_streamed(*loaded.engine, onnx, options));
  return Unsplit(chain, std::move(ops));
}

Unsplit Unsplit::in_pieces(const LoadedModel& loaded) {
  return {loaded.chain, make_piecewise_session(*loaded.engine, loaded.model, loaded.chain, true)};
}

Result<std::vector<Tensor>> Unsplit::run(const std::vector<Tensor>& inputs, const CancelToken& cancel) {
  TIDELINE_TRY(std::vector<Tensor> made, run_ops(inputs, cancel));
  return finish(std::move(made), cancel);
}

Result<std::vector<Tensor>> Unsplit::run_ops(const std::vector<Tensor>& inputs, const CancelToken& cancel) {
  const Chain& chain = *chain_;
  const std::vector<TensorSpec>& given = chain.cuts.front().tensors;
  if (inputs.size() != given.size())
    return Error{ErrorCode::kInvalidArgument,
                 "the model has " + std::to_string(given.size()) + " inputs, given are " + std::to_string(inputs.size())};
  std::map<std::string_view, TensorView> values;
  for (std::size_t i = 0; i < given.size(); ++i) values[given[i].name] = view(inputs[i]);
  Tensor prepared;
  if (const auto picture = picture_tensor(chain)) {
    TIDELINE_TRY(prepared, prepare(*chain.input, inputs[*picture], cancel));
    values[chain.cuts[kInputSteps].tensors[*picture].name] = view(prepared);
  } else if (const auto signal = signal_tensor(chain)) {
    TIDELINE_TRY(prepared, run_signal_steps(*chain.signal, view(inputs[*signal])));
    values[chain.signal->tensor] = view(prepared);
  }
  const auto find = [&](const std::string& name) -> Result<TensorView> {
    const auto found = values.find(name);
    if (found == values.end()) return Error{ErrorCode::kInternal, "the unsplit model has no tensor " + printable(name)};
    return found->second;
  };
  std::vector<TensorView> read;
  for (const TensorSpec& spec : ops_->inputs()) {
    TIDELINE_TRY(const TensorView value, find(spec.name));
    read.push_back(value);
  }
  std::vector<RunOutput> made(ops_->outputs().size());
  TIDELINE_CHECK_OK(ops_->run(read, made, {.cancel = &cancel}));
  // An input that comes out again is there already, as it was given.
  for (std::size_t i = 0; i < made.size(); ++i)
    values.try_emplace(ops_->outputs()[i].name, TensorView{&made[i].spec, made[i].bytes});

  std::vector<Tensor> answer;
  for (const TensorSpec& spec : chain.cuts[chain.output_cut()].tensors) {
    TIDELINE_TRY(const TensorView value, find(spec.name));
    answer.push_back({*value.spec, Buffer::copy_of(value.bytes)});
  }
  return answer;
}

Result<std::vector<Tensor>> Unsplit::finish(std::vector<Tensor> made, const CancelToken& cancel) const {
  const auto state = made.end() - static_cast<std::ptrdiff_t>(chain_->state.size());
  std::vector<Tensor> answer(std::make_move_iterator(made.begin()), std::make_move_iterator(state));
  for (const OutputStep& step : chain_->output_steps) {
    TIDELINE_CHECK_OK(check(cancel));
    std::vector<TensorView> views;
    for (const Tensor& tensor : answer) views.push_back(view(tensor));
    TIDELINE_TRY(std::vector<Tensor> next, run_output_step(step, views));
    answer = std::move(next);
  }
  std::move(state, made.end(), std::back_inserter(answer));
  for (std::size_t i = 0; i < answer.size(); ++i) answer[i].spec.name = chain_->cuts.back().tensors[i].name;
  return answer;
}

}  // namespace tideline
