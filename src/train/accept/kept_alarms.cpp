#include "train/accept/kept_alarms.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <map>
#include <set>
#include <utility>

#include "core/platform/wall_time.h"
#include "runtime/alarms/reading_archive.h"
#include "runtime/sinks/incident.h"
#include "train/accept/refit.h"

namespace tideline::accepted {
namespace {

using series::KeptBatch;

// The site may be writing one file and deleting another, so what cannot be read is skipped.
void for_each_kept_batch(const std::string& site, const Period& of, const std::function<void(const KeptBatch&)>& visit) {
  for (const std::string& file : alarms::kept_files(site, of.task))
    if (const Result<series::KeptReadings> kept = read_kept_file(file); kept && kept->fields == of.fields)
      std::ranges::for_each(kept->batches, visit);
}

// One sensor's batches so far.
struct SensorPast {
  std::set<std::int64_t> starts = {};
  std::int64_t standing_ms = 0, latest_ms = 0;
  std::size_t incident = 0;
  double values = 0, calm_values = 0;  // since the latest start

  // Only starts have a time, so the readings between two of them count as evenly spaced.
  bool continues_until(std::int64_t start_ms) const {
    const std::int64_t between_ms = std::abs(start_ms - latest_ms);
    return latest_ms != 0 &&
           Millis(static_cast<double>(between_ms) * calm_values / std::max(values, 1.0)) < answers::kIncidentCalm;
  }
};

}  // namespace

std::string Period::name() const { return subject() + "@" + time_text(batch.alarm_ms); }

std::vector<KeptAlarm> kept_alarms(const std::string& site, const std::string& task, const std::vector<std::string>& fields) {
  std::vector<KeptAlarm> alarms;
  std::map<std::string, SensorPast> sensors;
  for_each_kept_batch(site, {task, fields, {}}, [&](const KeptBatch& batch) {
    const bool has_past = sensors.contains(batch.sensor);
    SensorPast& past = sensors[batch.sensor];
    if (batch.alarm_ms != 0 && past.starts.insert(batch.alarm_ms).second) {
      if (!past.continues_until(batch.alarm_ms)) past.incident = alarms.size();
      alarms.push_back({{task, fields, {batch.sensor, batch.alarm_ms}}, past.incident, has_past, past.standing_ms});
      past.latest_ms = batch.alarm_ms;
      past.values = 0;
    }
    const auto count = static_cast<double>(batch.values.size());
    past.values += count;
    past.calm_values = batch.alarm_ms == 0 ? past.calm_values + count : 0;
    past.standing_ms = batch.alarm_ms;
  });
  return alarms;
}

void read_periods(const std::string& site, std::size_t window, std::vector<KeptAlarm>& alarms) {
  const Period& first = alarms.front();
  const auto whole = static_cast<std::ptrdiff_t>(window * first.fields.size());
  const std::ptrdiff_t lead = whole - std::ssize(first.fields);
  std::map<std::int64_t, std::vector<float>*> periods;
  for (KeptAlarm& alarm : alarms) periods[alarm.batch.alarm_ms] = &alarm.batch.values;
  std::vector<float> recent;
  std::int64_t previous_ms = 0;
  for_each_kept_batch(site, first, [&](const KeptBatch& batch) {
    if (batch.sensor != first.batch.sensor) return;
    // A mild fault begins up to a window before its alarm.
    if (periods.contains(previous_ms) && batch.alarm_ms > previous_ms) {
      std::vector<float>& values = *periods.at(previous_ms);
      values.erase(values.end() - std::clamp<std::ptrdiff_t>(std::ssize(values) - whole, 0, lead), values.end());
    }
    previous_ms = batch.alarm_ms;
    if (periods.contains(batch.alarm_ms)) {
      std::vector<float>& values = *periods.at(batch.alarm_ms);
      if (values.empty()) values = recent;
      values.insert(values.end(), batch.values.begin(), batch.values.end());
    }
    recent.insert(recent.end(), batch.values.begin(), batch.values.end());
    recent.erase(recent.begin(), recent.end() - std::min(lead, std::ssize(recent)));
  });
}

}  // namespace tideline::accepted
