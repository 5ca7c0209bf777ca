// Goal: training goes on from a checkpoint that an earlier program left. Method: checkpoints of every strategy from tests/stored,
// over the model and data that they were made with; only the job's folder is another one here.
#include <cstring>

#include <gmock/gmock.h>

#include "net/wire/messages.h"
#include "train_fixture.h"

namespace tideline::e2e {
namespace {

// "TLTRAIN\n", the version, and how long the job is that follows.
constexpr std::size_t kSizeAt = 16, kJobAt = 24, kCrcBytes = 4;

std::string job_in(const std::string& checkpoint) {
  std::uint64_t size = 0;
  std::memcpy(&size, checkpoint.data() + kSizeAt, sizeof size);
  return checkpoint.substr(kJobAt, size);
}

std::string with_job(const std::string& checkpoint, const std::string& job) {
  const std::uint64_t size = job.size();
  std::string changed = checkpoint.substr(0, kSizeAt);
  changed.append(reinterpret_cast<const char*>(&size), sizeof size);
  changed += job;
  const std::size_t rest = kJobAt + job_in(checkpoint).size();
  changed += checkpoint.substr(rest, checkpoint.size() - rest - kCrcBytes);
  const std::uint32_t crc = wire::crc32c(std::as_bytes(std::span(changed)));
  return changed.append(reinterpret_cast<const char*>(&crc), sizeof crc);
}

TEST_F(Train, GoesOnFromEveryStoredCheckpoint) {
  std::size_t count = 0;
  for (const auto& entry : std::filesystem::recursive_directory_iterator(source_ + "/tests/stored")) {
    if (entry.path().extension() != ".tlc") continue;
    SCOPED_TRACE(entry.path().string());
    const std::string stored = slurp(entry.path());
    std::string job = job_in(stored);
    if (!nlohmann::json::parse(job).contains("model")) continue;  // no program could begin with it
    const std::string model = nlohmann::json::parse(job)["model"];
    const std::string before = std::filesystem::path(model).parent_path();
    for (std::size_t at = 0; (at = job.find(before, at)) != std::string::npos; at += folder_.string().size())
      job.replace(at, before.size(), folder_.string());
    std::filesystem::create_directories(path("kept"));
    write("kept/checkpoint.tlc", with_job(stored, job));
    nlohmann::json more = nlohmann::json::parse(job);
    more["rounds"] = 30;
    ++count;
    const Outcome outcome = run("train " + write("job.yaml", more.dump()) + " --resume --out " + path("out") + " -o json");
    ASSERT_EQ(outcome.exit_code, 0) << outcome.err;
    const auto report = outcome.json();
    ASSERT_EQ(report["rounds"].size(), 30U);
    EXPECT_LT(report["rounds"][29]["loss"], report["rounds"][0]["loss"]);
    EXPECT_TRUE(report["news"].empty()) << report["news"];
  }
  EXPECT_GT(count, 0U);
}

}  // namespace
}  // namespace tideline::e2e
