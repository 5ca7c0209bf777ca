// Goal: an edit of the sinks loses no queued event without counting it, and a successor sends the leaves that are owed.
// Method: file sinks, held back by `may_send`.
#include "runtime/sinks/backlog.h"

#include <optional>

#include "runtime/sinks/delivery_fixture.h"
#include "runtime/sinks/owed_leaves.h"

namespace tideline::answers {
namespace {

class SinkEdit : public DeliveryFixture {
 protected:
  AnswerSink file(const std::string& name) const { return *parse_answer_sink(path(name)); }
  // Events 0 to 2 of "door", and 3 and 4 of "yard", wait for the file "old".
  Backlog waiting(bool is_disk_full) const {
    const Routing routing{{file("old")}, {{.sink = 0, .task = "door"}, {.sink = 0, .task = "yard"}}};
    const auto outlet = open(routing.sinks, {.is_site = true, .routes = routing.routes, .may_send = [] { return false; }});
    std::optional<FullDisk> full;
    if (is_disk_full) full.emplace();
    publish(*outlet, 0, 3);
    publish(*outlet, 3, 5, 0, "yard");
    Backlog backlog = outlet->hand_over({});
    EXPECT_EQ(backlog.queues.at(0).unspooled.size(), is_disk_full ? 5U : 0U);
    return backlog;
  }
};

TEST_F(SinkEdit, QueuesStayOrFollowTheirTask) {
  for (const bool is_disk_full : {false, true}) {
    Backlog backlog = waiting(is_disk_full);
    const OutletOptions options{.is_site = true, .routes = {{.sink = 1, .task = "door"}, {.sink = 0, .task = "yard"}}};
    const auto outlet = Outlet::open({file("old"), file("new")}, path("store"), options, &backlog).value();
    ASSERT_TRUE(delivers(*outlet, 2, 0) && delivers(*outlet, 3, 1));
    outlet->close();
    EXPECT_EQ(slurp("new"), numbered_lines(0, 3));
    EXPECT_EQ(slurp("old"), numbered_lines(3, 5));
    for (const char* name : {"old", "new"}) std::filesystem::remove(path(name));
  }
}

TEST_F(SinkEdit, EachNewSinkGetsTheQueueWithoutTheClosingLeaves) {
  Backlog backlog = waiting(true);
  backlog.queues[0].unspooled[2].line = R"({"id":"v-leave"})";
  backlog.closing_leaves = {"v-leave"};
  const OutletOptions options{.is_site = true, .routes = {{.sink = 0, .task = "door"}, {.sink = 1, .task = "door"}}};
  const auto outlet = Outlet::open({file("one"), file("two")}, path("store"), options, &backlog).value();
  ASSERT_TRUE(delivers(*outlet, 2, 0) && delivers(*outlet, 2, 1));
  outlet->close();
  for (const char* name : {"one", "two"}) EXPECT_EQ(slurp(name), numbered_lines(0, 2));
}

TEST_F(SinkEdit, AnInheritedLeaveGoesToTheSinkThatHasReplacedItsOwn) {
  const Event enter{.line = R"({"id":"v-enter","task":"door","source":"gw","visit":{"type":"enter","start":"then"}})"};
  OwedLeaves earlier("", [] {});
  (void)earlier.before_send("gone", std::vector{&enter});
  AnswerSink visits = file("new");
  visits.filter.visits = true;
  const auto outlet = open({visits}, {.is_site = true,
                                      .routes = {{.sink = 0, .task = "door"}},
                                      .owed_leaves = std::make_shared<OwedLeaves>(earlier.text(), [] {})});
  ASSERT_TRUE(delivers(*outlet, 2, 0));
  EXPECT_THAT(slurp("new"), testing::HasSubstr("v-leave"));
}

TEST_F(SinkEdit, EventsThatNoSinkTakesAreCounted) {
  AnswerSink narrower = file("new");
  narrower.filter.classes = {"car"};
  const OutletOptions options{
      .is_site = true, .routes = {{.sink = 0, .task = "door"}}, .owed_leaves = std::make_shared<OwedLeaves>("", [] {})};
  for (const bool is_disk_full : {false, true}) {
    Backlog backlog = waiting(is_disk_full);
    const auto outlet = Outlet::open({narrower}, path("store"), options, &backlog).value();
    outlet->close();
    EXPECT_EQ(outlet->sink_statuses().back().lost, 5U);
    EXPECT_EQ(slurp("new"), "");
  }
}

TEST(OwedLeavesRecord, IsStoredBeforeAnEnterAndReadByTheSuccessor) {
  const Event frame{.line = R"({"id":"a-1"})"};
  const Event enter{.line = R"({"id":"v-enter","task":"door","source":"gw","visit":{"type":"enter","start":"then"}})"};
  const std::vector<const Event*> batch{&frame, &enter};
  std::string stored;
  OwedLeaves owed("", [&] { stored = owed.text(); });
  EXPECT_EQ(owed.before_send("hook", batch).size(), 1U);
  EXPECT_EQ(owed.before_send("hook", EventBatch(batch).last(1)).size(), 1U);
  EXPECT_EQ(OwedLeaves(stored, [] {}).take_inherited("hook").at(0).line, enter.line);
  for (std::size_t size = 0; size + 1 < stored.size(); ++size) EXPECT_EQ(OwedLeaves(stored.substr(0, size), [] {}).text(), "");

  owed.after_send("hook", enter);
  OwedLeaves next(owed.text(), [] {});
  EXPECT_TRUE(next.take_inherited("other").empty());
  const std::vector<Event> leaves = next.take_inherited("hook");
  ASSERT_EQ(leaves.size(), 1U);
  EXPECT_THAT(leaves[0].line,
              testing::HasSubstr(R"("type":"leave","start":"then","end":"then","duration_ms":0,"reason":"crash")"));
  next.after_send("hook", leaves[0]);
  EXPECT_EQ(next.text(), "");
}

}  // namespace
}  // namespace tideline::answers
