#include "train/accept/accepted_periods.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <set>
#include <utility>

#include <fmt/ranges.h>

#include "control/site/folder.h"
#include "core/base/text.h"
#include "core/platform/command_folder.h"
#include "core/platform/files.h"
#include "train/accept/kept_alarms.h"
#include "train/accept/refit.h"

namespace tideline::accepted {
namespace {

namespace fs = std::filesystem;
using series::KeptBatch;

template <class Named>
Error not_among(const std::vector<Named>& periods, const std::string& problem) {
  constexpr std::size_t kListedMax = 10;
  std::vector<std::string> names;
  for (const Period& period : std::span(periods).last(std::min(kListedMax, periods.size())))
    names.push_back(printable(period.name(), 400));
  return {ErrorCode::kNotFound, names.empty() ? problem : fmt::format("{}; the latest are {}", problem, fmt::join(names, ", "))};
}

Result<std::vector<Period>> accepted_periods(const std::string& site) {
  std::set<fs::path> files;
  std::error_code error;
  for (fs::directory_iterator each(fs::path(site) / series::kAcceptedFolder, error), end; !error && each != end;
       each.increment(error))
    if (each->path().extension() == series::kKeptReadingsExtension) files.insert(each->path());
  std::vector<Period> periods;
  for (const fs::path& file : files) {
    TIDELINE_TRY(series::KeptReadings kept, read_kept_file(file.string()));
    if (kept.batches.size() != 1)
      return Error{ErrorCode::kInvalidArgument, printable(file.string(), 400) + " is damaged: delete it"};
    periods.push_back({split(file.filename().string(), '+').front(), std::move(kept.fields), std::move(kept.batches.front())});
  }
  return periods;
}

// The name of an alarm, without the + that stands for its incident.
std::string alarm_in(const std::string& word) {
  return word.ends_with('+') && word.find('@') != std::string::npos ? word.substr(0, word.size() - 1) : word;
}

// The alarm or the incident that the word names, with its readings.
Result<std::vector<KeptAlarm>> kept_periods(const std::string& site, const std::string& task, const SignalSection& input,
                                            const std::string& word) {
  constexpr std::int64_t kRecentMs = 86'400'000;
  const std::vector<KeptAlarm> alarms = kept_alarms(site, task, input.field_names);
  const std::string name = alarm_in(word);
  const auto latest = std::find_if(alarms.rbegin(), alarms.rend(), [&](const Period& each) { return each.is_named(name); });
  if (latest == alarms.rend())
    return not_among(alarms,
                     fmt::format("the site has no readings of an alarm '{}' (they are written every 5 s, and kept within {})",
                                 printable(word, 400), series::kKeptQuotaFile));
  const bool is_incident = name != word || word == latest->subject();
  std::vector<KeptAlarm> chosen, others;
  for (const KeptAlarm& each : alarms) {
    const bool is_accepted = site::has(site, each.file());
    if (is_incident ? each.incident == latest->incident : &each == &*latest) {
      if (each.has_start || !is_accepted || &each == &*latest) chosen.push_back(each);
    } else if (each.is_named(name) && each.batch.alarm_ms >= latest->batch.alarm_ms - kRecentMs && !is_accepted) {
      others.push_back(each);
    }
  }
  read_periods(site, input.length, chosen);
  if (std::ranges::any_of(chosen, [](const KeptAlarm& each) { return !each.has_start || each.batch.values.empty(); }))
    return Error{ErrorCode::kNotFound,
                 fmt::format("the start of this alarm is no longer kept within {}, so its readings may include an earlier fault; "
                             "add the period to the recording and train the model again",
                             series::kKeptQuotaFile)};
  if (const Period previous{task, {}, {latest->batch.sensor, chosen.front().during_ms}};
      previous.batch.alarm_ms != 0 && !site::has(site, previous.file()))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("this alarm began during the alarm {}, whose fault the model would learn too; "
                             "if that was also normal, append + to accept the whole incident",
                             printable(previous.name(), 400))};
  // The owner may not have been notified of the latest alarm yet, and mean the one before it.
  if (!site::has(site, latest->file())) others.push_back(*latest);
  if (others.size() < 2) return chosen;
  return not_among(others,
                   fmt::format("'{}' matches several recent alarms: name one with its start, and append + for its incident",
                               printable(word, 400)));
}

// The files of all alarms that share an incident with this one.
std::set<std::string> files_of_incident(const std::string& site, const Period& period) {
  const std::vector<KeptAlarm> alarms = kept_alarms(site, period.task, period.fields);
  const auto own = std::ranges::find(alarms, period.file(), &Period::file);
  std::set<std::string> files;
  for (const KeptAlarm& each : alarms)
    if (own != alarms.end() && each.incident == own->incident) files.insert(each.file());
  return files;
}

const fleet::FleetModel* model_of(const fleet::Fleet& fleet, const std::string& task) {
  const auto found = std::ranges::find(fleet.tasks, task, &fleet::FleetTask::name);
  return found == fleet.tasks.end() ? nullptr : &fleet.models[found->model];
}

Result<std::vector<KeptBatch>> periods_of(const std::string& site, const fleet::Fleet& fleet, const fleet::FleetModel& model,
                                          const Refit& refit) {
  TIDELINE_TRY(std::vector<Period> all, accepted_periods(site));
  std::vector<KeptBatch> periods;
  for (Period& period : all)
    if (model_of(fleet, period.task) == &model && period.fields == refit.input.field_names)
      periods.push_back(std::move(period.batch));
  return periods;
}

// With enough digits for a narrow range far from zero.
std::string range_text(const std::pair<double, double>& range) {
  const auto [low, high] = range;
  const double size = std::max(std::abs(low), std::abs(high));
  const double ratio = std::max({size / (high - low), size / 100, 1.0});
  const int digits = static_cast<int>(std::min(7.0, 2 + std::ceil(std::log10(ratio))));
  return fmt::format("{:.{}g} to {:.{}g}", low, digits, high, digits);
}

Status fit_again(site::FolderEdit& edit, const fleet::Fleet& fleet, const fleet::FleetModel& model, const Refit& refit,
                 Notes& notes) {
  TIDELINE_TRY(const std::vector<KeptBatch> periods, periods_of(edit.view(), fleet, model, refit));
  TIDELINE_TRY(const FittedModel fitted, refit.fit_with(periods));
  if (const auto present = read_file(model.file, fitted.onnx.size()); periods.empty() && present && *present == fitted.onnx)
    return {};
  const std::string name = edit.name_of(model.file).value_or("");
  if (name.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the model {} is outside the site: `tideline watch MODEL --site DIR` copies it", model.name)};
  TIDELINE_CHECK_OK(edit.write(name, fitted.onnx));
  notes.push_back(fmt::format("the model {} is fitted to its recording and {} accepted period{}", model.name, periods.size(),
                              periods.size() == 1 ? "" : "s"));
  TIDELINE_TRY(const std::vector<KeptBatch> earlier, periods_of(edit.folder(), fleet, model, refit));
  if (earlier == periods) return {};
  const Result<FittedModel> before = refit.fit_with(earlier);
  for (std::size_t i = 0; before && i < fitted.ranges.size(); ++i)
    notes.push_back(fmt::format("{}: a normal average was {}, and is now {}", printable(refit.input.field_names[i], 200),
                                range_text(before->ranges[i]), range_text(fitted.ranges[i])));
  return {};
}

}  // namespace

Result<Notes> accept_period(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm) {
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
  TIDELINE_TRY(const std::vector<KeptAlarm> periods, kept_periods(edit.folder(), task, refit->input, alarm));
  std::size_t readings = 0;
  for (const Period& period : periods) {
    TIDELINE_CHECK_OK(
        edit.write(period.file(), series::write_kept_readings({.fields = period.fields, .batches = {period.batch}})));
    readings += period.batch.values.size() / period.fields.size();
  }
  const std::string name = printable(periods.front().name(), 400) + (periods.size() > 1 ? "+" : "");
  Notes notes{fmt::format("accepted {} readings of {} alarm{} as normal; --unset accept={} undoes it", readings, periods.size(),
                          periods.size() == 1 ? "" : "s", suggested_word(name))};
  TIDELINE_CHECK_OK(fit_again(edit, fleet, *model, *refit, notes));
  return notes;
}

Result<Notes> withdraw_periods(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm) {
  TIDELINE_TRY(const std::vector<Period> periods, accepted_periods(edit.folder()));
  std::set<std::string> files;
  for (const Period& period : periods) {
    if (!alarm.empty() && alarm != period.task && !period.is_named(alarm_in(alarm))) continue;
    if (files.insert(period.file()).second && alarm_in(alarm) != alarm) files.merge(files_of_incident(edit.folder(), period));
  }
  for (const std::string& file : files) TIDELINE_CHECK_OK(edit.remove(file));
  // 1.2.0 may have deleted a period and left its fit.
  Result<Notes> notes = alarm.empty() || !files.empty() ? apply_periods(edit, fleet) : Notes();
  if (notes && !edit.has_changes()) return not_among(periods, "the site has no such accepted period");
  if (notes && !files.empty())
    notes->push_back(
        fmt::format("{} no longer accepted", files.size() == 1 ? "1 period is" : fmt::format("{} periods are", files.size())));
  return notes;
}

// A model's file may still have the fit of a task that has left it, so once a site has accepted anything, all are derived anew.
Result<Notes> apply_periods(site::FolderEdit& edit, const fleet::Fleet& fleet) {
  Notes notes;
  if (!site::has(edit.folder(), series::kAcceptedFolder)) return notes;
  TIDELINE_TRY(const std::vector<Period> periods, accepted_periods(edit.folder()));
  for (const fleet::FleetModel& model : fleet.models) {
    const bool has_periods =
        std::ranges::any_of(periods, [&](const Period& period) { return model_of(fleet, period.task) == &model; });
    if (!has_periods && (!edit.name_of(model.file) || !model.variant.empty())) continue;
    const Result<Refit> refit = Refit::open(model.file, model.config);
    if (refit)
      TIDELINE_CHECK_OK(fit_again(edit, fleet, model, *refit, notes));
    else if (has_periods && refit.error().code != ErrorCode::kUnsupported)
      return refit.error();
  }
  return notes;
}

}  // namespace tideline::accepted
