#include "core/base/device.h"

#include <gtest/gtest.h>

namespace tideline {
namespace {

TEST(Device, NamesHaveOneCanonicalForm) {
  for (const auto& [given, canonical] : {std::pair{"cpu", "cpu"},
                                         {"openvino", "openvino:CPU"},
                                         {"openvino:gpu.1", "openvino:GPU.1"},
                                         {"openvino:NPU", "openvino:NPU"},
                                         {"webgpu", "webgpu"},
                                         {"cuda", "cuda:0"},
                                         {"cuda:12", "cuda:12"}}) {
    const Device device = parse_device(given).value();
    EXPECT_EQ(to_string(device), canonical);
    EXPECT_EQ(parse_device(canonical).value(), device);
    EXPECT_EQ(device_of_engine(engine_text("Runtime 1.0", device, "a GPU on a board")), canonical);
  }
}

TEST(Device, OtherNamesAreRefused) {
  for (const char* name : {"", "gpu", "cpu:0", "webgpu:0", "cuda:", "cuda:-1", "cuda:01", "cuda:100", "cuda:0:0",
                           "openvino:", "openvino:AUTO", "openvino:HETERO:GPU,CPU", "openvino:GPU.", "openvino:CPU.0", "cuda "}) {
    const auto device = parse_device(name);
    ASSERT_FALSE(device) << name;
    EXPECT_NE(device.error().message.find(kDeviceSyntax), std::string::npos);
  }
}

TEST(Device, AnEngineThatNamesNoDeviceIsTheCpu) {
  for (const char* engine : {"", "ONNX Runtime 1.30.0", "stated on paper", "x on "}) EXPECT_EQ(device_of_engine(engine), "cpu");
}

}  // namespace
}  // namespace tideline
