// Compares results by their type (result_type.h): one pair for gates and --verify, many for compression. Pure; thread-safe.
//
//   type        two results are the same if                     agreement over samples
//   classes     each row has the same best class                the share of such rows
//   boxes       each box has a partner with an IoU of 0.7       the share of both lists' boxes with a partner of IoU 0.5
//   masks       the mean IoU of their classes is 0.9            the mean of that
//   embeddings  the mean cosine of their rows is 0.99           the mean of that
//   text        their characters are equal                      1 - edit distance / length
//   values      they differ by a thousandth of the largest      1 - RMS error / RMS
#pragma once

#include <map>
#include <span>
#include <vector>

#include "core/tensor/tensor.h"
#include "models/output/result_type.h"

namespace tideline {

// Whether every part is the same. Without parts, every tensor is compared as values.
bool says_the_same(const ResultParts& parts, std::span<const TensorView> a, std::span<const TensorView> b);

// From 0 to 1, with its 95 % confidence interval for independent samples.
struct EstimatedShare {
  double value = 1;
  double low = 0;
  double high = 1;
};
// As a part of that interval.
inline constexpr double kOneStandardError = 1 / 1.96;
// The share `value` of `count` trials (Wilson, 1927). Of no trials the interval is 0 to 1.
EstimatedShare estimate_share(double value, double count);

// The agreement of one part over samples.
class Agreement {
 public:
  explicit Agreement(ResultPart part) : part_(std::move(part)) {}
  // REQUIRES: both have the part's tensor.
  void add(std::span<const TensorView> reference, std::span<const TensorView> result);
  // `width`: of the interval, as a part of the usual one.
  EstimatedShare estimate(double width = 1) const;
  // The agreement that the samples confirm: the lower end of an interval of one standard error. Of many options, the strongest
  // that passes has usually been lucky. `compress` and accuracy budgets accept and offer nothing better.
  double confirmed() const { return is_empty() ? estimate().value : estimate(kOneStandardError).low; }
  // Whether no sample has anything to compare: no box, no character, or only zeros.
  bool is_empty() const;

 private:
  friend class SceneAgreement;
  // Every measure is a function of sum(lost) / sum(total).
  struct Loss {
    double lost = 0;
    double total = 0;
  };
  Loss loss_of(const TensorView& reference, const TensorView& result) const;
  // Of classes and masks.
  std::map<std::int64_t, Loss> losses_by_class(const TensorView& reference, const TensorView& result) const;

  ResultPart part_;
  std::vector<Loss> samples_;
};

}  // namespace tideline
