// One ONNX model compiled by OpenVINO, as a Session. Include only from engine/openvino/*.cpp.
#pragma once

#include <memory>
#include <string_view>

#include "core/base/device.h"
#include "models/engine/engine.h"
#include "models/engine/openvino/api.h"
#include "models/engine/watchdog.h"

namespace tideline::openvino {

// What the sessions of an engine share.
struct Runtime {
  const Api& api;
  Owned<CoreHandle> core;
  Device device;
  EngineOptions options;
  bool uses_bfloat16 = false;  // on the CPU
  Watchdog watchdog = {};
};

// `runtime` must outlive the session. Compilation cannot be interrupted: the deadline and the token are checked around it.
Result<std::unique_ptr<Session>> compile_session(Runtime& runtime, std::string_view onnx, const SessionOptions& options);

}  // namespace tideline::openvino
