// Any text as the stored load of a camera.
#include <cstdint>
#include <cstdlib>
#include <string_view>

#include "control/tasks/camera_loads.h"

using namespace tideline;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto load = fleet::parse_camera_load({reinterpret_cast<const char*>(data), size}, "camera.json");
  if (!load) return 0;
  const auto again = fleet::parse_camera_load(fleet::write_camera_load(*load), "camera.json");
  if (!again || *again != *load) std::abort();
  return 0;
}
