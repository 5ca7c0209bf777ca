// Goal: a folder that has been on a person's computer is listed as the person sees it. Method: one made here with what Windows,
// macOS, editors and storage boxes leave behind.
#include "core/platform/user_folder.h"

#include <filesystem>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

using testing::ElementsAre;

class UserFolder : public testing::Test {
 protected:
  std::string at(const std::string& name) const { return folder() + "/" + name; }
  std::string folder() const { return folder_.path() + "/f"; }
  void put(const std::string& name) const {
    ASSERT_TRUE(make_folders(std::filesystem::path(at(name)).parent_path().string()));
    ASSERT_TRUE(write_file_atomic(at(name), "x"));
  }
  std::vector<std::string> names(std::size_t depth) const {
    const auto entries = list_user_folder(folder(), {.depth = depth, .entries_max = 100});
    EXPECT_TRUE(entries) << entries.error().message;
    std::vector<std::string> names;
    for (const UserEntry& entry : *entries) names.push_back(entry.name + (entry.is_folder ? "/" : ""));
    return names;
  }
  TempFolder folder_ = TempFolder::make("tideline-user").value();
};

TEST_F(UserFolder, WhatComputersLeaveThereIsNotSeen) {
  for (const char* name : {"a.jpg", ".DS_Store", "._a.jpg", "Thumbs.db", "THUMBS.DB", "ehthumbs.db", "Desktop.ini", "~$plan.docx",
                           ".ipynb_checkpoints/a.jpg", "__MACOSX/a.jpg", "__pycache__/a.pyc", "@eaDir/a.jpg",
                           "$RECYCLE.BIN/a.jpg", "cat/.hidden/b.jpg", "cat/c.jpg"})
    put(name);
  EXPECT_THAT(names(3), ElementsAre("a.jpg", "cat/", "cat/c.jpg"));
  EXPECT_THAT(names(1), ElementsAre("a.jpg", "cat/"));
}

TEST_F(UserFolder, AFoldersFilesFollowItAndNamesAreInTheOrderOfTheirBytes) {
  for (const char* name : {"b-1/x", "b/z", "b/Z", "b/a/1", "10/x", "9/x"}) put(name);
  EXPECT_THAT(names(9), ElementsAre("10/", "10/x", "9/", "9/x", "b/", "b/Z", "b/a/", "b/a/1", "b/z", "b-1/", "b-1/x"));
}

TEST_F(UserFolder, LinksAreFollowedButNotInCircles) {
  put("cat/a.jpg");
  std::filesystem::create_directory_symlink(at("cat"), at("dog"));
  std::filesystem::create_directory_symlink(folder(), at("cat/up"));
  std::filesystem::create_symlink(at("nothing"), at("cat/gone"));
  EXPECT_THAT(names(50), ElementsAre("cat/", "cat/a.jpg", "dog/", "dog/a.jpg"));
}

TEST_F(UserFolder, TooMuchAndNothingAreErrors) {
  for (const char* name : {"a", "b", "c/d", "c/e"}) put(name);
  EXPECT_TRUE(list_user_folder(folder(), {.depth = 2, .entries_max = 5}));
  EXPECT_EQ(list_user_folder(folder(), {.depth = 2, .entries_max = 4}).error().code, ErrorCode::kInvalidArgument);
  EXPECT_EQ(list_user_folder(at("none"), {.depth = 1, .entries_max = 4}).error().code, ErrorCode::kNotFound);
  // Whoever asks may refuse an entry before it is entered.
  const auto refused = list_user_folder(folder(), {.depth = 2, .entries_max = 9, .check = [](const std::string& name) {
                                                     EXPECT_NE(name, "c/d");
                                                     return name == "c" ? Status(Error{ErrorCode::kUnsupported, "c"}) : Status();
                                                   }});
  EXPECT_EQ(refused.error().code, ErrorCode::kUnsupported);
}

TEST_F(UserFolder, FirstBytesAreThoseThereAre) {
  ASSERT_TRUE(make_folders(folder()));
  ASSERT_TRUE(write_file_atomic(at("f"), "abcdef"));
  EXPECT_EQ(first_bytes(at("f"), 3), "abc");
  EXPECT_EQ(first_bytes(at("f"), 30), "abcdef");
  EXPECT_EQ(first_bytes(at("none"), 3), "");
}

}  // namespace
}  // namespace tideline
