#include "core/platform/command_folder.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <system_error>
#include <vector>

#include <fmt/format.h>
#include <glob.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/log.h"
#include "core/base/text.h"

namespace tideline {
namespace {

// The shell pattern for numbered files such as `img%03d.jpg`; empty for any other word.
std::string sequence_pattern(std::string_view word) {
  const std::size_t percent = word.find('%');
  if (percent == std::string_view::npos) return {};
  const std::size_t type = word.find_first_not_of("0123456789", percent + 1);
  if (type == std::string_view::npos || word[type] != 'd') return {};
  return fmt::format("{}[0-9]*{}", word.substr(0, percent), word.substr(type + 1));
}

// Words that may name a file relative to the command's folder, in order. Targets of `>` are created, and a program without a
// slash is found in PATH, so neither says where the command belongs. Quoted text counts whole and word by word: it may be a name
// with spaces, or a script.
std::vector<std::string> relative_words(std::string_view command) {
  std::vector<std::string> words;
  bool is_program = true;
  bool is_output = false;
  bool follows_cd = false;
  bool is_module = false;  // as in `python3 -m grab`
  for (std::size_t at = 0; at < command.size();) {
    const char first = command[at];
    const bool is_quoted = first == '\'' || first == '"';
    const std::size_t begin = at + (is_quoted ? 1 : 0);
    const std::size_t end =
        std::min(is_quoted ? command.find(first, begin) : command.find_first_of(" \t\n;|&()<>='\"", begin), command.size());
    const std::string_view word = command.substr(begin, end - begin);
    at = is_quoted || word.empty() ? end + 1 : end;
    if (word.empty()) {
      is_output = is_output || first == '>';
      is_program = is_program || std::string_view("\n;|&(").find(first) != std::string_view::npos;
      continue;
    }
    if (!is_output && !word.starts_with('/') && (!is_program || word.find('/') != std::string_view::npos)) {
      words.emplace_back(word);
      if (word.starts_with("$PWD/") || word.starts_with("${PWD}/")) words.back() = word.substr(word.find('/') + 1);
      if (is_module) {
        std::string path(word);
        std::ranges::replace(path, '.', '/');
        words.insert(words.end(), {path + ".py", path + "/__main__.py"});
      }
      if (std::string pattern = sequence_pattern(word); !pattern.empty()) words.push_back(std::move(pattern));
      if (is_quoted)
        for (std::string& inner : relative_words(word)) words.push_back(std::move(inner));
    }
    if (follows_cd) break;  // later words are relative to that folder
    follows_cd = is_program && word == "cd";
    is_module = word == "-m";
    is_program = is_output = false;
  }
  return words;
}

// The files that the word, which may be a pattern, names in the folder.
std::vector<std::string> files_named(const std::string& word, const std::string& folder) {
  std::string pattern;
  for (const char letter : folder) {
    if (std::string_view("*?[\\").find(letter) != std::string_view::npos) pattern += '\\';
    pattern += letter;
  }
  glob_t found{};
  std::vector<std::string> files;
  // NOLINTNEXTLINE(concurrency-mt-unsafe): only GLOB_TILDE is not
  if (::glob(fmt::format("{}/{}", pattern, word).c_str(), GLOB_NOSORT, nullptr, &found) == 0)
    files.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  ::globfree(&found);
  return files;
}

// Whether the word names a script, or by a path an executable file in the folder or in the working directory.
bool names_program(const std::string& word, const std::string& folder) {
  const auto is_executable = [](const std::string& file) {
    std::error_code ignored;
    return std::filesystem::is_regular_file(file, ignored) && ::access(file.c_str(), X_OK) == 0;
  };
  return std::ranges::any_of(std::array{".py", ".sh", ".js", ".pl", ".rb"},
                             [&](const char* end) { return word.ends_with(end); }) ||
         (word.find('/') != std::string::npos && (is_executable(word) || is_executable(fmt::format("{}/{}", folder, word))));
}

// Words such as `.`, `..` and `*` match in any folder.
bool is_specific(const std::string& word) { return word.find_first_not_of("./*") != std::string::npos; }

// A link counts together with its target.
bool belongs_to_user_or_root(const std::string& file) {
  return std::ranges::all_of(std::array{::lstat, ::stat}, [&](const auto read) {
    struct stat facts {};
    return read(file.c_str(), &facts) == 0 && (facts.st_uid == 0 || facts.st_uid == ::geteuid());
  });
}

// Nobody else can have put a Makefile or a module there.
bool is_working_directory_private() {
  struct stat facts {};
  return belongs_to_user_or_root(".") && ::stat(".", &facts) == 0 && (facts.st_mode & S_IWOTH) == 0;
}

}  // namespace

std::string command_folder(std::string_view command, const std::string& beside, bool is_source) {
  std::error_code ignored;
  if (beside.empty() || std::filesystem::equivalent(beside, ".", ignored)) return ".";
  std::string folder = beside.starts_with('/') ? beside : "./" + beside;
  std::string missing;
  std::vector<std::string> words = relative_words(command);
  // A command cannot run without its programs, whereas an argument may name a file that it creates.
  std::ranges::stable_partition(words, [&](const std::string& word) { return names_program(word, folder); });
  std::ranges::stable_partition(words, is_specific);
  for (const std::string& word : words) {
    if (missing.empty() && !is_specific(word)) break;
    if (missing.empty() && !files_named(word, folder).empty()) return folder;
    const std::vector<std::string> files = files_named(word, ".");
    if (!std::ranges::all_of(files, belongs_to_user_or_root)) {
      log(LogLevel::kWarning,
          fmt::format("a command names '{}', which is not taken from the working directory because it belongs "
                      "to another user: move it to {}",
                      printable(word), printable(beside)));
      return folder;
    }
    if (missing.empty() && !files.empty()) missing = word;
  }
  if (missing.empty()) return is_source && is_working_directory_private() ? "." : folder;
  log(LogLevel::kWarning,
      fmt::format("a command names '{}', which is not in {}, so it runs in the working directory: move the file "
                  "there, or give its full path",
                  printable(missing), printable(beside)));
  return ".";
}

std::string command_in_folder(const std::string& command, const std::string& beside) {
  const std::string folder = command_folder(command, beside, true);
  return folder == "." ? command : fmt::format("cd {} || exit; {}", shell_word(folder), command);
}

std::string shell_word(std::string_view text) {
  std::string word = "'";
  for (const char letter : text) word += letter == '\'' ? std::string("'\\''") : std::string(1, letter);
  return word + "'";
}

std::string suggested_word(std::string_view text) {
  constexpr std::size_t kShownBytesMax = 400;
  const std::string shown = printable(text, kShownBytesMax);
  return shown.empty() || shown.find_first_of(" !\"#$&'()*;<>?[\\]^`{|}~") != std::string::npos ? shell_word(shown) : shown;
}

}  // namespace tideline
