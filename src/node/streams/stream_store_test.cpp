// Goal: what was not fetched is there after a restart, in order, once, and within its bound.
#include "node/streams/stream_store.h"

#include <algorithm>
#include <csignal>
#include <filesystem>
#include <fstream>
#include <random>

#include <gtest/gtest.h>
#include <sys/resource.h>

#include "core/base/error_reason.h"
#include "core/platform/full_disk.h"
#include "core/platform/temp_folder.h"
#include "core/sqlite/database.h"

namespace tideline::streams {
namespace {

class StreamStoreTest : public testing::Test {
 protected:
  void SetUp() override {
    auto folder = TempFolder::make("tideline-streams");
    ASSERT_TRUE(folder);
    folder_.emplace(std::move(*folder));
    request_.id = sha256("door");
    request_.task = request_.camera = "door";
    request_.parts.push_back({.way = {}, .program = {.stages = {{.inputs = {"x"}, .outputs = {"x"}}}}});
    request_.outputs = {{"x", DType::kUint8, {1}}};
    open();
    ASSERT_TRUE(store_->keep(request_, ""));
  }
  void open(Bytes bytes_max = 1'000'000) {
    store_.reset();
    auto opened = StreamStore::open(file(), bytes_max, clock_);
    ASSERT_TRUE(opened) << opened.error().message;
    store_ = std::move(*opened);
  }
  std::string file() const { return folder_->path() + "/gw1.sqlite"; }
  void add(std::size_t bytes = 10) {
    wire::StreamAnswer answer;
    answer.picture_bytes = static_cast<std::uint32_t>(bytes);
    store_->add(request_.id, answer, std::string(bytes, 'x'));
  }
  void fail() {
    wire::StreamAnswer answer{.dropped = 1, .failed = 1};
    answer.why = with_fix({ErrorCode::kOverloaded, "gone", ErrorReason::kDraining, "cloud"}, "wait");
    store_->add(request_.id, answer, "");
  }
  void pass(std::chrono::seconds time) {
    clock_.advance(time);
    store_->tick();
  }
  std::vector<std::uint64_t> after(std::uint64_t done, std::size_t count = 100) {
    std::vector<std::uint64_t> numbers;
    store_->release(wanted(done));
    for (const auto& kept : store_->after(wanted(done), count, 1'000'000)) {
      numbers.push_back(kept->answer.number);
      EXPECT_EQ(kept->payload.size(), kept->answer.picture_bytes);
    }
    return numbers;
  }
  wire::ReadStreams::Wanted wanted(std::uint64_t done) const { return {request_.id, store_->figures(request_.id).run, done}; }
  using Numbers = std::vector<std::uint64_t>;
  // All results after the position, which moves, as a coordinator reads them without acknowledging any.
  Numbers fetch(StreamStore::Position& position) {
    Numbers numbers;
    // A read that finds damage may return nothing.
    for (int empty = 0; empty < 2;) {
      const auto results = store_->after(position, 64, 1'000'000);
      empty = results.empty() ? empty + 1 : 0;
      for (const auto& kept : results) {
        EXPECT_EQ(kept->payload, std::string(kept->answer.picture_bytes, 'x'));
        numbers.push_back(kept->answer.number);
        position = {request_.id, kept->run, kept->answer.number};
      }
    }
    return numbers;
  }
  Numbers fetch_all() {
    StreamStore::Position beginning{request_.id};
    return fetch(beginning);
  }
  // The files as they are now: what a node that is killed leaves.
  void copy_files(const std::string& from, const std::string& to) const {
    for (const char* end : {"", "-wal"}) {
      std::filesystem::remove(to + end);
      if (std::filesystem::exists(from + end)) std::filesystem::copy_file(from + end, to + end);
    }
  }
  std::uint64_t lost() const { return store_->figures(request_.id).lost; }

