// Goal: people are told of what they asked for, once. Method: events as the fleet writes them, with times of the test's own.
#include "runtime/sinks/event_filter.h"

#include <cmath>

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "runtime/sinks/event_fixture.h"

namespace tideline::answers {
namespace {

using testing::ElementsAre;

// Things as "person:0.9": boxes, or the classes of a classifier.
Event event_of(const std::vector<std::pair<std::string, double>>& things, std::int64_t taken_ms = 0, const char* key = "boxes") {
  std::vector<Detection> boxes;
  Classes classes;
  classes.rows.resize(1);
  for (const auto& [label, score] : things) classes.rows[0].push_back(boxes.emplace_back(box_named(label, score, 7)).prediction);
  return with_result({.task = "door", .source = "cam1", .taken_ms = taken_ms},
                     std::string_view(key) == "boxes" ? one_frame(boxes) : ModelResult(classes));
}

std::vector<std::string> labels_in(const std::optional<Event>& event, const char* key = "boxes") {
  if (!event) return {"not told"};
  std::vector<std::string> labels;
  const auto json = nlohmann::json::parse(event->line);
  for (const auto& thing : json["answer"][key]) labels.push_back(thing["label"]);
  return labels;
}

TEST(EventFilter, KeepsTheClassesAndScoresThatAreWanted) {
  EventFilter filter({.classes = {"person", "car"}, .score = 0.5});
  EXPECT_THAT(labels_in(filter.pass(event_of({{"person", 0.9}, {"dog", 0.9}, {"car", 0.4}, {"car", 0.5}}))),
              ElementsAre("person", "car"));
  EXPECT_FALSE(filter.pass(event_of({{"dog", 0.9}, {"person", 0.4}})));
  EXPECT_FALSE(filter.pass(event_of({})));
  EventFilter by_number({.classes = {"7"}});
  EXPECT_TRUE(by_number.pass(event_of({{"person", 0.9}})));
}

// What a classifier names behind its best class is what the picture probably does not show.
TEST(EventFilter, AClassifierHasSeenItsBestClass) {
  EventFilter filter({.classes = {"cat"}});
  EXPECT_THAT(labels_in(filter.pass(event_of({{"cat", 0.6}, {"dog", 0.3}}, 0, "classes")), "classes"), ElementsAre("cat", "dog"));
  EXPECT_FALSE(filter.pass(event_of({{"dog", 0.6}, {"cat", 0.3}}, 0, "classes")));
}

TEST(EventFilter, AfterASigmoidEachClassCountsByItsOwnScore) {
  Event event = event_of({{"smoke", 0.99}, {"fire", 0.98}, {"steam", 0.3}}, 0, "classes");
  event.is_multi_label = true;
  EXPECT_THAT(labels_in(EventFilter({.classes = {"fire"}}).pass(event), "classes"), ElementsAre("fire"));
  EXPECT_FALSE(EventFilter({.classes = {"steam"}}).pass(event));
  EXPECT_TRUE(EventFilter({.classes = {"steam"}, .score = 0.2}).pass(event));
  EXPECT_EQ(counts_of(EventFilter({.changes = true}).pass(event).value()), (Counts{{"fire", 1}, {"smoke", 1}}));
}

TEST(EventFilter, FiltersEachFrameOfABatchAndLeavesTheOriginalWhole) {
  Detections batch{.is_batch = true};
  batch.frames.resize(2);
  batch.frames[0].boxes = {box_named("dog", 0.9)};
  batch.frames[1].boxes = {box_named("car", 0.9), box_named("car", std::nan("")), box_named("car", 0.8)};
  const Event event = with_result({.task = "door"}, batch);
  const auto passed = EventFilter({.classes = {"car"}}).pass(event);
  ASSERT_TRUE(passed);
  EXPECT_EQ(counts_of(*passed), (Counts{{"car", 2}}));
  EXPECT_THAT(passed->line, testing::HasSubstr(R"("pictures":[{"boxes":[]},{"boxes":[{)"));
  EXPECT_EQ(counts_of(event), (Counts{{"car", 3}, {"dog", 1}}));
}

TEST(EventFilter, LeavesWhatHasNoClassesAsItIs) {
  const Event arrays = with_result({.task = "door"}, OutputArrays());
  EventFilter filter({.classes = {"person"}, .score = 0.5, .changes = true});
  for (int i = 0; i < 2; ++i) EXPECT_EQ(filter.pass(arrays)->line, arrays.line);
  EventFilter none({});
  EXPECT_EQ(none.pass(event_of({}))->line, event_of({}).line);
}

// Pictures of a camera at five a second. Letters are things; the answer says at which pictures somebody is told.
std::string told_at(const std::vector<std::string>& pictures, std::int64_t gap_ms = 200) {
  EventFilter filter({.changes = true});
  std::string told;
  std::int64_t now = 1'000'000;
  for (const std::string& picture : pictures) {
    std::vector<std::pair<std::string, double>> things;
    for (const char thing : picture) things.emplace_back(std::string(1, thing), 0.9);
    told += filter.pass(event_of(things, now)) ? '!' : '.';
    now += gap_ms;
  }
  return told;
}

std::vector<std::string> times(std::size_t count, const std::string& picture) { return std::vector(count, picture); }

std::vector<std::string> joined(const std::vector<std::vector<std::string>>& parts) {
  std::vector<std::string> all;
  for (const auto& part : parts) all.insert(all.end(), part.begin(), part.end());
  return all;
}

TEST(Changes, AnEmptyHallIsNoNews) { EXPECT_EQ(told_at(times(20, "")), std::string(20, '.')); }

TEST(Changes, ComingIsToldAtOnceAndGoingWhenItHasLasted) {
  const std::string told = told_at(joined({times(2, ""), times(5, "p"), times(30, "")}));
  EXPECT_EQ(told.find('!'), 2U);
  EXPECT_EQ(told.rfind('!'), 2U + 5 + 15);  // the first picture more than 3 s after the last one with somebody
  EXPECT_EQ(std::count(told.begin(), told.end(), '!'), 2);
  EXPECT_EQ(told_at({"p", "p", "pp", "pp", "ppc"}), "!.!.!");
}

TEST(Changes, WhatIsMissedInSinglePicturesIsNotToldAgain) {
  std::vector<std::string> flickers;
  for (int i = 0; i < 50; ++i) flickers.emplace_back(i % 3 == 0 ? "p" : i % 3 == 1 ? "" : "pc");
  // The person, then the car.
  const std::string told = told_at(flickers);
  EXPECT_EQ(told, "!.!" + std::string(47, '.'));
}

// One of three goes while the model misses another: the last word is right.
TEST(Changes, TheLastWordIsWhatIsThere) {
  EventFilter filter({.changes = true});
  std::string last;
  const std::vector<std::string> pictures = joined({times(5, "ppp"), times(14, "pp"), times(3, "p"), times(20, "pp")});
  for (std::size_t i = 0; i < pictures.size(); ++i)
    if (filter.pass(event_of(std::vector(pictures[i].size(), std::pair<std::string, double>("p", 0.9)),
                             1'000'000 + 200 * static_cast<std::int64_t>(i))))
      last = pictures[i];
  EXPECT_EQ(last, "pp");
}

TEST(Changes, RarePicturesAreHeldAgainstTheOneBefore) { EXPECT_EQ(told_at({"", "p", "p", "", "", "p"}, 60'000), ".!.!.!"); }

// Three visits of 3 s with 7 s between them, at five frames a second: the number of persons in each reported event.
std::string visits_reported(const std::function<std::int64_t(std::int64_t)>& capture_time, std::int64_t arrival_gap_ms) {
  EventFilter filter({.changes = true});
  std::string reported;
  for (std::int64_t frame = 0; frame < 160; ++frame) {
    const bool has_person = frame >= 10 && (frame - 10) % 50 < 15 && frame != 64;  // the model misses one
    const Event event = event_of(std::vector(has_person ? 1 : 0, std::pair<std::string, double>("p", 0.9)),
                                 10'000'000 + capture_time(200 * frame));
    if (filter.pass(event, SteadyTime() + std::chrono::milliseconds(frame * arrival_gap_ms))) reported += has_person ? '1' : '0';
  }
  return reported;
}

TEST(Changes, DoNotDependOnTheWallClock) {
  for (const std::int64_t arrival_gap_ms : {200, 0}) {  // live, and as a backlog in one burst
    for (const std::int64_t step_ms : {0, -3'600'000, -3'100, -1'000, 3'600'000})
      for (const std::int64_t at_ms : {1'000, 3'000, 9'000})
        EXPECT_EQ(visits_reported([&](std::int64_t ms) { return ms + (ms >= at_ms ? step_ms : 0); }, arrival_gap_ms), "101010")
            << step_ms << " ms at " << at_ms << " ms, arrivals every " << arrival_gap_ms << " ms";
  }
  EXPECT_EQ(visits_reported([](std::int64_t) { return 0; }, 200), "101010") << "a clock that stands still";
}

TEST(Changes, APauseOfARecordingCountsHoweverSlowlyItIsRead) {
  EventFilter filter({.changes = true});
  SteadyTime arrived;
  const auto is_reported = [&](std::size_t persons, std::int64_t position_ms) {
    Event event = event_of(std::vector(persons, std::pair<std::string, double>("p", 0.9)), 1'000'000 + position_ms);
    event.position_ms = static_cast<double>(position_ms);
    arrived += std::chrono::milliseconds(200);
    return filter.pass(event, arrived).has_value();
  };
  EXPECT_TRUE(is_reported(1, 0));
  EXPECT_FALSE(is_reported(1, 200));
  EXPECT_TRUE(is_reported(0, 60'000));
}

}  // namespace
}  // namespace tideline::answers
