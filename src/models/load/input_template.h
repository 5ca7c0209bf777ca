// InputTemplate: what a source needs to build the requests of a model, without its weights. A value; copies share the tensors.
//
//   TIDELINE_TRY(std::vector<Tensor> inputs, input_template(loaded).with_window(window));
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/signal/signal_section.h"

namespace tideline {

struct LoadedModel;

struct InputTemplate {
  // One for each input: the constants and the initial state. Of the one at `position` only the name counts.
  std::shared_ptr<const std::vector<Tensor>> values = nullptr;
  std::size_t position = 0;
  std::optional<SignalSection> signal = {};
  // A model that gives reasons judges the latest reading, and must not be blind until its window has filled again.
  bool spans_gaps = false;

  std::vector<Tensor> with_image(std::string_view file) const;
  // kInvalidArgument without `signal`, or for a window of another size.
  Result<std::vector<Tensor>> with_window(std::span<const float> window) const;
};

// Refers to the model's sample, so `loaded` must outlive it.
InputTemplate input_template(const LoadedModel& loaded);

}  // namespace tideline
