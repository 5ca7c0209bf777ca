// Goal: what `local run` promises scripts: streams with their keys, everything measured when it ends early, every answer kept,
// one shape of errors, standard input, completion. Method: the real binary on a small network over three unshaped nodes.
#include <regex>
#include <sstream>

#include <gmock/gmock.h>

#include "command_line.h"
#include "core/tensor/npy.h"
#include "models/zoo/zoo.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

class RunCli : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    write("cluster.yaml", kThreeNodes);
    const auto onnx = zoo_model("lenet5", 1);
    ASSERT_TRUE(onnx);
    write("lenet5.onnx", *onnx);
  }
  std::string local_run(const std::string& options) const {
    return "local run " + path("cluster.yaml") + " " + path("lenet5.onnx") + " --links none --cuts 3,6 --quiet " + options;
  }
  std::vector<std::string> endless(const std::string& save) const {
    return {"local",
            "run",
            path("cluster.yaml"),
            path("lenet5.onnx"),
            "--links",
            "none",
            "--cuts",
            "3,6",
            "--quiet",
            "-n",
            "10000000",
            "-o",
            "json",
            "--save-output",
            save};
  }
};

// Up to the gateway, back with blocks left, up to the server through it, and the last blocks at home.
TEST_F(RunCli, APlanThatComesBackAnswersWhatTheWholeModelAnswers) {
  const Outcome planned = run("plan " + path("lenet5.onnx") + " --cluster " + path("cluster.yaml") +
                              " --measure-here --profile-time 0.2 --quiet --plan-out " + path("back.json"));
  ASSERT_EQ(planned.exit_code, 0) << planned.err;
  nlohmann::json plan = nlohmann::json::parse(slurp(path("back.json")));
  const int last = plan["segments"].back()["last_block"];
  ASSERT_GT(last, 8);
  plan["route"] = {"camera", "gateway", "camera", "gateway", "server", "gateway", "camera"};
  plan["segments"] = nlohmann::json::array();
  const auto add = [&](int at, const char* node, int first, int end) {
    plan["segments"].push_back({{"at", at}, {"node", node}, {"first_block", first}, {"last_block", end}});
  };
  add(1, "gateway", 0, 1);
  add(2, "camera", 2, 3);
  add(4, "server", 4, 5);
  add(5, "gateway", 6, 7);
  add(6, "camera", 8, last);
  write("back.json", plan.dump());
  const Outcome outcome = run("local run " + path("cluster.yaml") + " " + path("lenet5.onnx") + " --links none --plan " +
                              path("back.json") + " --quiet -n 5 --verify -o json");
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const nlohmann::json json = outcome.json();
  EXPECT_EQ(json["verified"], true);
  EXPECT_EQ(json["bit_identical"], true);
  std::vector<std::string> computed;
  for (const nlohmann::json& stage : json["stages"])
    if (stage["compute_ms"] > 0) computed.push_back(stage["node"]);
  EXPECT_EQ(computed, (std::vector<std::string>{"gateway", "camera", "server", "gateway", "camera"}));
}

