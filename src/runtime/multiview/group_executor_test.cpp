// Goal: what devices send is what the paper says, 4 |C| bytes of scores and f o / 8 of features where the first exit is not sure.
// Method: real nodes in one process; the payloads of all frames that leave a device are counted on its connections.
#include "runtime/multiview/group_executor.h"

#include <algorithm>
#include <atomic>
#include <cstring>

#include "net/transport/wrapped_fixture.h"
#include "runtime/multiview/group_fixture.h"

namespace tideline {
namespace {

constexpr Bytes kScoreBytes = Bytes{4} * 10;           // 4 |C|
constexpr Bytes kFeatureBytes = Bytes{4} * 8 * 8 / 8;  // f o / 8
constexpr Bytes kReceiptBytes = 16;                    // that the features are kept

// Payloads that were sent, by the type of their frame.
struct Counted {
  std::atomic<Bytes> results{0};
  std::atomic<Bytes> kept{0};
};

class Counting final : public WrappedConnection {
 public:
  Counting(std::unique_ptr<Connection> inner, Counted& counted) : WrappedConnection(std::move(inner)), counted_(counted) {}
  Status send(ConstPieces pieces, SteadyTime deadline) override {
    const std::span<const std::byte> head = pieces.front();
    // A frame begins with TLF1 or, if it is compact, with 0x80 and its type. HELLO begins with TIDELINE.
    if (const bool is_compact = head[0] >= std::byte{0x80}; is_compact || head[1] == std::byte{'L'}) {
      std::uint64_t payload = 0;
      std::memcpy(&payload, head.data() + (is_compact ? 5 : 16), is_compact ? 2 : sizeof payload);
      const auto type = static_cast<wire::FrameType>(is_compact ? head[0] ^ std::byte{0x80} : head[4]);
      if (type == wire::FrameType::kResult) counted_.results += payload;
      if (type == wire::FrameType::kAnswerPiece) counted_.kept += payload;
    }
    return WrappedConnection::send(pieces, deadline);
  }

 private:
  Counted& counted_;
};

class GroupExecutorTest : public GroupTest {
 protected:
  ~GroupExecutorTest() override { nodes_.clear(); }
  Transport& transport_of(const std::string& name) override {
    return name.starts_with("camera") ? static_cast<Transport&>(counting_) : *transport_;
  }
  std::vector<GroupResult> ask_and_count(const GroupModel& model) {
    counted_.results = counted_.kept = 0;
    return ask(model);
  }

  Counted counted_;
  WrappedTransport counting_{
      *transport_, [this](std::unique_ptr<Connection> inner) { return std::make_unique<Counting>(std::move(inner), counted_); }};
};

TEST_F(GroupExecutorTest, BytesOnTheConnectionAreThoseOfTheFormula) {
  // All leave at the first exit, and say how sure they were.
  std::vector<double> entropies;
  for (const GroupResult& answer : ask_and_count(load(1))) {
    EXPECT_EQ(answer.exit, 0U);
    entropies.push_back(normalised_entropy(answer.probabilities));
  }
  ASSERT_EQ(entropies.size(), kQuestions);
  EXPECT_EQ(counted_.results, kQuestions * kDevices * (kScoreBytes + kReceiptBytes));
  EXPECT_EQ(counted_.kept, 0U);
  std::sort(entropies.begin(), entropies.end());
  ASSERT_GT(entropies[4] - entropies[3], 1e-6);

  const std::vector<GroupResult> answers = ask_and_count(load((entropies[3] + entropies[4]) / 2));
  const auto left = std::count_if(answers.begin(), answers.end(), [](const auto& answer) { return answer.exit == 0; });
  EXPECT_EQ(left, 4);
  EXPECT_EQ(counted_.results, kQuestions * kDevices * (kScoreBytes + kReceiptBytes));
  EXPECT_EQ(counted_.kept, 6 * kDevices * kFeatureBytes);
  Bytes scores = 0, features = 0;
  for (const GroupResult& answer : answers) {
    scores += answer.score_bytes;
    features += answer.feature_bytes;
  }
  EXPECT_EQ(scores, kQuestions * kDevices * kScoreBytes);
  EXPECT_EQ(features, 6 * kDevices * kFeatureBytes);
}

}  // namespace
}  // namespace tideline
