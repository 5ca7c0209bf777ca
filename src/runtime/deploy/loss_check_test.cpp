#include "runtime/deploy/loss_check.h"

#include <array>
#include <span>
#include <utility>

#include <gtest/gtest.h>

namespace tideline {
namespace {

// Sees one person in every frame, or nobody.
class FixedDetector final : public BlockingExecutor {
 public:
  FixedDetector(std::string variant, bool sees_person) : variant_(std::move(variant)), boxes_(sees_person ? 1 : 0) {}

 private:
  Result<InferResponse> execute(const InferRequest& /*request*/) override {
    static constexpr std::array<float, 6> kPerson{0, 0, 1, 1, 0.9F, 0};
    const auto rows = std::span(kPerson).first(boxes_ * kPerson.size());
    InferResponse response;
    response.outputs.push_back(
        {{"y", DType::kFloat32, {static_cast<std::int64_t>(boxes_), 6}}, Buffer::copy_of(std::as_bytes(rows))});
    response.origin.variant = variant_;
    return response;
  }

  const std::string variant_;
  const std::size_t boxes_;
};

TEST(LossCheck, ARecordingCannotOutrunItsChecks) {
  const auto check = std::make_shared<LossCheck>(
      CheckRules{.max_loss = 0.03, .parts = {{.name = "y", .type = ResultType::kBoxes}}, .threshold = BoxThreshold{0.5}},
      std::make_shared<FixedDetector>("", true));
  check->check_before_returning();
  const std::shared_ptr<Executor> blind = check->watch(std::make_shared<FixedDetector>("h264:qp42", false), nullptr);
  int results = 0;
  for (; results < 1000 && check->take_breaches().empty(); ++results)
    ASSERT_TRUE(blind->run({.inputs = share_inputs({}), .frame = {.arrived = std::chrono::steady_clock::now()}}));
  // Ten batches of ten, whatever else the machine does.
  EXPECT_GT(results, 80);
  EXPECT_LE(results, 110);
  // The report of the run still has it after the next fit.
  EXPECT_TRUE(check->withdrawn().contains("h264:qp42"));
  check->set_options({.fitted_ms = 1});
  EXPECT_TRUE(check->withdrawn().empty());
  ASSERT_EQ(check->breaches().size(), 1U);
  EXPECT_EQ(check->breaches().front().overall, 0);
}

}  // namespace
}  // namespace tideline
