#include "models/load/input_template.h"

#include <cstdint>
#include <utility>

#include "models/load/signal_input.h"
#include "models/output/reason_output.h"
#include "models/signal/signal_steps.h"

namespace tideline {
namespace {

std::vector<Tensor> filled_in(const InputTemplate& form, Tensor frame) {
  const std::vector<Tensor>& values = *form.values;
  std::vector<Tensor> inputs(values.size());
  frame.spec.name = values[form.position].spec.name;
  inputs[form.position] = std::move(frame);
  for (std::size_t i = 0; i < inputs.size(); ++i) {
    if (i == form.position) continue;
    inputs[i].spec = values[i].spec;
    inputs[i].data = Buffer::copy_of(values[i].data.span());
  }
  return inputs;
}

}  // namespace

std::vector<Tensor> InputTemplate::with_image(std::string_view file) const {
  Tensor image{{"", DType::kUint8, {static_cast<std::int64_t>(file.size())}}, {}};
  image.data = Buffer::copy_of(std::as_bytes(std::span(file)));
  return filled_in(*this, std::move(image));
}

Result<std::vector<Tensor>> InputTemplate::with_window(std::span<const float> window) const {
  if (!signal) return Error{ErrorCode::kInvalidArgument, "the model takes no windows: give its model.yaml an `input.window`"};
  TIDELINE_TRY(Tensor tensor, window_tensor(*signal, window));
  return filled_in(*this, std::move(tensor));
}

InputTemplate input_template(const LoadedModel& loaded) {
  const bool has_reasons =
      loaded.chain.signal && std::ranges::count(loaded.chain.cuts.back().tensors, kReasonOutput, &TensorSpec::name) > 0;
  return {.values = {std::shared_ptr<void>(), &loaded.sample},
          .position = signal_tensor(loaded.chain).value_or(picture_tensor(loaded.chain).value_or(0)),
          .signal = loaded.chain.signal,
          .spans_gaps = has_reasons && loaded.chain.state.empty()};
}

}  // namespace tideline
