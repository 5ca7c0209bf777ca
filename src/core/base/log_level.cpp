#include "core/base/log_level.h"

#include <algorithm>
#include <array>
#include <atomic>

#include <fmt/format.h>

#include "core/base/check.h"

namespace tideline {
namespace {

struct NamedLogLevel {
  std::string_view name;
  LogLevel level;
};

constexpr auto kNamedLogLevels = std::to_array<NamedLogLevel>(
    {{"debug", LogLevel::kDebug}, {"info", LogLevel::kInfo}, {"warning", LogLevel::kWarning}, {"error", LogLevel::kError}});

std::atomic<const NamedLogLevel*> chosen_log_level = nullptr;

}  // namespace

std::vector<std::string> log_level_names() {
  std::vector<std::string> names;
  for (const NamedLogLevel& each : kNamedLogLevels) names.emplace_back(each.name);
  return names;
}

void choose_log_level(std::string_view name) {
  const auto found = std::ranges::find(kNamedLogLevels, name, &NamedLogLevel::name);
  TIDELINE_CHECK(found != kNamedLogLevels.end());
  chosen_log_level = &*found;
  set_log_level(found->level);
}

void set_default_log_level(LogLevel level) {
  if (chosen_log_level == nullptr) set_log_level(level);
}

void pass_on_log_level(std::vector<std::string>& words) {
  if (const NamedLogLevel* const chosen = chosen_log_level) words.push_back(fmt::format("{}={}", kLogLevelFlag, chosen->name));
}

}  // namespace tideline
