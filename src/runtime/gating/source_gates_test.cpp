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

#include "core/base/dropped_frame.h"
#include "core/image/encode.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/zoo/zoo.h"
#include "runtime/gating/gate_tally.h"
#include "runtime/gating/source_rules.h"
#include "runtime/pipeline/executor_fixture.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline {
namespace {

class BehindGates final : public Executor {
 public:
  BehindGates(std::shared_ptr<SourceGates> gates, std::shared_ptr<Executor> inner)
      : gates_(std::move(gates)), inner_(std::move(inner)) {}
  Result<std::unique_ptr<Pending>> start(const InferRequest& request) override { return gates_->start(inner_, request); }

 private:
  std::shared_ptr<SourceGates> gates_;
  std::shared_ptr<Executor> inner_;
};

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
  Result<std::shared_ptr<SourceGates>> make() const { return make_source_gates(*loaded_, source_gate_positions(*loaded_)); }
  SharedInputs picture(std::size_t index) const {
    std::vector<Tensor> inputs(1);
    inputs[0].data = Buffer::copy_of(pictures_[index]);
    return share_inputs(std::move(inputs));
  }
  // The first picture through the gates.
  Result<InferResponse> pass(SourceGates& gates, FunctionExecutor::Run send) const {
    TIDELINE_TRY(const auto pending, gates.start(std::make_shared<FunctionExecutor>(std::move(send)), {.inputs = picture(0)}));
    return pending->wait();
  }
  static Result<InferResponse> one(const InferRequest& /*request*/) { return InferResponse(answer_of(1)); }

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

    std::atomic<int> sent = 0;
    const auto inner = std::make_shared<FunctionExecutor>([&](const InferRequest& request) -> Result<InferResponse> {
      ++sent;
      std::this_thread::sleep_for(std::chrono::microseconds(request.frame.number * 7919 % 900));
      return InferResponse(answer_of(static_cast<int>(request.frame.number)));
    });
    GateTally tally(*loaded_, {}, {0, 1});
    tally.follow(Program(), {.at_source = {0, 1}});
    std::vector<int> got;
    const auto source =
        std::make_shared<ClockSource>(SourceOptions{.frames = frames.size()}, std::chrono::steady_clock::now(),
                                      [&](std::uint64_t i) -> Result<SharedInputs> { return picture(frames[i]); });
    const PipelineEnd end =
        run_pipeline({.source = source, .executor = std::make_shared<BehindGates>(make().value(), inner), .in_flight = 6},
                     [&](Completion& done) {
                       tally.add(*done.response);
                       EXPECT_EQ(done.response->gate.has_value(), number_of(*done.response) != static_cast<int>(got.size()));
                       got.push_back(number_of(*done.response));
                       return Status();
                     });
    EXPECT_FALSE(end.error);
    EXPECT_EQ(got, expected) << "seed " << seed;
    const std::vector<GateCount> counts = tally.counts();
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

TEST_F(SourceGatesTest, AFrameThatWaitsForAFailedResultIsSent) {
  loaded_->gates = {MotionGate{.least = 0.5}};
  const auto gates = make().value();
  const auto fails = [](const InferRequest&) { return Result<InferResponse>(Error{ErrorCode::kDisconnected, "gone"}); };
  auto first = gates->start(std::make_shared<FunctionExecutor>(fails), {.inputs = picture(0)}).value();
  const auto second = gates->start(std::make_shared<FunctionExecutor>(one), {.inputs = picture(0)}).value();
  EXPECT_FALSE(first->wait());
  const auto response = second->wait();
  ASSERT_TRUE(response);
  EXPECT_EQ(number_of(*response), 1);
  EXPECT_FALSE(response->at_source);
}

TEST_F(SourceGatesTest, AFrameThatRepeatsADroppedOneIsDroppedAndTheNextIsSent) {
  loaded_->gates = {MotionGate{.least = 0.5, .max_age_ms = kMaxAgeLimitMs}};
  const auto gates = make().value();
  const auto drops = [](const InferRequest&) { return Result<InferResponse>(dropped_frame_error()); };
  const auto first = gates->start(std::make_shared<FunctionExecutor>(drops), {.inputs = picture(0)}).value();
  const auto second = gates->start(std::make_shared<FunctionExecutor>(one), {.inputs = picture(0)}).value();
  EXPECT_FALSE(first->wait());
  const auto repeated = second->wait();
  EXPECT_TRUE(!repeated && is_dropped_frame(repeated.error()));
  EXPECT_FALSE(pass(*gates, one).value().at_source);
}

TEST_F(SourceGatesTest, ARepeatedResultKeepsItsExitAndItsAge) {
  loaded_->gates = {MotionGate{.cells = 3, .max_age_ms = kMaxAgeLimitMs}};
  const auto gates = make().value();
  const auto send = [](const InferRequest&) -> Result<InferResponse> {
    InferResponse response(answer_of(1));
    response.ending = 2;
    response.caches = {{.age_ms = 3'600'000}};
    return response;
  };
  ASSERT_TRUE(pass(*gates, send));
  const auto repeated = pass(*gates, send);
  ASSERT_TRUE(repeated && repeated->is_from_source());
  EXPECT_EQ(repeated->ending, 2);
  EXPECT_GE(repeated->origin.age.value_or(Millis(0)), std::chrono::hours(1));
}

TEST_F(SourceGatesTest, ARequestThatThrowsLeavesNobodyWaiting) {
  loaded_->gates = {MotionGate{.cells = 3}};
  const auto gates = make().value();
  const auto throws = [](const InferRequest&) -> Result<InferResponse> { throw std::bad_alloc(); };
  EXPECT_THROW((void)pass(*gates, throws), std::bad_alloc);
  const auto response = pass(*gates, one);
  ASSERT_TRUE(response);
  EXPECT_FALSE(response->at_source);
}

TEST_F(SourceGatesTest, ACacheThatDoesNotFitIsRefused) {
  loaded_->chain.cuts.back().tensors[0].shape = {1, 100'000'000};
  loaded_->gates = {CacheGate{.distance = 0, .size = 1'000'000}};
  const auto gates = make();
  ASSERT_FALSE(gates);
  EXPECT_EQ(gates.error().code, ErrorCode::kInvalidArgument);
  EXPECT_THAT(gates.error().message, testing::HasSubstr("a cache of 1000000 results takes"));
  EXPECT_THAT(gates.error().message, testing::HasSubstr("make its `size` at most"));
  loaded_->gates = {CacheGate{.distance = 0, .size = 1}};
  EXPECT_TRUE(make());
}

}  // namespace
}  // namespace tideline
