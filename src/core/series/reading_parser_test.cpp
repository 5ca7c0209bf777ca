#include "core/series/reading_parser.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <ctime>
#include <functional>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/text.h"
#include "core/series/column_notes.h"
#include "core/series/sensor_column.h"

namespace tideline::series {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using Table = std::vector<std::vector<double>>;

// 2024-02-13T10:00:00Z
constexpr double kMorningMs = 1'707'818'400'000;
const ReadingFormat kXy{.fields = {"x", "y"}};

struct Parsed {
  std::vector<Reading> readings;
  std::string error;

  TakeReading take() {
    return [this](const Reading& reading) {
      readings.push_back(reading);
      return true;
    };
  }
  Table values() const {
    Table table;
    for (const Reading& reading : readings) table.push_back(reading.values);
    return table;
  }
  std::vector<ReadingFault> faults() const {
    std::vector<ReadingFault> all;
    for (const Reading& reading : readings) all.push_back(reading.fault);
    return all;
  }
};

Parsed file_of(std::string_view text, const ReadingFormat& format = kXy) {
  Parsed parsed;
  if (const auto done = parse_readings(text, "f.csv", format, parsed.take()); !done) parsed.error = done.error().message;
  return parsed;
}

Parsed message_of(std::string_view text, const ReadingFormat& format = kXy) {
  Parsed parsed;
  SourceClock clock(format);
  parse_message(text, format, clock, {}, parsed.take());
  return parsed;
}

Parsed stream_of(std::string_view text, std::size_t piece) {
  Parsed parsed;
  ReadingStream stream("out", kXy, parsed.take());
  Status done;
  for (std::size_t at = 0; done && at < text.size(); at += piece) done = stream.add(text.substr(at, piece));
  if (done) done = stream.end();
  if (!done) parsed.error = done.error().message;
  return parsed;
}

class ReadingParser : public testing::Test {
  void SetUp() override {
    ::setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
    ::tzset();
  }
};

TEST_F(ReadingParser, SpreadsheetsSpellingsGiveTheSameReadings) {
  const std::string plain = "time,x,y\n2024-02-13T10:00:00Z,1.5,1234\n2024-02-13T10:00:01Z,-2,3.25\n";
  std::string utf16 = "\xff\xfe";
  for (const char each : plain) utf16 += {each, '\0'};
  for (const std::string& text : std::vector<std::string>{
           plain, utf16, "\xef\xbb\xbf" + plain, "Pump report\n\nExported,2024\n" + plain, "sep=,\n" + plain,
           "time;x;y\r\n13.02.2024 11:00:00;1,5;1.234\r\n13.02.2024 11:00:01;-2;3,25\r\n;;\r\n",
           "Time\tY\tX\n2/13/2024 11:00:00 AM\t1,234\t1.5\n2/13/2024 11:00:01 AM\t3.25\t\342\210\2222",
           "\"time\",\"x\",\"y\",note\n1707818400,\"1,5\",\"1 234\",\"two\nlines, \"\"quoted\"\"\"\n1707818401,(2),\"3,25\",\n",
           "Date;Time;x;y;T \260C\n13-Feb-24;11:00;1.5;1'234;1\n13-Feb-24;11:00:01;2-;3.25;1\n",
           "1707818400000,1.5,1234\n1707818401000,-2,3.25\n", "# ts x y\n1707818400 1.5  1234\n1707818401 -2 3.25e0\n",
           "# exported\n{\"ts\":1707818400,\"x\":1.5,\"y\":1234}\n{\"y\":\"3.25\",\"x\":-2,\"ts\":1707818401}\n",
           "{\n \"time\": [1707818400, 1707818401],\n \"x\": [1.5, -2],\n \"y\": [1234, 3.25]\n}"}) {
    SCOPED_TRACE(text);
    for (const ReadingFormat& format : {kXy, ReadingFormat{.width = 2}}) {
      // Without names, JSON has no order, and every column of numbers counts.
      if (format.fields.empty() &&
          (text.find('{') != std::string::npos || text.starts_with("Date") || text.starts_with("Time\t")))
        continue;
      const Parsed parsed = file_of(text, format);
      ASSERT_EQ(parsed.error, "");
      ASSERT_EQ(parsed.values(), (Table{{1.5, 1234}, {-2, 3.25}}));
      ASSERT_TRUE(parsed.readings[0].time && parsed.readings[1].time);
      EXPECT_EQ(parsed.readings[0].time->ms, kMorningMs);
      EXPECT_EQ(parsed.readings[1].time->ms, kMorningMs + 1000);
    }
  }
}

std::vector<std::string> sensors_of(const Parsed& parsed) {
  std::vector<std::string> names;
  for (const Reading& reading : parsed.readings)
    names.push_back(reading.fault == ReadingFault::kNone ? reading.sensor : "malformed");
  return names;
}

TEST_F(ReadingParser, NamesAreReadInTheStatedEncodingOrRefused) {
  const std::vector<std::array<std::string, 3>> cases{{"windows-1250", "\310erpadlo", "\u010cerpadlo"},
                                                      {"cp1251", "\315\340", "\u041d\u0430"},
                                                      {"latin1", "K\374hler", "K\u00fchler"},
                                                      {"Shift_JIS", "\203\174", "\u30dd"}};
  for (const auto& [encoding, bytes, name] : cases)
    for (const std::string& text :
         {"id,x\na,1\n" + bytes + ",2\n", "{\"id\":\"a\",\"x\":1}\n{\"id\":\"" + bytes + "\",\"x\":2}\n"}) {
      const ReadingFormat format{.fields = {"x"}, .sensor = "id", .encoding = encoding};
      EXPECT_THAT(sensors_of(file_of(text, format)), ElementsAre("a", name));
      Parsed streamed;
      EXPECT_TRUE(ReadingStream("out", format, streamed.take()).add(text));
      EXPECT_THAT(sensors_of(streamed), ElementsAre("a", name));
      const Parsed refused = file_of(text, {.fields = {"x"}, .sensor = "id"});
      EXPECT_THAT(refused.error, HasSubstr("set `encoding`")) << text;
      EXPECT_TRUE(refused.readings.empty());
    }
  const ReadingFormat latin1{.sensor = "id", .encoding = "latin1"};
  EXPECT_THAT(sensors_of(file_of("\xef\xbb\xbfid,x\n\u00fc,1\n", latin1)), ElementsAre("\u00fc")) << "a mark decides";
  EXPECT_EQ(file_of(std::string_view("x\0\n\0001\0", 6), {.encoding = "utf-16le"}).values(), (Table{{1}}));
  EXPECT_THAT(file_of("id,x\n\201,1\n", {.sensor = "id", .encoding = "cp1252"}).error, HasSubstr("f.csv:2: the name"));
}

TEST_F(ReadingParser, AQuotedCellMaySpanLinesWithEverySeparator) {
  for (const char separator : {',', ';', '\t', '|'}) {
    std::string text = "x,note,y\n1,\"a\nb\",2\n3,\"a 3\"\" pipe\nc\",4\n";
    std::ranges::replace(text, ',', separator);
    EXPECT_EQ(file_of(text).values(), (Table{{1, 2}, {3, 4}})) << text;
  }
}

TEST_F(ReadingParser, InvalidBytesMatterOnlyWhereTheyAreRead) {
  for (const char* text : {"K\374hlraum\nx,y,Ger\344t\n1,2,L\374fter\n", "{\"x\":1,\"y\":2,\"Ger\344t\":\"L\374fter\"}\n"})
    EXPECT_EQ(file_of(text).values(), (Table{{1, 2}})) << text;
  EXPECT_THAT(sensors_of(file_of("x,id\n1,K\u00fchler\n2,K\303", {.sensor = "id"})), ElementsAre("K\u00fchler", "malformed"));
  EXPECT_THAT(sensors_of(file_of(std::string_view("\377\376x\0,\0i\0\n\0001\0,\0K\0\n\0002\0,\0K\0h", 25), {.sensor = "i"})),
              ElementsAre("K", "malformed"));
  EXPECT_THAT(file_of("x,y\n1,2\n\377\3763,4\n").faults(), ElementsAre(ReadingFault::kNone, ReadingFault::kMalformed));
  const ReadingFormat accented{.fields = {"\u00e4"}};
  for (const auto& [text, format] : std::vector<std::pair<std::string, ReadingFormat>>{{"x,\344\n1,2\n", {}},
                                                                                       {"x,\344\n1,2\n", accented},
                                                                                       {"{\"\344\":2}\n", accented},
                                                                                       {"x,y\n1,2 \260C\n", {}},
                                                                                       {"x,y\n1,2 \260C\n", kXy},
                                                                                       {"x,c\n1,\344\n", {.labels = {"c"}}}})
    EXPECT_THAT(file_of(text, format).error, HasSubstr("set `encoding`")) << text;
  EXPECT_FALSE(parse_field_names("x,\344\n1,2\n", "f.csv", {}));
  EXPECT_THAT(file_of("time,x,y,\344\n01/02/2024,1,2,a\n").error, testing::EndsWith("`dates: month-first`"));
}

TEST_F(ReadingParser, WhatIsAmbiguousFollowsTheFileOrIsAnError) {
  EXPECT_THAT(file_of("x;y\n1;2\n1.234;2\n").error, HasSubstr("f.csv:3: '1.234' may be 1.234 or 1234: set `decimal"));
  EXPECT_THAT(file_of("x,y\n\"1,234\",2\n").error, HasSubstr("`decimal"));
  EXPECT_EQ(file_of("x;y\n1.234;2\n1;2.5\n").values()[0][0], 1.234);
  EXPECT_EQ(file_of("x;y\n1.234;2\n", {.fields = {"x"}, .decimal = ','}).values()[0][0], 1234);

  EXPECT_THAT(file_of("time,x,y\n45335.417,1,2\n").error, HasSubstr("a spreadsheet's number for a date"));
  EXPECT_EQ(file_of("time,x,y\n45335.5,1,2\n", {.time = "1"}).readings[0].time->ms, 45'335'500);

  const std::string dates = "time,x,y\n01/02/2024 01:00,1,2\n";
  const double february = kMorningMs - (12 * 24 + 10) * 3'600'000.0;
  EXPECT_THAT(file_of(dates).error, HasSubstr("f.csv:2: '01/02/2024 01:00' may have the day or the month first"));
  EXPECT_EQ(file_of(dates + "13/02/2024 01:00,1,2\n").readings[0].time->ms, february);
  EXPECT_EQ(file_of(dates, {.dates = DateOrder::kMonthFirst}).readings[0].time->ms, february - 30 * 86'400'000.0);
}

TEST_F(ReadingParser, AColumnOfMillisecondsNamesNoMachines) {
  std::string rows;
  for (int row = 0; row < 100; ++row) rows += fmt::format("2024-02-13 10:00:{:02},{},1.5,2.5\n", row / 2, 500 * (row % 2));
  EXPECT_EQ(file_of("time,Millitm,x,y\n" + rows).error, "");
  EXPECT_THAT(file_of("time,pump,x,y\n" + rows).error, HasSubstr("the column 'pump' names several sensors"));
}

TEST_F(ReadingParser, AWrongLayoutIsNamed) {
  EXPECT_THAT(file_of("time,x,z\n1,2,3\n").error, HasSubstr("there is no column 'y'; the columns are 'time', 'x', 'z'"));
  EXPECT_THAT(file_of("x,y,x\n1,2,3\n").error, HasSubstr("columns 1 and 3 are both named 'x'"));
  EXPECT_THAT(file_of("1,2,3\n4,5,6\n").error, HasSubstr("expected 2 columns of numbers, found 3"));
  EXPECT_EQ(file_of("1,2,3\n4,5,6\n", {.fields = {"3", "2"}}).values(), (Table{{3, 2}, {6, 5}}));
  EXPECT_THAT(file_of("").error, HasSubstr("found none"));
  EXPECT_THAT(file_of("{\n\"x\": 1,\n}").error, HasSubstr("f.csv:3"));
}

TEST_F(ReadingParser, EveryUnusableRowIsAReadingWithItsFault) {
  using enum ReadingFault;
  const Parsed parsed = file_of("x,y\n1,\n1,unavailable\n1,2 X\n1,5,2,5\n\"1,2\n\"3,4\n5\nx,y\nON,#DIV/0!\n1,2\n");
  EXPECT_THAT(parsed.faults(),
              ElementsAre(kMissing, kUnavailable, kMalformed, kMalformed, kMalformed, kMalformed, kMissing, kUnavailable, kNone));
  EXPECT_EQ(parsed.readings[2].why, "line 4: 'y' is no number: '2 X'");
  EXPECT_THAT(file_of("n (s) x y z\n1 2 3 4\n").faults(), ElementsAre(kMalformed));
}

TEST_F(ReadingParser, TheNumberOfAnInfluxTableIsNoField) {
  EXPECT_EQ(file_of(",result,table,_time,_value\n,,0,2024-02-13T10:00:00Z,4.5\n", {}).values(), (Table{{4.5}}));
}

TEST_F(ReadingParser, MessagesOfCommonDevices) {
  const Parsed tasmota = message_of(R"({"Time":"2024-02-13T11:00:00","AM2301":{"Temperature":21.5},"ENERGY":{"Power":[7,9]}})",
                                    {.fields = {"AM2301.Temperature", "ENERGY.Power.1"}});
  EXPECT_EQ(tasmota.values(), (Table{{21.5, 9}}));
  EXPECT_EQ(tasmota.readings[0].time->ms, kMorningMs);
  const Parsed zigbee = message_of(R"({"pm2.5":4,"contact":true,"state":"OFF","last_seen":"2024-02-13T05:00:00.250-05:00"})",
                                   {.fields = {"pm2.5", "contact", "state"}});
  EXPECT_EQ(zigbee.values(), (Table{{4, 1, 0}}));
  EXPECT_EQ(zigbee.readings[0].time->ms, kMorningMs + 250);

  const ReadingFormat one{.width = 1};
  EXPECT_EQ(message_of("21.375", one).values(), (Table{{21.375}}));
  EXPECT_EQ(message_of("\"21.5\"", one).values(), (Table{{21.5}}));
  EXPECT_EQ(message_of("[1, 2]", one).values(), (Table{{1}, {2}}));
  EXPECT_EQ(message_of("[1, 2]").values(), (Table{{1, 2}}));
  EXPECT_EQ(message_of("1,2\n").values(), (Table{{1, 2}}));
  EXPECT_EQ(message_of("[[1, 2], {\"x\": 3, \"y\": 4}]").values(), (Table{{1, 2}, {3, 4}}));
  EXPECT_THAT(message_of("unavailable", one).faults(), ElementsAre(ReadingFault::kUnavailable));
  EXPECT_THAT(message_of(R"({"x":NaN,"y":1})").faults(), ElementsAre(ReadingFault::kUnavailable));
  EXPECT_THAT(message_of(R"({"x":1})").faults(), ElementsAre(ReadingFault::kMissing));
  EXPECT_THAT(message_of(R"({"x":1,"y")").faults(), ElementsAre(ReadingFault::kMalformed));
  EXPECT_THAT(message_of(std::string(100'000, '[') + std::string(100'000, ']')).faults(), ElementsAre(ReadingFault::kMalformed));
}

TEST_F(ReadingParser, AStreamIsTheSameInAnyPieces) {
  for (const std::string_view text :
       {"logger 2 ready\r\nx;y\r\n1,5;2\r\n3;4", "1.5,2\n3,4\n", "[INFO] up\n{\"x\":1.5,\"y\":2}\n[3,4]\n"})
    for (const std::size_t piece : {1U, 3U, 1000U})
      EXPECT_EQ(stream_of(text, piece).values(), (Table{{1.5, 2}, {3, 4}})) << text << " in pieces of " << piece;
  EXPECT_THAT(stream_of("5\n1.5,2\n", 1).faults(), ElementsAre(ReadingFault::kMissing, ReadingFault::kNone));
  const Parsed endless = stream_of("1,2\n" + std::string(3 << 20, '7') + "\n3,4\n", 65'536);
  EXPECT_THAT(endless.faults(), ElementsAre(ReadingFault::kNone, ReadingFault::kMalformed, ReadingFault::kNone));
}

TEST_F(ReadingParser, AStreamMayBeginWithBootMessagesOrAGarbledRow) {
  for (const std::string start : {"rst:0x1 (POWERON_RESET),boot:0x13\nho 0 tail 12 room 4\nentry 0x400806b4\n",
                                  "MPU6050 found at address 104\nRate, 50\nready\n", ",2\n7,1.52.5,1,2\n"}) {
    const Parsed parsed = stream_of(start + "1.5,2\n3,4\n", 7);
    ASSERT_EQ(parsed.error, "") << start;
    Table usable;
    for (const Reading& reading : parsed.readings)
      if (reading.fault == ReadingFault::kNone) usable.push_back(reading.values);
    EXPECT_EQ(usable, (Table{{1.5, 2}, {3, 4}})) << start;
  }
  EXPECT_THAT(stream_of("y,z\n1,2\n3,4\n", 7).error, HasSubstr("there is no column 'x'"));
  EXPECT_THAT(stream_of("1,2,3\n4,5,6\n", 7).error, HasSubstr("expected 2 columns of numbers, found 3"));
}

TEST_F(ReadingParser, OneRowMayHaveATimeLikeMany) {
  for (const char* row : {"2024-02-13T10:00:00Z,1.5,2", "1707818400;1,5;2", "2024-02-13 11:00:00,1.5,2"}) {
    const Parsed parsed = message_of(row);
    ASSERT_EQ(parsed.values(), (Table{{1.5, 2}})) << row;
    EXPECT_EQ(parsed.readings[0].time.value_or(ReadingTime{}).ms, kMorningMs) << row;
  }
  EXPECT_EQ(message_of("2024-02-13T10:00:00Z,1.5", {.width = 1}).values(), (Table{{1.5}}));
  EXPECT_EQ(message_of("1707818400,5", {.width = 1}).values(), (Table{{1707818400.5}}));
  EXPECT_EQ(message_of("21,5", {.width = 1}).values(), (Table{{21.5}}));
}

TEST_F(ReadingParser, SeveralSensorsInOneTableAreNotMixed) {
  const std::string history = "entity_id,state,last_changed\nsensor.a,1,2024-02-13T10:00:00Z\n";
  const std::string two =
      history + "sensor.a,2,2024-02-13T10:00:09Z\nsensor.b,3,2024-02-13T10:00:01Z\n" + "sensor.b,4,2024-02-13T10:00:05Z\n";
  EXPECT_EQ(file_of(history, {.width = 1}).values(), (Table{{1}}));
  EXPECT_THAT(file_of(two, {.width = 1}).error, HasSubstr("f.csv: the column 'entity_id' names several sensors"));
  EXPECT_EQ(file_of(two, {.sensor = "entity_id", .width = 1}).values(), (Table{{1}, {2}, {3}, {4}}));
  EXPECT_EQ(file_of("x,y,sensor\n1,2,0.5\n3,4,0.7\n").error, "");
}

// The same table as CSV and as JSON lines. `cells_of` gives each row's cells, as JSON.
std::vector<std::string> both_formats(const std::vector<std::string>& names, int rows,
                                      const std::function<std::vector<std::string>(int)>& cells_of) {
  std::string csv, json;
  for (const std::string& name : names) csv += (csv.empty() ? "" : ",") + name;
  for (int row = 0; row < rows; ++row) {
    const std::vector<std::string> cells = cells_of(row);
    for (std::size_t i = 0; i < names.size(); ++i) {
      csv += (i == 0 ? "\n" : ",") + cells[i];
      json += (i == 0 ? "{\"" : ",\"") + names[i] + "\":" + cells[i];
    }
    json += "}\n";
  }
  return {csv, json};
}

std::string unix_time(int seconds) { return std::to_string(1'707'818'400 + seconds); }

std::string columns_of(const Parsed& parsed) {
  ColumnNotes notes;
  for (const Reading& reading : parsed.readings) (void)notes.add(reading);
  return parsed.error + notes.describe();
}

std::string note_of(const std::string& text, const ReadingFormat& format = kXy) {
  SensorColumnWatch watch(format);
  for (const Reading& reading : file_of(text, format).readings) (void)watch.add(reading);
  return watch.note();
}

// Two machines at staggered times.
std::vector<std::string> staggered(const std::string& name, int rows = 40) {
  return both_formats({"time", name, "x", "y"}, rows, [](int row) {
    return std::vector<std::string>{unix_time(30 * row), std::to_string(row % 2), "1.5", "2.5"};
  });
}

TEST_F(ReadingParser, AColumnIsRefusedByItsName) {
  for (const std::string name : {"device", "Machine No", "TagName", "entity_id", "sensor-number", "tags.host", "device.id"})
    for (const std::string& text : staggered(name)) {
      EXPECT_THAT(file_of(text).error, HasSubstr("set `sensor: " + name + "`, or `sensor: none`"));
      EXPECT_THAT(file_of(text, {.fields = {"x", name}}).error, HasSubstr("(by its name)"));
      for (const ReadingFormat& format : {ReadingFormat{.fields = {"x"}, .sensor = name},
                                          {.fields = {"x"}, .is_one_sensor = true},
                                          {.fields = {"x"}, .has_long_windows = false}})
        EXPECT_EQ(file_of(text, format).readings.size(), 40U);
    }
  EXPECT_EQ(file_of("node_id,x,y\n1,2,3\n2,2,3\n3,2,3\n").error, "");
  EXPECT_EQ(file_of("device,device_name,x,y\n1,a,2,3\n2,b,2,3\n1,a,2,3\n", {.fields = {"x"}, .sensor = "device"}).error, "");
  SourceClock clock(kXy);
  const auto posted =
      parse_readings(staggered("device")[0], "the body", kXy, clock, {.at = SteadyTime()}, [](const Reading&) { return true; });
  ASSERT_FALSE(posted);
  EXPECT_THAT(posted.error().message, HasSubstr("/v1/readings/TASK/SENSOR"));
}

TEST_F(ReadingParser, ColumnsThatMakeRepeatedTimesUniqueAreRefused) {
  struct Case {
    std::function<std::array<int, 3>(int)> row_of;  // seconds, line and pump
    std::string found;
    int rows = 120;
  };
  const std::vector<Case> cases{{[](int row) {
                                   return std::array{row / 2, 1, row % 2};
                                 },
                                 "the column 'pump' names"},
                                {[](int row) {
                                   return std::array{row % 3000, 1, row / 3000};
                                 },
                                 "the column 'pump' names", 6000},
                                {[](int row) {
                                   return std::array{row / 4, row / 2 % 2, row % 2};
                                 },
                                 "the columns 'line' and 'pump' name"},
                                {[](int row) {
                                   return std::array{row < 60 ? row / 2 : row, 1, row % 2};
                                 },
                                 "the column 'pump' names"},
                                {[](int row) {
                                   return std::array{row < 58 ? row / 2 : row, 1, row % 2};
                                 },
                                 ""},
                                {[](int row) {
                                   return std::array{row / 4, row / 7 % 2, row};
                                 },
                                 ""}};
  for (const Case& each : cases)
    for (const std::string& text : both_formats({"time", "line", "pump", "x", "y"}, each.rows, [&](int row) {
           const auto [seconds, line, pump] = each.row_of(row);
           return std::vector<std::string>{unix_time(seconds), std::to_string(line), std::to_string(pump), "1.5", "2.5"};
         }))
      for (const ReadingFormat& format : {kXy, {.fields = {"x", "line", "pump"}}}) {
        const std::string error = file_of(text, format).error;
        EXPECT_EQ(error.empty(), each.found.empty()) << error;
        EXPECT_THAT(error, HasSubstr(each.found));
      }
}

TEST_F(ReadingParser, OtherRecurringColumnsAreReadWithAHint) {
  for (const std::string name : {"pump", "station", "voltage", "sensor_state"})
    for (const std::string& text : staggered(name, 6)) {
      const std::string hint =
          "; read as one machine; if '" + name + "' names machines or quantities, set `sensor: " + name + "`";
      EXPECT_EQ(note_of(text), hint);
      EXPECT_EQ(note_of(text, {.fields = {"x", name}}), hint);
      EXPECT_EQ(note_of(text, {.fields = {"x"}, .is_one_sensor = true}), "");
      EXPECT_EQ(note_of(text, {.fields = {"x"}, .sensor = name}), "");
    }
  for (const std::string& text : both_formats({"time", "state", "count", "x", "y"}, 400, [](int row) {
         return std::vector<std::string>{unix_time(row / 4), std::to_string(row / 7 % 2), std::to_string(row / 2), "1", "2"};
       })) {
    EXPECT_EQ(note_of(text),
              "; read as one machine, although times repeat; if 'count' names machines or quantities, set `sensor: count` "
              "(likewise 'state')");
    EXPECT_THAT(note_of(text, {.fields = {"x", "state"}}), testing::Not(HasSubstr("'state'"))) << "a measurement";
    EXPECT_THAT(note_of(text, {.fields = {"x", "state", "count"}}), testing::Not(HasSubstr("count"))) << "a measurement";
  }
}

TEST_F(ReadingParser, WithoutAKnownNameTheTimeIsTheOneColumnThatAdvances) {
  for (const bool is_iso : {false, true})
    for (const std::string& text : both_formats({"booted", "created_at", "serial", "x", "y"}, 10, [&](int row) {
           return std::vector<std::string>{unix_time(-99),
                                           is_iso ? "\"2024-02-13T10:00:0" + std::to_string(row) + "Z\"" : unix_time(row),
                                           unix_time(row * 7 % 10), "1", "2"};
         })) {
      SCOPED_TRACE(text);
      const Parsed parsed = file_of(text);
      ASSERT_EQ(columns_of(parsed), "time: 'created_at'; not read: 'booted', 'serial'");
      EXPECT_EQ(parsed.readings.front().time.value_or(ReadingTime{}).ms, kMorningMs);
      EXPECT_EQ(stream_of(text + "\n", 50).readings.at(9).time.value_or(ReadingTime{}).ms, kMorningMs + 9000);
      EXPECT_THAT(columns_of(file_of(text, {.fields = {"x"}, .time = "none"})),
                  testing::StartsWith("no time; not read: 'booted'"));
    }
  const auto two = both_formats({"received_at", "sent_at", "x", "y"}, 3, [](int row) {
    return std::vector<std::string>{unix_time(row), unix_time(9 * row), "1", "2"};
  });
  for (const std::string& text : two) EXPECT_EQ(columns_of(file_of(text)), "time: 'received_at'; not read: 'sent_at'");
  const std::string epoch = "epoch,x\n1707818400,1\n1707818401,2\n";
  EXPECT_THAT(*parse_field_names(epoch, "f.csv", {}), ElementsAre("x"));
  EXPECT_EQ(columns_of(file_of(epoch, {.width = 2})), "no time");

  Parsed live;
  SourceClock clock(kXy);
  for (const int second : {0, 1})
    parse_message(R"({"x":1,"y":2,"installed":"2020-05-17","at":)" + unix_time(second) + "}", kXy, clock, {.at = SteadyTime()},
                  live.take());
  EXPECT_EQ(columns_of(live), "time: 'at'; not read: 'installed'");
}

TEST_F(ReadingParser, AKnownWholeNameMakesANumberTheTime) {
  for (const std::string name : {"created", "sampleTime", "measured_at", "epoch_s", "Zeitstempel"})
    for (const std::string& text : both_formats({"energy_received", name, "x", "y"}, 10, [](int row) {
           return std::vector<std::string>{unix_time(3 * row), unix_time(10 * row), "1", "2"};
         }))
      EXPECT_EQ(columns_of(file_of(text)), "time: '" + name + "'; not read: 'energy_received'");
}

// As JSON, up to 14 hours after kMorningMs.
std::string iso_time(int seconds) {
  const auto two = [](int number) { return std::to_string(100 + number).substr(1); };
  return "\"2024-02-13T" + two(10 + seconds / 3600) + ":" + two(seconds / 60 % 60) + ":" + two(seconds % 60) + "Z\"";
}

TEST_F(ReadingParser, DatesBeatNumbersAndThenAUsualNameOrTheFirstChangeWins) {
  using Cell = std::function<std::string(int)>;
  const Cell dates = [](int row) { return iso_time(10 * row); }, seconds = [](int row) { return unix_time(10 * row); };
  const auto batches = [](int rows) -> Cell { return [rows](int row) { return iso_time(row / rows * rows * 10); }; };
  struct Case {
    std::string time;
    Cell time_cell;
    std::string other;
    Cell other_cell;
    bool wins_from_behind = true;
  };
  const std::vector<Case> cases{
      {"TimeString", dates, "Time_ms", [](int row) { return std::to_string(45'335'416'666.7 + 115.7 * row); }},
      {"Logged", dates, "time_ms", [](int row) { return std::to_string(10'000 * row + 5); }},
      {"Logged", dates, "time", [](int row) { return std::to_string(1'200'000'000 + 10'000 * row); }},
      {"Recorded", dates, "Time", [](int row) { return std::to_string(30.5 + row * 7 % 5); }},
      {"Sample Time", dates, "Batch Start Time", batches(60)},
      {"received", dates, "last_start", batches(10)},
      {"Logged At", dates, "timestamp", batches(200)},
      {"ts", seconds, "last_start", batches(10)},
      {"timestamp", dates, "uploaded", [](int row) { return iso_time(7000 + row); }},
      {"measured", dates, "uploaded", [](int row) { return iso_time(7000 + row); }, false},
      {"t_stamp", [](int row) { return unix_time(10 * row) + "000"; }, "energy_wh", seconds}};
  for (const Case& each : cases)
    for (const bool is_first : {true, false})
      for (const std::string& text :
           both_formats({is_first ? each.time : each.other, is_first ? each.other : each.time, "x", "y"}, 200, [&](int row) {
             const std::string time = each.time_cell(row), other = each.other_cell(row);
             return std::vector<std::string>{is_first ? time : other, is_first ? other : time, "1.5", "2.5"};
           })) {
        SCOPED_TRACE(text.substr(0, 200));
        const Parsed parsed = file_of(text);
        if (!is_first && !each.wins_from_behind) {
          EXPECT_EQ(columns_of(parsed), "time: 'uploaded'; not read: 'measured'");
          continue;
        }
        ASSERT_EQ(columns_of(parsed), "time: '" + each.time + "'; not read: '" + each.other + "'");
        EXPECT_EQ(parsed.readings.front().time.value_or(ReadingTime{}).ms, kMorningMs);
        EXPECT_EQ(parsed.readings.back().time.value_or(ReadingTime{}).ms, kMorningMs + 1'990'000);
        EXPECT_EQ(stream_of(text + "\n", 500).readings.at(199).time.value_or(ReadingTime{}).ms, kMorningMs + 1'990'000);
      }
}

TEST_F(ReadingParser, ACoarseTimeUnderAUsualNameBeatsAFinerArrival) {
  for (const int per_second : {2, 50}) {
    const auto texts = both_formats({"received", "time", "x", "y"}, 120, [&](int row) {
      return std::vector<std::string>{fmt::format(R"("2024-02-13T18:30:00.{:03}Z")", 7 * row), iso_time(row / per_second), "1.5",
                                      "2.5"};
    });
    for (const std::string& text : texts) EXPECT_EQ(columns_of(file_of(text)), "time: 'time'; not read: 'received'");
    Parsed live;
    SourceClock clock(kXy);
    for (const std::string& line : split(texts[1], '\n'))
      if (!line.empty()) parse_message(line, kXy, clock, {.at = SteadyTime()}, live.take());
    EXPECT_EQ(columns_of(live), "time: 'time'; not read: 'received'");
  }
}

TEST_F(ReadingParser, CountersAndStatesOfOneMachineAreRead) {
  const auto error_of = [](const std::string& name, int per_second, const std::function<std::string(int)>& cell, int offset = 0) {
    std::string errors;
    for (const std::string& text : both_formats({"time", name, "x", "y"}, 120, [&](int row) {
           return std::vector<std::string>{unix_time(row / per_second), cell(row),
                                           std::to_string(20.5 + 0.37 * row + row % 4 * offset), "2.5"};
         }))
      errors += file_of(text).error;
    return errors;
  };
  const auto counter = [](int row) { return std::to_string(row % 4); };
  for (const char* name : {"sample", "microseconds", "n", "cavity", "subsecond"}) EXPECT_EQ(error_of(name, 4, counter), "");
  EXPECT_EQ(error_of("machine", 1, [](int row) { return row % 3 == 0 ? R"("on")" : R"("off")"; }), "");
  EXPECT_EQ(error_of("tag", 1, [](int row) { return row % 9 == 0 ? R"("fault")" : R"("normal")"; }), "");
  EXPECT_EQ(error_of("machine", 1, [](int row) { return row % 40 < 30 ? R"("heating")" : R"("cooling")"; }), "");
  EXPECT_EQ(error_of("meter", 1, [](int row) { return std::to_string(row / 2); }), "");
  EXPECT_EQ(error_of("sensor", 1, [](int row) { return std::to_string(row * row % 11); }), "");

  EXPECT_THAT(error_of("n", 4, counter, 30), HasSubstr("several sensors")) << "each has its own level";
  EXPECT_THAT(error_of("kiln", 2, [](int row) { return row % 2 == 0 ? R"("a")" : R"("b")"; }), HasSubstr("several sensors"));
  EXPECT_THAT(error_of("machine", 1, [](int row) { return row % 20 == 0 ? R"("a")" : R"("b")"; }), HasSubstr("several sensors"));
}

TEST_F(ReadingParser, MachinesThatSendBurstsAreRefused) {
  const std::vector<std::array<std::string, 3>> cases{{"machine_id", "0", "1"},
                                                      {"machine", "1", "2"},
                                                      {"machine", R"("lathe")", R"("mill")"},
                                                      {"host", R"("active")", R"("standby")"}};
  for (const auto& each : cases)
    for (const int burst : {3, 40})
      for (const std::string& text : both_formats({"time", each[0], "x", "y"}, 120, [&](int row) {
             return std::vector<std::string>{unix_time(row), row / burst % 2 == 0 ? each[1] : each[2], "1.5", "2.5"};
           }))
        EXPECT_THAT(file_of(text).error, HasSubstr("set `sensor: " + each[0] + "`")) << burst;
}

TEST_F(ReadingParser, NumbersAtEqualTimesAreMachinesUnlessTheyCount) {
  struct Case {
    std::string name;
    int first;
    bool is_refused;
  };
  const std::vector<Case> cases{{"kiln", 1, true}, {"address", 101, true},  {"press_id", 0, true},    {"gpu", 0, true},
                                {"idx", 1, false}, {"packet_id", 1, false}, {"SampleIndex", 1, false}};
  for (const Case& each : cases)
    for (const bool has_gap : {false, true})
      for (const std::string& text : both_formats({"time", each.name, "x", "y"}, 120, [&](int row) {
             const std::string cell = has_gap && row == 7 ? R"("-")" : std::to_string(each.first + row % 3);
             return std::vector<std::string>{unix_time(row / 3), cell, "1.5", "2.5"};
           }))
        EXPECT_EQ(!file_of(text).error.empty(), each.is_refused) << each.name << (has_gap ? " with a missing cell" : "");
}

TEST_F(ReadingParser, ACounterHidesNoMachines) {
  for (const std::string& text : both_formats({"time", "pump", "sample", "seq", "x", "y"}, 120, [](int row) {
         return std::vector<std::string>{
             unix_time(row / 8), std::to_string(row / 4 % 2), std::to_string(row % 4), std::to_string(row % 16), "1.5", "2.5"};
       }))
    EXPECT_THAT(file_of(text).error, HasSubstr("the columns 'pump' and 'sample' name several sensors"));
}

TEST_F(ReadingParser, ADateThatFewReadingsHaveIsNotTheirTime) {
  for (const std::string& text : both_formats({"time", "alarm", "x", "y"}, 200, [](int row) {
         return std::vector<std::string>{std::to_string(row), row % 10 == 0 ? iso_time(row) : R"("")", "1.5", "2.5"};
       }))
    EXPECT_EQ(columns_of(file_of(text)), "time: 'time'; not read: 'alarm'");
}

TEST_F(ReadingParser, EachTopicWithSeveralMachinesIsAdvisedOnce) {
  SensorColumnWatch watch(kXy);
  std::vector<std::string> lines;
  for (int row = 0; row < 100; ++row)
    for (const std::string topic : {"one", "shared", "two", "tagged"}) {
      const std::string name = "\"" + (topic.size() == 3 ? topic : "c" + std::to_string(row % 2)) + "\"";
      const std::string label = topic == "tagged" ? R"("tags":{"host":)" + name + "}" : R"("device":)" + name;
      const Parsed parsed = message_of(R"({"x":1,"y":2,"shift":)" + std::to_string(row / 9) + "," + label + "}");
      if (std::string line = watch.add(parsed.readings.at(0), topic); !line.empty()) lines.push_back(std::move(line));
    }
  EXPECT_THAT(lines,
              ElementsAre(HasSubstr("in 'one', read as one machine; if 'shift'"), HasSubstr("in 'shared', the column 'device'"),
                          HasSubstr("in 'tagged', the column 'tags.host'")));
}

TEST_F(ReadingParser, AHarmlessTopicDoesNotUseUpTheHint) {
  SensorColumnWatch watch(kXy);
  std::vector<std::string> lines;
  for (const std::string key : {"linkquality", "dryer"})
    for (int row = 0; row < 100; ++row) {
      const Parsed parsed = message_of(fmt::format(R"({{"x":1,"y":2,"{}":{}}})", key, row % 3));
      if (std::string line = watch.add(parsed.readings.at(0), "plant/" + key); !line.empty()) lines.push_back(std::move(line));
    }
  EXPECT_THAT(lines, ElementsAre(HasSubstr("if 'linkquality'"), HasSubstr("if 'dryer'")));
}

TEST_F(ReadingParser, AMachineThatAppearsLateIsNamedBesideHarmlessLabels) {
  SensorColumnWatch watch(kXy);
  std::vector<std::string> lines;
  for (int row = 0; row < 2200; ++row) {
    const Parsed parsed = message_of(
        fmt::format(R"({{"x":1,"y":2,"a":{0},"b":{0},"c":{0},"kiln":{1}}})", row % 2, row > 2100 && row % 10 == 0 ? 2 : 1));
    if (std::string line = watch.add(parsed.readings.at(0), "plant"); !line.empty()) lines.push_back(std::move(line));
  }
  EXPECT_THAT(lines, ElementsAre(HasSubstr("'a'"), HasSubstr("'kiln'")));
}

TEST_F(ReadingParser, ANamedSensorMayStillBeSeveralMachines) {
  for (const bool is_unique : {false, true})
    for (const std::string& text : both_formats({"time", "line", "pump", "x"}, 80, [&](int row) {
           return std::vector<std::string>{unix_time(row / 4 * 60), row % 4 < 2 ? R"("L1")" : R"("L2")",
                                           "\"P" + std::to_string(row % (is_unique ? 4 : 2)) + "\"", "1.5"};
         }))
      EXPECT_EQ(file_of(text, {.fields = {"x"}, .sensor = "pump"}).error.find("the column 'line' names") == std::string::npos,
                is_unique);
}

TEST_F(ReadingParser, CellsMayHaveTheUnitOfTheirColumn) {
  for (const char* text : {"Time,x,y\n2024-02-13 10:00:00,3.5 \u00b0C,53%\n2024-02-13 10:01:00,-4 \u00b0C,54%\n",
                           "x;y\n3,5 m\u00b3/h;53\n-4 m\u00b3/h;54\n", "x,y\n\"3.5 kW\",53hPa\n\"-4 kW\",54\n"}) {
    for (const ReadingFormat& format : {kXy, ReadingFormat{}, {.width = 2}})
      EXPECT_EQ(file_of(text, format).values(), (Table{{3.5, 53}, {-4, 54}})) << text;
    EXPECT_EQ(stream_of(text, 7).values(), (Table{{3.5, 53}, {-4, 54}})) << text;
  }
  EXPECT_THAT(file_of("x,y\n900 W,1\n1.2 kW,1\n").error, HasSubstr("f.csv:3: the column 'x' has both W and kW"));
  EXPECT_THAT(file_of("x,y\n900,1\n1.2 kW,1\n").faults(), ElementsAre(ReadingFault::kNone, ReadingFault::kMalformed));
  EXPECT_EQ(file_of("x,rated\n1,5 kW\n2,5 kW\n", {.width = 1}).values(), (Table{{1}, {2}}));
  EXPECT_THAT(*parse_field_names("Wind\n10m,50m,note\n1,2 m/s,3 errors\n", "f.csv", {}), ElementsAre("10m", "50m"));
}

TEST_F(ReadingParser, InfluxAnnotationsAreNoHeader) {
  const std::string text =
      "#group,false,true,false,false\n#datatype,string,dateTime:RFC3339,dateTime:RFC3339,double\n#default,_result,,,\n"
      ",result,_start,_time,x\n,,2024-02-13T00:00:00Z,2024-02-13T10:00:00Z,1\n,,2024-02-13T00:00:00Z,2024-02-13T10:00:01Z,2\n";
  EXPECT_THAT(*parse_field_names(text, "f.csv", {}), ElementsAre("x"));
}

TEST_F(ReadingParser, AMeterIsNoTime) {
  const auto meter = [](int row) { return std::to_string(1'200'000'000 + 10 * row); };
  for (const std::string name :
       {"energy_wh", "run_time", "mass_t", "energy_received", "received_kwh", "parts_created", "received"})
    for (const std::string& text : both_formats({name, "x", "y"}, 10, [&](int row) {
           return std::vector<std::string>{meter(row), "1", "2"};
         }))
      EXPECT_EQ(columns_of(file_of(text)), "no time; not read: '" + name + "'");
  EXPECT_THAT(*parse_field_names("energy_wh,x\n1200000000,1\n1200000037,2\n", "f.csv", {}), ElementsAre("energy_wh", "x"));
}

TEST_F(ReadingParser, OfTimesThatAdvanceAlikeTheFirstInTextIsTaken) {
  const auto iso = [](int second) { return "\"2024-02-13T10:00:0" + std::to_string(second) + "Z\""; };
  for (const bool is_iso : {false, true})
    for (const std::string& text : both_formats({"epoch", "sent", "received_at", "x", "y"}, 8, [&](int row) {
           return std::vector<std::string>{unix_time(row), is_iso ? iso(row) : unix_time(row),
                                           is_iso ? iso(row + 1) : unix_time(row + 1), "1", "2"};
         }))
      EXPECT_THAT(columns_of(file_of(text)), testing::StartsWith(is_iso ? "time: 'sent';" : "time: 'epoch';")) << text;
}

TEST_F(ReadingParser, RowNamesWithoutAHeaderCellAreSkipped) {
  for (const char* text : {"\"x\",\"y\"\n\"1\",1.5,2\n\"2\",3,4\n", "\"x\" \"y\"\n\"Mazda RX4\" 1.5 2\n\"Fiat\" 3 4\n",
                           "date,x,y\n7,2024-02-13 11:00,1.5,2\n8,2024-02-13 11:01,3,4\n"})
    for (const ReadingFormat& format : {kXy, ReadingFormat{.width = 2}})
      EXPECT_EQ(file_of(text, format).values(), (Table{{1.5, 2}, {3, 4}})) << text;
  EXPECT_THAT(file_of("x,y\n1,20,5\n2,21,5\n").faults(), testing::Each(ReadingFault::kMalformed));
}

TEST_F(ReadingParser, AnotherHeaderMovesTheColumns) {
  for (const char* text : {"time,x,y\n1,1.5,2\ny,time,x\n4,2,3\n", "time,x,y\n1,1.5,2\n\xef\xbb\xbf\"Y\",X,note,Time\n4,3,,2\n",
                           "# ts x y\n1 1.5 2\n# x and y\n# ts y x\n2 4 3\n", "device,x,y\npump,1.5,2\ny,x,device\n4,3,pump\n"}) {
    EXPECT_EQ(file_of(text).values(), (Table{{1.5, 2}, {3, 4}})) << text;
    EXPECT_EQ(stream_of(text, 5).values(), (Table{{1.5, 2}, {3, 4}})) << text;
  }
  EXPECT_THAT(file_of("time,x,y\n1,1,2\ntime,x,z\n2,3,4\n").error, HasSubstr("f.csv:3: another header has no single column 'y'"));
  EXPECT_THAT(file_of("time,x,y\n1,1,2\nx,sensor error\n").faults(), ElementsAre(ReadingFault::kNone, ReadingFault::kMalformed));
}

TEST_F(ReadingParser, TheTimeIsTheColumnThatShowsIt) {
  const auto table = [](const std::string& header, const char* second_start) {
    return header + ",x,y\n2024-02-01T00:00:00Z,2024-02-13T10:00:00Z,1,2\n" + second_start + ",2024-02-13T10:00:01Z,3,4\n";
  };
  for (const char* header : {"_start,_time", "exported,measured", "date,measured"})
    EXPECT_EQ(file_of(table(header, "2024-02-01T00:00:00Z")).readings.at(0).time->ms, kMorningMs) << header;
  EXPECT_EQ(stream_of(table("_start,_time", "2024-02-01T00:00:00Z"), 9).readings.at(0).time->ms, kMorningMs);
  const std::string both = table("sent,received", "2024-02-01T00:00:00.1Z");
  EXPECT_EQ(columns_of(file_of(both)), "time: 'sent'; not read: 'received'");
  EXPECT_EQ(file_of(both, {.fields = {"x"}, .time = "received"}).readings.at(0).time->ms, kMorningMs);
  EXPECT_THAT(*parse_field_names(both, "f.csv", {}), ElementsAre("x", "y"));
}

TEST_F(ReadingParser, TimesInOtherSpellings) {
  const auto ms_of = [](std::string_view text) {
    return message_of(R"({"x":1,"y":2,"time":")" + std::string(text) + "\"}").readings.at(0).time.value_or(ReadingTime{-1}).ms;
  };
  for (const char* text : {"2024-02-13 11:00", "2024/2/13 11:00:00", "Feb 13, 2024 11:00 am", "Tue, 13 Feb 2024 10:00:00 GMT",
                           "13. February 2024 11:00", "20240213T100000Z", "20240213110000", "2024-02-13T15:30:00+0530"})
    EXPECT_EQ(ms_of(text), kMorningMs) << text;
  EXPECT_EQ(ms_of("2024-07-13 12:00"), ms_of("2024-07-13T10:00Z"));
  EXPECT_EQ(ms_of("12:00:01 AM"), 1000);
  for (const char* text : {"2024-02-30", "25:00", "tomorrow", "30.02.24", ""}) EXPECT_EQ(ms_of(text), -1) << text;
  for (const double factor : {1e-3, 1.0, 1e3, 1e6}) EXPECT_DOUBLE_EQ(ms_of(std::to_string(kMorningMs * factor)), kMorningMs);
}

}  // namespace
}  // namespace tideline::series
