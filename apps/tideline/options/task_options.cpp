#include "task_options.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>

#include "core/base/quantities.h"
#include "core/base/text.h"
#include "model_options.h"
#include "planning/task/rules.h"

namespace tideline::app {
namespace {

void take_value(TaskSpec& spec, const TaskOption& option, const std::string& text) {
  if (option.form == OptionForm::kSetting)
    set_option(spec, option.flag, text);
  else if (const Status read = set_option(spec, option, text); !read)
    CLI::refuse(std::string(option.flag), read.error().message);
  // The parser knows only which flags exclude each other, and not which values.
  for (const Conflict& conflict : conflicts_of(features_of(spec)))
    if (conflict.rule->effect == OnConflict::kUsage && conflict.other == Feature::kLossyCodec)
      CLI::refuse("--codec", respelled(conflict.error().message, spec.entry));
}

// Whether a word behind the option's first value is another one, and not the command's own argument.
bool continues_values(const TaskOption& option, const std::string& word) {
  if (option.form == OptionForm::kPairs) return CLI::has_equals(word) || (option.feature == Feature::kLimit && word == "memory");
  // Any word could be a layer's name.
  if (option.flag.ends_with("cuts")) return word.find_first_not_of("0123456789,") == std::string::npos;
  TaskSpec scratch;
  return option.form == OptionForm::kList && set_option(scratch, option, word);
}

void add_task_option(CLI::App& command, TaskSpec& spec, const TaskOption& option) {
  const std::string names = fmt::format("{}{}{}", option.flag, option.other_flag.empty() ? "" : ",", option.other_flag);
  const std::string help(option.help);
  const auto take = [&](const std::string& text) { take_value(spec, option, text); };
  if (option.form == OptionForm::kSwitch) {
    command.add_flag_callback(
        names, [take] { take("true"); }, help);
  } else if (option.form == OptionForm::kWord || option.form == OptionForm::kSetting) {
    command.add_option_function<std::string>(names, take, help)->type_name(option.value);
  } else {
    command
        .add_option_function<std::vector<std::string>>(
            names, [take](const auto& all) { std::ranges::for_each(all, take); }, help)
        ->type_name(option.value)
        ->delimiter(option.form == OptionForm::kList ? ',' : '\0')
        ->further([&option](const std::string& word) { return continues_values(option, word); })
        ->take_all();
  }
}

}  // namespace

std::string explained_exclusion(const std::string& message) {
  const std::vector<std::string> words = split(message, ' ');
  if (words.size() != 3 || words[1] != "excludes") return {};
  for (const EntryPoint entry : {kAtRun, kAtServe}) {
    const TaskOption *const one = find_option(words[0], entry), *const other = find_option(words[2], entry);
    if (one == nullptr || other == nullptr) continue;
    if (const auto found = conflicts_of({one->feature, other->feature}); !found.empty())
      return fmt::format("{}: {}", message, found.front().rule->reason);
  }
  return {};
}

void add_task_options(CLI::App& command, TaskSpec& spec, std::initializer_list<std::string_view> only) {
  std::vector<const TaskOption*> added;
  for (const TaskOption& option : task_options())
    if ((option.where & spec.entry) != 0 && (only.size() == 0 || std::ranges::count(only, option.flag) > 0))
      add_task_option(command, spec, *added.emplace_back(&option));
  for (const TaskRule& rule : task_rules()) {
    const auto subject = std::ranges::find(added, rule.subject, &TaskOption::feature);
    if (rule.effect != OnConflict::kUsage || subject == added.end()) continue;
    for (const TaskOption* other : added)
      if (std::ranges::count(rule.excludes, other->feature) > 0)
        command.get_option(std::string((*subject)->flag))->excludes(std::string(other->flag));
  }
}

Status check_private_flags(const CLI::App& command, const TaskSpec& spec, std::initializer_list<std::string_view> allowed) {
  constexpr std::array kOfModel{"--config",  "--shape",  "--cut-width", "--input",    "--threads",
                                "--cluster", "--output", "--trust",     "--log-level"};
  for (const std::string& flag : command.given_options()) {
    if (!spec.is_private || std::ranges::count(kOfModel, flag) + std::ranges::count(allowed, flag) > 0) continue;
    if (const TaskOption* const option = find_option(flag, spec.entry); option == nullptr || !option->is_private_safe)
      return Error{ErrorCode::kUnsupported, flag + " cannot be used with --private (docs/reference/commands.md#options)"};
  }
  return {};
}

void add_seconds_option(CLI::App& command, const std::string& flag, double& seconds, double most, const std::string& help) {
  const auto take = [&seconds, flag, most](const std::string& text) {
    const auto time = parse_seconds(text);
    if (!time) CLI::refuse(flag, time.error().message);
    seconds = time->count() / 1e3;
    if (seconds < 0.1 || seconds > most) CLI::refuse(flag, fmt::format("must be 0.1s to {:g}s", most));
  };
  command.add_option_function<std::string>(flag, take, seconds > 0 ? fmt::format("{} (default: {:g}s)", help, seconds) : help)
      ->type_name("DURATION");
}

void add_rate_option(CLI::App& command, double& per_s, const std::string& help) {
  const auto take = [&per_s](const std::string& text) {
    const auto rate = parse_frequency(text, 1e-3, 1e3);
    if (!rate) CLI::refuse("--rate", rate.error().message);
    per_s = *rate;
  };
  command.add_option_function<std::string>("--rate", take, help)->type_name("RATE");
}

Result<Cluster> open_cluster(const Context& context, const std::string& path, const SourceQuery& source) {
  TIDELINE_TRY(SourcedCluster sourced, read_with_source(path, source));
  print_note(context, sourced.note);
  return std::move(sourced.cluster);
}

}  // namespace tideline::app
