// Inside this file, rows are divided by their scale, and columns are ordered by subspace, then tap, then channel. A row is then a
// sequence of vectors, and vector v of a row belongs to subspace v / taps.
#include "research/compress/structured/product_quantiser.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "core/base/check.h"
#include "core/tensor/half.h"
#include "models/compress/algebra/kmeans.h"

namespace tideline::compression {
namespace {

// Columns that are updated one by one before a matrix product updates the others.
constexpr std::size_t kPanelColumns = 96;
constexpr std::size_t kLloydIterations = 10;
constexpr float kHalfMax = 65504;

struct Range {
  std::size_t first, end;
  std::size_t size() const { return end - first; }
};

float to_half_precision(float value) { return float_from_float16(float16_from_float(std::clamp(value, -kHalfMax, kHalfMax))); }

Matrix part_of(const Matrix& a, Range rows, Range columns) {
  Matrix part = Matrix::zeros(rows.size(), columns.size());
  for (std::size_t r = 0; r < part.rows; ++r)
    std::ranges::copy(a.row(rows.first + r).subspan(columns.first, part.columns), part.row(r).begin());
  return part;
}

// y -= factor x, over the length of y.
void subtract_scaled(std::span<float> y, float factor, std::span<const float> x) {
  for (std::size_t i = 0; i < y.size(); ++i) y[i] -= factor * x[i];
}

void subtract_at(Matrix& a, std::size_t row, std::size_t column, const Matrix& part) {
  for (std::size_t r = 0; r < part.rows; ++r) subtract_scaled(a.row(row + r).subspan(column, part.columns), 1, part.row(r));
}

// `a` is a positive definite H with the rows of some C below it. They become L, where H = L L^T, and C L^-T.
Status factor_and_substitute(Matrix& a, const Control& control) {
  for (std::size_t first = 0; first < a.columns; first += kPanelColumns) {
    TIDELINE_CHECK_OK(control.check());
    const Range panel{first, std::min(first + kPanelColumns, a.columns)};
    Matrix upper = part_of(a, panel, panel);
    std::vector<float> least_pivots;
    // Rounding must not make a pivot negative.
    for (std::size_t j = 0; j < upper.rows; ++j) least_pivots.push_back(1e-6F * upper(j, j));
    if (first > 0) {
      subtract_at(a, first, first, multiply_abt(part_of(a, {first, a.rows}, {0, first}), part_of(a, panel, {0, first})));
      upper = part_of(a, panel, panel);
    }
    for (std::size_t j = 0; j < upper.rows; ++j) {
      upper(j, j) = std::max(upper(j, j), least_pivots[j]);
      const float root = std::sqrt(upper(j, j));
      for (float& value : upper.row(j).subspan(j)) value /= root;
      for (std::size_t i = j + 1; i < upper.rows; ++i)
        subtract_scaled(upper.row(i).subspan(i), upper(j, i), upper.row(j).subspan(i));
      for (std::size_t i = 0; i < upper.rows; ++i) a(first + i, first + j) = i < j ? 0 : upper(j, i);
    }
    for (std::size_t r = panel.end; r < a.rows; ++r) {
      const std::span<float> row = a.row(r).subspan(first, panel.size());
      for (std::size_t j = 0; j < row.size(); ++j) {
        row[j] /= upper(j, j);
        subtract_scaled(row.subspan(j + 1), row[j], upper.row(j).subspan(j + 1));
      }
    }
  }
  return {};
}

// x := x B^-1, where B is the block on the diagonal of the lower triangular `l` that starts at `at` and has the size of x.
void divide_by_block(std::span<float> x, const Matrix& l, std::size_t at) {
  for (std::size_t j = x.size(); j-- > 0;) {
    x[j] /= l(at + j, at + j);
    subtract_scaled(x.first(j), x[j], l.row(at + j).subspan(at));
  }
}

// x B for each row x, with B as above.
Matrix times_block(const Matrix& rows, const Matrix& l, std::size_t at) {
  Matrix result = Matrix::zeros(rows.rows, rows.columns);
  for (std::size_t r = 0; r < rows.rows; ++r)
    for (std::size_t j = 0; j < rows.columns; ++j)
      subtract_scaled(result.row(r).first(j + 1), -rows(r, j), l.row(at + j).subspan(at));
  return result;
}

std::uint32_t nearest_row(const Matrix& candidates, std::span<const float> point) {
  std::uint32_t best = 0;
  float least = INFINITY;
  for (std::uint32_t k = 0; k < candidates.rows; ++k) {
    float distance = 0;
    for (std::size_t j = 0; j < point.size(); ++j) distance += (point[j] - candidates(k, j)) * (point[j] - candidates(k, j));
    best = distance < least ? k : best;
    least = std::min(least, distance);
  }
  return best;
}

// For each column in this file's order, the column of the layer.
std::vector<std::size_t> vector_order(const ProductShape& shape) {
  std::vector<std::size_t> order;
  for (std::size_t first = 0; first < shape.channels; first += shape.dimension)
    for (std::size_t tap = 0; tap < shape.taps; ++tap)
      for (std::size_t channel = first; channel < first + shape.dimension; ++channel) order.push_back(channel * shape.taps + tap);
  return order;
}

// The objective, for each row q of the quantised weights: q H q^T - 2 q c^T, where c is that row of `cross`.
struct Objective {
  Matrix gram;   // H
  Matrix cross;  // outputs x columns
};

class Quantiser {
 public:
  Quantiser(const Matrix& weights, const ProductShape& shape, std::uint64_t seed, const Control& control)
      : shape_(shape), width_(shape.dimension * shape.taps), seed_(seed), control_(control) {
    TIDELINE_CHECK(weights.rows == shape.outputs && weights.columns == shape.channels * shape.taps &&
                   shape.channels % shape.dimension == 0);
    weights_ = select_columns(weights, vector_order(shape));
    result_.shape = shape;
    result_.codebooks.resize(shape.channels * shape.codewords());
    result_.codes.resize(shape.outputs * shape.subspaces() * shape.taps);
    for (std::size_t n = 0; n < weights_.rows; ++n) {
      double squares = 0;
      for (const double value : weights_.row(n)) squares += value * value;
      const auto scale = static_cast<float>(std::sqrt(squares / static_cast<double>(weights_.columns)));
      result_.scales.push_back(scale);
      for (float& value : weights_.row(n)) value = scale > 0 ? value / scale : 0;
    }
  }

