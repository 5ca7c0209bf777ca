// The normal ranges. docs/internals/anomaly-model.md explains each rule, and what the constants were chosen on.
#include <algorithm>
#include <cmath>

#include "train/anomaly/anomaly_model.h"

namespace tideline::train {
namespace {

// A level may exceed its recorded reach by this factor, plus this share of the mean change between readings.
constexpr double kReachMargin = 1.03, kNoiseMargin = 0.45;
// With this many independent samples, a level may also be this many standard deviations from its mean; with fewer, more.
constexpr double kEnoughSamples = 15, kDeviations = 3.2;
// But at most this many times its reach. A cycle has about three independent samples.
constexpr double kWideningMax = 10, kSamplesInCycle = 3;
// For relations and modes, which are fitted to the recording, and for single readings, whose extremes are erratic.
constexpr double kFittedMargin = 1.5, kSingleMargin = 1.5;
// Each field is another chance of a false alert, so ranges grow with the fourth root of their number, up to this factor.
constexpr double kFieldsMarginMax = 2;
// Whatever the margins, a field's range ends this share of its recorded span beyond the recording, if that is long in readings
// or in time. A shorter one allows more.
constexpr double kSpansBeyond = 0.6, kLongReadings = 1000, kLongMs = 3600e3;
// In standard deviations; well above the rounding of float32.
constexpr double kRadiusMin = 1e-3;
// The other fields must explain this share of a field's variance.
constexpr double kRelationExplainedMin = 0.6;
// A field that never changed may change by this share of its value, or by this much from 0.
constexpr double kConstantTolerance = 0.01;

double spans_beyond(const FieldColumns& normal) {
  const auto readings = static_cast<double>(normal.columns.front().size());
  const double share = std::min(1.0, std::max(readings / kLongReadings, readings * normal.interval_ms / kLongMs));
  return kSpansBeyond / (share * share);
}

class AnomalyFit {
 public:
  AnomalyFit(const FieldColumns& normal, std::size_t window)
      : stretches_(normal.stretches), spans_beyond_(spans_beyond(normal)), model_{.window = window} {
    for (const Column& column : normal.columns) {
      const Moments& all = model_.recorded.emplace_back(moments_of(column));
      const double std = all.min < all.max ? all.std : kConstantTolerance * (all.mean == 0 ? 1 : std::abs(all.mean));
      model_.mean.push_back(static_cast<float>(all.mean));
      model_.std.push_back(std::max(static_cast<float>(std), std::numeric_limits<float>::min()));
    }
    columns_ = standardised(model_, normal.columns);
    for (const Column& column : columns_) noises_.push_back(noise_of(column, stretches_));
  }

  AnomalyModel finish() && {
    for (std::size_t field = 0; field < columns_.size(); ++field) add_level({.field = field}, 1);
    for (std::size_t field = 0; field < columns_.size(); ++field) {
      if (is_constant(field)) continue;
      add_modes(field);
      if (noises_[field].step == 0) continue;
      add_variation(field);
      add_stuck(field);
    }
    add_relations();
    return std::move(model_);
  }

 private:
  bool is_constant(std::size_t field) const { return model_.recorded[field].min == model_.recorded[field].max; }

  void add_level(LevelCheck check, double margin) {
    const Column signal = signal_of(check, columns_);
    const Moments all = moments_of(signal);
    double reach = 0;
    for_each_window_mean(signal, stretches_, model_.window, model_.span(),
                         [&](std::size_t, double mean) { reach = std::max(reach, std::abs(mean - all.mean)); });
    const Coverage coverage = coverage_of(signal, stretches_);
    const double unseen = std::min(kDeviations * coverage.std * std::pow(kEnoughSamples / coverage.samples, 2),
                                   reach * (coverage.repeats ? 1 + kSamplesInCycle / coverage.samples : kWideningMax));
    const bool is_plain = check.weights.empty() && !check.is_mode;
    const double noise = (is_plain ? noises_[check.field] : noise_of(signal, stretches_)).mean;
    margin *= std::min(kFieldsMarginMax, std::pow(static_cast<double>(columns_.size()), 0.25));
    const double least = is_constant(check.field) ? 1 : std::max(kRadiusMin, noises_[check.field].step / 2.0);
    double centre = all.mean;
    double radius = std::max(least, margin * (std::max(kReachMargin * reach, unseen) + kNoiseMargin * noise));
    if (is_plain && !is_constant(check.field)) {
      const double beyond = spans_beyond_ * (all.max - all.min);
      const double low = std::max(centre - radius, all.min - beyond), high = std::min(centre + radius, all.max + beyond);
      centre = (low + high) / 2;
      radius = (high - low) / 2;
    }
    const double single_reach = std::max(all.max - centre, centre - all.min);
    check.centre = static_cast<float>(centre);
    check.radius = static_cast<float>(radius);
    check.single_radius = static_cast<float>(kSingleMargin * std::max(radius, margin * single_reach));
    check.is_slow = unseen > 3 * reach;
    model_.levels.push_back(std::move(check));
  }

