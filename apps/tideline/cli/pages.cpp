#include "pages.h"

#include <filesystem>
#include <system_error>

#include <fmt/format.h>

namespace tideline::app {

std::string where_pages_are(std::string_view text) {
  if (text.find("docs/") == std::string_view::npos && text.find("examples/") == std::string_view::npos) return "";
  std::error_code unknown;
  const std::filesystem::path program = std::filesystem::canonical("/proc/self/exe", unknown);
  const std::filesystem::path folder = program.parent_path().parent_path() / "share/doc/tideline";
  if (!std::filesystem::is_directory(folder / "docs", unknown)) return "";
  return fmt::format("docs/ and examples/ are in {}\n", folder.string());
}

}  // namespace tideline::app
