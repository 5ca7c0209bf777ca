// Goal: training over real worker processes does what the command line promises, whoever is killed, frozen or interrupted.
// Method: the real binaries on a small net and clusters made here.
#include <cmath>

#include <gmock/gmock.h>

#include "train_fixture.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;

TEST_F(Train, EveryStrategyRunsOverProcesses) {
  for (const char* strategy : {"{name: sync-sgd}", "{name: backup-workers}", "{name: fedavg, fraction: 0.5, batch: 10}",
                               "{name: diloco, local_steps: 5}", "{name: easgd, local_steps: 5}", "{name: dc-asgd}",
                               "{name: gossip}", "{name: codistillation, local_steps: 5}", "ring", "tree"}) {
    SCOPED_TRACE(strategy);
    const bool is_exchange = strategy[0] != '{';
    const std::string file = job("job.yaml", is_exchange ? "{name: sync-sgd}" : strategy, 4, 20,
                                 is_exchange ? fmt::format("processes: 2\nexchange: {}\n", strategy) : "processes: 2\n");
    const Outcome outcome = run("local train " + file + " --out " + path("out") + " -o json");
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
    const auto json = outcome.json();
    ASSERT_EQ(json["rounds"].size(), 20U);
    EXPECT_GT(json["final"]["accuracy"].get<double>(), 0.7);
    EXPECT_EQ(json["bytes_by_worker"].size(), 4U);
    EXPECT_GT(json["rounds"][3]["bytes_up"].get<std::uint64_t>(), 0U);
    EXPECT_EQ(json["weights_sha256"].get<std::string>().size(), 64U);
    EXPECT_TRUE(json["news"].empty()) << json["news"];
  }
}

