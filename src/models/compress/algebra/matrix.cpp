#include "models/compress/algebra/matrix.h"

#include <algorithm>
#include <cmath>

#include <Eigen/Cholesky>
#include <Eigen/Core>
#include <Eigen/Eigenvalues>

#include "core/base/check.h"

namespace tideline::compression {
namespace {

using RowMajor = Eigen::Matrix<float, Eigen::Dynamic, Eigen::Dynamic, Eigen::RowMajor>;

Eigen::Map<const RowMajor> mapped(const Matrix& a) {
  TIDELINE_CHECK(a.values.size() == a.rows * a.columns);
  return {a.values.data(), static_cast<Eigen::Index>(a.rows), static_cast<Eigen::Index>(a.columns)};
}
Eigen::Map<RowMajor> writable(Matrix& a) {
  return {a.values.data(), static_cast<Eigen::Index>(a.rows), static_cast<Eigen::Index>(a.columns)};
}

Matrix to_floats(const Eigen::MatrixXd& a) {
  Matrix result = Matrix::zeros(a.rows(), a.cols());
  writable(result) = a.cast<float>();
  return result;
}

Error not_finite() { return {ErrorCode::kInvalidArgument, "weights or activations are not finite"}; }

// Reads the lower triangle.
Result<EigenPairs> decompose(const Eigen::MatrixXd& symmetric) {
  if (symmetric.size() == 0) return EigenPairs{};
  const Eigen::SelfAdjointEigenSolver<Eigen::MatrixXd> solver(symmetric);
  if (solver.info() != Eigen::Success) return Error{ErrorCode::kInternal, "the eigenvalues did not converge"};
  const Eigen::Index n = symmetric.rows();
  EigenPairs pairs{.values = std::vector<double>(n), .vectors = Matrix::zeros(n, n)};
  for (Eigen::Index i = 0; i < n; ++i) {
    pairs.values[i] = solver.eigenvalues()[n - 1 - i];
    for (Eigen::Index j = 0; j < n; ++j) pairs.vectors(i, j) = static_cast<float>(solver.eigenvectors()(j, n - 1 - i));
  }
  return pairs;
}

// From the eigenvectors of A A^T. In doubles, squaring the condition number loses less than the floats of A hold.
Result<Svd> singular_values_of_wide(const Matrix& a) {
  constexpr Eigen::Index kColumnsAtOnce = 1024;
  const auto all = mapped(a);
  Eigen::MatrixXd gram = Eigen::MatrixXd::Zero(all.rows(), all.rows());
  for (Eigen::Index first = 0; first < all.cols(); first += kColumnsAtOnce) {
    const Eigen::MatrixXd part = all.middleCols(first, std::min(kColumnsAtOnce, all.cols() - first)).cast<double>();
    gram.selfadjointView<Eigen::Lower>().rankUpdate(part);
  }
  TIDELINE_TRY(EigenPairs pairs, decompose(gram));
  Svd svd{.u = transpose(pairs.vectors), .values = std::move(pairs.values), .vt = multiply(pairs.vectors, a)};
  for (double& value : svd.values) value = std::sqrt(std::max(value, 0.0));
  for (std::size_t i = 0; i < svd.values.size(); ++i) {
    const double scale = svd.values[i] > 1e-7 * svd.values[0] ? 1 / svd.values[i] : 0;
    for (float& value : svd.vt.row(i)) value = static_cast<float>(value * scale);
  }
  return svd;
}

double trace_of(const Matrix& square) {
  double trace = 0;
  for (std::size_t i = 0; i < square.rows; ++i) trace += square(i, i);
  return trace;
}

// Rounding can leave a Gram matrix of floats indefinite by more than a small shift, which is then raised.
Result<Matrix> solve_shifted(const Matrix& gram, const Matrix& right, double shift) {
  TIDELINE_CHECK(gram.rows == gram.columns && gram.rows == right.rows);
  if (!all_finite(gram.values) || !all_finite(right.values)) return not_finite();
  if (!(shift > 0)) return Matrix::zeros(right.rows, right.columns);
  for (int attempt = 0; attempt < 12; ++attempt, shift *= 10) {
    Eigen::MatrixXd shifted = mapped(gram).cast<double>();
    shifted.diagonal().array() += shift;
    const Eigen::LLT<Eigen::Ref<Eigen::MatrixXd>> factors(shifted);
    if (factors.info() != Eigen::Success) continue;
    Eigen::MatrixXd solution = mapped(right).cast<double>();
    factors.solveInPlace(solution);
    return to_floats(solution);
  }
  return Error{ErrorCode::kInternal, "a Gram matrix is not positive semi-definite"};
}

}  // namespace

Matrix transpose(const Matrix& a) {
  Matrix result = Matrix::zeros(a.columns, a.rows);
  writable(result) = mapped(a).transpose();
  return result;
}

Matrix select_rows(const Matrix& a, std::span<const std::size_t> rows) {
  TIDELINE_CHECK(rows.empty() || std::ranges::max(rows) < a.rows);
  Matrix result = Matrix::zeros(rows.size(), a.columns);
  for (std::size_t i = 0; i < rows.size(); ++i) std::ranges::copy(a.row(rows[i]), result.row(i).begin());
  return result;
}

Matrix select_columns(const Matrix& a, std::span<const std::size_t> columns) {
  TIDELINE_CHECK(columns.empty() || std::ranges::max(columns) < a.columns);
  Matrix result = Matrix::zeros(a.rows, columns.size());
  for (std::size_t row = 0; row < a.rows; ++row)
    for (std::size_t i = 0; i < columns.size(); ++i) result(row, i) = a(row, columns[i]);
  return result;
}

double squared_norm(const Matrix& a) {
  double sum = 0;
  for (const double value : a.values) sum += value * value;
  return sum;
}

bool all_finite(std::span<const float> values) {
  return std::ranges::all_of(values, [](float value) { return std::isfinite(value); });
}

Matrix multiply(const Matrix& a, const Matrix& b) {
  TIDELINE_CHECK(a.columns == b.rows);
  Matrix result = Matrix::zeros(a.rows, b.columns);
  writable(result).noalias() += mapped(a) * mapped(b);
  return result;
}

// A transposed copy costs little beside the product, and each other form of Eigen's product takes seconds to compile.
Matrix multiply_abt(const Matrix& a, const Matrix& b) { return multiply(a, transpose(b)); }
Matrix multiply_atb(const Matrix& a, const Matrix& b) { return multiply(transpose(a), b); }

void add_gram(Matrix& gram, const Matrix& x) {
  if (gram.values.empty()) gram = Matrix::zeros(x.columns, x.columns);
  TIDELINE_CHECK(gram.rows == x.columns && gram.columns == x.columns);
  if (x.values.empty()) return;
  writable(gram).selfadjointView<Eigen::Lower>().rankUpdate(mapped(x).transpose());
  for (std::size_t row = 0; row < gram.rows; ++row)
    for (std::size_t column = 0; column < row; ++column) gram(column, row) = gram(row, column);
}

Result<EigenPairs> symmetric_eigen(const Matrix& symmetric) {
  TIDELINE_CHECK(symmetric.rows == symmetric.columns);
  if (!all_finite(symmetric.values)) return not_finite();
  return decompose(mapped(symmetric).cast<double>());
}

Result<Svd> singular_values(const Matrix& a) {
  if (!all_finite(a.values)) return not_finite();
  if (a.rows <= a.columns) return singular_values_of_wide(a);
  TIDELINE_TRY(Svd svd, singular_values_of_wide(transpose(a)));
  return Svd{.u = transpose(svd.vt), .values = std::move(svd.values), .vt = transpose(svd.u)};
}

Result<Matrix> solve_ridge(const Matrix& gram, const Matrix& cross, double ridge) {
  TIDELINE_CHECK(ridge > 0 && gram.rows == gram.columns);
  return solve_shifted(gram, cross, ridge * trace_of(gram) / static_cast<double>(gram.rows));
}

Result<Matrix> least_squares(const Matrix& x, const Matrix& y, double ridge) {
  TIDELINE_CHECK(ridge > 0 && x.rows == y.rows);
  Matrix gram;
  if (x.columns <= x.rows) {
    add_gram(gram, x);
    return solve_ridge(gram, multiply_atb(x, y), ridge);
  }
  // (X^T X + s I)^-1 X^T = X^T (X X^T + s I)^-1
  const Matrix xt = transpose(x);
  add_gram(gram, xt);
  TIDELINE_TRY(const Matrix dual, solve_shifted(gram, y, ridge * trace_of(gram) / static_cast<double>(x.columns)));
  return multiply(xt, dual);
}

}  // namespace tideline::compression
