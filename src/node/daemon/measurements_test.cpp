// Goal: a node measures what it is asked to, beside its other work, reads nothing but the files that came, and says why not.
// Method: three nodes over the loopback transport whose program for measuring is a shell script; the caller reaches the last one
// through the others.
#include <csignal>
#include <fstream>

#include <sys/stat.h>

#include <gmock/gmock.h>

#include "core/base/error_reason.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;
using Kind = wire::MeasureModel::Kind;

class MeasurementsTest : public NodesTest {
 protected:
  void change(NodeOptions& options) override {
    if (options.name == "camera") return;
    options.profile_program = folder_ + "/" + options.name + ".sh";
    std::ofstream(options.profile_program) << "#!/bin/sh\nhere=$(dirname \"$0\")\n"
                                           << (options.name == "server" ? kMeasures : kFails);
    ::chmod(options.profile_program.c_str(), 0700);
  }
  static Patience later() { return uncancellable(deadline_in(20s)); }
  std::string said(const std::string& name) const {
    std::ifstream file(folder_ + "/" + name);
    return {std::istreambuf_iterator<char>(file), {}};
  }
  // The files are on the node then.
  wire::MeasureModel question(ClusterClient& client, std::size_t node) {
    wire::MeasureModel question{.files = {{Kind::kModel, "net.onnx", sha256("model")},
                                          {Kind::kData, "sub/w.bin", sha256("weights")},
                                          {Kind::kConfig, "", sha256("config")},
                                          {Kind::kPicture, "", sha256("picture")},
                                          {Kind::kValue, "size", sha256("value")}},
                                .shapes = {"x=1,3"},
                                .codecs = {"fp16", "lz4"},
                                .time_ms = 100};
    for (const char* bytes : {"model", "weights", "config", "picture", "value"})
      EXPECT_TRUE(client.push(node, sha256(bytes), std::string_view(bytes), CancelToken(), {}));
    return question;
  }
  static std::string text(const Peer::Measured& part) {
    return {reinterpret_cast<const char*>(part.bytes.data()), part.bytes.size()};
  }

  // Says what it was called with and what it found, is half done until there is a file `go`, and writes a profile then.
  static constexpr const char* kMeasures =
      "echo $$ > \"$here/pid\"\necho \"$@\" | sed \"s#$here/server/measuring-[A-Za-z0-9]*#DIR#g\" > \"$here/words\"\n"
      "cat \"$2\" \"$(dirname \"$2\")/sub/w.bin\" > \"$here/read\"\n"
      "echo '50 % blocks'\nwhile [ ! -e \"$here/go\" ]; do sleep 0.02; done\n"
      "for word in \"$@\"; do case \"$word\" in --out=*) echo -n 'the profile' > \"${word#--out=}\";; esac; done\n";
  static constexpr const char* kFails =
      R"(printf '{"error": {"code": "INVALID_ARGUMENT", "message": "%s: it is no model", "reason": "model_unusable"}}\n' "$2"
exit 3)";
};

