// The order in which channels are removed, and the repair of the layers that read them. Pure linear algebra.
//
// A removed channel is replaced by its least-squares estimate from the channels that stay. With H the inverse of the channels'
// second moments, removing channel j then adds |weights of j|^2 / H_jj to the squared error of a reader's output.
#pragma once

#include <span>
#include <vector>

#include "core/base/control.h"
#include "models/compress/algebra/matrix.h"

namespace tideline::compression {

struct ChannelReader {
  Matrix weights;                  // one row for each channel
  Matrix second_moments;           // of the channels at its input
  double ridge = 1e-4;             // as in solve_ridge()
  std::vector<float> scales = {};  // of the error in each column of `weights`; empty: 1
};

struct RemovalStep {
  std::vector<std::size_t> channels;
  double error = 0;  // added by this step, over all readers
};

// Greedy: each step removes the cheapest channels, down to the next multiple of `block`, until at most `fewest` are left.
// REQUIRES: at least one reader, all of the same channels; 0 < block <= fewest.
Result<std::vector<RemovalStep>> removal_steps(std::span<const ChannelReader> readers, std::size_t block, std::size_t fewest,
                                               const Control& control);

// The rows `kept` of the reader's weights, changed so that they stand in for the other rows too. REQUIRES: ascending.
Result<Matrix> repaired_weights(const ChannelReader& reader, std::span<const std::size_t> kept);

// The numbers below `count` that are not in `some`, ascending.
std::vector<std::size_t> all_but(std::span<const std::size_t> some, std::size_t count);

}  // namespace tideline::compression
