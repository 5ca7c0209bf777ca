// Goal: a sink alerts only in its hours, once per cooldown, and in words. Method: events with capture times of the test's own, in
// a time zone that is given by its rule, so that no zone database is needed.
#include <cstdlib>
#include <ctime>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "runtime/sinks/backlog.h"
#include "runtime/sinks/delivery_fixture.h"
#include "runtime/sinks/destination.h"
#include "runtime/sinks/event_filter.h"
#include "runtime/sinks/event_fixture.h"
#include "runtime/sinks/event_queue.h"
#include "runtime/sinks/post_content.h"

namespace tideline::answers {
namespace {

class AlertsTest : public DeliveryFixture {
 protected:
  // Central Europe. In 2026 summer time begins on 29 March and ends on 25 October, both at 01:00 UTC.
  AlertsTest() {
    if (const char* zone = std::getenv("TZ")) earlier_zone_ = zone;
    ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
  }
  ~AlertsTest() override {
    if (earlier_zone_) {
      ::setenv("TZ", earlier_zone_->c_str(), 1);
    } else {
      ::unsetenv("TZ");
    }
  }

  // "01-15 21:00:00", in 2026.
  static std::int64_t utc(const std::string& time) {
    std::tm parts{};
    EXPECT_NE(::strptime(("2026-" + time).c_str(), "%Y-%m-%d %H:%M:%S", &parts), nullptr);
    return std::int64_t{1000} * ::timegm(&parts);
  }
  static AnswerFilter filter_of(const std::string& keys) { return parse_answer_sink("{file: a, " + keys + "}").value().filter; }
  static Event frame(const std::vector<std::string>& labels, std::int64_t ms, const std::string& task = "door") {
    std::vector<Detection> boxes;
    boxes.reserve(labels.size());
    for (const std::string& label : labels) boxes.push_back(box_named(label, 0.9));
    return with_result({.task = task, .source = "cam1", .taken_ms = ms}, one_frame(boxes));
  }
  static Event visit(Visit::Type type, const std::string& zone, std::int64_t start_ms, std::int64_t ms) {
    Event event = frame({"person"}, ms);
    event.visit = {.type = type, .zone = zone, .label = "person", .start_ms = start_ms, .labels = {{.label = "person"}}};
    event.line = event_json(event);
    return event;
  }
  static Event reading(std::optional<bool> is_alert, std::int64_t ms) {
    OutputArrays outputs;
    NamedValue& value = outputs.named.emplace_back();
    value.name = "level";
    value.is_alert = is_alert;
    Event event{.task = "pumps", .source = "gw", .taken_ms = ms, .sensor = "north"};
    if (is_alert.value_or(false)) event.alarms.push_back({.value = "level"});
    return with_result(event, outputs);
  }

