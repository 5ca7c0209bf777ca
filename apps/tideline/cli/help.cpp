#include "help.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdlib>

#include <sys/ioctl.h>
#include <unistd.h>

#include "core/base/text.h"

namespace tideline::app {
namespace {

struct CommonOptions {
  std::string_view command;
  std::string_view options;
};

constexpr auto kCommonOptions = std::to_array<CommonOptions>({
    {"watch", "--site --home-assistant --events --classes --zone --changes --max-loss --rate --config --phone --unset"},
    {"init", "--input --data --shape --out --force"},
    {"plan", "--input --config --bandwidth --slowdown --cluster --objective --max-loss --plan-out --report -o"},
    {"run", "--input --config --cluster --cuts --plan --events --rate -n --verify -o"},
    {"local up", "--out --links"},
    {"local run", "--cluster --input --config --cuts -n --verify --report"},
    {"local fleet", "--duration --simulate --report --dashboard"},
    {"local train", "--out --bandwidth --rtt --slowdown"},
    {"node", "--name --listen --threads --device --cameras --trust"},
    {"fleet up", "--dashboard --dashboard-edit --login-file --trust"},
    {"fleet submit", "--model --source --frames --rate --deadline"},
    {"operator", "--namespace --kubeconfig --cache"},
    {"serve", "--models --listen --cluster --source --input --cuts --deadline --workers --timeout --api-key-file"},
    {"detector", "--listen --models --cluster --config"},
    {"profile", "--out --input --config --time --threads"},
    {"evaluate", "--data --config --label --target --anomaly --report"},
    {"compress", "--method --out --input --data --max-loss"},
    {"privacy", "--data --config --cuts --report"},
    {"train", "--anomaly --forecast --new-head --out --cluster"},
    {"zoo", "--list -o --weights"},
    {"tiles", "--cluster --input --grid --verify"},
    {"multiview", "--cluster --config --input --cameras"},
    {"sweep", "--cluster --vary --from --to --report"},
    {"schedule", "--policy --bound --generate --out"},
    {"simulate", "--schedule --arrivals --requests"},
});

// Narrower text is harder to read than the terminal's own line breaks.
constexpr std::size_t kHelpWidthMin = 50;

// A sentence that the source has broken becomes one line again.
std::vector<std::string> help_paragraphs(std::string_view text) {
  constexpr std::size_t kFullLine = 90;
  std::vector<std::string> lines;
  for (std::string& line : split(text, '\n')) {
    const bool continues = !lines.empty() && lines.back().size() > kFullLine && !lines.back().starts_with(' ') && !line.empty() &&
                           std::islower(static_cast<unsigned char>(line.front())) != 0;
    if (continues)
      lines.back() += " " + line;
    else
      lines.push_back(std::move(line));
  }
  return lines;
}

}  // namespace

std::vector<std::string> everyday_commands() {
  return {"plan", "run", "serve", "watch", "train", "init", "inspect", "compress", "fleet", "node", "status", "doctor"};
}

std::vector<std::string> common_options(std::string_view command) {
  for (const CommonOptions& each : kCommonOptions)
    if (each.command == command) return split(each.options, ' ');
  return {};
}

std::string brief_footer(std::string_view footer) {
  if (footer.ends_with('\n')) footer.remove_suffix(1);
  if (footer.empty()) return "";
  std::string text;
  for (const std::string& line : split(footer, '\n'))
    if (!line.starts_with("    ")) text += line + "\n";
  return text + "\n";
}

std::size_t help_width() {
  const char* const columns = std::getenv("COLUMNS");
  std::size_t width = columns == nullptr ? 0 : std::strtoul(columns, nullptr, 10);
  if (winsize size{}; width == 0 && ::ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0) width = size.ws_col;
  return width == 0 ? 0 : std::max(width, kHelpWidthMin);
}

std::string wrap_help(std::string_view text, std::size_t width) {
  if (width == 0) return std::string(text);
  if (text.ends_with('\n')) text.remove_suffix(1);
  std::string wrapped;
  for (std::string& line : help_paragraphs(text)) {
    const std::size_t gap = line.rfind("  ", width * 2 / 3), indent = gap == std::string::npos ? 0 : gap + 2;
    const std::size_t start = line.find_first_not_of(' ');
    const bool is_example = (start == 2 || start == 4) && line.find(" tideline ") < line.find("  ", start);
    while (!is_example && line.size() > width) {
      std::size_t end = line.rfind(' ', width);
      if (end == std::string::npos || end <= indent) end = line.find(' ', width);
      if (end == std::string::npos) break;
      wrapped += line.substr(0, end) + "\n";
      line.replace(0, line.find_first_not_of(' ', end), indent, ' ');
    }
    wrapped += line + "\n";
  }
  return wrapped;
}

}  // namespace tideline::app
