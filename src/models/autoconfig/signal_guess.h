// The input side of model.yaml for a model that takes no images, from its inputs and one sample: an array, a table of readings
// or a WAV file. Thread-safe.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "models/autoconfig/clues.h"
#include "models/autoconfig/output_guess.h"
#include "models/autoconfig/reading.h"

namespace tideline {

enum class SampleKind { kImage, kArray, kReadings, kSound };
// By its first bytes; tables by their names. Whatever is unknown counts as an image, whose decoder then names the problem.
SampleKind sample_kind(const std::string& path);

// For a trial run of the model.
struct TrialInputs {
  std::map<std::string, std::vector<std::int64_t>> shapes;  // of all inputs
  std::vector<Tensor> values;                               // of those that random numbers do not suit, the sample's first
  std::vector<TensorSpec> others;                           // the inputs that neither the sample nor a constant fills
};

// Sets `signal` and `constants` of reading.config, with their remarks. kUnsupported when the sample fits no input.
Result<TrialInputs> guess_signal(const Graph& graph, const Clues& clues, const std::string& sample, Reading& reading);

// The steps and characters of a speech recogniser that the hub's files declare. Nothing for other models; also, with a note in
// `reading`, where the step `ctc` cannot decode it.
std::optional<OutputGuess> guess_transcript(const std::vector<Tensor>& outputs, const Clues& clues, Reading& reading);

// Pairs `others` with outputs of the same type and shape as reading.config.state, and removes those from `outputs`.
void guess_state(const std::vector<TensorSpec>& others, std::vector<Tensor>& outputs, Reading& reading);

}  // namespace tideline
