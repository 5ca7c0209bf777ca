#include "models/output/scene_agreement.h"

#include <algorithm>
#include <cmath>

namespace tideline {
namespace {

// Without a margin, an object whose score is this close to the threshold flickers in the original's results too. It counts in
// the overall agreement, but would make a class of its own fail every option.
constexpr double kFlickerScore = 0.1;
// Among many rare classes, one has a chance error or two.
constexpr std::ptrdiff_t kDisagreeingFramesMin = 4;
// A class may lose boxes of this weight within the window. A box weighs from kBoxWeightMin at the threshold to 1 at a score of 1.
// The 19 "sports balls" that YOLOX-nano sees in 14 s of vtest.avi weigh 6, and a person at 0.85 weighs 8 after 12 frames.
constexpr double kFewBoxesWeight = 8, kBoxWeightMin = 0.25;
// Flicker crosses the threshold in both directions, so only a surplus of falls is a loss. Video of good quality has a surplus of
// 5 % of the boxes; at this weight, a budget of 3 % allows 12 %.
constexpr double kFallWeight = 0.5;
// A time of high scores must not pay for a later fall.
constexpr double kRisesMax = 8;
// Labels come from results, so they need a bound.
constexpr std::size_t kJudgedClassesMax = 4096;

}  // namespace

SceneAgreement::SceneAgreement(const ResultParts& parts, std::optional<BoxThreshold> threshold, std::size_t window)
    : threshold_(threshold.value_or(BoxThreshold())), window_(window), parts_(parts.begin(), parts.end()) {}

void SceneAgreement::add_to(Agreement& agreement, const Agreement::Loss& loss) const {
  agreement.samples_.push_back(loss);
  if (agreement.samples_.size() > window_) agreement.samples_.erase(agreement.samples_.begin());
}

SceneAgreement::ClassRecord* SceneAgreement::record_of(std::size_t part, std::int64_t label) {
  if (classes_.size() >= kJudgedClassesMax && !classes_.contains({part, label})) return nullptr;
  return &classes_.try_emplace({part, label}, ClassRecord{Agreement(parts_[part].part_)}).first->second;
}

Agreement::Loss SceneAgreement::count_class(const ClassMatches& matches, ClassRecord& record) const {
  const double range = std::max(1 - threshold_.score, 1e-9);
  const bool omits_flicker = threshold_.margin == 0 && threshold_.score > 0;
  const double sure_score = threshold_.score + std::min(kFlickerScore, range / 4);
  double lost = 0, weight = 0, boxes = static_cast<double>(matches.boxes());
  for (const double score : matches.unmatched) {
    if (omits_flicker && score < sure_score) {
      --boxes;
      continue;
    }
    ++lost;
    weight += std::fmax(kBoxWeightMin, std::fmin(1, (score - threshold_.score) / range));
  }
  // An object that rests at the threshold crosses it with the slightest change.
  for (const double change : matches.crossings)
    if (std::abs(change) >= threshold_.margin / 2) record.rises += change > 0 ? 1 : -1;
  const double fallen = std::max(0.0, -record.rises);
  record.rises = std::clamp(record.rises, 0.0, kRisesMax);
  weight += kBoxWeightMin * fallen;
  if (weight > 0) record.lost_weights.emplace_back(frames_, weight);
  if (record.lost_weights.size() > window_) record.lost_weights.pop_front();
  // The boxes of both results count, so each is a half.
  return {(lost + kFallWeight * fallen) / 2, boxes / 2};
}

void SceneAgreement::add_boxes(std::size_t part, const TensorView& reference, const TensorView& result,
                               std::vector<FrameLoss>& losses) {
  const std::map<std::int64_t, ClassMatches> by_class = match_boxes_by_class(reference, result, threshold_);
  if (by_class.empty()) return;
  Agreement::Loss all;
  double crossed = 0;
  for (const auto& [label, matches] : by_class) {
    all.lost += static_cast<double>(matches.unmatched.size()) / 2;
    all.total += static_cast<double>(matches.boxes()) / 2;
    crossed += static_cast<double>(matches.crossings.size()) / 2;
    ClassRecord* const record = record_of(part, label);
    const Agreement::Loss own = record != nullptr ? count_class(matches, *record) : Agreement::Loss();
    if (own.total == 0) continue;
    add_to(record->agreement, own);
    losses.push_back({{part, label}, own.lost, own.total});
  }
  losses.push_back({{part, std::nullopt}, all.lost, all.total});
  add_to(parts_[part], all);
  add_to(strict_, {all.lost + crossed, all.total});
}

void SceneAgreement::add_other(std::size_t part, const TensorView& reference, const TensorView& result,
                               std::vector<FrameLoss>& losses) {
  const Agreement::Loss loss = parts_[part].loss_of(reference, result);
  const auto by_class = parts_[part].losses_by_class(reference, result);
  if (loss.lost == 0 && (loss.total == 0 || (parts_[part].part_.type == ResultType::kMasks && by_class.empty()))) return;
  losses.push_back({{part, std::nullopt}, loss.lost, loss.total});
  add_to(parts_[part], loss);
  for (const auto& [label, own] : by_class)
    if (ClassRecord* const record = record_of(part, label)) {
      add_to(record->agreement, own);
      losses.push_back({{part, label}, own.lost, own.total});
    }
}

std::vector<SceneAgreement::FrameLoss> SceneAgreement::add(std::span<const Tensor> reference, std::span<const Tensor> result) {
  std::vector<FrameLoss> losses;
  for (std::size_t i = 0; i < parts_.size(); ++i) {
    const ResultPart& part = parts_[i].part_;
    if (part.type == ResultType::kBoxes)
      add_boxes(i, view(reference[part.tensor]), view(result[part.tensor]), losses);
    else
      add_other(i, view(reference[part.tensor]), view(result[part.tensor]), losses);
  }
  if (!losses.empty()) ++frames_;
  return losses;
}

bool SceneAgreement::has_lost_few(const ClassRecord& record) const {
  if (!disagrees_repeatedly(record.agreement)) return true;
  double recent = 0;
  for (const auto& [frame, weight] : record.lost_weights) recent += frame + window_ >= frames_ ? weight : 0;
  // Half of a short sample is no rare class.
  const double few = std::min(kFewBoxesWeight, kBoxWeightMin * static_cast<double>(window_) / 2);
  return record.agreement.part_.type == ResultType::kBoxes && recent <= few;
}

bool SceneAgreement::has_lost_few(const Subject& subject) const {
  const auto found = subject.second ? classes_.find({subject.first, *subject.second}) : classes_.end();
  return found != classes_.end() && has_lost_few(found->second);
}

bool SceneAgreement::disagrees_repeatedly(const Agreement& agreement) {
  return std::ranges::count_if(agreement.samples_, [](const auto& sample) { return sample.lost != 0; }) >= kDisagreeingFramesMin;
}

double SceneAgreement::overall() const {
  double least = 1;
  for (const Agreement& part : parts_) least = std::min(least, part.estimate().value);
  return least;
}

std::optional<double> SceneAgreement::strict() const {
  return threshold_.margin > 0 ? std::optional(strict_.estimate().value) : std::nullopt;
}

std::optional<SceneAgreement::OfClass> SceneAgreement::worst_class() const {
  std::optional<OfClass> worst;
  for (const auto& [key, record] : classes_)
    if (const double value = record.agreement.estimate().value; !has_lost_few(record) && (!worst || value < worst->agreement))
      worst = OfClass{key.second, value};
  return worst;
}

bool SceneAgreement::is_within(double max_loss) const {
  const auto holds = [&](const Agreement& part) { return part.confirmed() >= 1 - max_loss; };
  const std::optional<OfClass> worst = worst_class();
  return frames_ > 0 && std::ranges::all_of(parts_, holds) && (!worst || worst->agreement >= 1 - max_loss);
}

bool SceneAgreement::is_outside(double max_loss) const {
  const auto fails = [&](const Agreement& each) { return disagrees_repeatedly(each) && each.estimate().high < 1 - max_loss; };
  return std::ranges::any_of(parts_, fails) || std::ranges::any_of(classes_, [&](const auto& entry) {
           return !has_lost_few(entry.second) && fails(entry.second.agreement);
         });
}

}  // namespace tideline
