// What all sessions share: ONNX Runtime's environment with the limited arena, one for each process, and the watchdog of an
// engine. Include only from engine/onnxruntime/*.cpp.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "models/engine/engine.h"
#include "models/engine/onnxruntime/arena.h"
#include "models/engine/onnxruntime/ort.h"
#include "models/engine/onnxruntime/provider.h"
#include "models/engine/watchdog.h"

namespace tideline::ort {

// ONNX Runtime keeps one environment per process, and in it one arena: engines that live at the same time share both.
// Thread-safe.
class ProcessEnvironment {
 public:
  // The one of this process, made now when no engine lives. kInvalidArgument when it has another memory limit.
  static Result<std::shared_ptr<ProcessEnvironment>> get(const EngineOptions& options);
  // Use get(). May throw Ort::Exception.
  explicit ProcessEnvironment(std::shared_ptr<MemoryBudget> budget);
  ProcessEnvironment(const ProcessEnvironment&) = delete;
  ProcessEnvironment& operator=(const ProcessEnvironment&) = delete;

  // The arena keeps what its sessions used, for the next run. When the last session is gone, it goes back to the system.
  void add_session();
  void remove_session() noexcept;

  // Loads a plug-in execution provider into `env`, once for each name. May throw Ort::Exception.
  void register_provider(const std::string& name, const std::string& path);

 private:
  Arena arena_;  // outlives `env`
  std::mutex mutex_;
  std::size_t sessions_ = 0;         // guarded by mutex_
  std::set<std::string> providers_;  // guarded by mutex_

 public:
  Ort::Env env;
  Ort::MemoryInfo memory;
};

struct Environment {
  Environment(const EngineOptions& engine_options, std::shared_ptr<ProcessEnvironment> process_environment)
      : options(engine_options), process(std::move(process_environment)) {}

  // Provider::lock(); holds nothing on the CPU.
  Result<Provider::Lock> lock_device(const std::optional<SteadyTime>& deadline, const CancelToken* cancel,
                                     std::string_view doing) const {
    if (!provider) return Provider::Lock();
    return provider->lock(deadline, cancel, doing);
  }

  EngineOptions options;
  std::shared_ptr<ProcessEnvironment> process;
  std::unique_ptr<Provider> provider;  // null: the CPU
  Watchdog watchdog;
};

}  // namespace tideline::ort
