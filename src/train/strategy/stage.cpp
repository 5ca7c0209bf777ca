#include "train/strategy/stage.h"

#include <algorithm>
#include <cmath>
#include <map>

#include <fmt/format.h>

#include "models/data/loss.h"
#include "train/strategy/draw.h"

namespace tideline::train {
namespace {

using Clock = std::chrono::steady_clock;

// Rows [first, first + count) of the batch of one step.
struct MicroBatch {
  std::uint32_t number = 0;  // of the round
  std::uint32_t step = 0;    // of the round
  std::size_t first = 0;
  std::size_t rows = 0;
  double share = 1;  // of what one update is made of
};

// One round of one stage.
class StageRound {
 public:
  StageRound(const Job& job, Learner& learner, Blocks& blocks, const StageOrder& order, BlockRange range, Optimiser& optimiser,
             StageGroup& group, std::uint32_t worker)
      : job_(job),
        learner_(learner),
        blocks_(blocks),
        range_(range),
        optimiser_(optimiser),
        group_(group),
        round_(order.round),
        // Workers with data that take turns each begin where they left off.
        first_step_(order.round / workers_with_samples(job) * job.strategy.count("local_steps")),
        rate_(rate_at(job.optimiser, order.round, order.rounds)),
        samples_(order.samples),
        row_(order.row),
        stage_(order.row.stage_of(group.rank())),
        parameters_(parameters_of(blocks.forms(), range)),
        buffers_(buffers_of(blocks.forms(), range)) {
    if (is_first()) batches_.emplace(samples_, job.strategy.batch, job.seed, worker);
  }

  Result<StageDone> run() {
    begun_ = Clock::now();
    const auto steps = static_cast<std::uint32_t>(job_.strategy.count("local_steps"));
    if (job_.strategy.name == "pipedream") {
      TIDELINE_CHECK_OK(run_delayed(steps));
    } else {
      for (std::uint32_t step = 0; step < steps; ++step) TIDELINE_CHECK_OK(run_step(step));
    }
    done_.span = Clock::now() - begun_;
    TIDELINE_CHECK_OK(group_.finish());
    if (done_.samples > 0) done_.loss /= static_cast<double>(done_.samples);
    return done_;
  }

 private:
  // What the loss of a micro-batch is taken against.
  struct Labels {
    std::vector<float> numbers;  // a class for each sample, or of a regression a row of targets
    std::size_t rows = 0;
    double share = 1;
  };
  struct Held {
    std::unique_ptr<BlockPass> pass;
    std::uint32_t version = 0;  // of the weights
  };

  bool is_first() const { return stage_ == 0; }
  bool is_last() const { return stage_ + 1 == row_.stages(); }
  std::size_t before(const MicroBatch& micro) const { return row_.member_of(stage_ - 1, micro.number); }
  std::size_t behind(const MicroBatch& micro) const { return row_.member_of(stage_ + 1, micro.number); }
  std::size_t last(std::uint32_t micro_batch) const { return row_.member_of(row_.stages() - 1, micro_batch); }
  bool is_alone() const { return group_.size() == 1; }
  std::size_t classes() const { return blocks_.forms().back().width; }
  bool is_regression() const { return job_.loss != LossKind::kCrossEntropy; }
  std::size_t width_before() const { return blocks_.forms()[range_.first - 1].width; }
  std::size_t width_behind() const { return blocks_.forms()[range_.end - 1].width; }

  std::size_t rows_of(std::uint64_t step) const { return batch_rows(samples_, job_.strategy.batch, step); }

  auto timed(auto compute) {
    const auto start = Clock::now();
    auto result = compute();
    done_.busy += Clock::now() - start;
    return result;
  }

  // GPipe; with one micro-batch, one stage after the other.
  Status run_step(std::uint32_t step) {
    const std::size_t rows = rows_of(first_step_ + step);
    const std::size_t most = job_.strategy.numbers.contains("micro_batches") ? job_.strategy.count("micro_batches") : 1;
    const std::size_t count = std::min(most, rows);
    blocks_.clear_gradients();
    for (const StageStep& next : gpipe_steps(static_cast<std::uint32_t>(count))) {
      const std::size_t first = rows * next.micro_batch / count, end = rows * (next.micro_batch + 1) / count;
      TIDELINE_CHECK_OK(carry_out(next.kind, {.number = static_cast<std::uint32_t>(step * most) + next.micro_batch,
                                              .step = step,
                                              .first = first,
                                              .rows = end - first,
                                              .share = static_cast<double>(end - first) / static_cast<double>(rows)}));
    }
    update();
    return {};
  }

