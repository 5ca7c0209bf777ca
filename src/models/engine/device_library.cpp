#include "models/engine/device_library.h"

#include <cstdlib>
#include <filesystem>
#include <system_error>

#include <dlfcn.h>
#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline {
namespace {

constexpr std::string_view kSetupFolder = "third_party/devices";
constexpr std::size_t kPathBytesShown = 400;

std::filesystem::path devices_folder() {
  std::error_code unknown;
  const char* const given = std::getenv("TIDELINE_DEVICES");
  if (given != nullptr && *given != '\0') return std::filesystem::absolute(given, unknown);
  const std::filesystem::path prefix = std::filesystem::canonical("/proc/self/exe", unknown).parent_path().parent_path();
  // The program is build/PRESET/bin/tideline or PREFIX/bin/tideline.
  const bool is_build_tree = std::filesystem::exists(prefix / "CMakeCache.txt", unknown);
  return is_build_tree ? prefix.parent_path() / kSetupFolder : prefix / "lib/tideline";
}

std::string setup_advice(std::string_view family) {
  const std::string folder = devices_folder().string();
  std::string advice = fmt::format("run `tools/setup {}` in the source tree", family);
  if (!folder.ends_with(kSetupFolder))
    advice += fmt::format(", and copy build/{}/{} into {}", kSetupFolder, family, printable(folder, kPathBytesShown));
  return advice;
}

}  // namespace

Error unusable_device(std::string_view reason, std::string_view fix) {
  return with_fix({ErrorCode::kUnsupported, std::string(reason)}, fix);
}

Result<std::string> device_file(std::string_view family, std::string_view file) {
  std::string path = (devices_folder() / family / file).string();
  if (std::error_code unknown; !std::filesystem::is_regular_file(path, unknown))
    return unusable_device(fmt::format("{} is not installed", printable(path, kPathBytesShown)), setup_advice(family));
  return path;
}

Result<SharedLibrary> SharedLibrary::open(const std::string& file) {
  void* const handle = ::dlopen(file.c_str(), RTLD_NOW | RTLD_LOCAL);
  if (handle == nullptr) return Error{ErrorCode::kUnsupported, printable(::dlerror(), kPathBytesShown)};
  return SharedLibrary(handle);
}

Result<void*> SharedLibrary::find(const char* name) const {
  void* const address = ::dlsym(handle_, name);
  if (address == nullptr) return Error{ErrorCode::kUnsupported, fmt::format("the library has no function {}", name)};
  return address;
}

Result<SharedLibrary> open_device_library(std::string_view family, std::string_view file) {
  TIDELINE_TRY(const std::string path, device_file(family, file));
  auto library = SharedLibrary::open(path);
  if (!library) return unusable_device("cannot load " + library.error().message, "delete its folder, " + setup_advice(family));
  return library;
}

}  // namespace tideline
