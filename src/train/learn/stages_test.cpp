// Goal: a network in stages trains as published, over connections: GPipe's gradient is that of the whole batch, PipeDream is SGD
// with each stage's delay, model parallel and split learning are one worker to the last bit, also after a checkpoint and after a
// stage was lost. Method: LeNet-5 over the loopback transport against the same net in one piece.
#include <algorithm>
#include <cmath>
#include <mutex>
#include <random>
#include <thread>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/zoo/zoo.h"
#include "train/engine/net_graph.h"
#include "train/learn/net_blocks.h"
#include "train/pipeline/schedule.h"
#include "train/run/older_checkpoint.h"
#include "train/run/worker.h"
#include "train/strategy/optimiser.h"

namespace tideline::train {
namespace {

using Weights = std::vector<float>;
using ::testing::HasSubstr;

constexpr std::size_t kPictures = 48;

std::shared_ptr<const DataSet> pictures() {
  static const std::shared_ptr<const DataSet> all = [] {
    DataSet data;
    data.samples.spec = {"", DType::kFloat32, {kPictures, 1, 32, 32}};
    data.samples.data = Buffer(kPictures * 32 * 32 * sizeof(float));
    auto* x = reinterpret_cast<float*>(data.samples.data.data());
    std::mt19937 random(3);
    std::normal_distribution<float> normal;
    for (std::size_t i = 0; i < kPictures * 32 * 32; ++i) x[i] = normal(random);
    for (std::size_t i = 0; i < kPictures; ++i) data.labels.push_back(static_cast<std::int32_t>(i * 7 % 10));
    return std::make_shared<const DataSet>(std::move(data));
  }();
  return all;
}

const std::string& lenet_file() {
  static const std::string file = zoo_model("lenet5", 4).value();
  return file;
}
std::unique_ptr<NetModel> lenet_model() { return NetModel::load(lenet_file(), "lenet5.onnx", {}).value(); }

Job staged_job(const std::string& strategy, std::size_t workers, std::size_t rounds, const std::string& more = "",
               const std::string& optimiser = "{name: sgd, rate: 0.05, momentum: 0.5}") {
  auto job =
      parse_job(fmt::format("version: 1\nmodel: m\ndata: {{train: npy:d}}\nworkers: {}\nstrategy: {}\noptimiser: {}\nrounds: "
                            "{}\nseed: 3\n{}",
                            workers, strategy, optimiser, rounds, more),
                "job");
  EXPECT_TRUE(job) << job.error().message;
  return *job;
}

// Workers as threads; each may be ended at any time, and then comes back if it is to.
class Staged {
 public:
  explicit Staged(const Job& job) : cancel(job.workers), job_(job) {}

  Result<TrainReport> run(std::optional<Checkpoint> resume = {}) {
    const auto transport = make_loopback_transport();
    std::vector<std::unique_ptr<Listener>> listeners;
    std::vector<Address> addresses;
    std::vector<std::thread> threads;
    std::mutex mutex;
    std::vector<std::optional<Address>> again(job_.workers);
    for (std::size_t k = 0; k < job_.workers; ++k) {
      listeners.push_back(transport->listen({"127.0.0.1", 0}).value());
      addresses.push_back(listeners.back()->address());
    }
    const CancelToken over;
    const auto make = [](const Job& job, std::uint32_t worker, const std::string& file) -> Result<std::unique_ptr<Learner>> {
      TIDELINE_TRY(auto model, NetModel::load(file, "model", {}));
      if (worker >= workers_with_samples(job)) return make_net_learner(std::move(model), nullptr, {});
      std::vector<std::uint32_t> rows;
      for (std::size_t row = worker; row < kPictures; row += workers_with_samples(job))
        rows.push_back(static_cast<std::uint32_t>(row));
      return make_net_learner(std::move(model), pictures(), std::move(rows));
    };
    for (std::size_t k = 0; k < job_.workers; ++k)
      threads.emplace_back([&, k] {
        (void)run_worker({.transport = *transport, .listener = *listeners[k], .make_learner = make, .cancel = cancel[k]});
        if (!comes_back || !cancel[k].cancelled() || over.cancelled()) return;
        const auto listener = transport->listen({"127.0.0.1", 0}).value();
        {
          const std::lock_guard lock(mutex);
          again[k] = listener->address();
        }
        (void)run_worker({.transport = *transport, .listener = *listener, .make_learner = make, .cancel = over});
      });
    const auto model = lenet_model();
    // Stages are given the weights of their blocks, and no others.
    const bool has_stages = find_strategy_form(job_.strategy.name)->has_stages;
    TrainOptions options{.transport = *transport,
                         .workers = addresses,
                         .model_file = has_stages ? without_weights(lenet_file(), "lenet5.onnx").value() : lenet_file(),
                         .model = model->numbers(),
                         .size = model->size(),
                         .blocks = block_forms(*model).value(),
                         .resume = std::move(resume),
                         .on_round = on_round};
    if (comes_back)
      options.find_again = [&](std::uint32_t worker) -> Result<Address> {
        const std::lock_guard lock(mutex);
        if (again[worker]) return *again[worker];
        return Error{ErrorCode::kNotFound, "not yet"};
      };
    auto report = run_training(job_, options);
    over.cancel();
    for (const CancelToken& token : cancel) token.cancel();
    for (std::thread& thread : threads) thread.join();
    return report;
  }

