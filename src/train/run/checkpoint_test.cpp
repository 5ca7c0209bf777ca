// Goal: a checkpoint of any version is read whole, for every strategy, and damage is noticed. Method: real runs over the loopback
// transport leave checkpoints; older versions are made of them by the format's page.
#include <fstream>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "train/run/older_checkpoint.h"
#include "train/run/test_run.h"

namespace tideline::train {
namespace {

TEST(Checkpoint, DamageIsNoticed) {
  Checkpoint checkpoint{.job = write_job(test_job("{name: fedavg}", 2)), .round = 3, .model = {1, 2, 3}};
  checkpoint.server_state = {std::byte{7}};
  checkpoint.worker_states = {{}, {std::byte{1}, std::byte{2}}};
  checkpoint.bytes_by_worker = {5, 6};
  checkpoint.records = {{.round = 1, .loss = 0.5, .accuracy = 0.25, .bytes_up = 9, .workers = 2}};
  const std::vector<std::byte> bytes = write_checkpoint(checkpoint);
  const auto back = parse_checkpoint(bytes);
  ASSERT_TRUE(back) << back.error().message;
  EXPECT_EQ(*back, checkpoint);
  for (std::size_t at = 0; at < bytes.size(); ++at) {
    std::vector<std::byte> damaged = bytes;
    damaged[at] ^= std::byte{4};
    EXPECT_FALSE(parse_checkpoint(damaged)) << at;
    EXPECT_FALSE(parse_checkpoint(std::span(bytes).first(at))) << at;
  }
}

// Strategies in stages or columns need a network, and codistillation needs answers: train/learn and tests/e2e have theirs.
TEST(Checkpoint, OfTheFirstVersionIsTheSameForEveryStrategy) {
  for (const StrategyForm& form : strategy_forms()) {
    if (form.has_stages || form.name == "column-parallel" || form.name == "codistillation") continue;
    for (const Exchange exchange : form.exchanges) {
      SCOPED_TRACE(fmt::format("{} over {}", form.name, to_string(exchange)));
      const auto folder = TempFolder::make("train-test");
      ASSERT_TRUE(folder);
      const bool is_compressed = exchange == Exchange::kParameterServer && form.name != "easgd" && form.name != "eamsgd" &&
                                 !form.name.starts_with("async-ea");
      const Job job = test_job(fmt::format("{{name: {}}}", form.name), std::max<std::size_t>(form.workers_min, 1), 3,
                               fmt::format("exchange: {}\ncheckpoint: {{folder: {}}}\n{}", to_string(exchange), folder->path(),
                                           is_compressed ? "compression: {name: top-k, sparsity: 0.6}\n" : ""));
      const auto report = TestRun(job).run();
      ASSERT_TRUE(report) << report.error().message;
      const std::string bytes = read_file(checkpoint_path(folder->path()), limits::kTrainCheckpointBytesMax).value();
      const auto newest = parse_checkpoint(std::as_bytes(std::span(bytes)));
      ASSERT_TRUE(newest) << newest.error().message;
      const std::string older = as_version_1(bytes);
      EXPECT_LT(older.size(), bytes.size());
      const auto read = parse_checkpoint(std::as_bytes(std::span(older)));
      ASSERT_TRUE(read) << read.error().message;
      EXPECT_EQ(*read, *newest);
    }
  }
}

// Who was away when it was written has no state, and begins anew.
TEST(Checkpoint, OfTheFirstVersionKeepsWorkersWithoutAState) {
  Checkpoint checkpoint{.job = write_job(test_job("{name: fedavg}", 3)), .round = 3, .model = {1, 2, 3}};
  StateWriter state;
  state.number(2);
  state.number(0);
  checkpoint.worker_states = {{}, {}, state.take()};
  checkpoint.bytes_by_worker = {5, 6, 7};
  const std::vector<std::byte> bytes = write_checkpoint(checkpoint);
  const std::string older = as_version_1({reinterpret_cast<const char*>(bytes.data()), bytes.size()});
  const auto read = parse_checkpoint(std::as_bytes(std::span(older)));
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(*read, checkpoint);
}

TEST(Checkpoint, OfALaterVersionIsRefusedByItsNumber) {
  const std::vector<std::byte> bytes = write_checkpoint({.job = write_job(test_job("{name: fedavg}", 1))});
  std::vector<std::byte> later(bytes.begin(), bytes.end() - 4);
  later[8] = std::byte{3};
  const std::uint32_t crc = wire::crc32c(later);
  later.resize(bytes.size());
  wire::store_le(later.data() + later.size() - 4, crc);
  const auto read = parse_checkpoint(later);
  ASSERT_FALSE(read);
  EXPECT_EQ(read.error().code, ErrorCode::kUnsupported);
  EXPECT_THAT(read.error().message, testing::HasSubstr("versions 1 to 2, found 3"));
}

TEST(Checkpoint, AnotherFileOfItsNameStays) {
  const auto folder = TempFolder::make("train-test");
  ASSERT_TRUE(folder);
  std::ofstream(checkpoint_path(folder->path())) << "game of chess, 40 moves";
  const auto report =
      TestRun(test_job("{name: fedavg, batch: 10}", 2, 3, fmt::format("checkpoint: {{folder: {}}}\n", folder->path()))).run();
  ASSERT_FALSE(report);
  EXPECT_THAT(report.error().message, testing::HasSubstr("is not a checkpoint"));
  EXPECT_EQ(read_file(checkpoint_path(folder->path()), 100).value(), "game of chess, 40 moves");
}

}  // namespace
}  // namespace tideline::train
