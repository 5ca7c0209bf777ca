#include "planning/task/options.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/suggest.h"
#include "core/base/text.h"
#include "planning/task/rules.h"

namespace tideline {
namespace {

constexpr std::string_view kThenPrefix = "then_";

std::string spelling_of(std::string_view flag, EntryPoint entry) {
  if (entry == kAtRun && flag == "--exit-deadline") return "--deadline";
  if (entry != kAtLibrary && entry != kAtFleet) return std::string(flag);
  // The model's own options are members of DeploymentOptions.
  for (const auto& [own, member] : {std::pair{"--config", "`config`"},
                                    {"--input", "`sample`"},
                                    {"--shape", "`shapes`"},
                                    {"--cluster", "`cluster`"},
                                    {"--trust", "`trust`"}})
    if (flag == own && entry == kAtLibrary) return member;
  const TaskOption* option = find_option(flag, entry);
  if (option == nullptr) option = find_option(flag, kAtRun);
  if (option == nullptr) return std::string(flag);
  const bool has_other = !option->other_key.empty() && (entry == kAtLibrary || flag == "--zone");
  return fmt::format("`{}`", has_other ? std::string(option->other_key) : option->key());
}

}  // namespace

std::string TaskOption::key() const {
  std::string name(flag.substr(2));
  std::ranges::replace(name, '-', '_');
  return name;
}

const TaskOption* find_option(std::string_view name, unsigned where) {
  for (const TaskOption& option : task_options())
    if ((option.where & where) != 0 && !name.empty() &&
        (name == option.flag || name == option.other_flag || name == option.other_key || name == option.key()))
      return &option;
  return nullptr;
}

Status set_option(TaskSpec& spec, const TaskOption& option, const std::string& text) {
  // As from a shell variable that is not set.
  if (text.empty() && option.form == OptionForm::kSetting) return {};
  const bool is_given = text != (option.form == OptionForm::kSwitch ? "false" : "");
  if (is_given && std::ranges::count(spec.given, &option) == 0) spec.given.push_back(&option);
  if (is_given) spec.texts.emplace_back(&option, text);
  if (option.form != OptionForm::kList) return option.read(spec, text);
  for (const std::string& item : split(text, ',')) TIDELINE_CHECK_OK(option.read(spec, item));
  return {};
}

void set_option(TaskSpec& spec, std::string_view name, const std::string& text) {
  if (const TaskOption* const option = find_option(name, spec.entry)) {
    if (const Status read = set_option(spec, *option, text); !read) spec.bad_values.add(with_context(read.error(), option->flag));
    return;
  }
  if (const std::string_view why = why_absent(name, spec.entry); !why.empty()) {
    spec.bad_values.add(Error{ErrorCode::kInvalidArgument, fmt::format("`{}` does not apply here: {}", name, why)});
    return;
  }
  std::vector<std::string> keys;
  for (const TaskOption& option : task_options())
    if ((option.where & spec.entry) != 0) keys.push_back(option.key());
  const std::vector<std::string_view> known(keys.begin(), keys.end());
  spec.bad_values.add(
      Error{ErrorCode::kInvalidArgument, fmt::format("unknown option '{}'{}", printable(name), instead_of(name, known))});
}

std::vector<std::string> task_keys(unsigned where) {
  std::vector<std::string> keys;
  for (const TaskOption& option : task_options()) {
    if ((option.where & where) != where) continue;
    const std::string quoted = spelling_of(option.flag, kAtFleet);
    const std::string key = quoted.substr(1, quoted.size() - 2);
    keys.push_back(key.substr(key.starts_with(kThenPrefix) ? kThenPrefix.size() : 0));
  }
  return keys;
}

std::string respelled(std::string_view message, EntryPoint entry) {
  std::string text;
  bool is_quoted = false;  // a command to type
  for (std::size_t at = 0; at < message.size();) {
    const bool begins_word = at == 0 || message[at - 1] == ' ' || message[at - 1] == '(';
    if (is_quoted || !begins_word || !message.substr(at).starts_with("--")) {
      is_quoted = is_quoted != (message[at] == '`');
      text += message[at++];
      continue;
    }
    const std::string_view flag = message.substr(at, message.find_first_not_of("-abcdefghijklmnopqrstuvwxyz", at) - at);
    text += spelling_of(flag, entry);
    at += flag.size();
  }
  return text;
}

}  // namespace tideline
