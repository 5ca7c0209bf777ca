#include "command_line.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <cstdlib>
#include <optional>
#include <set>
#include <sstream>
#include <type_traits>

#include <fmt/ranges.h>
#include <CLI/CLI.hpp>

#include "help.h"
#include "option_value.h"
#include "pages.h"
#include "usage_secrets.h"

namespace tideline::app::cli {
namespace {

// Shows an option's value as the manual does, "--threads INT [1 - 1024]", and its default after the description.
class HelpFormatter final : public ::CLI::Formatter {
 public:
  std::string make_option_opts(const ::CLI::Option* option) const override {
    std::string text = option_value(*option);
    // A positional's name already says what it is; only its limits are added.
    if (option->get_positional()) text.erase(0, std::min(text.find(" {"), text.find(" [")));
    if (option->get_type_size() != 0 && option->get_expected_max() == ::CLI::detail::expected_max_vector_size) text += " ...";
    return text;
  }

  std::string make_option_desc(const ::CLI::Option* option) const override {
    std::string text = option->get_description();
    if (option->get_required()) text += " (required)";
    if (option->get_items_expected_max() != 0 && !option->get_default_str().empty())
      text += fmt::format(" (default: {})", option->get_default_str());
    if (!option->get_envname().empty()) text += fmt::format(" (environment: {})", option->get_envname());
    for (const ::CLI::Option* other : option->get_needs()) text += fmt::format(" (needs {})", other->get_name());
    std::set<std::string> excluded;
    for (const ::CLI::Option* other : option->get_excludes()) excluded.insert(other->get_name());
    if (!excluded.empty() && !is_brief_) text += fmt::format(" (not with {})", fmt::join(excluded, ", "));
    return text;
  }

  // Two spaces always precede a description: wrap_help() finds its column by them.
  std::string make_option(const ::CLI::Option* option, bool is_positional) const override {
    std::string name = "  " + make_option_name(option, is_positional) + make_option_opts(option);
    if (name.size() + 2 > column_width_) name += "\n" + std::string(column_width_, ' ');
    return fmt::format("{:{}}{}\n", name, column_width_, make_option_desc(option));
  }

  // --help-all also expands nested commands, such as `fleet up`.
  std::string make_subcommands(const ::CLI::App* app, ::CLI::AppFormatMode mode) const override {
    return Formatter::make_subcommands(app, mode == ::CLI::AppFormatMode::Sub ? ::CLI::AppFormatMode::All : mode);
  }

  // --help shows what help.h selects, and --help-all everything.
  std::string make_help(const ::CLI::App* app, std::string name, ::CLI::AppFormatMode mode) const override {
    if (mode != ::CLI::AppFormatMode::Normal || app->get_help_all_ptr() == nullptr) return Formatter::make_help(app, name, mode);
    if (app->get_parent() == nullptr) return make_overview(*app);
    std::vector<const ::CLI::Option*> common;
    for (const std::string& each : common_options(name.substr(name.find(' ') + 1)))
      if (const ::CLI::Option* option = app->get_option_no_throw(each)) common.push_back(option);
    if (common.empty()) return Formatter::make_help(app, name, mode);
    HelpFormatter brief = *this;
    brief.is_brief_ = true;
    return make_description(app) + make_usage(app, name) + brief.make_positionals(app) +
           brief.make_group("Common options", false, common) + make_subcommands(app, mode) + "\n" +
           brief_footer(app->get_footer()) + fmt::format("All options: {} --help-all\n", name);
  }

 private:
  std::string make_overview(const ::CLI::App& app) const {
    const std::vector<std::string> everyday = everyday_commands();
    std::string text = app.get_description() + "\nUsage: tideline COMMAND [OPTIONS]\n\nEveryday commands:\n";
    for (const std::string& name : everyday)
      for (const ::CLI::App* command : app.get_subcommands([&](const ::CLI::App* each) { return each->get_name() == name; }))
        text += fmt::format("  {:10}{}\n", name, command->get_description());
    text += "\nOther commands:";
    std::string group;
    for (const ::CLI::App* command : app.get_subcommands({})) {
      if (std::ranges::count(everyday, command->get_name()) != 0) continue;
      text += (command->get_group() == group ? ", " : fmt::format("\n  {:17}", command->get_group())) + command->get_name();
      group = command->get_group();
    }
    return text + "\n" + make_groups(&app, ::CLI::AppFormatMode::Normal) +
           "\nStart with a model, a camera, or a sensor's recording:\n"
           "  tideline plan model.onnx --input photo.jpg --bandwidth 5Mbit/s --slowdown 8\n"
           "  tideline watch door=rtsp://CAMERA/stream --site home\n"
           "  tideline train --anomaly pump.csv --out pump\n"
           "\nOptions and examples of a command: tideline COMMAND --help\n";
  }

