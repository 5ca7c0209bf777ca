#include "runtime/sinks/site_id.h"

#include <filesystem>
#include <random>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/text.h"
#include "core/base/yaml.h"
#include "core/platform/files.h"

namespace tideline::answers {
namespace {

constexpr std::size_t kSiteIdFileBytesMax = 4096;
// With the suffix, this is within the length of a name.
constexpr std::size_t kSiteIdStemBytesMax = 32;

}  // namespace

SiteId new_site_id(const std::string& folder) {
  std::error_code ignored;
  const std::filesystem::path path = (std::filesystem::absolute(folder, ignored) / "").lexically_normal().parent_path();
  const std::string stem = path.filename().string().substr(0, kSiteIdStemBytesMax);
  return {.name = fmt::format("{}-{:06x}", is_name(stem) ? stem : "site", std::random_device()() & 0xffffffU)};
}

std::string site_id_file(const SiteId& id) {
  return fmt::format("version: 1\nid: {}\n{}", id.name, id.is_sparse ? "sparse: true\n" : "");
}

Result<SiteId> read_site_id(const std::string& folder) {
  const std::string file = (std::filesystem::path(folder) / kSiteIdFile).string();
  if (std::error_code ignored; !std::filesystem::exists(file, ignored)) return SiteId();
  TIDELINE_TRY(const std::string text, read_file(file, kSiteIdFileBytesMax));
  SiteId id{.name = text.substr(0, text.find_last_not_of(" \t\r\n") + 1)};
  if (text.find(':') != std::string::npos) {
    TIDELINE_TRY(const YamlNode root, parse_yaml(text, file));
    TIDELINE_TRY(YamlMap map, root.map());
    const YamlNode version = map.required("version");
    TIDELINE_TRY(const std::int64_t number, version.integer());
    if (number != 1) return version.error(fmt::format("this build reads version 1, found {}", number));
    TIDELINE_TRY(id.name, map.required("id").text());
    TIDELINE_TRY(id.is_sparse, map.optional("sparse").boolean_or(false));
    TIDELINE_CHECK_OK(map.finish());
  }
  if (is_name(id.name)) return id;
  return Error{ErrorCode::kInvalidArgument, fmt::format("{}: expected the site's id, which is {}, found '{}'",
                                                        printable(file, 400), kNameRule, printable(id.name))};
}

}  // namespace tideline::answers
