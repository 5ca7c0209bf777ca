#include "control/dashboard/accepted_list.h"

#include <filesystem>
#include <set>
#include <tuple>
#include <utility>

#include "core/platform/file_stamp.h"
#include "core/series/kept_readings.h"

namespace tideline::page {

void AcceptedList::read_with(Read read) {
  const std::lock_guard lock(mutex_);
  read_ = std::move(read);
}

nlohmann::json AcceptedList::of(const std::string& site) {
  std::string stamps;
  std::error_code error;
  for (std::filesystem::directory_iterator each(std::filesystem::path(site) / series::kAcceptedFolder, error), end;
       !error && each != end; each.increment(error))
    stamps += file_stamp(each->path()) + "\n";
  const std::lock_guard lock(mutex_);
  if (read_ && std::exchange(stamps_, stamps) != stamps) periods_ = read_(site);
  return periods_;
}

void AcceptedList::add_to(nlohmann::json& reply, const std::string& site) {
  if (std::error_code ignored; !std::filesystem::exists(std::filesystem::path(site) / series::kKeptFolder, ignored)) return;
  std::set<std::tuple<std::string, std::string, std::int64_t>> alarms;
  for (const nlohmann::json& period : reply["accepted"] = of(site))
    for (const nlohmann::json& start_ms : period.value("alarms", nlohmann::json()))
      alarms.emplace(period.value("task", ""), period.value("sensor", ""), start_ms.get<std::int64_t>());
  for (nlohmann::json& row : reply["sensors"]) {
    if (!row.contains("alerts")) continue;
    for (nlohmann::json& alert : row["alerts"])
      if (alert.contains("reason"))
        alert["accepted"] =
            alarms.contains({row.value("task", ""), row.value("sensor", ""), alert["start_ms"].get<std::int64_t>()});
  }
}

}  // namespace tideline::page
