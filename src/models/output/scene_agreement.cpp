#include "models/output/scene_agreement.h"

#include <algorithm>

namespace tideline {
namespace {

// An object whose score is this close to the threshold flickers in the original's results too. It counts in the overall
// agreement, but would make a class of its own fail every option.
constexpr double kFlickerScore = 0.1;
// Among many rare classes, one has a chance error or two.
constexpr std::ptrdiff_t kDisagreeingFramesMin = 4;
// Labels come from results, so they need a bound.
constexpr std::size_t kJudgedClassesMax = 4096;

}  // namespace

SceneAgreement::SceneAgreement(const ResultParts& parts, std::optional<double> threshold, std::size_t window)
    : sure_score_(threshold ? *threshold + std::min(kFlickerScore, (1 - *threshold) / 4) : 0),
      window_(window),
      parts_(parts.begin(), parts.end()) {}

void SceneAgreement::add_to(Agreement& agreement, const Agreement::Loss& loss) const {
  agreement.samples_.push_back(loss);
  if (agreement.samples_.size() > window_) agreement.samples_.erase(agreement.samples_.begin());
}

std::vector<SceneAgreement::FrameLoss> SceneAgreement::add(std::span<const Tensor> reference, std::span<const Tensor> result) {
  std::vector<FrameLoss> losses;
  for (std::size_t i = 0; i < parts_.size(); ++i) {
    const ResultPart& part = parts_[i].part_;
    const TensorView expected = view(reference[part.tensor]), found = view(result[part.tensor]);
    const Agreement::Loss loss = parts_[i].loss_of(expected, found);
    const auto by_class = parts_[i].losses_by_class(expected, found, sure_score_);
    if (loss.lost == 0 && (loss.total == 0 || (part.type == ResultType::kMasks && by_class.empty()))) continue;
    losses.push_back({{i, std::nullopt}, loss.lost, loss.total});
    add_to(parts_[i], loss);
    for (const auto& [label, own] : by_class)
      if (classes_.size() < kJudgedClassesMax || classes_.contains({i, label})) {
        add_to(classes_.try_emplace({i, label}, part).first->second, own);
        losses.push_back({{i, label}, own.lost, own.total});
      }
  }
  if (!losses.empty()) ++frames_;
  return losses;
}

bool SceneAgreement::disagrees_repeatedly(const Agreement& agreement) {
  return std::ranges::count_if(agreement.samples_, [](const auto& sample) { return sample.lost != 0; }) >= kDisagreeingFramesMin;
}

double SceneAgreement::overall() const {
  double least = 1;
  for (const Agreement& part : parts_) least = std::min(least, part.estimate().value);
  return least;
}

std::optional<SceneAgreement::OfClass> SceneAgreement::worst_class() const {
  std::optional<OfClass> worst;
  for (const auto& [key, agreement] : classes_)
    if (const double value = agreement.estimate().value; disagrees_repeatedly(agreement) && (!worst || value < worst->agreement))
      worst = OfClass{key.second, value};
  return worst;
}

bool SceneAgreement::is_within(double max_loss) const {
  // About one standard error of margin: of many options, the smallest that passes has usually been lucky.
  const auto holds = [&](const Agreement& part) {
    const EstimatedShare share = part.estimate();
    return part.samples_.empty() || (share.value + share.low) / 2 >= 1 - max_loss;
  };
  const std::optional<OfClass> worst = worst_class();
  return frames_ > 0 && std::ranges::all_of(parts_, holds) && (!worst || worst->agreement >= 1 - max_loss);
}

bool SceneAgreement::is_outside(double max_loss) const {
  const auto fails = [&](const Agreement& each) { return disagrees_repeatedly(each) && each.estimate().high < 1 - max_loss; };
  return std::ranges::any_of(parts_, fails) ||
         std::ranges::any_of(classes_, [&](const auto& entry) { return fails(entry.second); });
}

}  // namespace tideline
