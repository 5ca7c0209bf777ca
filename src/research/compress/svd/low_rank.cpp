#include "research/compress/svd/low_rank.h"

#include <algorithm>

namespace tideline::compression {

std::size_t Spectrum::rank_for(double bound) const {
  std::size_t rank = energies.size();
  for (double dropped = 0; rank > 1; --rank) {
    dropped += std::max(energies[rank - 1], 0.0);
    if (dropped > bound * bound * total) break;
  }
  return rank;
}

Matrix Spectrum::narrowing(std::size_t rank) const {
  Matrix rows = Matrix::zeros(rank, basis.columns);
  for (std::size_t r = 0; r < rank; ++r)
    for (std::size_t c = 0; c < rows.columns; ++c) rows(r, c) = basis(r, c) * (scales.empty() ? 1 : scales[c]);
  return rows;
}

Matrix Spectrum::widening(std::size_t rank) const {
  Matrix columns = Matrix::zeros(basis.columns, rank);
  for (std::size_t r = 0; r < rank; ++r)
    for (std::size_t c = 0; c < columns.rows; ++c) columns(c, r) = basis(r, c) / (scales.empty() ? 1 : scales[c]);
  return columns;
}

Result<Spectrum> weight_spectrum(const Matrix& weights) {
  TIDELINE_TRY(Svd svd, singular_values(weights));
  for (double& value : svd.values) value *= value;
  return Spectrum{transpose(svd.u), std::move(svd.values), squared_norm(weights)};
}

Result<Spectrum> output_spectrum(const Matrix& weights, const Moments& outputs, bool centred) {
  Matrix moments = centred ? outputs.covariance : outputs.second_moments();
  Spectrum spectrum{.scales = outputs.scales()};
  Matrix scaled = weights;
  for (std::size_t i = 0; i < moments.rows; ++i) {
    for (std::size_t j = 0; j < moments.columns; ++j) moments(i, j) *= spectrum.scales[i] * spectrum.scales[j];
    for (float& weight : scaled.row(i)) weight *= spectrum.scales[i];
    spectrum.total += moments(i, i);
  }
  const double norm = squared_norm(scaled);
  // Outputs that never vary say nothing about the layer.
  if (!(spectrum.total > 0) || norm == 0) return weight_spectrum(weights);

  // The outputs lie in the span of W's columns, which is the smaller space for a layer that widens.
  Matrix span;
  if (weights.columns < weights.rows) {
    TIDELINE_TRY(const Svd svd, singular_values(scaled));
    span = transpose(svd.u);
    scaled = multiply(span, scaled);
    moments = multiply_abt(multiply(span, moments), span);
  }
  Matrix prior;
  add_gram(prior, transpose(scaled));
  const double factor = outputs.scarcity() * spectrum.total / norm;
  for (std::size_t i = 0; i < moments.values.size(); ++i) moments.values[i] += static_cast<float>(factor * prior.values[i]);
  TIDELINE_TRY(EigenPairs pairs, symmetric_eigen(moments));
  spectrum.basis = span.values.empty() ? std::move(pairs.vectors) : multiply(pairs.vectors, span);
  spectrum.energies = std::move(pairs.values);
  return spectrum;
}

}  // namespace tideline::compression