  // PipeDream: an update after each backward, which computes with the weights of its forward.
  Status run_delayed(std::uint32_t steps) {
    const std::uint32_t replicas = row_.replicas[stage_];
    const auto replica = static_cast<std::uint32_t>(group_.rank() - row_.first_of(stage_));
    const std::uint32_t own = (steps + replicas - 1 - replica) / replicas;
    for (const StageStep& next : one_forward_one_backward_steps(row_.ahead(stage_), own)) {
      const bool is_backward = next.kind == StepKind::kBackward;
      const std::uint32_t number = next.micro_batch * replicas + replica;
      if (is_backward) blocks_.clear_gradients();
      TIDELINE_CHECK_OK(carry_out(next.kind, {.number = number, .step = number, .rows = rows_of(first_step_ + number)}));
      if (is_backward) TIDELINE_CHECK_OK(update_replicas(steps));
    }
    // Of the last micro-batches there may be fewer than replicas: who has none of them takes the step all the same.
    if (own * replicas >= steps) return {};
    blocks_.clear_gradients();
    return update_replicas(steps);
  }

  // One step along the mean gradient of the micro-batches that the replicas have in hand, by their samples. Everybody adds up
  // what all of them send, in their order: so all have the same bits.
  Status update_replicas(std::uint32_t steps) {
    const std::uint32_t replicas = row_.replicas[stage_];
    if (replicas == 1) {
      update();
      return {};
    }
    const std::size_t first = row_.first_of(stage_);
    const std::uint32_t begin = version_ * replicas, end = std::min(begin + replicas, steps);
    double rows = 0;
    for (std::uint32_t number = begin; number < end; ++number) rows += static_cast<double>(rows_of(first_step_ + number));
    const auto number = begin + static_cast<std::uint32_t>(group_.rank() - first);
    const auto share = static_cast<float>(number < end ? static_cast<double>(rows_of(first_step_ + number)) / rows : 0.0);
    std::vector<float> mine = gather(learner_.gradients(), parameters_);
    const std::vector<float> buffers = gather(learner_.buffers(), buffers_);
    mine.insert(mine.end(), buffers.begin(), buffers.end());
    for (float& each : mine) each *= share;
    TIDELINE_CHECK_OK(check(mine));
    for (std::size_t member = first; member < first + replicas; ++member)
      if (member != group_.rank()) TIDELINE_CHECK_OK(group_.send(member, {PieceKind::kReplica, version_}, mine));
    std::vector<float> mean(mine.size(), 0.0F);
    for (std::size_t member = first; member < first + replicas; ++member) {
      std::vector<float> came;
      if (member != group_.rank()) {
        TIDELINE_TRY(came, group_.receive(member, {PieceKind::kReplica, version_}, mine.size()));
      }
      const std::vector<float>& theirs = member == group_.rank() ? mine : came;
      for (std::size_t i = 0; i < mean.size(); ++i) mean[i] += theirs[i];
    }
    const std::size_t parameters = mean.size() - buffers.size();
    scatter(std::span(mean).subspan(parameters), buffers_, learner_.buffers());
    mean.resize(parameters);
    update(mean);
    return {};
  }

  Status carry_out(StepKind kind, const MicroBatch& micro) {
    return kind == StepKind::kForward ? forward(micro) : backward(micro);
  }

  Status forward(const MicroBatch& micro) {
    std::vector<float> inputs;
    if (is_first()) {
      const auto rows = batches_->batch(first_step_ + micro.step).subspan(micro.first, micro.rows);
      TIDELINE_TRY(inputs, blocks_.samples(rows));
      TIDELINE_CHECK_OK(place_labels(micro, rows));
    } else {
      TIDELINE_TRY(inputs, group_.receive(before(micro), {PieceKind::kActivations, micro.number}, micro.rows * width_before()));
    }
    const std::uint64_t seed = seed_of(job_.seed, DrawFor::kDropout, {round_, micro.number, range_.first});
    TIDELINE_TRY(auto pass, timed([&] { return blocks_.forward(range_, inputs, micro.rows, seed); }));
    const auto outputs = pass->outputs();
    TIDELINE_CHECK_OK(check(outputs));
    if (!is_last())
      TIDELINE_CHECK_OK(group_.send(behind(micro), {PieceKind::kActivations, micro.number}, {outputs.begin(), outputs.end()}));
    else if (!is_alone() && job_.strategy.keeps_labels)
      TIDELINE_CHECK_OK(group_.send(0, {PieceKind::kAnswers, micro.number}, {outputs.begin(), outputs.end()}));
    held_.emplace(micro.number, Held{std::move(pass), version_});
    return {};
  }

