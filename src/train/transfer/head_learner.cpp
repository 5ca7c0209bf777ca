#include "train/transfer/head_learner.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/data/loss.h"
#include "train/transfer/image_features.h"

namespace tideline::train {
namespace {

class HeadLearner final : public Learner {
 public:
  HeadLearner(Features train, Features test, std::size_t classes, std::size_t left_out)
      : train_(std::move(train)),
        test_(std::move(test)),
        classes_(classes),
        width_(static_cast<std::size_t>(train_.shape.front())),
        left_out_(left_out),
        gradients_(classes * (width_ + 1)),
        model_(gradients_.size() + width_ + 1),
        input_(width_),
        scores_(classes) {}

  std::size_t samples() const override { return train_.labels.size(); }
  std::span<float> parameters() override { return std::span(model_).first(gradients_.size()); }
  std::span<float> buffers() override { return std::span(model_).subspan(gradients_.size()); }
  std::span<const float> gradients() override { return gradients_; }

  using Learner::gradient;
  Result<Batch> gradient(std::span<const std::uint32_t> rows, std::uint64_t /*seed*/) override {
    std::ranges::fill(gradients_, 0.0F);
    const TensorSpec spec{"", DType::kFloat32, {1, std::ssize(scores_)}};
    const float share = 1 / static_cast<float>(rows.size());
    const float* const input = input_.data();
    Batch batch;
    for (const std::uint32_t row : rows) {
      forward(model_, train_, row);
      TIDELINE_TRY(const Loss loss, cross_entropy({&spec, std::as_bytes(std::span(scores_))}, {&train_.labels[row], 1}));
      batch.loss += share * loss.mean;
      batch.correct += loss.correct;
      for (std::size_t k = 0; k < classes_; ++k) {
        const float error = share * reinterpret_cast<const float*>(loss.gradient.data.data())[k];
        if (std::abs(error) < kNegligibleError) continue;
        float* const of_weights = &gradients_[k * width_];
        for (std::size_t i = 0; i < width_; ++i) of_weights[i] += error * input[i];
        gradients_[classes_ * width_ + k] += error;
      }
    }
    return batch;
  }

  Result<Summary> summary(std::span<const float> model) override {
    const Standardiser own = Standardiser::of(train_);
    Summary summary{.classes = std::vector<Summary::Class>(classes_), .left_out = left_out_, .moments = own.mean};
    summary.moments.push_back(static_cast<float>(own.variance));
    for (const std::int32_t label : train_.labels) ++summary.classes[static_cast<std::size_t>(label)].train;
    for (std::size_t row = 0; row < test_.labels.size(); ++row) {
      forward(model, test_, row);
      summary.count(test_.labels[row], scores_);
    }
    return summary;
  }

 private:
  // Smaller ones lead to subnormal numbers, whose arithmetic is very slow.
  static constexpr float kNegligibleError = 1e-20F;

  // Sets input_ and scores_.
  void forward(std::span<const float> model, const Features& samples, std::size_t row) {
    const float* const features = &samples.numbers[row * width_];
    const float* const mean = &model[gradients_.size()];
    const float scale = model.back();
    float* const input = input_.data();
    for (std::size_t i = 0; i < width_; ++i) input[i] = (features[i] - mean[i]) * scale;
    for (std::size_t k = 0; k < classes_; ++k) {
      const float* const weights = &model[k * width_];
      float score = model[classes_ * width_ + k];
      for (std::size_t i = 0; i < width_; ++i) score += weights[i] * input[i];
      scores_[k] = score;
    }
  }

  const Features train_, test_;
  const std::size_t classes_, width_, left_out_;
  std::vector<float> gradients_, model_, input_, scores_;
};

}  // namespace

Result<std::unique_ptr<Learner>> make_head_learner(const Job& job, const std::string& trunk, const std::string& data,
                                                   const CancelToken& cancel) {
  constexpr std::string_view kImages = "images:";
  const std::size_t width = job.new_head->features;
  if (!job.input || job.input->follow || !data.starts_with(kImages) ||
      job.classes.size() * width * sizeof(float) > limits::kTrainModelBytesMax)
    return Error{ErrorCode::kInvalidArgument, "a new head needs images of one size, and at most 1 GiB of weights"};
  TIDELINE_TRY(ImageFolder folder, list_images(data.substr(kImages.size()), &job.classes));
  TIDELINE_TRY(const Model model, Model::parse(trunk, "the trunk", ""));
  TIDELINE_TRY(const auto engine, make_engine({.threads = 1}));
  TIDELINE_TRY(ImageFeatures train, read_features(*engine, model, width, *job.input, folder, {.cancel = cancel}));
  if (train.files.empty())
    return Error{ErrorCode::kInvalidArgument, fmt::format("'{}' has no image that can be read", printable(folder.path, 400))};
  ImageFeatures test = job.new_head->holds_out ? hold_out(train, job.classes.size(), job.seed) : ImageFeatures();
  const auto left_out = static_cast<std::size_t>(std::ranges::count_if(folder.listed.left_out, &LeftOut::is_picture));
  return std::unique_ptr<Learner>(
      std::make_unique<HeadLearner>(std::move(train.features), std::move(test.features), job.classes.size(), left_out));
}

}  // namespace tideline::train
