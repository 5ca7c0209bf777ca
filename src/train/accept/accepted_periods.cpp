#include "train/accept/accepted_periods.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <utility>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "control/site/folder.h"
#include "core/base/text.h"
#include "train/accept/refit.h"

namespace tideline::accepted {
namespace {

namespace fs = std::filesystem;

Error not_among(const std::vector<AlarmId>& alarms, const std::string& problem) {
  constexpr std::size_t kListedMax = 10;
  std::vector<std::string> names;
  for (const AlarmId& alarm : std::span(alarms).last(std::min(kListedMax, alarms.size())))
    names.push_back(printable(alarm.name(), 400));
  return {ErrorCode::kNotFound, names.empty() ? problem : fmt::format("{}; the latest are {}", problem, fmt::join(names, ", "))};
}

Period period_of(const std::string& task, series::KeptReadings kept) {
  Period period{.kept = std::move(kept)};
  for (const series::KeptBatch& batch : period.kept.batches) period.alarms.insert({task, batch.sensor, batch.alarm_ms});
  period.file = series::accepted_file(task, period.first().sensor, period.first().start_ms);
  return period;
}

std::vector<Result<Period>> read_accepted_files(const std::string& site) {
  std::set<fs::path> files;
  std::error_code error;
  for (fs::directory_iterator each(fs::path(site) / series::kAcceptedFolder, error), end; !error && each != end;
       each.increment(error))
    if (each->path().extension() == series::kKeptReadingsExtension) files.insert(each->path());
  std::vector<Result<Period>> periods;
  for (const fs::path& file : files) {
    Result<series::KeptReadings> kept = read_kept_file(file.string());
    if (!kept) {
      periods.emplace_back(kept.error());
    } else if (kept->batches.empty() || !kept->is_whole) {
      periods.emplace_back(Error{ErrorCode::kInvalidArgument, printable(file.string(), 400) + " is damaged: delete it"});
    } else {
      periods.emplace_back(period_of(split(file.filename().string(), '+').front(), std::move(*kept)));
      periods.back()->file = series::kAcceptedFolder / file.filename();
    }
  }
  return periods;
}

// The name of an alarm, without the + that stands for its incident.
std::string alarm_in(const std::string& word) {
  return word.ends_with('+') && word.find('@') != std::string::npos ? word.substr(0, word.size() - 1) : word;
}

// The incident that the word names. Or the alarm, with those during which it began, since its readings have their levels too.
Result<std::set<AlarmId>> named_alarms(const std::vector<KeptAlarm>& alarms, const std::set<AlarmId>& accepted,
                                       const std::string& word) {
  constexpr std::int64_t kRecentMs = 86'400'000;
  const std::string name = alarm_in(word);
  const auto latest = std::find_if(alarms.rbegin(), alarms.rend(), [&](const AlarmId& each) { return each.is_named(name); });
  if (latest == alarms.rend())
    return not_among({alarms.begin(), alarms.end()}, fmt::format("the site has no readings of an alarm '{}' within {}",
                                                                 printable(word, 400), series::kKeptQuotaFile));
  const bool is_incident = name != word || word == latest->subject();
  std::set<AlarmId> chosen;
  std::vector<AlarmId> others;
  for (const KeptAlarm& each : alarms) {
    const bool is_chosen = is_incident ? each.incident == latest->incident : each.run == latest->run && &each <= &*latest;
    if (is_chosen) chosen.insert(each);
    // The owner may not have been notified of the latest alarm yet, and mean the one before it.
    if ((!is_incident || !is_chosen || &each == &*latest) && each.is_named(name) &&
        each.start_ms >= latest->start_ms - kRecentMs && !accepted.contains(each))
      others.push_back(each);
  }
  if (others.size() < 2) return chosen;
  return not_among(others,
                   fmt::format("'{}' matches several recent alarms: name one with its start, and append + for its incident",
                               printable(word, 400)));
}

const fleet::FleetModel* model_of(const fleet::Fleet& fleet, const std::string& task) {
  const auto found = std::ranges::find(fleet.tasks, task, &fleet::FleetTask::name);
  return found == fleet.tasks.end() ? nullptr : &fleet.models[found->model];
}

// With enough digits for a narrow range far from zero.
std::string range_text(double low, double high) {
  const double size = std::max(std::abs(low), std::abs(high));
  const double ratio = std::max({size / (high - low), size / 100, 1.0});
  const int digits = static_cast<int>(std::min(7.0, 2 + std::ceil(std::log10(ratio))));
  return fmt::format("{:.{}g} to {:.{}g}", low, digits, high, digits);
}

// "flow 57 to 63, the variation of heat". A new level also changes relations, which then go without saying.
std::string changes_text(std::vector<train::AcceptedChange> changes, const std::vector<std::string>& fields) {
  constexpr std::size_t kNamedMax = 8;
  const std::vector<train::AcceptedChange> all = changes;
  std::erase_if(changes, [&](const train::AcceptedChange& change) {
    return change.check != ReasonCheck::kLevel && std::ranges::any_of(all, [&](const train::AcceptedChange& other) {
             return other.check == ReasonCheck::kLevel && (other.field == change.field || change.check == ReasonCheck::kRelation);
           });
  });
  // A relation fails for each of its fields.
  const auto is_relation = [](const train::AcceptedChange& change) { return change.check == ReasonCheck::kRelation; };
  std::vector<std::string> parts;
  if (std::ranges::count_if(changes, is_relation) > 1) {
    std::erase_if(changes, is_relation);
    parts.emplace_back("this relation between the fields");
  }
  for (const train::AcceptedChange& each : std::span(changes).first(std::min(kNamedMax, changes.size()))) {
    const std::string& field = fields[each.field];
    parts.push_back(each.check == ReasonCheck::kLevel       ? fmt::format("{} {}", field, range_text(each.low, each.high))
                    : each.check == ReasonCheck::kVariation ? "this variation of " + field
                    : each.check == ReasonCheck::kStuck     ? "a constant " + field
                                                            : "this relation of " + field);
  }
  if (changes.size() > kNamedMax) parts.push_back(fmt::format("and {} more", changes.size() - kNamedMax));
  return fmt::format("{}", fmt::join(parts, ", "));
}

}  // namespace

nlohmann::json Period::json() const {
  nlohmann::json json{{"name", first().name()}, {"task", first().task}, {"start_ms", first().start_ms}};
  if (!first().sensor.empty()) json["sensor"] = first().sensor;
  if (!kept.normal.empty()) json["normal"] = kept.normal;
  for (const AlarmId& alarm : alarms) json["alarms"].push_back(alarm.start_ms);
  std::size_t values = 0;
  for (const series::KeptBatch& batch : kept.batches) values += batch.values.size();
  json["readings"] = values / kept.fields.size();
  return json;
}

Result<std::vector<Period>> accepted_periods(const std::string& site) {
  std::vector<Period> periods;
  for (Result<Period>& period : read_accepted_files(site)) {
    TIDELINE_TRY(periods.emplace_back(), std::move(period));
  }
  return periods;
}

nlohmann::json periods_json(const std::string& site) {
  nlohmann::json list = nlohmann::json::array();
  for (const Result<Period>& period : read_accepted_files(site))
    list.push_back(period ? period->json() : nlohmann::json{{"error", period.error().message}});
  return list;
}

Result<Period> accept_period(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm) {
  const std::string task = alarm.substr(0, alarm.find_first_of("/@"));
  const fleet::FleetModel* const model = model_of(fleet, task);
  if (model == nullptr)
    return Error{ErrorCode::kNotFound,
                 fmt::format("expected TASK[/SENSOR][@START], but the site has no task '{}'", printable(task))};
  if (std::ranges::find(fleet.tasks, task, &fleet::FleetTask::name)->frames.is_on_node())
    return Error{ErrorCode::kUnsupported,
                 fmt::format("task {}: a node reads its source, so the site keeps no readings to accept; "
                             "add the period to the recording and train the model again",
                             task)};
  const Result<Refit> refit = Refit::open(model->file, model->config);
  if (!refit) return with_context(refit.error(), "task " + task);
  const std::vector<std::string>& fields = refit->input.field_names;
  TIDELINE_TRY(const std::vector<Period> earlier, accepted_periods(edit.folder()));
  std::set<AlarmId> accepted;
  for (const Period& period : earlier) accepted.insert(period.alarms.begin(), period.alarms.end());
  TIDELINE_TRY(const std::set<AlarmId> alarms, named_alarms(kept_alarms(edit.folder(), task, fields, accepted), accepted, alarm));
  series::KeptReadings kept{.fields = fields, .batches = read_period(edit.folder(), fields, refit->input.length, alarms)};
  if (kept.batches.empty()) return Error{ErrorCode::kNotFound, "the readings of this alarm are no longer kept"};
  TIDELINE_TRY(const Refit::Fitted alone, refit->fit_with({kept.batches}));
  kept.normal = changes_text(alone.changes, fields);
  Period period = period_of(task, std::move(kept));
  // The same alarms again have more readings by now, unless the quota has deleted some.
  for (const Period& other : earlier) {
    if (other.file == period.file && other.json()["readings"] > period.json()["readings"]) return other;
    if (other.file != period.file && std::ranges::includes(period.alarms, other.alarms))
      TIDELINE_CHECK_OK(edit.remove(other.file));
  }
  TIDELINE_CHECK_OK(edit.write(period.file, series::write_kept_readings(period.kept)));
  TIDELINE_CHECK_OK(apply_periods(edit, fleet));
  return period;
}

Result<std::vector<Period>> withdraw_periods(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm) {
  TIDELINE_TRY(std::vector<Period> periods, accepted_periods(edit.folder()));
  std::vector<AlarmId> listed;
  for (const Period& period : periods) listed.push_back(period.first());
  const auto is_named = [&](const AlarmId& each) {
    return alarm.empty() || alarm == each.task || each.is_named(alarm_in(alarm));
  };
  std::erase_if(periods, [&](const Period& period) { return std::ranges::none_of(period.alarms, is_named); });
  for (const Period& period : periods) TIDELINE_CHECK_OK(edit.remove(period.file));
  // 1.2.0 may have deleted a period and left its fit.
  if (alarm.empty() || !periods.empty()) TIDELINE_CHECK_OK(apply_periods(edit, fleet));
  if (!edit.has_changes()) return not_among(listed, "the site has no such accepted period");
  return periods;
}

// A model's file may still have the fit of a task that has left it, so once a site has accepted anything, all are derived anew.
Status apply_periods(site::FolderEdit& edit, const fleet::Fleet& fleet) {
  if (!site::has(edit.view(), series::kAcceptedFolder)) return {};
  TIDELINE_TRY(const std::vector<Period> all, accepted_periods(edit.view()));
  for (const fleet::FleetModel& model : fleet.models) {
    const auto is_its_own = [&](const Period& period) { return model_of(fleet, period.first().task) == &model; };
    const bool has_periods = std::ranges::any_of(all, is_its_own);
    const std::optional<std::string> name = edit.name_of(model.file);
    if (!has_periods && (!name || !model.variant.empty())) continue;
    const Result<Refit> refit = Refit::open(model.file, model.config);
    if (!refit && has_periods && refit.error().code != ErrorCode::kUnsupported) return refit.error();
    if (!refit) continue;
    if (!name)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("the model {} is outside the site: `tideline watch MODEL --site DIR` copies it", model.name)};
    Refit::Periods periods;
    for (const Period& period : all)
      if (is_its_own(period) && period.kept.fields == refit->input.field_names) periods.push_back(period.kept.batches);
    TIDELINE_TRY(const Refit::Fitted fitted, refit->fit_with(periods));
    TIDELINE_CHECK_OK(edit.write(*name, fitted.onnx));
  }
  return {};
}

}  // namespace tideline::accepted
