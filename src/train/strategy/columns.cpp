// column-parallel: the first layer is divided by its input columns, so W x = sum of W_k x_k. Each worker computes its term of the
// same batch. Worker 0 adds them, runs the other layers and the loss, and returns the sum's gradient to all.
//
// Within a round a worker keeps zeros in place of the weights of others. The sum of all states is then the whole state, and
// everybody has it after each round: so a round can be repeated, and a restarted worker takes the state of any other.
#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "models/data/loss.h"
#include "train/strategy/draw.h"
#include "train/strategy/optimiser.h"
#include "train/strategy/strategy.h"

namespace tideline::train {
namespace {

Error column_error(const std::string& what) { return {ErrorCode::kInvalidArgument, what}; }

class ColumnRound {
 public:
  ColumnRound(const Job& job, Learner& learner, Blocks& blocks, Optimiser& optimiser, PeerGroup& group)
      : job_(job),
        learner_(learner),
        blocks_(blocks),
        optimiser_(optimiser),
        group_(group),
        front_{0, least_first_blocks(blocks.forms())},
        back_{front_.end, static_cast<std::uint32_t>(blocks.forms().size())} {}

  Result<Done> run(const Work& work) {
    TIDELINE_CHECK_OK(agree_on_columns());
    TIDELINE_CHECK_OK(find_own_weights());
    const auto moments = optimiser_.moments();
    for (const std::span<float> numbers : {learner_.parameters(), moments[0], moments[1]}) keep_own(numbers);
    if (!is_first()) std::ranges::fill(learner_.buffers(), 0.0F);
    BatchOrder order(learner_.samples(), job_.strategy.batch, job_.seed, 0);
    const std::uint64_t steps = job_.strategy.count("local_steps");
    for (step_ = work.round * steps; step_ < (work.round + 1) * steps; ++step_)
      TIDELINE_CHECK_OK(take_step(order.batch(step_), rate_at(job_.optimiser, work.round, work.rounds)));
    for (const std::span<float> numbers : {learner_.parameters(), moments[0], moments[1], learner_.buffers()}) {
      TIDELINE_CHECK_OK(check_finite(numbers));
      if (!numbers.empty()) TIDELINE_CHECK_OK(tree_all_reduce(group_, numbers));
    }
    if (done_.samples > 0) done_.loss /= static_cast<double>(done_.samples);
    return done_;
  }

 private:
  bool is_first() const { return group_.rank() == 0; }

  // Own columns follow each other in the order of the workers. Common data is divided evenly.
  Status agree_on_columns() {
    constexpr std::size_t kExactMax = 1 << 24;  // in a float
    const std::size_t all = blocks_.sample_width();
    const std::uint32_t row = 0;
    TIDELINE_TRY(const std::vector<float> sample, blocks_.samples({&row, 1}));
    const RingPart even = ring_part(all, group_.size(), group_.rank());
    columns_.count = has_own_data(job_) ? sample.size() : even.last - even.first;
    if (columns_.count == 0) return column_error(fmt::format("{} workers cannot divide {} columns", group_.size(), all));
    if (std::max(all, learner_.samples()) > kExactMax)
      return column_error(fmt::format("column-parallel takes at most {} rows and columns", kExactMax));
    std::vector<float> sizes(2 * group_.size());
    sizes[2 * group_.rank()] = static_cast<float>(learner_.samples());
    sizes[2 * group_.rank() + 1] = static_cast<float>(columns_.count);
    TIDELINE_CHECK_OK(ring_all_reduce(group_, sizes));
    double before = 0, sum = 0;
    for (std::size_t worker = 0; worker < group_.size(); sum += sizes[2 * worker++ + 1]) {
      if (sizes[2 * worker] != sizes[0])
        return column_error(fmt::format("worker {} has {} rows and worker 0 has {}: all need the same samples", worker,
                                        sizes[2 * worker], sizes[0]));
      if (worker == group_.rank()) before = sum;
    }
    if (sum != static_cast<double>(all) || before < 0 || before + static_cast<double>(columns_.count) > sum)
      return column_error(fmt::format("the workers have {} columns together, and the model takes {}", sum, all));
    columns_.offset = static_cast<std::size_t>(before);
    return {};
  }

