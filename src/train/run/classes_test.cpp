// Goal: a class has one number in a whole run, whoever has which folders. Method: workers over the loopback transport that say
// what folders they have and keep what they are told.
#include <array>
#include <latch>
#include <mutex>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"
#include "train/run/crew.h"
#include "train/run/fake_worker.h"
#include "train/run/test_run.h"

namespace tideline::train {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using Names = std::vector<std::string>;

Job picture_job(std::size_t workers, std::string_view data = "", std::size_t rounds = 3) {
  auto job =
      parse_job(fmt::format("version: 1\nmodel: m\ndata: {{train: 'images:site/{{worker}}', input: {{size: [8, 8]}}{}}}\n"
                            "workers: {}\nstrategy: {{name: sync-sgd}}\noptimiser: {{name: sgd, rate: 0.05}}\nrounds: {}\n",
                            data, workers, rounds),
                "job");
  EXPECT_TRUE(job) << job.error().message;
  return *job;
}

// What each worker was told.
struct Told {
  std::mutex mutex;
  std::map<std::size_t, Names> classes;
  void watch(TestRun& run) {
    run.on_setup = [this](std::size_t worker, const Job& job) {
      const std::lock_guard lock(mutex);
      classes[worker] = job.classes;
    };
  }
};

TEST(Classes, EveryWorkerNumbersClassesAlike) {
  TestRun run(picture_job(3));
  Told told;
  told.watch(run);
  run.folders = {{"red", "blue"}, {"green"}, {"blue"}};
  run.test_folders = {"red", "grey"};
  Names found;
  run.on_classes = [&](const Names& classes) {
    found = classes;
    return Status();
  };
  const auto report = run.run();
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_THAT(found, ElementsAre("blue", "green", "grey", "red"));
  for (std::size_t worker = 0; worker < 3; ++worker) EXPECT_EQ(told.classes[worker], found) << worker;
}

TEST(Classes, TheJobsListComesFirst) {
  TestRun run(picture_job(2, ", classes: [red, blue]"));
  Told told;
  told.watch(run);
  run.folders = {{"red"}, {"blue"}};
  const auto report = run.run();
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_THAT(told.classes[0], ElementsAre("red", "blue"));
  EXPECT_THAT(told.classes[1], ElementsAre("red", "blue"));
}

TEST(Classes, WhatDoesNotFitTheModelEndsTheRunBeforeAWorkerIsSetUp) {
  TestRun run(picture_job(2));
  Told told;
  told.watch(run);
  run.folders = {{"red"}, {"blue"}};
  run.on_classes = [](const Names&) { return Status(Error{ErrorCode::kInvalidArgument, "too many"}); };
  const auto report = run.run();
  ASSERT_FALSE(report);
  EXPECT_EQ(report.error().message, "too many");
  EXPECT_THAT(told.classes, IsEmpty());
}

TEST(Classes, AWorkerThatComesBackIsToldThemToo) {
  TestRun run(picture_job(2, "", 20000));
  run.comes_back = true;
  std::mutex mutex;
  std::vector<Names> told;
  run.on_setup = [&](std::size_t worker, const Job& job) {
    const std::lock_guard lock(mutex);
    if (worker == 1) told.push_back(job.classes);
  };
  run.folders = {{"red"}, {"blue"}};
  run.mischief[1].before = [&](std::uint64_t step) -> Status {
    if (step == 4) run.cancel_worker[1].cancel();
    return {};
  };
  run.mischief[0].before = [](std::uint64_t) -> Status {
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
    return {};
  };
  run.on_news = [&](const std::string& news) {
    if (news == "worker 1 is back") run.cancel.cancel();
  };
  const auto report = run.run();
  ASSERT_TRUE(report) << report.error().message;
  ASSERT_GT(told.size(), 1U);
  for (const Names& classes : told) EXPECT_THAT(classes, ElementsAre("blue", "red"));
}

TEST(Classes, ACheckpointKeepsThem) {
  const TempFolder folder = TempFolder::make("tideline-classes").value();
  const auto in_folder = [&](Job job) {
    job.checkpoint_folder = folder.path();
    return job;
  };
  // Found at the start, and not in the job.
  TestRun first(in_folder(picture_job(2, "", 2)));
  first.folders = {{"red"}, {"blue"}};
  ASSERT_TRUE(first.run());
  const Checkpoint checkpoint = load_checkpoint(folder.path()).value();
  EXPECT_THAT(parse_job(checkpoint.job, "job")->classes, ElementsAre("blue", "red"));
  const Job job = in_folder(picture_job(2));
  TestRun run(job);
  Told told;
  told.watch(run);
  // Another folder since then moves no number.
  run.folders = {{"amber"}, {"blue"}};
  const auto report = run.run(checkpoint);
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_THAT(told.classes[0], ElementsAre("blue", "red"));
  // A stored checkpoint may have none.
  EXPECT_TRUE(check_resumable({.job = write_job(job), .worker_states = {{}, {}}}, picture_job(2, ", classes: [red, blue]")));
  EXPECT_FALSE(check_resumable(checkpoint, picture_job(2, ", classes: [red, blue]")));
}

// Both workers read until the run has given one up. Worker 0 keeps its connection open, but takes no new ones.
TEST(NewHeadStart, WaitsForASlowWorkerButNotForASilentOne) {
  Job job = parse_job(
                "version: 1\nmodel: m\ndata: {train: images:d, input: {size: [8, 8]}}\nworkers: 2\nrounds: 1\n"
                "strategy: {name: fedavg}\noptimiser: {name: sgd, rate: 0.1}\ndeadlines: {quorum: 0.5, patience: 50ms}\n",
                "job")
                .value();
  job.new_head = {.features = kTestFeatures};
  const auto transport = make_loopback_transport();
  const std::array listeners{transport->listen({"127.0.0.1", 0}).value(), transport->listen({"127.0.0.1", 0}).value()};
  std::latch may_finish(1);
  const auto make = [&](const Job&, std::uint32_t worker, const std::string&) -> Result<std::unique_ptr<Learner>> {
    if (worker == 0) listeners[0]->shutdown();
    may_finish.wait();
    return std::unique_ptr<Learner>(std::make_unique<TestLearner>(LeastSquares::make(10, kTestFeatures, 1), kTestFeatures));
  };
  const CancelToken is_over;
  const auto serve = [&](std::size_t worker) {
    (void)run_worker({.transport = *transport,
                      .listener = *listeners[worker],
                      .make_learner = make,
                      .class_names = []() -> Result<std::vector<std::string>> {
                        return std::vector<std::string>{"cat", "dog"};
                      },
                      .cancel = is_over});
  };
  std::thread silent(serve, 0U), slow(serve, 1U);
  const TrainOptions options{.transport = *transport,
                             .workers = {listeners[0]->address(), listeners[1]->address()},
                             .model_file = "model",
                             .size = {kTestFeatures, 1},
                             .on_news = [&](const std::string&) { may_finish.count_down(); }};
  const auto crew = Crew::call(job, options);
  is_over.cancel();
  silent.join();
  slow.join();
  ASSERT_TRUE(crew) << crew.error().message;
  EXPECT_EQ((*crew)->able(), std::vector<std::uint32_t>{1});
  EXPECT_EQ((*crew)->take_news(), std::vector<std::string>{"starting without worker 0: it has stopped responding"});
}

}  // namespace
}  // namespace tideline::train
