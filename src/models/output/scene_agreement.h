// SceneAgreement: whether results keep an accuracy budget on a scene, over all classes together and for each one. A frame in
// which neither result has anything is no evidence. docs/guides/less-work.md has the rules. A value.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "models/output/agreement.h"
#include "models/output/box_matches.h"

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

  // Each part and class keeps the last `window` frames in which it occurs.
  SceneAgreement(const ResultParts& parts, std::optional<BoxThreshold> threshold, std::size_t window);
  // Returns the losses that it has counted. REQUIRES: both have the tensors of all parts, and with a margin their weak boxes.
  std::vector<FrameLoss> add(std::span<const Tensor> reference, std::span<const Tensor> result);

  // Those that were evidence, since the start.
  std::uint64_t frames() const { return frames_; }
  // Over all classes, of the worst part.
  double overall() const;
  // The same without the margin. Nothing: there is none.
  std::optional<double> strict() const;
  // Of the classes that have lost more than a few.
  std::optional<OfClass> worst_class() const;
  // Whether it is a class whose recent losses are too few to refuse anything.
  bool has_lost_few(const Subject& subject) const;

  // Between the two, the frames are too few to tell.
  bool is_within(double max_loss) const;
  bool is_outside(double max_loss) const;

 private:
  struct ClassRecord {
    Agreement agreement;
    // Of boxes:
    std::deque<std::pair<std::uint64_t, double>> lost_weights = {};  // with the number of their frame
    double rises = 0;  // boxes that have risen over the threshold, and offset as many that fall below it
  };
  // Null if there are too many.
  ClassRecord* record_of(std::size_t part, std::int64_t label);
  void add_boxes(std::size_t part, const TensorView& reference, const TensorView& result, std::vector<FrameLoss>& losses);
  Agreement::Loss count_class(const ClassMatches& matches, ClassRecord& record) const;
  void add_other(std::size_t part, const TensorView& reference, const TensorView& result, std::vector<FrameLoss>& losses);
  void add_to(Agreement& agreement, const Agreement::Loss& loss) const;
  bool has_lost_few(const ClassRecord& record) const;
  static bool disagrees_repeatedly(const Agreement& agreement);

  BoxThreshold threshold_;
  std::size_t window_;
  std::uint64_t frames_ = 0;
  std::vector<Agreement> parts_;
  Agreement strict_{{.type = ResultType::kBoxes}};
  std::map<std::pair<std::size_t, std::int64_t>, ClassRecord> classes_;  // by part and label
};

}  // namespace tideline
