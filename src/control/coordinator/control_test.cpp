// Goal: a coordinator takes the requests that there are and nothing else. Method: each comes back as it was written; each wrong
// line is an error that names what is wrong; a fuzz target (fuzz/control_fuzz.cpp) tries all others.
#include "control/coordinator/control.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <nlohmann/json.hpp>

#include "core/base/error_reason.h"
#include "core/base/limits.h"

namespace tideline::fleet {
namespace {

using testing::HasSubstr;

TEST(Control, EveryRequestComesBackAsItWasWritten) {
  for (const ControlRequest& request :
       {ControlRequest{.command = ControlCommand::kStatus}, ControlRequest{.command = ControlCommand::kDown},
        ControlRequest{.command = ControlCommand::kRemove, .name = "door-1"},
        ControlRequest{.command = ControlCommand::kReload, .file = "/srv/site/fleet.yaml"},
        ControlRequest{.command = ControlCommand::kReload, .file = "fleet.yaml", .stage = ".edit-staged-a", .tasks = {"door"}},
        ControlRequest{
            .command = ControlCommand::kSubmit, .task = R"({"name":"door","rate":"5/s"})", .moves = 2, .evictions = 1}}) {
    const std::string line = write_control(request);
    EXPECT_EQ(line.find('\n'), std::string::npos);
    const auto back = parse_control(line);
    ASSERT_TRUE(back) << back.error().message;
    EXPECT_EQ(*back, request);
  }
}

TEST(Control, WrongLinesSayWhatIsWrong) {
  const auto refusal = [](const std::string& line) {
    const auto request = parse_control(line);
    if (request) return std::string("accepted");
    EXPECT_EQ(request.error().code, ErrorCode::kInvalidArgument) << line;
    return request.error().message;
  };
  EXPECT_THAT(refusal(""), HasSubstr("the request"));
  EXPECT_THAT(refusal("[]"), HasSubstr("JSON object"));
  EXPECT_THAT(refusal("{}"), HasSubstr("command"));
  EXPECT_THAT(refusal(R"({"command":"stop"})"), HasSubstr("status, submit, remove, down"));
  EXPECT_THAT(refusal(R"({"command":"status","name":"x"})"), HasSubstr("name"));
  EXPECT_THAT(refusal(R"({"command":"remove"})"), HasSubstr("name"));
  EXPECT_THAT(refusal(R"({"command":"remove","name":"a b"})"), HasSubstr("a name must be"));
  EXPECT_THAT(refusal(R"({"command":"reload"})"), HasSubstr("file"));
  EXPECT_THAT(refusal(R"({"command":"reload","file":""})"), HasSubstr("expected a path"));
  EXPECT_THAT(refusal(R"({"command":"submit"})"), HasSubstr("task"));
  EXPECT_THAT(refusal(R"({"command":"submit","task":"door"})"), HasSubstr("task"));
  EXPECT_THAT(refusal(R"({"command":"submit","task":{},"moves":-1})"), HasSubstr("moves"));
  EXPECT_THAT(refusal(R"({"command":"submit","task":{},"evictions":99})"), HasSubstr("evictions"));
  EXPECT_THAT(refusal(R"({"command":"down","command":"down"})"), HasSubstr("command"));
  EXPECT_THAT(refusal(std::string(limits::kControlLineBytesMax + 1, ' ')), HasSubstr("the limit is 65536"));
}

TEST(Control, AnswersCarryResultsAndErrors) {
  const auto result = parse_answer(write_answer(std::string(R"({"up_s":3})")));
  ASSERT_TRUE(result);
  EXPECT_EQ(*result, R"({"up_s":3})");
  const Error denial = with_place(
      with_fix({ErrorCode::kPermissionDenied, "no \"entry\"\nat all", ErrorReason::kNextNotAllowed, "gw1"}, "allow it"),
      {"fleet.yaml", 3, 5, "tasks[0]"});
  EXPECT_EQ(parse_answer(write_answer(denial)).error(), denial);
  // Scripts read these.
  const auto raw = nlohmann::json::parse(write_answer(denial));
  EXPECT_EQ(raw.at("code"), 12);
  EXPECT_EQ(raw.at("message"), denial.message);
  for (const char* wrong : {"", "{}", "[1]", R"({"ok":1})", R"({"ok":true,"protocol":2})", R"({"ok":true,"protocol":"2"})",
                            R"({"ok":false,"protocol":2,"error":{"code":"x","message":"x"}})", R"({"ok":false,"protocol":2})"})
    EXPECT_EQ(parse_answer(wrong).error().code, ErrorCode::kCorrupt) << wrong;
}

TEST(Control, AnotherProtocolIsRefusedOnBothSides) {
  EXPECT_TRUE(parse_control(R"({"command":"status"})"));
  EXPECT_EQ(parse_control(R"({"command":"dance","protocol":3})").error().reason, ErrorReason::kOtherVersion);
  for (const char* reply : {R"({"ok":false,"code":1,"message":"unknown key"})", R"({"ok":true,"protocol":3,"result":{}})"}) {
    const Error error = parse_answer(reply).error();
    EXPECT_EQ(error.code, ErrorCode::kUnsupported);
    EXPECT_EQ(error.reason, ErrorReason::kOtherVersion);
    EXPECT_THAT(error.message, testing::AllOf(HasSubstr("the coordinator"), testing::EndsWith(error.fix)));
    EXPECT_THAT(error.fix, HasSubstr("Ctrl-C"));
  }
}

}  // namespace
}  // namespace tideline::fleet
