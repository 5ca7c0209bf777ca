#include <stdexcept>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/backoff.h"
#include "core/base/guard.h"

namespace tideline {
namespace {

TEST(Backoff, DoublesUpToItsMaximumAndStartsOverAfterAReset) {
  Backoff backoff(std::chrono::seconds(1), std::chrono::seconds(30));
  for (int round = 0; round < 2; ++round) {
    for (const int nominal : {1000, 2000, 4000, 8000, 16'000, 30'000, 30'000}) {
      const auto delay = backoff.next().count();
      EXPECT_GE(delay, nominal * 8 / 10);
      EXPECT_LE(delay, std::min(30'000, nominal * 12 / 10));
    }
    backoff.reset();
  }
}

TEST(Guard, LogsAndCountsWhatIsThrown) {
  const std::uint64_t before = exception_count();
  EXPECT_TRUE(guarded("resting", [] {}));
  EXPECT_EQ(exception_count(), before);
  testing::internal::CaptureStderr();
  EXPECT_FALSE(guarded("parsing a reply", [] { throw std::runtime_error("bad\nbyte"); }));
  EXPECT_FALSE(guarded("parsing a reply", [] { throw std::runtime_error("again"); }));
  EXPECT_FALSE(guarded("growing a queue", [] { throw std::bad_alloc(); }));
  EXPECT_FALSE(guarded("calling a library", [] { throw 7; }));
  const std::string log = testing::internal::GetCapturedStderr();
  EXPECT_EQ(exception_count(), before + 4);
  EXPECT_THAT(log, testing::HasSubstr("parsing a reply failed: bad"));
  EXPECT_THAT(log, testing::HasSubstr("growing a queue failed: out of memory"));
  EXPECT_THAT(log, testing::HasSubstr("calling a library failed: unknown exception"));
  EXPECT_EQ(std::count(log.begin(), log.end(), '\n'), 3) << log;
}

}  // namespace
}  // namespace tideline
