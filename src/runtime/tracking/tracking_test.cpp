#include <algorithm>
#include <cmath>
#include <filesystem>
#include <functional>
#include <map>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "runtime/sinks/task_states.h"
#include "runtime/tracking/assignment.h"
#include "runtime/tracking/scene.h"
#include "runtime/tracking/tracking_step.h"
#include "runtime/tracking/visit_journal.h"

namespace tideline::tracking {
namespace {

using answers::AnswerFilter;
using answers::Event;
using std::chrono::seconds;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// The left half of an image of 1000 x 500.
const std::vector<Zone> kDrive{{"drive", {{0, 0}, {0.5, 0}, {0.5, 1}, {0, 1}}}};

// 40 x 100 pixels, standing at x.
Detection person_at(double x, double score = 0.9, std::string label = "person") {
  return {.prediction = {.score = score, .label = std::move(label)}, .x1 = x - 20, .y1 = 200, .x2 = x + 20, .y2 = 300};
}

Event frame_at(std::int64_t time_ms, std::vector<Detection> boxes) {
  Detections result{.frames = {{.size = Detections::Size{1000, 500}, .boxes = std::move(boxes)}}, .is_in_image = true};
  return {.task = "door",
          .source = "gw",
          .taken_ms = time_ms,
          .picture = std::make_shared<const std::string>(std::to_string(time_ms)),
          .id = "run-" + std::to_string(time_ms),
          .number = static_cast<std::uint64_t>(time_ms),
          .result = std::make_shared<const ModelResult>(std::move(result))};
}

// "enter person drive", "leave person drive lost": as a sink with this filter gets them.
std::vector<std::string> visits_for(AnswerFilter filter, const std::vector<Event>& events) {
  filter.visits = true;
  std::vector<std::string> words;
  for (const Event& event : events) {
    const std::optional<Event> passed = answers::EventFilter(filter).pass(event);
    if (!passed) continue;
    const nlohmann::json visit = nlohmann::json::parse(passed->line).at("visit");
    std::string& word = words.emplace_back(visit.at("type"));
    for (const char* key : {"label", "zone", "reason"})
      if (visit.contains(key)) word += " " + visit.at(key).get<std::string>();
  }
  return words;
}

class SceneTest : public testing::Test {
 protected:
  void show(const std::vector<Detection>& boxes, int frames = 1, bool is_repeated = false) {
    for (int i = 0; i < frames; ++i) {
      last = frame_at(now_ms += period_ms, boxes);
      last.origin.is_repeated = is_repeated || is_following;
      last.origin.is_followed = is_following;
      for (Event& event : scene.see(last, zones, {}, start_score)) events.push_back(std::move(event));
    }
  }
  std::uint64_t track(std::size_t box = 0) const { return boxes_of(*last.result)->at(box).track; }
  std::vector<std::string> visits(const AnswerFilter& filter = {}) const { return visits_for(filter, events); }

