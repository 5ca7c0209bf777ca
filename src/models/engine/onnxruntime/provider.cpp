#include "models/engine/onnxruntime/provider.h"

#include <algorithm>
#include <cstdlib>
#include <filesystem>
#include <system_error>

#include <dlfcn.h>
#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/engine/device_library.h"
#include "models/engine/engine_rules.h"
#include "models/engine/gpu_drivers.h"
#include "models/engine/onnxruntime/environment.h"

namespace tideline::ort {
namespace {

// The plug-in's own switch.
constexpr const char* kAllowSoftware = "ORT_WEBGPU_EP_ALLOW_SOFTWARE_ADAPTER";
// Each after those that it needs. The provider asks for them by name, and they are in no folder that the loader searches.
constexpr std::array kCudaLibraries{"libcudart.so.13", "libnvJitLink.so.13", "libnvrtc.so.13", "libcublasLt.so.13",
                                    "libcublas.so.13", "libcurand.so.10",    "libcufft.so.12", "libcudnn.so.9"};

// What the library at `path` offers under the name `provider`.
Result<std::vector<Ort::ConstEpDevice>> offered_devices(ProcessEnvironment& process, const std::string& path,
                                                        std::string_view provider) {
  try {
    // Not under the provider's own name, which a built-in one has taken.
    process.register_provider(fmt::format("tideline-{}", provider), path);
    std::vector<Ort::ConstEpDevice> devices = process.env.GetEpDevices();
    std::erase_if(devices, [&](const Ort::ConstEpDevice& device) { return device.EpName() != provider; });
    // A build of ONNX Runtime may have a provider of that name built in; the plug-in's comes first.
    std::ranges::partition(devices, [](const auto& device) { return device.EpMetadata().GetValue("library_path") != nullptr; });
    return devices;
  } catch (const Ort::Exception& exception) {
    return unusable_device(fmt::format("ONNX Runtime {} refuses {}: {}", Ort::GetVersionString(), printable(path, 400),
                                       printable(exception.what(), 600)),
                           "build with the ONNX Runtime that tools/setup installs");
  }
}

// ONNX Runtime loads this part of the CUDA provider only from its own folder.
Status check_provider_bridge() {
  Dl_info info{};
  if (::dladdr(reinterpret_cast<void*>(Ort::GetApi().GetErrorMessage), &info) == 0) return {};
  const auto bridge = std::filesystem::path(info.dli_fname).parent_path() / "libonnxruntime_providers_shared.so";
  if (std::error_code unknown; std::filesystem::exists(bridge, unknown)) return {};
  return unusable_device(fmt::format("{} is not installed", printable(bridge.string(), 400)),
                         "copy it there from the folder of the other CUDA libraries");
}

// An engine that was built without CUDA loads the provider, but lacks functions that its operators call.
Status check_engine_has_cuda() {
  if (std::ranges::count(Ort::GetAvailableProviders(), "CUDAExecutionProvider") > 0) return {};
  return unusable_device("this ONNX Runtime was built without CUDA", "build with the ONNX Runtime that tools/setup installs");
}

// The interface between ONNX Runtime and its CUDA provider changes with each release, and neither checks it. Libraries that
// tools/setup has fetched have a list of their versions.
Status check_provider_release() {
  const auto list = device_file("cuda", "versions.txt");
  if (!list) return {};
  TIDELINE_TRY(const std::string versions, read_file(*list, limits::kConfigFileBytesMax));
  if (versions.find(fmt::format("onnxruntime-gpu=={} ", Ort::GetVersionString())) != std::string::npos) return {};
  return unusable_device(
      fmt::format("the libraries of {} are not for ONNX Runtime {}", printable(*list, 400), Ort::GetVersionString()),
      "replace that folder with the one that this release's `tools/setup cuda` fetches");
}

}  // namespace

Result<std::unique_ptr<Provider>> Provider::open(ProcessEnvironment& process, const Device& device) {
  std::unique_ptr<Provider> provider(new Provider(device));
  TIDELINE_CHECK_OK(device.kind == Device::Kind::kWebGpu ? provider->open_webgpu(process) : provider->open_cuda(process));
  return provider;
}

Status Provider::open_webgpu(ProcessEnvironment& process) {
  constexpr std::string_view kFile = "libonnxruntime_providers_webgpu.so";
  TIDELINE_TRY(const std::string path, device_file("webgpu", kFile));
  TIDELINE_TRY([[maybe_unused]] const SharedLibrary kept, open_device_library("webgpu", kFile));
  TIDELINE_TRY(const VulkanAdapter adapter, best_vulkan_adapter());
  // The plug-in checks only that the host has some GPU, and would then use the software driver if that GPU has none.
  const char* const allowed = std::getenv(kAllowSoftware);
  if (adapter.is_software && (allowed == nullptr || std::string_view(allowed) != "1"))
    return unusable_device(
        fmt::format("the only Vulkan device is {}, which computes on the CPU", printable(adapter.name)),
        fmt::format("install the GPU's Vulkan driver and give this user access to /dev/dri; for tests, set {}=1",
                    kAllowSoftware));
  TIDELINE_TRY(const auto devices, offered_devices(process, path, "WebGpuExecutionProvider"));
  if (devices.empty())
    return unusable_device(fmt::format("Vulkan has {}, but ONNX Runtime finds no GPU", printable(adapter.name)),
                           fmt::format("make /sys/class/drm readable, or set {}=1 to skip that check", kAllowSoftware));
  selected_ = devices.front();
  options_ = {{"powerPreference", "high-performance"}};
  const char* const version = selected_.EpMetadata().GetValue("version");
  hardware_ = fmt::format("{}, plug-in {}", adapter.name, version == nullptr ? "unknown" : version);
  return {};
}

Status Provider::open_cuda(ProcessEnvironment& process) {
  TIDELINE_CHECK_OK(check_provider_release());
  // The driver before the libraries: without one, the large download is of no use.
  TIDELINE_TRY(const std::vector<std::string> gpus, cuda_gpus());
  const std::size_t index = std::stoul(device_.unit);
  if (index >= gpus.size())
    return unusable_device(fmt::format("this host has {} CUDA device(s)", gpus.size()),
                           "choose one that `tideline devices` lists");
  TIDELINE_TRY(const std::string path, device_file("cuda", "libonnxruntime_providers_cuda.so"));
  for (const char* const name : kCudaLibraries) {
    TIDELINE_TRY([[maybe_unused]] const SharedLibrary kept, open_device_library("cuda", name));
  }
  TIDELINE_CHECK_OK(check_engine_has_cuda());
  TIDELINE_CHECK_OK(check_provider_bridge());
  TIDELINE_TRY(const auto devices, offered_devices(process, path, "CUDAExecutionProvider"));
  const auto found = std::ranges::find_if(devices, [&](const Ort::ConstEpDevice& offered) {
    const char* const id = offered.EpOptions().GetValue("device_id");
    return id != nullptr && device_.unit == id;
  });
  if (found == devices.end())
    return unusable_device(fmt::format("the driver has {}, but ONNX Runtime does not offer it", printable(gpus[index])),
                           "make /sys/class/drm and /sys/bus/pci readable");
  selected_ = *found;
  // TF32 keeps 10 bits of a float32's 23.
  options_ = {{"device_id", device_.unit}, {"use_tf32", "0"}};
  hardware_ = gpus[index];
  return {};
}

void Provider::configure(Ort::Env& env, Ort::SessionOptions& options) const {
  options.AddConfigEntry("session.record_ep_graph_assignment_info", "1");
  options.AppendExecutionProvider_V2(env, {selected_}, options_);
}

void Provider::log_cpu_operators(const Ort::Session& session) {
  std::vector<std::string> types;
  const std::lock_guard lock(mutex_);
  for (const auto& part : session.GetEpGraphAssignmentInfo()) {
    if (part.GetEpName() != "CPUExecutionProvider") continue;
    for (const auto& node : part.GetNodes())
      if (const auto [type, is_new] = logged_.insert(node.GetOperatorType()); is_new) types.push_back(printable(*type));
  }
  if (!types.empty())
    log(LogLevel::kWarning,
        fmt::format("some {} operators run on the CPU, not on {}", fmt::join(types, ", "), to_string(device_)));
}

Result<Provider::Lock> Provider::lock(const std::optional<SteadyTime>& deadline, const CancelToken* cancel,
                                      std::string_view doing) const {
  if (device_.kind != Device::Kind::kWebGpu) return Lock();
  static std::timed_mutex encoder;
  Lock held(encoder, std::defer_lock);
  while (!held.try_lock_for(Watchdog::kPollPeriod)) TIDELINE_CHECK_OK(check_not_stopped(deadline, cancel, doing));
  return held;
}

}  // namespace tideline::ort
