#include <cstdlib>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <map>
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/full_disk.h"
#include "core/platform/temp_folder.h"
#include "runtime/pipeline/kept_feeds.h"
#include "runtime/readings/reading_feeds.h"

namespace tideline {
namespace {

namespace fs = std::filesystem;
using testing::ElementsAre;
using testing::IsEmpty;
using Kind = series::ReadingSource::Kind;

InputTemplate window_model(std::uint32_t length, std::uint32_t hop, std::uint32_t fields = 1) {
  SignalSection signal;
  signal.length = length;
  signal.hop = hop;
  signal.fields = fields;
  return {.values = std::make_shared<const std::vector<Tensor>>(1), .signal = signal};
}

// "a: 1 2 3".
std::string text_of(const FedFrame& frame) {
  std::vector<float> values(frame.values[0].data.size() / sizeof(float));
  std::memcpy(values.data(), frame.values[0].data.data(), frame.values[0].data.size());
  return fmt::format("{}: {}", frame.source, fmt::join(values, " "));
}

Result<std::size_t> post(StoredFeed& feed, std::string_view sensor, const std::vector<series::Reading>& readings) {
  ReadingBatch batch;
  batch.begin_message(arriving_now(sensor));
  for (const series::Reading& reading : readings) batch.add(reading);
  return dynamic_cast<ReadingFeed&>(feed).take(batch, true);
}

std::vector<series::Reading> numbered(int first, int last) {
  std::vector<series::Reading> readings;
  for (int n = first; n <= last; ++n) readings.push_back({.values = {static_cast<double>(n)}});
  return readings;
}

SourceAccount account_of(const StoredFeed& feed) { return feed.counts().account.value_or(SourceAccount()); }

FedFrame next_of(StoredFeed& feed) {
  return feed.wait(std::chrono::steady_clock::now() + std::chrono::minutes(1), CancelToken()).value_or(FedFrame());
}

std::string answer(const FedFrame& frame, std::uint64_t mark = 0) {
  if (!frame.ticket || !frame.ticket->claim()) return "none";
  frame.ticket->answered(mark);
  return text_of(frame);
}

std::vector<std::string> drain(StoredFeed& feed) {
  std::vector<std::string> windows(account_of(feed).queued);
  for (std::string& window : windows) window = answer(next_of(feed));
  return windows;
}

class StoredReadings : public testing::Test {
 protected:
  std::string folder() const { return fmt::format("{}/{}", root_.path(), crashes_); }
  std::shared_ptr<StoredFeed> fresh() const {
    if (source_.kind == Kind::kFile) return ReadingFeeds().open(source_, model_, options_).value();
    return std::make_shared<ReadingFeed>(fit_source(source_, model_, options_).value(), model_, options_, "");
  }
  void reload() { feed_ = kept_->adopt("pumps", "pumps", fresh()); }
  void restart() {
    kept_.reset();
    kept_ = std::make_unique<KeptFeeds>(folder());
    reload();
  }
  // Continues with the files as they are now.
  void crash() {
    const std::string before = folder();
    ++crashes_;
    if (fs::exists(before)) fs::copy(before, folder());
    restart();
  }

  const TempFolder root_ = TempFolder::make("inputs").value();
  int crashes_ = 0;
  InputTemplate model_ = window_model(2, 2);
  series::ReadingSource source_{.kind = Kind::kListen, .timeout = std::chrono::hours(24 * 365 * 50)};
  ReadingFeedOptions options_;
  std::unique_ptr<KeptFeeds> kept_;
  std::shared_ptr<StoredFeed> feed_;
};

TEST_F(StoredReadings, AResultThatIsNotSecuredRunsAgainUnderItsId) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 7)));
  EXPECT_EQ(answer(next_of(*feed_), 1), "a: 1 2");
  const FedFrame second = next_of(*feed_);
  EXPECT_EQ(answer(second, 2), "a: 3 4");
  feed_->tick(1);
  crash();
  EXPECT_EQ(account_of(*feed_), (SourceAccount{.received = 3, .answered = 1, .queued = 2}));
  const FedFrame again = next_of(*feed_);
  EXPECT_EQ(std::pair(answer(again), again.id), std::pair(text_of(second), second.id));
  ASSERT_TRUE(post(*feed_, "a", numbered(8, 8)));
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 5 6", "a: 7 8"));
}