  // Where the loss is computed.
  Status place_labels(const MicroBatch& micro, std::span<const std::uint32_t> rows) {
    std::vector<float> numbers;
    if (is_regression()) {
      TIDELINE_TRY(numbers, blocks_.targets(rows));
    } else {
      const std::vector<std::int32_t> labels = blocks_.labels(rows);
      numbers.assign(labels.begin(), labels.end());
    }
    if (is_alone() || job_.strategy.keeps_labels) {
      labels_.emplace(micro.number, Labels{std::move(numbers), micro.rows, micro.share});
      return {};
    }
    return group_.send(last(micro.number), {PieceKind::kLabels, micro.number}, std::move(numbers));
  }

  Status backward(const MicroBatch& micro) {
    if (is_first() && !is_alone() && job_.strategy.keeps_labels) TIDELINE_CHECK_OK(serve_losses(micro.number));
    Held held = std::move(held_.extract(micro.number).mapped());
    TIDELINE_TRY(const std::vector<float> gradient, gradient_behind(micro, *held.pass));
    TIDELINE_TRY(std::vector<float> back, timed([&] { return with_weights_of(held.version, *held.pass, gradient); }));
    if (is_first()) return {};
    TIDELINE_CHECK_OK(check(back));
    return group_.send(before(micro), {PieceKind::kGradient, micro.number}, std::move(back));
  }

  Result<std::vector<float>> gradient_behind(const MicroBatch& micro, const BlockPass& pass) {
    if (!is_last()) return group_.receive(behind(micro), {PieceKind::kGradient, micro.number}, micro.rows * width_behind());
    if (is_alone()) return loss_of(pass.outputs(), labels_.extract(micro.number).mapped());
    if (job_.strategy.keeps_labels) return group_.receive(0, {PieceKind::kLossGradient, micro.number}, micro.rows * classes());
    const std::size_t count = micro.rows * (is_regression() ? classes() : 1);
    TIDELINE_TRY(std::vector<float> numbers, group_.receive(0, {PieceKind::kLabels, micro.number}, count));
    return loss_of(pass.outputs(), {std::move(numbers), micro.rows, micro.share});
  }

  Result<Loss> mean_loss(std::span<const float> answers, const Labels& labels) const {
    const TensorSpec spec{
        "answers", DType::kFloat32, {static_cast<std::int64_t>(labels.rows), static_cast<std::int64_t>(classes())}};
    if (is_regression()) return regression_loss(job_.loss, {&spec, std::as_bytes(answers)}, labels.numbers, labels.rows);
    std::vector<std::int32_t> known;
    for (const float number : labels.numbers) {
      if (!(number >= 0 && number < static_cast<float>(classes())))
        return Error{ErrorCode::kInvalidArgument, fmt::format("a label is {}, and the model has {} classes", number, classes())};
      known.push_back(static_cast<std::int32_t>(number));
    }
    return cross_entropy({&spec, std::as_bytes(answers)}, known);
  }

  // Of the answers up to that micro-batch, in the order in which they come.
  Status serve_losses(std::uint32_t until) {
    while (!labels_.empty() && labels_.begin()->first <= until) {
      const std::uint32_t number = labels_.begin()->first;
      const Labels labels = labels_.extract(number).mapped();
      TIDELINE_TRY(const std::vector<float> answers,
                   group_.receive(last(number), {PieceKind::kAnswers, number}, labels.rows * classes()));
      TIDELINE_TRY(std::vector<float> gradient, loss_of(answers, labels));
      TIDELINE_CHECK_OK(group_.send(last(number), {PieceKind::kLossGradient, number}, std::move(gradient)));
    }
    return {};
  }

  // Its gradient is that of the mean over all that the update is made of.
  Result<std::vector<float>> loss_of(std::span<const float> answers, const Labels& labels) {
    return timed([&]() -> Result<std::vector<float>> {
      TIDELINE_TRY(const Loss loss, mean_loss(answers, labels));
      done_.samples += labels.rows;
      done_.correct += loss.correct;
      done_.loss += loss.mean * static_cast<double>(labels.rows);
      const auto* const numbers = reinterpret_cast<const float*>(loss.gradient.data.data());
      std::vector<float> gradient(numbers, numbers + answers.size());
      if (labels.share < 1)
        for (float& number : gradient) number *= static_cast<float>(labels.share);
      return gradient;
    });
  }