  bool is_brief_ = false;  // omits exclusions, which mostly name options that are not shown
};

template <class V>
Check made(V validator) {
  return Check(std::make_shared<const V>(std::move(validator)));
}

}  // namespace

Check Range(int min, int max) { return made(::CLI::Range(min, max)); }
Check Range(unsigned min, unsigned max) { return made(::CLI::Range(min, max)); }
Check Range(std::size_t min, std::size_t max) { return made(::CLI::Range(min, max)); }
Check Range(double min, double max) { return made(::CLI::Range(min, max)); }
void refuse(const std::string& option, const std::string& why) { throw ::CLI::ValidationError(option, why); }
Check IsMember(std::vector<std::string> values) { return made(::CLI::IsMember(std::move(values))); }
Check IsMemberOr(std::vector<std::string> values, const std::string& pattern,
                 std::function<std::string(const std::string&)> problem) {
  values.push_back(pattern);
  const ::CLI::Validator member = ::CLI::IsMember(std::move(values));
  const auto check = [member, prefix = pattern.substr(0, pattern.find(':')), of_pattern = std::move(problem)](std::string& word) {
    return word.starts_with(prefix) ? of_pattern(word) : member(word);
  };
  return made(::CLI::Validator(check, member.get_description()));
}

Option* Option::required(bool value) {
  option_->required(value);
  return this;
}
Option* Option::type_name(std::string name) {
  option_->type_name(std::move(name));
  return this;
}
Option* Option::description(std::string text) {
  option_->description(std::move(text));
  return this;
}
Option* Option::capture_default_str() {
  option_->capture_default_str();
  return this;
}
Option* Option::check(const Check& check) {
  option_->check(check.validator());
  return further([check](std::string word) { return check.validator()(word).empty(); });
}
Option* Option::further(std::function<bool(const std::string&)> belongs) {
  belongs_.push_back(std::move(belongs));
  return this;
}
bool has_equals(const std::string& word) { return word.find('=') != std::string::npos; }
Option* Option::delimiter(char separator) {
  option_->delimiter(separator);
  return this;
}
Option* Option::excludes(const std::string& other) {
  option_->excludes(other);
  return this;
}
Option* Option::expected(int count) {
  option_->expected(count);
  return this;
}
Option* Option::expected(int min, int max) {
  option_->expected(min, max);
  return this;
}
Option* Option::take_all() {
  option_->take_all();
  return this;
}
Option* Option::take_last() {
  option_->take_last();
  return this;
}
std::size_t Option::count() const { return option_->count(); }

template <class T>
constexpr bool kIsNumber = std::is_arithmetic_v<T>;
template <class T>
constexpr bool kIsNumber<std::optional<T>> = kIsNumber<T>;
template <class T>
constexpr bool kIsNumber<std::vector<T>> = kIsNumber<T>;

bool is_number(const std::string& text) {
  char* end = nullptr;
  return std::isfinite(std::strtod(text.c_str(), &end)) && end != text.c_str() && *end == '\0';
}

// CLI11 reads "" as 0, and finds NaN within every range.
template <class T>
::CLI::Option* checked(::CLI::Option* option) {
  if constexpr (kIsNumber<T>)
    option->check(::CLI::Validator(
        [](const std::string& text) -> std::string {
          return text.empty() || !std::isfinite(std::strtod(text.c_str(), nullptr)) ? "'" + text + "' is no number" : "";
        },
        ""));
  return option;
}

// CLI11 gives an option with several values all words up to the next option, and so also the one that was meant for the command
// itself, as in `inspect --input photo.jpg model.onnx -o json`. "--" ends such a list: this puts one where it is needed.
class FreeWords {
 public:
  FreeWords(const App& root, std::vector<std::string> words) : commands_{&root}, words_(std::move(words)) { read(); }

  std::vector<std::string> take() {
    if (has_end_) return std::move(words_);
    for (const auto& option : commands_.back()->app_->get_options()) {
      if (!option->get_positional()) continue;
      const auto count = static_cast<std::size_t>(option->get_items_expected_min());
      (option->get_required() ? required_ : optional_) += count;
    }
    // What cannot be another value of its list, and then, if an argument must be there, the last word of the last list.
    for (auto list = lists_.rbegin(); list != lists_.rend() && free_ < required_ + optional_; ++list)
      while (list->count > 1 && free_ < required_ + optional_ && !list->takes(words_[list->first + list->count - 1]))
        leave(*list);
    for (auto list = lists_.rbegin(); list != lists_.rend() && free_ < required_; ++list)
      while (list->count > 1 && free_ < required_) leave(*list);
    for (auto list = lists_.rbegin(); list != lists_.rend(); ++list)
      if (list->is_cut) words_.insert(words_.begin() + static_cast<std::ptrdiff_t>(list->first + list->count), "--");
    return std::move(words_);
  }

