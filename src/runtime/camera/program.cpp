#include "runtime/camera/program.h"

#include <filesystem>
#include <system_error>

#include <fmt/format.h>
#include <unistd.h>

#include "core/base/error_reason.h"
#include "core/base/text.h"

namespace tideline::camera {

Result<std::string> camera_program() {
  std::error_code unresolved;
  const std::filesystem::path self = std::filesystem::canonical("/proc/self/exe", unresolved);
  std::string program = (self.parent_path() / "tideline-camera").string();
  if (unresolved || ::access(program.c_str(), X_OK) != 0)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("this installation has no camera support: there is no tideline-camera beside {}; build it "
                             "with -DTIDELINE_CAMERAS=ON, which needs FFmpeg's libraries (tools/setup)",
                             printable(self.filename().string())),
                 ErrorReason::kMissingFeature};
  return program;
}

}  // namespace tideline::camera
