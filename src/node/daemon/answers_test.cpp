// Goal: answers that are wanted at a node are there, whole, for the programs of its host and for who asked; and neither memory
// nor disk grows without end. Method: real folders.
#include "node/daemon/answers.h"
#include "core/base/error_reason.h"

#include <filesystem>
#include <fstream>
#include <thread>

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/tensor/npy.h"
#include "net/wire/stored_tiles.h"
#include "node/daemon/kept_event.h"
#include "node/daemon/merge_tiles.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

TensorSet answer_of(BufferPool& pool, std::size_t floats, float value) {
  const auto lent = pool.take(floats * sizeof(float));
  auto* const numbers = reinterpret_cast<float*>(lent.bytes.data());
  std::fill_n(numbers, floats, value);
  TensorSet answer;
  answer.add({"y", DType::kFloat32, {static_cast<std::int64_t>(floats)}}, lent.bytes, lent.owner);
  return answer;
}

class KeptAnswersTest : public testing::Test {
 protected:
  ~KeptAnswersTest() override { std::filesystem::remove_all(folder_); }
  std::vector<std::string> there() const {
    std::vector<std::string> names;
    for (const auto& entry : std::filesystem::directory_iterator(folder_)) names.push_back(entry.path().filename().string());
    std::sort(names.begin(), names.end());
    return names;
  }
  const std::string folder_ = fresh_folder();
  BufferPool pool_;
  const wire::SessionId session_ = wire::random_session_id();
};

TEST_F(KeptAnswersTest, TilesOfSeveralSessionsAreMergedOnceAndOnlyForTheirOwner) {
  const auto answers = KeptAnswers::open("", 1 << 20).value();
  const auto store = [&](float value, std::int64_t width = 2) {
    TensorSet tile = answer_of(pool_, static_cast<std::size_t>(width), value);
    tile.about[0].spec.shape = {1, 1, 1, width};
    return static_cast<std::int64_t>(answers->keep(wire::random_session_id(), std::move(tile), false, "alice")->number);
  };
  const auto merge = [&](const std::vector<wire::StoredTile>& tiles, const std::string& owner = "alice") {
    const Tensor list = wire::tile_list(tiles);
    return merge_tiles(view(list), *answers, owner);
  };
  const std::vector<wire::StoredTile> tiles{{store(1), 0, 0}, {store(2), 0, 1}, {store(3), 1, 0}, {store(4), 1, 1}, {store(5)}};
  EXPECT_EQ(merge(tiles, "bob").error().reason, ErrorReason::kLostTiles);
  const Tensor whole = merge(tiles).value();
  ASSERT_EQ(whole.spec.shape, (std::vector<std::int64_t>{1, 1, 2, 3}));
  const auto* const numbers = reinterpret_cast<const float*>(whole.data.data());
  EXPECT_EQ(std::vector<float>(numbers, numbers + 6), (std::vector<float>{1, 2, 2, 3, 4, 4}));
  for (const wire::StoredTile& tile : tiles) EXPECT_EQ(merge({{tile.receipt, 0, 0}}).error().reason, ErrorReason::kLostTiles);
  EXPECT_FALSE(merge({{store(1), 0, 0}, {store(1, 3), 1, 0}}));
  for (const std::int64_t column : std::vector<std::int64_t>{-1, 1, INT64_MAX}) EXPECT_FALSE(merge({{store(1), 0, column}}));
}

