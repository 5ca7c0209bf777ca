// The fields of errors, and what they mean to a receiver.
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/error_json.h"
#include "core/base/error_kinds.h"
#include "core/base/json.h"
#include "core/base/refusals.h"
#include "core/base/yaml.h"

namespace tideline {
namespace {

Error full_error() {
  const Error found{ErrorCode::kPermissionDenied, "it is gated", ErrorReason::kModelUnusable, "edge"};
  return with_context(with_fix(with_place(found, {"fleet.yaml", 4, 7, "models[0].file"}), "log in"), "reload");
}

TEST(ErrorFields, TheMessageIsWholeAndTheFieldsAreItsParts) {
  const Error error = full_error();
  EXPECT_EQ(error.message, "reload: fleet.yaml:4:7: models[0].file: it is gated; log in");
  EXPECT_EQ(cause_of(error), "it is gated");
  EXPECT_EQ(error.fix, "log in");
  EXPECT_EQ(error.place, (FilePlace{"fleet.yaml", 4, 7, "models[0].file"}));
  EXPECT_EQ(with_fix(error, "check the firewall"), error);
  EXPECT_EQ(with_node(error, "gw"), error);
  EXPECT_EQ(with_reason(error, ErrorReason::kBadReply), error);
}

TEST(ErrorFields, ReadersOfFilesSetThePlace) {
  const YamlNode size = parse_yaml("a: 1\nsize: wide", "m.yaml")->map()->required("size");
  EXPECT_EQ(size.number().error().place, (FilePlace{"m.yaml", 2, 7, "size"}));
  EXPECT_EQ(parse_yaml("a: 1\na: 2", "m.yaml").error().place.value().line, 2U);
  EXPECT_EQ(parse_json("{\n 1}", "m.json").error().place, (FilePlace{"m.json", 2, 2}));
}

TEST(ErrorJson, KeepsEveryFieldCodeAndReason) {
  Error error = full_error();
  for (int code = 1; code <= static_cast<int>(kLastErrorCode); ++code)
    for (int reason = 0; reason <= static_cast<int>(ErrorReason::kZeroFeature); ++reason) {
      error.code = static_cast<ErrorCode>(code);
      error.reason = static_cast<ErrorReason>(reason);
      ASSERT_EQ(error_from_json(error_json(error)), error) << code << " " << reason;
    }
  EXPECT_EQ(error_json({ErrorCode::kNotFound, "gone"}).dump(), R"({"code":"NOT_FOUND","message":"gone"})");
}

TEST(ErrorJson, OtherValuesAreNoError) {
  for (const char* text : {"1", "[]", "{}", R"({"code":"NEW","message":""})", R"({"code":"CORRUPT","message":1})",
                           R"({"code":"CORRUPT","message":"","fix":[]})", R"({"code":"CORRUPT","message":"","place":3})"})
    EXPECT_EQ(error_from_json(nlohmann::json::parse(text)), std::nullopt) << text;
}

TEST(ErrorKinds, AReasonOverridesTheExitCodeAndStatusOfItsCode) {
  const auto meaning = [](const Error& error) { return std::pair(exit_code_of(error), http_status_of(error)); };
  EXPECT_EQ(meaning({ErrorCode::kDeadlineExceeded, ""}), std::pair(5, 504));
  EXPECT_EQ(meaning({ErrorCode::kDeadlineExceeded, "", ErrorReason::kShed}), std::pair(5, 503));
  EXPECT_EQ(meaning({ErrorCode::kCorrupt, ""}), std::pair(3, 400));
  EXPECT_EQ(meaning({ErrorCode::kCorrupt, "", ErrorReason::kBadReply}), std::pair(3, 500));
  EXPECT_EQ(meaning({ErrorCode::kUnsupported, "", ErrorReason::kOtherVersion}), std::pair(5, 503));
}

TEST(Refusals, OnlyFieldsCountAndAFullStoreIsNoLackOfCapacity) {
  EXPECT_FALSE(lacks_capacity({ErrorCode::kOverloaded, "", ErrorReason::kStoreFull}));
  EXPECT_TRUE(lacks_capacity({ErrorCode::kOverloaded, "cannot add to the segment folder"}));
  EXPECT_TRUE(lacks_capacity({ErrorCode::kOverloaded, "", ErrorReason::kUploadsBusy}));
}

std::vector<ErrorCode> codes_where(bool (*holds)(const Error&)) {
  std::vector<ErrorCode> codes;
  for (int number = 1; number <= static_cast<int>(kLastErrorCode); ++number)
    if (holds({static_cast<ErrorCode>(number), ""})) codes.push_back(static_cast<ErrorCode>(number));
  return codes;
}

TEST(ErrorKinds, EachKindHasExactlyTheseCodes) {
  using enum ErrorCode;
  using testing::UnorderedElementsAre;
  EXPECT_THAT(codes_where([](const Error& error) { return is_denial(error.code); }),
              UnorderedElementsAre(kUnauthenticated, kPermissionDenied));
  EXPECT_THAT(codes_where(is_unreachable), UnorderedElementsAre(kDisconnected, kDeadlineExceeded));
  EXPECT_THAT(codes_where(is_offline), UnorderedElementsAre(kDisconnected, kDeadlineExceeded, kUnauthenticated));
  EXPECT_THAT(codes_where(is_temporary), UnorderedElementsAre(kDisconnected, kDeadlineExceeded, kNotFound, kOverloaded));
  EXPECT_THAT(codes_where(is_permanent), UnorderedElementsAre(kInvalidArgument, kUnsupported));
  EXPECT_THAT(codes_where(is_outage), UnorderedElementsAre(kDisconnected, kDeadlineExceeded, kUnauthenticated, kPermissionDenied,
                                                           kNotFound, kOverloaded, kCancelled));
  EXPECT_THAT(codes_where(is_route_failure), UnorderedElementsAre(kDisconnected, kNotFound, kCancelled, kUnauthenticated));
  EXPECT_THAT(codes_where(may_have_lost_plan),
              UnorderedElementsAre(kDisconnected, kNotFound, kUnauthenticated, kPermissionDenied));
}

TEST(ErrorKinds, TheReasonDecidesAndNotTheText) {
  EXPECT_TRUE(is_route_failure(with_context({ErrorCode::kOverloaded, "", ErrorReason::kDraining}, "node gw")));
  EXPECT_FALSE(is_route_failure({ErrorCode::kOverloaded, draining_error().message}));
  EXPECT_TRUE(is_outage({ErrorCode::kInvalidArgument, "", ErrorReason::kLostTiles}));
}

}  // namespace
}  // namespace tideline
