// Goal: one fault gives one message, and silence gives one too. Method: a real step and real filters, in virtual time.
#include <cmath>
#include <cstdlib>
#include <filesystem>
#include <random>
#include <set>
#include <thread>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "core/platform/wall_time.h"
#include "runtime/alarms/alarm_step.h"
#include "runtime/alarms/reading_archive.h"
#include "runtime/sinks/event_age.h"
#include "runtime/sinks/event_fixture.h"
#include "runtime/sinks/filter_state.h"
#include "runtime/sinks/liveness.h"
#include "runtime/sinks/post_content.h"

namespace tideline::alarms {
namespace {

using answers::Event;
using std::chrono::minutes;
using std::chrono::seconds;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// A pump with a result a minute and windows of 32, and one sink.
class Alarms : public testing::Test {
 protected:
  Alarms() { ::setenv("TZ", "UTC", 1); }

  // Again: a restart.
  void start(const std::string& keys) {
    step_.reset();
    memory_.emplace(folder_.path() + "/changes");
    const answers::AnswerSink sink = answers::parse_answer_sink("{post: 'http://127.0.0.1/', " + keys + "}").value();
    filter_.emplace(sink.filter, sink.notifies());
    filter_->remember_in(memory_->memory("sink "));
    step_.emplace(publish_, file_, now());
    step_->set_rules("pumps", rules_, now());
  }
  void report(int count, double flow, double heat = 0.3) {
    for (int i = 0; i < count; ++i, wait(1)) {
      const std::vector<FieldScore> fields{{flow, {"flow", flow_check_, 50 + flow_side_ * std::round(45.5 * flow), 40, 60}},
                                           {heat, {"heat", "level", 20 + 10 * heat, 10, 30}}};
      see(fields, fields.size());
    }
  }
  // The model lists the first `listed` scores. As in a trained one, a relation is the reason only if no field alerts.
  void see(std::vector<FieldScore> scores, std::size_t listed) {
    const double score = std::ranges::max(scores, {}, &FieldScore::score).score;
    const FieldScore worst = std::ranges::max(
        scores, {}, [](const FieldScore& each) { return std::pair(each.score > 1 && !is_relation(each.reason), each.score); });
    OutputArrays numbers{.named = {{.name = "anomaly", .value = score, .is_alert = score > 1, .reason = worst.reason}}};
    for (const FieldScore& each : scores) numbers.readings.push_back({each.reason.field, each.reason.value});
    Event event = event_of(std::move(numbers));
    scores.resize(listed);
    step_->see(event, {{values_, 32, scores, model_}, true, ++sequence_}, publish_, now());
  }
  // Readings that give no result.
  void send_without(int count, const std::vector<std::string>& fields) {
    for (int i = 0; i < count; ++i, wait(1)) step_->see_unchecked("pumps", "gateway", {"north", fields, sequence_}, now());
  }
  void wait(int count) {
    for (int i = 0; i < count; ++i) {
      ++minute_;
      step_->tick(now());
    }
  }
  Event event_of(ModelResult result) const {
    return answers::with_result(
        {.task = "pumps", .source = "gateway", .taken_ms = midnight_ms_ + 60'000 * minute_, .sensor = "north"},
        std::move(result));
  }
  SteadyTime now() const { return SteadyTime(minutes(minute_)); }
  std::vector<std::string> messages() { return std::exchange(messages_, {}); }
  bool rings() const {
    const bool is_quiet = answers::ntfy_content(last_, "", 0).headers.back() == "X-Priority: low";
    EXPECT_EQ(nlohmann::json::parse(answers::chat_content(last_, 0).body).contains("disable_notification"), is_quiet);
    return !is_quiet;
  }
  nlohmann::json last() const { return nlohmann::json::parse(last_.line); }

  const TempFolder folder_ = TempFolder::make("tideline-test").value();
  const std::string file_ = folder_.path() + "/alarms";
  std::int64_t midnight_ms_ = wall_ms() / 86'400'000 * 86'400'000;
  std::vector<ValueSection> values_{{.name = "anomaly", .above = 1}};
  series::SilenceRules rules_;
  std::string flow_check_ = "level";
  double flow_side_ = -1;
  std::string model_ = "first";
  std::int64_t minute_ = 0;
  std::uint64_t sequence_ = 0;
  std::vector<std::string> messages_;  // "MINUTE TYPE KIND FIELD"
  Event last_;
  std::vector<answers::Alarm> standing_;
  std::set<std::pair<std::string, std::int64_t>> sent_;  // field and start
  std::optional<answers::FilterState> memory_;
  std::optional<answers::EventFilter> filter_;
  const AlarmStep::Publish publish_ = [this](const Event& event) {
    standing_ = event.alarms;
    std::optional<Event> passed = filter_->pass(event, now());
    if (!passed) return;
    last_ = std::move(*passed);
    for (const answers::AlarmReport& each : last_.reports) sent_.emplace(each.alarm.field, each.alarm.start_ms);
    if (last_.reports.empty()) messages_.push_back(fmt::format("{} result", minute_));
    for (const nlohmann::json& alarm : last().value("alarms", nlohmann::json()))
      messages_.push_back(
          fmt::format("{} {} {} {}", minute_, alarm.value("type", ""), alarm.value("kind", ""), alarm.value("field", "-")));
  };
  std::optional<AlarmStep> step_;
};

TEST_F(Alarms, AScoreThatHoversStartsOnceAndEndsOnce) {
  start("changes: true");
  for (int round = 0; round < 5; ++round) {
    report(1, 1.1);
    report(39, 0.9);
  }
  const nlohmann::json first = last();
  EXPECT_EQ(answers::event_sentence(last_), "pumps north: flow is 0; normal is 40 to 60 (since 00:00)");
  report(30, 0.5);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "215 end value flow"));
  EXPECT_EQ(answers::event_sentence(last_), "pumps north: flow is normal again at 03:35");
  EXPECT_EQ(last()["alarms"][0]["id"], first["alarms"][0]["id"]);
  EXPECT_EQ(first["answer"]["alerts"].dump() + last()["answer"]["alerts"].dump(), R"(["anomaly"][])");
}

TEST_F(Alarms, AnIntermittentFaultOutlastsItsPauses) {
  start("changes: true");
  for (int round = 0; round < 10; ++round) {
    report(1, 2);
    report(39, 0.5);
  }
  report(50, 0.5);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "16 end value flow", "40 start value flow", "440 end value flow"));
}