  Status cluster_weights() {
    for (std::size_t m = 0; m < shape_.subspaces(); ++m) {
      TIDELINE_CHECK_OK(control_.check());
      const Clusters clusters = cluster(m, as_vectors(part_of(weights_, all_rows(), columns_of({m, m + 1}))));
      set_codebook(m, clusters.centroids);
      for (std::size_t i = 0; i < clusters.assignment.size(); ++i)
        code(i / shape_.taps, m, i % shape_.taps) = clusters.assignment[i];
    }
    return {};
  }

  // The fewer observations there are for each column, the more the original weights count. The penalty follows each input's own
  // energy, because channels differ by orders of magnitude, and has a floor for channels that the samples never activate.
  Objective objective(const Responses& responses) const {
    const Matrix inputs = select_columns(responses.inputs, vector_order(shape_));
    Objective made{.gram = {}, .cross = multiply_atb(responses.targets, inputs)};
    add_gram(made.gram, inputs);
    const auto columns = static_cast<double>(inputs.columns);
    const double strength = 0.01 + 0.25 * columns / static_cast<double>(inputs.rows);
    const double floor = 0.1 * squared_norm(inputs) / columns;
    std::vector<float> penalties;
    for (std::size_t j = 0; j < inputs.columns; ++j) {
      penalties.push_back(static_cast<float>(strength * (made.gram(j, j) + floor)));
      made.gram(j, j) += penalties[j];
    }
    for (std::size_t n = 0; n < shape_.outputs; ++n)
      for (std::size_t j = 0; j < inputs.columns; ++j)
        made.cross(n, j) = (result_.scales[n] > 0 ? made.cross(n, j) / result_.scales[n] : 0) + penalties[j] * weights_(n, j);
    return made;
  }

