#include "core/series/sensor_windows.h"

#include <cmath>
#include <numeric>
#include <random>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace tideline::series {
namespace {

using Windows = std::vector<std::vector<float>>;

// The reference slices the whole stream, with zeros in front of it.
TEST(Windower, EqualsSlicingInAnyPieces) {
  for (unsigned seed = 0; seed < 300; ++seed) {
    std::mt19937 random(seed);
    const WindowShape shape{
        .length = 1 + random() % 6, .hop = 1 + random() % 10, .context = random() % 4, .channels = 1 + random() % 3};
    std::vector<float> padded((shape.context + random() % 60) * shape.channels);
    const auto first = padded.begin() + static_cast<std::ptrdiff_t>(shape.context * shape.channels);
    std::iota(first, padded.end(), 1.0F);
    Windows expected, found;
    for (std::size_t at = 0; (at + shape.rows()) * shape.channels <= padded.size(); at += shape.hop) {
      const auto slice = std::span(padded).subspan(at * shape.channels, shape.rows() * shape.channels);
      expected.emplace_back(slice.begin(), slice.end());
    }
    Windower windower(shape);
    for (std::span<const float> rest(first, padded.end()); !rest.empty();) {
      const std::size_t count = std::min(rest.size(), random() % 9 * shape.channels);
      windower.add(rest.first(count), [&](const SampleWindow& window) {
        EXPECT_EQ(window.follows_gap, found.empty());
        found.emplace_back(window.values.begin(), window.values.end());
        EXPECT_EQ(window.sequence, found.size());
      });
      rest = rest.subspan(count);
    }
    ASSERT_EQ(found, expected) << "seed " << seed;
  }
}

class Series {
 public:
  explicit Series(const ReadingRules& rules = {}, std::size_t length = 3)
      : rule_({.length = length, .hop = length}, {"x"}, rules, Millis(10'000)) {}

  void add(double value, std::optional<double> seconds, const ReadingArrival& arrival = {}) {
    Reading reading{.values = {value}, .fault = std::isnan(value) ? ReadingFault::kUnavailable : ReadingFault::kNone};
    if (seconds) reading.time = ReadingTime{1e3 * *seconds, true};
    (void)rule_.add(reading, arrival, [&](const std::string& sensor, const SampleWindow& window) {
      windows.emplace_back(window.values.begin(), window.values.end());
      marks.push_back(sensor + (window.follows_gap ? "!" : ""));
    });
  }
  // Each value is its time.
  void add_all(std::initializer_list<double> seconds) {
    for (const double each : seconds) add(each, each);
  }
  const ReadingCounts& counts() const { return rule_.counts(); }

  Windows windows;
  std::vector<std::string> marks;

 private:
  SensorWindows rule_;
};

TEST(SensorWindows, AGapRestartsTheWindowAndMarksTheNext) {
  Series series;
  series.add_all({1, 2, 3, 4, 5, 20, 21, 24, 25, 26, 27});
  EXPECT_EQ(series.windows, (Windows{{1, 2, 3}, {20, 21, 24}, {25, 26, 27}}));
  EXPECT_THAT(series.marks, testing::ElementsAre("!", "!", ""));
  EXPECT_EQ(describe(series.counts()), "11 readings: 9 used, 2 incomplete; 1 gap");

  Series stated({.gap = Millis(1500)});
  stated.add_all({1, 3, 4, 5});
  EXPECT_EQ(stated.windows, (Windows{{3, 4, 5}}));
}

TEST(SensorWindows, ABurstCountsAsOneIntervalAndARealPauseAsAGap) {
  for (const int messages : {2, 3, 8}) {
    Series series;
    const auto report = [&](int second) {
      for (int part = 0; part < messages; ++part) series.add(part, second + 0.006 * part);
    };
    for (int second = 0; second < 6000; second += 600) report(second);
    EXPECT_EQ(series.counts().gaps, 1U) << "only the first pause, with bursts of " << messages;
    report(12'000);
    EXPECT_EQ(series.counts().gaps, 2U);
  }
}

TEST(SensorWindows, DeadFieldsAreReportedWhenTheyChangeUnderEveryRule) {
  using Names = std::vector<std::string>;
  for (const OnInvalid rule : {OnInvalid::kSkip, OnInvalid::kRepeat, OnInvalid::kRestart, OnInvalid::kJoin}) {
    SensorWindows windows({.length = 2, .channels = 3}, {"flow", "heat", "amps"}, {.on_invalid = rule});
    std::vector<Names> dead;
    for (int minute = 0; minute < 80; ++minute) {
      const bool lacks_heat = minute == 5 || (minute >= 20 && minute < 60), lacks_amps = minute == 30 || minute >= 40;
      (void)windows.add({.values = {1, lacks_heat ? NAN : 2, lacks_amps ? NAN : 3},
                         .time = ReadingTime{6e4 * minute, true},
                         .fault = lacks_heat || lacks_amps ? ReadingFault::kUnavailable : ReadingFault::kNone},
                        {}, [](const std::string&, const SampleWindow&) {});
      if (const auto unchecked = windows.take_unchecked(); unchecked && !unchecked->dead.empty()) dead.push_back(unchecked->dead);
    }
    EXPECT_THAT(dead, testing::ElementsAre(Names{"heat"}, Names{"heat", "amps"}, Names{"amps"})) << static_cast<int>(rule);
  }
}

TEST(SensorWindows, ASensorIsReportedUntilItsFirstWindow) {
  SensorWindows windows({.length = 2, .channels = 2}, {"flow", "heat"}, {});
  const auto add = [&](double heat) {
    (void)windows.add({.values = {1, heat}}, {}, [](const std::string&, const SampleWindow&) {});
    return windows.take_unchecked();
  };
  EXPECT_THAT(add(NAN).value().missing, testing::ElementsAre("heat"));
  EXPECT_TRUE(add(2).value().missing.empty());
  EXPECT_TRUE(add(2).has_value());
  EXPECT_FALSE(add(2).has_value());
}

TEST(SensorWindows, LateAndDuplicateReadingsAreLeftOut) {
  Series series;
  series.add_all({1, 3, 2, 3});
  series.add(7, 3);
  EXPECT_EQ(series.windows, (Windows{{1, 3, 7}}));
  EXPECT_EQ(series.counts()[Outcome::kLate], 1U);
  EXPECT_EQ(series.counts()[Outcome::kDuplicate], 1U);
}

TEST(SensorWindows, APauseAfterTheFirstReadingIsAGap) {
  for (const double rate_hz : {0.0, 1.0}) {
    Series series({.rate_hz = rate_hz});
    series.add_all({1, 900, 901, 902});
    EXPECT_EQ(series.windows, (Windows{{900, 901, 902}}));
    EXPECT_EQ(describe(series.counts()), "4 readings: 3 used, 1 incomplete; 1 gap");
  }
}

TEST(SensorWindows, EqualValuesOfACoarseClockAreNoDuplicates) {
  Series series;
  for (const double value : {1, 2, 2}) series.add(value, 60);
  EXPECT_EQ(series.windows, (Windows{{1, 2, 2}}));
}

TEST(SensorWindows, ABatchThatIsSentAgainIsUsedOnce) {
  Series series({}, 12);
  for (const int attempt : {0, 1, 2})
    for (int i = 0; i < (attempt == 2 ? 24 : 20); ++i) series.add(i, i, {.at = SteadyTime() + std::chrono::seconds(attempt)});
  EXPECT_EQ(series.windows.size(), 2U);
  EXPECT_EQ(series.counts()[Outcome::kDuplicate], 40U);
  EXPECT_EQ(series.counts().gaps, 0U);
}

TEST(SensorWindows, AClockThatIsSetBackCostsFourReadings) {
  Series series;
  series.add_all({3601, 3602, 3603, 4, 5, 6, 7, 8, 9, 10});
  EXPECT_EQ(series.windows, (Windows{{3601, 3602, 3603}, {8, 9, 10}}));
  EXPECT_EQ(series.counts()[Outcome::kLate], 4U);
}

TEST(SensorWindows, InvalidValuesFollowTheSetting) {
  const auto windows_with = [](OnInvalid rule) {
    Series series({.on_invalid = rule, .ranges = {{0, 10}}}, 4);
    for (const double value : {1.0, 2.0, std::nan(""), 3.0, 99.0, 99.0, 99.0, 4.0, 5.0, 6.0, 7.0}) series.add(value, {});
    return series.windows;
  };
  EXPECT_EQ(windows_with(OnInvalid::kSkip), (Windows{{1, 2, 3, 4}}));
  EXPECT_EQ(windows_with(OnInvalid::kRestart), (Windows{{4, 5, 6, 7}}));
  EXPECT_EQ(windows_with(OnInvalid::kRepeat), (Windows{{1, 2, 2, 3}, {4, 5, 6, 7}}));
}

// Three fields, each in a message of its own.
class SeparateFields {
 public:
  explicit SeparateFields(const ReadingRules& rules, std::size_t length = 1)
      : rule_({.length = length, .hop = length, .channels = 3}, {"a", "b", "c"}, rules, Millis(10'000)) {}

  // The value is the whole second of its arrival.
  void add(char field, double seconds, std::optional<Millis> waited = {}) {
    Reading reading{.values = std::vector(3, std::nan("")), .fault = ReadingFault::kMissing};
    reading.values[static_cast<std::size_t>(field - 'a')] = std::floor(seconds);
    (void)rule_.add(reading, {.at = SteadyTime() + std::chrono::milliseconds(std::lround(1e3 * seconds)), .waited = waited},
                    [&](const std::string&, const SampleWindow& window) {
                      windows.emplace_back(window.values.begin(), window.values.end());
                    });
    const ReadingCounts& all = counts();
    EXPECT_EQ(std::accumulate(all.outcomes.begin(), all.outcomes.end(), all.waiting), all.read);
  }
  void add_burst(std::string_view fields, double seconds) {
    for (const char field : fields) add(field, seconds += 0.01);
  }
  const ReadingCounts& counts() const { return rule_.counts(); }

  Windows windows;

 private:
  SensorWindows rule_;
};

TEST(SensorWindows, FieldsInBurstsAreRepeatedWithoutGaps) {
  SeparateFields fields({.on_invalid = OnInvalid::kRepeat}, 2);
  for (int minute = 0; minute < 7; ++minute) fields.add_burst(minute % 2 == 0 ? "abc" : "cba", 60 * minute);
  EXPECT_EQ(fields.windows.at(0), (std::vector<float>{0, 0, 0, 0, 0, 60}));
  EXPECT_EQ(fields.counts()[Outcome::kUsed], 18U);
  EXPECT_EQ(fields.counts().gaps, 0U);
  fields.add_burst("ab", 3600);
  EXPECT_EQ(fields.counts()[Outcome::kMissing], 4U) << "no value is repeated across a gap";
}

TEST(SensorWindows, EachFieldHasItsAge) {
  for (const std::optional<Millis> max_age : {std::optional<Millis>(), std::optional(Millis(6500))}) {
    SeparateFields fields({.on_invalid = OnInvalid::kRepeat, .max_age = max_age});
    fields.add_burst("abc", 0);
    for (int second = 1; second <= 9; ++second) fields.add(second % 2 == 0 ? 'a' : 'b', second);
    EXPECT_EQ(fields.windows.size(), max_age ? 7U : 5U);
    EXPECT_THAT(fields.counts().last_problem, testing::HasSubstr("the last value of 'c' is too old"));
    fields.add('c', 10);
    EXPECT_EQ(fields.windows.back(), (std::vector<float>{8, 9, 10}));
  }
}

TEST(SensorWindows, AJoinGivesOneReadingForEachRound) {
  SeparateFields fields({.on_invalid = OnInvalid::kJoin});
  // It begins in the middle of a burst, loses a message, and pauses within a burst.
  fields.add_burst("c", 0);
  for (const int second : {60, 120, 180}) fields.add_burst("abc", second);
  fields.add_burst("ac", 240);
  fields.add_burst("acb", 300);
  fields.add_burst("a", 360);
  fields.add_burst("abc", 7200);
  EXPECT_EQ(fields.windows, (Windows{{60, 60, 60}, {120, 120, 120}, {180, 180, 180}, {300, 300, 300}, {7200, 7200, 7200}}));
  EXPECT_EQ(fields.counts().gaps, 1U);
}

TEST(SensorWindows, AJoinKeepsASlowLastFieldAndTheBacklogOfAStall) {
  SeparateFields slow({.on_invalid = OnInvalid::kJoin}), stalled({.on_invalid = OnInvalid::kJoin});
  for (int second = 0; second < 100; second += 10) {
    slow.add_burst("ab", second);
    slow.add('c', second + 8);
  }
  ASSERT_EQ(slow.windows.size(), 10U);
  EXPECT_EQ(slow.windows.back(), (std::vector<float>{90, 90, 98}));
  stalled.add('a', 0);
  stalled.add_burst("bcabcabcabcabc", 8);
  EXPECT_EQ(stalled.windows.size(), 5U);
}

TEST(SensorWindows, SinglePausesDoNotEndTheRoundsOfAFastJoin) {
  for (const double between_s : {0.009, 0.012}) {
    SeparateFields fields({.on_invalid = OnInvalid::kJoin});
    double seconds = 0;
    for (int round = 1; round <= 100; ++round) {
      fields.add('a', seconds += between_s);
      fields.add('b', seconds += round % 10 == 0 ? 0.03 : 0);
      fields.add('c', seconds);
    }
    EXPECT_EQ(fields.windows.size(), 100U);
    EXPECT_EQ(fields.counts()[Outcome::kMissing], 0U);
  }
}

TEST(SensorWindows, AnOutageAcrossTwoSlowRoundsMixesNone) {
  SeparateFields fields({.on_invalid = OnInvalid::kJoin});
  int second = 0;
  for (const char* burst : {"abc", "abc", "abc", "abc", "a", "bc", "abc"}) fields.add_burst(burst, second += 5);
  EXPECT_EQ(fields.windows, (Windows{{5, 5, 5}, {10, 10, 10}, {15, 15, 15}, {20, 20, 20}, {35, 35, 35}}));
}

// A round a second, in that order. `lost`: the number of a message. Returns the rounds that have a reading; none may be mixed.
std::vector<int> joined_rounds(const std::vector<std::string>& orders, double step_s, int lost, const std::string& first = "") {
  SeparateFields fields({.on_invalid = OnInvalid::kJoin, .first = first});
  for (int message = 0; message < 30; ++message) {
    const int round = message / 3, position = message % 3;
    const std::string& order = orders[static_cast<std::size_t>(round) % orders.size()];
    if (message != lost) fields.add(order[static_cast<std::size_t>(position)], round + position * step_s);
  }
  std::vector<int> rounds;
  for (const std::vector<float>& window : fields.windows) {
    EXPECT_THAT(window, testing::Each(window[0])) << orders[0] << " without message " << lost;
    rounds.push_back(static_cast<int>(window[0]));
  }
  return rounds;
}

TEST(SensorWindows, ALostMessageCostsOneRoundAndMixesNone) {
  for (int lost = 0; lost < 30; ++lost) {
    std::vector<int> others(10);
    std::iota(others.begin(), others.end(), 0);
    std::erase(others, lost / 3);
    for (const double step_s : {0.001, 0.2, 1 / 3.0}) {
      EXPECT_EQ(joined_rounds({"abc"}, step_s, lost), others) << step_s;
      EXPECT_EQ(joined_rounds({"cab"}, step_s, lost, "c"), others) << step_s;
    }
    if (lost < 6) continue;
    EXPECT_EQ(joined_rounds({"bca"}, 0.01, lost), others);
  }
}

TEST(SensorWindows, ClearPausesShowWhichFieldBeginsARound) {
  for (const double step_s : {0.001, 0.2})
    for (const char* order : {"acb", "bac", "bca", "cab", "cba"})
      EXPECT_EQ(joined_rounds({order}, step_s, -1).size(), 10U) << order;
  EXPECT_EQ(joined_rounds({"abc", "cba", "bac", "cab"}, 0.001, -1).size(), 10U);
  EXPECT_FALSE(check_first_field({.first = "d"}, {"a", "b"}));
}

TEST(SensorWindows, AValueFromABacklogIsAsOldAsTheOutage) {
  for (const auto& [outage_s, windows] : {std::pair{1, 2U}, {5, 0U}}) {
    SeparateFields repeated({.on_invalid = OnInvalid::kRepeat, .max_age = Millis(2000)});
    SeparateFields joined({.on_invalid = OnInvalid::kJoin, .max_age = Millis(2000)});
    for (const char field : std::string_view("abca"))
      for (SeparateFields* fields : {&repeated, &joined}) fields->add(field, 10, std::chrono::seconds(outage_s));
    EXPECT_EQ(repeated.windows.size(), windows);
    EXPECT_EQ(joined.windows.size(), 1U);
  }
}

TEST(SensorWindows, EachSensorHasItsWindowAndItsPace) {
  Series series;
  const auto at = [](int seconds) { return SteadyTime() + std::chrono::seconds(seconds); };
  series.add(9, 1, {.sensor = "slow", .at = at(0), .is_retained = true});
  for (int i = 0; i < 3; ++i) {
    series.add(i, {}, {.sensor = "slow", .at = at(60 * i)});
    series.add(10 + i, {}, {.sensor = "stalled", .at = at(i < 2 ? i : 120)});
  }
  EXPECT_EQ(series.windows, (Windows{{0, 1, 2}}));
  EXPECT_EQ(describe(series.counts()), "7 readings of 2 sensors: 3 used, 2 incomplete, 1 retained, 1 waiting; 1 gap");
}

TEST(SensorWindows, ASilentSensorGivesWayWhenThereIsNoRoom) {
  SensorWindows windows({.length = 1 << 25}, {}, {});
  ASSERT_EQ(windows.sensors_max(), 2U);
  const auto add = [&](std::string_view sensor, int minute) {
    return windows.add({.values = {1}}, {.sensor = sensor, .at = SteadyTime() + std::chrono::minutes(minute)}, {});
  };
  EXPECT_TRUE(add("a", 0) && add("b", 0) && !add("c", 1) && add("a", 9) && add("c", 11) && !add("b", 11));
  EXPECT_EQ(windows.counts()[Outcome::kOverLimit], 2U);
}

TEST(SensorWindows, ARateOtherThanTheModelsIsReported) {
  for (const double rate_hz : {10.0, 50.0}) {
    Series series({.rate_hz = 50});
    for (int i = 0; i < 600; ++i) series.add(i, i / rate_hz);
    EXPECT_EQ(series.counts().warning, rate_hz == 50 ? "" : "the times show 10 readings a second, but the model expects 50");
  }
}

TEST(SensorWindows, EveryReadingHasOneOutcome) {
  for (unsigned seed = 0; seed < 30; ++seed) {
    std::mt19937 random(seed);
    Series series({.on_invalid = static_cast<OnInvalid>(seed % 3), .ranges = {{0, 8}}}, 1 + seed % 5);
    double seconds = 0;
    for (int i = 0; i < 500; ++i) {
      seconds += random() % 20 == 0 ? 50.0 - static_cast<double>(random() % 100) : static_cast<double>(random() % 2);
      series.add(random() % 15 == 0 ? std::nan("") : static_cast<double>(random() % 10), seconds,
                 {.sensor = i % 7 == 0 ? "a" : "b"});
    }
    const ReadingCounts& counts = series.counts();
    EXPECT_EQ(std::accumulate(counts.outcomes.begin(), counts.outcomes.end(), counts.waiting), 500U) << "seed " << seed;
    EXPECT_EQ(counts[Outcome::kUsed], series.windows.size() * (1 + seed % 5)) << "seed " << seed;
  }
}

}  // namespace
}  // namespace tideline::series
