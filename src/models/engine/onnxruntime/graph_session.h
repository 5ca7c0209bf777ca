// GraphSession: one ONNX model loaded into ONNX Runtime. Include only from engine/onnxruntime/*.cpp.
#pragma once

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/platform/temp_folder.h"
#include "models/engine/engine_rules.h"
#include "models/engine/onnxruntime/binary_operator.h"
#include "models/engine/onnxruntime/environment.h"

namespace tideline::ort {

class GraphSession final : public Session {
 public:
  // `environment` is shared because outputs that are lent may outlive both the session and the engine.
  static Result<std::unique_ptr<GraphSession>> load(std::shared_ptr<Environment> environment, std::string_view onnx,
                                                    const SessionOptions& options, const std::string& weights_folder = {},
                                                    Bytes weights_bytes = 0);
  ~GraphSession() override;

  const std::vector<TensorSpec>& inputs() const override { return inputs_; }
  const std::vector<TensorSpec>& outputs() const override { return outputs_; }
  Status run(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const RunOptions& options) override;
  Result<std::vector<KernelTime>> kernel_times() override;

 private:
  explicit GraphSession(std::shared_ptr<Environment> environment) : environment_(std::move(environment)) {
    environment_->process->add_session();
  }
  void create(std::string_view onnx, const Ort::SessionOptions& ort_options);
  void read_specs();
  Status run_checked(std::span<const TensorView> inputs, std::span<RunOutput> outputs, const Ort::RunOptions& run_options);
  // Gives `output` what the engine has made in memory of its own.
  Status take(std::span<const TensorView> inputs, Ort::Value made, RunOutput& output) const;

  std::shared_ptr<Environment> environment_;
  std::vector<TensorSpec> inputs_;
  std::vector<TensorSpec> outputs_;
  std::vector<bool> output_is_tensor_;
  std::vector<OutputSource> output_sources_;  // one for each output
  std::deque<std::string> engine_names_;      // with safe names: those of inputs and outputs
  std::vector<const char*> input_names_;      // point into inputs_ or engine_names_
  std::vector<const char*> output_names_;     // ... outputs_; of those that the engine makes
  std::optional<TempFolder> profile_folder_;  // none: no kernel profile, or ended
  bool has_safe_names_ = false;               // the engine knows the names as safe_names.h writes them
  std::unique_ptr<BinaryOperator> binary_;    // null: the graph has standard operators only
  Ort::Session session_{nullptr};
};

}  // namespace tideline::ort
