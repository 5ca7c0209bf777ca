// Goal: a sink's entry is read as it was meant, and shows no secret. Method: entries and command lines as people write them.
#include <gmock/gmock.h>

#include "core/endpoints/answer_sink.h"

namespace tideline::answers {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using testing::Not;

Result<AnswerSink> sink_of(const std::string& yaml) {
  TIDELINE_TRY(const YamlNode node, parse_yaml(yaml, "answers"));
  return read_answer_sink(node);
}

TEST(AnswerSink, SaysWhereAnswersGo) {
  const auto mqtt = sink_of("{mqtt: \"127.0.0.1:1883\", topic: \"home/{task}/{source}\", user: me}");
  ASSERT_TRUE(mqtt) << mqtt.error().message;
  EXPECT_EQ(with_names(mqtt->topic, "door", "cam1"), "home/door/cam1");
  EXPECT_EQ(sink_of("{mqtt: \"127.0.0.1:1883\"}")->topic, "tideline/{task}");
  EXPECT_THAT(sink_of("{file: a, mqtt: \"127.0.0.1:1883\"}").error().message, HasSubstr("one of file, command, mqtt"));
  EXPECT_THAT(sink_of("{mqtt: \"127.0.0.1:1883\", topic: \"home/#\"}").error().message, HasSubstr("without + and #"));
  EXPECT_THAT(sink_of("{mqtt: nowhere}").error().message, HasSubstr("the broker's address"));
  EXPECT_THAT(sink_of("{file: a, topic: b}").error().message, HasSubstr("topic"));
}

TEST(AnswerSink, IsNamedOnACommandLineToo) {
  EXPECT_EQ(parse_answer_sink("seen \"1\".jsonl")->target, "seen \"1\".jsonl");
  EXPECT_EQ(parse_answer_sink("-")->target, "-");
  EXPECT_EQ(*parse_answer_sink("mqtt://broker/site/{task}"), *sink_of("{mqtt: \"broker:1883\", topic: \"site/{task}\"}"));
  EXPECT_EQ(*parse_answer_sink("http://127.0.0.1:1/x"), *sink_of("{post: \"http://127.0.0.1:1/x\"}"));
  EXPECT_EQ(parse_answer_sink("{pictures: seen, classes: [person], score: 0.5}")->filter.classes,
            std::vector<std::string>{"person"});
  EXPECT_THAT(parse_answer_sink("mqtt://me:secret@broker").error().message,
              AllOf(HasSubstr("password_file"), Not(HasSubstr("secret"))));
  EXPECT_THAT(parse_answer_sink("{picures: seen}").error().message, HasSubstr("one of file, command, mqtt, post or pictures"));
}

// Webhooks have their secret in the path, and cameras in the query.
TEST(AnswerSink, ShowsNoSecretOfAnAddress) {
  const auto post = sink_of("{post: \"https://me:secret@example.org:8123/api/webhook/hidden?key=hidden\"}");
  ASSERT_TRUE(post) << post.error().message;
  EXPECT_EQ(shown(*post), "https://example.org:8123");
  for (const char* wrong :
       {"ftp://me:secret@example.org/", "me:secret@example.org", "http://me:secret@", "http://me:secret@a b/"}) {
    const auto refused = sink_of(std::string("{post: \"") + wrong + "\"}");
    ASSERT_FALSE(refused) << wrong;
    EXPECT_THAT(refused.error().message, AllOf(HasSubstr("expected an address such as http://"), Not(HasSubstr("secret"))));
  }
}

}  // namespace
}  // namespace tideline::answers