TEST_F(Alarms, AWorseFaultHidesNoOtherField) {
  start("changes: true");
  report(50, 30);
  report(50, 30, 6);
  EXPECT_EQ(last()["answer"]["reasons"]["anomaly"]["field"], "heat");
  report(1000, 30);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "50 start value heat", "115 end value heat"));
  EXPECT_EQ(answers::event_sentence(last_), "pumps north: heat is normal again at 01:55. Other alarms remain");
}

TEST_F(Alarms, AMildAlarmHidesNoGrossFaultOfItsField) {
  start("changes: true");
  report(100, 1.5);
  report(200, 20);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "100 start value flow"));
}

TEST_F(Alarms, ANewSymptomIsSentAtOnceAndAReversalOnceItLastsAlsoAcrossARestart) {
  for (int round = 0; round < 4; ++round) {
    start("changes: true");
    report(50, 10);
    flow_side_ = -flow_side_;
  }
  flow_check_ = "stuck";
  report(50, 5);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "50 start value flow", "116 start value flow", "166 start value flow",
                                      "200 start value flow"));
}

TEST_F(Alarms, NeitherAMildStartNorAnOldSpikeHidesAGrossFault) {
  start("changes: true");
  report(2, 1.1);
  report(1, 120);
  report(397, 1.1);
  report(50, 25);
  // A flow of 0 is far outside the range, and so is announced when the spike has expired.
  EXPECT_THAT(messages(),
              ElementsAre("0 start value flow", "2 start value flow", "259 start value flow", "400 start value flow"));
}

// Steps and pulses of any size, direction and check, in three fields and their relations.
class RandomFaults {
 public:
  explicit RandomFaults(unsigned seed) : random_(seed), mean_length_(10U << (seed % 5)) {
    for (const char* field : {"flow", "heat", "amps"})
      for (const char* check : {"level", "relation"}) scores_.push_back({0.3, {field, check}});
  }
  const std::vector<FieldScore>& next() {
    for (auto& [score, reason] : scores_) {
      if (random_() % mean_length_ != 0) continue;
      score = random_() % 2 == 0 ? 0.3 : std::array{0.9, 1.2, 3.0, 6.0, 30.0, 200.0}.at(random_() % 6);
      reason.value = random_() % 2 == 0 ? score : -score;
      if (!is_relation(reason)) reason.check = std::array{"level", "mean_level", "variation", "stuck"}.at(random_() % 4);
    }
    return scores_;
  }

 private:
  std::mt19937 random_;
  unsigned mean_length_;
  std::vector<FieldScore> scores_;
};

TEST_F(Alarms, EveryFaultIsInAlarmAtOnceWhateverOtherFieldsDo) {
  using Starts = std::map<std::string, std::int64_t>;  // by field
  const auto starts_after = [&](AlarmLatch& latch, const std::vector<FieldScore>& scores) {
    const double score = std::ranges::max(scores, {}, &FieldScore::score).score;
    latch.see(event_of(OutputArrays{.named = {{.name = "anomaly", .value = score, .is_alert = score > 1}}}),
              {values_, 32, scores, model_}, now());
    Starts starts;
    for (const answers::Alarm& alarm : latch.alarms()) starts[alarm.field] = (alarm.start_ms - midnight_ms_) / 60'000;
    return starts;
  };
  for (unsigned seed = 0; seed < 10; ++seed) {
    RandomFaults faults(seed);
    AlarmLatch shared;
    std::array<AlarmLatch, 3> separate{AlarmLatch(), AlarmLatch(), AlarmLatch()};
    Starts before;
    for (minute_ = 0; minute_ < 700; ++minute_) {
      SCOPED_TRACE(fmt::format("seed {}, minute {}", seed, minute_));
      const std::vector<FieldScore>& scores = faults.next();
      Starts together = starts_after(shared, scores), alone;
      for (std::size_t i = 0; i < separate.size(); ++i)
        alone.merge(starts_after(separate.at(i), {scores[2 * i], scores[2 * i + 1]}));
      ASSERT_EQ(together, alone);
      for (const auto& [score, reason] : scores) {
        if (score <= 1) continue;
        ASSERT_TRUE(together.contains(reason.field));
        ASSERT_TRUE(before.contains(reason.field) || together.at(reason.field) == minute_);
      }
      before = std::move(together);
    }
  }
}

