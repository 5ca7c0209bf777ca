// Goal: a sink's address and secret files reach the connection as they were meant, and no message contains a secret.
// Method: entries, command lines and files as people write them.
#include <cstdlib>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/endpoints/answer_sink.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"

namespace tideline::answers {
namespace {

TEST(SinkAddress, IsKeptAsWrittenAndExpandedForTheConnection) {
  ASSERT_EQ(::setenv("TIDELINE_TEST_WORD", "s3cr3t", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_HOST", "192.0.2.7", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_HOOK", "https://hooks.example/s3cr3t", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_BROKER", "192.0.2.7:1884", 1), 0);
  ASSERT_EQ(::setenv("TIDELINE_TEST_LOGIN", "me:a:{task}", 1), 0);
  struct Row {
    std::string written, connection, name;
  };
  for (const Row& row : std::vector<Row>{
           {"http://192.0.2.7/${TIDELINE_TEST_WORD}/{task}", "http://192.0.2.7/s3cr3t/{task}", "http://192.0.2.7"},
           {"HTTP://me:12#34@192.0.2.7:81/", "http://me:12%2334@192.0.2.7:81/", "HTTP://192.0.2.7:81"},
           {"${TIDELINE_TEST_HOOK}", "https://hooks.example/s3cr3t", "${TIDELINE_TEST_HOOK}"},
           {"MQTT://${TIDELINE_TEST_HOST}/seen", "192.0.2.7:1883", "${TIDELINE_TEST_HOST}:1883"},
           {"mqtt://${TIDELINE_TEST_BROKER}/seen", "192.0.2.7:1884", "${TIDELINE_TEST_BROKER}"},
           {"http://192.0.2.7/{task}?p=${TIDELINE_TEST_LOGIN}", "http://192.0.2.7/{task}?p=me:a:%7Btask%7D", "http://192.0.2.7"},
           {"http://${TIDELINE_TEST_LOGIN}@192.0.2.7/", "http://me:a%3A%7Btask%7D@192.0.2.7/", "http://192.0.2.7"},
           {"mqtt://[::1]", "[::1]:1883", "[::1]:1883"},
           {"seen@home.jsonl", "seen@home.jsonl", "seen@home.jsonl"}}) {
    const auto sink = parse_answer_sink(row.written);
    ASSERT_TRUE(sink) << sink.error().message;
    EXPECT_THAT(sink->target, testing::Not(testing::HasSubstr("s3cr3t")));
    EXPECT_EQ(*connection_address(*sink), row.connection);
    EXPECT_EQ(shown(*sink), row.name);
  }
}

TEST(SinkAddress, AnEntryIsReadWithoutTheEnvironment) {
  ::unsetenv("TIDELINE_TEST_WORD");
  const auto sink = parse_answer_sink(R"({mqtt: "${TIDELINE_TEST_WORD}"})");
  ASSERT_TRUE(sink) << sink.error().message;
  EXPECT_THAT(connection_address(*sink).error().message,
              testing::HasSubstr("an address uses the environment variable TIDELINE_TEST_WORD"));
  ASSERT_EQ(::setenv("TIDELINE_TEST_WORD", "s3cr3t", 1), 0);
  EXPECT_THAT(connection_address(*sink).error().message, testing::Not(testing::HasSubstr("s3cr3t")));
}

TEST(SinkAddress, RefusalsRepeatNoPassword) {
  for (const char* written :
       {"mqtt://me:s3cr3t@192.0.2.7", "mqtt://me:s3cr3t/x@192.0.2.7/t", "mqtts://me:s3cr3t@192.0.2.7/t", "me:s3cr3t@192.0.2.7",
        "http:/me:s3cr3t@192.0.2.7", "ftp://192.0.2.7/s3cr3t", R"({mqtt: "mqtt://me:s3cr3t@192.0.2.7:1883"})",
        R"({mqtt: "s3cr3t@${HOST}"})", R"({post: "me:s3cr3t@192.0.2.7"})", R"({file: "http://me:s3cr3t@192.0.2.7"})",
        R"({post: "http://192.0.2.7/s3cr3t${"})", R"({mqtt: "192.0.2.7:1883", user: "${NAME}"})"}) {
    const auto sink = parse_answer_sink(written);
    ASSERT_FALSE(sink) << written;
    EXPECT_THAT(sink.error().message, testing::Not(testing::HasSubstr("s3cr3t")));
  }
}

TEST(SecretFile, IsReadHoweverItWasSaved) {
  const auto folder = TempFolder::make("tideline-secret");
  ASSERT_TRUE(folder);
  const std::string path = folder->path() + "/token";
  const auto read = [&](const std::string& bytes) {
    EXPECT_TRUE(write_file_atomic(path, bytes));
    return read_secret(path);
  };
  using std::string_literals::operator""s;
  for (const std::string& bytes :
       {"x y"s, "x y\nsecond\n"s, "\xef\xbb\xbfx y\r\n"s, "\r\nx y\r"s, "\xff\xfex\0 \0y\0\r\0\n\0"s, "\xfe\xff\0x\0 \0y"s})
    EXPECT_EQ(*read(bytes), "x y");
  EXPECT_EQ(read(std::string(8'000, 'x'))->size(), 8'000U);
  EXPECT_THAT(read("\n").error().message, testing::HasSubstr("token: expected a password or token, the file is empty"));
  EXPECT_THAT(read("\xff\xfe\0\0x\0\0\0"s).error().message, testing::HasSubstr("token:1:"));
}

}  // namespace
}  // namespace tideline::answers
