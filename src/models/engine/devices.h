// Engines on accelerators (docs/internals/devices.md). Their libraries are loaded when such an engine is made. Thread-safe.
//
//   TIDELINE_TRY(const auto engine, make_engine({.threads = 1}, "openvino:GPU"));
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "models/engine/engine.h"

namespace tideline {

inline constexpr std::string_view kOpenVinoCpu = "openvino:CPU";

// `device` as parse_device() reads it; empty is "cpu". An accelerator has run a trial model when this returns. kUnsupported, with
// the reason and the fix, if it cannot be used: no other device is ever taken instead.
//
// EngineOptions::memory limits neither a GPU's memory nor OpenVINO's, and these sessions have no kernel_times().
Result<std::unique_ptr<Engine>> make_engine(const EngineOptions& options, std::string_view device);

// The engine of a model in this process. A value.
struct EngineChoice {
  EngineOptions options = {};
  std::string device = {};     // empty: "cpu"
  bool uses_bfloat16 = false;  // where the hardware can; only with has_bfloat16()

  bool is_cpu() const { return device.empty() || device == "cpu"; }
  bool has_bfloat16() const { return device == kOpenVinoCpu; }
};
Result<std::unique_ptr<Engine>> make_chosen_engine(const EngineChoice& choice);

// Of one run, unless the user gives a number. `device` is canonical. OpenVINO on the CPU takes all allowed cores.
int usual_threads(std::string_view device);

struct DeviceReport {
  std::string device;  // for --device
  bool usable = false;
  std::string engine = {};  // if usable: Engine::version()
  std::string reason = {};  // if not
  std::string fix = {};
};
// Tries every device of this host, and the default one of each kind that the host lacks. REQUIRES: no engine with a memory limit
// of its own lives.
std::vector<DeviceReport> list_devices();

}  // namespace tideline