  // With H = L L^T and Z = C L^-T, the objective is |Z - Q L|^2 plus a constant. Column j of Q L depends only on the columns of Q
  // from j on. So subspaces are quantised from last to first, and each compensates for the errors of those before it.
  Status greedy_pass(const Objective& objective) {
    const std::size_t columns = weights_.columns;
    Matrix l{columns + shape_.outputs, columns};
    l.values.reserve(l.rows * columns);
    for (const Matrix* part : {&objective.gram, &objective.cross})
      l.values.insert(l.values.end(), part->values.begin(), part->values.end());
    TIDELINE_CHECK_OK(factor_and_substitute(l, control_));
    Matrix z = part_of(l, {columns, l.rows}, {0, columns});
    if (!all_finite(z.values)) return Error{ErrorCode::kInvalidArgument, "weights or activations are not finite"};
    for (std::size_t end = shape_.subspaces(); end > 0;) {
      TIDELINE_CHECK_OK(control_.check());
      const Range subspaces{end - std::min(end, panel_subspaces()), end};
      const Range panel = columns_of(subspaces);
      for (std::size_t m = end; m-- > subspaces.first;) {
        quantise_subspace(m, part_of(z, all_rows(), columns_of({m, m + 1})), l);
        const Matrix q = quantised({m, m + 1});
        for (std::size_t n = 0; n < q.rows; ++n)
          for (std::size_t j = 0; j < width_; ++j)
            subtract_scaled(z.row(n).subspan(panel.first, m * width_ - panel.first), q(n, j),
                            l.row(m * width_ + j).subspan(panel.first));
      }
      if (panel.first > 0) subtract_at(z, 0, 0, multiply(quantised(subspaces), part_of(l, panel, {0, panel.first})));
      end = subspaces.first;
    }
    return {};
  }

  // The paper's error correction: in each subspace, with all others fixed, the best codewords and then the best codes.
  Status descend(const Objective& objective) {
    Matrix q = quantised({0, shape_.subspaces()});
    for (std::size_t first = 0; first < shape_.subspaces(); first += panel_subspaces()) {
      TIDELINE_CHECK_OK(control_.check());
      const Range subspaces{first, std::min(first + panel_subspaces(), shape_.subspaces())};
      const Range columns = columns_of(subspaces);
      Panel panel{first, part_of(objective.gram, columns, columns), part_of(objective.cross, all_rows(), columns)};
      subtract_at(panel.residuals, 0, 0, multiply(q, part_of(objective.gram, {0, q.columns}, columns)));
      for (std::size_t m = first; m < subspaces.end; ++m) {
        for (std::uint32_t k = 0; k < shape_.codewords(); ++k) TIDELINE_CHECK_OK(improve_codeword(m, k, panel));
        improve_codes(m, panel);
      }
      const Matrix changed = quantised(subspaces);
      for (std::size_t n = 0; n < q.rows; ++n) std::ranges::copy(changed.row(n), q.row(n).subspan(columns.first).begin());
    }
    return {};
  }

  ProductCodes take() { return std::move(result_); }

 private:
  // Some adjacent subspaces during a sweep.
  struct Panel {
    std::size_t first_subspace;
    Matrix gram;       // their block of H
    Matrix residuals;  // their columns of C - Q H
  };

  Range all_rows() const { return {0, shape_.outputs}; }
  Range columns_of(Range subspaces) const { return {subspaces.first * width_, subspaces.end * width_}; }
  std::size_t panel_subspaces() const { return std::max<std::size_t>(1, kPanelColumns / width_); }
  std::size_t column_in(const Panel& panel, std::size_t m, std::size_t tap) const {
    return (m - panel.first_subspace) * width_ + tap * shape_.dimension;
  }
  std::uint32_t& code(std::size_t n, std::size_t m, std::size_t tap) {
    return result_.codes[(n * shape_.subspaces() + m) * shape_.taps + tap];
  }
  std::span<float> codeword(std::size_t m, std::size_t k) {
    return std::span(result_.codebooks).subspan((m * shape_.codewords() + k) * shape_.dimension, shape_.dimension);
  }
  Matrix as_vectors(Matrix block) const { return {block.rows * shape_.taps, shape_.dimension, std::move(block.values)}; }
  Clusters cluster(std::size_t m, const Matrix& points) const {
    return kmeans(points, shape_.codewords(), seed_ + m, kLloydIterations);
  }
  void set_codebook(std::size_t m, const Matrix& codebook) {
    std::ranges::transform(codebook.values, codeword(m, 0).data(), to_half_precision);
  }