  Result<std::vector<float>> with_weights_of(std::uint32_t version, BlockPass& pass, std::span<const float> gradient) {
    if (version == version_) return pass.backward(gradient);
    const std::vector<float> latest = gather(learner_.parameters(), parameters_);
    scatter(stash_.at(version), parameters_, learner_.parameters());
    auto back = pass.backward(gradient);
    scatter(latest, parameters_, learner_.parameters());
    return back;
  }

  // `gradient`: of all this stage's weights, where it is not the learner's.
  void update(std::span<const float> gradient = {}) {
    timed([&] {
      // Whoever has been forward with these weights goes backward with them.
      const auto is_needed = [&](std::uint32_t version) {
        return std::any_of(held_.begin(), held_.end(), [&](const auto& each) { return each.second.version == version; });
      };
      std::erase_if(stash_, [&](const auto& each) { return !is_needed(each.first); });
      if (is_needed(version_)) stash_.emplace(version_, gather(learner_.parameters(), parameters_));
      step_optimiser(gradient);
      ++version_;
      return 0;
    });
  }

  void step_optimiser(std::span<const float> gradient) {
    if (parameters_.size() == 1 && gradient.empty()) {
      const NumberPart& part = parameters_.front();
      optimiser_.step(learner_.parameters().subspan(part.offset, part.count),
                      learner_.gradients().subspan(part.offset, part.count), rate_);
      return;
    }
    std::vector<float> weights = gather(learner_.parameters(), parameters_);
    const std::vector<float> own = gradient.empty() ? gather(learner_.gradients(), parameters_) : std::vector<float>();
    optimiser_.step(weights, gradient.empty() ? own : gradient, rate_);
    scatter(weights, parameters_, learner_.parameters());
  }

  // What is sent must be of use; here the sender still knows why it is not.
  static Status check(std::span<const float> numbers) {
    if (std::all_of(numbers.begin(), numbers.end(), [](float number) { return std::isfinite(number); })) return {};
    return Error{ErrorCode::kInvalidArgument,
                 "training has diverged to values that are not finite: a lower rate or a more precise codec may help"};
  }

