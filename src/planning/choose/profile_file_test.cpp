// Goal: a reader that has chosen a short profile survives its replacement by the full one.
#include "planning/choose/profile_file.h"

#include <gtest/gtest.h>

#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

TEST(ProfileFile, TheFullProfileStandsInForADeletedShortOne) {
  const TempFolder folder = TempFolder::make("tideline-test").value();
  const std::string stem = folder.path() + "/chain-server-0123abcd.512x288";
  EXPECT_NE(read_profile_file(stem + ".short.profile.json").error().message.find(".short.profile.json"), std::string::npos);
  Profile full;
  full.host = "server";
  full.threads = 1;
  full.blocks = {{"a", Millis(3), Millis(0), 1000, 500}};
  full.cuts = {{100, Millis(0), Millis(0)}, {4, Millis(0), Millis(0)}};
  full.whole = Millis(3);
  ASSERT_TRUE(write_file_atomic(stem + ".profile.json", write_profile(full)));
  const auto read = read_profile_file(stem + ".short.profile.json");
  ASSERT_TRUE(read) << read.error().message;
  EXPECT_EQ(read->host, "server");
}

}  // namespace
}  // namespace tideline