TEST_F(StoredReadings, ARetryKeepsTheOrderOfEachSensor) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 4)) && post(*feed_, "b", numbered(1, 2)));
  const FedFrame first = next_of(*feed_), second = next_of(*feed_), other = next_of(*feed_);
  first.ticket->retry();
  EXPECT_EQ(answer(second), "none");
  EXPECT_EQ(answer(other), "b: 1 2");
  feed_->tick(0);
  crash();
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 1 2", "a: 3 4"));
}

TEST_F(StoredReadings, ANewReaderBeginsWithTheWindowsThatHangInTheOldOne) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 4)));
  const FedFrame hanging = next_of(*feed_);
  feed_->recall();
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 1 2", "a: 3 4"));
  EXPECT_EQ(answer(hanging), "none");
  EXPECT_EQ(account_of(*feed_), (SourceAccount{.received = 2, .answered = 2}));
}

TEST_F(StoredReadings, StateOutlastsAnEditAndHasOneWindowInFlight) {
  restart();
  const auto states = feed_->states_for("model");
  options_.rate_hz = 5;
  reload();
  EXPECT_EQ(feed_->states_for("model"), states);
  EXPECT_NE(feed_->states_for("other"), states);
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 4)));
  const FedFrame first = next_of(*feed_);
  EXPECT_FALSE(feed_->wait({}, CancelToken()));
  EXPECT_EQ(answer(first), "a: 1 2");
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 3 4"));
}

TEST_F(StoredReadings, AnotherHopKeepsTheWindowsAndAnotherLengthCountsThem) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 5)));
  model_ = window_model(2, 1);
  crash();
  ASSERT_TRUE(post(*feed_, "a", numbered(6, 7)));
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 1 2", "a: 3 4", "a: 5 6", "a: 6 7"));
  ASSERT_TRUE(post(*feed_, "a", numbered(8, 9)));
  model_ = window_model(3, 1);
  reload();
  EXPECT_EQ(account_of(*feed_), (SourceAccount{.received = 6, .answered = 4, .lost = 2}));
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 2)));
  feed_->tick(0);
  ASSERT_TRUE(post(*feed_, "a", numbered(3, 7)));
  model_ = window_model(4, 1);
  crash();
  EXPECT_GE(account_of(*feed_).lost, 7U);
}

TEST_F(StoredReadings, WhatCannotBeStoredIsNotTaken) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 3)));
  fs::remove_all(folder());
  std::ofstream(folder()) << "no folder";
  EXPECT_FALSE(post(*feed_, "a", numbered(4, 9)));
  fs::remove(folder());
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(4, 4)));
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 1 2", "a: 3 4"));
}

TEST_F(StoredReadings, OnAFullDiskReadingsContinueInMemoryAndAreStoredLater) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 3)));
  {
    const FullDisk full;
    ASSERT_TRUE(post(*feed_, "a", numbered(4, 4)) && post(*feed_, "a", numbered(5, 7)));
    EXPECT_THAT(feed_->counts().spool_error, testing::HasSubstr("not durable"));
    EXPECT_EQ(answer(next_of(*feed_)), "a: 1 2");
  }
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(8, 8)));
  EXPECT_EQ(feed_->counts().spool_error, "");
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 3 4", "a: 5 6", "a: 7 8"));
}

