// The best low-rank form of a weight matrix W: S^-1 U U^T S W, for the first columns U of an orthonormal basis and a
// diagonal S.
#pragma once

#include <vector>

#include "models/compress/algebra/moments.h"

namespace tideline::compression {

struct Spectrum {
  Matrix basis;                    // one direction of the outputs in each row
  std::vector<double> energies;    // descending; dropping a direction adds at most its energy to the squared error
  double total = 0;                // the squared norm that errors are relative to
  std::vector<float> scales = {};  // S; empty: 1

  // The lowest rank, at least 1, with a relative error of at most `bound`.
  std::size_t rank_for(double bound) const;
  // U^T S and S^-1 U.
  Matrix narrowing(std::size_t rank) const;
  Matrix widening(std::size_t rank) const;
};

// For the error |W - W'| / |W| in the Frobenius norm: the truncated singular value decomposition.
Result<Spectrum> weight_spectrum(const Matrix& weights);

// For the error of the layer's outputs times Moments::scales(), relative to their deviation from their mean if `centred`, and
// otherwise to their size. Where `outputs` come from few positions, the weights' own directions count too.
Result<Spectrum> output_spectrum(const Matrix& weights, const Moments& outputs, bool centred);

}  // namespace tideline::compression
