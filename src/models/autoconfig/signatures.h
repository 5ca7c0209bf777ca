// The table of export signatures: the only place that says which outputs are boxes, and in which layout. A row applies only if
// it has a role for every output. docs/internals/init.md lists the rows. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "models/autoconfig/box_fit.h"
#include "models/autoconfig/output_guess.h"
#include "models/autoconfig/trial_outputs.h"

namespace tideline {

struct Recognition {
  std::optional<OutputGuess> detector = {};
  std::string_view model_type = {};    // Frigate's name for the layout, if it has one
  BoxFit best_fit = BoxFit::kRefused;  // without a detector: how far the best row came
  std::string_view objection = {};     // without a detector: what speaks against a row whose boxes looked plausible
  // Without a detector: the classes of a declared layout that fails only by the number of the model's labels; else 0.
  std::int64_t classes_despite_labels = 0;
};

// `outputs` are the tensors of `trial`. A `model_type` is the user's statement of the layout: only its rows are tried, and they
// need no other evidence.
Recognition recognise_detector(const std::vector<Tensor>& outputs, const TrialOutputs& trial, std::string_view model_type = {});

// The exporter of each row.
std::vector<std::string_view> known_exporters();

}  // namespace tideline
