#include "train/accept/accepted_periods.h"

#include <algorithm>
#include <filesystem>
#include <functional>
#include <set>
#include <utility>

#include <fmt/ranges.h>

#include "control/site/folder.h"
#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "runtime/alarms/reading_archive.h"
#include "train/accept/refit.h"

namespace tideline::accepted {
namespace {

namespace fs = std::filesystem;
using series::KeptBatch;

struct Period {
  std::string task;
  std::vector<std::string> fields;
  KeptBatch batch;

  std::string subject() const { return batch.sensor.empty() ? task : task + "/" + batch.sensor; }
  std::string name() const { return subject() + "@" + time_text(batch.alarm_ms); }
  std::string file() const { return series::accepted_file(task, batch.sensor, batch.alarm_ms); }
  // The start may be shortened, as to its day.
  bool is_named(const std::string& word) const {
    return word == subject() || (word.size() > subject().size() && name().starts_with(word));
  }
};

Error not_among(const std::vector<Period>& periods, const std::string& problem) {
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

// The site may be writing one file and deleting another, so what cannot be read is skipped.
void for_each_kept_batch(const std::string& site, const Period& of, const std::function<void(const KeptBatch&)>& visit) {
  for (const std::string& file : alarms::kept_files(site, of.task))
    if (const Result<series::KeptReadings> kept = read_kept_file(file); kept && kept->fields == of.fields)
      std::ranges::for_each(kept->batches, visit);
}

// The owner may not have been notified of the latest alarm yet, and mean the one before it.
Status check_unambiguous(const std::string& site, std::vector<Period> alarms, const Period& latest, const std::string& word) {
  constexpr std::int64_t kRecentMs = 86'400'000;
  std::erase_if(alarms, [&](const Period& each) {
    std::error_code ignored;
    return !each.is_named(word) || each.batch.alarm_ms < latest.batch.alarm_ms - kRecentMs ||
           fs::exists(fs::path(site) / each.file(), ignored);
  });
  if (alarms.size() < 2) return {};
  return not_among(alarms, fmt::format("'{}' matches several recent alarms: name one with its start", printable(word, 400)));
}

// With the window that raised the alarm, and without a newer alarm and the window that raised that one.
Result<Period> kept_period(const std::string& site, const std::string& task, const SignalSection& input,
                           const std::string& word) {
  const Period any{task, input.field_names, {}};
  std::vector<Period> alarms;
  std::set<std::pair<std::string, std::int64_t>> seen;
  for_each_kept_batch(site, any, [&](const KeptBatch& batch) {
    if (batch.alarm_ms != 0 && seen.emplace(batch.sensor, batch.alarm_ms).second)
      alarms.push_back({task, any.fields, {batch.sensor, batch.alarm_ms}});
  });
  const auto found = std::find_if(alarms.rbegin(), alarms.rend(), [&](const Period& each) { return each.is_named(word); });
  if (found == alarms.rend())
    return not_among(alarms,
                     fmt::format("the site has no readings of an alarm '{}' (they are written every 5 s, and kept within {})",
                                 printable(word, 400), series::kKeptQuotaFile));
  Period period = *found;
  std::vector<float>& values = period.batch.values;
  const auto lead = static_cast<std::ptrdiff_t>((input.length - 1) * any.fields.size());
  const std::ptrdiff_t window = lead + std::ssize(any.fields);
  bool has_lead = false, has_begun = false, was_own = false;
  Period previous{task, {}, {period.batch.sensor}};
  for_each_kept_batch(site, any, [&](const KeptBatch& batch) {
    if (batch.sensor != period.batch.sensor) return;
    const bool is_own = batch.alarm_ms == period.batch.alarm_ms;
    // A mild fault begins up to a window before its alarm.
    if (std::exchange(was_own, is_own) && batch.alarm_ms > period.batch.alarm_ms)
      values.erase(values.end() - std::clamp<std::ptrdiff_t>(std::ssize(values) - window, 0, lead), values.end());
    if (has_begun && !is_own) return;
    values.insert(values.end(), batch.values.begin(), batch.values.end());
    has_begun = is_own;
    if (has_begun) return;
    has_lead = true;
    previous.batch.alarm_ms = batch.alarm_ms;
    values.erase(values.begin(), values.end() - std::min(lead, std::ssize(values)));
  });
  if (!has_lead || !has_begun)
    return Error{ErrorCode::kNotFound,
                 fmt::format("the start of this alarm is no longer kept within {}, so its readings may include an earlier fault; "
                             "add the period to the recording and train the model again",
                             series::kKeptQuotaFile)};
  if (std::error_code ignored; previous.batch.alarm_ms != 0 && !fs::exists(fs::path(site) / previous.file(), ignored))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("this alarm began during the alarm {}, whose fault the model would learn too; "
                             "if that was also normal, accept it first",
                             printable(previous.name(), 400))};
  TIDELINE_CHECK_OK(check_unambiguous(site, std::move(alarms), period, word));
  return period;
}

const fleet::FleetModel* model_of(const fleet::Fleet& fleet, const std::string& task) {
  const auto found = std::ranges::find(fleet.tasks, task, &fleet::FleetTask::name);
  return found == fleet.tasks.end() ? nullptr : &fleet.models[found->model];
}

// Returns a note.
Result<std::string> fit_again(site::FolderEdit& edit, const fleet::Fleet& fleet, const fleet::FleetModel& model,
                              const Refit& refit) {
  const std::string name = edit.name_of(model.file).value_or("");
  if (name.empty())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the model {} is outside the site: `tideline watch MODEL --site DIR` copies it", model.name)};
  TIDELINE_TRY(std::vector<Period> all, accepted_periods(edit.view()));
  std::vector<KeptBatch> periods;
  for (Period& period : all)
    if (model_of(fleet, period.task) == &model && period.fields == refit.input.field_names)
      periods.push_back(std::move(period.batch));
  TIDELINE_TRY(const std::string onnx, refit.onnx_with(periods));
  TIDELINE_CHECK_OK(edit.write(name, onnx));
  return fmt::format("the model {} is fitted to its recording and {} accepted period{}", model.name, periods.size(),
                     periods.size() == 1 ? "" : "s");
}

// A task may since have been removed, or have got another kind of model.
Result<Notes> fit_models_of(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::vector<Period>& periods) {
  Notes notes;
  for (const fleet::FleetModel& model : fleet.models) {
    if (std::ranges::none_of(periods, [&](const Period& period) { return model_of(fleet, period.task) == &model; })) continue;
    const Result<Refit> refit = Refit::open(model.file, model.config);
    if (!refit && refit.error().code == ErrorCode::kUnsupported) continue;
    if (!refit) return refit.error();
    TIDELINE_TRY(notes.emplace_back(), fit_again(edit, fleet, model, *refit));
  }
  return notes;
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
  TIDELINE_TRY(const Period period, kept_period(edit.folder(), task, refit->input, alarm));
  TIDELINE_CHECK_OK(edit.write(period.file(), series::write_kept_readings({.fields = period.fields, .batches = {period.batch}})));
  TIDELINE_TRY(const std::string fitted, fit_again(edit, fleet, *model, *refit));
  return Notes{fmt::format("accepted {} readings of {} as normal; --unset accept=ALARM undoes it",
                           period.batch.values.size() / period.fields.size(), printable(period.name(), 400)),
               fitted};
}

Result<Notes> withdraw_periods(site::FolderEdit& edit, const fleet::Fleet& fleet, const std::string& alarm) {
  TIDELINE_TRY(std::vector<Period> periods, accepted_periods(edit.folder()));
  const auto stays = [&](const Period& period) { return !alarm.empty() && alarm != period.task && !period.is_named(alarm); };
  if (std::ranges::all_of(periods, stays)) return not_among(periods, "the site has no such accepted period");
  std::erase_if(periods, stays);
  for (const Period& period : periods) TIDELINE_CHECK_OK(edit.remove(period.file()));
  return fit_models_of(edit, fleet, periods);
}

Result<Notes> apply_periods(site::FolderEdit& edit, const fleet::Fleet& fleet) {
  TIDELINE_TRY(const std::vector<Period> periods, accepted_periods(edit.folder()));
  return fit_models_of(edit, fleet, periods);
}

}  // namespace tideline::accepted