  std::optional<std::string> earlier_zone_;
};

TEST_F(AlertsTest, HoursCrossMidnightAndFollowSummerTime) {
  EventFilter night(filter_of("hours: 22:00-06:00"));
  for (const char* time : {"01-15 21:00:00", "01-15 23:00:00", "01-16 04:59:59", "07-15 20:00:00", "07-16 03:59:59"})
    EXPECT_TRUE(night.pass(frame({}, utc(time)))) << time;
  for (const char* time : {"01-15 20:59:59", "01-16 05:00:00", "01-16 12:00:00", "07-15 19:59:59", "07-16 04:00:00"})
    EXPECT_FALSE(night.pass(frame({"person"}, utc(time)))) << time;

  const auto minutes = [](const std::string& hours, const char* noon) {
    const AnswerFilter filter = filter_of("hours: " + hours);
    int count = 0;
    for (std::int64_t i = 0; i < 1440; ++i) count += is_within(filter.hours, utc(noon) + (i * 60'000)) ? 1 : 0;
    return count;
  };
  EXPECT_EQ(minutes("22:00-06:00", "03-28 12:00:00"), 7 * 60);
  EXPECT_EQ(minutes("22:00-06:00", "10-24 12:00:00"), 9 * 60);
  EXPECT_EQ(minutes("02:00-02:30", "03-28 12:00:00"), 0);
  EXPECT_EQ(minutes("02:00-02:30", "10-24 12:00:00"), 60);
  EXPECT_EQ(minutes("[6:00-6:10, 23:00-24:00]", "01-15 12:00:00"), 70);
  EXPECT_EQ(minutes("23:00-00:00", "01-15 12:00:00"), 60);
  EXPECT_EQ(minutes("00:00-24:00", "01-15 12:00:00"), 1440);
}

TEST_F(AlertsTest, TheStartOfAVisitDecidesForItsEnterAndItsLeave) {
  EventFilter night(filter_of("visits: true, hours: 22:00-06:00"));
  const std::int64_t before_ten = utc("01-15 20:59:00"), before_six = utc("01-16 04:59:00");
  for (const Visit::Type type : {Visit::Type::kEnter, Visit::Type::kLeave}) {
    EXPECT_FALSE(night.pass(visit(type, "drive", before_ten, before_ten + 120'000)));
    EXPECT_TRUE(night.pass(visit(type, "drive", before_six, before_six + 120'000)));
  }
}

TEST_F(AlertsTest, EachPeriodOfChangesBeginsWithAnEmptyScene) {
  EventFilter night(filter_of("changes: true, hours: 22:00-06:00"));
  EXPECT_TRUE(night.pass(frame({"person"}, utc("01-16 04:59:58"))));
  EXPECT_FALSE(night.pass(frame({"person"}, utc("01-16 04:59:59"))));
  EXPECT_FALSE(night.pass(frame({}, utc("01-16 12:00:00"))));
  EXPECT_TRUE(night.pass(frame({"person"}, utc("01-16 21:00:00"))));
  EXPECT_EQ(memory_prefix("key", filter_of("classes: [a, b]")), "key a,b ");
  EXPECT_EQ(memory_prefix("key", filter_of("zones: [z]")), "key  z ");
  EXPECT_EQ(memory_prefix("key", filter_of("hours: 1:00-2:00")), "key  01:00-02:00 ");
}

TEST_F(AlertsTest, ACooldownIsOfOneClassAtOneCamera) {
  EventFilter filter(filter_of("cooldown: 1min"));
  EXPECT_FALSE(filter.pass(frame({}, 0)));
  EXPECT_TRUE(filter.pass(frame({"car"}, 1'000)));
  EXPECT_FALSE(filter.pass(frame({"car", "car"}, 2'000)));
  EXPECT_FALSE(filter.pass(frame({"car"}, 900))) << "a result that was overtaken";
  EXPECT_TRUE(filter.pass(frame({"car"}, 2'000, "yard")));
  EXPECT_TRUE(filter.pass(frame({"car", "person"}, 3'000)));
  EXPECT_FALSE(filter.pass(frame({"car", "person"}, 62'999)));
  EXPECT_TRUE(filter.pass(frame({"person"}, 63'000)));
  EXPECT_TRUE(filter.pass(frame({"person"}, 10'000))) << "the clock was set back";
  EXPECT_FALSE(filter.pass(frame({"person"}, 11'000)));
}

TEST_F(AlertsTest, ACooldownPassesArrivalsAndAlertsOnly) {
  EventFilter visits(filter_of("visits: true, cooldown: 1min"));
  EXPECT_TRUE(visits.pass(visit(Visit::Type::kEnter, "drive", 0, 0)));
  EXPECT_FALSE(visits.pass(visit(Visit::Type::kEnter, "drive", 5'000, 5'000)));
  EXPECT_TRUE(visits.pass(visit(Visit::Type::kEnter, "porch", 6'000, 6'000)));
  EXPECT_FALSE(visits.pass(visit(Visit::Type::kLeave, "drive", 0, 70'000)));
  EXPECT_TRUE(visits.pass(visit(Visit::Type::kEnter, "drive", 71'000, 71'000)));

  // A person is there for 10 s of every 25 s.
  EventFilter changes(filter_of("changes: true, cooldown: 1min"));
  std::vector<std::int64_t> alerts;
  for (std::int64_t second = 0; second < 160; ++second)
    if (changes.pass(frame(std::vector<std::string>(second % 25 < 10 ? 1 : 0, "person"), second * 1000),
                     SteadyTime(std::chrono::seconds(second))))
      alerts.push_back(second);
  EXPECT_THAT(alerts, testing::ElementsAre(0, 75, 150));

  EventFilter sensors(filter_of("cooldown: 1min"));
  EXPECT_FALSE(sensors.pass(reading(false, 0)));
  EXPECT_TRUE(sensors.pass(reading(true, 1'000)));
  EXPECT_FALSE(sensors.pass(reading(true, 2'000)));
  EXPECT_TRUE(sensors.pass(reading(std::nullopt, 3'000)));
  EXPECT_FALSE(sensors.pass(reading(std::nullopt, 4'000)));
}

// A notification sink that keeps its memory across restarts, and the tracker's part.
class NotifiedScene {
 public:
  explicit NotifiedScene(AnswerFilter filter) : written_(std::move(filter)) { restart(); }
  void restart() {
    filter_ = std::make_unique<EventFilter>(written_, true);
    filter_->remember_in({.load = [this](const std::string& key) { return stored_[key]; },
                          .store = [this](const std::string& key, const Counts& counts) { stored_[key] = counts; }});
  }
  // Whether it is sent. An empty `reason`: an enter.
  bool notifies(const std::string& id, const std::string& reason = "") {
    Event event = with_result({.task = "door", .taken_ms = now_ms_}, one_frame({box_named("car", 0.9)}));
    event.visit = {.type = reason.empty() ? Visit::Type::kEnter : Visit::Type::kLeave,
                   .id = id,
                   .zone = "frame",
                   .label = "car",
                   .start_ms = now_ms_,
                   .reason = reason,
                   .labels = {{.label = "car"}}};
    return filter_->pass(event).has_value();
  }
  void watch(int seconds) {
    for (; seconds > 0; --seconds, now_ms_ += 1'000) {
      Event event = with_result({.task = "door", .taken_ms = now_ms_}, one_frame({box_named("car", 0.9)}));
      event.is_tracked = true;
      EXPECT_FALSE(filter_->pass(event)) << "a frame is no visit";
    }
  }

 private:
  AnswerFilter written_;
  std::map<std::string, Counts> stored_;
  std::unique_ptr<EventFilter> filter_;
  std::int64_t now_ms_ = 0;
};

TEST_F(AlertsTest, EachVisitorIsAnnouncedAndOnlyADepartureIsALeave) {
  for (const std::string keys : {"score: 0", "visits: true", "changes: true"}) {
    NotifiedScene scene(filter_of(keys));
    for (const std::string reason : {"left", "lost", "stopped", "timeout", "crash", "zone_removed"}) {
      EXPECT_TRUE(scene.notifies(reason)) << keys;
      scene.watch(5);
      EXPECT_EQ(scene.notifies(reason, reason), keys != "score: 0" && (reason == "left" || reason == "lost")) << keys << reason;
    }
  }
}

TEST_F(AlertsTest, AParkedCarIsNoNewsAfterAnInterruption) {
  NotifiedScene scene({});
  EXPECT_TRUE(scene.notifies("a"));
  scene.watch(90);
  EXPECT_FALSE(scene.notifies("a", "timeout"));
  EXPECT_FALSE(scene.notifies("b")) << "the camera is back";
  for (const int seconds : {5, 30}) {
    scene.watch(seconds);
    scene.restart();
    EXPECT_FALSE(scene.notifies("c")) << seconds;
  }
  EXPECT_TRUE(scene.notifies("d")) << "a second car";
  scene.restart();
  scene.watch(10);
  EXPECT_TRUE(scene.notifies("e")) << "it has come after the restart";
}

TEST_F(AlertsTest, AClassThatComesAndGoesIsOneArrival) {
  EventFilter filter({}, true);
  std::vector<std::int64_t> messages;
  for (std::int64_t second = 0; second < 400; ++second) {
    const bool barks = second % 10 == 0 && (second < 200 || second >= 300);
    if (filter.pass(frame(std::vector<std::string>(barks ? 1 : 0, "dog"), second * 1000),
                    SteadyTime(std::chrono::seconds(second))))
      messages.push_back(second);
  }
  EXPECT_THAT(messages, testing::ElementsAre(0, 300));
}

TEST_F(AlertsTest, SettingsAreWrittenBackOrRefused) {
  const AnswerFilter filter = filter_of("hours: [22:00 - 6:00, 12:00-24:00], cooldown: 24h");
  EXPECT_EQ(filter_of(fmt::format("{}", fmt::join(filter_keys(filter), ", "))), filter);
  for (const char* key : {"cooldown: 5min", "cooldown: 90s", "cooldown: 1500ms"})
    EXPECT_THAT(filter_keys(filter_of(key)), testing::ElementsAre(key));
  for (const char* keys :
       {"hours: 22-6", "hours: 22:00", "hours: 22:60-23:00", "hours: 24:00-01:00", "hours: 01:00-24:01", "hours: 8:00-08:00",
        "hours: []", "hours: {from: 1}", "hours: 10pm-6am", "hours: +1:00-2:00", "hours: 1:00-2:00-3:00", "cooldown: 5",
        "cooldown: 0s", "cooldown: -1s", "cooldown: 25h", "cooldown: [1s]", "format: ntfy", "picture: true"})
    EXPECT_FALSE(parse_answer_sink(fmt::format("{{file: a, {}}}", keys))) << keys;
  EXPECT_FALSE(parse_answer_sink("{post: 'http://127.0.0.1/a', format: xml}"));
  for (const char* keys : {"hours: 22:00-06:00", "cooldown: 1min", "picture: true"}) {
    const auto sink = read_node_sink(parse_yaml(fmt::format("{{node_sink: phone, {}}}", keys), "fleet.yaml").value());
    ASSERT_FALSE(sink) << keys;
    EXPECT_THAT(sink.error().message, testing::HasSubstr("node's file of sinks"));
  }
}

TEST_F(AlertsTest, ASentenceSaysWhatAndWhen) {
  const std::int64_t time = utc("07-15 21:41:07");
  EXPECT_EQ(event_sentence(visit(Visit::Type::kEnter, "drive", time, time)), "door: person entered drive at 23:41");
  EXPECT_EQ(event_sentence(visit(Visit::Type::kLeave, "frame", time, time)), "door: person left at 23:41");
  EXPECT_EQ(event_sentence(frame({"person", "car", "person"}, time)), "door: car, 2 person at 23:41");
  EXPECT_EQ(event_sentence(frame({}, time)), "door: nothing at 23:41");
  EXPECT_EQ(event_sentence(reading(true, time)), "pumps north: level in alert at 23:41");
  EXPECT_EQ(event_sentence(reading(false, time)), "pumps north: no alert at 23:41");
  EXPECT_LT(event_sentence(frame({std::string(10'000, 'a')}, time)).size(), 400U);
  for (const char* line : {"", "7", "[]", R"({"answer": {"boxes": 1, "classes": "a", "alerts": [{}]}, "time": 1})"})
    EXPECT_THAT(event_sentence({.task = "door", .line = line}), testing::StartsWith("door: ")) << line;
}

TEST_F(AlertsTest, ALateNotificationHasItsDate) {
  const std::int64_t time = utc("07-15 22:41:07");
  EXPECT_EQ(ntfy_content(frame({"person"}, time), "", time + 60'000).body, "door: person at 00:41");
  EXPECT_EQ(ntfy_content(frame({"person"}, time), "", time + 600'000).body, "door: person at 00:41 (as of 2026-07-16 00:41)");
}

TEST_F(AlertsTest, APictureIsAddedToTheJson) {
  const Event event = frame({"person"}, 0);
  EXPECT_EQ(json_content(event, "").body, event.line);
  nlohmann::json expected = nlohmann::json::parse(event.line);
  expected["snapshot"] = "/9gA4A==";
  EXPECT_EQ(nlohmann::json::parse(json_content(event, std::string("\xff\xd8\x00\xe0", 4)).body), expected);
  const auto destination = [](const char* entry) { return destination_of(parse_answer_sink(entry).value(), "store"); };
  EXPECT_NE(destination("{post: 'http://127.0.0.1/a'}"), destination("{post: 'http://127.0.0.1/a', picture: true}"));
}

TEST_F(AlertsTest, AnOutageKeepsEveryEventAndALimitedNumberOfPictures) {
  SinkHealth health("hook", "post");
  EventQueue queue(path("spool"), {.loaded_bytes = 7'100}, health);
  const auto picture = std::make_shared<const std::string>(1'000, 'x');
  for (std::uint64_t i = 1; i <= 20; ++i) queue.push({.task = "door", .line = std::to_string(i), .picture = picture}, i);
  ASSERT_TRUE(eventually([&] { return !queue.first_unsecured(); }));
  EXPECT_GT(queue.peek({}).size(), 1U) << "probes need events behind the first";
  int events = 0, pictures = 0;
  ASSERT_TRUE(eventually([&] {
    const EventQueue::Entries entries = queue.peek({});
    for (const auto& entry : entries) {
      EXPECT_EQ(entry->event.line, std::to_string(++events));
      pictures += entry->event.picture ? 1 : 0;
    }
    queue.remove(entries);
    return events == 20;
  }));
  EXPECT_EQ(pictures, 7);
}

TEST_F(AlertsTest, AnEditKeepsCooldownsAndQueuedPictures) {
  const AnswerSink hook = parse_answer_sink("{post: 'http://127.0.0.1:9/', picture: true, cooldown: 1min}").value();
  AnswerSink of_sensors = hook;
  of_sensors.picture = false;
  const OutletOptions held{.is_site = true, .may_send = [] { return false; }};
  const auto person = [](std::int64_t ms, const std::string& task) {
    Event event = frame({"person"}, ms, task);
    event.picture = std::make_shared<const std::string>(task);
    return event;
  };
  const auto before = open({hook}, held);
  before->publish(0, person(1'000, "door"));
  Backlog backlog = before->hand_over({});
  const auto after = Outlet::open({of_sensors, hook}, path("store"), held, &backlog).value();
  after->publish(1, person(2'000, "door"));
  after->publish(0, person(2'000, "yard"));
  ASSERT_EQ(after->sink_statuses().size(), 1U);
  EXPECT_EQ(status(*after).queued, 2U);
  const std::vector<Event> with_pictures = after->hand_over({}).queues.at(0).with_pictures;
  ASSERT_EQ(with_pictures.size(), 1U);
  EXPECT_EQ(*with_pictures[0].picture, "door");
}

}  // namespace
}  // namespace tideline::answers
