#include "train/strategy/slow_learner.h"

#include <optional>
#include <thread>

#include "core/platform/host.h"

namespace tideline::train {
namespace {

// By what it computed and not by how long that took: what other processes held up here would be held up `factor` times as long.
auto stretched_by(double factor, auto compute) {
  const Nanos before = thread_cpu_time();
  auto result = compute();
  std::this_thread::sleep_for((thread_cpu_time() - before) * (factor - 1));
  return result;
}

class SlowPass final : public BlockPass {
 public:
  SlowPass(std::unique_ptr<BlockPass> inner, double factor) : inner_(std::move(inner)), factor_(factor) {}
  std::span<const float> outputs() const override { return inner_->outputs(); }
  Result<std::vector<float>> backward(std::span<const float> gradient) override {
    return stretched_by(factor_, [&] { return inner_->backward(gradient); });
  }

 private:
  std::unique_ptr<BlockPass> inner_;
  double factor_;
};

class SlowBlocks final : public Blocks {
 public:
  SlowBlocks(Blocks& inner, double factor) : inner_(inner), factor_(factor) {}
  const std::vector<BlockForm>& forms() const override { return inner_.forms(); }
  std::size_t sample_width() const override { return inner_.sample_width(); }
  Result<std::vector<float>> samples(std::span<const std::uint32_t> rows) const override { return inner_.samples(rows); }
  std::vector<std::int32_t> labels(std::span<const std::uint32_t> rows) const override { return inner_.labels(rows); }
  Result<std::vector<float>> targets(std::span<const std::uint32_t> rows) const override { return inner_.targets(rows); }
  Result<std::unique_ptr<BlockPass>> forward(BlockRange range, std::span<const float> inputs, std::size_t rows,
                                             std::uint64_t seed) override {
    TIDELINE_TRY(auto pass, stretched_by(factor_, [&] { return inner_.forward(range, inputs, rows, seed); }));
    return std::unique_ptr<BlockPass>(std::make_unique<SlowPass>(std::move(pass), factor_));
  }
  void clear_gradients() override { inner_.clear_gradients(); }
  void keep_only(BlockRange range) override { inner_.keep_only(range); }

 private:
  Blocks& inner_;
  double factor_;
};

class SlowLearner final : public Learner {
  auto stretched(auto compute) const { return stretched_by(factor_, compute); }

 public:
  SlowLearner(std::unique_ptr<Learner> inner, double factor) : inner_(std::move(inner)), factor_(factor) {}
  std::size_t samples() const override { return inner_->samples(); }
  std::span<float> parameters() override { return inner_->parameters(); }
  std::span<const float> gradients() override { return inner_->gradients(); }
  std::vector<compress::Layer> layers() const override { return inner_->layers(); }
  std::span<float> buffers() override { return inner_->buffers(); }
  Result<Batch> gradient(std::span<const std::uint32_t> rows, std::uint64_t seed) override {
    return stretched([&] { return inner_->gradient(rows, seed); });
  }
  Result<std::vector<float>> answers(std::span<const float> model, std::span<const std::uint32_t> rows) override {
    return stretched([&] { return inner_->answers(model, rows); });
  }
  Result<Batch> gradient(std::span<const std::uint32_t> rows, std::uint64_t seed, const Lesson& lesson) override {
    return stretched([&] { return inner_->gradient(rows, seed, lesson); });
  }
  Result<Summary> summary(std::span<const float> model) override { return inner_->summary(model); }
  Result<Blocks*> blocks() override {
    if (!blocks_) {
      TIDELINE_TRY(Blocks* const inner, inner_->blocks());
      blocks_.emplace(*inner, factor_);
    }
    return &*blocks_;
  }

 private:
  std::unique_ptr<Learner> inner_;
  double factor_;
  std::optional<SlowBlocks> blocks_;
};

}  // namespace

std::unique_ptr<Learner> make_slow_learner(std::unique_ptr<Learner> inner, double factor) {
  return std::make_unique<SlowLearner>(std::move(inner), factor);
}

}  // namespace tideline::train