TEST_F(StoredReadings, ARestartFromASpoolThatFellBehindIsAGap) {
  // A failed append leaves a part of its entry. After a restart, the checkpoint fails and leaves nothing.
  for (const bool needs_checkpoint : {false, true})
    for (const bool is_crash : {false, true}) {
      SCOPED_TRACE(fmt::format("checkpoint: {}, crash: {}", needs_checkpoint, is_crash));
      kept_.reset();
      ++crashes_;
      restart();
      ASSERT_TRUE(post(*feed_, "a", numbered(1, 3)));
      if (needs_checkpoint) restart();
      {
        const FullDisk full(fs::file_size(*fs::directory_iterator(folder())) + 1);
        ASSERT_TRUE(post(*feed_, "a", numbered(4, 200)));
        if (!is_crash) kept_.reset();
      }
      is_crash ? crash() : restart();
      ASSERT_TRUE(post(*feed_, "a", numbered(201, 203)));
      EXPECT_EQ(feed_->counts().readings.value_or(series::ReadingCounts()).gaps, 1U);
      restart();
      ASSERT_TRUE(post(*feed_, "a", numbered(204, 204)));
      EXPECT_THAT(drain(*feed_), ElementsAre("a: 1 2", "a: 201 202", "a: 203 204"));
    }
}

TEST_F(StoredReadings, AnAcknowledgedReadingOnlyAppendsItsOwnBytes) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 1)));
  const fs::path spool = *fs::directory_iterator(folder());
  const std::string before = read_file(spool, 1 << 20).value();
  for (int n = 2; n <= 101; ++n) ASSERT_TRUE(post(*feed_, "a", numbered(n, n)));
  const std::string after = read_file(spool, 1 << 20).value();
  EXPECT_TRUE(after.starts_with(before) && before.starts_with("tideline input spool 3 pumps\n"));
  EXPECT_LT(after.size() - before.size(), 100U * 100);
}

TEST_F(StoredReadings, ALogThatIsCutOffOrDamagedKeepsItsBeginning) {
  restart();
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 2)));
  const fs::path spool = *fs::directory_iterator(folder());
  const std::size_t first = fs::file_size(spool);
  ASSERT_TRUE(post(*feed_, "a", numbered(3, 4)));
  const std::string whole = read_file(spool, 1 << 20).value();
  const auto open_with = [&](const std::string& bytes) {
    kept_.reset();
    std::ofstream(spool) << bytes;
    restart();
    return account_of(*feed_);
  };
  for (std::size_t at = first; at + 1 < whole.size(); at += 5) {
    SCOPED_TRACE(at);
    EXPECT_EQ(open_with(whole.substr(0, at)), (SourceAccount{.received = 1, .queued = 1}));
    EXPECT_EQ(open_with(whole.substr(0, first) + std::string(at, '\0')), (SourceAccount{.received = 1, .queued = 1}));
    std::string flipped = whole + whole.substr(first);
    flipped[at] = static_cast<char>(~flipped[at]);
    EXPECT_EQ(open_with(flipped), (SourceAccount{.received = 2, .queued = 1, .lost = 1}));
  }
  (void)open_with("tideline input spool 4 pumps\n");
  EXPECT_THAT(feed_->counts().why, testing::HasSubstr("a later release"));
  kept_.reset();
  EXPECT_EQ(read_file(spool, 1 << 20).value(), "tideline input spool 4 pumps\n");
}

TEST_F(StoredReadings, AJumpOfAnUptimeAcrossARestartIsAGap) {
  const auto post_at = [&](std::initializer_list<double> seconds) {
    restart();
    for (const double at : seconds) EXPECT_TRUE(post(*feed_, "a", {{.values = {at}, .time = series::ReadingTime{1e3 * at}}}));
  };
  post_at({101, 102, 103});
  post_at({104, 105});
  post_at({901, 902, 903});
  post_at({1, 2});
  EXPECT_THAT(drain(*feed_), ElementsAre("a: 101 102", "a: 103 104", "a: 901 902", "a: 1 2"));
}

