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
void for_each_kept_batch(const std::string& site, const std::string& task, const std::vector<std::string>& fields,
                         const std::function<void(const KeptBatch&)>& visit) {
  for (const std::string& file : alarms::kept_files(site, task))
    if (const Result<series::KeptReadings> kept = read_kept_file(file); kept && kept->fields == fields)
      std::ranges::for_each(kept->batches, visit);
}

// One sensor's batches so far.
struct SensorPast {
  std::set<std::int64_t> starts = {};
  std::int64_t standing_ms = 0, latest_ms = 0;
  std::size_t incident = 0, run = 0;
  double values = 0, calm_values = 0;  // since the latest start

  // Only starts have a time, so the readings between two of them count as evenly spaced.
  bool continues_until(std::int64_t start_ms) const {
    const std::int64_t between_ms = std::abs(start_ms - latest_ms);
    return latest_ms != 0 &&
           Millis(static_cast<double>(between_ms) * calm_values / std::max(values, 1.0)) < answers::kIncidentCalm;
  }
};

}  // namespace

std::string AlarmId::name() const { return subject() + "@" + time_text(start_ms); }

std::vector<KeptAlarm> kept_alarms(const std::string& site, const std::string& task, const std::vector<std::string>& fields,
                                   const std::set<AlarmId>& accepted) {
  std::vector<KeptAlarm> alarms;
  std::map<std::string, SensorPast> sensors;
  for_each_kept_batch(site, task, fields, [&](const KeptBatch& batch) {
    SensorPast& past = sensors[batch.sensor];
    if (batch.alarm_ms != 0 && past.starts.insert(batch.alarm_ms).second) {
      const AlarmId alarm{task, batch.sensor, batch.alarm_ms};
      const bool follows_accepted = accepted.contains({task, batch.sensor, past.latest_ms}) && !accepted.contains(alarm);
      const bool is_new = follows_accepted || !past.continues_until(batch.alarm_ms);
      if (is_new) past.incident = alarms.size();
      if (is_new || past.standing_ms == 0) past.run = alarms.size();
      alarms.push_back({alarm, past.incident, past.run});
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

std::vector<KeptBatch> read_period(const std::string& site, const std::vector<std::string>& fields, std::size_t window,
                                   const std::set<AlarmId>& alarms) {
  const AlarmId& first = *alarms.begin();
  const auto lead = static_cast<std::ptrdiff_t>((window - 1) * fields.size());
  std::vector<KeptBatch> period;
  std::vector<float> before;  // the latest readings that are not in the period, and are normal
  std::int64_t previous_ms = 0;
  const auto is_wanted = [&](std::int64_t start_ms) { return alarms.contains({first.task, first.sensor, start_ms}); };
  for_each_kept_batch(site, first.task, fields, [&](const KeptBatch& batch) {
    if (batch.sensor != first.sensor) return;
    const std::int64_t last_ms = std::exchange(previous_ms, batch.alarm_ms);
    if (is_wanted(batch.alarm_ms)) {
      if (last_ms != batch.alarm_ms || period.empty())
        period.push_back({batch.sensor, batch.alarm_ms, std::exchange(before, {})});
      period.back().values.insert(period.back().values.end(), batch.values.begin(), batch.values.end());
    } else if (batch.alarm_ms == 0) {
      before.insert(before.end(), batch.values.begin(), batch.values.end());
      before.erase(before.begin(), before.end() - std::min(lead, std::ssize(before)));
    } else {
      before.clear();
      if (!is_wanted(last_ms) || batch.alarm_ms < last_ms) return;
      // A mild fault begins up to a window before its alarm.
      std::vector<float>& values = period.back().values;
      values.erase(values.end() - std::clamp<std::ptrdiff_t>(std::ssize(values) - lead - std::ssize(fields), 0, lead),
                   values.end());
    }
  });
  return period;
}

}  // namespace tideline::accepted