  Matrix quantised(Range subspaces) {
    Matrix q = Matrix::zeros(shape_.outputs, subspaces.size() * width_);
    auto next = q.values.begin();
    for (std::size_t n = 0; n < q.rows; ++n)
      for (std::size_t m = subspaces.first; m < subspaces.end; ++m)
        for (std::size_t tap = 0; tap < shape_.taps; ++tap)
          for (const float value : codeword(m, code(n, m, tap))) *next++ = value;
    return q;
  }

  // The taps share the codebook, so it is fitted under the metric of one of them. Compensation among taps spreads their vectors,
  // and a second fit follows that.
  void quantise_subspace(std::size_t m, const Matrix& z, const Matrix& l) {
    const std::size_t metric = (m + 1) * width_ - shape_.dimension;
    Matrix ideal = z;
    for (std::size_t n = 0; n < ideal.rows; ++n) divide_by_block(ideal.row(n), l, m * width_);
    ideal = as_vectors(std::move(ideal));
    for (int fit = 0; fit < (shape_.taps > 1 ? 2 : 1); ++fit) {
      Matrix codebook = cluster(m, times_block(ideal, l, metric)).centroids;
      for (std::size_t k = 0; k < codebook.rows; ++k) divide_by_block(codebook.row(k), l, metric);
      for (float& value : codebook.values) value = to_half_precision(value);
      set_codebook(m, codebook);
      ideal = assign_taps(m, codebook, z, l);
    }
  }

  // Returns the vectors that the codes approximate.
  Matrix assign_taps(std::size_t m, const Matrix& codebook, Matrix z, const Matrix& l) {
    const std::size_t d = shape_.dimension;
    for (std::size_t tap = shape_.taps; tap-- > 0;) {
      const std::size_t at = m * width_ + tap * d;
      const Matrix candidates = times_block(codebook, l, at);
      for (std::size_t n = 0; n < z.rows; ++n) {
        const std::span<float> own = z.row(n).subspan(tap * d, d);
        const std::uint32_t k = code(n, m, tap) = nearest_row(candidates, own);
        for (std::size_t j = 0; j < d; ++j)
          subtract_scaled(z.row(n).first(tap * d), codebook(k, j), l.row(at + j).subspan(m * width_));
        divide_by_block(own, l, at);
      }
    }
    return as_vectors(std::move(z));
  }

  // Row n of Q has changed by `step` from `column` on. Earlier subspaces of the panel are finished and need no update.
  void record_step(Panel& panel, std::size_t n, std::size_t column, std::span<const float> step) const {
    const std::size_t from = column / width_ * width_;
    for (std::size_t j = 0; j < step.size(); ++j)
      subtract_scaled(panel.residuals.row(n).subspan(from), step[j], panel.gram.row(column + j).subspan(from));
  }

  Status improve_codeword(std::size_t m, std::uint32_t k, Panel& panel) {
    const std::size_t d = shape_.dimension;
    std::vector<std::pair<std::size_t, std::size_t>> users;  // row and column
    Matrix system = Matrix::zeros(d + 1, d);                 // the normal equations, with their right side as the last row
    for (std::size_t n = 0; n < shape_.outputs; ++n) {
      const std::size_t first = users.size();
      for (std::size_t tap = 0; tap < shape_.taps; ++tap)
        if (code(n, m, tap) == k) users.emplace_back(n, column_in(panel, m, tap));
      for (std::size_t a = first; a < users.size(); ++a) {
        subtract_scaled(system.row(d), -1, panel.residuals.row(n).subspan(users[a].second));
        for (std::size_t b = first; b < users.size(); ++b)
          for (std::size_t j = 0; j < d; ++j)
            subtract_scaled(system.row(j), -1, panel.gram.row(users[a].second + j).subspan(users[b].second));
      }
    }
    if (users.empty()) return {};
    TIDELINE_CHECK_OK(factor_and_substitute(system, control_));
    const std::span<float> step = system.row(d), word = codeword(m, k);
    divide_by_block(step, system, 0);
    if (!all_finite(step)) return {};
    for (std::size_t j = 0; j < d; ++j) {
      const float moved = to_half_precision(word[j] + step[j]);
      step[j] = moved - std::exchange(word[j], moved);
    }
    for (const auto& [n, column] : users) record_step(panel, n, column, step);
    return {};
  }