  Result<std::vector<float>> gradient_of_sum(std::span<const float> sample) {
    blocks_.clear_gradients();
    TIDELINE_TRY(const auto pass, blocks_.forward(front_, sample, 1, 0));
    TIDELINE_TRY([[maybe_unused]] const auto none, pass->backward(std::vector<float>(pass->outputs().size(), 1)));
    return std::vector<float>(learner_.gradients().begin(), learner_.gradients().end());
  }

  // A column's weights are those whose gradient depends on it, whatever their layout. Worker 0 has all that no other has.
  Status find_own_weights() {
    std::vector<float> sample(blocks_.sample_width());
    TIDELINE_TRY(const std::vector<float> without, gradient_of_sum(sample));
    std::ranges::fill(
        is_first() ? std::span(sample).subspan(columns_.count) : std::span(sample).subspan(columns_.offset, columns_.count),
        1.0F);
    TIDELINE_TRY(const std::vector<float> with, gradient_of_sum(sample));
    for (std::size_t i = 0; i < with.size(); ++i) is_own_.push_back((with[i] == without[i]) == is_first() ? 1 : 0);
    return {};
  }

  void keep_own(std::span<float> numbers) const {
    for (std::size_t i = 0; i < numbers.size(); ++i) numbers[i] = is_own_[i] != 0 ? numbers[i] : 0;
  }

  Status take_step(std::span<const std::uint32_t> rows, double rate) {
    TIDELINE_TRY(const std::vector<float> samples, blocks_.samples(rows));
    const std::size_t all = blocks_.sample_width(), stored = samples.size() / rows.size();
    const std::size_t skipped = has_own_data(job_) ? 0 : ring_part(all, group_.size(), group_.rank()).first;
    std::vector<float> inputs(rows.size() * all);
    for (std::size_t row = 0; row < rows.size(); ++row)
      std::copy_n(&samples[row * stored + skipped], columns_.count, &inputs[row * all + columns_.offset]);
    blocks_.clear_gradients();
    TIDELINE_TRY(const auto pass, blocks_.forward(front_, inputs, rows.size(), 0));
    TIDELINE_TRY(const std::vector<float> back, exchange(pass->outputs(), rows));
    TIDELINE_TRY([[maybe_unused]] const auto none, pass->backward(back));
    std::vector<float> gradient(learner_.gradients().begin(), learner_.gradients().end());
    keep_own(gradient);
    optimiser_.step(learner_.parameters(), gradient, rate);
    return {};
  }

  // From this worker's term to the gradient of the sum.
  Result<std::vector<float>> exchange(std::span<const float> term, std::span<const std::uint32_t> rows) {
    std::vector<float> received(term.size());
    if (!is_first()) {
      TIDELINE_CHECK_OK(send(0, term));
      TIDELINE_CHECK_OK(receive(0, received));
      return received;
    }
    std::vector<float> sum(term.begin(), term.end());
    for (std::size_t worker = 1; worker < group_.size(); ++worker) {
      TIDELINE_CHECK_OK(receive(worker, received));
      for (std::size_t i = 0; i < sum.size(); ++i) sum[i] += received[i];
    }
    TIDELINE_TRY(std::vector<float> gradient, run_other_layers(sum, rows));
    for (std::size_t worker = 1; worker < group_.size(); ++worker) TIDELINE_CHECK_OK(send(worker, gradient));
    return gradient;
  }

  Result<std::vector<float>> run_other_layers(std::span<const float> sum, std::span<const std::uint32_t> rows) {
    if (back_.first == back_.end) return loss_gradient(sum, rows);
    TIDELINE_TRY(const auto pass, blocks_.forward(back_, sum, rows.size(), seed_of(job_.seed, DrawFor::kDropout, {0, step_})));
    TIDELINE_TRY(const std::vector<float> gradient, loss_gradient(pass->outputs(), rows));
    return pass->backward(gradient);
  }

