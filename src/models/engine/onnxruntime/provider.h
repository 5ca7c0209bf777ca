// Provider: one GPU behind one of ONNX Runtime's plug-in execution providers. Thread-safe. Include only from
// engine/onnxruntime/*.cpp.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <unordered_map>

#include "core/base/device.h"
#include "models/engine/engine.h"
#include "models/engine/onnxruntime/ort.h"

namespace tideline::ort {

class ProcessEnvironment;

class Provider {
 public:
  // `process` must outlive the provider. REQUIRES: device.kind is kWebGpu or kCuda. Errors of unusable_device().
  static Result<std::unique_ptr<Provider>> open(ProcessEnvironment& process, const Device& device);

  const Device& device() const { return device_; }
  // The GPU's name and the plug-in's version.
  const std::string& hardware() const { return hardware_; }

  // Both may throw Ort::Exception.
  void configure(Ort::Env& env, Ort::SessionOptions& options) const;
  // ONNX Runtime gives the CPU what the provider has no kernel for. Warns once for each such operator type.
  void log_cpu_operators(const Ort::Session& session);

  // To be held while a session is loaded, run or destroyed: all WebGPU sessions of a process share one command encoder, which is
  // not thread-safe. Holds nothing for CUDA. kCancelled or kDeadlineExceeded if the wait is stopped.
  using Lock = std::unique_lock<std::timed_mutex>;
  Result<Lock> lock(const std::optional<SteadyTime>& deadline, const CancelToken* cancel, std::string_view doing) const;

 private:
  explicit Provider(Device device) : device_(std::move(device)) {}
  Status open_webgpu(ProcessEnvironment& process);
  Status open_cuda(ProcessEnvironment& process);

  const Device device_;
  std::string hardware_;
  Ort::ConstEpDevice selected_{nullptr};
  std::unordered_map<std::string, std::string> options_;
  std::mutex mutex_;
  std::set<std::string> logged_;  // guarded by mutex_
};

}  // namespace tideline::ort
