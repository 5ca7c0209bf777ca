// Goal: a run whose model is on several servers ends as one whose coordinator has it, to the last bit, also when servers are lost
// in the middle of it; no gradient is older than the bound; each server has its share of the bytes. Method: whole runs in this
// process, servers cut off at every kind of moment.
#include <gmock/gmock.h>

#include "core/platform/temp_folder.h"
#include "train/run/test_run.h"

namespace tideline::train {
namespace {

using testing::Each;
using testing::HasSubstr;
using testing::Lt;

constexpr std::string_view kThree = "exchange: {name: parameter-server, servers: 3, replicas: 1}\n";

std::vector<float> model_of(const Job& job) {
  const auto report = TestRun(job).run();
  EXPECT_TRUE(report) << report.error().message;
  return report ? report->model : std::vector<float>();
}

class EveryCentralStrategy : public testing::TestWithParam<const char*> {};

TEST_P(EveryCentralStrategy, ServersHaveTheBitsOfTheCoordinator) {
  EXPECT_EQ(model_of(test_job(GetParam(), 3, 12, kThree)), model_of(test_job(GetParam(), 3, 12)));
}

INSTANTIATE_TEST_SUITE_P(Strategies, EveryCentralStrategy,
                         testing::Values("{name: sync-sgd}", "{name: fedsgd, fraction: 0.7}", "{name: fedavg, fraction: 0.7}",
                                         "{name: fedprox}", "{name: local-sgd, local_steps: 3}", "{name: diloco, local_steps: 3}",
                                         "{name: easgd, local_steps: 3}", "{name: eamsgd, local_steps: 3}"));

TEST(Servers, CompressionWithAMemoryWorksInRanges) {
  for (const char* compression : {"one-bit", "{name: top-k, sparsity: 0.5}", "{name: low-rank, rank: 1}"}) {
    TestRun run(test_job("{name: local-sgd, local_steps: 3}", 3, 60, fmt::format("{}compression: {}\n", kThree, compression)));
    const auto report = run.run();
    ASSERT_TRUE(report) << report.error().message;
    EXPECT_LT(report->rounds.back().test_loss, 0.3 * *report->rounds.front().test_loss) << compression;
  }
}

// A server is cut off after every round but the last ones, and before the next one is over.
TEST(Servers, ALostServerChangesNoBit) {
  for (const char* strategy : {"{name: sync-sgd}", "{name: diloco, local_steps: 3}", "{name: easgd, local_steps: 3}"}) {
    const std::vector<float> expected = model_of(test_job(strategy, 3, 12));
    for (const std::size_t lost : {0U, 1U, 2U}) {
      for (const int moment : {0, 1, 2}) {
        TestRun run(test_job(strategy, 3, 12, kThree));
        run.mischief[1].before = [&run, lost, moment](std::uint64_t step) -> Status {
          if (moment == 0 && step == 5) run.cancel_server[lost].cancel();  // while the others push
          return {};
        };
        run.on_round = [&run, lost, moment](const RoundRecord& record) {
          if (moment == 1 && record.round == 4) run.cancel_server[lost].cancel();
          if (moment == 2 && record.round == 3) run.cancel_server[lost].cancel();
          // What was lost is copied again: another one may go.
          if (moment == 2 && record.round == 6) run.cancel_server[(lost + 1) % 3].cancel();
        };
        const auto report = run.run();
        ASSERT_TRUE(report) << report.error().message;
        EXPECT_EQ(report->model, expected) << strategy << ", server " << lost << ", moment " << moment;
        EXPECT_THAT(fmt::format("{}", fmt::join(report->news, "\n")), HasSubstr(fmt::format("server {} is lost", lost)));
      }
    }
  }
}

TEST(Servers, WithoutReplicasALostServerEndsTheRunAndSaysSo) {
  TestRun run(test_job("{name: sync-sgd}", 2, 50, "exchange: {name: parameter-server, servers: 2, replicas: 0}\n"));
  run.on_round = [&run](const RoundRecord& record) {
    if (record.round == 4) run.cancel_server[1].cancel();
  };
  const auto report = run.run();
  ASSERT_FALSE(report);
  EXPECT_EQ(report.error().code, ErrorCode::kDisconnected);
  EXPECT_THAT(report.error().message, HasSubstr("range 1 of the model is lost"));
}

TEST(Servers, NoGradientIsOlderThanTheBound) {
  for (const char* strategy :
       {"{name: async-sgd, staleness: 3}", "{name: dc-asgd, staleness: 3}", "{name: async-easgd, local_steps: 2, staleness: 3}"})
    for (const std::string_view exchange : {std::string_view(), kThree}) {
      TestRun run(test_job(strategy, 4, 40, exchange, "{name: sgd, rate: 0.02}"));
      run.mischief[2].before = [](std::uint64_t) -> Status {
        std::this_thread::sleep_for(std::chrono::milliseconds(2));
        return {};
      };
      const auto report = run.run();
      ASSERT_TRUE(report) << report.error().message;
      EXPECT_LE(report->staleness.size(), 4U) << strategy;
      EXPECT_LT(report->rounds.back().test_loss, 0.5 * *report->rounds.front().test_loss) << strategy;
    }
}

TEST(Servers, AsynchronousRunsGoOnWithoutALostServer) {
  TestRun run(test_job("{name: async-sgd}", 3, 60, kThree, "{name: sgd, rate: 0.02}"));
  run.on_round = [&run](const RoundRecord& record) {
    if (record.round == 9) run.cancel_server[0].cancel();
  };
  const auto report = run.run();
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_EQ(report->rounds.size(), 60U);
  EXPECT_LT(report->rounds.back().test_loss, 0.3 * *report->rounds.front().test_loss);
}

// System: an update that came early waits for a slower one, and meanwhile its worker is lost with a server that had a part of it.
// Expectation: what is left of it is used, and the run goes on with the others.
TEST(Servers, AnUpdateMayBeLostInPart) {
  TestRun run(test_job("{name: async-sgd, staleness: 1}", 2, 30, kThree, "{name: sgd, rate: 0.02}"));
  std::atomic<std::uint64_t> early{0};
  run.mischief[0].before = [&](std::uint64_t step) -> Status {
    for (int tries = 0; step == 0 && early < 2 && tries < 1000; ++tries)
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    // The second update of the other one arrives, and has to wait.
    if (step == 0) std::this_thread::sleep_for(std::chrono::milliseconds(50));
    return {};
  };
  run.mischief[1].before = [&](std::uint64_t) -> Status {
    ++early;
    return {};
  };
  run.on_round = [&run](const RoundRecord& record) {
    if (record.round > 1) return;
    run.cancel_worker[1].cancel();
    run.cancel_server[0].cancel();
    std::this_thread::sleep_for(std::chrono::milliseconds(50));
  };
  const auto report = run.run();
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_EQ(report->rounds.size(), 30U);
  EXPECT_LT(report->rounds.back().test_loss, 0.5 * *report->rounds.front().test_loss);
}

TEST(Servers, ACheckpointGoesOnToTheSameBits) {
  const std::vector<float> expected = model_of(test_job("{name: sync-sgd}", 3, 12));
  const auto folder = TempFolder::make("train-test");
  ASSERT_TRUE(folder) << folder.error().message;
  const std::string more = fmt::format("{}checkpoint: {{folder: '{}'}}\n", kThree, folder->path());
  ASSERT_TRUE(TestRun(test_job("{name: sync-sgd}", 3, 6, more)).run());
  const auto checkpoint = load_checkpoint(folder->path());
  ASSERT_TRUE(checkpoint) << checkpoint.error().message;
  const auto report = TestRun(test_job("{name: sync-sgd}", 3, 12, more)).run(*checkpoint);
  ASSERT_TRUE(report) << report.error().message;
  EXPECT_EQ(report->model, expected);
}

TEST(Servers, LiarsAreFoundWithoutTheCoordinatorSeeingAnUpdate) {
  TestRun run(test_job("{name: sync-sgd}", 5, 12, kThree));
  run.mischief[1].after = [](std::uint64_t step, std::vector<float>& gradient) {
    if (step == 4) gradient[2] = std::numeric_limits<float>::quiet_NaN();
  };
  run.mischief[3].after = [](std::uint64_t step, std::vector<float>& gradient) {
    for (float& number : gradient) number *= step == 6 ? 1e6F : 1;
  };
  const auto report = run.run();
  ASSERT_TRUE(report) << report.error().message;
  const std::string news = fmt::format("{}", fmt::join(report->news, "\n"));
  EXPECT_THAT(news, HasSubstr("worker 1 is quarantined: its update has a number that is not finite"));
  EXPECT_THAT(news, HasSubstr("worker 3 is quarantined: its update has a norm of"));
  EXPECT_EQ(report->rounds.back().workers, 3U);
}

}  // namespace
}  // namespace tideline::train