  const Job& job_;
  Learner& learner_;
  Blocks& blocks_;
  const BlockRange range_;
  Optimiser& optimiser_;
  StageGroup& group_;
  const std::uint64_t round_;
  const std::uint64_t first_step_;
  const double rate_;
  const std::size_t samples_;
  std::optional<BatchOrder> batches_;  // of the first stage
  const ReplicatedStages row_;
  const std::size_t stage_;
  const std::vector<NumberPart> parameters_, buffers_;
  std::map<std::uint32_t, Held> held_;                 // between forward and backward
  std::map<std::uint32_t, std::vector<float>> stash_;  // weights of earlier versions that are still needed
  std::map<std::uint32_t, Labels> labels_;             // whose loss this stage computes
  std::uint32_t version_ = 0;
  Clock::time_point begun_{};
  StageDone done_;
};

}  // namespace

std::unique_ptr<WorkerRule> make_stage_worker(const Job& job, std::uint32_t worker, Learner&) {
  return std::make_unique<StageRule>(job, worker);
}

Result<Done> StageRule::work(Learner&, const Work&, PeerGroup*) {
  return Error{ErrorCode::kInvalidArgument, fmt::format("{} computes in stages", job_.strategy.name)};
}

std::size_t StageRule::piece_numbers(const Job& job, const Blocks& blocks) {
  std::size_t widest = 1;
  for (const BlockForm& form : blocks.forms()) widest = std::max(widest, form.width);
  const std::size_t parts = job.strategy.numbers.contains("micro_batches") ? job.strategy.count("micro_batches") : 1;
  const std::size_t of_micro_batch = widest * ((job.strategy.batch + parts - 1) / parts);
  if (job.strategy.name != "pipedream") return of_micro_batch;
  // Replicas send each other what they have of a stage's gradient and buffers.
  const BlockRange all{0, static_cast<std::uint32_t>(blocks.forms().size())};
  return std::max(of_micro_batch, count_of(parameters_of(blocks.forms(), all)) + count_of(buffers_of(blocks.forms(), all)));
}

Status StageRule::take_state(Learner& learner, std::span<const std::byte> state) {
  const auto parts = parameters_of(forms_, range_), buffer_parts = buffers_of(forms_, range_);
  std::vector<float> parameters(count_of(parts)), buffers(count_of(buffer_parts));
  Optimiser optimiser(job_.optimiser, parameters.size());
  StateReader from(state);
  TIDELINE_CHECK_OK(from.floats(parameters));
  TIDELINE_CHECK_OK(optimiser.load(from));
  TIDELINE_CHECK_OK(from.floats(buffers));
  TIDELINE_CHECK_OK(from.finish());
  scatter(parameters, parts, learner.parameters());
  scatter(buffers, buffer_parts, learner.buffers());
  optimiser_ = std::move(optimiser);
  return {};
}

std::vector<std::byte> StageRule::state(Learner& learner) const {
  StateWriter to;
  to.floats(gather(learner.parameters(), parameters_of(forms_, range_)));
  if (optimiser_) optimiser_->save(to);
  to.floats(gather(learner.buffers(), buffers_of(forms_, range_)));
  return to.take();
}

Result<StageDone> StageRule::compute(Learner& learner, const StageOrder& order, std::span<const std::byte> state,
                                     StageGroup& group) {
  TIDELINE_TRY(Blocks* const blocks, learner.blocks());
  forms_ = blocks->forms();
  const std::vector<std::uint32_t>& replicas = order.row.replicas;
  const bool has_replicas = std::any_of(replicas.begin(), replicas.end(), [](std::uint32_t count) { return count != 1; });
  const bool fits = replicas.size() == order.cuts.size() + 1 && order.row.members() == group.size() && replicas.front() == 1 &&
                    (!has_replicas || job_.strategy.name == "pipedream");
  if (!fits || (!order.cuts.empty() && order.cuts.back() >= forms_.size()))
    return Error{ErrorCode::kInvalidArgument, fmt::format("{} cuts do not make stages of {} blocks for {} workers",
                                                          order.cuts.size(), forms_.size(), group.size())};
  const bool has_batches = order.samples > 0 && job_.strategy.batch > 0;
  if (!has_batches || (group.rank() == 0 && order.samples != learner.samples()))
    return Error{ErrorCode::kInvalidArgument, "the samples are not those of the first stage"};
  const BlockRange range = stage_blocks(order.cuts, order.row.stage_of(group.rank()), forms_.size());
  if (state.empty() && (!optimiser_ || range != range_))
    return Error{ErrorCode::kInvalidArgument, "this stage has no state of its blocks"};
  if (group.rank() == 0 && group.size() > 1 && parameters_of(forms_, range).empty())
    return Error{ErrorCode::kInvalidArgument, "the first stage has no weights, so it would send raw samples; take a later cut"};
  if (!state.empty()) {
    if (range != range_) blocks->keep_only(range);
    range_ = range;
    optimiser_.reset();
    TIDELINE_CHECK_OK(take_state(learner, state));
  }
  auto done = StageRound(job_, learner, *blocks, order, range_, *optimiser_, group, worker_).run();
  if (!done) optimiser_.reset();
  return done;
}

Result<std::vector<BlockTimes>> measure_blocks(Learner& learner, std::size_t rows) {
  constexpr int kRuns = 3;
  TIDELINE_TRY(Blocks* const blocks, learner.blocks());
  const std::vector<float> buffers(learner.buffers().begin(), learner.buffers().end());
  std::vector<BlockTimes> times;
  std::size_t width = blocks->sample_width();
  for (std::uint32_t block = 0; block < blocks->forms().size(); ++block) {
    const std::vector<float> inputs(rows * width, 0.0F);
    width = blocks->forms()[block].width;
    const std::vector<float> gradient(rows * width, 0.0F);
    BlockTimes least{std::chrono::nanoseconds::max(), std::chrono::nanoseconds::max()};
    for (int run = 0; run < kRuns; ++run) {
      const auto start = Clock::now();
      TIDELINE_TRY(const auto pass, blocks->forward({block, block + 1}, inputs, rows, 0));
      const auto middle = Clock::now();
      TIDELINE_TRY([[maybe_unused]] const auto back, pass->backward(gradient));
      least = {std::min<std::chrono::nanoseconds>(least.forward, middle - start),
               std::min<std::chrono::nanoseconds>(least.backward, Clock::now() - middle)};
    }
    times.push_back(least);
    // The whole model need not fit into this worker.
    blocks->keep_only({});
  }
  std::copy(buffers.begin(), buffers.end(), learner.buffers().begin());
  return times;
}

}  // namespace tideline::train
