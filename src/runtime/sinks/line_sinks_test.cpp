// Goal: files and commands get every line once and in order, whatever happens to them meanwhile. Method: real files and shells.
#include <fstream>

#include "runtime/sinks/delivery_fixture.h"
#include "runtime/sinks/event_fixture.h"

namespace tideline::answers {
namespace {

using testing::Contains;
using testing::HasSubstr;
using testing::IsEmpty;

class LineSinksTest : public DeliveryFixture {
 protected:
  AnswerSink file(const std::string& name) const { return {.kind = AnswerSink::Kind::kFile, .target = path(name)}; }
  static AnswerSink command(const std::string& text) { return {.kind = AnswerSink::Kind::kCommand, .target = text}; }
  OutletOptions site() const { return {.is_site = true, .folder = folder_.path()}; }
};

TEST_F(LineSinksTest, GetEveryLineInOrderBeforeTheOutletCloses) {
  auto outlet = open({file("seen.jsonl"), command("cat >piped")}, {.folder = folder_.path()});
  for (const std::size_t sink : {0U, 1U}) publish(*outlet, 0, 200, sink);
  const std::string large(300'000, 'x');
  outlet->publish(1, {.line = large});
  outlet.reset();
  EXPECT_EQ(slurp("seen.jsonl"), numbered_lines(0, 200));
  EXPECT_EQ(slurp("piped"), numbered_lines(0, 200) + large + "\n");
  EXPECT_THAT(files_named("store"), IsEmpty());
}

TEST_F(LineSinksTest, AMissingFolderIsNamedAtOnce) {
  const auto outlet = Outlet::open({file("none/seen.jsonl")}, path("store"));
  ASSERT_FALSE(outlet);
  EXPECT_THAT(outlet.error().message, HasSubstr("none/seen.jsonl"));
}

TEST_F(LineSinksTest, ARotatedOrDeletedFileIsOpenedAgain) {
  std::filesystem::create_directory(path("logs"));
  const auto outlet = open({file("logs/seen")});
  const std::vector<std::function<void()>> rotations{[] {}, [&] { std::filesystem::rename(path("logs/seen"), path("old")); },
                                                     [&] { std::filesystem::resize_file(path("logs/seen"), 0); },
                                                     [&] { std::filesystem::remove(path("logs/seen")); },
                                                     [&] { std::filesystem::remove_all(path("logs")); }};
  int count = 0;
  for (const auto& rotate : rotations) {
    rotate();
    publish(*outlet, count, count + 2);
    count += 2;
    ASSERT_TRUE(delivers(*outlet, static_cast<std::uint64_t>(count)));
    EXPECT_EQ(slurp("logs/seen"), numbered_lines(count - 2, count));
  }
}

TEST_F(LineSinksTest, OnlyARetentionDeletesLines) {
  const auto outlet = open({file("all"), {.target = path("recent"), .bytes_max = 40}});
  for (int i = 0; i < 30; ++i)
    for (const std::size_t sink : {0U, 1U}) {
      publish(*outlet, 100 + i, 101 + i, sink);
      ASSERT_TRUE(delivers(*outlet, static_cast<std::uint64_t>(i + 1), sink));
    }
  EXPECT_EQ(slurp("all"), numbered_lines(100, 130));
  EXPECT_EQ(slurp("recent.1") + slurp("recent"), numbered_lines(120, 130));
}

TEST_F(LineSinksTest, AFullDiskTearsNoLineAndLosesNone) {
  std::ofstream(path("seen")) << "torn";
  const auto outlet = open({file("seen")});
  {
    const FullDisk full(27);  // inside the line "10"
    publish(*outlet, 0, 30);
    ASSERT_TRUE(reports(*outlet, "cannot write"));
  }
  ASSERT_TRUE(delivers(*outlet, 30));
  EXPECT_EQ(slurp("seen"), "torn\n" + numbered_lines(0, 30));
}

TEST_F(LineSinksTest, ACommandThatHandlesOneLineGetsThemAll) {
  const auto outlet = open({command("head -n 1 >>got")}, site());
  publish(*outlet, 0, 10);
  EXPECT_TRUE(eventually([&] { return slurp("got") == numbered_lines(0, 10); })) << slurp("got");
}

TEST_F(LineSinksTest, AMissingCommandGetsItsEventsOnceItIsThere) {
  const auto outlet = open({command("./notify --token hidden 2>/dev/null")}, site());
  publish(*outlet, 0, 3);
  ASSERT_TRUE(reports(*outlet, "exit code 127"));
  EXPECT_EQ(status(*outlet).name, "./notify");
  std::ofstream(path("draft")) << "#!/bin/sh\ncat >>got\n";
  std::filesystem::permissions(path("draft"), std::filesystem::perms::owner_all);
  std::filesystem::rename(path("draft"), path("notify"));
  EXPECT_TRUE(eventually([&] { return slurp("got") == numbered_lines(0, 3); }));
}

TEST_F(LineSinksTest, AStuckCommandHoldsUpNeitherOtherSinksNorTheWatermarkNorShutdown) {
  auto outlet = open({command("sleep 600"), file("seen")}, site());
  for (const std::size_t sink : {0U, 1U}) publish(*outlet, 0, 50, sink);
  ASSERT_TRUE(delivers(*outlet, 50, 1));
  EXPECT_TRUE(eventually([&] { return outlet->secured() == outlet->published(); }));
  EXPECT_EQ(status(*outlet).queued, 50U);
  outlet->close();
  EXPECT_THAT(outlet->take_news(), Contains(HasSubstr("was terminated")));
  EXPECT_EQ(status(*outlet).lost, 0U);
  EXPECT_EQ(files_named("store").size(), 1U);
}

TEST_F(LineSinksTest, APersonWhoLeavesDuringARestartIsReportedAsGone) {
  AnswerSink alerts = file("alerts");
  alerts.filter.changes = true;
  const Event person = with_result({.task = "door", .source = "cam1"}, one_frame({box_named("person", 0.9)}));
  const Event nobody = with_result({.task = "door", .source = "cam1"}, one_frame({}));
  for (const Event& event : {person, nobody, nobody}) {
    const auto outlet = open({alerts}, site());
    outlet->publish(0, event);
    ASSERT_TRUE(eventually([&] { return status(*outlet).queued == 0; }));
  }
  EXPECT_EQ(slurp("alerts"), person.line + "\n" + nobody.line + "\n");
  for (const std::string& damaged :
       {std::string(R"({"version": 1, "reported": {"a": [1, "x"], "b": 7}})"), std::string(100'000, '[')}) {
    std::ofstream(path("store.changes")) << damaged;
    EXPECT_TRUE(Outlet::open({alerts}, path("store"), site()));
  }
}

}  // namespace
}  // namespace tideline::answers
