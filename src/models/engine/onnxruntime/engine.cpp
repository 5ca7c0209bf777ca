#include "models/engine/binary/rewrite.h"
#include "models/engine/engine_rules.h"
#include "models/engine/lookup/rewrite.h"
#include "models/engine/onnxruntime/environment.h"
#include "models/engine/onnxruntime/graph_session.h"
#include "models/engine/onnxruntime/loaded_graphs.h"
#include "models/engine/onnxruntime/mapped_weights.h"
#include "models/engine/onnxruntime/provider_engine.h"
#include "models/engine/segment_session.h"
#include "models/model/streamed.h"

#include <filesystem>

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

  Result<std::unique_ptr<Session>> load_file(const std::string& path, const SessionOptions& options) override {
    TIDELINE_TRY(const ByteSource file, ByteSource::open(path, limits::kSegmentBytesMax));
    TIDELINE_TRY(const std::uint64_t offset, onnx_offset(file));
    std::error_code unknown;
    const std::filesystem::path place = std::filesystem::absolute(path, unknown);
    TIDELINE_TRY(const std::string onnx, refer_to_weights(file, offset, place.filename().string()));
    // The rewrites read the weights.
    if (onnx.empty() || binary::may_have_binary_layers(onnx) || lookup::may_have_lookup_layers(onnx))
      return Engine::load_file(path, options);
    const auto load_graph = [&]() -> Result<std::unique_ptr<Session>> {
      TIDELINE_TRY(std::unique_ptr<Session> graph,
                   GraphSession::load(environment_, onnx, options, place.parent_path().string(), file.size()));
      return graph;
    };
    if (offset == 0) return load_graph();
    std::shared_ptr<Session> graph;
    if (options.optimize && !options.kernel_profile) {
      TIDELINE_TRY(graph, graphs_.open(file.slice(offset, file.size()), options.threads, load_graph));
    } else {
      TIDELINE_TRY(graph, load_graph());
    }
    TIDELINE_TRY(std::string head, file.slice(0, offset).read());
    const std::string package = with_onnx_part(std::move(head), onnx);
    TIDELINE_TRY(const SegmentParts parts, parse_segment(package));
    return connect_segment(parts, std::move(graph));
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
  LoadedGraphs graphs_;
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
