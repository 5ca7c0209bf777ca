// Times are written with the C library from known moments, which must come back.
#include "core/series/source_clock.h"

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <iomanip>
#include <sstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/series/reading_keys.h"
#include "core/series/reading_parser.h"
#include "core/series/time_cells.h"

namespace tideline::series {
namespace {

using Seconds = std::vector<double>;
using Texts = std::vector<std::string>;

// 01:00 UTC on 27 October and on 31 March 2024, when clocks in Central Europe changed, and midnight before 2 February.
constexpr double kAutumn = 1'729'990'800;
constexpr double kSpring = 1'711'846'800;
constexpr double kWinter = 1'706'828'400;

Seconds every(double step, double from, double to) {
  Seconds all;
  for (double each = from; each <= to; each += step) all.push_back(each);
  return all;
}

Texts local_texts(const Seconds& moments, const char* format = "%d.%m.%Y %H:%M:%S") {
  Texts texts;
  for (const double moment : moments) {
    const auto seconds = static_cast<std::time_t>(moment);
    std::tm parts{};
    std::ostringstream text;
    text << std::put_time(::localtime_r(&seconds, &parts), format);
    texts.push_back(text.str());
  }
  return texts;
}

Texts backwards(Texts texts) {
  std::ranges::reverse(texts);
  return texts;
}

struct Times {
  Seconds seconds;
  std::string dated;  // 'd' for each date, 'u' for each other time
  std::string problem;