TEST_F(Alarms, EveryStandingAlarmIsSentAlsoAfterARestartAndWithoutFurtherResults) {
  const std::array<std::pair<const char*, int>, 4> delays{{{"changes: true, cooldown: 1ms", 1},
                                                           {"changes: true, cooldown: 1h", 120},
                                                           {"cooldown: 1h", 120},
                                                           {"format: chat, cooldown: 1ms, hours: 03:00-23:00", 241}}};
  for (unsigned seed = 0; seed < 8; ++seed) {
    const auto& [keys, delay] = delays.at(seed % delays.size());
    RandomFaults faults(seed);
    for (int i = 0; i < 450; ++i, wait(1)) {
      if (i % 150 == 0) start(keys);
      if (i < 200) see(faults.next(), 6);
      for (const answers::Alarm& alarm : standing_) {
        const bool is_due = alarm.start_ms <= midnight_ms_ + 60'000 * (minute_ - delay);
        ASSERT_TRUE(!is_due || sent_.contains({alarm.field, alarm.start_ms})) << "seed " << seed << ", minute " << minute_;
      }
    }
  }
  EXPECT_GT(sent_.size(), 50U);
}

TEST_F(Alarms, AFloodIsSummarisedAcrossRestartsAndSilenceDoesNotWait) {
  std::vector<FieldScore> scores;
  for (const char* field : {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j"})
    scores.push_back({0.3, {field, "level", 2, -1, 1}});
  for (; minute_ < 100; wait(1)) {
    if (minute_ % 40 == 0) start("changes: true");
    if (minute_ < 9) scores[static_cast<std::size_t>(minute_)].score = 2;
    scores.back().score = minute_ == 10 ? 2 : 0.3;
    see(scores, scores.size());
    if (minute_ < 8) ASSERT_EQ(messages().size(), 1U);
  }
  EXPECT_THAT(answers::event_sentence(last_), HasSubstr("(since 00:08). earlier: j is 2; normal is -1 to 1 (at 00:10)"));
  wait(10);
  EXPECT_THAT(messages(), ElementsAre("67 start value j", "67 end value j", "67 start value i", "105 start silent -"));
}

TEST_F(Alarms, ACooldownDelaysOnlyARepeatedFaultAndLosesNone) {
  for (const double flow : {82, 30, 0, 0, 50, 50}) {
    start("cooldown: 12h");
    for (int minute = 0; minute < 200; ++minute, wait(1))
      see({{minute < 5 ? std::abs(flow - 50) / 18 : 0.1, {"flow", "level", flow, 32, 68}}}, 1);
  }
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "200 start value flow", "400 start value flow",
                                      "1120 start value flow", "1120 end value flow"));
}

TEST_F(Alarms, ARemovedCooldownHoldsNothingBack) {
  start("changes: true, cooldown: 12h");
  report(1, 2);
  report(49, 0.5);
  start("changes: true");
  report(1, 2);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "50 start value flow"));
}

TEST_F(Alarms, ACooldownLosesNoSilence) {
  start("cooldown: 2h");
  for (const int pause : {10, 40}) {
    report(10, 0.5);
    wait(pause);
  }
  report(100, 0.5);
  EXPECT_THAT(messages(), ElementsAre("15 start silent -", "135 start silent -", "135 end silent -"));
}

TEST_F(Alarms, AWaitingAlarmThatGetsWorseIsNotReportedAsEnded) {
  start("changes: true, cooldown: 3h");
  for (const double value : {1.2, 0.0, 1.2, 9.0, 9.0})
    for (int minute = 0; minute < 50; ++minute, wait(1)) see({{value, {"heat", "level", value, -1, 1}}}, 1);
  EXPECT_EQ(answers::event_sentence(last_),
            "pumps north: heat is 9; normal is -1 to 1 (since 02:30). "
            "earlier: heat is 1.2; normal is -1 to 1 (at 01:40)");
}

TEST_F(Alarms, AnOscillationFallsSilentAndALastingReversalIsSent) {
  start("changes: true");
  for (; minute_ < 700; wait(1)) see({{3, {"heat", "level", minute_ < 600 && minute_ % 60 < 30 ? 3.0 : -3.0, -1, 1}}}, 1);
  EXPECT_THAT(messages(),
              ElementsAre("0 start value heat", "30 start value heat", "76 start value heat", "602 start value heat"));
}

TEST_F(Alarms, AStandingAlarmHidesNoStopOfItsField) {
  start("changes: true");
  for (const double flow : {82, 30, 3})
    for (int minute = 0; minute < 20; ++minute, wait(1)) see({{std::abs(flow - 50) / 18, {"flow", "level", flow, 32, 68}}}, 1);
  see({{9, {"flow", "variation", 0.01, 1, 3}}}, 1);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "20 start value flow", "40 start value flow"));
}

