#include "models/engine/engine_rules.h"
#include "models/engine/onnxruntime/environment.h"
#include "models/engine/onnxruntime/graph_session.h"
#include "models/engine/onnxruntime/provider_engine.h"
#include "models/engine/segment_session.h"

namespace tideline {
namespace ort {
namespace {

class OnnxRuntimeEngine final : public Engine {
 public:
  explicit OnnxRuntimeEngine(std::shared_ptr<Environment> environment) : environment_(std::move(environment)) {}

  Result<std::unique_ptr<Session>> load(std::string_view package, const SessionOptions& options) override {
    return load_segment(package, options, *this);
  }

  Result<std::unique_ptr<Session>> load_onnx(std::string_view onnx, const SessionOptions& options) override {
    TIDELINE_TRY(std::unique_ptr<Session> session, GraphSession::load(environment_, onnx, options));
    return session;
  }

  std::string version() const override {
    const std::string runtime = "ONNX Runtime " + Ort::GetVersionString();
    const auto& provider = environment_->provider;
    return provider ? engine_text(runtime, provider->device(), provider->hardware()) : runtime;
  }
  std::string device() const override { return to_string(environment_->provider ? environment_->provider->device() : Device{}); }
  int threads() const override { return environment_->options.threads; }

 private:
  std::shared_ptr<Environment> environment_;
};

}  // namespace

Result<std::unique_ptr<Engine>> make_provider_engine(const EngineOptions& options, const Device& device) {
  return guard("starting", [&]() -> Result<std::unique_ptr<Engine>> {
    TIDELINE_TRY(auto process, ProcessEnvironment::get(options));
    auto environment = std::make_shared<Environment>(options, std::move(process));
    TIDELINE_TRY(environment->provider, Provider::open(*environment->process, device));
    return std::unique_ptr<Engine>(std::make_unique<OnnxRuntimeEngine>(std::move(environment)));
  });
}

}  // namespace ort

Result<std::unique_ptr<Engine>> make_engine(const EngineOptions& options) {
  TIDELINE_CHECK_OK(check_engine_options(options));
  return ort::guard("starting", [&]() -> Result<std::unique_ptr<Engine>> {
    TIDELINE_TRY(auto process, ort::ProcessEnvironment::get(options));
    return std::unique_ptr<Engine>(
        std::make_unique<ort::OnnxRuntimeEngine>(std::make_shared<ort::Environment>(options, std::move(process))));
  });
}

}  // namespace tideline
