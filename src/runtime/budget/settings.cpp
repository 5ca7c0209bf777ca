#include "runtime/budget/settings.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <string>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::budget {

Settings default_settings() {
  return {.quantiser = {.start = 18, .least = 16, .most = 42, .up = 0.5, .down = 6},
          .ceiling = 28,
          .following = {.start = 1.75, .least = -1, .most = 4.5, .up = 0.125, .down = 0.5},
          .usual_loss = 0.03,
          .random_share = 0.04,
          .chosen_share = 0.06,
          .doubt = 0.1,
          .pause_s = 1200};
}

Result<Settings> parse_settings(std::string_view changes) {
  constexpr double kValueMax = 1e6;
  Settings settings = default_settings();
  std::map<std::string, double*> fields{{"random_share", &settings.random_share},
                                        {"chosen_share", &settings.chosen_share},
                                        {"ceiling", &settings.ceiling},
                                        {"doubt", &settings.doubt},
                                        {"pause_s", &settings.pause_s},
                                        {"check_delay", &settings.check_delay},
                                        {"frozen_quick_time", &settings.frozen_quick_time}};
  const auto add_dial = [&](const std::string& name, Settings::Dial& dial) {
    fields.insert({{name + ".start", &dial.start}, {name + ".up", &dial.up}, {name + ".down", &dial.down}});
  };
  add_dial("quantiser", settings.quantiser);
  add_dial("following", settings.following);
  while (!changes.empty()) {
    const std::string change(changes.substr(0, changes.find(',')));
    changes.remove_prefix(std::min(change.size() + 1, changes.size()));
    const std::size_t equals = change.find('=');
    const auto field = fields.find(change.substr(0, equals));
    const std::string number = equals == std::string::npos ? "" : change.substr(equals + 1);
    char* end = nullptr;
    const double value = std::strtod(number.c_str(), &end);
    if (field == fields.end() || number.empty() || *end != '\0' || std::isnan(value) || value < 0 || value > kValueMax)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("{}: expected a setting and a number from 0 to {}, such as quantiser.start=24, found '{}'",
                               kSettingsVariable, kValueMax, printable(change))};
    *field->second = value;
  }
  return settings;
}

Result<Settings> settings_of_environment() {
  const char* const changes = std::getenv(kSettingsVariable);
  return parse_settings(changes == nullptr ? "" : changes);
}

}  // namespace tideline::budget