  std::optional<TempFolder> folder_;
  ManualClock clock_;
  wire::StartStream request_;
  std::unique_ptr<StreamStore> store_;
};

TEST_F(StreamStoreTest, AnswersStayInOrderWhereverTheyAre) {
  for (int i = 0; i < 3; ++i) add();
  pass(std::chrono::seconds(5));
  for (int i = 0; i < 2; ++i) add();
  EXPECT_EQ(after(0), (Numbers{1, 2, 3, 4, 5}));
  EXPECT_EQ(after(0, 2), (Numbers{1, 2}));
  EXPECT_EQ(after(2, 2), (Numbers{3, 4}));
  EXPECT_EQ(store_->figures(request_.id).waiting, 3U);
  EXPECT_EQ(after(5), Numbers{});
  EXPECT_EQ(store_->figures(request_.id).waiting, 0U);
}

TEST_F(StreamStoreTest, ARestartLosesNothingAndRepeatsNoNumber) {
  for (int i = 0; i < 3; ++i) add();
  EXPECT_EQ(after(1), (Numbers{2, 3}));
  open();
  const auto streams = store_->streams();
  ASSERT_TRUE(streams);
  ASSERT_EQ(streams->size(), 1U);
  EXPECT_EQ(streams->front().request, request_);
  add();
  EXPECT_EQ(after(1), (Numbers{2, 3})) << "one run at a time";
  EXPECT_EQ(after(3), Numbers{4});
  EXPECT_EQ(after(4), Numbers{});
  open();
  add();
  EXPECT_EQ(after(4), Numbers{5});
  // What was done with a store that has gone says nothing of this one.
  EXPECT_EQ(store_->after({request_.id, 7, 5}, 10, 1000).size(), 1U);
  store_->pause(request_.id);
  open();
  EXPECT_TRUE(store_->streams()->empty());
  EXPECT_EQ(after(4), Numbers{5});
  store_->forget(request_.id);
  EXPECT_EQ(after(0), Numbers{});
  EXPECT_EQ(store_->figures(request_.id).run, 0U);
}

TEST_F(StreamStoreTest, FailuresInARowAreOne) {
  add();
  for (int i = 0; i < 5; ++i) fail();
  pass(std::chrono::seconds(5));
  for (int i = 0; i < 5; ++i) fail();
  const auto kept = store_->after(wanted(1), 10, 1000);
  ASSERT_EQ(kept.size(), 1U);
  EXPECT_EQ(kept[0]->answer.number, 11U);
  EXPECT_EQ(kept[0]->answer.failed, 10U);
  EXPECT_EQ(kept[0]->answer.dropped, 10U);
  // That one has been read, so it stays as it is.
  fail();
  EXPECT_EQ(after(1), (Numbers{11, 12}));
}

TEST_F(StreamStoreTest, TheOldestMakeRoom) {
  open(100'000);
  for (int i = 0; i < 300; ++i) {
    add(1000);
    pass(std::chrono::seconds(2));
  }
  const Numbers left = after(0, 1000);
  EXPECT_EQ(left.back(), 300U);
  EXPECT_LT(left.size(), 100U);
  EXPECT_GT(left.size(), 50U);
  EXPECT_EQ(store_->figures(request_.id).lost, 300 - left.size());
}

TEST_F(StreamStoreTest, SilenceIsCountedWhileTheNodeIsUp) {
  pass(std::chrono::hours(5));
  open();
  pass(std::chrono::hours(5));
  EXPECT_EQ(store_->figures(request_.id).silent, std::chrono::hours(10));
  (void)after(0);
  EXPECT_EQ(store_->figures(request_.id).silent, std::chrono::hours(0));
}

// Method: the files as they are at some moment are what a killed node leaves.
TEST_F(StreamStoreTest, AKilledNodeHasWhatNobodyFetchedUntilTheLastTick) {
  const auto left = [&] {
    const std::string copy = folder_->path() + "/killed.sqlite";
    copy_files(file(), copy);
    const auto opened = StreamStore::open(copy, 1'000'000, clock_);
    return opened ? (*opened)->figures(request_.id).waiting : 1000;
  };
  add();
  store_->tick();
  EXPECT_EQ(left(), 0U) << "somebody may fetch it at once";
  pass(std::chrono::seconds(10));
  add();
  store_->tick();
  EXPECT_EQ(left(), 2U);
  EXPECT_EQ(after(2), Numbers{});
  add();
  store_->tick();
  EXPECT_EQ(left(), 0U);
}

TEST_F(StreamStoreTest, ADamagedFileIsPutAside) {
  store_.reset();
  for (const char* end : {"-wal", "-shm"}) std::filesystem::remove(file() + end);
  std::ofstream(file()) << std::string(10'000, 'x');
  open();
  EXPECT_TRUE(store_->streams()->empty());
  EXPECT_TRUE(std::filesystem::exists(file() + ".damaged"));
}

TEST_F(StreamStoreTest, AResultKeepsItsIdAcrossRestarts) {
  add();
  const std::uint64_t first = store_->after({request_.id}, 10, 1000).at(0)->run;
  open();
  add();
  open();
  EXPECT_EQ(store_->after({request_.id}, 10, 1000).at(0)->run, first);
  const auto second = store_->after({request_.id, first, 1}, 10, 1000);
  ASSERT_EQ(second.size(), 1U);
  EXPECT_NE(second[0]->run, first);
  EXPECT_EQ(store_->figures(request_.id).waiting, 2U) << "reading acknowledges nothing";
  store_->release({request_.id, second[0]->run, 2});
  EXPECT_EQ(store_->figures(request_.id).waiting, 0U);
}

TEST_F(StreamStoreTest, AStoreThatWentBackHidesNoNewResult) {
  add();
  pass(std::chrono::seconds(2));
  copy_files(file(), file() + ".backup");
  for (int i = 0; i < 199; ++i) add();
  StreamStore::Position position{request_.id};
  ASSERT_EQ(fetch(position).size(), 200U);
  const std::uint64_t earlier = position.run;
  store_.reset();
  copy_files(file() + ".backup", file());
  open();
  add();
  store_->release(position);
  EXPECT_EQ(fetch(position).size(), 1U);
  EXPECT_NE(position.run, earlier);
  add();
  EXPECT_EQ(fetch(position), Numbers{201}) << "numbers continue from the coordinator's";
}

TEST_F(StreamStoreTest, AFullDiskLosesNothingThatFitsInMemory) {
  add();
  store_.reset();
  {
    const FullDisk full;
    open();
    ASSERT_EQ(store_->streams()->size(), 1U);
    EXPECT_TRUE(store_->keep(request_, ""));
    for (int i = 0; i < 99; ++i) add();
    pass(std::chrono::seconds(10));
    EXPECT_EQ(fetch_all().size(), 100U);
    EXPECT_EQ(after(98), (Numbers{99, 100}));
  }
  pass(std::chrono::minutes(1));
  copy_files(file(), file() + ".killed");
  store_.reset();
  copy_files(file() + ".killed", file());
  open();
  EXPECT_EQ(fetch_all(), (Numbers{99, 100}));
  EXPECT_EQ(lost(), 0U);
}

TEST_F(StreamStoreTest, ResultsThatAFullDiskRefusesAtShutdownAreCountedOnce) {
  {
    const FullDisk full;
    for (const std::uint64_t total : {21U, 42U}) {
      for (int i = 0; i < 21; ++i) add();
      store_.reset();
      open();
      EXPECT_TRUE(store_->keep(request_, ""));
      EXPECT_EQ(lost(), total);
    }
  }
  store_.reset();
  open();
  EXPECT_EQ(lost(), 42U);
  for (const auto& entry : std::filesystem::recursive_directory_iterator(folder_->path()))
    EXPECT_EQ(entry.path().string().find(".lost-"), std::string::npos);
}

TEST_F(StreamStoreTest, AFileThatCannotBeCreatedIsCreatedLater) {
  store_.reset();
  std::filesystem::remove(file());
  {
    const FullDisk full;
    open();
    EXPECT_TRUE(store_->keep(request_, ""));
    add();
    pass(std::chrono::seconds(10));
    EXPECT_EQ(fetch_all(), Numbers{1});
  }
  pass(std::chrono::minutes(1));
  open();
  EXPECT_EQ(store_->streams()->size(), 1U);
  EXPECT_EQ(fetch_all(), Numbers{1});
}

TEST_F(StreamStoreTest, MemoryIsBoundedWhileTheDiskIsFull) {
  const FullDisk full;
  for (int i = 0; i < 80; ++i) add(1 << 20);
  pass(std::chrono::seconds(10));
  EXPECT_EQ(store_->figures(request_.id).waiting, 63U);
  EXPECT_EQ(lost(), 17U);
}

TEST_F(StreamStoreTest, ADeletedFileIsWrittenAgain) {
  for (const char* end : {"", "-wal"}) std::filesystem::remove(file() + end);
  add();
  pass(std::chrono::seconds(2));
  open();
  EXPECT_EQ(store_->streams()->size(), 1U);
  EXPECT_EQ(fetch_all(), Numbers{1});
}

// Method: each page in turn is overwritten, or is where the file is cut off. Some payloads span several pages.
TEST_F(StreamStoreTest, DamageCostsItsOwnResultsAndTheyAreCounted) {
  constexpr std::size_t kResults = 200, kPage = 4096;
  for (std::size_t i = 0; i < kResults; ++i) add(i % 50 == 25 ? 10'000 : 200);
  store_.reset();
  copy_files(file(), file() + ".sound");
  const std::size_t pages = std::filesystem::file_size(file()) / kPage;
  std::mt19937 random(1);
  std::size_t small_losses = 0;
  // The first six pages hold the schema, the streams, the counts and the root of the results.
  for (std::size_t page = 6; page < pages; ++page)
    for (const std::string damage : {"zeros", "noise", "cut"}) {
      SCOPED_TRACE(damage + " at page " + std::to_string(page));
      store_.reset();
      copy_files(file() + ".sound", file());
      std::filesystem::remove(file() + ".damaged");
      std::string bytes(kPage, '\0');
      if (damage == "noise") std::generate(bytes.begin(), bytes.end(), [&] { return static_cast<char>(random()); });
      if (damage == "cut")
        std::filesystem::resize_file(file(), page * kPage);
      else
        std::fstream(file(), std::ios::in | std::ios::out | std::ios::binary).seekp(static_cast<std::streamoff>(page * kPage))
            << bytes;
      open();
      const Numbers left = fetch_all();
      EXPECT_TRUE(std::is_sorted(left.begin(), left.end()));
      EXPECT_GT(lost(), 0U);
      EXPECT_EQ(left.size() + lost(), kResults);
      EXPECT_TRUE(std::filesystem::exists(file() + ".damaged"));
      if (damage != "cut") small_losses += lost() <= kPage / 200 ? 1U : 0U;
      open();
      EXPECT_EQ(fetch_all().size() + lost(), kResults) << "after a restart";
      EXPECT_EQ(store_->streams()->size(), 1U);
    }
  EXPECT_EQ(small_losses, 2 * (pages - 6)) << "one page costs the results on it";
}

TEST_F(StreamStoreTest, AFileOfALaterVersionIsRefusedAndLeftAlone) {
  store_.reset();
  {
    SQLite::Database db(file(), SQLite::OPEN_READWRITE);
    EXPECT_EQ(db.execAndGet("PRAGMA user_version").getInt(), 1);
    db.exec("PRAGMA user_version = 2");
  }
  const auto opened = StreamStore::open(file(), 1'000'000, clock_);
  ASSERT_FALSE(opened);
  EXPECT_EQ(opened.error().code, ErrorCode::kUnsupported);
  EXPECT_FALSE(std::filesystem::exists(file() + ".damaged"));
}

TEST_F(StreamStoreTest, ResultsThatAreAcknowledgedAtOnceAreNotWritten) {
  const std::uintmax_t before = std::filesystem::file_size(file() + "-wal");
  for (std::uint64_t i = 1; i <= 1000; ++i) {
    add(100);
    clock_.advance(std::chrono::milliseconds(200));
    store_->tick();
    ASSERT_EQ(after(i - 1), Numbers{i});
  }
  // One page for each block of numbers.
  EXPECT_LT(std::filesystem::file_size(file() + "-wal") - before, 1000U * 100);
}

}  // namespace
}  // namespace tideline::streams
