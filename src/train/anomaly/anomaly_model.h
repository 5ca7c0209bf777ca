// The closed-form anomaly model (docs/internals/anomaly-model.md): checks of a window, each with a normal range. The score is
// the largest of their scores, and exceeds 1 outside a range. Checks work on standardised readings. Values and pure functions.
#pragma once

#include <algorithm>
#include <cstddef>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "train/anomaly/statistics.h"

namespace tideline::train {

inline constexpr double kAnomalyThreshold = 1;
// The limits of a check that has none. Finite, because not every engine computes with infinity.
inline constexpr float kNoLimit = std::numeric_limits<float>::max();
// Standardised readings are clipped here, so that a wild one gives a high score and not infinity times zero.
inline constexpr float kDeviationsMax = 1e9;
// For relations. The time grows with the square of the fields, and with few readings any field is a sum of the others.
inline constexpr std::size_t kRelatedFieldsMax = 256, kReadingsForEachWeight = 10;
// Sums and differences of such readings are still finite in float32.
inline constexpr double kMagnitudeMax = 1e30;
// A lack of variation has no natural scale. A stuck sensor scores more than a quiet one, so that the reason says "stuck".
inline constexpr float kQuietScoreMax = 4, kStuckScore = 5;

// A recording by fields. The stretches cover each column without a hole.
struct FieldColumns {
  std::vector<Column> columns;
  std::vector<Stretch> stretches = {};
  double interval_ms = 0;  // between readings; 0: they have no time

  // `rows` is [readings, fields]. `continues`: they follow the last stretch without a gap.
  void append(std::span<const float> rows, std::size_t sensor, bool continues);
};

struct Interval {
  float low = 0, high = 0;

  // Signed; 0 inside.
  double excess(double value) const { return value - std::clamp<double>(value, low, high); }
  bool operator==(const Interval&) const = default;
};

// Of a signal that is a field, the part of it that the other fields do not explain, or its distance from one of its modes.
struct LevelCheck {
  std::size_t field = 0;
  std::vector<float> weights = {};  // of a relation: the signal is this sum of all fields
  // Of a mode or an accepted level: the signal is its distance from `mode` while it is in (from, to], and otherwise 0.
  float mode = 0, from = -kNoLimit, to = kNoLimit;
  float centre = 0;
  float radius = 0;         // for the signal's mean over the model's span
  float single_radius = 0;  // for its last value
  bool is_slow = false;     // the recording has few independent samples of this signal, so its range is uncertain
  bool is_mode = false;
  // Only accepted periods set these. The radii count from the ends of the first two, which are relative to `centre`.
  Interval accepted = {}, single_accepted = {};
  std::optional<Interval> readings = {};  // the range that a reason names, if it is not the recorded one

  bool has_region() const { return from != -kNoLimit || to != kNoLimit; }
};

// Of the window's mean change between readings.
struct VariationCheck {
  std::size_t field = 0;
  float cap = 0;  // of each change
  float low = 0;  // 0: the field may be still
  float high = 0;
};

// Whether the last `length` readings are equal, and in (from, to). A field may rest outside, as at 0 while a machine is off.
struct StuckCheck {
  std::size_t field = 0;
  std::size_t length = 0;
  float from = -kNoLimit, to = kNoLimit;
};

struct AnomalyModel {
  std::size_t window = 0;
  std::vector<float> mean = {}, std = {};
  std::vector<Moments> recorded = {};   // of each field, in its own unit
  std::vector<LevelCheck> levels = {};  // begins with the plain check of each field
  std::vector<VariationCheck> variations = {};
  std::vector<StuckCheck> stucks = {};

  // The last readings of a window, over which levels are averaged.
  std::size_t span() const { return window * 3 / 4; }
};

// REQUIRES: a window of at least 4, and a stretch of that length; finite readings whose differences are finite too.
AnomalyModel fit_anomaly_model(const FieldColumns& normal, std::size_t window);

// As the input steps do with `mean` and `std` of model.yaml.
std::vector<Column> standardised(const AnomalyModel& model, std::vector<Column> columns);
// The field, or the residual of its relation. REQUIRES: standardised columns, also for the next.
Column source_of(const LevelCheck& check, const std::vector<Column>& columns);
Column signal_of(const LevelCheck& check, const std::vector<Column>& columns);
// For each reading, the score of the window that it ends; NaN if it ends none.
Column anomaly_scores(const AnomalyModel& model, const FieldColumns& readings);

// In standard deviations, over all fields.
struct PredictionErrors {
  double mae = 0, rmse = 0;
};
struct AnomalyEvaluation {
  std::size_t windows = 0, alerts = 0;
  double median_score = 0, largest_score = 0;
  PredictionErrors errors;  // of predicting each field by its relation, or without one by its mean
  PredictionErrors errors_of_mean;
};
// REQUIRES: a window.
AnomalyEvaluation evaluate_anomaly_model(const AnomalyModel& model, const FieldColumns& readings);

// From `input` [1, window, fields], which is standardised, to `score` [1, 1], kReasonOutput and, with several fields,
// kFieldsOutput.
// `mean`, `std`: if given, the input is standardised with these instead of the model's own; one for all fields, or one for each.
std::string anomaly_onnx(const AnomalyModel& model, std::span<const float> mean = {}, std::span<const float> std = {});

}  // namespace tideline::train