  std::vector<CancelToken> cancel;
  bool comes_back = false;
  std::function<void(const RoundRecord&)> on_round;

 private:
  const Job job_;
};

Weights trained(const Job& job) {
  auto report = Staged(job).run();
  EXPECT_TRUE(report) << report.error().message;
  return report ? report->model : Weights();
}

double distance(const Weights& a, const Weights& b) {
  EXPECT_EQ(a.size(), b.size());
  double largest = 0;
  for (std::size_t i = 0; i < std::min(a.size(), b.size()); ++i)
    largest = std::max(largest, std::abs(static_cast<double>(a[i]) - static_cast<double>(b[i])));
  return largest;
}

TEST(Stages, TheCutsOfLenetAreThoseOfItsBlocks) {
  const auto model = lenet_model();
  const auto forms = block_forms(*model);
  ASSERT_TRUE(forms) << forms.error().message;
  std::size_t parameters = 0;
  for (const BlockForm& form : *forms) parameters += count_of(form.parameters);
  EXPECT_EQ(parameters, model->net().parameters().size());
  EXPECT_EQ(forms->back().width, 10U);
  EXPECT_EQ(forms->front().width, 6U * 28 * 28);
}

// One worker, the model in one piece, 12 steps.
const Weights& reference() {
  static const Weights weights = trained(staged_job("{name: single, batch: 8}", 1, 12));
  return weights;
}

TEST(Stages, ModelParallelIsOneWorkerToTheLastBit) {
  for (const char* keys : {"cuts: [3, 7]", "cuts: [5]", "cuts: [2, 4, 6]", "cuts: [4], labels: stay",
                           "cuts: [2, 6], labels: stay", "codec: raw+lz4, cuts: [3, 7]", "local_steps: 4"}) {
    SCOPED_TRACE(keys);
    const std::string all =
        std::string(keys).find("local_steps") == std::string::npos ? fmt::format("local_steps: 3, {}", keys) : keys;
    const Job job = staged_job(fmt::format("{{name: model-parallel, batch: 8, {}}}", all), 4,
                               12 / static_cast<std::size_t>(all.find("local_steps: 4") == std::string::npos ? 3 : 4));
    EXPECT_EQ(trained(job), reference());
  }
}

TEST(Stages, SplitLearningOfOneDeviceIsOneWorkerToTheLastBit) {
  for (const char* labels : {"sent", "stay"})
    EXPECT_EQ(trained(staged_job(fmt::format("{{name: split-learning, batch: 8, local_steps: 3, cuts: [4], labels: {}}}", labels),
                                 2, 4)),
              reference())
        << labels;
}

// The weights go from device to device through the coordinator: the same as one net that is shown their batches in turn.
TEST(Stages, DevicesOfSplitLearningTakeTurns) {
  const Job job = staged_job("{name: split-learning, batch: 8, local_steps: 2, cuts: [4]}", 4, 7);
  const Weights split = trained(job);
  const auto model = lenet_model();
  Optimiser optimiser(job.optimiser, model->net().parameters().size());
  for (std::uint64_t round = 0; round < 7; ++round) {
    const auto device = static_cast<std::uint32_t>(round % 3);
    BatchOrder order(kPictures / 3, 8, job.seed, device);
    for (std::uint64_t step = round / 3 * 2; step < round / 3 * 2 + 2; ++step) {
      std::vector<std::uint32_t> rows;
      for (const std::uint32_t row : order.batch(step)) rows.push_back(device + 3 * row);
      ASSERT_TRUE(model->gradient(*pictures(), rows, 0));
      optimiser.step(model->net().parameters(), model->net().gradients(), 0.05);
    }
  }
  EXPECT_EQ(split, model->numbers());
}

// One step of plain descent at rate 1 leaves the gradient.
TEST(Stages, GpipesGradientIsThatOfTheWholeBatch) {
  const auto model = lenet_model();
  const Weights start = model->numbers();
  BatchOrder order(kPictures, 30, 3, 0);
  ASSERT_TRUE(model->gradient(*pictures(), order.batch(0), 0));
  const Weights whole(model->net().gradients().begin(), model->net().gradients().end());
  const double largest = distance(whole, Weights(whole.size()));
  for (const int parts : {1, 2, 4, 7, 30}) {
    const Weights end =
        trained(staged_job(fmt::format("{{name: gpipe, batch: 30, micro_batches: {}, local_steps: 1, cuts: [3, 7]}}", parts), 3,
                           1, "", "{name: sgd, rate: 1}"));
    ASSERT_EQ(end.size(), start.size());
    Weights gradient(start.size());
    for (std::size_t i = 0; i < start.size(); ++i) gradient[i] = start[i] - end[i];
    // Subtracting the gradient from weights of 1 or less rounds it to 6e-8.
    EXPECT_LE(distance(gradient, whole), 2e-5 * largest + 1.2e-7) << parts;
    EXPECT_GT(largest, 1e-2);
  }
}

TEST(Stages, PipedreamIsSgdWithEachStagesDelay) {
  constexpr std::uint32_t kSteps = 12, kStageCount = 3;
  const std::vector<std::uint32_t> cuts{3, 7};
  const auto delayed = [&](bool has_delay) {
    const auto model = lenet_model();
    const auto forms = block_forms(*model).value();
    Optimiser optimiser({.rate = 0.05, .momentum = 0.5}, model->net().parameters().size());
    std::vector<Weights> versions{model->numbers()};
    BatchOrder order(kPictures, 8, 3, 0);
    for (std::uint32_t step = 0; step < kSteps; ++step) {
      const std::span<float> weights = model->net().parameters();
      for (std::uint32_t stage = 0; has_delay && stage < kStageCount; ++stage) {
        const auto parts = parameters_of(forms, stage_blocks(cuts, stage, forms.size()));
        scatter(gather(versions[stashed_version(kStageCount, stage, step)], parts), parts, weights);
      }
      EXPECT_TRUE(model->gradient(*pictures(), order.batch(step), 0));
      std::copy(versions.back().begin(), versions.back().end(), weights.begin());
      optimiser.step(weights, model->net().gradients(), 0.05);
      versions.push_back(model->numbers());
    }
    return versions.back();
  };
  const Weights staged = trained(staged_job("{name: pipedream, batch: 8, local_steps: 12, cuts: [3, 7]}", 3, 1));
  const Weights wanted = delayed(true), undelayed = delayed(false);
  const double moved = distance(wanted, lenet_model()->numbers());
  EXPECT_LE(distance(staged, wanted), 1e-5 * moved);
  EXPECT_GT(distance(undelayed, wanted), 1e-3 * moved);
}

// Replicas take micro-batches in turn and one step for all: written out, stage by stage. The last step of 13 has one of them
// alone.
TEST(Stages, ReplicasOfAStageAreSgdOfTheirMeanWithItsDelay) {
  constexpr std::uint32_t kSteps = 13;
  const std::vector<std::uint32_t> cuts{3, 7};
  const ReplicatedStages row{{1, 2, 1}};
  const auto model = lenet_model();
  const auto forms = block_forms(*model).value();
  const std::span<float> weights = model->net().parameters();
  std::vector<std::vector<NumberPart>> parts;
  std::vector<Optimiser> optimisers;
  std::vector<std::vector<Weights>> versions(row.stages());
  std::vector<Weights> sums(row.stages());
  for (std::size_t stage = 0; stage < row.stages(); ++stage) {
    parts.push_back(parameters_of(forms, stage_blocks(cuts, stage, forms.size())));
    versions[stage].push_back(gather(weights, parts[stage]));
    optimisers.emplace_back(OptimiserSettings{.rate = 0.05, .momentum = 0.5}, count_of(parts[stage]));
  }
  BatchOrder order(kPictures, 8, 3, 0);
  for (std::uint32_t step = 0; step < kSteps; ++step) {
    for (std::size_t stage = 0; stage < row.stages(); ++stage) {
      // A member's forward i has seen as many updates as backwards went before it.
      const std::uint32_t turn = step / row.replicas[stage], ahead = row.ahead(stage);
      scatter(versions[stage][turn + 1 > ahead ? turn + 1 - ahead : 0], parts[stage], weights);
    }
    ASSERT_TRUE(model->gradient(*pictures(), order.batch(step), 0));
    for (std::size_t stage = 0; stage < row.stages(); ++stage) {
      const std::uint32_t replicas = row.replicas[stage], begin = step / replicas * replicas;
      const std::uint32_t together = std::min(replicas, kSteps - begin);
      const Weights gradient = gather(model->net().gradients(), parts[stage]);
      if (step == begin) sums[stage].assign(gradient.size(), 0);
      for (std::size_t i = 0; i < gradient.size(); ++i) sums[stage][i] += gradient[i] / static_cast<float>(together);
      if (step + 1 < begin + together) continue;
      Weights next = versions[stage].back();
      optimisers[stage].step(next, sums[stage], 0.05);
      versions[stage].push_back(next);
    }
  }
  for (std::size_t stage = 0; stage < row.stages(); ++stage) scatter(versions[stage].back(), parts[stage], weights);
  const Weights wanted = model->numbers();
  const auto report =
      Staged(staged_job("{name: pipedream, batch: 8, local_steps: 13, cuts: [3, 7], replicas: [1, 2, 1]}", 4, 1)).run();
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_TRUE(report->news.empty()) << report->news.front();  // the replicas have the same bits
  EXPECT_EQ(report->rounds.front().workers, 4U);
  EXPECT_LE(distance(report->model, wanted), 1e-5 * distance(wanted, lenet_model()->numbers()));
}

// A replica that is lost leaves its turns to the others, and has them again when it is back.
TEST(Stages, ALostReplicaIsMissedAndNoRoundIsLost) {
  Staged staged(staged_job("{name: pipedream, batch: 8, local_steps: 3, cuts: [3], replicas: [1, 3]}", 4, 30));
  std::vector<std::uint32_t> workers;
  staged.on_round = [&](const RoundRecord& record) {
    workers.push_back(record.workers);
    if (record.round == 4) staged.cancel[2].cancel();
  };
  const auto report = staged.run();
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_EQ(report->rounds.size(), 30U);
  EXPECT_EQ(workers.front(), 4U);
  EXPECT_EQ(workers.back(), 3U);
  EXPECT_LT(report->rounds.back().loss, report->rounds.front().loss);
}

TEST(Stages, ACheckpointGoesOnToTheSameBits) {
  for (const char* strategy :
       {"{name: gpipe, batch: 8, micro_batches: 3, local_steps: 2}", "{name: model-parallel, batch: 8, local_steps: 2}",
        "{name: split-learning, batch: 8, local_steps: 2}", "{name: pipedream, batch: 8, local_steps: 4, cuts: [3, 7]}"}) {
    SCOPED_TRACE(strategy);
    const auto folder = TempFolder::make("train-test");
    ASSERT_TRUE(folder);
    const bool is_gpipe = std::string_view(strategy).find("gpipe") != std::string_view::npos;
    {
      const char* optimiser = is_gpipe ? "{name: adam, rate: 0.001}" : "{name: sgd, rate: 0.05, momentum: 0.5}";
      const Weights straight = trained(staged_job(strategy, 3, 6, "", optimiser));
      Job first = staged_job(strategy, 3, 3, "", optimiser), rest = staged_job(strategy, 3, 6, "", optimiser);
      first.checkpoint_folder = rest.checkpoint_folder = folder->path();
      (void)trained(first);
      auto checkpoint = load_checkpoint(folder->path());
      ASSERT_TRUE(checkpoint) << checkpoint.error().message;
      const std::string older =
          as_version_1(read_file(checkpoint_path(folder->path()), limits::kTrainCheckpointBytesMax).value());
      EXPECT_EQ(parse_checkpoint(std::as_bytes(std::span(older))).value(), *checkpoint);
      const auto report = Staged(rest).run(std::move(*checkpoint));
      ASSERT_TRUE(report) << report.error().message;
      EXPECT_EQ(report->rounds.size(), 6U);
      EXPECT_EQ(report->model, straight);
    }
  }
}

// Whoever has which blocks changes no bit of GPipe: so neither does a stage that is lost and one that comes back.
TEST(Stages, BlocksOfALostStageMoveAndNoRoundIsLost) {
  const char* strategy = "{name: gpipe, batch: 8, micro_batches: 2, local_steps: 2, cuts: [3, 7]}";
  const Weights undisturbed = trained(staged_job(strategy, 3, 40));
  for (const std::uint32_t lost : {1U, 2U}) {
    const bool comes_back = lost == 2;
    SCOPED_TRACE(lost);
    Staged staged(staged_job(strategy, 3, 40));
    staged.comes_back = comes_back;
    std::vector<std::uint32_t> workers;
    staged.on_round = [&](const RoundRecord& record) {
      workers.push_back(record.workers);
      if (record.round == 4) staged.cancel[lost].cancel();
      // Until it is back, however long that takes.
      if (comes_back && record.round < 40 && record.workers < 3)
        std::this_thread::sleep_for(std::chrono::milliseconds(record.round < 30 ? 60 : 1000));
    };
    const auto report = staged.run();
    ASSERT_TRUE(report) << report.error().message;
    EXPECT_EQ(report->rounds.size(), 40U);
    EXPECT_EQ(report->model, undisturbed);
    EXPECT_EQ(*std::min_element(workers.begin(), workers.end()), 2U);
    EXPECT_EQ(workers.back(), comes_back ? 3U : 2U);
    EXPECT_THAT(fmt::format("{}", fmt::join(report->news, "\n")), HasSubstr("the blocks move"));
  }
}

TEST(Stages, WithoutTheSamplesThereIsNothingToGoOnWith) {
  Staged alone(staged_job("{name: gpipe, batch: 8, local_steps: 2, cuts: [3]}", 2, 40));
  alone.on_round = [&](const RoundRecord& record) {
    if (record.round == 3) alone.cancel[0].cancel();
  };
  const auto report = alone.run();
  ASSERT_FALSE(report);
  EXPECT_THAT(report.error().message, HasSubstr("worker 0, which has the samples, is lost"));
  // Of several devices the others go on.
  Staged several(staged_job("{name: split-learning, batch: 8, local_steps: 2, cuts: [4]}", 4, 12));
  several.on_round = [&](const RoundRecord& record) {
    if (record.round == 3) several.cancel[0].cancel();
  };
  const auto rest = several.run();
  ASSERT_TRUE(rest) << rest.error().message;
  EXPECT_EQ(rest->rounds.size(), 12U);
}

TEST(Stages, CodecsSaveBytesAndCostLittle) {
  const auto run = [](const char* codec) {
    return Staged(staged_job(fmt::format("{{name: gpipe, batch: 16, local_steps: 3, cuts: [3, 7], codec: {}}}", codec), 3, 4))
        .run();
  };
  const auto raw = run("raw"), half = run("fp16"), byte = run("int8");
  ASSERT_TRUE(raw && half && byte);
  const double moved = distance(raw->model, lenet_model()->numbers());
  EXPECT_LT(distance(half->model, raw->model), 0.02 * moved);
  EXPECT_LT(distance(byte->model, raw->model), 0.2 * moved);
  EXPECT_GT(distance(half->model, raw->model), 0);
  // Weights and heads are the same in all; what crosses cuts 3 and 7 is 1176 and 120 numbers there and back.
  const double saved = static_cast<double>(raw->rounds[2].bytes_up) - static_cast<double>(half->rounds[2].bytes_up);
  EXPECT_NEAR(saved, 3 * 16 * 2 * 2.0 * (1176 + 120), 0.05 * saved);
}

TEST(Stages, WhatMakesNoStagesIsRefused) {
  const auto refusal = [](const char* cuts) {
    const auto report = Staged(staged_job(fmt::format("{{name: gpipe, cuts: {}}}", cuts), 3, 1)).run();
    return report ? std::string("taken") : report.error().message;
  };
  EXPECT_THAT(refusal("[3, 900]"), HasSubstr("between its blocks, and the job names 900"));
}

}  // namespace
}  // namespace tideline::train
