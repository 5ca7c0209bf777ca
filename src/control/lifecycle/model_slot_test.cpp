#include "control/lifecycle/model_slot.h"

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

class Slot : public testing::Test {
 protected:
  void write(const std::string& text) const { ASSERT_TRUE(write_file_atomic(files_.model, text)); }
  void restart() { slot_.emplace("model", folder_.path() + "/kept", clock_); }
  // `meanwhile` replaces the file after it was read.
  Status load(const std::string& meanwhile = {}) { return slot_->load(files_, opener(meanwhile)); }
  ModelSlot<std::string>::Opener opener(const std::string& meanwhile = {}) {
    return [this, meanwhile](const WatchedFiles& from) -> Result<OpenedModel<std::string>> {
      TIDELINE_TRY(const std::string text, read_file(from.model, 100));
      if (!meanwhile.empty()) write(meanwhile);
      if (text == "bad") return Error{ErrorCode::kCorrupt, "no model"};
      const ModelVersion version{.hash = text + labels_, .files = {from.model}, .weights = sha256(text), .listed = labels_};
      return OpenedModel<std::string>{std::make_shared<std::string>(version.hash), version, text == "slow" ? "too slow" : ""};
    };
  }

  const TempFolder folder_ = TempFolder::make("slot").value();
  const WatchedFiles files_{.model = folder_.path() + "/model.onnx", .config = folder_.path() + "/model.yaml"};
  ManualClock clock_;
  std::string labels_;
  std::optional<ModelSlot<std::string>> slot_{std::in_place, "model", folder_.path() + "/kept", clock_};
};

TEST_F(Slot, KeepsItsModelUntilAnotherHasLoaded) {
  write("first");
  ASSERT_TRUE(load());
  const auto in_use = slot_->get().value();
  EXPECT_FALSE(slot_->is_due(files_));
  write("bad");
  EXPECT_FALSE(load());
  write("second");
  EXPECT_FALSE(load("the third"));
  EXPECT_EQ(*slot_->get().value(), "first");
  EXPECT_FALSE(slot_->is_due(files_)) << "the copy may still be running";
  EXPECT_TRUE(slot_->is_due(files_));
  ASSERT_TRUE(load());
  EXPECT_EQ(*slot_->get().value(), "the third");
  EXPECT_EQ(*in_use, "first");
}

TEST_F(Slot, RefusesAConfigThatHasLostItsEnd) {
  write("model");
  const auto loads = [&](const char* config) { return write_file_atomic(files_.config, config) && load(); };
  EXPECT_TRUE(loads("size: 8\nmean: 5\n"));
  EXPECT_TRUE(loads("size: 8\nmean: 5"));
  EXPECT_FALSE(loads("size: 8\n"));
  EXPECT_TRUE(loads("size: 8\n# no mean\n"));
}

TEST_F(Slot, StartsWithTheAcceptedVersionIfTheFilesFail) {
  write("first");
  ASSERT_TRUE(load());
  for (const char* refused : {"bad", "slow"}) {
    write(refused);
    EXPECT_FALSE(load());
    restart();
    EXPECT_FALSE(load());
    EXPECT_EQ(*slot_->get().value(), "first");
  }
  write("second");
  ASSERT_TRUE(load());
  write("bad");
  restart();
  EXPECT_FALSE(load());
  EXPECT_EQ(*slot_->get().value(), "second");
}

TEST_F(Slot, AProvisionalStartAcceptsNothing) {
  labels_ = " a";
  write("first");
  ASSERT_TRUE(slot_->start(files_, opener()));
  EXPECT_EQ(*slot_->get().value(), "first a");
  ASSERT_TRUE(load());
  EXPECT_FALSE(slot_->is_provisional());
  write("second");
  restart();
  ASSERT_TRUE(slot_->start(files_, opener()));
  EXPECT_EQ(*slot_->get().value(), "first a") << "the labels may be those of the first weights";
  restart();
  labels_ = "";
  write("first");
  ASSERT_TRUE(load());
  write("second");
  restart();
  ASSERT_TRUE(slot_->start(files_, opener()));
  write("bad");
  EXPECT_FALSE(load());
  EXPECT_EQ(*slot_->get().value(), "first");
}

TEST_F(Slot, StartsNoVersionWithoutTheNoiseThatIsWantedNow) {
  write("first");
  ASSERT_TRUE(load());
  write("bad");
  ASSERT_TRUE(write_file_atomic(files_.config, "noise: {after: a}\n"));
  restart();
  EXPECT_FALSE(load());
  EXPECT_FALSE(slot_->get());
}

TEST_F(Slot, NewWeightsWaitForLabelsThatNothingConfirms) {
  labels_ = " a";
  write("first");
  ASSERT_TRUE(load());
  write("second");
  EXPECT_FALSE(load());
  restart();
  EXPECT_FALSE(load());
  EXPECT_EQ(*slot_->get().value(), "first a");
  labels_ = " b";
  ASSERT_TRUE(load());
  EXPECT_EQ(*slot_->get().value(), "second b");
  write("third");
  EXPECT_FALSE(slot_->is_due(files_));
  EXPECT_FALSE(load());
  EXPECT_FALSE(slot_->is_due(files_));
  clock_.advance(kOtherHalfWait);
  EXPECT_TRUE(slot_->is_due(files_));
  ASSERT_TRUE(load());
  labels_ = " c";
  ASSERT_TRUE(write_file_atomic(files_.config, "labels: c"));
  EXPECT_TRUE(load()) << "late labels must not wait too";
}

TEST_F(Slot, RetriesAfterABackOff) {
  write("bad");
  for (int attempt = 0; attempt < 10; ++attempt) {
    EXPECT_FALSE(load());
    EXPECT_EQ(slot_->get().error().message, "no model");
    EXPECT_FALSE(slot_->is_due(files_));
    clock_.advance(std::chrono::seconds(10));
    EXPECT_TRUE(slot_->is_due(files_));
  }
}

}  // namespace
}  // namespace tideline