 private:
  // The values of one option on the command line.
  struct List {
    const Option* option;
    std::size_t first;  // word
    std::size_t count;
    bool is_cut = false;

    bool takes(const std::string& word) const {
      const char separator = option->option_->get_delimiter();
      for (const std::string& value : separator == '\0' ? std::vector{word} : ::CLI::detail::split(word, separator))
        for (const auto& belongs : option->belongs_)
          if (!belongs(value)) return false;
      return true;
    }
  };

  void leave(List& list) {
    --list.count;
    ++free_;
    list.is_cut = true;
  }

  static bool is_option(const std::string& word) { return word.size() > 1 && word[0] == '-' && (word[1] < '0' || word[1] > '9'); }
  // Of the command or one above it; null: there is none.
  const Option* find(const std::string& name) const {
    for (auto command = commands_.rbegin(); command != commands_.rend(); ++command)
      if (const ::CLI::Option* found = (*command)->app_->get_option_no_throw(name); found != nullptr)
        for (const Option& option : (*command)->options_)
          if (option.option_ == found) return &option;
    return nullptr;
  }

  void read() {
    for (std::size_t at = 0; at < words_.size(); ++at) {
      const std::string& word = words_[at];
      if (word == "--") {
        has_end_ = true;
        return;
      }
      if (!is_option(word)) {
        const auto& below = commands_.back()->subcommands_;
        const auto next =
            std::find_if(below.begin(), below.end(), [&](const auto& each) { return each->app_->check_name(word); });
        if (next != below.end())
          commands_.push_back(next->get());
        else
          ++free_;
        continue;
      }
      const bool is_long = word.starts_with("--");
      const std::size_t name_end = is_long ? word.find('=') : 2;
      const Option* option = find(word.substr(0, name_end));
      if (option == nullptr || option->option_->get_items_expected_max() == 0) continue;
      const bool has_value = is_long ? name_end != std::string::npos : word.size() > 2;
      List list{option, has_value ? at : at + 1, 1};
      at = list.first;
      if (option->option_->get_items_expected_max() == 1) continue;
      while (at + 1 < words_.size() && !is_option(words_[at + 1])) ++at;
      list.count = at - list.first + 1;
      lists_.push_back(list);
    }
  }

