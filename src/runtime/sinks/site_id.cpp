#include "runtime/sinks/site_id.h"

#include <filesystem>
#include <random>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/text.h"
#include "core/platform/files.h"

namespace tideline::answers {
namespace {

constexpr std::size_t kSiteIdFileBytesMax = 256;
// With the suffix, this is within the length of a name.
constexpr std::size_t kSiteIdStemBytesMax = 32;

}  // namespace

std::string new_site_id_file(const std::string& folder) {
  std::error_code ignored;
  const std::filesystem::path path = (std::filesystem::absolute(folder, ignored) / "").lexically_normal().parent_path();
  const std::string stem = path.filename().string().substr(0, kSiteIdStemBytesMax);
  return fmt::format("{}-{:06x}\n", is_name(stem) ? stem : "site", std::random_device()() & 0xffffffU);
}

Result<std::string> read_site_id(const std::string& folder) {
  const std::string file = (std::filesystem::path(folder) / kSiteIdFile).string();
  if (std::error_code ignored; !std::filesystem::exists(file, ignored)) return std::string();
  TIDELINE_TRY(std::string id, read_file(file, kSiteIdFileBytesMax));
  id.erase(id.find_last_not_of(" \t\r\n") + 1);
  if (is_name(id)) return id;
  return Error{ErrorCode::kInvalidArgument, fmt::format("[events] {}: expected the site's id, which is {}, found '{}'",
                                                        printable(file, 400), kNameRule, printable(id))};
}

}  // namespace tideline::answers