TEST_F(Alarms, ANewSetPointIsOneAlarm) {
  start("changes: true");
  see({{1.02, {"heat", "mean_level", 62.04, 58, 62}}}, 1);
  see({{3.1, {"heat", "level", 67.02, 54, 66}}}, 1);
  EXPECT_THAT(messages(), ElementsAre("0 start value heat"));
}

TEST_F(Alarms, AFaultThatTurnsGrossOverSeveralReadingsIsSent) {
  start("cooldown: 12h");
  for (const double value : {-2.5, -4.5, -6.6, -6.6}) {
    see({{-value, {"flow", "level", value, -1, 1}}}, 1);
    wait(1);
  }
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "2 start value flow"));
}

TEST_F(Alarms, ARunWithoutStoredStateSendsWhatIsHeldWhenItStops) {
  start("changes: true");
  step_.emplace(publish_, "", now());
  step_->set_rules("pumps", {.is_recording = true}, now());
  for (const char* field : {"a", "b", "c", "d", "e", "f", "g", "h", "i"}) see({{2, {field, "level"}}}, 1);
  EXPECT_EQ(messages().size(), 8U);
  step_->stop();
  EXPECT_THAT(messages(), ElementsAre("0 start value i"));
}

// What a person who reads every message believes.
class Recipient {
 public:
  void read(const std::vector<answers::AlarmReport>& reports) {
    for (const auto& [type, alarm] : reports) {
      unnamed_since_.erase(alarm.field);
      if (type == answers::AlarmReport::Type::kEnd)
        EXPECT_EQ(believed_.erase(alarm.field), 1U);
      else
        believed_.insert(alarm.field);
    }
  }
  void check(const std::vector<answers::Alarm>& standing, std::int64_t now_ms) {
    const std::int64_t bound_ms = standing.size() < answers::kFloodAlarms ? 0 : answers::kSummaryInterval.count();
    for (const answers::Alarm& alarm : standing) {
      last_stood_[alarm.field] = now_ms;
      if (!believed_.contains(alarm.field)) unnamed_since_.try_emplace(alarm.field, now_ms);
    }
    for (const auto& [field, since] : unnamed_since_) EXPECT_LT(now_ms - since, bound_ms) << field;
    for (const std::string& field : believed_) EXPECT_LE(now_ms - last_stood_[field], bound_ms) << field;
    EXPECT_EQ(standing.empty(), believed_.empty() && unnamed_since_.empty());
  }

 private:
  std::set<std::string> believed_;
  answers::TimesByName unnamed_since_, last_stood_;
};

TEST_F(Alarms, UpdatesNameEveryFieldAndConvergeToTheTrueState) {
  for (unsigned seed = 0; seed < 30; ++seed) {
    std::mt19937 random(seed);
    std::map<std::string, answers::Counts> stored;
    Recipient recipient;
    Event notice = event_of(OutputArrays());
    notice.is_notice = notice.is_of_readings = true;
    for (int step = 0; step < 1200; ++step, notice.taken_ms += 300'000) {
      if (step == 0 || random() % 50 == 0)
        filter_.emplace(answers::AnswerFilter{.changes = true})
            .remember_in({[&](const std::string& key) { return stored[key]; },
                          [&](const std::string& key, const answers::Counts& counts) { stored[key] = counts; }});
      if (step < 900 && random() % (1 + seed) == 0) {
        const std::string field = std::to_string(random() % (20 - seed % 19));
        std::erase_if(notice.alarms, [&](const answers::Alarm& alarm) { return alarm.field == field; });
        const AlertReason reason{field, "level", std::array{1.5, 2.0, -5.0, 50.0}.at(random() % 4), -1, 1};
        if (random() % 2 == 0)
          notice.alarms.push_back({.value = "anomaly", .field = field, .start_ms = notice.taken_ms, .reason = reason});
      }
      if (const std::optional<Event> message = filter_->pass(notice)) recipient.read(message->reports);
      recipient.check(notice.alarms, notice.taken_ms);
      ASSERT_FALSE(HasFailure()) << "seed " << seed << ", step " << step;
    }
  }
}

TEST_F(Alarms, ABrokenRelationHidesNoMildFaultOfItsFieldNorTheReverse) {
  start("changes: true");
  for (const double later : {0.3, 1.1})
    for (int i = 0; i < 50; ++i, wait(1))
      see({{30, {"rpm", "relation"}}, {later, {"rpm", "level"}}, {30, {"amps", "level"}}, {later, {"amps", "relation"}}}, 4);
  EXPECT_THAT(messages(), ElementsAre("0 start value rpm", "0 start value amps", "50 start value amps", "50 start value rpm"));
}

TEST_F(Alarms, TheRecoveryOfAStuckFieldStartsNoAlarm) {
  start("changes: true");
  for (const auto& [check, count] : {std::pair("level", 15), {"stuck", 300}, {"mean_level", 5}}) {
    flow_check_ = check;
    report(count, 4);
  }
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "15 start value flow"));
}

TEST_F(Alarms, ACyclingLoadRepeatsNoSymptom) {
  start("changes: true");
  for (; minute_ < 2000; wait(1)) {
    const double load = std::cos(static_cast<double>(minute_) / 23);
    see({{1.1 * load, {"amps", "level", load}}, {9 * std::abs(load), {"amps", "relation", load}}}, 2);
  }
  EXPECT_THAT(messages(), ElementsAre("0 start value amps"));
}