TEST_F(KeptAnswersTest, AreWrittenWholeAndTheOldestGo) {
  {
    const auto answers = KeptAnswers::open(folder_, 6500, "gateway");
    ASSERT_TRUE(answers) << answers.error().message;
    for (int i = 1; i <= 5; ++i) {
      const auto receipt = (*answers)->keep(session_, answer_of(pool_, 200, static_cast<float>(i)));
      ASSERT_TRUE(receipt) << receipt.error().message;
      EXPECT_EQ(receipt->number, static_cast<std::uint64_t>(i));
      EXPECT_TRUE(receipt->is_written);
    }
  }
  // Some 1,900 bytes each, half of them the event: three fit.
  EXPECT_EQ(there(), (std::vector<std::string>{"00000000000000000003", "00000000000000000004", "00000000000000000005"}));
  const auto file = read_file(folder_ + "/00000000000000000004/output0.npy", 10'000);
  ASSERT_TRUE(file) << file.error().message;
  const auto tensor = parse_npy(*file, "y");
  ASSERT_TRUE(tensor) << tensor.error().message;
  EXPECT_EQ(reinterpret_cast<const float*>(tensor->data.data())[199], 4);
  const auto event = read_file(folder_ + "/00000000000000000004/event.json", 10'000);
  ASSERT_TRUE(event) << event.error().message;
  EXPECT_NE(event->find(R"("number":4,"nodes":["gateway"],"answer":{"outputs":[{"name":"y")"), std::string::npos) << *event;
  // What is not ours stays, and numbers go on.
  std::filesystem::create_directory(folder_ + "/7");
  const auto again = KeptAnswers::open(folder_, 6500);
  ASSERT_TRUE(again) << again.error().message;
  EXPECT_EQ((*again)->keep(session_, answer_of(pool_, 200, 6))->number, 6u);
  EXPECT_EQ(there(), (std::vector<std::string>{"00000000000000000004", "00000000000000000005", "00000000000000000006", "7"}));
}

// What a model's last steps make has words: a program on the node need not know their arrays.
TEST_F(KeptAnswersTest, BoxesAreBoxes) {
  TensorSet answer;
  const std::array<float, 12> boxes{10, 20.5F, 30, 40, 0.75F, 2, 0, 0, 0, 0, -1, 0};  // and a missing one
  answer.add({"boxes", DType::kFloat32, {2, 6}}, std::as_bytes(std::span(boxes)), nullptr);
  EXPECT_EQ(
      kept_event_json("1-2", "gateway", 2, 1'735'028'102'120, answer),
      R"({"id":"1-2","time":"2024-12-24T08:15:02.120Z","number":2,"nodes":["gateway"],"answer":{"coordinates":"model_input",)"
      R"("boxes":[{"x1":10.0,"y1":20.5,"x2":30.0,"y2":40.0,"score":0.75,"class":2}]}})"
      "\n");
}

// A folder that somebody else has named by a number is full of other things.
TEST_F(KeptAnswersTest, OtherFoldersWithANumberStay) {
  const std::string theirs = folder_ + "/00000000000000000002";
  std::filesystem::create_directories(theirs);
  std::ofstream(theirs + "/film.mkv") << std::string(5000, 'x');
  const auto answers = KeptAnswers::open(folder_, 1000);
  ASSERT_TRUE(answers) << answers.error().message;
  for (std::uint64_t i = 3; i <= 5; ++i) EXPECT_EQ((*answers)->keep(session_, answer_of(pool_, 200, 1))->number, i);
  EXPECT_EQ(there(), (std::vector<std::string>{"00000000000000000002", "00000000000000000005"}));
  EXPECT_TRUE(std::filesystem::exists(theirs + "/film.mkv"));
}

TEST_F(KeptAnswersTest, TheLatestStayInMemoryForTheirSession) {
  const auto answers = KeptAnswers::open("", 0);
  ASSERT_TRUE(answers) << answers.error().message;
  const wire::SessionId other = wire::random_session_id();
  const auto theirs = (*answers)->keep(other, answer_of(pool_, 1, 0));
  ASSERT_TRUE(theirs);
  EXPECT_FALSE(theirs->is_written);
  for (std::size_t i = 0; i < limits::kAnswersKeptPerSession + 3; ++i)
    ASSERT_TRUE((*answers)->keep(session_, answer_of(pool_, 1, static_cast<float>(i))));
  EXPECT_FALSE((*answers)->find(session_, theirs->number + 3));
  const auto kept = (*answers)->find(session_, theirs->number + 4);
  ASSERT_TRUE(kept);
  EXPECT_EQ(reinterpret_cast<const float*>(kept->bytes[0].data())[0], 3);
  EXPECT_TRUE((*answers)->find(other, theirs->number));
  EXPECT_FALSE((*answers)->find(session_, theirs->number));
  (*answers)->leave(session_);
  EXPECT_FALSE((*answers)->find(session_, theirs->number + 4));
  EXPECT_TRUE((*answers)->find(other, theirs->number));
}

TEST_F(KeptAnswersTest, AFullDiskIsTheRequestsError) {
  const auto answers = KeptAnswers::open(folder_ + "/gone", 1000);
  ASSERT_TRUE(answers) << answers.error().message;
  std::filesystem::remove_all(folder_ + "/gone");
  const auto receipt = (*answers)->keep(session_, answer_of(pool_, 1, 0));
  ASSERT_FALSE(receipt);
  EXPECT_NE(receipt.error().message.find("result folder"), std::string::npos);
}

class NodesWithFolders : public NodesTest {
 protected:
  void change(NodeOptions& options) override { options.answers_folder = folder_ + "/answers-of-" + options.name; }
};

// A program on the gateway finds there what the camera's request was answered, when the caller has word of it.
TEST_F(NodesWithFolders, TheAnswerIsThereWhenItsReceiptIs) {
  ClusterClient client(*transport_, cluster_);
  Plan elsewhere = plan();
  elsewhere.result_to = {"gateway"};
  const auto deployed = deploy(client, elsewhere);
  ASSERT_TRUE(deployed) << deployed.error().message;
  const auto answer = client.run(views(), {});
  ASSERT_TRUE(answer) << answer.error().message;
  ASSERT_TRUE(answer->receipt && answer->receipt->is_written);
  const auto file = read_file(fmt::format("{}/answers-of-gateway/{:020}/output0.npy", folder_, answer->receipt->number), 1 << 20);
  ASSERT_TRUE(file) << file.error().message;
  const auto written = parse_npy(*file, "");
  const auto fetched = client.fetch(*answer, uncancellable(deadline_in(std::chrono::seconds(10))));
  ASSERT_TRUE(written && fetched);
  const auto left = written->data.span(), right = fetched->at(0).data.span();
  EXPECT_TRUE(std::equal(left.begin(), left.end(), right.begin(), right.end()));
  // A folder that is gone fails the request, and the node goes on.
  std::filesystem::remove_all(folder_ + "/answers-of-gateway");
  const auto lost = client.run(views(), {});
  ASSERT_FALSE(lost);
  EXPECT_NE(lost.error().message.find("result folder"), std::string::npos) << lost.error().message;
  std::filesystem::create_directory(folder_ + "/answers-of-gateway");
  EXPECT_TRUE(client.run(views(), {}));
}

TEST(LoadMeter, ForgetsWithinSeconds) {
  using std::chrono::seconds;
  const SteadyTime start{};
  LoadMeter meter;
  EXPECT_EQ(meter.at(start + seconds(100)), 0);
  // Busy for half of every second, for a minute.
  for (int i = 0; i < 60; ++i) {
    meter.set(start + seconds(100 + i), true);
    meter.set(start + seconds(100 + i) + std::chrono::milliseconds(500), false);
  }
  EXPECT_NEAR(meter.at(start + seconds(160)), 0.5, 0.02);
  EXPECT_LT(meter.at(start + seconds(200)), 0.01);
}

}  // namespace
}  // namespace tideline
