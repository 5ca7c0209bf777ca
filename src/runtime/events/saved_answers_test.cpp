// Goal: a folder of answers has those of one run, and loses nothing that is somebody else's. Method: files as an earlier run,
// NumPy and a person would leave them.
#include "runtime/events/saved_answers.h"

#include <filesystem>
#include <fstream>
#include <set>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"
#include "core/tensor/npy.h"

namespace tideline {
namespace {

using testing::ElementsAre;

class SavedAnswers : public testing::Test {
 protected:
  void SetUp() override {
    auto folder = TempFolder::make("tideline-saved");
    ASSERT_TRUE(folder);
    folder_.emplace(std::move(*folder));
    kept_ = folder_->path() + "/kept";
    std::filesystem::create_directory(kept_);
  }

  void write(const std::string& name, const std::string& text) const {
    const std::filesystem::path path = std::filesystem::path(kept_) / name;
    std::filesystem::create_directories(path.parent_path());
    std::ofstream(path, std::ios::binary) << text;
  }
  static std::string array(const std::vector<std::int64_t>& shape) {
    const TensorSpec spec{"", DType::kUint8, shape};
    const std::vector<std::byte> bytes(*byte_size(spec.dtype, shape));
    return *write_npy({&spec, bytes});
  }
  // The same as NumPy writes it.
  static std::string by_numpy(const std::vector<std::int64_t>& shape) {
    std::string text = array(shape);
    const std::size_t at = text.find("(2,3,)");
    return text.replace(at, 6, "(2, 3)");
  }

  std::set<std::string> files() const {
    std::set<std::string> found;
    for (const auto& entry : std::filesystem::recursive_directory_iterator(kept_))
      if (entry.is_regular_file()) found.insert(std::filesystem::relative(entry.path(), kept_).string());
    return found;
  }

  std::optional<TempFolder> folder_;
  std::string kept_;
};

TEST_F(SavedAnswers, AnEarlierRunsGoAndOthersStay) {
  // An earlier run's.
  write("output0.npy", array({1, 6}));
  write("output3.npy", array({2, 3}));
  write("answer.json", R"({"coordinates": "picture", "picture": {"width": 1, "height": 1}, "boxes": []})");
  write("again1/output0.npy", array({1, 6}));
  write("again1/answer.json", R"({"classes": []})");
  write("again2/output0.npy", array({4}));
  // Not certain, and not ours.
  write("output1.npy", array({4}));
  write("output4.npy", by_numpy({2, 3}));
  write("output05.npy", array({2, 3}));
  write("output.npy", array({2, 3}));
  write("output7.npy", "no array");
  write("notes.txt", "mine");
  write("again3/output0.npy", array({1, 6}));
  write("again3/notes.txt", "mine");
  write("again/output0.npy", array({1, 6}));
  write("photo.jpg/output0.npy", array({1, 6}));
  EXPECT_THAT(remove_saved_answer(kept_), ElementsAre("output1.npy"));
  EXPECT_THAT(files(), ElementsAre("again/output0.npy", "again3/notes.txt", "again3/output0.npy", "notes.txt", "output.npy",
                                   "output05.npy", "output1.npy", "output4.npy", "output7.npy", "photo.jpg/output0.npy"));
  write("answer.json", R"({"boxes": [], "who": "somebody else"})");
  remove_saved_answer(kept_);
  EXPECT_TRUE(files().contains("answer.json"));
  EXPECT_THAT(remove_saved_answer(kept_ + "/nowhere"), ElementsAre());
}

TEST_F(SavedAnswers, NoLinkIsFollowed) {
  write("elsewhere/output0.npy", array({1, 6}));
  std::filesystem::create_directory_symlink(kept_ + "/elsewhere", kept_ + "/again1");
  std::filesystem::create_symlink(kept_ + "/elsewhere/output0.npy", kept_ + "/output0.npy");
  remove_saved_answer(kept_);
  EXPECT_TRUE(files().contains("elsewhere/output0.npy"));
  EXPECT_TRUE(std::filesystem::is_symlink(kept_ + "/output0.npy"));
}

}  // namespace
}  // namespace tideline
