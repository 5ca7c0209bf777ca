#include "train/engine/algebra.h"

#include <dlfcn.h>

#include <ATen/ATen.h>
#include <ATen/Parallel.h>
#include <fmt/format.h>

#include "core/base/check.h"

namespace tideline::train::algebra {
namespace {

at::Tensor borrowed(RowsView rows) {
  return at::from_blob(const_cast<float*>(rows.values),
                       {static_cast<std::int64_t>(rows.count), static_cast<std::int64_t>(rows.width)}, at::kFloat);
}

}  // namespace

Rows multiply(RowsView a, RowsView b, Transposed transposed) {
  compute_in_one_thread();
  const at::Tensor left = transposed == Transposed::kFirst ? borrowed(a).t() : borrowed(a);
  const at::Tensor right = transposed == Transposed::kSecond ? borrowed(b).t() : borrowed(b);
  TIDELINE_CHECK(left.size(1) == right.size(0));
  Rows product = Rows::zeros(static_cast<std::size_t>(left.size(0)), static_cast<std::size_t>(right.size(1)));
  at::Tensor out = borrowed(product.view());
  at::mm_out(out, left, right);
  return product;
}

Result<Spectrum> symmetric_spectrum(RowsView symmetric) {
  compute_in_one_thread();
  TIDELINE_CHECK(symmetric.count == symmetric.width);
  Spectrum spectrum{std::vector<float>(symmetric.count), Rows::zeros(symmetric.count, symmetric.count)};
  try {
    const auto [values, vectors] = at::linalg_eigh(borrowed(symmetric));
    borrowed({spectrum.values.data(), 1, symmetric.count}).copy_(values);
    borrowed(spectrum.vectors.view()).copy_(vectors);
  } catch (const c10::Error& error) {
    return Error{ErrorCode::kInternal, fmt::format("eigenvalues: {}", error.what_without_backtrace())};
  }
  return spectrum;
}

// Workers compute side by side, each in its own thread. OpenBLAS has threads that torch does not know of, and that spin while
// they wait: with them a small net takes three times the processor.
void compute_in_one_thread() {
  at::set_num_threads(1);
  using SetThreads = void (*)(int);
  static const auto set_threads = reinterpret_cast<SetThreads>(dlsym(RTLD_DEFAULT, "openblas_set_num_threads"));
  if (set_threads != nullptr) set_threads(1);
}

}  // namespace tideline::train::algebra
