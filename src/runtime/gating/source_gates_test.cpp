// Goal: each picture is judged by what was sent before it, however many are under way and in whichever order answers come; a
// failed request costs its followers nothing but their own. Method: requests that answer with their own number, on many threads
// with delays, against the same rules in a plain loop.
#include "runtime/gating/source_gates.h"

#include <atomic>
#include <cstring>
#include <random>
#include <thread>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/image/encode.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/zoo/zoo.h"
#include "runtime/gating/gate_counts.h"

namespace tideline {
namespace {

class SourceGatesTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const std::string config = folder_.path() + "/model.yaml";
    ASSERT_TRUE(write_file_atomic(config, "input: {size: [32, 32], channels: grey}\n"));
    auto loaded = load_model_bytes(*zoo_model("lenet5", 1), "lenet5", {.config = config, .needs_sample = false}, {});
    ASSERT_TRUE(loaded) << loaded.error().message;
    loaded_ = std::make_unique<LoadedModel>(std::move(*loaded));
    for (int i = 0; i < 6; ++i) {
      std::vector<std::uint8_t> pixels(std::size_t{32} * 32);
      for (std::size_t at = 0; at < pixels.size(); ++at)
        pixels[at] = static_cast<std::uint8_t>((at / 4 % 8 == at / 128 + i) ? 230 : 30);
      pictures_.push_back(encode_jpeg({32, 32, 1, pixels.data()}, 95).value());
      looks_.push_back(look_at(pictures_.back()).value());
    }
  }
  static RunAnswer answer_of(int number) {
    RunAnswer answer;
    answer.outputs.push_back({{"x", DType::kInt32, {1}}, Buffer(sizeof(number))});
    std::memcpy(answer.outputs[0].data.data(), &number, sizeof(number));
    return answer;
  }
  static int number_of(const RunAnswer& answer) {
    int number = 0;
    std::memcpy(&number, answer.outputs.at(0).data.data(), sizeof(number));
    return number;
  }

  TempFolder folder_ = TempFolder::make("tideline-gates").value();
  std::unique_ptr<LoadedModel> loaded_;
  std::vector<std::vector<std::byte>> pictures_;
  std::vector<PictureLook> looks_;
};

TEST_F(SourceGatesTest, PicturesAreJudgedInTheirOrder) {
  constexpr double kLeast = 1e-6;
  loaded_->gates = {MotionGate{.least = kLeast, .max_age_ms = kMaxAgeLimitMs},
                    CacheGate{.size = 2, .max_age_ms = kMaxAgeLimitMs}};
  for (std::uint32_t seed = 0; seed < 8; ++seed) {
    std::mt19937 random(seed);
    std::vector<std::size_t> frames(120);
    for (std::size_t& frame : frames)
      frame = random() % 5 == 0 ? random() % pictures_.size() : (&frame == frames.data() ? 0 : *(&frame - 1));
    // Whose answer each gets: of the last one sent where nothing has moved, else of a known one, else its own.
    std::vector<int> expected;
    std::vector<std::pair<std::uint64_t, int>> known;  // the latest last
    int last = -1;
    for (std::size_t i = 0; i < frames.size(); ++i) {
      const PictureLook& look = looks_[frames[i]];
      int whose = static_cast<int>(i);
      const auto found = std::find_if(known.begin(), known.end(), [&](const auto& one) { return one.first == look.hash; });
      if (last >= 0 && difference(look, looks_[frames[static_cast<std::size_t>(last)]]) < kLeast) {
        whose = last;
      } else {
        if (found != known.end()) {
          whose = found->second;
          known.erase(found);
        } else {
          last = whose;
        }
        known.emplace_back(look.hash, whose);
        if (known.size() > 2) known.erase(known.begin());
      }
      expected.push_back(whose);
    }

    const auto gates = SourceGates::make(*loaded_);
    ASSERT_TRUE(gates) << gates.error().message;
    std::vector<int> got(frames.size(), -1);
    std::atomic<std::size_t> next = 0;
    std::atomic<int> sent = 0;
    const auto work = [&] {
      for (std::size_t i = next++; i < frames.size(); i = next++) {
        std::optional<std::size_t> gate;
        const auto answer = (*gates)->pass(
            i, [&]() -> Result<std::span<const std::byte>> { return std::span<const std::byte>(pictures_[frames[i]]); },
            [&]() -> Result<RunAnswer> {
              ++sent;
              std::this_thread::sleep_for(std::chrono::microseconds(i * 7919 % 900));
              return answer_of(static_cast<int>(i));
            },
            CancelToken(), gate);
        got[i] = number_of(*answer);
        EXPECT_EQ(gate.has_value(), got[i] != static_cast<int>(i));
      }
    };
    std::vector<std::thread> threads;
    for (int i = 0; i < 6; ++i) threads.emplace_back(work);
    for (std::thread& thread : threads) thread.join();
    EXPECT_EQ(got, expected) << "seed " << seed;
    const std::vector<GateCount> counts = (*gates)->counts();
    EXPECT_EQ(counts[0].seen, frames.size());
    EXPECT_EQ(counts[0].answered + counts[1].answered + static_cast<std::uint64_t>(sent), frames.size());
    EXPECT_EQ(counts[1].seen, frames.size() - counts[0].answered);
  }
}

