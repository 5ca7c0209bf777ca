// The few declarations below are those of the Vulkan 1.0 and CUDA driver ABIs, which are stable: a build needs neither SDK.
#include "models/engine/gpu_drivers.h"

#include <array>
#include <cstdint>
#include <cstring>
#include <optional>

#include <fmt/format.h>

#include "models/engine/device_library.h"

namespace tideline {
namespace {

constexpr std::string_view kVulkanFix = "install the GPU's Vulkan driver (on Debian: libvulkan1 and mesa-vulkan-drivers)";
constexpr std::string_view kCudaFix = "install NVIDIA's driver, version 580 or later (CUDA 13)";
constexpr int kCudaVersionMin = 13000;
constexpr std::uint32_t kAdaptersMax = 32;

// VkInstanceCreateInfo.
struct VulkanInstanceInfo {
  std::int32_t type = 1;
  const void* next = nullptr;
  std::uint32_t flags = 0;
  const void* application = nullptr;
  std::uint32_t layer_count = 0;
  const void* layers = nullptr;
  std::uint32_t extension_count = 0;
  const void* extensions = nullptr;
};

// VkPhysicalDeviceProperties, which has 824 bytes.
struct alignas(8) VulkanProperties {
  enum Type : std::int32_t { kOther, kIntegrated, kDiscrete, kVirtual, kSoftware };
  std::array<std::uint32_t, 4> versions_and_ids;
  Type type;
  std::array<char, 256> name;
  std::array<std::byte, 1024> rest;
};

int preference(const VulkanProperties& adapter) {
  switch (adapter.type) {
    case VulkanProperties::kDiscrete: return 3;
    case VulkanProperties::kIntegrated: return 2;
    case VulkanProperties::kSoftware: return 0;
    default: return 1;
  }
}

std::string text_of(const std::array<char, 256>& name) { return {name.data(), ::strnlen(name.data(), name.size())}; }

}  // namespace

Result<VulkanAdapter> best_vulkan_adapter() {
  const auto loader = SharedLibrary::open("libvulkan.so.1");
  if (!loader) return unusable_device("no Vulkan loader: " + loader.error().message, kVulkanFix);
  int (*create)(const VulkanInstanceInfo*, const void*, void**) = nullptr;
  void (*destroy)(void*, const void*) = nullptr;
  int (*enumerate)(void*, std::uint32_t*, void**) = nullptr;
  void (*properties)(void*, VulkanProperties*) = nullptr;
  TIDELINE_CHECK_OK(loader->bind("vkCreateInstance", create));
  TIDELINE_CHECK_OK(loader->bind("vkDestroyInstance", destroy));
  TIDELINE_CHECK_OK(loader->bind("vkEnumeratePhysicalDevices", enumerate));
  TIDELINE_CHECK_OK(loader->bind("vkGetPhysicalDeviceProperties", properties));
  const VulkanInstanceInfo info;
  void* instance = nullptr;
  if (const int code = create(&info, nullptr, &instance); code != 0)
    return unusable_device(fmt::format("no Vulkan driver (error {})", code), kVulkanFix);
  std::array<void*, kAdaptersMax> adapters{};
  std::uint32_t count = kAdaptersMax;
  if (enumerate(instance, &count, adapters.data()) < 0) count = 0;
  std::optional<VulkanProperties> best;
  for (std::uint32_t i = 0; i < count; ++i) {
    VulkanProperties adapter{};
    properties(adapters[i], &adapter);
    if (!best || preference(adapter) > preference(*best)) best = adapter;
  }
  destroy(instance, nullptr);
  if (!best) return unusable_device("Vulkan finds no GPU", fmt::format("{}, and give this user access to /dev/dri", kVulkanFix));
  return VulkanAdapter{text_of(best->name), best->type == VulkanProperties::kSoftware};
}

Result<std::vector<std::string>> cuda_gpus() {
  const auto driver = SharedLibrary::open("libcuda.so.1");
  if (!driver) return unusable_device("no NVIDIA driver: " + driver.error().message, kCudaFix);
  int (*init)(unsigned) = nullptr;
  int (*get_version)(int*) = nullptr;
  int (*get_count)(int*) = nullptr;
  int (*get_device)(int*, int) = nullptr;
  int (*get_name)(char*, int, int) = nullptr;
  TIDELINE_CHECK_OK(driver->bind("cuInit", init));
  TIDELINE_CHECK_OK(driver->bind("cuDriverGetVersion", get_version));
  TIDELINE_CHECK_OK(driver->bind("cuDeviceGetCount", get_count));
  TIDELINE_CHECK_OK(driver->bind("cuDeviceGet", get_device));
  TIDELINE_CHECK_OK(driver->bind("cuDeviceGetName", get_name));
  int version = 0;
  if (get_version(&version) != 0 || version < kCudaVersionMin)
    return unusable_device(fmt::format("NVIDIA's driver supports only CUDA {}.{}", version / 1000, version % 1000 / 10),
                           kCudaFix);
  int count = 0;
  int code = init(0);
  if (code == 0) code = get_count(&count);
  std::vector<std::string> names;
  for (int i = 0; i < count && code == 0; ++i) {
    int device = 0;
    std::array<char, 256> name{};
    code = get_device(&device, i);
    if (code == 0) code = get_name(name.data(), static_cast<int>(name.size()), device);
    names.push_back(text_of(name));
  }
  if (code != 0 || names.empty())
    return unusable_device(fmt::format("NVIDIA's driver finds no GPU (error {})", code),
                           "check `nvidia-smi`, CUDA_VISIBLE_DEVICES, and this user's access to /dev/nvidia*");
  return names;
}

}  // namespace tideline
