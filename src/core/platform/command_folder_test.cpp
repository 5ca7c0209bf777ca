// Goal: a command runs beside the file that names it, unless only the working directory has its files.
#include "core/platform/command_folder.h"

#include <filesystem>

#include <gtest/gtest.h>
#include <unistd.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

class CommandFolder : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(make_folders(site_));
    ASSERT_TRUE(make_folders(work_ + "/frames"));
    for (const std::string& file : {site_ + "/beside", site_ + "/both", work_ + "/both", work_ + "/here", work_ + "/cat",
                                    work_ + "/two words", work_ + "/frames/1.jpg", work_ + "/grab.py"})
      ASSERT_TRUE(write_file_atomic(file, "x"));
    std::filesystem::current_path(work_);
  }
  void TearDown() override { std::filesystem::current_path(before_); }

  const std::filesystem::path before_ = std::filesystem::current_path();
  const TempFolder folder_ = TempFolder::make("tideline-command").value();
  const std::string site_ = folder_.path() + "/site [1]";
  const std::string work_ = folder_.path() + "/work";
};

TEST_F(CommandFolder, IsThatOfTheFile) {
  for (const char* command : {"./beside", "./both", "./nowhere", "cat", "cat /etc/hostname", "python3 beside here", "cat >> here",
                              "cat 2>here", "cd '/tmp' || exit; ./here", "", "'", "cat \"both"})
    EXPECT_EQ(command_folder(command, site_), site_) << command;
  EXPECT_EQ(command_folder("./here", ""), ".");
  EXPECT_EQ(command_in_folder("./both", work_), "./both");
  EXPECT_EQ(command_in_folder("./both", site_), "cd '" + site_ + "' || exit; ./both");
}

TEST_F(CommandFolder, IsTheWorkingDirectoryIfOnlyThatHasTheFile) {
  for (const char* command :
       {"./here", "./here both", "python3 -u here", "cat 'two words'", "cat frames/*.jpg", "cat <here", "grab --config=here",
        "sh -c 'exec ./here'", "true;./here", "cd frames && cat 1.jpg", "$PWD/here", "\"${PWD}/here\"", "python3 -m grab"})
    EXPECT_EQ(command_folder(command, site_), ".") << command;
}

TEST_F(CommandFolder, ASourceThatNamesNoFileKeepsAPrivateWorkingDirectory) {
  for (const char* command : {"make -s feed", "python3 -c 'import grab'", "PATH=bin:$PATH cam"})
    EXPECT_EQ(command_in_folder(command, site_), command);
  std::filesystem::permissions(work_, std::filesystem::perms::all);
  EXPECT_EQ(command_folder("make -s feed", site_, true), site_);
}

TEST_F(CommandFolder, AnExecutableLogIsNoProgram) {
  std::filesystem::permissions("here", std::filesystem::perms::owner_all);
  EXPECT_EQ(command_folder("awk -f beside | tee -a here", site_), site_);
}

TEST_F(CommandFolder, FindsModulesAndNumberedFilesAndIgnoresDots) {
  ASSERT_TRUE(write_file_atomic("frames/grab.py", "x"));
  for (const char* command : {"PYTHONPATH=. ./here", "grep . | ./here", "grep '.*' here", "python3 -m frames.grab",
                              "ffmpeg -i frames/%d.jpg -", "ffmpeg -i frames/%01d.jpg -"})
    EXPECT_EQ(command_folder(command, site_), ".") << command;
  for (const char* command : {"jq .", "ls ..", "date +%", "ffmpeg -i frames/%d.png -"})
    EXPECT_EQ(command_folder(command, site_), site_) << command;
}

TEST_F(CommandFolder, ProgramsCountBeforeArguments) {
  ASSERT_TRUE(write_file_atomic(site_ + "/notify.py", "x"));
  EXPECT_EQ(command_folder("tee -a here | python3 notify.py", site_), site_);
  EXPECT_EQ(command_folder("tee -a beside | python3 grab.py", site_), ".");
  std::filesystem::permissions(site_ + "/beside", std::filesystem::perms::owner_all);
  EXPECT_EQ(command_folder("tee -a here | ./beside", site_), site_);
}

TEST_F(CommandFolder, NeverTakesAFileOfAnotherUser) {
  constexpr uid_t kOther = 12345;
  if (::chown("here", kOther, kOther) != 0) GTEST_SKIP() << "only root can give a file to another user";
  std::filesystem::create_symlink("here", "link");
  std::filesystem::create_symlink("both", "foreign-link");
  ASSERT_EQ(::lchown("foreign-link", kOther, kOther), 0);
  for (const char* command : {"./here", "./link", "./foreign-link", "cat frames/1.jpg | ./here"})
    EXPECT_EQ(command_folder(command, site_), site_) << command;
}

TEST(SuggestedWord, IsQuotedOnlyIfAShellWouldChangeIt) {
  EXPECT_EQ(suggested_word("/srv/home-2/fleet.yaml"), "/srv/home-2/fleet.yaml");
  EXPECT_EQ(suggested_word("my home"), "'my home'");
  EXPECT_EQ(suggested_word("it's"), R"('it'\''s')");
  EXPECT_EQ(suggested_word("a\nb"), "'a?b'");
  EXPECT_EQ(suggested_word(""), "''");
}

}  // namespace
}  // namespace tideline