TEST_F(MeasurementsTest, AModelIsMeasuredBehindOthersAndTwoWaitForOneMeasurement) {
  ClusterClient client(*transport_, cluster_);
  const wire::MeasureModel asked = question(client, 2);
  const auto begun = client.measure(2, asked, later());
  ASSERT_TRUE(begun) << begun.error().message;
  EXPECT_NE(begun->piece.number, 0u);
  EXPECT_EQ(begun->piece.threads, 1u);
  EXPECT_EQ(begun->piece.engine, engine_->version());
  const wire::GetProfile more{.number = begun->piece.number};
  EXPECT_TRUE(soon([&] { return client.profile(2, more, later())->piece.done_ppm == 500'000; }));
  EXPECT_EQ(client.profile(2, more, later())->piece.what, "blocks");
  ClusterClient other(*transport_, cluster_);
  EXPECT_EQ(other.measure(2, asked, later())->piece.number, begun->piece.number);
  // Meanwhile it answers requests.
  ASSERT_TRUE(deploy(client, plan()));
  EXPECT_TRUE(client.run(views(), {}));

  std::ofstream(folder_ + "/go").put('!');
  EXPECT_TRUE(soon([&] { return client.profile(2, more, later())->piece.bytes > 0; }));
  EXPECT_EQ(text(*client.profile(2, more, later())), "the profile");
  EXPECT_EQ(text(*other.profile(2, {.number = more.number, .offset = 4}, later())), "profile");
  EXPECT_EQ(said("words"),
            "profile DIR/model/net.onnx --config=DIR/config/model.yaml --input=DIR/pictures/0003 --input=size=DIR/values/4.npy "
            "--shape=x=1,3 --codecs=fp16,lz4 --cut-width=1 --threads=1 --device=cpu --time=100ms "
            "--out=DIR/profile.json --background --output=json\n");
  EXPECT_EQ(said("read"), "modelweights");
  // Who asks again wants it measured again.
  EXPECT_NE(client.measure(2, asked, later())->piece.number, begun->piece.number);
}

TEST_F(MeasurementsTest, AShortMeasurementGoesFirstAndAnUnfetchedProfileIsKept) {
  ClusterClient client(*transport_, cluster_);
  const wire::MeasureModel full = question(client, 2);
  wire::MeasureModel brief = full;
  brief.time_ms = 1;
  const auto runs = [&](const char* time) { return soon([&] { return said("words").find(time) != std::string::npos; }); };
  const std::uint64_t number = client.measure(2, full, later())->piece.number;
  EXPECT_TRUE(runs("--time=100ms"));
  ASSERT_TRUE(client.measure(2, brief, later()));
  EXPECT_TRUE(runs("--time=1ms"));
  std::ofstream(folder_ + "/go").put('!');
  // Asking with the same request, and not by number, finds the finished profile.
  EXPECT_TRUE(soon([&] {
    const auto again = client.measure(2, full, later());
    EXPECT_EQ(again->piece.number, number);
    return again->piece.bytes > 0;
  }));
  EXPECT_NE(client.measure(2, full, later())->piece.number, number);
}

TEST_F(MeasurementsTest, WhyNotIsSaidWithoutTheNodesPaths) {
  ClusterClient client(*transport_, cluster_);
  const auto begun = client.measure(1, question(client, 1), later());
  ASSERT_TRUE(begun) << begun.error().message;
  Error error;
  EXPECT_TRUE(soon([&] {
    const auto part = client.profile(1, {.number = begun->piece.number}, later());
    if (!part) error = part.error();
    return !part;
  }));
  EXPECT_EQ(error.code, ErrorCode::kInvalidArgument);
  EXPECT_THAT(error.message, HasSubstr("'net.onnx' cannot be measured: net.onnx: it is no model"));
  EXPECT_EQ(error.reason, ErrorReason::kModelUnusable);
  EXPECT_EQ(cause_of(error), "net.onnx: it is no model");
  EXPECT_THAT(error.message, Not(HasSubstr(folder_)));
  EXPECT_EQ(client.profile(1, {.number = 77}, later()).error().code, ErrorCode::kNotFound);
}

TEST_F(MeasurementsTest, WhatANodeDoesNotHaveOrMayNotReadIsRefused) {
  ClusterClient client(*transport_, cluster_);
  const auto code = [&](std::size_t node, const wire::MeasureModel& asked) {
    const auto begun = client.measure(node, asked, later());
    return begun ? ErrorCode{} : begun.error().code;
  };
  EXPECT_EQ(code(0, {}), ErrorCode::kUnsupported);
  EXPECT_TRUE(client.measure(2, {}, later()));
  EXPECT_EQ(code(2, {.files = {{Kind::kModel, "net.onnx", sha256("nobody sent it")}}}), ErrorCode::kNotFound);
  ASSERT_TRUE(client.push(2, sha256("model"), std::string_view("model"), CancelToken(), {}));
  for (const char* name : {"..", "../net.onnx", "/etc/passwd", "a/b", "a//b", "."}) {
    SCOPED_TRACE(name);
    EXPECT_EQ(code(2, {.files = {{Kind::kModel, name, sha256("model")}}}), ErrorCode::kInvalidArgument);
  }
  const wire::MeasureModel::File model{Kind::kModel, "m", sha256("model")};
  EXPECT_EQ(code(2, {.files = {model, {Kind::kData, "a/../../b", sha256("model")}}}), ErrorCode::kInvalidArgument);
  EXPECT_EQ(code(2, {.files = {model, {Kind::kData, "m", sha256("model")}}}), ErrorCode::kInvalidArgument);
  EXPECT_EQ(said("words"), "");
}

TEST_F(MeasurementsTest, MeasuringEndsWithTheNode) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(client.measure(2, question(client, 2), later()));
  EXPECT_TRUE(soon([&] { return !said("read").empty(); }));
  const pid_t process = std::stoi(said("pid"));
  nodes_[2]->stop();
  EXPECT_NE(::kill(process, 0), 0);
}

}  // namespace
}  // namespace tideline
