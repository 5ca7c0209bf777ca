// Goal: an emulated slower host has its pace from a session's first run on.
// Method: an engine that counts its runs in place of a real one.
#include "node/daemon/slow_engine.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

class CountingEngine final : public Engine {
 public:
  int runs = 0;
  std::optional<Error> fails;

  Result<std::unique_ptr<Session>> load(std::string_view, const SessionOptions&) override {
    return std::unique_ptr<Session>(std::make_unique<CountingSession>(*this));
  }
  Result<std::unique_ptr<Session>> load_onnx(std::string_view package, const SessionOptions& options) override {
    return load(package, options);
  }
  std::string version() const override { return "counting"; }
  int threads() const override { return 1; }

 private:
  class CountingSession final : public Session {
   public:
    explicit CountingSession(CountingEngine& engine) : engine_(engine) {}
    const std::vector<TensorSpec>& inputs() const override { return none_; }
    const std::vector<TensorSpec>& outputs() const override { return none_; }
    Status run(std::span<const TensorView>, std::span<RunOutput>, const RunOptions&) override {
      ++engine_.runs;
      return engine_.fails ? Status(*engine_.fails) : Status();
    }
    Result<std::vector<KernelTime>> kernel_times() override { return std::vector<KernelTime>(); }

   private:
    CountingEngine& engine_;
    std::vector<TensorSpec> none_;
  };
};

TEST(SlowEngine, LearnsItsPaceAtASessionsFirstRun) {
  CountingEngine counting;
  const auto slow = make_slow_engine(counting, 2);
  const auto session = slow->load("", {});
  ASSERT_TRUE(session);
  ASSERT_TRUE((*session)->run({}, {}, {}));
  const int first = counting.runs;
  EXPECT_GT(first, 1);
  // Also with inputs of another size, as pictures of a camera have them.
  const std::byte more[8]{};
  const TensorView picture{.spec = {}, .bytes = more};
  ASSERT_TRUE((*session)->run({}, {}, {}));
  ASSERT_TRUE((*session)->run({&picture, 1}, {}, {}));
  EXPECT_EQ(counting.runs, first + 2);
}

TEST(SlowEngine, ARunThatFailsIsNotDoneAgain) {
  CountingEngine counting;
  counting.fails = Error{ErrorCode::kCancelled, "no"};
  const auto slow = make_slow_engine(counting, 2);
  const auto session = slow->load("", {});
  ASSERT_TRUE(session);
  EXPECT_FALSE((*session)->run({}, {}, {}));
  EXPECT_EQ(counting.runs, 1);
}

}  // namespace
}  // namespace tideline
