#include "train/anomaly/accepted_levels.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <numeric>
#include <tuple>
#include <utility>

namespace tideline::train {
namespace {

// An accepted level may be exceeded by this share of its check's radius, so that it scores as calm, and by this many mean changes
// over the root of the number of its readings, so that the mean of two readings is as safe as that of many.
constexpr double kRadiusShare = 1.0 / 3, kNoiseFactor = 4;
// Readings that are further apart than this many mean changes, and than that share of the radius, are different levels.
constexpr double kGapChanges = 2;
// Of one check. Beyond it, the nearest levels share a range.
constexpr std::size_t kGapsMax = 16;
// As in training: for single readings, and for the variation.
constexpr double kSingleFactor = 1.5, kVariationFactor = 1.5;

struct Level {
  double mean = 0;
  std::size_t readings = 0;
};

// The greatest mean of `span` values, if that exceeds `limit`. Where the values have only just done so, that mean still has older
// ones. So the run of last values that stands out most is a level too.
std::vector<Level> levels_above(const Column& values, std::size_t span, double limit) {
  span = std::min(span, values.size());
  double greatest = limit;
  bool is_young = true;
  for_each_window_mean(values, std::vector<Stretch>{{0, values.size()}}, span, span, [&](std::size_t at, double mean) {
    greatest = std::max(greatest, mean);
    is_young = is_young && (mean <= limit || at + span >= values.size());
  });
  if (greatest <= limit) return {};
  Level last{greatest, span};
  double sum = 0, best = 0;
  for (std::size_t count = 1; is_young && count <= span; ++count) {
    sum += values[values.size() - count];
    const double mean = sum / static_cast<double>(count), evidence = (mean - limit / 2) * std::sqrt(count);
    if (evidence <= best) continue;
    best = evidence;
    last = {mean, count};
  }
  return {{greatest, span}, last};
}

Column in_region(const LevelCheck& check, const std::vector<Column>& columns) {
  Column values = source_of(check, columns);
  std::erase_if(values, [&](float value) { return value <= check.from || value > check.to; });
  return values;
}

// The middles of the gaps between the recorded range and the accepted values, ascending.
Column gaps_between(const Moments& recorded, Column values, double width) {
  values.insert(values.end(), {static_cast<float>(recorded.min), static_cast<float>(recorded.max)});
  std::ranges::sort(values);
  std::vector<std::pair<float, float>> gaps;  // width and middle
  for (std::size_t i = 1; i < values.size(); ++i)
    if (values[i] - values[i - 1] > width && (values[i] <= recorded.min || values[i - 1] >= recorded.max))
      gaps.emplace_back(values[i] - values[i - 1], std::midpoint(values[i - 1], values[i]));
  std::ranges::sort(gaps, std::greater());
  Column middles;
  for (std::size_t i = 0; i < std::min(gaps.size(), kGapsMax); ++i) middles.push_back(gaps[i].second);
  std::ranges::sort(middles);
  return middles;
}

class Acceptance {
 public:
  Acceptance(AnomalyModel& model, const FieldColumns& recording, const std::vector<FieldColumns>& periods, double threshold)
      : model_(model), stretches_(recording.stretches), recorded_(standardised(model, recording.columns)), threshold_(threshold) {
    for (const FieldColumns& period : periods) periods_.push_back(standardised(model, period.columns));
  }

  std::vector<AcceptedChange> finish() && {
    std::vector<LevelCheck> added;
    for (LevelCheck& check : model_.levels) {
      const double noise = noise_of(source_of(check, recorded_), stretches_).mean;
      for (LevelCheck& level : split_off_levels(check, noise)) widen(added.emplace_back(std::move(level)), noise);
      widen(check, noise);
    }
    model_.levels.insert(model_.levels.end(), added.begin(), added.end());
    for (const std::vector<Column>& period : periods_) {
      for (VariationCheck& check : model_.variations) accept_variation(check, period[check.field]);
      for (StuckCheck& check : model_.stucks) accept_rests(check, period[check.field]);
    }
    return merged_changes();
  }

 private:
  double margin(const LevelCheck& check, double noise, std::size_t readings) const {
    return kRadiusShare * threshold_ * check.radius + kNoiseFactor * noise / std::sqrt(readings);
  }

  Interval recorded_range(std::size_t field) const {
    const auto [min, max] = std::ranges::minmax(recorded_[field]);
    return {min, max};
  }

