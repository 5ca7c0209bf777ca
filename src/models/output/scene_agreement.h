// SceneAgreement: whether results keep an accuracy budget on a scene, over all classes together and for each one. A frame in
// which neither result has anything is no evidence. A value.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "models/output/agreement.h"

namespace tideline {

class SceneAgreement {
 public:
  struct OfClass {
    std::int64_t label = 0;
    double agreement = 1;
  };
  // A part's position, and one of its classes or all together.
  using Subject = std::pair<std::size_t, std::optional<std::int64_t>>;
  struct FrameLoss {
    Subject subject;
    double lost = 0, total = 0;
  };

  // `threshold`: a detector's box_threshold(). Each part and class keeps the last `window` frames in which it occurs.
  SceneAgreement(const ResultParts& parts, std::optional<double> threshold, std::size_t window);
  // Returns the losses that it has counted. REQUIRES: both have the tensors of all parts.
  std::vector<FrameLoss> add(std::span<const Tensor> reference, std::span<const Tensor> result);

  // Those that were evidence, since the start.
  std::uint64_t frames() const { return frames_; }
  // Over all classes, of the worst part.
  double overall() const;
  // Of the classes that disagree in several frames.
  std::optional<OfClass> worst_class() const;

  // Between the two, the frames are too few to tell.
  bool is_within(double max_loss) const;
  bool is_outside(double max_loss) const;

 private:
  void add_to(Agreement& agreement, const Agreement::Loss& loss) const;
  static bool disagrees_repeatedly(const Agreement& agreement);

  double sure_score_;
  std::size_t window_;
  std::uint64_t frames_ = 0;
  std::vector<Agreement> parts_;
  std::map<std::pair<std::size_t, std::int64_t>, Agreement> classes_;  // by part and label
};

}  // namespace tideline