TEST_F(Train, WhatIsWrittenIsWhatWasTrained) {
  const std::string file = job("<b>.yaml", "{name: fedavg, batch: 10}", 2, 4);
  const Outcome outcome = run("train '" + file + "' --out " + path("out") + " --report " + path("page.html"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const std::string page = text_of_page(path("page.html"));
  for (const char* shown : {"Training by <b>.yaml", "after 4 rounds", "Accuracy against rounds", "Loss against rounds"})
    EXPECT_THAT(page, HasSubstr(shown));
  EXPECT_THAT(outcome.out, HasSubstr("fedavg by 2 workers over parameter-server"));
  for (const char* made :
       {"trained.onnx", "report.json", "rounds.csv", "accuracy-rounds.svg", "accuracy-bytes.svg", "accuracy-seconds.svg"})
    EXPECT_TRUE(exists(path("out") + "/" + made)) << made;
  const auto report = nlohmann::json::parse(slurp(path("out/report.json")));
  // The engine that serves it agrees, and nothing but weights has changed.
  const Outcome evaluated = run("evaluate " + path("out/trained.onnx") + " --data npy:" + path("data") + " -o json");
  ASSERT_EQ(evaluated.exit_code, 0) << evaluated.err;
  EXPECT_DOUBLE_EQ(evaluated.json()["accuracy"].get<double>(), report["final"]["accuracy"].get<double>());
  EXPECT_NEAR(evaluated.json()["loss"].get<double>(), report["final"]["loss"].get<double>(), 1e-5);
  EXPECT_EQ(std::filesystem::file_size(path("out/trained.onnx")), std::filesystem::file_size(path("m.onnx")));
  EXPECT_NE(slurp(path("out/trained.onnx")), slurp(path("m.onnx")));
  // Two runs in one figure.
  const Outcome compared = run("train --compare " + path("out/report.json") + " " + path("out/report.json") + " --out " +
                               path("figures") + " --report " + path("page.html") + " -o csv");
  ASSERT_EQ(compared.exit_code, 0) << compared.err;
  EXPECT_THAT(text_of_page(path("page.html")), HasSubstr("Training runs compared"));
  EXPECT_THAT(compared.out, HasSubstr("run,rounds,accuracy,bytes_up,bytes_down,seconds"));
  EXPECT_TRUE(exists(path("figures/accuracy-bytes.svg")));
}

struct Kind {
  const char* name;
  const char* strategy;
  const char* more;
};
void PrintTo(const Kind& kind, std::ostream* out) { *out << kind.name; }

class TrainKinds : public Train, public testing::WithParamInterface<Kind> {};

// Every way in which workers train together, with one of them killed outright, another one frozen for a while and, over a
// parameter server, updates in few bytes: who comes back takes part again, and the run ends as well as without.
TEST_P(TrainKinds, KilledAndFrozenWorkersComeBack) {
  // More rounds than there is time for: the test ends them.
  const std::string file = job("job.yaml", GetParam().strategy, 3, 5'000'000,
                               std::string(GetParam().more) +
                                   "deadlines: {patience: 2s}\n"
                                   "checkpoint: {folder: kept, every: 500}\n");
  const pid_t child = start({"train", file, "--out", path("out"), "-o", "json"});
  const auto has_said = [&](const char* words) { return slurp(path("stderr")).find(words) != std::string::npos; };
  ASSERT_TRUE(eventually([&] { return exists(path("kept/checkpoint.tlc")); })) << slurp(path("stderr"));
  const std::vector<pid_t> workers = children_of(child);
  ASSERT_EQ(workers.size(), 3U);
  ::kill(workers[2], SIGSTOP);
  ::kill(workers[1], SIGKILL);
  EXPECT_TRUE(eventually([&] { return has_said("worker 1 is back"); })) << slurp(path("stderr"));
  ::kill(workers[2], SIGCONT);
  // Between peers who stood still was left behind; over a server it was only late.
  if (has_said("worker 2 is lost")) {
    EXPECT_TRUE(eventually([&] { return has_said("worker 2 is back"); })) << slurp(path("stderr"));
  }
  const auto kept = std::filesystem::last_write_time(path("kept/checkpoint.tlc"));
  EXPECT_TRUE(eventually([&] { return std::filesystem::last_write_time(path("kept/checkpoint.tlc")) > kept; }));
  ::kill(child, SIGINT);
  const Outcome outcome = wait_for(child);
  ASSERT_EQ(outcome.exit_code, 130) << outcome.err;
  const auto json = outcome.json();
  EXPECT_GT(json["final"]["accuracy"].get<double>(), 0.7);
  EXPECT_GE(json["rounds"].back()["workers"].get<int>(),
            std::string_view(GetParam().strategy).find("backup") == std::string_view::npos ? 3 : 2)
      << json["news"];
  EXPECT_TRUE(children_of(child).empty());
}

INSTANTIATE_TEST_SUITE_P(
    Every, TrainKinds,
    testing::Values(Kind{"sync_sgd", "{name: sync-sgd}", "compression: {name: qsgd, levels: 16}\n"},
                    Kind{"backup_workers", "{name: backup-workers}", "compression: fp16\n"},
                    Kind{"fedavg", "{name: fedavg, batch: 10}", "compression: {name: top-k, sparsity: 0.5}\n"},
                    Kind{"local_sgd", "{name: local-sgd, local_steps: 4}", "compression: terngrad\n"},
                    Kind{"diloco", "{name: diloco, local_steps: 4}", "compression: one-bit\n"},
                    Kind{"easgd", "{name: easgd, local_steps: 4}", ""},
                    Kind{"dc_asgd", "{name: dc-asgd}", "compression: {name: dgc, sparsity: 0.5, momentum: 0}\n"},
                    Kind{"ring", "{name: sync-sgd}", "exchange: ring\n"}, Kind{"gossip", "{name: gossip}", ""}),
    [](const auto& kind) { return std::string(kind.param.name); });

// A student whose labels say nothing (weight 1) still learns what its teacher knows.
TEST_F(Train, ATeacherTeaches) {
  const Outcome taught = run("train " + job("teacher.yaml", "{name: single}", 1, 200) + " --out " + path("teacher") + " -o json");
  ASSERT_EQ(taught.exit_code, 0) << taught.err;
  // Labels by chance.
  const TensorSpec labels{"", DType::kInt64, {kSamples}};
  std::vector<std::int64_t> y(kSamples);
  std::mt19937 random(1);
  for (std::int64_t& label : y) label = static_cast<std::int64_t>(random() % kClasses);
  std::filesystem::create_directories(folder_ / "chance");
  std::filesystem::copy(path("data/x.npy"), path("chance/x.npy"));
  write("chance/y.npy", *write_npy({&labels, std::as_bytes(std::span(y))}));
  const auto student = [&](const std::string& more) {
    std::string text = slurp(job("student.yaml", "{name: fedavg, batch: 10}", 2, 12, more));
    text.replace(text.find("train: npy:data"), 15, "train: npy:chance");
    write("student.yaml", text);
    return run("train " + path("student.yaml") + " --out " + path("student") + " -o json");
  };
  const Outcome alone = student(""), pupil = student("teacher: {model: teacher/trained.onnx, temperature: 2, weight: 1}\n");
  ASSERT_EQ(pupil.exit_code, 0) << pupil.err;
  const double of_teacher = taught.json()["final"]["accuracy"].get<double>();
  EXPECT_GT(of_teacher, 0.8);
  EXPECT_LT(alone.json()["final"]["accuracy"].get<double>(), 0.6);
  EXPECT_GT(pupil.json()["final"]["accuracy"].get<double>(), of_teacher - 0.05);
  const Outcome missing = student("teacher: {model: nobody.onnx}\n");
  EXPECT_EQ(missing.exit_code, 3);
  EXPECT_THAT(missing.err, HasSubstr("nobody.onnx"));
  write("broken.onnx", "no model");
  const Outcome broken = student("teacher: {model: broken.onnx}\n");
  EXPECT_EQ(broken.exit_code, 3);
  EXPECT_THAT(broken.err, HasSubstr("teacher"));
}

// 3.01 after 60 epochs in the accountant's own test; here that it is asked with the run's numbers, and that noise is noise.
TEST_F(Train, APrivateRunSaysWhatItHasGivenAway) {
  const auto privately = [&](const char* noise) {
    const std::string file = job("job.yaml", "{name: fedavg, batch: 10}", 3, 8,
                                 fmt::format("privacy: {{clip: 100, noise: {}, delta: 1e-5, seed: 1}}\n", noise));
    return run("train " + file + " --out " + path("out") + " -o json");
  };
  const Outcome plain = run("train " + job("job.yaml", "{name: fedavg, batch: 10}", 3, 8) + " --out " + path("out") + " -o json");
  const Outcome slight = privately("0.01"), strong = privately("5");
  ASSERT_EQ(slight.exit_code, 0) << slight.err;
  ASSERT_EQ(strong.exit_code, 0) << strong.err;
  EXPECT_FALSE(plain.json()["rounds"][0].contains("epsilon"));
  double before = 0;
  const auto rounds = strong.json()["rounds"];
  ASSERT_EQ(rounds.size(), 8U);
  for (const auto& round : rounds) {
    EXPECT_GT(round["epsilon"].get<double>(), before);
    before = round["epsilon"].get<double>();
  }
  // Eight rounds of everybody: RDP 8 alpha / 50, 2.49 by the tighter conversion at order 9.
  EXPECT_NEAR(before, 8 * 9 / 50.0 + std::log(8.0 / 9) - (std::log(1e-5) + std::log(9.0)) / 8, 0.05);
  EXPECT_THAT(slurp(path("out/rounds.csv")), HasSubstr("epsilon"));
  // A clip that binds nobody, equal parts and little noise: all but the same model; with noise of 500 in every number, another.
  EXPECT_NE(slight.json()["weights_sha256"], plain.json()["weights_sha256"]);
  EXPECT_GT(strong.json()["final"]["loss"].get<double>(), 5 * plain.json()["final"]["loss"].get<double>());
}

TEST_F(Train, AFrozenWorkerIsLateAndTheOthersFinish) {
  const std::string file =
      job("job.yaml", "{name: sync-sgd}", 3, 1500, "deadlines: {patience: 500ms}\ncheckpoint: {folder: kept, every: 500}\n");
  const pid_t child = start({"train", file, "--out", path("out"), "-o", "json"});
  ASSERT_TRUE(eventually([&] { return exists(path("kept/checkpoint.tlc")); }));
  const std::vector<pid_t> workers = children_of(child);
  ASSERT_EQ(workers.size(), 3U);
  ::kill(workers[2], SIGSTOP);
  const Outcome outcome = wait_for(child);
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const auto json = outcome.json();
  std::uint32_t late = 0;
  for (const auto& round : json["rounds"]) late += round["late"].get<std::uint32_t>();
  EXPECT_GE(late, 1U);
  EXPECT_EQ(json["rounds"].back()["workers"], 2);
  EXPECT_TRUE(children_of(child).empty());
}

// Interrupted, and killed outright: both go on to the weights of a run that was left alone.
TEST_F(Train, ARunThatWasStoppedGoesOnToTheSameWeights) {
  constexpr int kRounds = 1000;
  const std::string whole = job("whole.yaml", "{name: diloco, local_steps: 2}", 2, kRounds);
  const Outcome straight = run("train " + whole + " --out " + path("whole") + " -o json");
  ASSERT_EQ(straight.exit_code, 0) << straight.err;
  const std::string sha = straight.json()["weights_sha256"];
  for (const int signal : {SIGINT, SIGKILL}) {
    SCOPED_TRACE(signal);
    const std::string kept = fmt::format("kept-{}", signal);
    const std::string file = job("job.yaml", "{name: diloco, local_steps: 2}", 2, kRounds,
                                 fmt::format("checkpoint: {{folder: {}, every: 100}}\n", kept));
    const pid_t child = start({"train", file, "--out", path("out"), "-o", "json"});
    ASSERT_TRUE(eventually([&] { return exists(path(kept + "/checkpoint.tlc")); }));
    const std::vector<pid_t> workers = children_of(child);
    ::kill(child, signal);
    const Outcome stopped = wait_for(child);
    EXPECT_EQ(stopped.exit_code, signal == SIGINT ? 130 : -1) << stopped.err;
    for (const pid_t worker : workers) EXPECT_TRUE(eventually([&] { return !is_running(worker); }));
    const Outcome rest = run("train " + file + " --out " + path("out") + " --resume -o json");
    ASSERT_EQ(rest.exit_code, 0) << rest.err;
    EXPECT_EQ(rest.json()["weights_sha256"], sha);
    EXPECT_EQ(rest.json()["rounds"].size(), static_cast<std::size_t>(kRounds));
  }
}

// Ctrl-C at a terminal goes to the whole group, SIGTERM to the first process alone: either way nobody stays behind, and what was
// frozen neither.
TEST_F(Train, NobodyStaysBehind) {
  for (const int signal : {SIGTERM, SIGKILL, SIGHUP}) {
    SCOPED_TRACE(signal);
    const std::string file = job("job.yaml", "{name: sync-sgd}", 3, 5'000'000,
                                 "exchange: ring\ndeadlines: {patience: 60s}\ncheckpoint: {folder: kept, every: 20}\n");
    const pid_t child = start({"train", file, "--out", path("out")});
    ASSERT_TRUE(eventually([&] { return exists(path("kept/checkpoint.tlc")); })) << slurp(path("stderr"));
    const std::vector<pid_t> workers = children_of(child);
    ASSERT_EQ(workers.size(), 3U);
    ::kill(workers[1], SIGSTOP);
    ::kill(child, signal);
    if (signal != SIGKILL) {
      // It ends after the round under way, which the frozen one holds up; the second signal does not wait for that.
      std::this_thread::sleep_for(std::chrono::milliseconds(200));
      ::kill(child, signal);
    }
    (void)wait_for(child);
    for (const pid_t worker : workers) EXPECT_TRUE(eventually([&] { return !is_running(worker); })) << worker;
    std::filesystem::remove_all(path("kept"));
  }
}

TEST_F(Train, SlipsAreOneSentenceAndExitCode3) {
  const auto refused = [&](const std::string& arguments, const std::string& why) {
    const Outcome outcome = run("train " + arguments);
    EXPECT_EQ(outcome.exit_code, 3) << outcome.err;
    EXPECT_THAT(outcome.err, HasSubstr(why));
  };
  refused("", "give either a job file");
  refused(path("none.yaml"), "none.yaml");
  refused(job("a.yaml", "{name: zero-3}", 2, 3), "this build has no strategy 'zero-3'");
  refused(job("b.yaml", "{name: fedavg}", 2, 3, "exchange: ring\n"), "not over ring");
  refused(job("c.yaml", "{name: fedavg}", 2, 3) + " --resume", "--resume needs `checkpoint");
  refused(job("d.yaml", "{name: fedavg}", 2, 3, "checkpoint: {folder: nothing}\n") + " --resume", "checkpoint.tlc");
  refused("--compare " + path("a.yaml"), "a.yaml");
  // Found by a worker, and said with its number.
  std::string missing = slurp(job("e.yaml", "{name: fedavg}", 2, 3));
  missing.replace(missing.find("train: npy:data"), 15, "train: npy:none");
  refused(write("e.yaml", missing), "worker ");
  // Of another shape than the model takes; and of a class that it has not.
  const std::vector<float> wide(2 * (kInputs + 1));
  for (const auto& [columns, label, why] : {std::tuple{kInputs + 1, std::int64_t{0}, "do not fit a model that takes"},
                                            {kInputs, std::int64_t{kClasses}, "3 classes (0 to 2)"}}) {
    const TensorSpec samples{"", DType::kFloat32, {2, static_cast<std::int64_t>(columns)}}, labels{"", DType::kInt64, {2}};
    const std::vector<std::int64_t> y{0, label};
    std::filesystem::create_directories(path("odd"));
    write("odd/x.npy", *write_npy({&samples, std::as_bytes(std::span(wide).first(2 * columns))}));
    write("odd/y.npy", *write_npy({&labels, std::as_bytes(std::span(y))}));
    std::string odd = slurp(job("g.yaml", "{name: sync-sgd}", 2, 3));
    odd.replace(odd.find("train: npy:data"), 15, "train: npy:odd ");
    refused(write("g.yaml", odd), why);
  }
  EXPECT_EQ(run("config validate " + job("f.yaml", "{name: fedavg}", 2, 3)).exit_code, 0);
}

}  // namespace
}  // namespace tideline::e2e