  // Each level that is apart from the recording gets a check of its own. `check` keeps the readings that are nearest to it.
  std::vector<LevelCheck> split_off_levels(LevelCheck& check, double noise) const {
    Column values;
    for (const std::vector<Column>& period : periods_) std::ranges::copy(in_region(check, period), std::back_inserter(values));
    const Moments recorded = moments_of(in_region(check, recorded_));
    Column bounds = gaps_between(recorded, values, std::max(kGapChanges * noise, kRadiusShare * check.radius));
    if (bounds.empty()) return {};
    bounds.insert(bounds.begin(), check.from);
    bounds.push_back(check.to);
    check.mode += std::exchange(check.centre, 0.0F);
    std::vector<LevelCheck> levels;
    for (std::size_t i = 1; i < bounds.size(); ++i) {
      const float from = bounds[i - 1], to = bounds[i];
      Column own;
      std::ranges::copy_if(values, std::back_inserter(own), [&](float value) { return value > from && value <= to; });
      if (recorded.min > from && recorded.min <= to) {
        std::tie(check.from, check.to) = std::pair(from, to);
      } else if (!own.empty()) {
        const Moments level = moments_of(own);
        const double own_noise = noise_of(own, std::vector<Stretch>{{0, own.size()}}).mean;
        const double radius = margin(check, std::max(noise, own_noise), std::min(own.size(), model_.span()));
        levels.push_back({.field = check.field,
                          .weights = check.weights,
                          .mode = static_cast<float>(level.mean),
                          .from = from,
                          .to = to,
                          .radius = static_cast<float>(radius / threshold_),
                          .single_radius = std::max(check.single_radius, static_cast<float>(kSingleFactor * radius / threshold_)),
                          .readings = Interval{static_cast<float>(std::min(level.min, level.mean - radius)),
                                               static_cast<float>(std::max(level.max, level.mean + radius))}});
      }
    }
    return levels;
  }

  // Moves only the limits that a period exceeds.
  void widen(LevelCheck& check, double noise) {
    const double limit = threshold_ * check.radius, single_limit = threshold_ * check.single_radius;
    for (const std::vector<Column>& period : periods_)
      for (const auto& [sign, side] : {std::pair{-1.0F, &Interval::low}, {1.0F, &Interval::high}}) {
        Column distances = signal_of(check, period);
        for (float& value : distances) value = sign * (value - check.centre);
        const double farthest = std::ranges::max(distances);
        double moved = 0;
        for (const Level& level : levels_above(distances, model_.span(), limit))
          moved = std::max(moved, level.mean + margin(check, noise, level.readings) - limit);
        if (moved == 0 && farthest <= single_limit) continue;
        const auto move = [&, outwards = sign](float& end, double distance) {
          end = outwards * std::max(outwards * end, static_cast<float>(distance));
        };
        move(check.accepted.*side, moved);
        move(check.single_accepted.*side, std::max(moved, farthest - single_limit / kSingleFactor));
        if (!check.readings) check.readings = recorded_range(check.field);
        move((*check.readings).*side, farthest + sign * (check.mode + check.centre));
      }
    if (!check.readings) return;
    if (!check.weights.empty()) return changes_.push_back({check.field, ReasonCheck::kRelation});
    const auto own_unit = [&](double value) { return value * model_.std[check.field] + model_.mean[check.field]; };
    changes_.push_back({check.field, ReasonCheck::kLevel, own_unit(check.readings->low), own_unit(check.readings->high)});
  }

  // As a machine that has just been switched off: two equal readings outside the recorded range.
  bool has_come_to_rest(std::size_t field, const Column& values) const {
    return values.size() > 1 && values.back() == values[values.size() - 2] && recorded_range(field).excess(values.back()) != 0;
  }

  void accept_variation(VariationCheck& check, const Column& values) {
    const std::size_t span = model_.window - 1;
    Column changes = changes_of(values, std::vector<Stretch>{{0, values.size()}}, check.cap);
    changes.erase(changes.begin());
    if (changes.empty()) return;
    const VariationCheck before = check;
    for (const Level& level : levels_above(changes, span, threshold_ * before.high))
      check.high = std::max(check.high, static_cast<float>(kVariationFactor * level.mean / threshold_));
    for (float& change : changes) change = -change;
    if (!levels_above(changes, span, -check.low / threshold_).empty() || has_come_to_rest(check.field, values)) check.low = 0;
    if (check.high != before.high || check.low != before.low) changes_.push_back({check.field, ReasonCheck::kVariation});
  }

  void accept_rests(StuckCheck& check, const Column& values) {
    for (std::size_t at = 1, equal = 1; at < values.size(); ++at) {
      const float value = values[at];
      equal = value == values[at - 1] ? equal + 1 : 1;
      const bool rests = equal >= check.length || (at + 1 == values.size() && has_come_to_rest(check.field, values));
      if (!rests || value <= check.from || value >= check.to) continue;
      // An engine may round the standardised reading differently.
      const float rounding = 1e-4F * std::max(1.0F, std::abs(value));
      (value < 0 ? check.from : check.to) = value < 0 ? value + rounding : value - rounding;
      changes_.push_back({check.field, ReasonCheck::kStuck});
    }
  }

  // The checks of a field and of its modes find the same levels.
  std::vector<AcceptedChange> merged_changes() {
    std::ranges::sort(changes_, {}, [](const AcceptedChange& each) { return std::tuple(each.field, each.check, each.low); });
    std::vector<AcceptedChange> merged;
    for (const AcceptedChange& each : changes_) {
      if (merged.empty() || merged.back().field != each.field || merged.back().check != each.check ||
          merged.back().high < each.low)
        merged.push_back(each);
      merged.back().high = std::max(merged.back().high, each.high);
    }
    return merged;
  }

  AnomalyModel& model_;
  const Stretches stretches_;
  const std::vector<Column> recorded_;
  const double threshold_;
  std::vector<std::vector<Column>> periods_;
  std::vector<AcceptedChange> changes_;
};

}  // namespace

std::vector<AcceptedChange> accept_levels(AnomalyModel& model, const FieldColumns& recording,
                                          const std::vector<FieldColumns>& periods, double threshold) {
  return Acceptance(model, recording, periods, threshold).finish();
}

}  // namespace tideline::train
