// Goal: pictures are known by what is in them, and each that is not used is named. Method: files of a few bytes.
#include "models/input/picture_files.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fmt/format.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::Not;

TEST(PictureFiles, AreKnownByTheirFirstBytes) {
  const TempFolder folder = TempFolder::make("tideline-pictures").value();
  const auto put = [&](const std::string& name, const std::string& bytes) {
    ASSERT_TRUE(write_file_atomic(folder.path() + "/" + name, bytes));
  };
  put("a.jfif", "\xff\xd8\xff\xe0");
  put("b", "\x89PNG\r\n\x1a\n");
  put("c.jpg", "");
  put("d.PNG", "RIFF....WEBPVP8 ");
  put("e.txt", "x");
  const std::vector<std::string> names{"a.jfif", "b", "c.jpg", "d.PNG", "e.txt"};
  const PictureFiles files = pick_pictures(folder.path(), names);
  EXPECT_THAT(files.pictures, ElementsAre("a.jfif", "b"));
  EXPECT_THAT(left_out_note(5, files.left_out),
              "3 of 5 files were left out: 'c.jpg' (the file is empty or cannot be read), 'd.PNG' (the file is neither JPEG nor "
              "PNG; it is a WebP image: save it as JPEG or PNG); "
              "'e.txt' is not an image");
}

TEST(PictureFiles, TheNoteNamesEachPictureAndCountsTheRest) {
  EXPECT_EQ(left_out_note(7, {}), "");
  std::vector<LeftOut> files(3, {.name = "x.txt", .why = "w"});
  EXPECT_EQ(left_out_note(7, files), "3 of 7 files were left out: 3 are not images ('x.txt', ..)");
  files.assign(1, {.name = "x.jpg", .why = "w", .is_picture = true});
  EXPECT_EQ(left_out_note(7, files), "1 of 7 files was left out: 'x.jpg' (w)");
  files.clear();
  for (int i = 0; i < 130; ++i) files.push_back({.name = fmt::format("{}.jpg", i), .why = "w", .is_picture = true});
  EXPECT_THAT(left_out_note(130, files), HasSubstr("'99.jpg' (w) and 30 more"));
  EXPECT_THAT(left_out_note(130, files), Not(HasSubstr("'100.jpg'")));
}

}  // namespace
}  // namespace tideline
