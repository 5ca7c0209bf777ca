// Judge: the accuracy of versions of one model on held-out samples, and their speed. Not thread-safe.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "models/compress/observe.h"
#include "models/output/agreement.h"

namespace tideline::compression {

// Labels: the share of samples whose top class is their label. The others: agreement with the original, by the type of the
// result (models/output/agreement.h).
enum class Measure : std::uint8_t { kLabels, kTopClass, kBoxes, kOutputs, kMasks, kCosine, kText };
std::string_view to_string(Measure measure);

// Of one part of the result.
struct PartVerdict {
  std::string name;
  Measure measure = Measure::kOutputs;
  double accuracy = 0;
  // The 95 % confidence interval of the loss against the original.
  double least_loss = 0;
  double most_loss = 0;
  // Of values that vary: their RMS error as a share of the original's standard deviation, which no offset changes.
  double deviation_loss = 0;
  double confirmed_loss = 0;  // as Agreement::confirmed()
};

struct Verdict {
  double accuracy = 0;                   // of the worst part
  std::vector<PartVerdict> parts = {};   // the worst first; at least one
  std::optional<double> cut_bytes = {};  // mean coded size of the tensor at a CodedCut
  double confirmed_loss = 0;             // the largest of the parts'
};

class Judge {
 public:
  // `loaded` and `held_out` must outlive it. kInvalidArgument where the samples cannot tell versions apart: a detector that finds
  // nothing, or labels for a model without class scores.
  static Result<Judge> make(const LoadedModel& loaded, const onnx::ModelProto& original, Samples held_out,
                            const Control& control);

  double original_accuracy() const { return original_accuracy_; }
  // Why a measure may say little.
  const std::vector<std::string>& warnings() const { return warnings_; }
  Result<Verdict> judge(const onnx::ModelProto& model, const std::optional<CodedCut>& cut, const Control& control) const;
  // Median processor time of one run of each model's graph, measured in turns.
  Result<std::vector<Millis>> times(std::span<const onnx::ModelProto* const> models, const Control& control) const;

 private:
  using Results = std::vector<std::vector<Tensor>>;
  Judge(const LoadedModel& loaded, Samples held_out);
  Result<Results> run(const onnx::ModelProto& model, const std::optional<CodedCut>& cut, Bytes& coded,
                      const Control& control) const;
  bool has_labels() const { return held_out_.front().label != kNoLabel; }
  Result<PartVerdict> judge_by_labels(const Results& results) const;
  Agreement agreement_of(const ResultPart& part, const Results& results) const;
  Status check_reference();

  const LoadedModel* loaded_;
  Samples held_out_;
  std::vector<std::string> outputs_;
  Results reference_;
  double original_accuracy_ = 1;
  std::vector<std::string> warnings_;
};

}  // namespace tideline::compression
