#include "control/lifecycle/model_slot.h"

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

class Slot : public testing::Test {
 protected:
  void write(const std::string& text) const { ASSERT_TRUE(write_file_atomic(files_.model, text)); }
  // `meanwhile` replaces the file after it was read.
  Status load(const std::string& meanwhile = {}) {
    return slot_.load(files_, [&]() -> Result<std::shared_ptr<std::string>> {
      TIDELINE_TRY(const std::string text, read_file(files_.model, 100));
      if (!meanwhile.empty()) write(meanwhile);
      if (text == "bad") return Error{ErrorCode::kCorrupt, "no model"};
      return std::make_shared<std::string>(text);
    });
  }

  const TempFolder folder_ = TempFolder::make("slot").value();
  const WatchedFiles files_{.model = folder_.path() + "/model.onnx", .others = {folder_.path() + "/model.yaml"}};
  ManualClock clock_;
  ModelSlot<std::string> slot_{"model", clock_};
};

TEST_F(Slot, KeepsItsModelUntilAnotherHasLoaded) {
  write("first");
  ASSERT_TRUE(load());
  const auto in_use = slot_.get().value();
  EXPECT_FALSE(slot_.is_due(files_));
  write("bad");
  EXPECT_FALSE(load());
  write("second");
  EXPECT_FALSE(load("the third"));
  EXPECT_EQ(*slot_.get().value(), "first");
  EXPECT_FALSE(slot_.is_due(files_)) << "the copy may still be running";
  EXPECT_TRUE(slot_.is_due(files_));
  ASSERT_TRUE(load());
  EXPECT_EQ(*slot_.get().value(), "the third");
  EXPECT_EQ(*in_use, "first");
}

TEST_F(Slot, RefusesAConfigThatHasLostItsEnd) {
  write("model");
  const auto loads = [&](const char* config) { return write_file_atomic(files_.others[0], config) && load(); };
  EXPECT_TRUE(loads("size: 8\nmean: 5\n"));
  EXPECT_TRUE(loads("size: 8\nmean: 5"));
  EXPECT_FALSE(loads("size: 8\n"));
  EXPECT_TRUE(loads("size: 8\n# no mean\n"));
}

TEST_F(Slot, RetriesAfterABackOff) {
  write("bad");
  for (int attempt = 0; attempt < 10; ++attempt) {
    EXPECT_FALSE(load());
    EXPECT_EQ(slot_.get().error().message, "no model");
    EXPECT_FALSE(slot_.is_due(files_));
    clock_.advance(std::chrono::seconds(10));
    EXPECT_TRUE(slot_.is_due(files_));
  }
}

}  // namespace
}  // namespace tideline
