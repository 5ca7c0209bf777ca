// The blocks at the head of a chain whose input is a series or sound. Pure and thread-safe.
//
//   series  float32[length,fields] --normalize--> the model's input
//   sound   a WAV file, uint8[n] --resample--> float32[m] --window--> float32[context+length]
//           [--log-mel or mfcc--> float32[frames,features]] --normalize--> the model's input
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "core/tensor/tensor.h"
#include "models/signal/signal_section.h"

namespace tideline {

// What a request carries of one window, without a name: the readings as they are, or encode_wav() at the model's rate.
// `window` has section.samples() * section.fields values, oldest first, the fields of a sample together; full scale of sound
// is 1. kInvalidArgument for another number of values.
Result<Tensor> window_tensor(const SignalSection& section, std::span<const float> window);

// `in` is the result of the step before, from wherever it came. Only the last step names its result. kInvalidArgument when type
// or shape do not fit the section, or a value is not finite; kCorrupt or kUnsupported for a WAV file that cannot be read.
// REQUIRES: `section` is fitted.
Result<Tensor> run_signal_step(InputStep step, const SignalSection& section, const TensorView& in);
// All of section.steps().
Result<Tensor> run_signal_steps(const SignalSection& section, const TensorView& in);

// What `step` reads, for a request of window_tensor(), with a name that says what it is.
TensorSpec signal_step_input(InputStep step, const SignalSection& section);
// Whether the size of that depends on the clip.
bool reads_any_length(InputStep step);
std::uint64_t signal_step_flops(InputStep step, const SignalSection& section);

// A deterministic window of plausible values, for measuring a model when no input is given.
std::vector<float> synthetic_window(const SignalSection& section);

}  // namespace tideline