TEST_F(Alarms, AFaultThatWorsensWithinABatchOfOneTimeIsSent) {
  start("changes: true");
  for (const double score : {1.2, 9.0, 90.0}) see({{score, {"flow", "level", score, -1, 1}}}, 1);
  EXPECT_EQ(messages().size(), 3U);
}

TEST_F(Alarms, AnUnlistedRelationIsNotBlamedOnTheStandingFault) {
  start("changes: true");
  for (const double relation : {0.3, 19.0})
    for (int i = 0; i < 300; ++i, wait(1)) see({{1.2, {"heat", "mean_level", 32, 10, 30}}, {relation, {"flow", "relation"}}}, 0);
  EXPECT_THAT(messages(), ElementsAre("0 start value heat", "300 start value -"));
}

TEST_F(Alarms, AStoredResultDoesNotDateTheEndOfSilenceBeforeItsStart) {
  start("changes: true");
  report(10, 0.5);
  Event stored = event_of(OutputArrays());
  wait(10);
  step_->see(stored, {{values_, 32}, true}, publish_, now());
  EXPECT_EQ(answers::event_sentence(last_), "pumps north: checked again");
}

TEST_F(Alarms, OnlyFieldsThatStartTogetherShareAMessage) {
  start("changes: true");
  report(10, 9, 2);
  EXPECT_EQ(last()["alarms"].size(), 2U);
  EXPECT_EQ(last()["answer"]["reasons"]["anomaly"]["field"], "flow");
  report(20, 9);
  report(1, 9, 1.1);
  EXPECT_THAT(messages(), ElementsAre("0 start value heat", "0 start value flow", "25 end value heat", "30 start value heat"));
}

TEST_F(Alarms, ASentenceBeginsWithTheWorstFieldAndNamesAll) {
  start("format: chat");
  see({{2, {"heat", "level"}}, {9, {"flow", "level"}}, {30, {"amps", "relation"}}, {20, {"rpm", "relation"}}}, 4);
  EXPECT_THAT(answers::event_sentence(last_),
              testing::MatchesRegex("pumps north: flow is .* heat is .* Also in alarm: amps, rpm"));
}

TEST_F(Alarms, AnAlarmStandsUntilItsFieldAndItsRelationAreCalmAlsoAcrossARestart) {
  for (const auto& [own, relation] : {std::pair(9.0, 20.0), {9, 20}, {0.3, 20}, {2, 20}, {0.3, 0.3}}) {
    start("changes: true");
    for (int i = 0; i < 100; ++i, wait(1)) see({{own, {"flow", "level", own}}, {relation, {"flow", "relation", relation}}}, 2);
  }
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "415 end value flow"));
}

TEST_F(Alarms, AScoreThatTheModelDoesNotListIsAnnouncedWhenItIsTheHighest) {
  start("changes: true");
  for (const double relation : {0.3, 19.0, 0.3})
    for (int i = 0; i < 50; ++i, wait(1)) see({{1.2, {"heat", "level"}}, {relation, {"flow", "relation"}}}, 1);
  EXPECT_THAT(messages(), ElementsAre("0 start value heat", "50 start value -"));
}

TEST_F(Alarms, AFieldBehindTheOnlyOneThatAModelNamesIsNotCalledNormal) {
  start("changes: true");
  for (const double flow : {0.3, 3.0, 0.3})
    for (int i = 0; i < 50; ++i, wait(1)) see({{2, {"heat", "level"}}, {flow, {"flow", "level"}}}, 0);
  EXPECT_THAT(messages(), ElementsAre("0 start value heat", "50 start value flow"));
}

TEST_F(Alarms, WhatStandsAfterACooldownIsSentThenAlsoAfterARestart) {
  start("changes: true, cooldown: 1h");
  report(1, 2);
  report(49, 0.5);
  start("changes: true, cooldown: 1h");
  report(200, 9);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "60 start value flow"));
}

TEST_F(Alarms, AResultIsNewsForAMinuteUnlessItsSensorIsKnownToReportRarely) {
  start("changes: true");
  const auto is_old_after = [&](minutes age) { return answers::is_old(0, 60'000 * age.count(), last_.usual_pause); };
  report(1, 2);
  EXPECT_TRUE(is_old_after(minutes(2)));
  for (const double flow : {2.0, 2.0, 20.0}) {
    wait(14);
    report(1, flow);
  }
  EXPECT_FALSE(is_old_after(minutes(20)));
  EXPECT_TRUE(is_old_after(minutes(31)));
}

TEST(SensorPace, WithGapNeverOnlyASteadySensorIsSilentBeforeADay) {
  answers::Pace steady, on_change;
  for (int n = 0; n < 8; ++n) {
    steady.record_arrival(SteadyTime(minutes(n)));
    on_change.record_arrival(SteadyTime(minutes(n * n)));
  }
  EXPECT_EQ(steady.timeout(Millis::max()), minutes(5));
  EXPECT_EQ(on_change.timeout(Millis::max()), std::chrono::days(1));
}

TEST_F(Alarms, ACooldownAloneReminds) {
  start("cooldown: 1h");
  report(130, 2);
  report(100, 0.5);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "60 reminder value flow", "120 reminder value flow"));
}

