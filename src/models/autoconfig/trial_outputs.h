// The outputs of a trial run as numbers, with what else is known about the model. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <initializer_list>
#include <string_view>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/autoconfig/clues.h"

namespace tideline {

// An output with its values as floats. `values` is empty if they are not numbers.
struct Numbers {
  TensorSpec spec;
  std::vector<float> values;

  std::int64_t dim(std::size_t from_the_end) const { return spec.shape[spec.shape.size() - 1 - from_the_end]; }
  std::size_t rank() const { return spec.shape.size(); }
  // Whether its name contains one of these lower-case words, in any case.
  bool is_named(std::initializer_list<std::string_view> words) const;
  bool has_whole_values() const;
};
std::vector<Numbers> numbers_of(const std::vector<Tensor>& outputs);

// The outputs of another run, with the image shifted to the right by so many pixels; the columns that leave it return on the
// left. Empty if that run fails.
using ShiftedRun = std::function<const std::vector<Tensor>&(std::uint32_t pixels)>;

// A run on one image of width x height pixels. The clues must outlive it.
struct TrialOutputs {
  std::vector<Numbers> outputs;
  const Clues& clues;
  std::uint32_t width = 0;
  std::uint32_t height = 0;
  ShiftedRun shifted = {};  // may be empty

  // The number of cells in the grids of the strides 8, 16 and 32.
  std::int64_t cells() const;
  // Whether so many rows are the cells or anchors of a grid, and not a selection of boxes.
  bool is_dense(std::int64_t rows) const;
};

// Detectors that select their boxes return at most this many.
inline constexpr std::int64_t kSelectedBoxesMax = 1000;

}  // namespace tideline