  void add_modes(std::size_t field) {
    const std::optional<Modes> modes = modes_of(columns_[field], stretches_, noises_[field]);
    if (!modes) return;
    const auto middle = static_cast<float>((modes->low + modes->high) / 2);
    add_level({.field = field, .mode = static_cast<float>(modes->low), .to = middle, .is_mode = true}, kFittedMargin);
    add_level({.field = field, .mode = static_cast<float>(modes->high), .from = middle, .is_mode = true}, kFittedMargin);
  }

  // A row of the precision matrix, divided by its diagonal element, gives the residual of the least-squares regression.
  void add_relations() {
    const std::size_t fields = columns_.size();
    if (fields > kRelatedFieldsMax || columns_.front().size() < kReadingsForEachWeight * fields) return;
    // A drifting field leaves its recorded range, and would take the predictions of healthy fields with it.
    std::vector<bool> drifts(fields);
    for (std::size_t field = 0; field < fields; ++field) drifts[field] = is_drift(columns_[field], stretches_);
    const std::vector<std::vector<double>> precision = precision_of(columns_, drifts);
    for (std::size_t field = 0; field < fields; ++field) {
      const double own = precision[field][field];
      if (is_constant(field) || 1 - 1 / own <= kRelationExplainedMin) continue;
      LevelCheck check{.field = field};
      for (const double element : precision[field]) check.weights.push_back(static_cast<float>(element / own));
      add_level(std::move(check), kFittedMargin);
    }
  }

  void add_variation(std::size_t field) {
    // For the mean of this many changes. That of fewer is less certain.
    constexpr double kChanges = 31, kRise = 0.5, kFall = 3;
    // A field whose variation has been below this share of its mean may also be still.
    constexpr double kStillShare = 0.25;
    const float cap = noises_[field].cap;
    double least = cap, most = 0, sum = 0, windows = 0;
    for_each_window_mean(changes_of(columns_[field], stretches_, cap), stretches_, model_.window, model_.window - 1,
                         [&](std::size_t, double mean) {
                           least = std::min(least, mean);
                           most = std::max(most, mean);
                           sum += mean;
                           ++windows;
                         });
    const double changes = static_cast<double>(model_.window - 1), margin = std::max(1.0, std::sqrt(kChanges / changes));
    model_.variations.push_back(
        {.field = field,
         .cap = cap,
         .low = least > kStillShare * sum / windows ? static_cast<float>(least / std::pow(kFall, margin)) : 0,
         .high = static_cast<float>((1 + kRise * margin) * most + cap / changes)});
  }

  // Calls visit(value, count) for each run of equal readings.
  template <typename Visit>
  void for_each_repetition(const Column& values, const Visit& visit) const {
    for (const Stretch& stretch : stretches_)
      for (std::size_t first = stretch.begin, at = first + 1; first < stretch.end; ++at)
        if (at == stretch.end || values[at] != values[first]) {
          visit(values[first], at - first);
          first = at;
        }
  }

  void add_stuck(std::size_t field) {
    constexpr std::size_t kRestingReadings = 4, kStuckReadingsMin = 16;
    const Column& values = columns_[field];
    const Moments all = moments_of(values);
    StuckCheck check{.field = field};
    for_each_repetition(values, [&](float value, std::size_t count) {
      if (count >= kRestingReadings && value == all.min) check.from = value + noises_[field].step / 2;
      if (count >= kRestingReadings && value == all.max) check.to = value - noises_[field].step / 2;
    });
    std::size_t longest = 0;
    for_each_repetition(values, [&](float value, std::size_t count) {
      if (value > check.from && value < check.to) longest = std::max(longest, count);
    });
    if (longest == 0 || 2 * longest > model_.window) return;
    check.length = std::min(model_.window, std::max(kStuckReadingsMin, 3 * longest));
    model_.stucks.push_back(check);
  }

  Stretches stretches_;
  double spans_beyond_;
  AnomalyModel model_;
  std::vector<Column> columns_;
  std::vector<Noise> noises_;
};

}  // namespace

AnomalyModel fit_anomaly_model(const FieldColumns& normal, std::size_t window) { return AnomalyFit(normal, window).finish(); }

}  // namespace tideline::train