TEST_F(Alarms, AReminderGivesThePresentReading) {
  start("format: chat, cooldown: 1h");
  report(30, 1.1);
  report(40, 2);
  EXPECT_EQ(answers::event_sentence(last_),
            "pumps north: still in alarm: flow is now -41 (at 00:00: flow is 0; normal is 40 to 60)");
}

TEST_F(Alarms, AFieldThatFailsAgainWaitsForTheDigestUnlessTheScoreDoubles) {
  for (int round = 0; round < 8; ++round) {
    start("format: ntfy");
    report(5, 2, 1.5);
    report(195, 2);
  }
  EXPECT_THAT(messages(),
              ElementsAre("0 start value heat", "0 start value flow", "1440 start value heat", "1440 end value heat"));
  EXPECT_FALSE(rings());
  report(1, 2, 4);
  EXPECT_THAT(messages(), ElementsAre("1600 start value heat"));
  EXPECT_TRUE(rings());
  report(200, 0.3);
  EXPECT_THAT(messages(), ElementsAre("1676 end value flow"));
  EXPECT_EQ(answers::event_sentence(last_), "pumps north: all is normal again at 02:56");
  EXPECT_FALSE(rings());
  report(1, 1.1);
  EXPECT_THAT(messages(), ElementsAre("1801 start value flow"));
}

TEST_F(Alarms, APauseInARecordingDelaysOnlyOneDigest) {
  rules_.is_recording = true;
  start("format: chat");
  for (const int pause : {0, 3000, 0}) {
    report(100, 2);
    report(1, 2, 1.5);
    report(20, 2);
    wait(pause);
  }
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "100 start value heat", "3242 start value heat",
                                      "3242 end value heat", "3342 start value heat"));
}

TEST_F(Alarms, NewFieldsAreHourlyAfterThreeMessagesAndSilenceDoesNotWait) {
  std::vector<FieldScore> scores;
  for (const char* field : {"a", "b", "c", "d", "e"}) {
    if (minute_ % 4 == 0) start("format: chat");
    scores.push_back({2, {field, "level", 2, -1, 1}});
    see(scores, scores.size());
    wait(1);
  }
  wait(200);
  EXPECT_THAT(messages(), ElementsAre("0 start value a", "1 start value b", "2 start value c", HasSubstr("start silent"),
                                      "62 start value d", "62 start value e"));
  EXPECT_TRUE(rings());
}

TEST_F(Alarms, AnIncidentEndsWithANewModelOrOutsideTheHours) {
  start("format: chat, hours: [00:00-01:00, 08:00-09:00]");
  report(10, 2);
  model_ = "second";
  report(5, 0.3);
  report(60, 2);
  report(300, 0.3);
  report(120, 2);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "10 end value flow", "15 start value flow", "480 start value flow"));
}

TEST_F(Alarms, AnIncidentContinuesAlarmsThatWereToldOneByOne) {
  start("changes: true");
  report(10, 2);
  start("changes: true, format: chat");
  report(10, 2);
  report(100, 0.3);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "95 end value flow"));
}

TEST_F(Alarms, ACameraThatIsOfflineAllNightSendsTwoMessages) {
  start("format: ntfy, classes: [person], visits: true, cooldown: 5min");
  for (const int pause : {1, 1, 1, 480, 1}) {
    Event frame = event_of(answers::one_frame({}));
    step_->see(frame, {.is_watched = true}, publish_, now());
    wait(pause);
  }
  EXPECT_THAT(messages(), ElementsAre("9 start silent -", "483 end silent -"));
  EXPECT_EQ(answers::event_sentence(last_), "pumps north: online again at 08:03");
}

TEST_F(Alarms, AForgottenSensorIsNeitherSilentNorInItsOldIncident) {
  start("format: chat");
  report(10, 2);
  EXPECT_FALSE(step_->forget("pumps", "south", now()));
  EXPECT_TRUE(step_->forget("pumps", "north", now()));
  start("format: chat");
  wait(20);
  report(1, 2);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "30 start value flow"));
}

TEST_F(Alarms, WhatStandsAfterQuietHoursIsSentThen) {
  start("format: chat, hours: 01:00-02:00");
  report(10, 2);
  wait(100);
  EXPECT_THAT(messages(), ElementsAre("60 start value flow", "60 start silent -"));
}

TEST_F(Alarms, ARestartRepeatsNothingAndForgetsNoSensor) {
  start("changes: true");
  report(10, 2);
  start("changes: true");
  report(10, 0.9);
  start("changes: true");
  wait(10);
  start("changes: true");
  wait(10);
  report(20, 0.5);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "26 start silent -", "40 end silent -", "55 end value flow"));
}

TEST_F(Alarms, ANewModelOrARemovedThresholdEndsTheAlarm) {
  start("changes: true");
  report(5, 2);
  model_ = "second";
  report(5, 0.95);
  report(5, 2);
  values_.clear();
  report(1, 2);
  EXPECT_THAT(messages(), ElementsAre("0 start value flow", "5 end value flow", "10 start value flow", "15 end value flow"));
}

