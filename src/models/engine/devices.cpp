#include "models/engine/devices.h"

#include <algorithm>
#include <array>
#include <tuple>

#include <fmt/format.h>
#include <onnx/onnx_pb.h>

#include "core/base/device.h"
#include "core/platform/host.h"
#include "models/engine/device_library.h"
#include "models/engine/engine_rules.h"
#include "models/engine/gpu_drivers.h"
#include "models/engine/onnxruntime/provider_engine.h"
#include "models/engine/openvino/openvino_engine.h"

namespace tideline {
namespace {

constexpr std::array<float, 6> kTrialInput{3, -2, -1, 1, 2, 4};
constexpr std::array<float, 4> kTrialOutput{0, 0, 1, 2};

// y = relu(x[1:5]). Unlike Relu, CUDA's Slice calls back into the engine.
std::string trial_model() {
  onnx::ModelProto model;
  model.set_ir_version(8);
  model.add_opset_import()->set_version(13);
  onnx::GraphProto& graph = *model.mutable_graph();
  graph.set_name("trial");
  for (const auto& [value, name, size] : {std::tuple{graph.add_input(), "x", std::ssize(kTrialInput)},
                                          std::tuple{graph.add_output(), "y", std::ssize(kTrialOutput)}}) {
    value->set_name(name);
    auto& type = *value->mutable_type()->mutable_tensor_type();
    type.set_elem_type(onnx::TensorProto::FLOAT);
    type.mutable_shape()->add_dim()->set_dim_value(size);
  }
  onnx::NodeProto& slice = *graph.add_node();
  slice.set_op_type("Slice");
  slice.add_input("x");
  for (const auto& [name, index] : {std::pair{"starts", 1}, std::pair{"ends", 5}}) {
    onnx::TensorProto& bound = *graph.add_initializer();
    bound.set_name(name);
    bound.set_data_type(onnx::TensorProto::INT64);
    bound.add_dims(1);
    bound.add_int64_data(index);
    slice.add_input(name);
  }
  slice.add_output("part");
  onnx::NodeProto& relu = *graph.add_node();
  relu.set_op_type("Relu");
  relu.add_input("part");
  relu.add_output("y");
  return model.SerializeAsString();
}

// Some drivers fail only when they compile or run something; a node should say so before it listens.
Status run_trial_model(Engine& engine) {
  TIDELINE_TRY(const auto session, engine.load_onnx(trial_model(), {}));
  const std::array inputs{TensorView{&session->inputs().front(), std::as_bytes(std::span(kTrialInput))}};
  std::array<float, 4> values{};
  std::array<RunOutput, 1> outputs;
  outputs[0].buffer = std::as_writable_bytes(std::span(values));
  TIDELINE_CHECK_OK(session->run(inputs, outputs, {}));
  if (values != kTrialOutput) return Error{ErrorCode::kUnsupported, "wrong result"};
  return {};
}

Result<std::unique_ptr<Engine>> start_device(const EngineOptions& options, const Device& device, bool uses_bfloat16 = false) {
  if (device.kind == Device::Kind::kCpu) return make_engine(options);
  TIDELINE_CHECK_OK(check_engine_options(options));
  TIDELINE_TRY(auto engine, device.kind == Device::Kind::kOpenVino
                                ? openvino::make_openvino_engine(options, device, uses_bfloat16)
                                : ort::make_provider_engine(options, device));
  if (const Status trial = run_trial_model(*engine); !trial)
    return unusable_device(fmt::format("a trial model failed with {}: {}", engine->version(), trial.error().message),
                           device.kind == Device::Kind::kCuda
                               ? "check the GPU's compute capability (docs/guides/clusters.md), and update its driver"
                               : "update the device's driver");
  return engine;
}

std::vector<Device> candidate_devices() {
  std::vector<Device> devices{Device{}};
  const auto found = openvino::available_units();
  for (const std::string_view kind : {"CPU", "GPU", "NPU"}) {
    const std::size_t before = devices.size();
    if (found)
      for (const std::string& unit : *found)
        if (unit.starts_with(kind)) devices.push_back({Device::Kind::kOpenVino, unit});
    // Without the library, one line says it for all.
    if (devices.size() == before && (found || kind == "CPU")) devices.push_back({Device::Kind::kOpenVino, std::string(kind)});
  }
  devices.push_back({Device::Kind::kWebGpu});
  const auto gpus = cuda_gpus();
  for (std::size_t i = 0; i < (gpus ? gpus->size() : 1); ++i) devices.push_back({Device::Kind::kCuda, std::to_string(i)});
  return devices;
}

}  // namespace

Result<std::unique_ptr<Engine>> make_engine(const EngineOptions& options, std::string_view device) {
  return make_chosen_engine({options, std::string(device)});
}

int usual_threads(std::string_view device) {
  return device == kOpenVinoCpu ? std::min(allowed_cores(), limits::kEngineThreadsMax) : 1;
}

Result<std::unique_ptr<Engine>> make_chosen_engine(const EngineChoice& choice) {
  TIDELINE_TRY(const Device parsed, parse_device(choice.is_cpu() ? "cpu" : choice.device));
  auto engine = start_device(choice.options, parsed, choice.uses_bfloat16);
  if (engine || parsed.kind == Device::Kind::kCpu) return engine;
  return with_context(engine.error(), fmt::format("cannot use device {}", to_string(parsed)));
}

std::vector<DeviceReport> list_devices() {
  std::vector<DeviceReport> reports;
  for (const Device& device : candidate_devices()) {
    const auto engine = start_device({}, device);
    if (engine) {
      reports.push_back({.device = to_string(device), .usable = true, .engine = (*engine)->version()});
      continue;
    }
    reports.push_back({.device = to_string(device), .reason = cause_of(engine.error()), .fix = engine.error().fix});
  }
  return reports;
}

}  // namespace tideline