  // With B the tap's block of H and r its residual, codeword c costs c B c^T - 2 c (r + own B)^T.
  void improve_codes(std::size_t m, Panel& panel) {
    const std::size_t d = shape_.dimension;
    const Matrix codebook{shape_.codewords(), d, {codeword(m, 0).data(), codeword(m, 0).data() + shape_.codewords() * d}};
    std::vector<float> step(d), squares(codebook.rows), costs(codebook.rows);
    for (std::size_t tap = 0; tap < shape_.taps; ++tap) {
      const std::size_t at = column_in(panel, m, tap);
      const Matrix weighted = multiply(codebook, part_of(panel.gram, {at, at + d}, {at, at + d}));
      const Matrix by_channel = transpose(codebook);
      for (std::size_t k = 0; k < codebook.rows; ++k)
        squares[k] = std::inner_product(codebook.row(k).begin(), codebook.row(k).end(), weighted.row(k).begin(), 0.0F);
      for (std::size_t n = 0; n < shape_.outputs; ++n) {
        std::uint32_t& own = code(n, m, tap);
        costs = squares;
        for (std::size_t j = 0; j < d; ++j)
          subtract_scaled(costs, 2 * (panel.residuals(n, at + j) + weighted(own, j)), by_channel.row(j));
        const auto best = static_cast<std::uint32_t>(std::ranges::min_element(costs) - costs.begin());
        if (!(costs[best] < costs[own])) continue;
        for (std::size_t j = 0; j < d; ++j) step[j] = codebook(best, j) - codebook(own, j);
        own = best;
        record_step(panel, n, at, step);
      }
    }
  }

  ProductShape shape_;
  std::size_t width_;  // columns of a subspace
  std::uint64_t seed_;
  const Control& control_;
  Matrix weights_;
  ProductCodes result_;
};

}  // namespace

Result<ProductCodes> quantise_weights(const Matrix& weights, const ProductShape& shape, std::uint64_t seed,
                                      const Control& control) {
  Quantiser quantiser(weights, shape, seed, control);
  TIDELINE_CHECK_OK(quantiser.cluster_weights());
  return quantiser.take();
}

Result<ProductCodes> quantise_responses(const Matrix& weights, const ProductShape& shape, const Responses& responses, int sweeps,
                                        std::uint64_t seed, const Control& control) {
  // Inputs that are all zero say nothing about the weights.
  if (squared_norm(responses.inputs) < 1e-20) return quantise_weights(weights, shape, seed, control);
  Quantiser quantiser(weights, shape, seed, control);
  const Objective objective = quantiser.objective(responses);
  TIDELINE_CHECK_OK(quantiser.greedy_pass(objective));
  for (int sweep = 0; sweep < sweeps; ++sweep) TIDELINE_CHECK_OK(quantiser.descend(objective));
  return quantiser.take();
}

Matrix dequantise(const ProductCodes& quantised) {
  const ProductShape& shape = quantised.shape;
  Matrix weights = Matrix::zeros(shape.outputs, shape.channels * shape.taps);
  auto code = quantised.codes.begin();
  for (std::size_t n = 0; n < shape.outputs; ++n)
    for (std::size_t m = 0; m < shape.subspaces(); ++m)
      for (std::size_t tap = 0; tap < shape.taps; ++tap, ++code)
        for (std::size_t j = 0; j < shape.dimension; ++j)
          weights(n, (m * shape.dimension + j) * shape.taps + tap) =
              quantised.scales[n] * quantised.codebooks[(m * shape.codewords() + *code) * shape.dimension + j];
  return weights;
}

}  // namespace tideline::compression
