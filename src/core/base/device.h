// Device: what a node computes on, as --device and the cluster file name it. A value; pure functions.
#pragma once

#include <string>
#include <string_view>

#include "core/base/result.h"

namespace tideline {

inline constexpr std::string_view kDeviceSyntax = "cpu, openvino[:CPU|GPU[.N]|NPU[.N]], webgpu or cuda[:N]";

struct Device {
  enum class Kind { kCpu, kOpenVino, kWebGpu, kCuda };
  Kind kind = Kind::kCpu;
  std::string unit = {};  // OpenVINO's name of the device ("GPU.1"), or CUDA's index ("0"); empty for the other kinds
  bool operator==(const Device&) const = default;
};

// "openvino" is "openvino:CPU", "cuda" is "cuda:0". OpenVINO's AUTO, HETERO and MULTI are refused: they fall back to the CPU
// silently, and a profile would not say what it measured. kInvalidArgument lists the valid forms.
Result<Device> parse_device(std::string_view text);
// The canonical form, which parse_device() reads back.
std::string to_string(const Device& device);

// Engine::version() of an accelerator: "OpenVINO 2026.5.1 on openvino:GPU (Intel Arc A380)". Nodes report this text and profiles
// are cached by it, so it must name everything that times depend on.
std::string engine_text(std::string_view runtime, const Device& device, std::string_view hardware);
// The device in such a text, in canonical form; "cpu" if it names none.
std::string device_of_engine(std::string_view engine);

}  // namespace tideline
