#include "page_file.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/wall_time.h"

namespace tideline::app {
namespace {

std::string why_no_page(const std::string& file) {
  std::error_code ignored;
  const std::filesystem::path folder = std::filesystem::path(file).parent_path();
  if (file.empty()) return "expected the name of a file";
  if (std::filesystem::is_directory(file, ignored)) return printable(file) + " is a folder; name a file in it";
  if (!folder.empty() && !std::filesystem::is_directory(folder, ignored)) return "no folder " + printable(folder.string());
  return "";
}

}  // namespace

void add_report_option(CLI::App& command, std::string& file, const std::string& what) {
  command
      .add_option_function<std::string>(
          "--report",
          [&file](const std::string& name) {
            if (const std::string why = why_no_page(name); !why.empty()) CLI::refuse("--report", why);
            file = name;
          },
          "Write a self-contained HTML report: " + what)
      ->type_name("FILE.html");
}

Status write_page(const Context& context, const std::string& file, report::Page page) {
  if (file.empty()) return {};
  // To the minute.
  const std::string now = time_text(wall_ms());
  page.footnote(fmt::format("Written by Tideline on {} at {} UTC.", now.substr(0, 10), now.substr(11, 5)));
  TIDELINE_CHECK_OK(write_file_atomic(file, std::move(page).finish()));
  if (!context.quiet) fmt::print(stderr, "wrote {}\n", printable(file, kMessageBytesMax));
  return {};
}

}  // namespace tideline::app