// ShuffleNet's first unit has its smallest cut between its branches, and this profile makes all that comes later slow on the
// camera.
TEST_F(RunCli, APlanThatCutsBetweenBranchesAnswersWhatTheWholeModelAnswers) {
  write("shufflenet.onnx", zoo_model("shufflenet", 1).value());
  const std::string model = path("shufflenet.onnx"), profile = path("p.json"), plan = path("plan.json"), site = path("site.yaml");
  write("site.yaml", R"(nodes:
  - {name: camera, tier: device, address: "127.0.0.1:1", slowdown: 10}
  - {name: server, tier: cloud, address: "127.0.0.1:2"}
links:
  - {from: camera, to: server, bandwidth: 20Mbit/s, rtt: 1ms}
)");
  ASSERT_EQ(run("profile " + model + " --time 1s --codecs none --quiet --out " + profile).exit_code, 0);
  nlohmann::json measured = nlohmann::json::parse(slurp(profile));
  for (std::size_t k = 0; k < measured["blocks"].size(); ++k) measured["blocks"][k]["time_ms"] = k < 5 ? 0.01 : 10;
  for (nlohmann::json& cut : measured["cuts"]) cut["start_ms"] = cut["end_ms"] = 0;
  write("p.json", measured.dump());

  const std::string question = "plan " + model + " --profile " + profile + " --cluster " + site + " -o json --quiet ";
  const nlohmann::json of_blocks = run(question).json();
  const Outcome planned = run(question + "--planner min-cut --plan-out " + plan);
  ASSERT_EQ(planned.exit_code, 0) << planned.err;
  const nlohmann::json of_ops = planned.json();
  EXPECT_EQ(of_ops["planner"], "min-cut");
  EXPECT_EQ(of_ops["inner_cuts"], nlohmann::json::parse(R"([["stage2.0.depthwise.conv", "stage2.0.shortcut"]])"));
  EXPECT_LT(of_ops["latency_ms"], of_blocks["latency_ms"]);

  const std::string local = "local run " + site + " " + model + " --links none --quiet -n 3 --verify -o json ";
  for (const std::string& how : {"--plan " + plan, "--profile " + profile + " --planner min-cut"}) {
    const Outcome ran = run(local + how);
    ASSERT_EQ(ran.exit_code, 0) << how << ran.err;
    EXPECT_EQ(ran.json()["planner"], "min-cut") << ran.out;
  }
  // Names that are no cut of the model, and a profile that does not say how blocks divide.
  nlohmann::json wrong = nlohmann::json::parse(slurp(plan));
  wrong["inner_cuts"] = {{"stage2.0.shortcut"}};
  const Outcome refused = run(local + "--plan " + write("wrong.json", wrong.dump()));
  EXPECT_EQ(refused.exit_code, 3);
  EXPECT_THAT(refused.err, HasSubstr("crosses there too"));
  for (nlohmann::json& block : measured["blocks"]) block.erase("op_shares");
  write("p.json", measured.dump());
  const Outcome unknown = run(question + "--planner min-cut");
  EXPECT_EQ(unknown.exit_code, 3);
  EXPECT_THAT(unknown.err, HasSubstr("measure it again"));
}

