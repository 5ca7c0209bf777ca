// Likely ways in which a model's outputs are boxes. Internal to reading/; pure, thread-safe.
#pragma once

#include <string>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/autoconfig/clues.h"
#include "models/autoconfig/output_guess.h"
#include "models/output/output_section.h"

namespace tideline {

// An output with its values as floats; empty where they are no numbers.
struct Numbers {
  TensorSpec spec;
  std::vector<float> values;
  std::int64_t dim(std::size_t from_the_end) const { return spec.shape[spec.shape.size() - 1 - from_the_end]; }
  std::size_t rank() const { return spec.shape.size(); }
};
std::vector<Numbers> numbers_of(const std::vector<Tensor>& outputs);

struct BoxGuess {
  std::vector<std::size_t> outputs;  // that the step reads, in this order
  OutputStep step;
  bool overlap = true;  // boxes of one object overlap, and `nms` has to choose
  Family family = Family::kOther;
  std::string why;
  std::vector<std::string> notes = {};
  // What the reading rests on beside the numbers of the trial run.
  enum class Basis : std::uint8_t {
    kNumbers,   // nothing: without a box to judge by it is not taken
    kLayout,    // the types and shapes of the outputs, which one family of exporters writes
    kDeclared,  // the exporter's metadata, the names of the outputs, or config.json
  };
  Basis basis = Basis::kNumbers;
};
// The likeliest first.
std::vector<BoxGuess> likely_boxes(const std::vector<Numbers>& outputs, const Clues& clues, std::uint32_t width,
                                   std::uint32_t height);

}  // namespace tideline