TEST_F(StoredReadings, ABodyThatWouldDisplaceWindowsHasNoRoom) {
  model_ = window_model(4096, 1);
  restart();
  const auto room_for = [&](int count) {
    ReadingBatch batch;
    batch.begin_message({});
    for (const series::Reading& reading : numbered(1, count)) batch.add(reading);
    return dynamic_cast<ReadingFeed&>(*feed_).room_for_batch(batch);
  };
  EXPECT_EQ(room_for(12'000), QueueRoom::kNever);
  EXPECT_EQ(room_for(3900), QueueRoom::kNow);
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 4200)));
  EXPECT_EQ(room_for(3900), QueueRoom::kLater);
}

// Part 2n is the first field of round n, and part 2n + 1 follows 300 ms later.
TEST_F(StoredReadings, AJoinFindsTheBeginningOfItsRounds) {
  model_ = window_model(1, 1, 2);
  source_.rules = {.on_invalid = series::OnInvalid::kJoin, .max_age = Millis(5000)};
  const auto right_and_wrong = [&](unsigned omitted, unsigned stall_s) {
    ++crashes_;
    restart();
    for (unsigned part = 0; part < 60; ++part) {
      series::Reading reading{.values = {std::nan(""), std::nan("")}, .fault = series::ReadingFault::kMissing};
      reading.values[part % 2] = part;
      const unsigned ms = std::max(part / 2 * 1000 + part % 2 * 300, part > 10 ? 1000 * (5 + stall_s) : 0);
      ReadingBatch batch;
      batch.begin_message({.at = SteadyTime(std::chrono::milliseconds(ms))});
      if (part != omitted) batch.add(reading);
      EXPECT_TRUE(dynamic_cast<ReadingFeed&>(*feed_).take(batch, true));
    }
    const std::vector<std::string> windows = drain(*feed_);
    std::ptrdiff_t right = 0;
    for (int part = 0; part < 60; part += 2) right += std::ranges::count(windows, fmt::format(": {} {}", part, part + 1));
    return std::array{right, std::ssize(windows) - right};
  };
  constexpr unsigned kNone = 60;
  EXPECT_THAT(right_and_wrong(kNone, 0), ElementsAre(30, 0));
  EXPECT_THAT(right_and_wrong(kNone, 4), ElementsAre(30, 0));
  EXPECT_THAT(right_and_wrong(kNone, 14), ElementsAre(29, 0));
  EXPECT_THAT(right_and_wrong(11, 0), ElementsAre(29, 0));
  EXPECT_THAT(right_and_wrong(0, 0), ElementsAre(29, 0));
  EXPECT_THAT(right_and_wrong(10, 0), ElementsAre(29, 0));
}

TEST_F(StoredReadings, ADamagedSpoolIsSetAsideAndCounted) {
  restart();
  kept_.reset();
  const fs::path spool = *fs::directory_iterator(folder());
  std::ofstream(spool) << "damage";
  restart();
  EXPECT_TRUE(fs::exists(spool.string() + ".damaged"));
  ASSERT_TRUE(post(*feed_, "a", numbered(1, 2)));
  EXPECT_EQ(account_of(*feed_), (SourceAccount{.received = 2, .queued = 1, .lost = 1}));
}

TEST_F(StoredReadings, AFileContinuesUnlessItWasReplaced) {
  source_ = {.target = root_.path() + "/rows.csv"};
  std::ofstream(source_.target) << "n\n1\n2\n3\n4\n5\n";
  restart();
  EXPECT_EQ(answer(next_of(*feed_)), ": 1 2");
  feed_->tick(0);
  crash();
  EXPECT_EQ(answer(next_of(*feed_)), ": 3 4");
  restart();
  EXPECT_EQ(answer(next_of(*feed_)), "none");
  std::ofstream(source_.target, std::ios::app) << "6\n";
  restart();
  EXPECT_EQ(answer(next_of(*feed_)), ": 5 6");
  std::ofstream(source_.target) << "n\n7\n8\n";
  restart();
  EXPECT_EQ(answer(next_of(*feed_)), ": 7 8");
  EXPECT_EQ(account_of(*feed_), (SourceAccount{.received = 4, .answered = 4}));
}

