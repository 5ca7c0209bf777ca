// Goal: strategies in stages do over real processes and over the daemons of a cluster what they do in one, and a stage that is
// killed or frozen costs less than a round. Method: the real binaries on a small net, its stages killed and stopped.
#include <gmock/gmock.h>

#include "core/platform/process.h"
#include "train_fixture.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

class TrainStages : public Train {
 protected:
  // Weights of one worker after as many steps on the same batches.
  std::string single() {
    const Outcome outcome =
        run("train " + job("single.yaml", "{name: single, batch: 24}", 1, 80) + " --out " + path("single") + " -o json");
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    return outcome.json()["weights_sha256"];
  }
};

TEST_F(TrainStages, OverProcessesTheyAreOneWorkerOrTrainAsWell) {
  const std::string one = single();
  struct Run {
    const char* strategy;
    int workers;
    bool is_exact;
  };
  for (const Run& each : {Run{"{name: model-parallel, batch: 24, local_steps: 8, cuts: [1, 3]}", 3, true},
                          Run{"{name: split-learning, batch: 24, local_steps: 8, cuts: [2], labels: stay}", 2, true},
                          Run{"{name: split-learning, batch: 10, local_steps: 8, codec: fp16}", 4, false},
                          Run{"{name: gpipe, batch: 24, local_steps: 8}", 3, false},
                          Run{"{name: pipedream, batch: 24, local_steps: 8, cuts: [1, 3]}", 3, false}}) {
    SCOPED_TRACE(each.strategy);
    const Outcome outcome =
        run("train " + job("job.yaml", each.strategy, each.workers, 10) + " --out " + path("out") + " -o json");
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
    const auto json = outcome.json();
    EXPECT_GT(json["final"]["accuracy"].get<double>(), 0.7);
    EXPECT_EQ(json["weights_sha256"] == one, each.is_exact);
    ASSERT_EQ(json["rounds"].size(), 10U);
    EXPECT_GT(json["rounds"][3]["bytes_up"].get<std::uint64_t>(), 0U);
    EXPECT_EQ(json["samples_by_worker"].back(), 0);
    ASSERT_TRUE(json.contains("stages"));
    std::size_t next = 0;
    for (const auto& stage : json["stages"]["workers"]) {
      EXPECT_EQ(stage["first_block"], next);
      next += stage["blocks"].get<std::size_t>();
      EXPECT_GT(stage["busy_share"].get<double>(), 0);
      EXPECT_LE(stage["busy_share"].get<double>(), 1);
    }
    EXPECT_EQ(next, 4U);
    EXPECT_GE(json["stages"]["idle_share"].get<double>(), 0);
    EXPECT_TRUE(json["news"].empty()) << json["news"];
  }
}

// A round that was begun is begun again, from the weights before it: the end is that of an undisturbed run, to the last bit.
TEST_F(TrainStages, KilledAndFrozenStagesCostLessThanARound) {
  const std::string strategy = "{name: gpipe, batch: 24, micro_batches: 3, local_steps: 4, cuts: [1, 3]}";
  // More rounds than there is time for: the test ends them.
  const std::string file =
      job("job.yaml", strategy, 3, 5'000'000, "deadlines: {patience: 1s}\ncheckpoint: {folder: kept, every: 50}\n");
  const pid_t child = start({"train", file, "--out", path("out"), "-o", "json"});
  const auto hears = [&](const char* words) {
    EXPECT_TRUE(eventually([&] { return slurp(path("stderr")).find(words) != std::string::npos; })) << words << "\n"
                                                                                                    << slurp(path("stderr"));
  };
  ASSERT_TRUE(eventually([&] { return exists(path("kept/checkpoint.tlc")); })) << slurp(path("stderr"));
  const std::vector<pid_t> workers = children_of(child);
  ASSERT_EQ(workers.size(), 3U);
  ::kill(workers[1], SIGKILL);
  hears("worker 1 is lost");
  hears("worker 1 is back");
  ::kill(workers[2], SIGSTOP);
  hears("worker 2 is lost");
  hears("1 to 3 on worker 1");
  ::kill(workers[2], SIGCONT);
  hears("worker 2 is back");
  ::kill(child, SIGINT);
  const Outcome outcome = wait_for(child);
  ASSERT_EQ(outcome.exit_code, 130) << outcome.err;
  const auto json = outcome.json();
  EXPECT_TRUE(children_of(child).empty());
  const Outcome calm = run("train " + job("calm.yaml", strategy, 3, static_cast<int>(json["rounds"].size())) + " --out " +
                           path("calm") + " -o json");
  ASSERT_EQ(calm.exit_code, 0) << calm.err;
  EXPECT_EQ(json["weights_sha256"], calm.json()["weights_sha256"]) << json["news"];
}

TEST_F(TrainStages, KilledOutrightARunGoesOnToTheSameWeights) {
  const char* strategy = "{name: split-learning, batch: 10, local_steps: 2}";
  const Outcome whole = run("train " + job("whole.yaml", strategy, 3, 600) + " --out " + path("whole") + " -o json");
  ASSERT_EQ(whole.exit_code, 0) << whole.err;
  const std::string file = job("job.yaml", strategy, 3, 600, "checkpoint: {folder: kept, every: 60}\n");
  const pid_t child = start({"train", file, "--out", path("out"), "-o", "json"});
  ASSERT_TRUE(eventually([&] { return exists(path("kept/checkpoint.tlc")); })) << slurp(path("stderr"));
  ::kill(child, SIGKILL);
  (void)wait_for(child);
  const Outcome rest = run("train " + file + " --out " + path("out") + " --resume -o json");
  ASSERT_EQ(rest.exit_code, 0) << rest.err;
  EXPECT_EQ(rest.json()["weights_sha256"], whole.json()["weights_sha256"]);
}

// The device has the data, the server a folder without any.
TEST_F(TrainStages, OverTheNodesOfACluster) {
  std::string nodes;
  std::vector<Process> daemons;
  for (const char* name : {"device", "server"}) {
    std::filesystem::create_directories(path(name));
    auto process = Process::start({.words = {binary_, "node", "--name", name, "--listen", "127.0.0.1:0", "--store",
                                             path(std::string("store-") + name), "--log-level", "error", "--train", path(name)},
                                   .pipe_output = true,
                                   .error_file = path(std::string(name) + ".log")});
    ASSERT_TRUE(process) << process.error().message;
    const auto line = process->read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
    ASSERT_TRUE(line) << line.error().message;
    nodes += fmt::format("  - {{name: {}, tier: edge, address: {}}}\n", name, line->substr(line->rfind(' ') + 1));
    daemons.push_back(std::move(*process));
  }
  write_part("device/site", 0, kSamples);
  const std::string cluster = write("site.yaml", "version: 2\nnodes:\n" + nodes + "links: []\n");
  std::string text = slurp(job("job.yaml", "{name: split-learning, batch: 24, local_steps: 8, cuts: [2]}", 2, 10));
  text.replace(text.find("workers: 2"), 10, "workers: [device, server]");
  text.replace(text.find("train: npy:data"), 15, "train: npy:site");
  const Outcome outcome =
      run("train " + write("job.yaml", text) + " --cluster " + cluster + " --out " + path("out") + " -o json");
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_THAT(outcome.err, HasSubstr("worker 1 on server"));
  EXPECT_GT(outcome.json()["final"]["accuracy"].get<double>(), 0.7);
  EXPECT_EQ(outcome.json()["samples_by_worker"], nlohmann::json({kSamples, 0}));
}

}  // namespace
}  // namespace tideline::e2e