  Scene scene;
  std::vector<Zone> zones = kDrive;
  std::int64_t now_ms = 1'000'000;
  std::int64_t period_ms = 200;
  double start_score = answers::kVisitScore;
  bool is_following = false;
  Event last;
  std::vector<Event> events;
};

double best_gain_by_search(const std::vector<Pairing>& pairs, std::size_t row, unsigned taken) {
  if (row == 6) return 0;
  double best = best_gain_by_search(pairs, row + 1, taken);
  for (const Pairing& pair : pairs)
    if (pair.row == row && (taken >> pair.column & 1U) == 0)
      best = std::max(best, pair.gain + best_gain_by_search(pairs, row + 1, taken | 1U << pair.column));
  return best;
}

TEST(AssignmentTest, EqualsExhaustiveSearch) {
  for (unsigned seed = 0; seed < 1'000; ++seed) {
    std::mt19937 random(seed);
    const std::size_t rows = random() % 7, columns = random() % 7;
    std::vector<Pairing> pairs;
    for (std::size_t row = 0; row < rows; ++row)
      for (std::size_t column = 0; column < columns; ++column)
        // Few different gains make ties.
        if (random() % 3 != 0)
          pairs.push_back({row, column, 0.1 * static_cast<double>(1 + random() % (seed % 2 == 0 ? 3 : 999))});
    double gain = 0;
    std::set<std::size_t> used;
    for (const Pairing& pair : best_assignment(pairs)) {
      gain += pair.gain;
      ASSERT_TRUE(used.insert(pair.row).second && used.insert(100 + pair.column).second) << "seed " << seed;
    }
    ASSERT_NEAR(gain, best_gain_by_search(pairs, 0, 0), 1e-9) << "seed " << seed;
  }
}

TEST(ZoneTest, ContainsWhatItsWindingNumberSays) {
  const Zone comb{"comb", {{0.1, 0.1}, {0.9, 0.1}, {0.9, 0.9}, {0.7, 0.3}, {0.5, 0.9}, {0.3, 0.3}, {0.1, 0.9}}};
  std::mt19937 random(1);
  std::uniform_real_distribution<double> unit;
  for (int i = 0; i < 2'000; ++i) {
    const double x = unit(random), y = unit(random);
    double angle = 0;
    for (std::size_t k = 0; k < comb.points.size(); ++k) {
      const Zone::Point &a = comb.points[k], &b = comb.points[(k + 1) % comb.points.size()];
      angle += std::remainder(std::atan2(b[1] - y, b[0] - x) - std::atan2(a[1] - y, a[0] - x), 2 * M_PI);
    }
    ASSERT_EQ(distance_to_zone(comb, {x, y}, 1.5) == 0, std::abs(angle) > M_PI) << x << " " << y;
  }
  EXPECT_EQ(distance_to_zone(kDrive[0], {0.25, 1}, 2), 0);
  EXPECT_NEAR(distance_to_zone(kDrive[0], {0.6, 0.5}, 2), 0.2, 1e-12);
}

TEST(ZoneTest, EverySpellingGivesTheSameZone) {
  for (const std::string& option : {std::string("drive=0,0,0.5,0,.5,1,0,1"), std::string("drive=0, 0, 0.5, 0, 0.5, 1, 0, 1"),
                                    std::string("drive=[[0,0],[0.5,0],[0.5,1],[0,1]]"),
                                    std::string("drive: [[0, 0], [0.5, 0], [0.5, 1], [0, 1]]"), write_zones(kDrive)}) {
    const auto zones = parse_zone_options({option});
    ASSERT_TRUE(zones) << zones.error().message;
    EXPECT_EQ(*zones, kDrive) << option;
  }
}

TEST(ZoneTest, EverySpellingGivesTheSameMinimumStay) {
  const std::vector<Zone> wanted{{"a", {{0, 0}, {1, 0}, {1, 1}}, 1'500}};
  for (const std::string& option :
       {std::string("a=0,0,1,0,1,1,min_stay=1.5s"), std::string("a=[[0,0],[1,0],[1,1]], min_stay=1500ms"),
        std::string("a: {points: [[0, 0], [1, 0], [1, 1]], min_stay: 1.5s}"), write_zones(wanted)}) {
    const auto zones = parse_zone_options({option});
    ASSERT_TRUE(zones) << zones.error().message;
    EXPECT_EQ(*zones, wanted) << option;
  }
}

TEST(ZoneTest, ErrorsNameTheCause) {
  for (const auto& [option, cause] :
       std::map<std::string, std::string>{{"a=0,0,640,0,640,480", "divide pixels by the image's width"},
                                          {"a=0,0,1,1,1,0,0,1", "cross"},
                                          {"a=0,0,0.5,0.5,1,1", "no area"},
                                          {"a=0,0,1,1", "3 to 64 points"},
                                          {"a=0,0,1,0,1", "NAME=X,Y"},
                                          {"a=0,0,1,0,1,1,min_stai=1s", "min_stai"},
                                          {"a=0,0,1,0,1,1,min_stay=soon", "min_stay"},
                                          {"a: {min_stay: 1s}", "points"},
                                          {"' a': [[0,0],[1,0],[1,1]]", "name must be"},
                                          {"a =0,0,1,0,1,1", "name must be"},
                                          {"frame=0,0,1,0,1,1", "choose another"}}) {
    const auto zones = parse_zone_options({option});
    ASSERT_FALSE(zones) << option;
    EXPECT_THAT(zones.error().message, HasSubstr(cause));
  }
  EXPECT_FALSE(parse_zone_options({"a=0,0,1,0,1,1", "a=0,0,1,0,0,1"}));
}

TEST_F(SceneTest, AWalkThroughIsOneVisitAtAnyRate) {
  for (const std::int64_t period : {40, 200, 1'000}) {
    period_ms = period;
    events.clear();
    std::set<std::uint64_t> tracks;
    // 80 pixels a second, with every fourth detection missed.
    for (std::int64_t i = 0; i * period < 11'000; ++i) {
      show(i % 4 == 3 ? std::vector<Detection>() : std::vector{person_at(50 + 0.08 * static_cast<double>(i * period))});
      if (i % 4 != 3) tracks.insert(track());
    }
    show({}, static_cast<int>(5'000 / period));
    EXPECT_THAT(visits(), ElementsAre("enter person drive", "leave person drive left")) << period;
    EXPECT_EQ(tracks.size(), 1U) << period;
  }
}

TEST_F(SceneTest, ASmallFastCarIsOneVisit) {
  for (const int period : {40, 200, 1000})
    for (const double first_step : {15, 40, 100})
      for (const double growth : {1.0, 1.08}) {
        SCOPED_TRACE(testing::Message() << period << " ms, " << first_step << " pixels, growth " << growth);
        scene = {};
        events.clear();
        double x = 990, step = first_step;
        for (int frame = 0; x > 0; ++frame, x -= step, step *= growth) {
          period_ms = period + frame % 2 * period / 10;
          show({{.prediction = {.score = 0.9, .label = "car"}, .x1 = x - 10, .y1 = x / 4, .x2 = x + 10, .y2 = x / 4 + 12}});
        }
        EXPECT_THAT(visits(), ElementsAre("enter car drive"));
      }
}

TEST_F(SceneTest, ScatteredSmallBoxesAreNoVisit) {
  for (const double x : {50, 250, 130, 450, 330})
    show({{.prediction = {.score = 0.9, .label = "car"}, .x1 = x - 10, .y1 = 200, .x2 = x + 10, .y2 = 212}});
  EXPECT_THAT(visits(), IsEmpty());
}

TEST_F(SceneTest, APersonWhoStartsStopsAndTurnsIsOneVisitor) {
  for (const std::int64_t period : {40, 200, 333, 500, 1'000}) {
    period_ms = period;
    events.clear();
    double x = 50;
    for (const double pixels_per_ms : {0.0, 0.1, 0.0, -0.1, 0.1, -0.1, 0.0})
      for (std::int64_t ms = 0; ms < 3'000; ms += period) show({person_at(x += pixels_per_ms * static_cast<double>(period))});
    show({}, static_cast<int>(6'000 / period));
    EXPECT_THAT(visits(), ElementsAre("enter person drive", "leave person drive lost")) << period;
  }
}

TEST_F(SceneTest, PeopleWhoPassEachOtherKeepTheirTracks) {
  for (int i = 0; i < 30; ++i) {
    // The detector merges them while they overlap.
    if (std::abs(i - 15) <= 1) {
      show({person_at(100 + 16 * i)});
      continue;
    }
    show({person_at(100 + 16 * i), person_at(580 - 16 * i, 0.8)});
    ASSERT_EQ(std::pair(track(0), track(1)), (std::pair<std::uint64_t, std::uint64_t>(1, 2))) << i;
  }
}

TEST_F(SceneTest, TheNextVisitorAtTheSameEdgeIsAnother) {
  for (int x = 180; x >= 20; x -= 16) show({person_at(x)});
  show({}, 10);
  for (int x = 20; x < 200; x += 16) show({person_at(x)});
  EXPECT_THAT(visits(), ElementsAre("enter person drive", "enter person drive", "leave person drive lost"));
}

TEST_F(SceneTest, LowScoresContinueATrackAndStartNone) {
  show({person_at(100), person_at(300, 0.3)}, 3);
  show({person_at(100, 0.15), person_at(300, 0.3)}, 50);
  EXPECT_EQ(track(0), 1U);
  EXPECT_EQ(track(1), 0U);
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
}

TEST_F(SceneTest, OneHighScoreSufficesForAWalkerWhoTurns) {
  for (const std::int64_t period : {200, 500, 1'000}) {
    period_ms = period;
    events.clear();
    double x = 50;
    show({person_at(x, 0.8)});
    for (const double pixels_per_ms : {0.1, -0.1, 0.0, 0.1})
      for (std::int64_t ms = 0; ms < 3'000; ms += period)
        show({person_at(x += pixels_per_ms * static_cast<double>(period), 0.4)});
    show({}, static_cast<int>(6'000 / period));
    EXPECT_THAT(visits(), ElementsAre("enter person drive", "leave person drive lost")) << period;
  }
}

TEST_F(SceneTest, AMissedObjectKeepsItsVisitWhileAnotherPasses) {
  for (const std::int64_t period : {200, 500, 1'000})
    for (const double appears_at : {490.0, 530.0, 560.0, 640.0}) {
      SCOPED_TRACE(testing::Message() << period << " ms, at " << appears_at);
      period_ms = period;
      zones = {kDrive[0], {"street", {{0.52, 0}, {1, 0}, {1, 1}, {0.52, 1}}}};
      show({person_at(480)}, static_cast<int>(5'000 / period));
      const std::uint64_t resting = track();
      events.clear();
      for (std::int64_t ms = 0; ms < 5'000; ms += period) {
        const Detection passing = person_at(appears_at + 0.07 * static_cast<double>(ms));
        show(ms < 2'000 ? std::vector{passing} : std::vector{passing, person_at(480)});
      }
      EXPECT_EQ(track(1), resting);
      EXPECT_THAT(visits(), ElementsAre("enter person street"));
      scene.end("stopped", now_ms);
    }
}

TEST_F(SceneTest, BoxesOfThePartsOfAParkedCarAreThatCar) {
  const auto car = [](double x1, double x2, double score) {
    return Detection{.prediction = {.score = score, .label = "car"}, .x1 = x1, .y1 = 200, .x2 = x2, .y2 = 230};
  };
  const Detection whole = car(200, 260, 0.6), front = car(198, 233, 0.57), back = car(224, 260, 0.53);
  const std::vector<std::vector<Detection>> views{
      {whole}, {front, back}, {whole, front}, {back}, {}, {car(200, 330, 0.55), whole}};
  for (const std::int64_t period : {40, 200, 500, 1'500}) {
    period_ms = period;
    events.clear();
    show({whole}, static_cast<int>(20'000 / period));
    std::mt19937 random(1);
    for (int i = 0; i < 300; ++i) {
      show(views[random() % views.size()], 2);
      show({whole});
    }
    EXPECT_THAT(visits(), ElementsAre("enter car drive")) << period;
    // One that parks beside it is another.
    show({whole, car(255, 315, 0.6)}, 10);
    EXPECT_EQ(visits().size(), 2U) << period;
    // So is one that the detector sees clearly in front of it.
    show({whole, car(255, 315, 0.6), car(198, 233, 0.8)}, 10);
    EXPECT_EQ(visits().size(), 3U) << period;
    scene.end("stopped", now_ms);
  }
}

TEST_F(SceneTest, AnObjectThatHoversAroundTheThresholdHasOneVisitAndHidesNoVisitor) {
  show({person_at(100, 0.55)}, 10);
  for (const int missed : {5, 100, 200, 50, 400}) {
    show({}, missed);
    show({person_at(100, 0.52)});
  }
  show({}, 200);
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
  show({person_at(100)}, 5);
  show({}, 700);
  EXPECT_THAT(visits(),
              ElementsAre("enter person drive", "enter person drive", "leave person drive lost", "leave person drive lost"));
}

TEST_F(SceneTest, ABoxThatReachesIntoAZoneInSingleFramesIsNoVisit) {
  zones = {{"drive", {{0, 0.62}, {1, 0.62}, {1, 1}, {0, 1}}}};
  for (const std::int64_t period : {200, 500, 1'000})
    for (const double pixels_per_ms : {0.0, 0.06}) {
      period_ms = period;
      for (std::int64_t i = 0; i < 15; ++i) {
        Detection box = person_at(50 + pixels_per_ms * static_cast<double>(i * period));
        if (i % 5 == 4) box.y2 += 25;
        show({box});
      }
      EXPECT_THAT(scene.end("stopped", now_ms), IsEmpty());
      EXPECT_THAT(events, IsEmpty()) << period << " ms, " << pixels_per_ms;
    }
}

TEST_F(SceneTest, AVisitStartsAfterTheMinimumStay) {
  zones[0].min_stay_ms = 4'000;
  show({person_at(495)}, 20);
  show({}, 30);
  EXPECT_THAT(events, IsEmpty());
  const std::int64_t first_ms = now_ms + period_ms;
  // Neither misses nor jitter at the border restart the time.
  show({person_at(495)}, 8);
  show({person_at(508)}, 8);
  show({}, 4);
  EXPECT_THAT(events, IsEmpty());
  EXPECT_THAT(last.line, HasSubstr(R"("zones":{"drive":{}})"));
  show({person_at(495)});
  ASSERT_THAT(visits(), ElementsAre("enter person drive"));
  EXPECT_EQ(events[0].visit->start_ms, first_ms);
}

TEST(FrameClockTest, DurationsIgnoreClockStepsAndKeepTheGapsOfABacklog) {
  // 40 frames, 500 ms apart; the capture times jump after the 20th.
  const auto duration_ms = [](std::int64_t jump_ms, const std::function<std::int64_t(std::int64_t)>& arrival_ms) {
    Scene scene;
    for (std::int64_t i = 0; i < 40; ++i) {
      Event frame = frame_at(10'000'000 + 500 * i + (i >= 20 ? jump_ms : 0), {person_at(100)});
      scene.see(frame, kDrive, SteadyTime(std::chrono::milliseconds(arrival_ms(i))));
    }
    return nlohmann::json::parse(scene.end("stopped", 0).at(0).line)["visit"]["duration_ms"].get<std::int64_t>();
  };
  for (const std::int64_t step_ms : {0, 5'000, 3'600'000, -3'600'000})
    EXPECT_EQ(duration_ms(step_ms, [](std::int64_t i) { return 500 * i; }), 19'500) << step_ms;
  // The camera was down for 10 s: live, in a backlog from the start, and in one after an outage of the link.
  EXPECT_EQ(duration_ms(10'000, [](std::int64_t i) { return 500 * i + (i >= 20 ? 10'000 : 0); }), 29'500);
  EXPECT_EQ(duration_ms(10'000, [](std::int64_t i) { return i; }), 29'500);
  EXPECT_EQ(duration_ms(10'000, [](std::int64_t i) { return i < 19 ? 500 * i : 29'500; }), 29'500);
}

TEST_F(SceneTest, AFalseDetectionInOneFrameIsNoVisit) {
  show({person_at(100)});
  show({}, 10);
  show({person_at(100)});
  EXPECT_THAT(events, IsEmpty());
}

TEST_F(SceneTest, OneSightingIsAVisitUnlessAPromptResultRefutesIt) {
  show({}, 5, true);
  show({person_at(300)});
  show({}, 5);
  EXPECT_THAT(visits(), IsEmpty());
  show({person_at(300, 0.6)});
  period_ms = 4'500;
  show({}, 2);
  show({person_at(300)}, 3);
  EXPECT_THAT(visits(), ElementsAre("enter person drive", "leave person drive lost", "enter person drive"));
}

TEST_F(SceneTest, AVisitorCutOffAtTheEdgeOfSparseFramesEntersAtOnceAndOnlyOnce) {
  period_ms = 1'500;
  Detection head = person_at(20);
  head.y2 = 230;
  show({});
  for (const Detection& box : {head, person_at(200), person_at(200), head}) {
    show({box});
    EXPECT_THAT(visits(), ElementsAre("enter person drive"));
  }
}

TEST_F(SceneTest, APasserByTakesNoMissedTrackInSparseFrames) {
  period_ms = 1'500;
  for (const double x : {100, 100, 100, 980, 100, 100}) show({person_at(x)});
  EXPECT_EQ(track(), 1U);
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
}

TEST_F(SceneTest, DistantBoxesInsideSparseFramesAreDifferentObjects) {
  period_ms = 1'500;
  show({person_at(100)});
  show({person_at(800)});
  EXPECT_EQ(track(), 2U);
}

TEST_F(SceneTest, TheLastSightingOfASlowModelIsAVisit) {
  Event frame = frame_at(now_ms, {person_at(100)});
  frame.latency = Millis(1'500);
  EXPECT_THAT(scene.see(frame, zones, {}, start_score), IsEmpty());
  EXPECT_THAT(visits_for({}, scene.end("stopped", now_ms)), ElementsAre("enter person drive", "leave person drive stopped"));
}

TEST_F(SceneTest, AHoldThatEndsBetweenSparseFramesTakesNoNewVisitor) {
  period_ms = 2'500;
  show({person_at(300)}, 2);
  show({}, 2);
  show({person_at(300)}, 2);
  EXPECT_THAT(visits(), ElementsAre("enter person drive", "leave person drive lost", "enter person drive"));
}

TEST_F(SceneTest, JitterAtTheBorderIsOneVisit) {
  show({person_at(495)}, 3);
  for (int i = 0; i < 5; ++i) {
    show({person_at(508)}, 30);
    show({person_at(520)}, 5);
    show({person_at(498)}, 2);
  }
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
}

TEST_F(SceneTest, AFlickeringLabelIsOneVisit) {
  show({person_at(100, 0.9, "car")}, 3);
  for (int i = 0; i < 20; ++i) {
    show({person_at(100, 0.95, "truck")});
    show({person_at(100, 0.8, "car")});
  }
  show({}, 30);
  EXPECT_THAT(visits(), ElementsAre("enter car drive", "leave car drive lost"));
  EXPECT_THAT(visits({.classes = {"truck"}}), IsEmpty());
}

TEST_F(SceneTest, AFilterGetsTheEnterWhenTheVisitFirstMatches) {
  show({person_at(100, 0.6, "dog")}, 2);
  show({person_at(100, 0.7)}, 10);
  EXPECT_THAT(visits({.classes = {"person"}}), ElementsAre("enter person drive"));
  EXPECT_THAT(visits({.score = 0.8}), IsEmpty());
  show({person_at(100, 0.85)});
  show({person_at(100, 0.9)});
  show({}, 20);
  EXPECT_THAT(visits({.score = 0.8}), ElementsAre("enter person drive", "leave person drive lost"));
  EXPECT_THAT(visits(), ElementsAre("enter dog drive", "leave dog drive lost"));
  EXPECT_THAT(visits({.zones = {"porch"}}), IsEmpty());
}

TEST_F(SceneTest, ALowThresholdOfOneSinkDoesNotReachAnother) {
  start_score = 0.3;
  show({person_at(100, 0.4)}, 3);
  EXPECT_THAT(visits({.score = 0.3}), ElementsAre("enter person drive"));
  EXPECT_THAT(visits(), IsEmpty());
}

TEST_F(SceneTest, GapsAndClockStepsEndNoVisit) {
  show({person_at(100)}, 3);
  for (const std::int64_t step : {10'000, 3'600'000, -600'000}) {
    now_ms += step;
    show({});
    show({person_at(100)}, 2);
  }
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
}

TEST_F(SceneTest, FollowedBoxesKeepTheirTrackAndStartNoVisit) {
  const auto follow = [&](const std::vector<Detection>& boxes, int frames) {
    is_following = true;
    show(boxes, frames);
    is_following = false;
  };
  // A false box of one frame.
  show({person_at(100)});
  follow({person_at(100)}, 9);
  EXPECT_EQ(track(), 1);
  show({}, 5);
  follow({person_at(300)}, 9);
  EXPECT_EQ(track(), 0);
  // A person outside the zone, whose box the flow moves into it.
  show({person_at(530)}, 3);
  for (const double x : {515, 498, 490, 485}) follow({person_at(x)}, 1);
  EXPECT_THAT(visits(), IsEmpty());
  show({person_at(480)});
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
}

TEST_F(SceneTest, OnlyTheModelEndsAVisit) {
  const auto follow_absence = [&] {
    show({}, 10);
    is_following = true;
    show({}, 9);
    is_following = false;
  };
  show({person_at(100)}, 3);
  follow_absence();
  show({person_at(100)});
  follow_absence();
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
  show({});
  EXPECT_EQ(visits().back(), "leave person drive lost");
}

TEST_F(SceneTest, AVisitEndsOnTimeInAStillScene) {
  show({person_at(100)});
  show({person_at(100)}, 5, true);
  show({});
  show({}, 10, true);
  show({person_at(100)});
  EXPECT_THAT(visits(), ElementsAre("enter person drive"));
  show({});
  show({}, 15, true);
  EXPECT_EQ(visits().back(), "leave person drive lost");
}

TEST_F(SceneTest, AParkedCarMayBeHiddenLonger) {
  show({person_at(100, 0.9, "car")}, 600);
  show({}, 100);
  show({person_at(100, 0.9, "car")});
  EXPECT_THAT(visits(), ElementsAre("enter car drive"));
}

TEST_F(SceneTest, TheLeaveHasTheBestFrame) {
  show({person_at(20, 0.99)});  // cut off by the edge
  show({person_at(30, 0.6)});
  show({person_at(40, 0.8)});
  const std::int64_t best_ms = now_ms;
  show({person_at(50, 0.7)});
  show({}, 20);
  const Event& leave = events.back();
  EXPECT_EQ(*leave.picture, std::to_string(best_ms));
  EXPECT_EQ(boxes_of(*leave.result)->at(0).x1, 20);
  EXPECT_EQ(nlohmann::json::parse(leave.line)["visit"]["duration_ms"], 600);
}

TEST_F(SceneTest, EditedZonesKeepTheVisitsThatStillHold) {
  zones.push_back({"all", {{0, 0}, {1, 0}, {1, 1}, {0, 1}}});
  show({person_at(100)}, 3);
  zones = {{"porch", kDrive[0].points}, {"drive", {{0, 0}, {0.4, 0}, {0.4, 1}, {0, 1}}}};
  show({person_at(100)}, 30);
  EXPECT_THAT(visits(),
              ElementsAre("enter person drive", "enter person all", "leave person all zone_removed", "enter person porch"));
  EXPECT_THAT(last.line, HasSubstr(R"("zones":{"porch":{"person":1},"drive":{"person":1}})"));
}

TEST_F(SceneTest, AZoneFilterSelectsBoxes) {
  show({person_at(700), person_at(100)});
  answers::EventFilter filter({.zones = {"drive"}});
  EXPECT_EQ(boxes_of(*filter.pass(last)->result)->size(), 1U);
  show({person_at(700)});
  EXPECT_FALSE(filter.pass(last));
}

TEST_F(SceneTest, EveryEnterHasOneLeaveWhateverTheInput) {
  std::mt19937 random(1);
  std::uniform_real_distribution<double> unit;
  for (int i = 0; i < 3'000; ++i) {
    std::vector<Detection> boxes;
    for (std::size_t n = i % 500 == 0 ? 2'000 : random() % 6; n > 0; --n) {
      Detection& box =
          boxes.emplace_back(person_at(350 + 300 * unit(random), unit(random), random() % 3 == 0 ? "dog" : "person"));
      if (random() % 20 == 0) box.y2 = std::array{std::nan(""), HUGE_VAL, 1e300, 200.0, -5.0}[random() % 5];
    }
    period_ms = std::array{1, 40, 200, 200, 1'000, 20'000}[random() % 6];
    if (random() % 100 == 0) zones = zones.empty() ? kDrive : std::vector<Zone>();
    show(boxes, 1, random() % 5 == 0);
  }
  for (Event& event : scene.end("stopped", now_ms)) events.push_back(std::move(event));
  for (const AnswerFilter& wanted :
       {AnswerFilter{.visits = true}, {.classes = {"dog"}, .score = 0.8, .visits = true, .zones = {"drive"}}}) {
    std::map<std::string, std::string> history;
    std::set<std::string> ids;
    for (const Event& event : events) {
      if (!answers::EventFilter(wanted).pass(event)) continue;
      history[event.visit->id] += event.visit->type == answers::Visit::Type::kEnter ? "enter " : "leave";
      ASSERT_TRUE(ids.insert(event.id).second) << event.id;
    }
    EXPECT_GT(history.size(), 20U);
    for (const auto& [id, types] : history) ASSERT_EQ(types, "enter leave") << id;
  }
}

TEST(TrackerTest, KeepsABoundedNumberOfTracks) {
  Tracker tracker;
  for (int frame = 0; frame < 4; ++frame) {
    std::vector<Detection> boxes;
    for (int i = 0; i < 1'000; ++i) boxes.push_back(person_at(1e6 * frame + 500 * i, 0.5 + i / 2e3));
    tracker.update({.boxes = boxes, .time_ms = frame});
  }
  EXPECT_EQ(tracker.tracks().size(), kTracksMax);
  EXPECT_EQ(std::ranges::count_if(tracker.tracks(), [](const Track& track) { return track.box >= 1'000 - kTrackedBoxesMax; }),
            kTrackedBoxesMax);
}

TEST_F(SceneTest, HomeAssistantCountsReturnToZeroAndStay) {
  answers::TaskStates states({.topic = "t/{task}", .home_assistant = true, .filter = {.classes = {"person", "car"}}}, "");
  std::map<std::string, std::string> retained;
  const auto state_after = [&](const std::vector<Detection>& boxes, int frames) {
    show(boxes, frames);
    states.see(last, {});
    for (auto& [topic, payload] : states.take_new()) retained[topic] = payload;
    return retained["t/door/zones"];
  };
  const std::string empty = R"({"drive":{"count":0,"classes":{"car":0,"person":0}}})";
  const std::string entity = "homeassistant/binary_sensor/tideline_t_door/zone_drive_car_occupancy/config";
  EXPECT_EQ(state_after({}, 1), empty);
  EXPECT_EQ(state_after({person_at(100), person_at(200), person_at(300, 0.9, "dog"), person_at(700)}, 2),
            R"({"drive":{"count":2,"classes":{"car":0,"person":2}}})");
  states.look(SteadyTime() + seconds(31));
  EXPECT_EQ(states.take_new()["t/door/zones"], empty);
  EXPECT_EQ(state_after({}, 20), empty);
  EXPECT_THAT(retained[entity], HasSubstr("occupancy"));
  zones.clear();
  EXPECT_THAT(state_after({}, 1), HasSubstr("frame"));
  EXPECT_EQ(retained[entity], "");
}

// The times of these tests lie in the future, so the step's own thread finds no source silent.
class TrackingStepTest : public testing::Test {
 protected:
  std::unique_ptr<TrackingStep> open(const std::string& name) {
    const auto publish = [this](const Event& event, const TrackingStep::Sinks& wanted) {
      if (!wanted.empty()) events.push_back(event);
    };
    auto step = std::make_unique<TrackingStep>(
        TrackingStep::Host{publish, [] { return std::uint64_t{1}; }, [this] { return secured.load(); }}, folder->path() + name);
    step->recover(sinks);
    return step;
  }
  // Of a stored result, a second after the previous one.
  void show(TrackingStep& step, std::int64_t second, const std::vector<Detection>& boxes) const {
    Event event = frame_at(1'000 * second, boxes);
    event.has_upstream_copy = true;
    step.see(event, kDrive, sinks, start + seconds(second));
  }
  // As a crash would leave it, for the step "/next".
  void copy_journal() const { std::filesystem::copy_file(folder->path() + "/store.visits", folder->path() + "/next.visits"); }

  const Result<TempFolder> folder = TempFolder::make("tracking");
  const TrackingStep::Sinks sinks{{.target = "/events.jsonl", .filter = {.visits = true}}};
  const SteadyTime start = std::chrono::steady_clock::now() + std::chrono::hours(24);
  std::atomic<std::uint64_t> secured = 0;
  std::vector<Event> events;
};

TEST_F(TrackingStepTest, SilenceRemovalAndStopEndVisits) {
  const auto step = open("/store");
  for (const int second : {1, 2, 3}) show(*step, second, {person_at(100)});
  step->tick(start + seconds(32));
  EXPECT_EQ(events.size(), 1U);
  step->tick(start + seconds(34));
  for (const int second : {100, 101}) show(*step, second, {person_at(100)});
  step->set_running({"other"});
  step->tick(start + seconds(105));
  for (const int second : {200, 201}) show(*step, second, {person_at(100)});
  step->stop();
  for (const int second : {202, 203}) show(*step, second, {person_at(100)});
  EXPECT_THAT(visits_for({}, events),
              ElementsAre("enter person drive", "leave person drive timeout", "enter person drive", "leave person drive stopped",
                          "enter person drive", "leave person drive stopped"));
}

TEST_F(TrackingStepTest, SinksThatComeAndGoGetBothEvents) {
  std::map<std::string, std::vector<Event>> received;
  TrackingStep::Sinks open_sinks;
  const auto publish = [&](const Event& event, const TrackingStep::Sinks& wanted) {
    for (const answers::AnswerSink& sink : wanted)
      if (std::ranges::count(open_sinks, sink) > 0 && answers::EventFilter(sink.filter).pass(event))
        received[sink.target].push_back(event);
  };
  const auto sink = [](const char* file, double score) {
    return answers::AnswerSink{.target = file, .filter = {.score = score, .visits = true}};
  };
  TrackingStep step({.publish = publish}, "");
  open_sinks = {sink("removed", 0), sink("edited", 0), sink("narrowed", 0), sink("of-another-task", 0)};
  for (const int second : {1, 2}) {
    Event event = frame_at(1'000 * std::int64_t{second}, {person_at(100)});
    step.see(event, kDrive, open_sinks, start);
  }
  const TrackingStep::Sinks own{sink("edited", 0.6), sink("narrowed", 0.99), sink("added", 0)};
  TrackingStep::Sinks all = own;
  all.push_back(open_sinks.back());
  step.announce_closing({{"door", own}}, all);
  open_sinks = all;
  step.set_sinks({{"door", own}}, all);
  EXPECT_EQ(received["edited"].size(), 1U);
  step.stop();
  EXPECT_EQ(received.size(), 5U);
  for (const auto& [file, its_events] : received)
    EXPECT_THAT(visits_for({}, its_events), ElementsAre("enter person drive", "leave person drive stopped")) << file;
}

TEST_F(TrackingStepTest, AZoneLimitsOnlyTheNotificationsThatAskForIt) {
  using enum answers::AnswerSink::Format;
  const TrackingStep::Sinks all{{.target = "anywhere", .format = kNtfy},
                                {.target = "drive", .format = kNtfy, .filter = {.zones = {"drive"}}},
                                {.target = "visits", .filter = {.visits = true}}};
  std::map<std::string, std::vector<std::string>> entered;
  const auto note = [&](const std::string& receiver, const Event& event) {
    if (event.visit->type == answers::Visit::Type::kEnter) entered[receiver].push_back(event.visit->zone);
  };
  const auto publish = [&](const Event& event, const TrackingStep::Sinks& wanted) {
    for (const answers::AnswerSink& sink : wanted)
      if (answers::EventFilter(sink.filter, sink.notifies()).pass(event)) note(sink.target, event);
  };
  TrackingStep step({.publish = publish, .watch = [&](const Event& event, bool) { note("dashboard", event); }}, "");
  for (const int second : {1, 2, 3}) {
    Event event = frame_at(1'000 * std::int64_t{second}, {person_at(100), person_at(700)});
    step.see(event, kDrive, all, start);
    EXPECT_EQ(event.zones.size(), 1U);
  }
  EXPECT_THAT(entered["anywhere"], ElementsAre("frame", "frame"));
  for (const char* receiver : {"drive", "visits", "dashboard"}) EXPECT_THAT(entered[receiver], ElementsAre("drive")) << receiver;
}

TEST_F(TrackingStepTest, GatewaysThatShareACameraShareItsVisits) {
  for (const bool are_node_cameras : {false, true}) {
    events.clear();
    const auto step = open(are_node_cameras ? "/nodes" : "/shared");
    answers::TaskStates states({.topic = "t/{task}", .home_assistant = true}, "");
    for (std::int64_t ms = 1'000; ms < 5'000; ms += 200) {
      const bool is_slow = ms % 400 == 0;
      const std::int64_t taken_ms = is_slow ? ms - 800 : ms;
      Event event = frame_at(taken_ms, {person_at(30 + 0.08 * static_cast<double>(taken_ms))});
      event.source = is_slow ? "slow" : "fast";
      event.has_upstream_copy = are_node_cameras;
      step->see(event, kDrive, sinks, start + std::chrono::milliseconds(ms));
      states.see(event, {});
      if (ms > 2'000) {
        EXPECT_EQ(boxes_of(*event.result)->at(0).track, 1U) << ms;
      }
    }
    EXPECT_EQ(events.size(), are_node_cameras ? 2U : 1U);
    EXPECT_EQ(nlohmann::json::parse(states.take_new()["t/door/zones"])["drive"]["count"], events.size());
  }
}

TEST_F(TrackingStepTest, ResultsThatComeAgainChangeNothing) {
  const auto step = open("/store");
  for (int round = 0; round < 2; ++round)
    for (int second = 1; second < 20; ++second)
      show(*step, second, second < 9 ? std::vector{person_at(100)} : std::vector<Detection>());
  EXPECT_THAT(visits_for({}, events), ElementsAre("enter person drive", "leave person drive lost"));
}

TEST_F(TrackingStepTest, AVisitStaysInTheJournalUntilItsLeaveIsSecured) {
  const auto step = open("/store");
  for (const int second : {1, 2}) show(*step, second, {person_at(100)});
  step->stop();
  step->tick();
  copy_journal();
  const auto next = open("/next");
  next->stop();
  ASSERT_THAT(visits_for({}, events),
              ElementsAre("enter person drive", "leave person drive stopped", "leave person drive crash"));
  EXPECT_EQ(events[2].id, events[1].id);
  EXPECT_EQ(boxes_of(*events[2].result)->at(0).x1, 80);
  secured = 1;
  next->tick();
  EXPECT_FALSE(std::filesystem::exists(folder->path() + "/next.visits"));
}

TEST_F(TrackingStepTest, DamagedLinesOfTheJournalAreSkipped) {
  const auto step = open("/store");
  for (const int second : {1, 2}) show(*step, second, {person_at(100)});
  const std::string line = *read_file(folder->path() + "/store.visits", 10'000);
  for (std::size_t cut = 0; cut + 1 < line.size(); ++cut)
    ASSERT_EQ(interrupted_visits(line.substr(0, cut) + "\n{\"open\": 1}\n" + line, 0).size(), 1U) << cut;
  EXPECT_THAT(interrupted_visits(line + "{\"closed\": \"" + events[0].visit->id + "\"}", 0), IsEmpty());
}

}  // namespace
}  // namespace tideline::tracking
