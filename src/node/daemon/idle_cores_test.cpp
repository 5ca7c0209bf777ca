#include "node/daemon/idle_cores.h"

#include <functional>
#include <string>
#include <utility>

#include <gtest/gtest.h>

namespace tideline {
namespace {

struct CallbackSession final : Session {
  explicit CallbackSession(std::function<void()> callback) : on_run(std::move(callback)) {}
  const std::vector<TensorSpec>& inputs() const override { return specs; }
  const std::vector<TensorSpec>& outputs() const override { return specs; }
  Status run(std::span<const TensorView> /*inputs*/, std::span<RunOutput> /*outputs*/, const RunOptions& /*options*/) override {
    on_run();
    return {};
  }
  Result<std::vector<KernelTime>> kernel_times() override { return std::vector<KernelTime>(); }
  std::function<void()> on_run;
  std::vector<TensorSpec> specs;
};

struct CallbackEngine final : Engine {
  CallbackEngine(int threads, std::function<void(int)> callback) : width(threads), on_run(std::move(callback)) {}
  Result<std::unique_ptr<Session>> load(std::string_view /*package*/, const SessionOptions& /*options*/) override {
    return std::unique_ptr<Session>(std::make_unique<CallbackSession>([this] { on_run(width); }));
  }
  Result<std::unique_ptr<Session>> load_onnx(std::string_view onnx, const SessionOptions& options) override {
    return load(onnx, options);
  }
  std::string version() const override { return "test"; }
  int threads() const override { return width; }
  int width;
  std::function<void(int)> on_run;
};

TEST(IdleCores, RunsTakeOneThreadForAWhileAfterTwoSegmentsHaveOverlapped) {
  std::string threads;
  Session* overlapping = nullptr;
  const auto on_run = [&](int count) {
    threads += std::to_string(count);
    if (Session* const other = std::exchange(overlapping, nullptr)) (void)other->run({}, {}, {});
  };
  const auto engine = with_idle_cores(std::make_unique<CallbackEngine>(1, on_run), std::make_unique<CallbackEngine>(4, on_run));
  const auto first = engine->load("", {}).value(), second = engine->load("", {}).value();
  overlapping = second.get();
  for (int i = 0; i < 10; ++i) ASSERT_TRUE(first->run({}, {}, {}));
  EXPECT_EQ(threads, "41111111144");
  EXPECT_EQ(engine->threads(), 1);
}

}  // namespace
}  // namespace tideline