TEST_F(StoredReadings, TheLogDoesNotGrowWithTheReadings) {
  model_ = window_model(100, 100);
  restart();
  for (int i = 0; i < 300; ++i) {
    ASSERT_TRUE(post(*feed_, "a", numbered(1, 1000)));
    (void)drain(*feed_);
    feed_->tick(0);
  }
  kept_.reset();
  EXPECT_LT(fs::file_size(*fs::directory_iterator(folder())), 1U << 20);
}

// Late, repeated and partial readings under each rule.
TEST_F(StoredReadings, CrashesAndRestartsChangeNoWindow) {
  for (std::uint32_t seed = 0; seed < 12; ++seed) {
    SCOPED_TRACE(seed);
    std::mt19937 random(seed);
    model_ = window_model(3, 1 + seed % 3 * 2, 2);
    source_.rules.on_invalid = static_cast<series::OnInvalid>(seed % 4);
    ++crashes_;
    restart();
    KeptFeeds in_memory("");
    const auto steady = in_memory.adopt("pumps", "pumps", fresh());
    std::map<std::string, std::string> by_id;
    std::vector<std::string> windows;
    const auto answer_next = [&] {
      const FedFrame frame = next_of(*feed_);
      const auto [known, is_new] = by_id.try_emplace(frame.id, answer(frame));
      EXPECT_EQ(known->second, text_of(frame));
      if (is_new) windows.push_back(known->second);
    };
    double time_ms = 1.7e12;
    for (int step = 0; step < 400; ++step) {
      time_ms += std::array{1e3, 1e3, 1e3, 2e3, 0.0, -1e3}[random() % 6] + (random() % 50 == 0 ? 1e6 : 0);
      series::Reading reading{.values = {std::floor(step / 3.0), 1}, .time = series::ReadingTime{time_ms, true}};
      if (random() % 5 == 0) {
        reading.values[random() % 2] = std::numeric_limits<double>::quiet_NaN();
        reading.fault = series::ReadingFault::kMissing;
      }
      const std::string sensor = std::to_string(random() % 2);
      ASSERT_EQ(post(*feed_, sensor, {reading}).value(), post(*steady, sensor, {reading}).value());
      if (account_of(*feed_).queued > 0 && random() % 3 == 0) answer_next();
      if (random() % 10 == 0) feed_->tick(0);
      if (random() % 40 == 0) random() % 2 == 0 ? crash() : restart();
    }
    while (account_of(*feed_).queued > 0) answer_next();
    EXPECT_THAT(windows, Not(IsEmpty()));
    EXPECT_EQ(windows, drain(*steady));
    EXPECT_EQ(account_of(*feed_), account_of(*steady));
    const auto summary = [](const StoredFeed& feed) {
      return describe(feed.counts().readings.value_or(series::ReadingCounts()));
    };
    EXPECT_EQ(summary(*feed_), summary(*steady));
  }
}

TEST_F(StoredReadings, TheStoredSamplesOpen) {
  const char* const source_folder = std::getenv("TIDELINE_SOURCE_DIR");
  ASSERT_NE(source_folder, nullptr);
  source_.format.fields = {"n"};
  for (const int version : {2, 3}) {
    SCOPED_TRACE(version);
    ++crashes_;
    fs::copy(fmt::format("{}/tests/stored/input-spool-{}", source_folder, version), folder());
    restart();
    ASSERT_TRUE(post(*feed_, "a", numbered(10, 10)));
    crash();
    EXPECT_THAT(drain(*feed_), ElementsAre("a: 3 4", "a: 5 6", "a: 7 8", "a: 9 10"));
    EXPECT_EQ(account_of(*feed_), (SourceAccount{.received = 5, .answered = 5}));
    for (const auto& file : fs::directory_iterator(folder())) EXPECT_EQ(file.path().extension(), ".log");
  }
}

}  // namespace
}  // namespace tideline
