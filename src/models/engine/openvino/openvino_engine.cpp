#include "models/engine/openvino/openvino_engine.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "models/engine/device_library.h"
#include "models/engine/openvino/compiled_session.h"
#include "models/engine/segment_session.h"
#include "models/noise/noise_section.h"

namespace tideline::openvino {
namespace {

Result<Owned<CoreHandle>> make_core(const Api& api) {
  CoreHandle* core = nullptr;
  TIDELINE_CHECK_OK(api.check(api.core_create(&core), "starting", ErrorCode::kUnsupported));
  return Owned<CoreHandle>(core, api.core_free);
}

Result<std::vector<std::string>> units_of(const Api& api, const CoreHandle* core) {
  DeviceList list;
  TIDELINE_CHECK_OK(api.check(api.core_get_available_devices(core, &list), "listing devices", ErrorCode::kUnsupported));
  const Owned<DeviceList> owned(&list, api.available_devices_free);
  return std::vector<std::string>(list.names, list.names + list.size);
}

std::string_view driver_advice(std::string_view unit) {
  if (unit.starts_with("GPU"))
    return "it needs an Intel GPU, its OpenCL driver (on Debian: intel-opencl-icd), and this user's access to /dev/dri";
  if (unit.starts_with("NPU")) return "it needs an Intel NPU, its Level Zero driver, and this user's access to /dev/accel";
  return "delete OpenVINO's folder and run `tools/setup openvino`";
}

// "OpenVINO 2026.5.1 on openvino:CPU (...)"
Result<std::string> describe_runtime(const Api& api, const CoreHandle* core, const Device& device) {
  Version version;
  TIDELINE_CHECK_OK(api.check(api.get_openvino_version(&version), "starting", ErrorCode::kUnsupported));
  const Owned<Version> owned_version(&version, api.version_free);
  char* name = nullptr;
  TIDELINE_CHECK_OK(api.check(api.core_get_property(core, device.unit.c_str(), "FULL_DEVICE_NAME", &name), "starting",
                              ErrorCode::kUnsupported));
  const Owned<const char> owned_name(name, api.free);
  const std::string_view build = version.build;
  const std::string_view hardware = name;
  return engine_text(fmt::format("OpenVINO {}", build.substr(0, build.find('-'))), device,
                     hardware.substr(0, hardware.find_last_not_of(' ') + 1));
}

class OpenVinoEngine final : public Engine {
 public:
  OpenVinoEngine(const Api& api, Owned<CoreHandle> core, const Device& device, const EngineOptions& options, bool uses_bfloat16,
                 std::string version)
      : runtime_{api, std::move(core), device, options, uses_bfloat16}, version_(std::move(version)) {}

  Result<std::unique_ptr<Session>> load(std::string_view package, const SessionOptions& options) override {
    return load_segment(package, options, *this);
  }
  Result<std::unique_ptr<Session>> load_onnx(std::string_view onnx, const SessionOptions& options) override {
    if (onnx.find(kNoiseOpType) != std::string_view::npos)
      return Error{ErrorCode::kUnsupported,
                   "OpenVINO cannot run or measure the noise block of model.yaml: use a node with another device"};
    return compile_session(runtime_, onnx, options);
  }
  std::string version() const override { return version_; }
  int threads() const override { return runtime_.options.threads; }
  std::string device() const override { return to_string(runtime_.device); }

 private:
  Runtime runtime_;
  const std::string version_;
};

}  // namespace

Result<std::vector<std::string>> available_units() {
  TIDELINE_TRY(const Api* const api, Api::get());
  TIDELINE_TRY(const Owned<CoreHandle> core, make_core(*api));
  return units_of(*api, core.get());
}

Result<std::unique_ptr<Engine>> make_openvino_engine(const EngineOptions& options, const Device& device, bool uses_bfloat16) {
  TIDELINE_TRY(const Api* const api, Api::get());
  TIDELINE_TRY(Owned<CoreHandle> core, make_core(*api));
  TIDELINE_TRY(const std::vector<std::string> units, units_of(*api, core.get()));
  // OpenVINO lists "GPU" if there is one, and "GPU.0", "GPU.1" if there are several; both names mean the first.
  const auto is_wanted = [&](const std::string& unit) {
    return unit == device.unit || unit == device.unit + ".0" || unit + ".0" == device.unit;
  };
  if (std::ranges::none_of(units, is_wanted))
    return unusable_device(fmt::format("OpenVINO finds no {} (it finds: {})", device.unit, fmt::join(units, ", ")),
                           driver_advice(device.unit));
  TIDELINE_TRY(std::string version, describe_runtime(*api, core.get(), device));
  return std::unique_ptr<Engine>(
      std::make_unique<OpenVinoEngine>(*api, std::move(core), device, options, uses_bfloat16, std::move(version)));
}

}  // namespace tideline::openvino
