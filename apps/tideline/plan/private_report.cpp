#include "private_report.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

namespace tideline::app {

std::vector<PrivateRow> private_rows(const PrivateNames& names, const PrivateTraffic& traffic, const PrivateTimes& times) {
  const auto material = [&](const std::string& to, Bytes bytes) {
    return fmt::format("{} -> {} ({})", names.dealer, to, format_bytes(bytes));
  };
  return {{names.dealer + " deals", times.dealer},
          {material(names.device, traffic.device_material), times.device_material, true},
          {names.device + " computes", times.device},
          {material(names.server, traffic.server_material), times.server_material, true},
          {names.server + " computes", times.server},
          {fmt::format("{} <-> {} ({} rounds, {})", names.device, names.server, traffic.rounds,
                       format_bytes(traffic.to_server + traffic.from_server)),
           times.rounds, true}};
}

std::string describe(const PrivateTraffic& traffic) {
  return fmt::format("{} round{}, {} to the server and {} back; from the dealer {} to the device and {} to the server",
                     traffic.rounds, traffic.rounds == 1 ? "" : "s", format_bytes(traffic.to_server),
                     format_bytes(traffic.from_server), format_bytes(traffic.device_material),
                     format_bytes(traffic.server_material));
}

nlohmann::json traffic_json(const PrivateTraffic& traffic) {
  return {{"rounds", traffic.rounds},
          {"to_server_bytes", traffic.to_server},
          {"from_server_bytes", traffic.from_server},
          {"device_material_bytes", traffic.device_material},
          {"server_material_bytes", traffic.server_material}};
}

std::string private_text(const PrivateReport& report) {
  std::string text = fmt::format("each request: {}\n", describe(report.counted));
  if (report.retries > 0) text += fmt::format("retries, each with new material: {}\n", report.retries);
  if (report.different > 0)
    text +=
        fmt::format("DIFFERENT from fixed-point inference in the clear: {} of {} requests\n", report.different, report.compared);
  else if (report.compared > 0)
    text += "identical to fixed-point inference in the clear: every bit of every request\n";
  return text;
}

nlohmann::json private_json(const PrivateReport& report) {
  return {{"predicted", traffic_json(report.predicted)},
          {"counted", traffic_json(report.counted)},
          {"retries", report.retries},
          {"fixed_point_identical", report.compared > 0 ? nlohmann::json(report.different == 0) : nlohmann::json(nullptr)}};
}

}  // namespace tideline::app