TEST_F(SourceGatesTest, TimeIsSavedAgainstAnswersOfTheWholeModel) {
  loaded_->gates = {MotionGate{.least = 0.5}};
  GateCounts counts(*loaded_, {}, {}, Program());
  const auto answer = [&](double ms, std::optional<std::size_t> gate) {
    counts.add(RunAnswer{.outputs = {}, .stages = {}, .latency = Millis(ms)}, gate);
  };
  answer(1, 0);
  EXPECT_EQ(counts.finish({})[0].time_saved, Millis(0)) << "nobody knows yet";
  answer(10, std::nullopt);
  answer(14, std::nullopt);
  answer(3, 0);
  EXPECT_DOUBLE_EQ(counts.finish({})[0].time_saved.count(), 2 * (12 - 2));
}

TEST_F(SourceGatesTest, WhoWaitsForAnAnswerThatFailsIsSent) {
  loaded_->gates = {MotionGate{.least = 0.5}};
  const auto gates = SourceGates::make(*loaded_).value();
  const auto take = [&]() -> Result<std::span<const std::byte>> { return std::span<const std::byte>(pictures_[0]); };
  std::optional<std::size_t> gate;
  const auto fails = [] { return Result<RunAnswer>(Error{ErrorCode::kDisconnected, "gone"}); };
  EXPECT_FALSE(gates->pass(0, take, fails, CancelToken(), gate));
  const auto answer = gates->pass(
      1, take, [] { return Result<RunAnswer>(answer_of(1)); }, CancelToken(), gate);
  ASSERT_TRUE(answer);
  EXPECT_EQ(number_of(*answer), 1);
  EXPECT_FALSE(gate);
}

TEST_F(SourceGatesTest, ARepeatedResultKeepsItsExitAndItsAge) {
  loaded_->gates = {MotionGate{.cells = 3, .max_age_ms = kMaxAgeLimitMs}};
  const auto gates = SourceGates::make(*loaded_).value();
  const auto take = [&]() -> Result<std::span<const std::byte>> { return std::span<const std::byte>(pictures_[0]); };
  const auto send = []() -> Result<RunAnswer> {
    RunAnswer answer = answer_of(1);
    answer.ending = 2;
    answer.caches = {{.age_ms = 3'600'000}};
    return answer;
  };
  std::optional<std::size_t> gate;
  ASSERT_TRUE(gates->pass(0, take, send, CancelToken(), gate));
  const auto repeated = gates->pass(1, take, send, CancelToken(), gate);
  ASSERT_TRUE(repeated && gate);
  EXPECT_EQ(repeated->ending, 2);
  EXPECT_GE(repeated->origin.age.value(), std::chrono::hours(1));
}

TEST_F(SourceGatesTest, ARequestThatThrowsLeavesNobodyWaiting) {
  loaded_->gates = {MotionGate{.cells = 3}};
  const auto gates = SourceGates::make(*loaded_).value();
  const auto take = [&]() -> Result<std::span<const std::byte>> { return std::span<const std::byte>(pictures_[0]); };
  const auto throws = []() -> Result<RunAnswer> { throw std::bad_alloc(); };
  std::optional<std::size_t> gate;
  EXPECT_THROW((void)gates->pass(0, take, throws, CancelToken(), gate), std::bad_alloc);
  const auto answer = gates->pass(
      1, take, [] { return Result<RunAnswer>(answer_of(1)); }, CancelToken(), gate);
  ASSERT_TRUE(answer);
  EXPECT_FALSE(gate);
}

TEST_F(SourceGatesTest, ACacheThatDoesNotFitIsRefused) {
  loaded_->chain.cuts.back().tensors[0].shape = {1, 100'000'000};
  loaded_->gates = {CacheGate{.distance = 0, .size = 1'000'000}};
  const auto gates = SourceGates::make(*loaded_);
  ASSERT_FALSE(gates);
  EXPECT_EQ(gates.error().code, ErrorCode::kInvalidArgument);
  EXPECT_THAT(gates.error().message, testing::HasSubstr("a cache of 1000000 answers takes"));
  EXPECT_THAT(gates.error().message, testing::HasSubstr("make its `size` at most"));
  loaded_->gates = {CacheGate{.distance = 0, .size = 1}};
  EXPECT_TRUE(SourceGates::make(*loaded_));
}

}  // namespace
}  // namespace tideline
