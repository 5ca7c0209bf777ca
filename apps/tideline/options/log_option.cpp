#include "log_option.h"

#include "core/base/log_level.h"

namespace tideline::app {

void add_log_level_option(CLI::App& command) {
  command
      .add_option_function<std::string>(std::string(kLogLevelFlag), choose_log_level,
                                        "Lowest severity to log, also in the processes that this one starts (default: info)")
      ->check(CLI::IsMember(log_level_names()))
      ->type_name("LEVEL");
}

}  // namespace tideline::app
