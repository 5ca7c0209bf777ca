// tideline devices: what this host can compute on, and the --device option of other commands.
#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "core/base/device.h"
#include "models/engine/devices.h"
#include "options/device_option.h"

namespace tideline::app {
namespace {

void print_devices_json(const std::vector<DeviceReport>& reports) {
  const auto or_null = [](const std::string& text) { return text.empty() ? nlohmann::json() : nlohmann::json(text); };
  nlohmann::json devices = nlohmann::json::array();
  for (const DeviceReport& each : reports)
    devices.push_back({{"device", each.device},
                       {"usable", each.usable},
                       {"engine", or_null(each.engine)},
                       {"reason", or_null(each.reason)},
                       {"fix", or_null(each.fix)}});
  const nlohmann::json document{{"devices", std::move(devices)}};
  fmt::print("{}\n", document.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
}

void print_devices_table(const Context& context, const std::vector<DeviceReport>& reports) {
  constexpr auto kLeft = report::Table::kLeft;
  report::Table table({{"device", "device", kLeft}, {"usable", "usable", kLeft}, {"engine", "engine", kLeft}});
  for (const DeviceReport& each : reports) {
    table.add({each.device, each.usable ? "yes" : "no", each.engine});
    if (!each.reason.empty()) table.add_note("  why: " + each.reason);
    if (!each.fix.empty()) table.add_note("  fix: " + each.fix);
  }
  print_table(context, table);
}

}  // namespace

CLI::Option* add_device_option(CLI::App& command, std::string& device) {
  const auto take = [&device](const std::string& text) {
    const auto parsed = parse_device(text);
    if (!parsed) CLI::refuse("--device", parsed.error().message);
    device = to_string(*parsed);
  };
  return command
      .add_option_function<std::string>(
          "--device", take, fmt::format("What to compute on: {} (default: cpu; see `tideline devices`)", kDeviceSyntax))
      ->type_name("DEVICE");
}

void add_devices_command(CLI::App& app, Context& context) {
  auto* command = app.add_subcommand("devices", "List the processors and accelerators that this host can use");
  add_output_option(*command, context);
  command->footer(
      "Runs a trial model on each device. For one that cannot be used, prints the reason and the fix.\n"
      "Examples:\n"
      "  tideline devices\n"
      "  tideline devices -o json");
  on_run(*command, context, [&context]() -> Status {
    const std::vector<DeviceReport> reports = list_devices();
    if (context.output == Output::kJson)
      print_devices_json(reports);
    else
      print_devices_table(context, reports);
    return {};
  });
}

}  // namespace tideline::app
