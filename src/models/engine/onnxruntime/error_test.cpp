// Goal: ONNX Runtime's refusals that callers react to get their reason and fix. Method: its messages, as it words them.
#include <gtest/gtest.h>

#include "core/base/error_reason.h"
#include "models/engine/onnxruntime/ort.h"

namespace tideline::ort {
namespace {

TEST(OrtError, ANewerModelIsAMissingFeatureWithAFix) {
  const Error format =
      error_of(ORT_FAIL, "model.cc:181 Unsupported model IR version: 14, max supported IR version: 13", "loading");
  EXPECT_EQ(format.code, ErrorCode::kUnsupported);
  EXPECT_EQ(format.reason, ErrorReason::kMissingFeature);
  EXPECT_EQ(format.fix, "update Tideline on that machine, or export the model with IR version 13 or earlier");
  EXPECT_EQ(format.message, "loading the model: ONNX Runtime is too old for IR version 14; " + format.fix);

  const Error opset = error_of(ORT_FAIL,
                               "ONNX Runtime only *guarantees* support for models stamped with official released onnx opset "
                               "versions. Opset 27 is under development. Current official support for domain ai.onnx is till "
                               "opset 23.",
                               "loading");
  EXPECT_EQ(opset.reason, ErrorReason::kMissingFeature);
  EXPECT_EQ(cause_of(opset), "ONNX Runtime is too old for opset 27");
  EXPECT_TRUE(opset.fix.ends_with("opset 23 or earlier"));
}

TEST(OrtError, OnlyTheArenasRefusalIsTheMemoryLimit) {
  EXPECT_EQ(error_of(ORT_FAIL, "std::bad_alloc", "running").reason, ErrorReason::kMemoryLimit);
  EXPECT_EQ(error_of(ORT_FAIL, "indices element out of data bounds, idx=7 must be within", "running").reason, ErrorReason::kNone);
}

}  // namespace
}  // namespace tideline::ort