TEST_F(RunCli, AStreamSaysItsRateAndItsBottleneck) {
  const Outcome outcome = run(local_run("--in-flight 4 -n 60 --verify -o json"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const nlohmann::json json = outcome.json();
  EXPECT_EQ(json["requests"], 60);
  EXPECT_EQ(json["complete"], true);
  EXPECT_EQ(json["in_flight"], 4);
  EXPECT_EQ(json["dropped"], 0);
  EXPECT_EQ(json["verified"], true);
  EXPECT_GT(json["throughput_per_s"].get<double>(), 0);
  EXPECT_GT(json["bottleneck_ms"].get<double>(), 0);
  EXPECT_THAT(json["bottleneck"].get<std::string>(), testing::AnyOf(HasSubstr("computes"), HasSubstr("->"), HasSubstr("<-")));
  const Outcome table = run(local_run("--in-flight 4 -n 20"));
  EXPECT_THAT(table.out, HasSubstr("frames per second with up to 4 in flight"));
}

TEST_F(RunCli, ASourceThatIsTooFastDropsAsToldAndNothingElse) {
  // A million frames per second for a while: no route takes them.
  const Outcome outcome = run(local_run("--rate 1000000 --duration 50ms --drop oldest -o json"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const nlohmann::json json = outcome.json();
  EXPECT_GT(json["dropped"].get<int>(), 0);
  EXPECT_EQ(json["requests"].get<int>() + json["dropped"].get<int>(), 50'000);
  const Outcome patient = run(local_run("--rate 1000000 -n 30 --in-flight 2 -o json"));
  EXPECT_EQ(patient.json()["dropped"], 0);
  EXPECT_EQ(patient.json()["requests"], 30);
  EXPECT_GT(patient.json()["source_wait_ms"].get<double>(), 0);
  // A rule without a rate would do nothing.
  const Outcome useless = run(local_run("--drop oldest -o json"));
  EXPECT_EQ(useless.exit_code, 3);
  EXPECT_THAT(useless.err, HasSubstr("--rate"));
}

TEST_F(RunCli, AnInterruptedRunPrintsWhatItMeasured) {
  const pid_t process = start(endless(path("answers")));
  ASSERT_TRUE(eventually([&] { return std::filesystem::exists(path("answers") + "/output0.npy"); }));
  ::kill(process, SIGINT);
  const Outcome outcome = wait_for(process);
  EXPECT_EQ(outcome.exit_code, 130);
  const nlohmann::json json = outcome.json();
  ASSERT_TRUE(json.is_object()) << outcome.out;
  EXPECT_EQ(json["complete"], false);
  EXPECT_GT(json["requests"].get<int>(), 0);
  EXPECT_EQ(json["error"]["code"], "CANCELLED");
  EXPECT_THAT(outcome.err, HasSubstr("of 10000000 requests"));
}

TEST_F(RunCli, ARunWhoseNodeDiesPrintsWhatItMeasured) {
  for (const char* in_flight : {"1", "3"}) {
    const std::string save = path(std::string("answers") + in_flight);
    std::vector<std::string> words = endless(save);
    words.insert(words.end(), {"--in-flight", in_flight});
    const pid_t process = start(words);
    ASSERT_TRUE(eventually([&] { return std::filesystem::exists(save + "/output0.npy"); }));
    const std::vector<pid_t> nodes = children_of(process);
    ASSERT_EQ(nodes.size(), 3u);
    ::kill(nodes[2], SIGKILL);
    const Outcome outcome = wait_for(process);
    EXPECT_EQ(outcome.exit_code, 5) << outcome.err;
    const nlohmann::json json = outcome.json();
    ASSERT_TRUE(json.is_object()) << outcome.out;
    EXPECT_EQ(json["complete"], false);
    EXPECT_GT(json["requests"].get<int>(), 0);
    EXPECT_EQ(json["error"]["code"], "DISCONNECTED");
    EXPECT_THAT(outcome.err, HasSubstr("server"));
  }
}

TEST_F(RunCli, EveryAnswerIsKept) {
  std::filesystem::create_directory(path("pictures"));
  const TensorSpec spec{"input", DType::kFloat32, {1, 1, 32, 32}};
  for (const char* name : {"a.npy", "b.npy", "c.npy"}) {
    const std::vector<float> pixels(32 * 32, static_cast<float>(name[0] - 'a'));
    const auto npy = write_npy({&spec, std::as_bytes(std::span(pixels.data(), pixels.size()))});
    ASSERT_TRUE(npy);
    write(std::string("pictures/") + name, *npy);
  }
  for (const char* in_flight : {"1", "2"}) {
    const std::string save = path(std::string("kept") + in_flight);
    const Outcome outcome =
        run(local_run("--input " + path("pictures") + " -n 3 --warmup 0 --in-flight " + in_flight + " --save-output " + save));
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
    std::vector<std::string> answers;
    for (const char* name : {"a.npy", "b.npy", "c.npy"}) {
      answers.push_back(slurp(save + "/" + name + "/output0.npy"));
      EXPECT_FALSE(answers.back().empty()) << name;
    }
    EXPECT_NE(answers[0], answers[1]);
    EXPECT_NE(answers[1], answers[2]);
  }
}

TEST_F(RunCli, TheTableInOtherClothes) {
  const Outcome csv = run(local_run("-n 3 -o csv"));
  EXPECT_EQ(csv.exit_code, 0) << csv.err;
  EXPECT_EQ(csv.out.substr(0, csv.out.find('\n')),
            "what,measured_ms,predicted_ms,predicted_over_measured,measured_over_predicted");
  EXPECT_THAT(csv.out, HasSubstr("\"latency, median\","));
  const auto first_line = [&](const std::string& command) {
    const Outcome outcome = run(command);
    EXPECT_EQ(outcome.exit_code, 0) << command << ": " << outcome.err;
    return outcome.out.substr(0, outcome.out.find('\n'));
  };
  EXPECT_EQ(first_line("inspect " + path("lenet5.onnx") + " -o csv"),
            "block,ops,flops,parameter_bytes,cut_after_bytes,tensors,name");
  EXPECT_EQ(first_line("plan --table " + source_ + "/examples/tables/alexnet.json -o csv"),
            "mark,candidate,latency_ms,compute_ms,transfer_ms");
  EXPECT_EQ(first_line("profile " + path("lenet5.onnx") + " --time 200ms -o csv --out " + path("lenet5.profile.json")),
            "block,time_ms,spread_ms,share,parameter_bytes,cut_after_bytes,name");
  EXPECT_EQ(first_line("plan --profile " + path("lenet5.profile.json") + " --cluster " + path("cluster.yaml") + " -o csv"),
            "mark,candidate,latency_ms,compute_ms,transfer_ms,not_possible");
  EXPECT_THAT(first_line("sweep --table " + source_ + "/examples/tables/alexnet.json -o csv --points 5"),
              HasSubstr("from_bit_s,to_bit_s,latency_ms_from"));
  const Outcome markdown = run(local_run("-n 3 -o markdown"));
  EXPECT_THAT(markdown.out, HasSubstr("|---|---:|---:|---:|\n"));
}

// LeNet is too quick for a split to pay, so the planner that is named has another one find it.
TEST_F(RunCli, ASplitIsThatOfThePlannerThatIsNamed) {
  for (const std::string planner : {"aaiot", "route"}) {
    const Outcome outcome = run("local run " + path("cluster.yaml") + " " + path("lenet5.onnx") +
                                " --links none --quiet -n 1 --profile-time 0.2 -o json --split --planner " + planner);
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
    const nlohmann::json json = outcome.json();
    EXPECT_EQ(json["planner"], planner);
    std::size_t computing = 0;
    for (const auto& stage : json["stages"]) computing += stage["compute_ms"].get<double>() > 0 ? 1 : 0;
    EXPECT_GE(computing, 2U) << outcome.out;
  }
}

TEST_F(RunCli, AProfileThatIsWrongIsSaidAndAnotherPlanOffered) {
  ASSERT_EQ(run("profile " + path("lenet5.onnx") + " --time 200ms --out " + path("p.json")).exit_code, 0);
  nlohmann::json profile = nlohmann::json::parse(slurp(path("p.json")));
  // A profile of a host a thousand times slower on the camera: measured, it is a thousand times faster.
  for (nlohmann::json& block : profile["blocks"]) block["time_ms"] = block["time_ms"].get<double>() * 1000;
  write("slow.json", profile.dump());
  const Outcome outcome = run("local run " + path("cluster.yaml") + " " + path("lenet5.onnx") +
                              " --links none --quiet -n 10 -o json --cuts 3,6 --profile " + path("slow.json") +
                              " --corrected-plan " + path("corrected.plan.json"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  const nlohmann::json json = outcome.json();
  EXPECT_LT(json["measured_over_predicted"].get<double>(), 0.8);
  ASSERT_FALSE(json["hosts"].empty()) << outcome.out;
  EXPECT_LT(json["hosts"][0]["times_slower"].get<double>(), 0.5);
  EXPECT_FALSE(json["advice"].empty());
  ASSERT_TRUE(json["corrected_plan"].is_object()) << outcome.out;
  EXPECT_EQ(run("config validate " + path("corrected.plan.json")).exit_code, 0);
}

// Each of the two halves of the work takes 20 ms on any node, so one node takes 25 frames per second and two take 50.
TEST_F(RunCli, AStreamIsPlannedForItsRate) {
  ASSERT_EQ(run("profile " + path("lenet5.onnx") + " --time 200ms --out " + path("p.json")).exit_code, 0);
  nlohmann::json profile = nlohmann::json::parse(slurp(path("p.json")));
  const std::size_t count = profile["blocks"].size();
  for (nlohmann::json& block : profile["blocks"]) block["time_ms"] = 40.0 / static_cast<double>(count);
  write("p.json", profile.dump());
  const auto nodes_at = [&](const std::string& rate) {
    const Outcome outcome = run("local run " + path("cluster.yaml") + " " + path("lenet5.onnx") + " --links none -n 5 -o json " +
                                "--tiles off --profile " + path("p.json") + " " + rate);
    EXPECT_EQ(outcome.exit_code, 0) << outcome.err;
    const nlohmann::json json = outcome.json();
    std::size_t computing = 0;
    for (const nlohmann::json& stage : json["stages"]) computing += stage["compute_ms"] > 0 ? 1 : 0;
    const bool says_so = outcome.err.find("planned for 40 frames per second") != std::string::npos;
    EXPECT_EQ(says_so, computing > 1) << outcome.err;
    return std::pair(computing, json["in_flight"].get<int>());
  };
  EXPECT_EQ(nodes_at("--rate 10"), std::pair(std::size_t{1}, 1));
  const auto [nodes, in_flight] = nodes_at("--rate 40");
  EXPECT_GE(nodes, 2U);
  EXPECT_GE(in_flight, 2);
  EXPECT_EQ(nodes_at("--rate 40 --in-flight 1").second, 1);
  EXPECT_EQ(nodes_at("--rate 40 --planner aaiot").first, 1U);
}

TEST_F(RunCli, TheModelAndTheClusterStandInAnyOrder) {
  const std::string model = path("lenet5.onnx"), cluster = path("cluster.yaml");
  const std::string rest = " --links none --cuts 3,6 --quiet -n 1 --warmup 0 -o json";
  for (const std::string& words : {cluster + " " + model, model + " " + cluster, model + " --cluster " + cluster}) {
    const Outcome outcome = run("local run " + words + rest);
    EXPECT_EQ(outcome.exit_code, 0) << words << ": " << outcome.err;
    EXPECT_EQ(outcome.json()["requests"], 1) << words;
  }
  // No node is up there, and that is found out after the files were read.
  for (const std::string& words : {cluster + " " + model, model + " " + cluster, model + " --cluster " + cluster})
    EXPECT_EQ(run("run " + words + " --cuts 3,6 --quiet").exit_code, 5) << words;
  for (const std::string& words : {model + " --cluster ''", cluster + " " + model + " --cluster " + cluster, std::string()})
    for (const char* command : {"run ", "local run "})
      EXPECT_EQ(run(command + words + " --quiet").exit_code, 2) << command << words;
}

TEST_F(RunCli, UsageErrorsAreJsonToo) {
  for (const char* wrong :
       {"run --nope -o json", "-o json run", "no-such-command --output=json", "zoo -o json --width",
        "run a.onnx --cluster c.yaml -n 0 -ojson", "run - --cluster - -o json", "run a.onnx --cluster c.yaml -o json --cuts ''",
        "run a.onnx --cluster c.yaml -o json --tolerance nan", "node --slowdown nan -o json"}) {
    const Outcome outcome = run(wrong);
    EXPECT_EQ(outcome.exit_code, 2) << wrong;
    const nlohmann::json json = outcome.json();
    ASSERT_TRUE(json.is_object()) << wrong << ": " << outcome.out;
    EXPECT_EQ(json["ok"], false);
    EXPECT_EQ(json["error"]["code"], "USAGE") << wrong;
    EXPECT_FALSE(json["error"]["message"].get<std::string>().empty());
    EXPECT_FALSE(outcome.err.empty());
  }
  const Outcome missing = run("run nothing.onnx --cluster " + path("cluster.yaml") + " -o json");
  EXPECT_EQ(missing.exit_code, 3);
  EXPECT_EQ(missing.json()["error"]["code"], "NOT_FOUND");
}

TEST_F(RunCli, NoTimeoutIsTooLong) {
  const Outcome outcome = run(local_run("-n 2 --timeout 1e10s -o json"));
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
  EXPECT_EQ(outcome.json()["requests"], 2);
}

TEST_F(RunCli, FilesOfOursComeFromStandardInput) {
  EXPECT_EQ(run("config validate -", "cat '" + path("cluster.yaml") + "' | ").exit_code, 0);
  const Outcome wrong = run("config validate -", "printf 'nodes: [' | ");
  EXPECT_EQ(wrong.exit_code, 3);
  EXPECT_THAT(wrong.err, HasSubstr("standard input"));
  const Outcome inspected = run("inspect - -o json", "cat '" + path("lenet5.onnx") + "' | ");
  EXPECT_EQ(inspected.exit_code, 0) << inspected.err;
  EXPECT_EQ(inspected.json()["blocks"], run("inspect " + path("lenet5.onnx") + " -o json").json()["blocks"]);
  const Outcome table = run("plan --table - -o json", "cat '" + source_ + "/examples/tables/alexnet.json' | ");
  EXPECT_EQ(table.exit_code, 0) << table.err;
  const Outcome local = run("local run - " + path("lenet5.onnx") + " --links none --cuts 3,6 -n 2 --quiet -o json",
                            "cat '" + path("cluster.yaml") + "' | ");
  EXPECT_EQ(local.exit_code, 0) << local.err;
}

// System: three nodes behind emulated links of 100 Mbit/s, which then end. Expectation: each says what it does, no link is faster
// than it may be, and those that are gone are an exit code.
TEST_F(RunCli, StatusKnowsNodesAndMeasuresLinks) {
  const pid_t nodes = start({"local", "up", path("cluster.yaml"), "--links", "transport", "--out", path("up.yaml"), "--quiet"});
  const bool up = eventually([&] { return std::filesystem::exists(path("up.yaml")) && !slurp(path("stdout")).empty(); });
  const Outcome outcome = run("status " + path("up.yaml") + " --links -o json");
  ::kill(nodes, SIGTERM);
  (void)wait_for(nodes);
  ASSERT_TRUE(up);
  ASSERT_EQ(outcome.exit_code, 0) << outcome.err << outcome.out;
  const nlohmann::json json = outcome.json();
  ASSERT_EQ(json["nodes"].size(), 3u);
  for (const auto& node : json["nodes"]) EXPECT_EQ(node["up"], true) << node;
  ASSERT_EQ(json["links"].size(), 2u);
  for (const auto& link : json["links"]) {
    EXPECT_GE(link["rtt_ms"].get<double>(), 0) << link;
    for (const char* way : {"bandwidth_bit_s", "bandwidth_back_bit_s"}) {
      ASSERT_TRUE(link[way].is_number()) << link;
      EXPECT_GT(link[way].get<double>(), 0) << link;
      EXPECT_LT(link[way].get<double>(), 3e8) << link;
    }
  }
  const Outcome gone = run("status " + path("up.yaml") + " -o json");
  EXPECT_EQ(gone.exit_code, 5) << gone.out;
  EXPECT_EQ(gone.json()["nodes"][0]["up"], false);
}

TEST_F(RunCli, TheManualPageHasEveryCommand) {
  const Outcome page = run("manual");
  ASSERT_EQ(page.exit_code, 0) << page.err;
  EXPECT_THAT(page.out, StartsWith(".TH TIDELINE 1 "));
  for (const char* part :
       {".SS \"tideline local run\"", "\\fB\\-\\-in\\-flight\\fR", "tideline config validate", ".SH EXIT STATUS"})
    EXPECT_THAT(page.out, HasSubstr(part));
  // A line of text that begins with a dot would be taken for a request, and be lost.
  std::istringstream lines(page.out);
  for (std::string line; std::getline(lines, line);)
    if (line.starts_with(".")) {
      EXPECT_TRUE(std::regex_match(line, std::regex("[.](TH|SH|SS|TP|PP|nf|fi)( .*)?"))) << line;
    }
}

TEST_F(RunCli, BashCompletesWhatTheCommandLineHas) {
  const Outcome script = run("completion bash");
  ASSERT_EQ(script.exit_code, 0);
  write("completion.sh", script.out);
  const auto completed = [&](const std::string& words, int at) {
    const std::string command = "bash -c 'source " + path("completion.sh") + "; COMP_WORDS=(" + words +
                                "); COMP_CWORD=" + std::to_string(at) + "; _tideline; echo \"${COMPREPLY[@]}\"' >" +
                                path("replies");
    EXPECT_EQ(std::system(command.c_str()), 0);
    const std::string text = slurp(path("replies"));
    return text.substr(0, text.find_last_not_of('\n') + 1);
  };
  EXPECT_EQ(completed("tideline ins", 1), "inspect");
  EXPECT_EQ(completed("tideline local \"\"", 2), "up run fleet train");
  EXPECT_EQ(completed("tideline local run --dro", 3), "--drop");
  EXPECT_EQ(completed("tideline local run --drop \"\"", 4), "none oldest newest");
  EXPECT_EQ(completed("tideline run --codec fp", 3), "fp16 fp16+lz4 fp16+zstd");
  EXPECT_EQ(completed("tideline codec int8c", 2), "int8c int8c+lz4 int8c+zstd");
  EXPECT_EQ(completed("tideline -q run -o j", 4), "json");
  EXPECT_EQ(completed("tideline completion z", 2), "zsh");
  EXPECT_THAT(completed("tideline run " + path("lenet"), 2), HasSubstr("lenet5.onnx"));
  EXPECT_THAT(completed("tideline run --cluster " + path("clus"), 3), HasSubstr("cluster.yaml"));
  EXPECT_EQ(completed("tideline inspect --in", 2), "--input");
  EXPECT_THAT(completed("tideline run -", 2), Not(HasSubstr("--extract")));
  for (const char* shell : {"zsh", "fish"}) EXPECT_THAT(run(std::string("completion ") + shell).out, HasSubstr("in-flight"));
}

}  // namespace
}  // namespace tideline::e2e