  Result<std::vector<float>> loss_gradient(std::span<const float> outputs, std::span<const std::uint32_t> rows) {
    const TensorSpec spec{"outputs", DType::kFloat32, {std::ssize(rows), std::ssize(outputs) / std::ssize(rows)}};
    const TensorView scores{&spec, std::as_bytes(outputs)};
    const auto mean_loss = [&]() -> Result<Loss> {
      if (!job_.target.is_regression()) return cross_entropy(scores, blocks_.labels(rows));
      TIDELINE_TRY(const std::vector<float> targets, blocks_.targets(rows));
      return regression_loss(job_.loss, scores, targets, rows.size());
    };
    TIDELINE_TRY(const Loss loss, mean_loss());
    done_.samples += rows.size();
    done_.correct += loss.correct;
    done_.loss += loss.mean * static_cast<double>(rows.size());
    const auto* const numbers = reinterpret_cast<const float*>(loss.gradient.data.data());
    return std::vector<float>(numbers, numbers + outputs.size());
  }

  static Status check_finite(std::span<const float> numbers) {
    if (std::ranges::all_of(numbers, [](float number) { return std::isfinite(number); })) return {};
    return column_error("training has diverged to values that are not finite: a lower rate may help");
  }

  // A piece between peers is at most as large as the model.
  Status send(std::size_t to, std::span<const float> numbers) {
    TIDELINE_CHECK_OK(check_finite(numbers));
    for (std::size_t first = 0, most = is_own_.size(); first < numbers.size(); first += most)
      TIDELINE_CHECK_OK(group_.send(to, 0, numbers.subspan(first, std::min(most, numbers.size() - first))));
    return {};
  }
  Status receive(std::size_t from, std::span<float> numbers) {
    for (std::size_t first = 0, most = is_own_.size(); first < numbers.size(); first += most)
      TIDELINE_CHECK_OK(group_.receive(from, 0, numbers.subspan(first, std::min(most, numbers.size() - first))));
    return {};
  }

  const Job& job_;
  Learner& learner_;
  Blocks& blocks_;
  Optimiser& optimiser_;
  PeerGroup& group_;
  const BlockRange front_, back_;
  NumberPart columns_;
  std::vector<char> is_own_;  // of each parameter
  std::uint64_t step_ = 0;
  Done done_;
};

class ColumnWorker final : public WorkerRule {
 public:
  ColumnWorker(const Job& job, Learner& learner)
      : job_(job), model_(take_model(learner)), optimiser_(job.optimiser, learner.parameters().size()) {}

  Result<Done> work(Learner& learner, const Work& work, PeerGroup* group) override {
    next_optimiser_.reset();
    if (!work.model.empty()) model_.assign(work.model.begin(), work.model.end());
    if (group->size() != job_.workers) return column_error("a round of column-parallel needs all workers");
    TIDELINE_TRY(Blocks* const blocks, learner.blocks());
    put_model(model_, learner);
    Optimiser optimiser = optimiser_;
    TIDELINE_TRY(Done done, ColumnRound(job_, learner, *blocks, optimiser, *group).run(work));
    next_optimiser_ = std::move(optimiser);
    return done;
  }

  void commit(Learner& learner) override {
    if (!next_optimiser_) return;
    model_ = take_model(learner);
    optimiser_ = *std::exchange(next_optimiser_, std::nullopt);
  }

  std::vector<float> model(Learner&) override { return model_; }
  void save(Learner&, StateWriter& to) override {
    to.floats(model_);
    optimiser_.save(to);
  }
  Status load(Learner&, StateReader& from) override {
    TIDELINE_CHECK_OK(from.floats(model_));
    return optimiser_.load(from);
  }

 private:
  Job job_;
  std::vector<float> model_;  // this and the optimiser: after the last committed round
  Optimiser optimiser_;
  std::optional<Optimiser> next_optimiser_;
};

}  // namespace

std::unique_ptr<WorkerRule> make_column_worker(const Job& job, std::uint32_t, Learner& learner) {
  return std::make_unique<ColumnWorker>(job, learner);
}

}  // namespace tideline::train
