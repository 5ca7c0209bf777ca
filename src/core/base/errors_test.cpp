// Reasons between processes, the classes of errors, and module tags.
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "core/base/error_kinds.h"
#include "core/base/log.h"
#include "core/base/module_tags.h"
#include "core/base/refusals.h"

namespace tideline {
namespace {

// Messages with the phrases that released programs send. They must keep their reason, and must be sent unchanged.
std::vector<Error> released_errors() {
  using enum ErrorCode;
  using enum ErrorReason;
  return {
      {kOverloaded, "[node] this node is shutting down", kDraining},
      {kOverloaded, "[camera] an earlier video frame is missing: the sender continues with a key frame", kVideoGap},
      {kDeadlineExceeded, "[node] the deadline passed while the request waited for the engine", kShed},
      {kDeadlineExceeded, "[node] the deadline passed while the request waited here", kShed},
      {kOverloaded, "[node] cannot reserve 50.0 % of this node's engine", kShareRefused},
      {kOverloaded, "[store] the limit of 8 concurrent uploads is reached", kUploadsBusy},
      {kOverloaded, "[store] a segment of 2 MB does not fit", kStoreFull},
      {kInvalidArgument, "[node] a tile to merge is no longer stored", kLostTiles},
      {kNotFound, "[node] this measurement has expired: request it again", kLostOnNode},
      {kOverloaded, "[engine] running the model needs more memory than is available", kMemoryLimit},
      {kOverloaded, "[node] 'm.onnx' cannot be measured within --memory 64 MB", kMemoryLimit},
      {kOverloaded, "[node] 'alice' has all its 2 connections (--identity-connections)", kConnectionQuota},
      {kInvalidArgument, "[node] this node may not call 'cloud' at the address given (--allow-next)", kNextNotAllowed},
      {kUnsupported, "[streams] the node is too old for the task's filter model: update it", kFilterRefused},
      {kUnsupported, "[streams] the node is too old for the task's tiles: update it", kNodeTooOld},
      {kUnsupported, "[node] stage 1 wants a codec (scheme 7, packing 0) that this node does not know", kUnknownJpegCodec},
      {kUnsupported, "[node] stage 1 wants a codec (scheme 0, packing 3) that this node does not know", kUnknownRangeCoder},
      {kCorrupt, "[segment] input section: decode: unknown key", kUnknownSegmentSetting},
      {kInvalidArgument, "[segment] output steps: 0: expected boxes", kUnknownSegmentSetting},
      {kInvalidArgument, "output steps: 0: expected boxes", kUnknownOutputSetting},
      {kInvalidArgument, "[output] boxes cannot be read from float32[1,4]", kUnknownOutputSetting},
      {kInvalidArgument, "input section: size.shortest: this key is required", kUnknownInputHeight},
      {kUnsupported, "tideline.noise:ClipAndAddNoise(-1) is not a registered function/op", kUnknownNoise},
      {kUnsupported, "[tensor] string is not a type with elements of a fixed size", kUnknownStringType},
      {kCorrupt, "[wire] a message has a tensor whose size is not what its type and shape say", kUnknownTensorSize},
      {kInvalidArgument, "command: expected status, submit, remove, down, found 'reload'", kUnknownReload},
  };
}

TEST(ErrorPhrases, ReleasedMessagesKeepTheirReasonAndText) {
  for (const Error& error : released_errors()) {
    EXPECT_EQ(received_error(error.code, error.message).reason, error.reason) << error.message;
    EXPECT_EQ(message_to_send(error), error.message);
  }
  EXPECT_EQ(draining_error().message, released_errors()[0].message);
  EXPECT_EQ(video_gap("[camera] an earlier video frame is missing").message, released_errors()[1].message);
}

TEST(ErrorPhrases, ARewordedMessageKeepsItsReasonEvenIfItIsCutOff) {
  for (Error error : released_errors()) {
    error.message = std::string(1000, 'x');
    EXPECT_EQ(received_error(error.code, message_to_send(error).substr(0, 100)).reason, error.reason) << message_to_send(error);
  }
}

TEST(ErrorPhrases, AReleasedNodesRefusalOfANewerModelGetsItsRemedy) {
  const std::string loading = "[engine] loading the model: ";
  const Error format =
      received_error(ErrorCode::kUnsupported, loading + "Unsupported model IR version: 14, max supported IR version: 13");
  EXPECT_EQ(format.reason, ErrorReason::kNodeTooOld);
  EXPECT_EQ(format.message, loading +
                                "ONNX Runtime is too old for IR version 14: update Tideline on that machine, or export the model "
                                "with IR version 13 or earlier");
  const Error opset = received_error(ErrorCode::kInvalidArgument,
                                     loading + "ONNX Runtime only *guarantees* support for ... Opset 27 is under...");
  EXPECT_EQ(opset.reason, ErrorReason::kNodeTooOld);
  EXPECT_TRUE(opset.message.ends_with("opset 27: update Tideline on that machine, or export the model with an earlier opset"));
  EXPECT_EQ(received_error(opset.code, message_to_send(opset)).message, opset.message);
}

TEST(ErrorPhrases, OtherMessagesHaveNoReason) {
  EXPECT_EQ(received_error(ErrorCode::kOverloaded, "[node] the queue is full").reason, ErrorReason::kNone);
  EXPECT_EQ(received_error(ErrorCode::kInvalidArgument, "[node] this node is shutting down").reason, ErrorReason::kNone);
  EXPECT_EQ(received_error(ErrorCode::kCorrupt, "[segment] damaged").reason, ErrorReason::kNone);
  EXPECT_EQ(message_to_send({ErrorCode::kDisconnected, "silent", ErrorReason::kBrokerSilent}), "silent");
}

TEST(ErrorPhrases, TheOldNodeIsTheLastOneNamed) {
  const std::vector<std::string> nodes{"gw", "cloud", "edge"};
  const Error refusal = node_too_old("cloud", "for codecs; use node 'edge'");
  EXPECT_EQ(refusal.message, "[peer] node 'cloud' is too old for codecs; use node 'edge'");
  EXPECT_EQ(too_old_among(with_context(refusal, "node gw"), nodes), 1U);
  EXPECT_EQ(too_old_among({ErrorCode::kUnsupported, "node edge: it needs an update", ErrorReason::kNodeTooOld}, nodes), 2U);
  EXPECT_EQ(too_old_among({ErrorCode::kUnsupported, "node edge: it has no cameras"}, nodes), std::nullopt);
  EXPECT_EQ(too_old_among(node_too_old("other", "for codecs"), nodes), std::nullopt);
}

TEST(Refusals, AReceivedErrorHasTheLastNodeThatItBlames) {
  const auto node_of = [](const char* message) { return received_error(ErrorCode::kOverloaded, message).node; };
  EXPECT_EQ(node_of("node gw: node server: [store] cannot add to the segment folder"), "server");
  EXPECT_EQ(node_of("node gw: node server refused the connection: too many"), "server");
  EXPECT_EQ(node_of("node gw: [node] cannot reserve 1 of 2 Mbit/s to 'server'"), "gw");
  EXPECT_EQ(node_of("node gw: [node] the next node 'server' cannot be reached from here"), "server");
  EXPECT_EQ(node_of("node gw: [peer] node 'server' is too old for codecs; cannot use node 'edge'"), "server");
  EXPECT_EQ(node_of("node server: [engine] running node 'Conv_3' failed on this node: no memory"), "server");
  for (const char* message : {"timeout", "node ", "[peer] node '", "[node] this node is shutting down"})
    EXPECT_EQ(node_of(message), "") << message;
}

TEST(Refusals, OnlyFieldsCountAndAFullStoreIsNoLackOfCapacity) {
  const Error full = received_error(ErrorCode::kOverloaded, "[store] cannot add to the segment folder");
  EXPECT_FALSE(lacks_capacity(full));
  EXPECT_TRUE(lacks_capacity({full.code, full.message}));
  EXPECT_TRUE(lacks_capacity(received_error(full.code, "[store] the limit of 8 concurrent uploads is reached")));
  EXPECT_EQ(with_node(with_context(with_node(full, "server"), "node gw"), "gw").node, "server");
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

TEST(ModuleTags, KnownTagsAreRemoved) {
  EXPECT_EQ(without_tags("[fleet] task 'door': [peer] [two-party] failed ([tls] expired)"), "task 'door': failed (expired)");
  EXPECT_EQ(without_tags("[data]: no such folder"), "no such folder");
  EXPECT_EQ(without_tags(R"({"why":"[node] full"})"), R"({"why":"full"})");
}

TEST(ModuleTags, OtherBracketsStay) {
  for (const char* text : {"", "[", "[node", "[node]", "at [::1]:7411 ", "fields: [flow] ", "float32[batch] ", "`[input] `"})
    EXPECT_EQ(without_tags(text), text);
}

TEST(ModuleTags, TheLogHasNone) {
  std::string logged;
  set_log_handler([&](LogLevel, std::string_view message) { logged = message; });
  log(LogLevel::kError, "[tiles] node 'a' failed: [peer] it is offline");
  set_log_handler({});
  EXPECT_EQ(logged, "node 'a' failed: it is offline");
}

}  // namespace
}  // namespace tideline
