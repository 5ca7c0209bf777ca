// Goal: a caller reaches only the sinks that the node's operator has named, and their counters survive a restart.
// Method: real file sinks in a temporary folder. tests/e2e/node_sinks_test.py has whole sites.
#include "node/streams/node_sinks.h"

#include <algorithm>
#include <fstream>

#include <gmock/gmock.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline::streams {
namespace {

class NodeSinksTest : public testing::Test {
 protected:
  Result<std::unique_ptr<NodeSinks>> open(const std::string& yaml) const {
    std::ofstream(path("sinks.yaml")) << yaml;
    TIDELINE_TRY(NamedSinks sinks, load_sinks(path("sinks.yaml")));
    return NodeSinks::open({.node = "gw", .sinks = std::move(sinks), .folder = folder_.path(), .store = path("gw.events")});
  }
  std::string path(const std::string& name) const { return folder_.path() + "/" + name; }
  template <class T>
  static std::string error_of(const Result<T>& result) {
    return result ? "no error" : result.error().message;
  }
  // Of a model with one output of one number.
  Result<std::shared_ptr<const EventSource>> publisher(NodeSinks& sinks, const std::string& task,
                                                       const wire::StreamSink& sink = {.name = "log"}) const {
    wire::StartStream request;
    request.task = task;
    request.sinks.push_back(sink);
    request.format_bytes = static_cast<std::uint32_t>(signature_.size());
    return sinks.subscribe(request, "constant inputs" + signature_);
  }
  static KeptAnswer result(DType dtype) {
    KeptAnswer kept{.answer = {}, .payload = std::string(4, '\0'), .run = 0xab};
    kept.answer.number = 0x2f;
    kept.answer.tensors.push_back(wire::wire_tensor(0, dtype, std::vector<std::int64_t>{1}).value());
    return kept;
  }

  TempFolder folder_ = TempFolder::make("node-sinks").value();
  std::string signature_ = write_signature({.endings = {{ModelSignature::Output{"y", DType::kFloat32}}}});
};

TEST_F(NodeSinksTest, InvalidFilesAreRefusedWithTheReason) {
  using testing::HasSubstr;
  EXPECT_THAT(error_of(open("{}")), HasSubstr("expected sinks"));
  EXPECT_THAT(error_of(open("a/b: {file: x}")), HasSubstr("a sink name must be"));
  EXPECT_THAT(error_of(open("log: {file: '-'}")), HasSubstr("standard output"));
  EXPECT_THAT(error_of(open("log: {node_sink: other}")), HasSubstr("only in a fleet file"));
  std::string many;
  for (int n = 0; n <= 32; ++n) many += "s" + std::to_string(n) + ": {file: x}\n";
  EXPECT_THAT(error_of(open(many)), HasSubstr("at most 32 sinks"));
}

TEST_F(NodeSinksTest, ATaskNameCannotChooseTheHostOrLeaveThePath) {
  using testing::HasSubstr;
  EXPECT_THAT(error_of(open("hook: {post: 'http://127.0.0.{task}:9/'}")), HasSubstr("{task} in its host"));
  EXPECT_EQ(error_of(open("hook: {post: 'http://127.0.0.1:9/{task}'}")), "no error");
  const auto sinks = open("log: {file: log.jsonl}").value();
  EXPECT_THAT(error_of(publisher(*sinks, "..")), HasSubstr("the name of a task"));
}

TEST_F(NodeSinksTest, UnknownNamesSecondFiltersAndDamagedSignaturesAreRefused) {
  using testing::HasSubstr;
  const auto sinks = open("log: {file: log.jsonl}\npeople: {file: people.jsonl, classes: [person]}").value();
  EXPECT_THAT(error_of(publisher(*sinks, "door", {.name = "peple"})), HasSubstr("has no sink 'peple'"));
  EXPECT_THAT(error_of(publisher(*sinks, "door", {.name = "people", .changes = true})), HasSubstr("its own filter"));
  EXPECT_EQ(error_of(publisher(*sinks, "door", {.name = "people"})), "no error");
  EXPECT_EQ(error_of(publisher(*sinks, "door", {.name = "log", .changes = true})), "no error");
  const auto none = NodeSinks::open({.node = "gw", .sinks = {}, .folder = "", .store = path("other.events")}).value();
  EXPECT_THAT(error_of(publisher(*none, "door", {.name = "log"})), HasSubstr("tideline node --sinks"));
  signature_ = "{}";
  EXPECT_THAT(error_of(publisher(*sinks, "door")), HasSubstr("signature is damaged"));
}

TEST_F(NodeSinksTest, AClassNameIsRefusedForAModelThatHasOnlyNumbers) {
  const auto sinks = open("first: {file: first.jsonl, classes: [0]}\npeople: {file: people.jsonl, classes: [person]}").value();
  ModelSignature signature{.endings = {{ModelSignature::Output{"y", DType::kFloat32}}}};
  signature.steps.emplace_back().kind = OutputKind::kArgmax;
  signature_ = write_signature(signature);
  EXPECT_THAT(error_of(publisher(*sinks, "door", {.name = "people"})), testing::HasSubstr("has no class names"));
  EXPECT_EQ(error_of(publisher(*sinks, "door", {.name = "first"})), "no error");
  signature.labels = {"person"};
  signature_ = write_signature(signature);
  EXPECT_EQ(error_of(publisher(*sinks, "door", {.name = "people"})), "no error");
}

TEST_F(NodeSinksTest, DeliveriesAndLossesAreCountedAcrossRestarts) {
  using testing::HasSubstr;
  for (std::uint64_t start = 1; start <= 2; ++start) {
    const auto sinks = open("log: {file: log.jsonl}").value();
    const auto door = publisher(*sinks, "door").value();
    sinks->publish(*door, result(DType::kFloat32), {});
    sinks->publish(*door, result(DType::kInt32), {});
    sinks->close();
    const auto statuses = sinks->statuses();
    ASSERT_EQ(statuses.size(), 1U);
    EXPECT_EQ(statuses[0].name, "log");
    EXPECT_EQ(statuses[0].delivered + statuses[0].queued, start);
    EXPECT_EQ(statuses[0].lost, start);
    EXPECT_THAT(statuses[0].last_error, HasSubstr("which its model does not compute"));
  }
  EXPECT_THAT(read_file(path("log.jsonl"), 1 << 20).value(), HasSubstr(R"({"id":"ab-2f","task":"door","source":"gw")"));
}

TEST_F(NodeSinksTest, ReportedCountersSurviveACrashAndAStartWithoutTheSink) {
  {
    // Without close(), as after a crash.
    const auto sinks = open("log: {file: log.jsonl}").value();
    sinks->publish(*publisher(*sinks, "door").value(), result(DType::kInt32), {});
    ASSERT_EQ(sinks->statuses().at(0).lost, 1U);
  }
  {
    const auto sinks = open("other: {file: other.jsonl}").value();
    EXPECT_EQ(sinks->statuses().at(0).lost, 0U);
    sinks->close();
  }
  EXPECT_EQ(open("log: {file: log.jsonl}").value()->statuses().at(0).lost, 1U);
}

}  // namespace
}  // namespace tideline::streams
