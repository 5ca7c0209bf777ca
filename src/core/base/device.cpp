#include "core/base/device.h"

#include <algorithm>
#include <cctype>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {
namespace {

constexpr std::string_view kBeforeDevice = " on ";

// 0 to 99, without a leading zero, so that each device has one name.
bool is_device_index(std::string_view text) {
  return (text.size() == 1 || (text.size() == 2 && text.front() != '0')) &&
         std::ranges::all_of(text, [](char c) { return c >= '0' && c <= '9'; });
}

bool is_openvino_unit(std::string_view unit) {
  if (unit == "CPU" || unit == "GPU" || unit == "NPU") return true;
  return (unit.starts_with("GPU.") || unit.starts_with("NPU.")) && is_device_index(unit.substr(4));
}

}  // namespace

Result<Device> parse_device(std::string_view text) {
  if (text == "cpu") return Device{};
  if (text == "webgpu") return Device{Device::Kind::kWebGpu};
  if (text == "openvino") return Device{Device::Kind::kOpenVino, "CPU"};
  if (text == "cuda") return Device{Device::Kind::kCuda, "0"};
  std::string unit(text.substr(text.find(':') + 1));
  for (char& c : unit) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
  if (text.starts_with("openvino:") && is_openvino_unit(unit)) return Device{Device::Kind::kOpenVino, unit};
  if (text.starts_with("cuda:") && is_device_index(unit)) return Device{Device::Kind::kCuda, unit};
  return Error{ErrorCode::kInvalidArgument, fmt::format("expected {}, found '{}'", kDeviceSyntax, printable(text))};
}

std::string to_string(const Device& device) {
  switch (device.kind) {
    case Device::Kind::kOpenVino: return "openvino:" + device.unit;
    case Device::Kind::kWebGpu: return "webgpu";
    case Device::Kind::kCuda: return "cuda:" + device.unit;
    case Device::Kind::kCpu: break;
  }
  return "cpu";
}

std::string engine_text(std::string_view runtime, const Device& device, std::string_view hardware) {
  return fmt::format("{}{}{} ({})", runtime, kBeforeDevice, to_string(device), printable(hardware));
}

std::string device_of_engine(std::string_view engine) {
  const std::size_t at = engine.find(kBeforeDevice);
  if (at == std::string_view::npos) return "cpu";
  engine.remove_prefix(at + kBeforeDevice.size());
  const auto device = parse_device(engine.substr(0, engine.find(' ')));
  return device ? to_string(*device) : "cpu";
}

}  // namespace tideline