  TakeReading take() {
    return [this](const Reading& reading) {
      if (reading.time) seconds.push_back(reading.time->ms / 1e3);
      if (reading.time) dated += reading.time->is_date ? 'd' : 'u';
      problem += reading.why;
      return true;
    };
  }
};

Times times_of_file(const Texts& cells, ReadingFormat format = {}, const std::string& column = "time") {
  std::string text = column + ",x\n";
  for (const std::string& cell : cells) text += cell + ",1\n";
  format.width = 1;
  Times times;
  if (const auto done = parse_readings(text, "f.csv", format, times.take()); !done) times.problem = done.error().message;
  return times;
}

// One message for each cell. `wall`: of the first, in seconds.
Times times_of_messages(const Texts& cells, double apart = 0.001, double wall = kAutumn + 1e7, ReadingFormat format = {}) {
  format.width = 1;
  SourceClock clock(format);
  Times times;
  for (std::size_t i = 0; i < cells.size(); ++i) {
    const double elapsed_ms = 1e3 * apart * static_cast<double>(i);
    parse_message(
        R"({"x":1,"time":")" + cells[i] + "\"}", format, clock,
        {.at = SteadyTime() + std::chrono::duration_cast<Nanos>(Millis(elapsed_ms)), .wall_ms = 1e3 * wall + elapsed_ms},
        times.take());
  }
  return times;
}

Texts numbers(std::int64_t first, std::int64_t step, std::int64_t count) {
  Texts texts;
  for (std::int64_t i = 0; i < count; ++i) texts.push_back(std::to_string(first + i * step));
  return texts;
}

class SourceTimes : public testing::Test {
  void SetUp() override {
    ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    ::tzset();
  }
};

TEST_F(SourceTimes, OrderResolvesSummerTime) {
  for (const double change : {kAutumn, kSpring})
    for (const double step : {300, 420, 1800, 3600}) {
      const Seconds moments = every(step, change - 10'800, change + 10'800);
      const Texts texts = local_texts(moments);
      EXPECT_EQ(times_of_file(texts).seconds, moments) << step;
      EXPECT_EQ(times_of_file(backwards(texts)).seconds, moments) << step;
      EXPECT_EQ(times_of_messages(texts).seconds, moments) << step;
    }
  // Files that end in the first pass, or are irregular.
  for (const Seconds& moments : {every(300, kAutumn - 7200, kAutumn - 900),
                                 Seconds{kAutumn - 4000, kAutumn - 2700, kAutumn - 2400, kAutumn + 500, kAutumn + 1000}})
    EXPECT_EQ(times_of_file(local_texts(moments)).seconds, moments);
  // The setting gives the pass in which a file begins.
  const Seconds both = every(300, kAutumn - 900, kAutumn + 7200);
  EXPECT_THAT(times_of_file(local_texts(both)).problem, testing::HasSubstr("set `repeated_hour: first`"));
  EXPECT_EQ(times_of_file(local_texts(both), {.repeated_hour = RepeatedHour::kFirst}).seconds, both);
}

TEST_F(SourceTimes, SpacingResolvesSparseReadingsOfTheRepeatedHour) {
  for (const double step : {2700, 5400, 7200, 10'800, 21'600})
    for (const double within : {kAutumn - 3600, kAutumn - 1800, kAutumn, kAutumn + 1800}) {
      const Seconds moments = every(step, within - 3 * step, within + 2 * step);
      EXPECT_EQ(times_of_file(local_texts(moments)).seconds, moments) << step;
      EXPECT_EQ(times_of_file(backwards(local_texts(moments))).seconds, moments) << step;
    }
}

TEST_F(SourceTimes, AColumnOfDigitsIsDatesOrNumbersThroughout) {
  const Seconds hours = every(3600, kWinter - 7200, kWinter + 7200), days = every(86'400, kWinter - 172'800, kWinter);
  for (const char* format : {"%Y%m%d%H", "%Y%m%d%H%M", "%Y%m%d%H%M%S", "%Y%m%d%H%M%S000", "%y%m%d%H%M", "%y%m%d%H%M%S",
                             "%Y%m%d_%H%M%S", "%Y%m%d-%H%M"})
    EXPECT_EQ(times_of_file(local_texts(hours, format)).seconds, hours) << format;
  EXPECT_EQ(times_of_file(local_texts(days, "%Y%m%d")).seconds, days);
  EXPECT_EQ(times_of_file({"20240131", "20240141", "20240151"}).dated, "uuu");
  EXPECT_EQ(times_of_file({"20240131100000", "20240181100000", "20240231100000"}).dated, "uuu");
  EXPECT_EQ(times_of_file({"2024013110"}, {.clock = ClockKind::kUnix}).seconds, Seconds{2'024'013'110});
}

TEST_F(SourceTimes, SixDigitsAreDaysIfTheyOutlastAMonth) {
  const Seconds days = every(86'400, kWinter, kWinter + 40 * 86'400), few = every(86'400, kWinter, kWinter + 86'400);
  EXPECT_EQ(times_of_file(local_texts(days, "%y%m%d")).seconds, days);
  EXPECT_EQ(times_of_file(backwards(local_texts(days, "%y%m%d"))).seconds, days);
  EXPECT_EQ(times_of_file(numbers(260'101, 1, 40)).dated, std::string(40, 'u'));
  EXPECT_EQ(times_of_file(local_texts(few, "%y%m%d")).dated, "uu");
  EXPECT_EQ(times_of_file(local_texts(few, "%y%m%d"), {.time_format = "%y%m%d"}).seconds, few);
  EXPECT_EQ(times_of_file(local_texts(few, "%y%m%d"), {.time = "{time}", .dates = DateOrder::kYearFirst}).seconds, few);
}

TEST_F(SourceTimes, CompactDatesAreDatesInJsonAndInMessages) {
  const Seconds hours = every(3600, kWinter - 7200, kWinter + 7200);
  const ReadingFormat format{.fields = {"x"}};
  Times of_file, of_messages;
  SourceClock clock(format);
  std::string lines;
  for (const std::string& line : local_texts(hours, R"({"time": %Y%m%d%H, "x": 1})")) {
    parse_message(line, format, clock, {.at = SteadyTime()}, of_messages.take());
    lines += line + "\n";
  }
  ASSERT_TRUE(parse_readings(lines, "f.jsonl", format, of_file.take()));
  EXPECT_EQ(of_file.seconds, hours);
  EXPECT_EQ(of_messages.seconds, hours);
}

TEST_F(SourceTimes, OfSeveralColumnsTheFullTimeOrTheFirstIsTaken) {
  const Seconds hours = every(3600, kWinter - 7200, kWinter + 7200);
  for (const auto& [header, format] : {std::pair{"date,datetime", "%F,%F %T"},
                                       {"date,recorded", "%F,%F %T"},
                                       {"date,timestamp", "%F,%s"},
                                       {"date,epoch", "%F,%s"},
                                       {"date,hour", "%F,%H"},
                                       {"date,time", "%F,%H"},
                                       {"Date,Elapsed,Time UTC", "%F,0:%H:00,%T%z"},
                                       {"date,Hour (CET)", "%F,%H00"},
                                       {"date,hour_of_day", "%F,%I %p"},
                                       {"date,hour", "%F 00:00:00,%H"},
                                       {"date,time", "%F 00:00:00,%T"},
                                       {"time,created", "0.%H,%F %T"},
                                       {"date,hour,min", "%F,%H,17"},
                                       {"day,hh", "%Y%m%d,%H"},
                                       {"date,time", "%Y%m%d,%H%M"},
                                       {"date,time", "%Y%m%d,%H:%M"},
                                       {"time,date", "%H%M%S,%F"},
                                       {"date,time", "%F,%H.%M"},
                                       {"time,created", "%H,%F %T"},
                                       {"station,measured", "433,%Y%m%d%H"},
                                       {"serial,measured", "20240201%H,%F %T"},
                                       {"time", "%d.%m.%Y %H.%M.%S"},
                                       {"Installed,Date,Time", "2020-05-17,%F,%T"},
                                       {"Elapsed,Date,Time", "0:%H:00,%F,%T"},
                                       {"Date,Time,Half", "%F,%I:%M,%p"},
                                       {"date,time", "%y%m%d,%T"},
                                       {"date,time", "%F,%H:00-%H:59"},
                                       {"time", "%F %H:00 - %H:59"},
                                       {"start,end", "%F %T,%F %H:59:59"},
                                       {"Date,Time", "%d/%m/%Y,%H.%M.%S"},
                                       {"@timestamp", "\"%b %d, %Y @ %T\""}})
    EXPECT_EQ(times_of_file(local_texts(hours, format), {.fields = {"x"}}, header).seconds, hours) << header;
}

TEST_F(SourceTimes, ThePartsOfATimeAreJoined) {
  const Seconds moments = every(610, kWinter - 61'000, kWinter - 6100);
  for (const auto& [header, format] :
       {std::pair{"date,hour,minute,second", "%F,%H,%M,%S"}, {"date,time", "%F,%k%M%S"}, {"time,started", "00:%S:10,%F %T"}})
    EXPECT_EQ(times_of_file(local_texts(moments, format), {.fields = {"x"}}, header).seconds, moments) << header;
  std::string lines;
  for (const std::string& line : local_texts(moments, R"({"date": "%F", "hour": %k, "minute": "%M", "second": "%S", "x": 1})"))
    lines += line + "\n";
  Times times;
  ASSERT_TRUE(parse_readings(lines, "f.jsonl", {.fields = {"x"}}, times.take()));
  EXPECT_EQ(times.seconds, moments);
  const Seconds days = every(86'400, kWinter - 1'728'000, kWinter);
  for (const char* format : {"%Y%m%d.0", "%d%m%Y", "%d%m%Y0000"})
    EXPECT_EQ(times_of_file(local_texts(days, format)).seconds, times_of_file(local_texts(days, "%F")).seconds) << format;
}

Times times_of_json(const Seconds& moments, const std::string& keys, const std::string& time = "") {
  std::string lines;
  for (const std::string& line : local_texts(moments, keys.c_str())) lines += "{" + line + ", \"x\": 1}\n";
  Times times;
  if (const auto done = parse_readings(lines, "f.jsonl", {.fields = {"x"}, .time = time, .is_one_sensor = true}, times.take());
      !done)
    times.problem = done.error().message;
  return times;
}

TEST_F(SourceTimes, TheKeysOfAnObjectAreChosenAndJoined) {
  const Seconds hours = every(3600, kWinter - 7200, kWinter + 7200);
  for (const char* keys :
       {R"("date": "%F", "time": "%T")", R"("Date": "%F", "Hour": %k)", R"("date": "%FT00:00:00.000", "hour": %k)",
        R"("date": "%F", "time": "%H%M")", R"("datetime": "%F %T", "time": 0.%H)", R"("date": "%F", "time": %s)",
        R"("timestamp": "%F %T", "hr": 20)"})
    EXPECT_EQ(times_of_json(hours, keys).seconds, hours) << keys;
  EXPECT_EQ(times_of_json({kWinter + 90}, R"("date": 1706832000000, "time": "%T")").seconds, Seconds{kWinter + 90});
  EXPECT_EQ(times_of_json({kWinter + 90}, R"("date": "%F", "hour": 0, "min": 1, "sec": 30)").seconds, Seconds{kWinter + 90});
  EXPECT_THAT(times_of_json(every(600, kWinter, kWinter + 9000), R"("date": "%F", "hour": %k, "min": "%M")").problem,
              testing::HasSubstr("only the day or hour"));
}

TEST_F(SourceTimes, ADayThatReadingsShareIsRefusedUntilAPatternCompletesIt) {
  const Seconds moments = every(1800, kWinter - 7200, kWinter + 7200);
  const Texts rows = local_texts(moments, "%F,%k%M");
  const std::string keys = R"("date": "%F", "at": {"slot": "%H%M"})";
  EXPECT_THAT(times_of_file(rows, {.fields = {"x"}}, "date,slot").problem,
              testing::StartsWith("f.csv:3: several readings have only the day"));
  EXPECT_THAT(times_of_json(moments, keys).problem, testing::HasSubstr("only the day"));
  EXPECT_EQ(times_of_file(rows, {.time = "{date} {slot:4}"}, "date,slot").seconds, moments);
  EXPECT_EQ(times_of_json(moments, keys, "{date} {at.slot}").seconds, moments);
  EXPECT_EQ(times_of_file(local_texts(moments, "%y,%m,%d,%k,%M"), {.time = "20{Y}-{M}-{3} {h}:{m} +01:00"}, "Y,M,D,h,m").seconds,
            moments);
  EXPECT_THAT(times_of_file(rows, {.time = "{date} {hour}"}, "date,slot").problem, testing::HasSubstr("no column 'hour'"));
  EXPECT_THAT(times_of_json(moments, keys, "{date} {hour}").problem, testing::HasSubstr("is missing"));
  EXPECT_EQ(times_of_file(rows, {.fields = {"x"}, .time = "date"}, "date,slot").problem, "");
  EXPECT_EQ(times_of_file(local_texts(moments, "%F")).problem, "") << "no column could say more";
}

TEST_F(SourceTimes, DurationsAndIntervalsAreNotTakenForTimes) {
  EXPECT_THAT(times_of_file({"2024-02-01 18:00-06:00", "2024-02-02 06:00-18:00"}).problem, testing::HasSubstr("interval"));
  for (const std::string interval : {"06:00\u201312:00", "06:00:00-09:59:59", "0600-1800", "06 - 07"})
    EXPECT_EQ(times_of_file({"2024-02-02," + interval}, {.time = "{1} {2}"}, "day,shift").seconds, Seconds{kWinter + 21'600})
        << interval;
  EXPECT_THAT(times_of_json(every(37, kWinter, kWinter + 900), R"("time": 1.%S, "created": "%d/%m/%Y %T")").problem,
              testing::HasSubstr("go up and down"));
  const Seconds moments = every(37, kWinter, kWinter + 900);
  EXPECT_EQ(times_of_json(moments, R"("time": 1.%S, "created": "%F %T")").seconds, moments);
  EXPECT_THAT(times_of_file(local_texts(every(3600, kWinter, kWinter + 36'000), "%F %H:00-%H:59")).problem,
              testing::HasSubstr("interval"));
}

TEST_F(SourceTimes, TimesOfDayWithoutColonsAreNoCounter) {
  const Seconds moments = every(5, kWinter + 3600, kWinter + 3700);
  const Texts texts = local_texts(moments, "%H%M%S");
  EXPECT_THAT(times_of_file(texts).problem, testing::HasSubstr("seems to be a time of day"));
  EXPECT_EQ(times_of_file(texts, {.time = "2024-02-02 {time:6}"}).seconds, moments);
  EXPECT_THAT(times_of_file(local_texts(every(3600, kWinter, kWinter + 1e5), "%H00")).problem, testing::HasSubstr("time of day"));
  EXPECT_EQ(times_of_file(numbers(0, 50, 20)).problem, "");
}

TEST_F(SourceTimes, LaterRowsShowThatATimeHasSeconds) {
  const Seconds moments = every(10, kWinter, kWinter + 4000);
  Texts rows;
  for (const std::string& time : local_texts(moments, "%H%M%S")) rows.push_back("2024-02-02," + std::to_string(std::stoi(time)));
  EXPECT_EQ(times_of_file(rows, {}, "date,time").seconds, moments);
}

TEST_F(SourceTimes, ANameMayStateTheZone) {
  for (const auto& [name, hours] : {std::pair{"Time (UTC)", 1},
                                    {"time_utc", 1},
                                    {"Date Time GMT-05:00", 6},
                                    {"outcome at", 0},
                                    {"mgmt_time", 0},
                                    {"segmt_time", 0},
                                    {"LAST_EVENT", 0},
                                    {"Ist-Zeit", 0},
                                    {"Date (DD/MM/YYYY)", 0},
                                    {"Time (CET)", 0},
                                    {"Date-Time (CEST/CET)", 0},
                                    {"Time (+02:00)", -1},
                                    {"Time (America/New_York)", 6},
                                    {"Time (Etc/GMT+5)", 6},
                                    {"Time (Z)", 1},
                                    {"Time +02:00", -1},
                                    {"Time +0200", -1},
                                    {"time_z", 1},
                                    {"Timestamp (RTC)", 0},
                                    {"Fecha (hora local)", 0},
                                    {"Time (ISO 8601)", 0},
                                    {"Zeit (TT.MM.JJJJ hh:mm)", 0},
                                    {"TimeCET", 0},
                                    {"Time (Start)", 0},
                                    {"Time (Berlin)", 0},
                                    {"Local time in Rome", 0},
                                    {"Wake time", 0},
                                    {"Measurement Date & Time", 0},
                                    {"Time (sensor)", 0},
                                    {"Zeit (MEZ)", 0},
                                    {"Time (Central European Time)", 0},
                                    {"Time (Local Time)", 0},
                                    {"Created_DT", 0},
                                    {"dateutc", 1},
                                    {"OBSTIMEUTC", 1},
                                    {"starttimegmt", 1},
                                    {"gpsutctime", 1},
                                    {"createdUtc", 1},
                                    {"Time (UTC\u221204:00)", 5}})
    EXPECT_EQ(times_of_file({"2024-02-02 00:00"}, {}, name).seconds, Seconds{kWinter + 3600 * hours}) << name;
  EXPECT_EQ(times_of_file({"2024-02-01,19:00-04:00", "2024-02-01,19:01-04:00"}, {}, "date,time").seconds,
            (Seconds{kWinter, kWinter + 60}));
  EXPECT_EQ(times_of_file({"2024-02-02,00:00-12:00", "2024-02-02,12:00-00:00"}, {}, "date,time").seconds,
            (Seconds{kWinter, kWinter + 43'200}));
  for (const char* name : {"Time (GMT/BST)",
                           "Time (UTC+9.5)",
                           "UTC at end",
                           "Time (EST)",
                           "time_pst",
                           "Time [ET]",
                           "Time (Europe/Prag)",
                           "Time (Eastern)",
                           "Time (UTC+25)",
                           "Time (Zulu)",
                           "Zulu Time",
                           "Greenwich Mean Time",
                           "Beijing Time",
                           "UK Time",
                           "UT",
                           "Time (Central Time)",
                           "Time (London)",
                           "Local time in Moscow",
                           "time_new_york",
                           "Time (Alaska Standard Time)",
                           "Time ET",
                           "Time (UTC+01:00) Berlin",
                           "timestampEST",
                           "time_europe_prague",
                           "Time (CEST)",
                           "Heure (heure de Paris)",
                           "Fecha (TU)",
                           "Time (\u041c\u0421\u041a)"}) {
    EXPECT_THAT(times_of_file({"2024-02-02 00:00"}, {}, name).problem, testing::HasSubstr("set `time_zone`")) << name;
    EXPECT_EQ(times_of_file({"2024-02-02 00:00"}, {.time_zone = "local"}, name).seconds, Seconds{kWinter}) << name;
    EXPECT_THAT(times_of_file({"2024-02-02 00:00"}, {.time = "{1}"}, name).problem, testing::HasSubstr("unclear")) << name;
  }
  EXPECT_EQ(times_of_file({"2024-02-02 00:00"}, {.time_zone = "+01:00"}, "time_utc").seconds, Seconds{kWinter});
}

TEST_F(SourceTimes, AZoneElsewhereInTheDataMustBeTheMachines) {
  const auto read = [&](const std::string& zone, bool is_title, const ReadingFormat& format) {
    return is_title ? times_of_file({"2024-02-02 00:00"}, format, "Time zone: " + zone + "\ntime")
                    : times_of_file({"2024-02-02 00:00," + zone}, format, "time,place");
  };
  for (const bool is_title : {false, true}) {
    for (const char* zone : {"UTC", "GMT+2", "-05:00", "EST", "America/New_York (-05:00)"}) {
      EXPECT_THAT(read(zone, is_title, {}).problem, testing::HasSubstr("set `time_zone`")) << zone;
      EXPECT_THAT(read(zone, is_title, {.time = "{time}"}).problem, testing::HasSubstr("set `time_zone`")) << zone;
      EXPECT_EQ(read(zone, is_title, {.time_zone = "UTC"}).seconds, Seconds{kWinter + 3600}) << zone;
    }
    for (const char* own : {"+01:00", "CET", "Europe/Berlin", "Local"})
      EXPECT_EQ(read(own, is_title, {}).seconds, Seconds{kWinter}) << own;
  }
  for (const char* other : {"WET", "In/Out"}) EXPECT_EQ(read(other, false, {}).seconds, Seconds{kWinter}) << other;
  for (const std::string title : {"# All times are in UTC", "Logger 7 (UTC)", "# timezone=America/Chicago", "Zeitzone: MESZ",
                                  "Time zone: CEST", "Times shown in Eastern Time", "Time Zone: -5", "UTC offset (h): 0",
                                  "Time zone: (GMT-08:00) Pacific", "All times are Tokyo time"})
    EXPECT_THAT(times_of_file({"2024-02-02 00:00"}, {}, title + "\ntime").problem, testing::HasSubstr("set `time_zone`"))
        << title;
  for (const std::string title :
       {"Central heating", "timezone site\nEurope/Berlin roof", "Alarm delay: +00:30", "Exported 2024-07-01 10:00 UTC",
        "UTC offset (h): 1", "Station Tokyo", "timezone timezone_abbreviation\nGMT+1 GMT+1", "Time zone: Vienna"})
    EXPECT_EQ(times_of_file({"2024-02-02 00:00"}, {}, title + "\ntime").seconds, Seconds{kWinter}) << title;
  EXPECT_THAT(times_of_file({"2024-02-02 00:00", "2024-02-02 00:01", "All times are UTC"}).problem, testing::HasSubstr("'UTC'"));
  EXPECT_THAT(times_of_file({"2024-02-02 00:00,120"}, {.fields = {"x"}}, "time,tz_offset_min").problem,
              testing::HasSubstr("'120'"));
  EXPECT_EQ(times_of_file({"2024-02-02 00:00,3600"}, {.fields = {"x"}}, "time,gmtoffset").seconds, Seconds{kWinter});
  EXPECT_EQ(times_of_file({"2024-02-01T23:00Z,EST"}, {}, "time,tz").seconds, Seconds{kWinter});
  EXPECT_EQ(times_of_file({"1706828400"}, {}, "time_stamp").seconds, Seconds{kWinter});
}

TEST_F(SourceTimes, AnotherTimeOfTheRowMayDisproveLocalTime) {
  const auto read = [&](const std::string& first, const std::string& second, const std::string& name) {
    return times_of_file({"2024-02-02 00:00," + first, "2024-02-02 00:15," + second}, {.fields = {"x"}}, "time," + name);
  };
  const Seconds local{kWinter, kWinter + 900};
  EXPECT_THAT(read("2024-02-02T05:00Z", "2024-02-02T05:15Z", "stamp").problem, testing::HasSubstr("by 6 h: set `time: stamp`"));
  EXPECT_THAT(read("2024-02-02 00:00", "2024-02-02 00:15", "UTC Time").problem, testing::HasSubstr("by 1 h"));
  EXPECT_THAT(read("1706832000", "1706832900", "epoch").problem, testing::HasSubstr("by 1 h"));
  EXPECT_EQ(read("2024-02-01T23:00Z", "2024-02-01T23:15Z", "stamp").seconds, local);
  EXPECT_EQ(read("2024-02-01T20:00Z", "2024-02-01T20:00Z", "started").seconds, local);
  const Texts batches{"2024-02-02 00:00,2024-02-01T23:15Z", "2024-02-02 00:15,2024-02-01T23:15Z",
                      "2024-02-02 00:30,2024-02-01T23:45Z"};
  EXPECT_EQ(times_of_file(batches, {.fields = {"x"}}, "time,uploaded").seconds,
            (Seconds{kWinter, kWinter + 900, kWinter + 1800}));
}

TEST_F(SourceTimes, RowsSortedByLocalTimeDoNotShowTheRepeatedHour) {
  const Texts sorted{"27.10.2024 01:45", "27.10.2024 02:00", "27.10.2024 02:00", "27.10.2024 02:15", "27.10.2024 02:15"};
  EXPECT_THAT(times_of_file(sorted).problem, testing::HasSubstr("occurs twice"));
}

TEST_F(SourceTimes, APatternMayHaveAZone) {
  for (const auto& [cell, pattern] : {std::pair{"2024-02-01T23:00:00Z", "%Y-%m-%dT%H:%M:%SZ"},
                                      {"01.02.2024 23h00 UTC", "%d.%m.%Y %Hh%M UTC"},
                                      {"20240202 010000+02:00", "%Y%m%d %H%M%S+02:00"},
                                      {"UTC 01.02.2024 23:00", "UTC %d.%m.%Y %H:%M"},
                                      {"2024-02-02 01:00 (UTC+02:00)", "%F %R (UTC+02:00)"},
                                      {"2024-02-02 (Fri) 00:00", "%F (%a) %R"},
                                      {"20240202 00h00m", "%Y%m%d %Hh%Mm"}}) {
    EXPECT_TRUE(is_time_format(pattern)) << pattern;
    EXPECT_EQ(times_of_file({cell}, {.time_format = pattern}).seconds, Seconds{kWinter}) << pattern;
  }
}

TEST_F(SourceTimes, ANamedZoneHasItsOwnSummerTime) {
  for (const double change : {kAutumn, kSpring}) {
    const Seconds moments = every(900, change - 7200, change + 7200);
    ::setenv("TZ", "Europe/Prague", 1);
    ::tzset();
    const Texts plain = local_texts(moments), abbreviated = local_texts(moments, "%a %b %e %T %Z %Y");
    ::setenv("TZ", "America/Chicago", 1);
    EXPECT_EQ(times_of_file(plain, {.time_zone = "Europe/Prague"}, "Time (CET)").seconds, moments);
    EXPECT_EQ(times_of_file(plain, {}, "Time (Europe/Prague)").seconds, moments);
    EXPECT_EQ(times_of_messages(plain, 0.001, kAutumn + 1e7, {.time_zone = "Europe/Prague"}).seconds, moments);
    EXPECT_EQ(times_of_file(abbreviated, {.time_zone = "Europe/Prague"}).seconds, moments);
    const Times refused = times_of_file(abbreviated);
    EXPECT_THAT(refused.problem, testing::HasSubstr("CEST 2024' has an unclear zone: set `time_zone`"));
    EXPECT_EQ(refused.seconds, Seconds());
  }
}

TEST_F(SourceTimes, AZoneInWordsIsNotTheMachinesByItsInitialsAlone) {
  ::setenv("TZ", "America/Chicago", 1);
  ::tzset();
  EXPECT_EQ(times_of_file({"2024-02-01 17:00"}, {}, "Time (Central Standard Time)").seconds, Seconds{kWinter});
  for (const char* name : {"Time (China Standard Time)", "China Standard Time"})
    EXPECT_THAT(times_of_file({"2024-02-01 17:00"}, {}, name).problem, testing::HasSubstr("set `time_zone`")) << name;
}

TEST_F(SourceTimes, ACellMayStateItsZone) {
  for (const char* cell :
       {"Fri Feb  2 00:00:00 CET 2024", "Thu Feb 01 23:00:00 UTC 2024", "2024-02-01 18:00:00 EST",
        "2024-02-02 08:00:00.000 +0900 JST", "2024-02-02T08:00+09:00[Asia/Tokyo]", "2024-02-02 08:00 Asia/Tokyo",
        "Fri Feb 02 2024 08:00:00 GMT+0900 (Japan Standard Time)", "2024-02-01 24:00"})
    EXPECT_EQ(times_of_file({cell}).seconds, Seconds{kWinter}) << cell;
  for (const char* cell : {"2024-02-02 00:00 CEST", "2024-02-02 00:00 IST", "2024-02-02 00:00 Asia/Tokio"})
    EXPECT_THAT(times_of_file({cell}).problem, testing::HasSubstr("has an unclear zone")) << cell;
}

TEST_F(SourceTimes, APatternReadsOtherSpellings) {
  const Seconds moments = every(610, kWinter - 6100, kWinter);
  for (const char* pattern : {"%d/%b/%Y:%H:%M:%S %z", "%H:%M:%S %d.%m.%Y", "%Y\u5e74%m\u6708%d\u65e5 %H\u65f6%M\u5206%S\u79d2",
                              "%d%m%y%H%M%S", "%s", "%m.%d.%y %I.%M.%S %p"}) {
    const ReadingFormat format{.time_format = pattern};
    EXPECT_TRUE(is_time_format(pattern)) << pattern;
    EXPECT_EQ(times_of_file(local_texts(moments, pattern), format, "any").seconds, moments) << pattern;
    EXPECT_EQ(times_of_messages(local_texts(moments, pattern), 0.001, kAutumn, format).seconds, moments) << pattern;
  }
  EXPECT_EQ(times_of_file({"02~02~2024,0h0.25"}, {.time = "{1} {2}", .time_format = "%d~%m~%Y %Hh%M.%f"}, "day,at").seconds,
            Seconds{kWinter + 0.25});
  EXPECT_EQ(times_of_file({"23h59", "00h01"}, {.time_format = "%Hh%M"}).seconds, (Seconds{86'340, 86'460}));
  EXPECT_THAT(times_of_file({"2024-02-02"}, {.time_format = "%d.%m.%Y"}).problem,
              testing::HasSubstr("no column has times that fit"));
  EXPECT_THAT(times_of_messages({"2024-02-02"}, 1, kAutumn, {.time_format = "%d.%m.%Y"}).problem,
              testing::HasSubstr("`time_format`"));
}

TEST_F(SourceTimes, SettingsThatCannotWorkAreRefused) {
  for (const char* keys :
       {"time_format: '%b %d %T'", "time_format: '%F %I:%M'", "time_format: '%F %T %Z'", "time_format: yyyy-MM-dd",
        "time_format: '%Y-%m'", "time_format: ''", "{time_format: '%F', dates: day-first}", "time_zone: Europe/Prag",
        "time_zone: ../zoneinfo/UTC", "time_zone: ''", "time_zone: '+15:00'", "encoding: klingon", "encoding: ''",
        "encoding: latin1//IGNORE"}) {
    const auto yaml = parse_yaml(keys, "keys");
    auto map = yaml->map();
    ReadingFormat format;
    ReadingRules rules;
    EXPECT_FALSE(read_reading_keys(*map, format, rules)) << keys;
  }
}

TEST_F(SourceTimes, AnHourThatOrderCannotResolveNeedsASettingOrItsArrival) {
  const Seconds moments = every(300, kAutumn + 300, kAutumn + 1500);
  const Texts texts = local_texts(moments);
  EXPECT_THAT(times_of_file(texts).problem, testing::StartsWith("f.csv:2: '27.10.2024 02:05:00' occurs twice"));
  EXPECT_THAT(times_of_messages(texts).problem, testing::HasSubstr("set `repeated_hour: first`"));
  EXPECT_EQ(times_of_file(texts, {.repeated_hour = RepeatedHour::kSecond}).seconds, moments);
  EXPECT_EQ(times_of_file(texts, {.time_zone = "+01:00"}).seconds, moments);
  EXPECT_EQ(times_of_messages(texts, 300, moments[0]).seconds, moments);
  EXPECT_THAT(times_of_file({"31.03.2024 01:30", "31.03.2024 02:30"}).problem, testing::HasSubstr("`time_zone`"));
}

TEST_F(SourceTimes, EachSensorHasItsOrder) {
  const Seconds moments = every(900, kAutumn - 7200, kAutumn + 7200);
  std::string text = "id,time,x\n";
  for (const char* sensor : {"a,", "b,"})
    for (const std::string& time : local_texts(moments)) text += sensor + time + ",1\n";
  Times times;
  ASSERT_TRUE(parse_readings(text, "f.csv", {.sensor = "id"}, times.take()));
  Seconds twice = moments;
  twice.insert(twice.end(), moments.begin(), moments.end());
  EXPECT_EQ(times.seconds, twice);
}

TEST_F(SourceTimes, TimesOfDayPassMidnightAndTheEndOfSummerTime) {
  for (const double from : {kWinter - 1800, kAutumn - 1800}) {
    const Texts texts = local_texts(every(600, from, from + 3600), "%H:%M");
    for (const Times& times : {times_of_file(texts), times_of_file(backwards(texts)), times_of_messages(texts)})
      EXPECT_EQ(times.seconds, every(600, times.seconds.at(0), times.seconds.at(0) + 3600));
  }
  EXPECT_EQ(times_of_file({"23:59:58", "00:00:00", "23:59:59", "00:00:01", "00:00:02", "00:00:03"}).seconds,
            (Seconds{86'398, 86'400, 86'399, 86'401, 86'402, 86'403}));
  EXPECT_EQ(times_of_file({"59:59.5", "00:00.0"}).seconds, (Seconds{3599.5, 3600}));
}

TEST_F(SourceTimes, TheOrderOfADateIsDecidedOnce) {
  const Seconds night = every(3600, kWinter - 7200, kWinter + 7200), day = every(3600, kWinter + 3600, kWinter + 7200);
  for (const char* format : {"%d/%m/%Y %R", "%m/%d/%Y %R", "%d/%m/%y %R", "%m-%d-%y %R", "%y/%m/%d %R", "%y.%m.%d %R"}) {
    EXPECT_EQ(times_of_file(local_texts(night, format)).seconds, night) << format;
    EXPECT_EQ(times_of_file(backwards(local_texts(night, format))).seconds, night) << format;
    EXPECT_EQ(times_of_messages(local_texts(night, format), 3600, night[0]).seconds, night) << format;
  }
  EXPECT_EQ(times_of_file({"26/02/13 10:00"}).problem,
            "f.csv:2: '26/02/13 10:00' may have the day or the year first: set `dates: day-first` or `dates: year-first`");
  EXPECT_EQ(times_of_file(local_texts(day, "%y/%m/%d %R"), {.dates = DateOrder::kYearFirst}).seconds, day);
  EXPECT_EQ(times_of_file(local_texts(day, "%d.%m.%y %R")).seconds, day);
  EXPECT_EQ(times_of_file({"13/02/24", "14/02/24"}).seconds, every(86'400, kWinter + 11 * 86'400, kWinter + 12 * 86'400));
  EXPECT_THAT(times_of_file({"01/01/2024", "01/02/2024"}).problem, testing::HasSubstr("the day or the month first"));
  EXPECT_THAT(times_of_file({"13/02/2024", "02/14/2024"}).problem,
              testing::HasSubstr("f.csv:3: '02/14/2024' does not have the day"));
}

TEST_F(SourceTimes, UptimeIsNoDate) {
  const Texts crossing = numbers(999'999'500, 250, 4), beyond = numbers(1'200'000'000, 250, 4);
  EXPECT_EQ(times_of_file(crossing).dated, "uuuu");
  EXPECT_EQ(times_of_messages(crossing, 0.25).dated, "uuuu");
  EXPECT_EQ(times_of_messages(beyond, 0.25).dated, "uuuu");
  EXPECT_THAT(times_of_file(beyond).problem, testing::HasSubstr("or an uptime in milliseconds: set `clock: unix`"));
  EXPECT_EQ(times_of_file(beyond, {.clock = ClockKind::kUnix}).dated, "dddd");
  EXPECT_EQ(times_of_file(beyond, {.clock = ClockKind::kUptime, .time_unit_ms = 1}).seconds.at(1), 1'200'000.25);
  EXPECT_EQ(times_of_file(beyond, {}, "time_ms").seconds.at(1), 1'200'000.25);
  EXPECT_EQ(times_of_file(numbers(1'200'000'000, 60, 4)).dated, "dddd");
  EXPECT_EQ(times_of_messages({"5", "6", "1729990800", "1729990801"}).dated, "uudd") << "a clock that is set after the start";
}

TEST_F(SourceTimes, UptimeInNanosecondsIsNoDate) {
  for (const std::int64_t first : {300'000'000'000, 1'650'000'000'000, 400'000'000'000'000}) {
    const Texts uptime = numbers(first, 19'950'000, 4);
    EXPECT_THAT(times_of_file(uptime).problem, testing::HasSubstr("or an uptime in nanoseconds")) << first;
    EXPECT_EQ(times_of_file(uptime, {.clock = ClockKind::kUptime, .time_unit_ms = 1e-6}).dated, "uuuu");
  }
  for (const std::int64_t step_ms : {20, 1000, 1'200'000, 3'600'000, 86'400'000})
    EXPECT_EQ(times_of_file(numbers(1'400'000'000'000, step_ms, 4)).dated, "dddd") << step_ms;
  EXPECT_EQ(times_of_file(numbers(1'400'000'000'000'000, 20'000'000, 4)).dated, "dddd");
}

TEST_F(SourceTimes, ArrivalsCorrectTheUnitOnce) {
  for (const std::int64_t first : {5000, 1'700'000'000}) {
    const Times times = times_of_messages(numbers(first, 1000, 5), 1);
    EXPECT_TRUE(times.dated.ends_with("uuu") && std::ranges::is_sorted(times.seconds)) << first;
    EXPECT_NEAR(times.seconds.at(4) - times.seconds.at(3), 1, 1e-3) << first;
  }
  EXPECT_EQ(times_of_messages(numbers(1'700'000'000, 900, 9), 1).dated, "ddddddddd") << "a replay";
}

TEST_F(SourceTimes, SettingsAreWrittenAsTheyAreRead) {
  const ReadingFormat format{.dates = DateOrder::kYearFirst,
                             .clock = ClockKind::kUptime,
                             .time_unit_ms = 1e-3,
                             .time_zone = "-03:30",
                             .encoding = "latin1",
                             .repeated_hour = RepeatedHour::kSecond};
  const ReadingRules rules{.on_invalid = OnInvalid::kJoin, .max_age = Millis(90'000)};
  std::string text;
  for (const auto& [key, value] : reading_keys_of(format, rules)) text += key + ": " + value + "\n";
  const auto yaml = parse_yaml(text, "keys");
  auto map = yaml->map();
  ReadingFormat read_format;
  ReadingRules read_rules;
  ASSERT_TRUE(read_reading_keys(*map, read_format, read_rules)) << text;
  EXPECT_TRUE(read_format == format && read_rules == rules) << text;
}

}  // namespace
}  // namespace tideline::series
