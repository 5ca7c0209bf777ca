#include "models/engine/onnxruntime/environment.h"

#include "core/platform/host.h"
#include "models/engine/onnxruntime/telemetry.h"

namespace tideline::ort {
namespace {

// ONNX Runtime's own log: its errors come back as statuses, and the rest is no concern of a user.
void drop_log(void*, OrtLoggingLevel, const char*, const char*, const char*, const char*) {}

Ort::Env make_env() {
  turn_telemetry_off();
  Ort::Env env(ORT_LOGGING_LEVEL_FATAL, "tideline", drop_log, nullptr);
  env.DisableTelemetryEvents();
  return env;
}

}  // namespace

ProcessEnvironment::ProcessEnvironment(std::shared_ptr<MemoryBudget> budget)
    : arena_(std::move(budget)), env(make_env()), memory(Ort::MemoryInfo::CreateCpu(OrtDeviceAllocator, OrtMemTypeDefault)) {
  Ort::ThrowOnError(Ort::GetApi().RegisterAllocator(env, &arena_));
}

Result<std::shared_ptr<ProcessEnvironment>> ProcessEnvironment::get(const EngineOptions& options) {
  static std::mutex mutex;
  static std::weak_ptr<ProcessEnvironment> current;
  const Bytes wanted = options.memory             ? options.memory->limit()
                       : options.memory_bytes > 0 ? options.memory_bytes
                                                  : memory_share_bytes();
  const std::lock_guard lock(mutex);
  std::shared_ptr<ProcessEnvironment> shared = current.lock();
  if (shared == nullptr) {
    shared = std::make_shared<ProcessEnvironment>(options.memory ? options.memory : std::make_shared<MemoryBudget>(wanted));
    current = shared;
  }
  const std::shared_ptr<MemoryBudget>& budget = shared->arena_.budget();
  if (options.memory ? budget == options.memory : budget->limit() == wanted) return shared;
  return Error{ErrorCode::kInvalidArgument,
               "this process has an engine with a memory limit of " + format_bytes(budget->limit()) +
                   ", and all engines of a process share one arena: give the new one the same limit instead of " +
                   format_bytes(wanted) + ", or end the other first"};
}

void ProcessEnvironment::register_provider(const std::string& name, const std::string& path) {
  const std::lock_guard lock(mutex_);
  if (providers_.contains(name)) return;
  env.RegisterExecutionProviderLibrary(name.c_str(), path);
  providers_.insert(name);
}

void ProcessEnvironment::add_session() {
  const std::lock_guard lock(mutex_);
  ++sessions_;
}

void ProcessEnvironment::remove_session() noexcept {
  const std::lock_guard lock(mutex_);
  if (--sessions_ == 0) arena_.trim();
}

}  // namespace tideline::ort
