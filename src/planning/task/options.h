// The table of a task's options. A row gives a flag with its help, an option of the C++ library, a Python argument, and the
// permission for a key in Kubernetes resources. Thread-safe.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "planning/task/task_spec.h"

namespace tideline {

enum class OptionForm : std::uint8_t {
  kSwitch,    // true or false
  kWord,      // one value
  kSetting,   // the same, but a bad one is bad input (exit code 3) and not a wrong command line (2)
  kList,      // values with commas between them
  kPairs,     // repeatable; on a command line, NAME=VALUE words may follow the first value
  kRepeated,  // repeatable
};

struct TaskOption {
  std::string_view flag;
  unsigned where = 0;  // EntryPoint bits
  OptionForm form = OptionForm::kWord;
  std::string value = {};  // for the help: "FILE", or "RULE:{none,oldest}" with its choices
  std::string_view help = {};
  Status (*read)(TaskSpec& spec, const std::string& text) = nullptr;  // of one value; null: only fleets have the option
  Feature feature = Feature::kNone;
  Feature needs = Feature::kNone;
  // Off by default, so that a new option cannot disclose the input of private inference.
  bool is_private_safe = false;
  // Released spellings that differ from the flag.
  std::string_view other_flag = {};
  std::string_view other_key = {};

  // "keep_on_source".
  std::string key() const;
};
std::span<const TaskOption> task_options();

// By flag or key. Null if none of these entry points has it.
const TaskOption* find_option(std::string_view name, unsigned where);
// Records the option as given, and reads one value, or for a list several.
Status set_option(TaskSpec& spec, const TaskOption& option, const std::string& text);
// The same by name. Errors are left in `spec` for check_task().
void set_option(TaskSpec& spec, std::string_view name, const std::string& text);

// The keys of a fleet's task, or of its `then`, whose rows have all bits of `where`.
std::vector<std::string> task_keys(unsigned where);

// Messages name options by their flags. This translates them for an entry point: --keep-on-source becomes `keep_on_source`.
std::string respelled(std::string_view message, EntryPoint entry);
inline Error respelled(Error error, EntryPoint entry) {
  for (std::string* text : {&error.message, &error.fix, &error.cause}) *text = respelled(*text, entry);
  return error;
}

}  // namespace tideline
