#include "manual.h"

#include <algorithm>
#include <map>
#include <string_view>
#include <vector>

#include <fmt/format.h>
#include <CLI/CLI.hpp>

#include "cli/option_value.h"
#include "core/base/text.h"

namespace tideline::app {
namespace {

// A line beginning with a dot or a quote would be a request, and a bare hyphen is not the one that people paste.
std::string roff_escaped(std::string_view text) {
  std::string escaped;
  bool at_start = true;
  for (const char c : text) {
    if (at_start && (c == '.' || c == '\'')) escaped += "\\&";
    at_start = c == '\n';
    if (c == '\\')
      escaped += "\\e";
    else if (c == '-')
      escaped += "\\-";
    else
      escaped += c;
  }
  return escaped;
}

constexpr std::string_view kExitCodesText =
    "0 success, 1 failure, 2 usage error, 3 bad input, 4 no feasible plan, 5 unreachable or timed out, 6 access denied,\n"
    "7 resource limit, 8 a measurement missed its threshold, 130 interrupted.\n";

// "-o, --output"
std::string option_names(const ::CLI::Option& option) {
  std::string names;
  for (const std::string& name : option.get_snames()) names += (names.empty() ? "-" : ", -") + name;
  for (const std::string& name : option.get_lnames()) names += (names.empty() ? "--" : ", --") + name;
  return names.empty() ? option.get_name() : names;
}

std::vector<const ::CLI::Option*> documented_options(const ::CLI::App& app) {
  return app.get_options(
      [](const ::CLI::Option* option) { return !option->check_lname("help") && !option->check_lname("help-all"); });
}

std::vector<const ::CLI::App*> documented_commands(const ::CLI::App& app) {
  return app.get_subcommands([](const ::CLI::App* command) { return !command->get_name().empty(); });
}

// The description as a sentence, followed by the command's aliases.
std::string command_summary(const ::CLI::App& command, const std::string& parent) {
  std::string text = command.get_description() + ".";
  for (const std::string& alias : command.get_aliases()) text += fmt::format("\nAlias: `{} {}`.", parent, alias);
  return text;
}

std::string options_of(const ::CLI::App& app) {
  std::string text;
  for (const ::CLI::Option* option : documented_options(app)) {
    text += ".TP\n\\fB" + roff_escaped(option_names(*option)) + "\\fR" + roff_escaped(option_value(*option));
    if (!option->get_default_str().empty()) text += " [" + roff_escaped(option->get_default_str()) + "]";
    text += "\n" + roff_escaped(option->get_description()) + "\n";
  }
  return text;
}

void describe(const ::CLI::App& app, const std::string& path, std::string& page) {
  for (const ::CLI::App* command : documented_commands(app)) {
    const std::string name = path + " " + command->get_name();
    page += ".SS \"" + roff_escaped(name) + "\"\n" + roff_escaped(command_summary(*command, path)) + "\n" + options_of(*command);
    if (!command->get_footer().empty()) page += ".PP\n.nf\n" + roff_escaped(command->get_footer()) + "\n.fi\n";
    describe(*command, name, page);
  }
}

// A bar would end the table cell, even inside backticks.
std::string markdown_cell(std::string_view text) {
  std::string cell;
  for (const char c : text) {
    if (c == '|') cell += '\\';
    cell += c == '\n' ? ' ' : c;
  }
  return cell;
}

// Breaks lines that are too long for the docs; an example command stays valid shell.
std::string wrapped_lines(const std::string& text) {
  constexpr std::size_t kColumns = 130;
  std::string wrapped;
  for (std::string line : split(text.substr(0, text.find_last_not_of('\n') + 1), '\n')) {
    const bool is_command = line.starts_with("  tideline ") || line.starts_with("  ffmpeg ");
    while (line.size() > kColumns) {
      const std::size_t space = line.rfind(' ', kColumns - 2);
      if (space == std::string::npos || space <= line.find_first_not_of(' ')) break;
      wrapped += line.substr(0, space) + (is_command ? " \\\n" : "\n");
      line.replace(0, space + 1, is_command ? "    " : "");
    }
    wrapped += line + "\n";
  }
  return wrapped;
}

constexpr std::string_view kOptionsHeader = "\n| argument | default | description |\n|---|---|---|\n";

std::string markdown_row(const ::CLI::Option& option) {
  const std::string fallback = option.get_required() ? "required" : option.get_default_str();
  return fmt::format("| `{}` | {} | {} |\n", markdown_cell(option_names(option) + option_value(option)), markdown_cell(fallback),
                     markdown_cell(option.get_description()));
}

// By option name: how many commands have each row.
using RowCounts = std::map<std::string, std::map<std::string, int>>;
using RowsByName = std::map<std::string, std::string>;

void count_rows(const ::CLI::App& app, RowCounts& counts) {
  for (const ::CLI::App* command : documented_commands(app)) {
    for (const ::CLI::Option* option : documented_options(*command))
      if (option->nonpositional() && !option->get_required()) ++counts[option->get_name()][markdown_row(*option)];
    count_rows(*command, counts);
  }
}

// The most frequent row of each option, if several commands have it.
RowsByName shared_rows(const ::CLI::App& app) {
  RowCounts counts;
  count_rows(app, counts);
  RowsByName shared;
  for (const auto& [name, rows] : counts) {
    const auto most = std::ranges::max_element(rows, {}, [](const auto& row) { return row.second; });
    if (most->second > 1) shared[name] = most->first;
  }
  return shared;
}

std::string markdown_options(const ::CLI::App& app, const RowsByName& shared) {
  std::string rows, names;
  for (const ::CLI::Option* option : documented_options(app)) {
    const std::string row = markdown_row(*option);
    if (const auto found = shared.find(option->get_name()); found != shared.end() && found->second == row)
      names += fmt::format("{} `{}`", names.empty() ? "" : ",", found->first);
    else
      rows += row;
  }
  if (!rows.empty()) rows.insert(0, kOptionsHeader);
  return names.empty() ? rows : rows + "\n" + wrapped_lines("[Shared options](#shared-options):" + names + ".");
}

void describe_in_markdown(const ::CLI::App& app, const std::string& path, const RowsByName& shared, std::string& page) {
  for (const ::CLI::App* command : documented_commands(app)) {
    const std::string name = path + " " + command->get_name();
    page += fmt::format("\n{} {}\n\n{}{}", app.get_parent() == nullptr ? "##" : "###", name,
                        wrapped_lines(command_summary(*command, path)), markdown_options(*command, shared));
    if (!command->get_footer().empty()) page += "\n```text\n" + wrapped_lines(command->get_footer()) + "```\n";
    describe_in_markdown(*command, name, shared, page);
  }
}

// One row of links for each group of --help.
std::string markdown_index(const ::CLI::App& app) {
  std::string table = "| group | commands |\n|---|---";
  std::string group;
  for (const ::CLI::App* command : documented_commands(app)) {
    table += command->get_group() == group ? ", " : fmt::format("{}|\n| {} | ", group.empty() ? "" : " ", command->get_group());
    table += fmt::format("[{0}](#tideline-{0})", command->get_name());
    group = command->get_group();
  }
  return table + " |\n";
}

}  // namespace

std::string manual_page(const ::CLI::App& app) {
  std::string page = fmt::format(
      ".TH TIDELINE 1 \"\" \"{}\" \"User Commands\"\n.SH NAME\ntideline \\- {}\n.SH SYNOPSIS\n\\fBtideline\\fR \\fICOMMAND\\fR "
      "[\\fIOPTION\\fR]...\n",
      roff_escaped(app.version()), roff_escaped(app.get_description()));
  page += ".SH OPTIONS\n" + options_of(app) + ".SH COMMANDS\n";
  describe(app, "tideline", page);
  return page + fmt::format(
                    ".SH EXIT STATUS\n{}.SH FILES\n"
                    "Paths that start with docs/ or examples/ are in ../share/doc/tideline, relative to the program.\n",
                    kExitCodesText);
}

std::string manual_markdown(const ::CLI::App& app) {
  std::string page = fmt::format(
      "# Commands\n\nGenerated by `tideline manual --markdown`; do not edit. `tideline COMMAND --help-all` shows the same text.\n"
      "Where an option has two long names, both work.\n\n{}\n## Global options\n{}\n## Exit codes\n\n{}",
      markdown_index(app), markdown_options(app, {}), kExitCodesText);
  const RowsByName shared = shared_rows(app);
  describe_in_markdown(app, "tideline", shared, page);
  page += fmt::format("\n## Shared options\n\nEach command above names those that it takes.\n{}", kOptionsHeader);
  for (const auto& [name, row] : shared) page += row;
  return page;
}

}  // namespace tideline::app