  std::vector<const App*> commands_;  // each below the one before
  std::vector<std::string> words_;
  std::vector<List> lists_;
  std::size_t free_ = 0;  // words that no option takes
  std::size_t required_ = 0, optional_ = 0;
  bool has_end_ = false;  // "--" was written: the words behind it are free
};

App::App(const std::string& description, const std::string& name)
    : root_(std::make_unique<::CLI::App>(description, name)), app_(root_.get()) {
  const std::size_t width = help_width();
  app_->formatter(std::make_shared<HelpFormatter>());
  app_->get_formatter()->column_width(width == 0 || width >= 120 ? 40 : 26);
}
App::App(::CLI::App* app) : app_(app) {}
App::~App() = default;

App* App::add_subcommand(const std::string& name, const std::string& description) {
  return subcommands_.emplace_back(std::make_unique<App>(app_->add_subcommand(name, description))).get();
}

template <class T>
Option* App::add_option(const std::string& names, T& target, const std::string& help) {
  Option* option = &options_.emplace_back(checked<T>(app_->add_option(names, target, help)));
  return kIsNumber<T> ? option->further(is_number) : option;
}
template <class T>
Option* App::add_option_function(const std::string& names, const std::function<void(const T&)>& take, const std::string& help) {
  return &options_.emplace_back(app_->add_option_function<T>(names, take, help));
}
Option* App::add_flag(const std::string& names, bool& target, const std::string& help) {
  return &options_.emplace_back(app_->add_flag(names, target, help));
}
Option* App::add_flag_callback(const std::string& names, std::function<void()> when_set, const std::string& help) {
  return &options_.emplace_back(app_->add_flag_callback(names, std::move(when_set), help));
}
Option* App::get_option(const std::string& name) {
  const ::CLI::Option* found = app_->get_option(name);
  return &*std::find_if(options_.begin(), options_.end(), [&](const Option& option) { return option.option_ == found; });
}
std::vector<std::string> App::given_options() const {
  std::vector<std::string> names;
  for (const Option& option : options_)
    if (option.count() > 0 && option.option_->nonpositional()) names.push_back(option.option_->get_name());
  return names;
}
std::vector<std::string> App::given_values(const std::string& name) const {
  for (const Option& option : options_)
    if (option.option_->check_name(name)) return option.option_->results();
  return {};
}

App* App::alias(const std::string& name) {
  app_->alias(name);
  return this;
}
void App::group_subcommands(const std::string& heading) {
  // A subcommand starts in its parent's group.
  for (const auto& command : subcommands_)
    if (command->app_->get_group() == app_->get_group()) command->app_->group(heading);
}
App* App::footer(const std::string& text) {
  app_->footer(text);
  return this;
}
App* App::callback(std::function<void()> run) {
  app_->callback(std::move(run));
  return this;
}
App* App::require_subcommand(int count) {
  app_->require_subcommand(count);
  return this;
}
App* App::fallthrough() {
  app_->fallthrough();
  return this;
}
void App::set_version_flag(const std::string& names, const std::string& version) { app_->set_version_flag(names, version); }
void App::set_help_all_flag(const std::string& names, const std::string& help) { app_->set_help_all_flag(names, help); }

void App::parse(int argc, char** argv) {
  std::vector<std::string> words = FreeWords(*this, {argv + std::min(argc, 1), argv + argc}).take();
  if (app_->get_name() == "tideline" && (words.empty() || words.front() == "help")) {
    if (words.size() <= 1) return fmt::print(words.empty() ? stderr : stdout, "{}", wrap_help(app_->help(), help_width()));
    words.erase(words.begin());
    // An unknown command is refused as it is without `help`.
    if (!app_->get_subcommands([&](::CLI::App* each) { return each->check_name(words.front()); }).empty())
      words.emplace_back("--help");
  }
  std::reverse(words.begin(), words.end());
  try {
    app_->parse(std::move(words));
  } catch (const ::CLI::ParseError& error) {
    const std::string message = without_secrets(error.what(), {argv, argv + argc});
    throw ParseError(message, error.get_exit_code(),
                     message == error.what() ? std::current_exception()
                                             : std::make_exception_ptr(::CLI::ParseError(message, error.get_exit_code())));
  }
}

int App::exit(const ParseError& error) const {
  try {
    std::rethrow_exception(error.cause());
  } catch (const ::CLI::ParseError& cause) {
    std::ostringstream out;
    std::ostringstream err;
    const int code = app_->exit(cause, out, err);
    const std::string help = out.str().empty() ? "" : wrap_help(out.str(), help_width());
    const std::string refusal = err.str();
    const std::string pages = where_pages_are(help);
    fmt::print("{}{}{}", help, pages.empty() ? "" : "\n", pages);
    fmt::print(stderr, "{}{}", refusal, where_pages_are(refusal));
    return code;
  }
}

// The types that options have. Another one is added here.
#define TIDELINE_OPTION_TYPE(type) template Option* App::add_option<type>(const std::string&, type&, const std::string&);
TIDELINE_OPTION_TYPE(std::string)
TIDELINE_OPTION_TYPE(int)
TIDELINE_OPTION_TYPE(std::uint32_t)
TIDELINE_OPTION_TYPE(std::int64_t)
TIDELINE_OPTION_TYPE(std::uint64_t)
TIDELINE_OPTION_TYPE(double)
TIDELINE_OPTION_TYPE(std::vector<std::string>)
TIDELINE_OPTION_TYPE(std::vector<double>)
TIDELINE_OPTION_TYPE(std::vector<std::uint32_t>)
TIDELINE_OPTION_TYPE(std::optional<std::string>)
TIDELINE_OPTION_TYPE(std::optional<int>)
TIDELINE_OPTION_TYPE(std::optional<std::uint32_t>)
TIDELINE_OPTION_TYPE(std::optional<std::uint64_t>)
TIDELINE_OPTION_TYPE(std::optional<float>)
TIDELINE_OPTION_TYPE(std::optional<double>)
template Option* App::add_option_function<int>(const std::string&, const std::function<void(const int&)>&, const std::string&);
template Option* App::add_option_function<std::string>(const std::string&, const std::function<void(const std::string&)>&,
                                                       const std::string&);
template Option* App::add_option_function<std::vector<std::string>>(const std::string&,
                                                                    const std::function<void(const std::vector<std::string>&)>&,
                                                                    const std::string&);

}  // namespace tideline::app::cli