TEST_F(Alarms, SilenceFollowsThePaceOrTheGap) {
  start("changes: true, classes: [anomaly]");
  report(10, 0.5);
  wait(10);
  EXPECT_EQ(last()["answer"]["alerts"].dump(), R"(["not_checked"])");
  EXPECT_EQ(answers::event_sentence(last_), "pumps north: not checked: silent for over 5 min (since 00:15)");
  step_->set_rules("pumps", {.gap = minutes(30)}, now());
  report(10, 0.5);
  wait(40);
  EXPECT_THAT(messages(), ElementsAre("15 start silent -", "20 end silent -", "60 start silent -"));
}

TEST_F(Alarms, StreamsAndEndedTasksGetNoNotice) {
  start("format: json");
  report(2, 2);
  wait(20);
  EXPECT_THAT(messages(), ElementsAre("0 result", "1 result"));
  start("changes: true");
  step_->set_running({});
  wait(20);
  EXPECT_THAT(messages(), IsEmpty());
  EXPECT_FALSE(std::filesystem::exists(file_));
}

TEST_F(Alarms, ADeadFieldIsNamedOnceAndInOrder) {
  start("changes: true");
  step_->see_unchecked("pumps", "gateway", {"north", {"heat"}, 3, {"heat"}, midnight_ms_ + 150'000}, now());
  report(10, 0.5);
  send_without(1, {"flow"});
  wait(30);
  EXPECT_THAT(messages(), ElementsAre("2 start dead_field heat", "3 end dead_field heat", "15 start dead_field flow"));
}

TEST_F(Alarms, ADeadFieldHidesNeitherAnotherNorSilence) {
  start("changes: true");
  report(10, 0.5);
  send_without(10, {"heat"});
  send_without(2, {"flow", "heat"});
  send_without(8, {"heat"});
  send_without(10, {"flow", "heat"});
  start("changes: true");
  send_without(10, {"flow"});
  wait(10);
  send_without(10, {"flow"});
  EXPECT_THAT(answers::event_sentence(last_), HasSubstr("readings arrive again"));
  report(1, 0.5);
  EXPECT_THAT(messages(), ElementsAre("15 start dead_field heat", "37 start dead_field flow", "47 end dead_field heat",
                                      "55 start silent -", "67 end silent -", "70 end dead_field flow"));
}

TEST_F(Alarms, ATaskWithoutAnyReadingIsSilentAfterItsGap) {
  rules_.gap = minutes(3);
  for (int round = 0; round < 2; ++round) {
    start("changes: true, classes: [anomaly]");
    step_->expect("pumps", "gateway", true, now());
    wait(10);
  }
  EXPECT_THAT(answers::event_sentence(last_), HasSubstr("pumps: not checked: no result yet, and silent for over 3 min"));
  send_without(31, {});
  report(10, 0.5);
  EXPECT_THAT(messages(), ElementsAre("4 start silent -", "51 end silent -"));
}

TEST_F(Alarms, AFirstWindowMayTakeLongButMustNotStall) {
  start("changes: true");
  step_->expect("pumps", "gateway", true, now());
  send_without(200, {});
  wait(10);
  EXPECT_THAT(messages(), ElementsAre("205 start silent -"));
}

TEST_F(Alarms, AFieldOrACameraThatNeverWorkedIsReported) {
  start("format: chat");
  step_->expect("door", "gateway", false, now());
  send_without(10, {"heat"});
  EXPECT_THAT(messages(), ElementsAre("3 start silent -", "6 start dead_field heat"));
}

TEST_F(Alarms, ACameraNotifiesOfArrivalsAndOfSilence) {
  const auto watch = [&](const char* keys) {
    start(keys);
    for (int second = 0; second < 200; ++second) {
      Event frame = event_of(answers::one_frame({answers::box_named("person", 0.9)}));
      frame.taken_ms += std::int64_t{1000} * second;
      step_->see(frame, {.is_watched = true}, publish_, now() + seconds(second));
    }
    wait(10);
    return messages();
  };
  EXPECT_THAT(watch("changes: true"), ElementsAre("0 result"));
  EXPECT_THAT(watch("format: ntfy, classes: [person]"), ElementsAre("10 result", "14 start silent -"));
  EXPECT_THAT(watch("format: chat, visits: true"), ElementsAre("24 start silent -"));
  EXPECT_THAT(watch("cooldown: 1h, score: 0.5"), ElementsAre("30 result"));
  EXPECT_THAT(watch("cooldown: 1h, score: 0.5"), IsEmpty()) << "the cooldown outlasts the restart";
}

TEST_F(Alarms, Version1StillOpensAndADamagedLineCostsOnlyItself) {
  const std::string sample =
      read_file(std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/alarms-1/fleet.yaml.state.answers.alarms",
                1 << 20)
          .value();
  ASSERT_TRUE(write_file_atomic(file_, sample + "{\"task\": 7}\n"));
  start("changes: true");
  wait(1);
  EXPECT_THAT(messages(), testing::Contains("1 start value flow"));
}

TEST_F(Alarms, AStoredIncidentSendsWhatWaitedWithItsEnd) {
  const std::string path =
      std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/incident-1/fleet.yaml.state.answers.changes";
  const nlohmann::json sample = nlohmann::json::parse(read_file(path, 1 << 20).value());
  start("format: ntfy");
  midnight_ms_ = sample["reported"].front()["sent"];
  for (const auto& entry : sample["reported"].items())
    if (const std::size_t at = entry.key().find("pumps/gateway/north"); at != std::string::npos)
      memory_->set("sink " + entry.key().substr(at), entry.value().get<answers::Counts>());
  report(130, 0.3);
  EXPECT_THAT(messages(), ElementsAre(HasSubstr("start value flow"), HasSubstr("end value flow")));
  EXPECT_FALSE(rings());
}

TEST_F(Alarms, StoredSymptomsAreNotAnnouncedAgain) {
  std::filesystem::copy_file(std::string(std::getenv("TIDELINE_SOURCE_DIR")) + "/tests/stored/alarms-1/symptoms.alarms", file_);
  start("changes: true");
  see({{9, {"amps", "level", 20}}, {9, {"amps", "relation", 20}}, {9, {"rpm", "relation", 1000}}}, 3);
  ASSERT_EQ(standing_.size(), 2U);
  for (const answers::Alarm& alarm : standing_) EXPECT_NE(alarm.start_ms, midnight_ms_) << alarm.field;
}

TEST(Pace, IsLearnedFromSlowSensorsAndNotFromAnOutageOrABatch) {
  const auto after = [](std::initializer_list<int> readings) {
    answers::Pace pace;
    for (const int each : readings) pace.record_arrival(SteadyTime(seconds(each)));
    return pace;
  };
  EXPECT_TRUE(after({0, 6, 12, 60, 66, 72, 120, 126, 132}).covers(SteadyTime(seconds(185))));
  EXPECT_FALSE(after({0, 60, 120}).covers(SteadyTime(seconds(241))));
  EXPECT_FALSE(after({0, 1, 2, 3600}).covers(SteadyTime(seconds(3611))));
  EXPECT_FALSE(after({}).covers({}));
  EXPECT_EQ(after({0, 1, 2, 3600}).timeout(), seconds(30));
  EXPECT_EQ(after({0, 0, 0, 300, 300, 300}).timeout(), seconds(1500));
  EXPECT_EQ(after({0, 0, 0}).timeout(), minutes(120));
}

TEST(Chat, NamesMentionNobody) {
  const Event event = answers::with_result({.task = "pumps", .sensor = "<!channel> @everyone *a*"}, OutputArrays());
  const nlohmann::json body = nlohmann::json::parse(answers::chat_content(event, 0).body);
  for (const char* key : {"text", "content", "message"}) EXPECT_EQ(body.value(key, "@").find_first_of("<@"), std::string::npos);
  EXPECT_THAT(body.value("content", ""), HasSubstr("\\*a\\*"));
  EXPECT_FALSE(answers::parse_answer_sink("{post: 'http://127.0.0.1/', format: chat, picture: true}"));
}

TEST(ReadingArchive, AFirstWindowShowsWhatStoodBeforeItsAlarm) {
  const TempFolder site = TempFolder::make("tideline-test").value();
  ASSERT_TRUE(make_folders(site.path() + "/readings"));
  ASSERT_TRUE(write_file_atomic(site.path() + "/readings/quota", "20kB\n"));
  ReadingArchive(site.path())
      .add({.task = "pumps", .taken_ms = 9, .alarms = {{.start_ms = 5}, {.start_ms = 9}}}, {"flow"},
           std::vector{1.0F, 2.0F, 3.0F}, true);
  EXPECT_THAT(series::parse_kept_readings(read_file(kept_files(site.path()).at(0), 20'000).value(), "").value().batches,
              ElementsAre(series::KeptBatch{"", 5, {1, 2}}, series::KeptBatch{"", 9, {3}}));
}

TEST(ReadingArchive, KeepsTheNewestWithinItsQuotaAndSurvivesATornEnd) {
  const TempFolder site = TempFolder::make("tideline-test").value();
  ReadingArchive archive(site.path());
  const auto add = [&](int value) {
    archive.add({.task = "pumps"}, {"flow"}, std::vector<float>(100, static_cast<float>(value)));
    archive.flush();
  };
  add(0);
  EXPECT_THAT(kept_files(site.path()), IsEmpty());
  ASSERT_TRUE(make_folders(site.path() + "/readings"));
  ASSERT_TRUE(write_file_atomic(site.path() + "/readings/quota", "20kB\n"));
  for (int value = 1; value <= 100; ++value) add(value);
  Bytes total = 0;
  for (const std::string& file : kept_files(site.path())) total += std::filesystem::file_size(file);
  EXPECT_THAT(total, testing::AllOf(testing::Gt(18'000U), testing::Le(20'000U)));
  std::string bytes = read_file(kept_files(site.path(), "pumps").back(), total).value();
  EXPECT_EQ(series::parse_kept_readings(bytes, "")->batches.back().values.back(), 100);
  bytes.back() = 0;
  const series::KeptReadings torn = series::parse_kept_readings(bytes, "").value();
  EXPECT_FALSE(torn.is_whole);
  EXPECT_EQ(torn.batches.back().values.back(), 99);
}

}  // namespace
}  // namespace tideline::alarms
