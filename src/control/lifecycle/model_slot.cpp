#include "control/lifecycle/model_slot.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <sys/stat.h>

#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "models/model/data_files.h"

namespace tideline {
namespace {

// The retries of a model that is itself at fault take at most one part in so many of the time.
constexpr int kRestPerAttempt = 50;
constexpr std::chrono::minutes kLateHalfTime{1};

// Empty if there is none.
std::string config_text(const WatchedFiles& files) {
  auto text = read_file(files.config, limits::kYamlFileBytesMax);
  return text ? std::move(*text) : std::string();
}

// The graph, and its external weights.
std::vector<std::string> parts_of(const std::string& model) {
  std::vector<std::string> paths{model};
  if (const auto found = data_files(model))
    for (const DataFile& file : *found) paths.push_back(file.path);
  return paths;
}

Nanos time_since_change(const std::vector<std::string>& files) {
  std::time_t latest = 0;
  for (const std::string& path : files)
    if (struct stat file{}; ::stat(path.c_str(), &file) == 0) latest = std::max(latest, file.st_ctim.tv_sec);
  return std::max<Nanos>(Nanos(0), std::chrono::system_clock::now() - std::chrono::system_clock::from_time_t(latest));
}

// Whether some of the model's files differ from `stamp` and others do not. Its model.yaml and its sample hold the user's choices,
// and so change on their own. `files`: as watched() lists them.
bool is_partly_replaced(const std::vector<std::string>& files, const std::string& stamp) {
  const std::vector<std::string> before = split(stamp, '\n'), now = split(stamp_of_files(files), '\n');
  if (before.size() != now.size()) return false;
  const std::string& config = files[files.size() - 2];
  bool has_new = false, has_old = false;
  for (std::size_t i = 0; i + 1 < files.size(); ++i)
    if (files[i] != config && !(before[i].empty() && now[i].empty())) (before[i] == now[i] ? has_old : has_new) = true;
  return has_new && has_old;
}

template <class Open>
Result<OpenedModel<void>> open_guarded(const Open& open, const WatchedFiles& files) {
  Result<OpenedModel<void>> opened = Error{ErrorCode::kInternal, "loading failed; see the log"};
  guarded("loading a model", [&] { opened = open(files); });
  return opened;
}

}  // namespace

std::vector<std::string> ModelSlotBase::watched(const WatchedFiles& files) const {
  const MutexLock lock(mutex_);
  std::vector<std::string> all = listed_;
  all.insert(all.end(), {files.model, files.config, files.sample});
  return all;
}

bool ModelSlotBase::is_current(const WatchedFiles& files) const {
  const std::string stamp = stamp_of_files(watched(files));
  const MutexLock lock(mutex_);
  return stamp == stamp_;
}

bool ModelSlotBase::is_due(const WatchedFiles& files) {
  std::erase_if(replaced_, [](const std::shared_ptr<void>& model) { return model.use_count() == 1; });
  if (std::string stamp = stamp_of_files(watched(files)); stamp != seen_) {
    seen_ = std::move(stamp);
    seen_since_ = clock_.now();
    backoff_.reset();
    retry_at_ = {};
    return false;
  }
  const MutexLock lock(mutex_);
  if (seen_ == stamp_) failure_.reset();
  return seen_ != stamp_ && clock_.now() >= retry_at_;
}

void ModelSlotBase::expire() {
  const MutexLock lock(mutex_);
  stamp_.clear();
}

std::optional<Error> ModelSlotBase::failure() const {
  const MutexLock lock(mutex_);
  return failure_;
}

Result<std::shared_ptr<void>> ModelSlotBase::get_untyped() const {
  const MutexLock lock(mutex_);
  if (model_) return model_;
  return failure_.value_or(Error{ErrorCode::kOverloaded, title_ + " is loading"});
}

Status ModelSlotBase::check_edit(const std::vector<std::string>& parts, const std::string& config) const {
  // Nothing in a graph shows which weights belong to it.
  if (parts.size() > 1 && !running_parts_.empty() && stamp_of_files(parts) != running_parts_)
    return Error{ErrorCode::kUnsupported,
                 "a graph with external weights cannot be replaced in place: add it as a new version, or restart"};
  if (running_config_.starts_with(config) && running_config_.find_first_not_of(" \r\n", config.size()) != std::string::npos)
    return Error{ErrorCode::kInvalidArgument,
                 "its YAML file is missing or has lost its end; to apply a shorter one, end it with a comment"};
  return {};
}

Status ModelSlotBase::check_update(const OpenedModel<void>& next, const std::vector<std::string>& files) {
  if (stamp_of_files(files) != seen_) return Error{ErrorCode::kOverloaded, "its files changed while they were loaded"};
  if (!accepted_ || accepted_->stamp == seen_ || accepted_->version.hash == next.version.hash) return {};
  const ModelVersion& previous = accepted_->version;
  const bool is_running = !is_provisional_ && get_untyped().has_value();
  if (!next.too_slow.empty() && accepted_->is_in_time && (is_running || !accepted_->model.empty()))
    return Error{ErrorCode::kInfeasible, next.too_slow};
  // A client that connects again may have kept its label map, so only another name shows that it has a new one.
  if (next.has_labels_in_clients && !previous.stated.empty() && !next.version.stated.empty() &&
      next.version.stated != previous.stated)
    return Error{ErrorCode::kInvalidArgument,
                 "it has other classes than the previous version: give it another file name, and its client that name with the "
                 "new label map"};
  TIDELINE_CHECK_OK(check_successor(previous, next.version));
  if (!is_partly_replaced(files, accepted_->stamp) && !may_lack_other_half(previous, next.version)) return {};
  const Nanos age = seen_since_ ? clock_.now() - *seen_since_ : time_since_change(files);
  // This may be the other half, which has come too late.
  if (clock_.now() < std::exchange(other_half_due_, {})) return {};
  if (age >= kOtherHalfWait) {
    other_half_due_ = clock_.now() + kLateHalfTime;
    return {};
  }
  awaits_other_half_ = true;
  seen_since_ = clock_.now() - age;
  return Error{ErrorCode::kOverloaded,
               fmt::format("only some of its files are new: they wait {} s for the others", kOtherHalfWait.count())};
}

bool ModelSlotBase::start_kept_version(const WatchedFiles& files, const Open& open) {
  if (!accepted_ || accepted_->stamp == seen_ || !can_stand_in(*accepted_, files.config)) return false;
  auto kept = open_guarded(open, {accepted_->model, accepted_->config, files.sample});
  if (!kept || !check_kept_version(*accepted_, kept->version)) return false;
  const MutexLock lock(mutex_);
  if (std::exchange(is_provisional_, false)) replaced_.push_back(model_);
  model_ = std::move(kept->model);
  // The reason is logged now.
  failure_.reset();
  return true;
}

std::vector<std::string> ModelSlotBase::look_at(const WatchedFiles& files) {
  std::vector<std::string> listed = files_of_model(files.model, files.config);
  {
    const MutexLock lock(mutex_);
    listed_ = std::move(listed);
  }
  std::vector<std::string> all = watched(files);
  if (std::string stamp = stamp_of_files(all); stamp != seen_) {
    seen_ = std::move(stamp);
    seen_since_.reset();
  }
  if (!accepted_) accepted_ = read_kept_version(kept_folder_);
  return all;
}

bool ModelSlotBase::start_untyped(const WatchedFiles& files, const Open& open) {
  const std::vector<std::string> all = look_at(files);
  Result<OpenedModel<void>> opened = open_guarded(open, files);
  // The first load must find the wait for the other files as it was.
  const SteadyTime other_half_due = other_half_due_;
  const bool may_run = opened && opened->too_slow.empty() && check_update(*opened, all);
  other_half_due_ = other_half_due;
  if (!may_run) return is_provisional_ = opened && start_kept_version(files, open);
  const MutexLock lock(mutex_);
  model_ = std::move(opened->model);
  return is_provisional_ = true;
}

Status ModelSlotBase::load_untyped(const WatchedFiles& files, const Open& open) {
  const std::vector<std::string> all = look_at(files), parts = parts_of(files.model);
  awaits_other_half_ = false;
  const SteadyTime began = clock_.now();
  std::string config = config_text(files);
  const Status may_load = check_edit(parts, config);
  Result<OpenedModel<void>> opened = may_load ? open_guarded(open, files) : may_load.error();
  if (const Status fits = opened ? check_update(*opened, all) : Status(); !fits) opened = fits.error();
  if (opened) {
    accepted_ = {std::move(opened->version), files.model, files.config, "", seen_, opened->too_slow.empty()};
    running_parts_ = stamp_of_files(parts);
    running_config_ = std::move(config);
    {
      const MutexLock lock(mutex_);
      if (model_) replaced_.push_back(model_);
      if (!std::exchange(is_provisional_, false) && model_)
        log(LogLevel::kInfo, fmt::format("{}: reloaded as {}", title_, accepted_->version.hash));
      model_ = std::move(opened->model);
      stamp_ = seen_;
      failure_.reset();
    }
    keep_version(kept_folder_, *accepted_, all);
    return {};
  }
  const Error& error = opened.error();
  const SteadyTime now = clock_.now();
  retry_at_ = awaits_other_half_
                  ? *seen_since_ + kOtherHalfWait
                  : now + std::max<Nanos>(backoff_.next(), (now - began) * (is_unreachable(error) ? 0 : kRestPerAttempt));
  const bool is_of_files = error.code != ErrorCode::kCancelled && !is_unreachable(error);
  if (is_of_files && (is_provisional_ || !get_untyped())) (void)start_kept_version(files, open);
  const MutexLock lock(mutex_);
  if (model_ && !is_provisional_ && error.code != ErrorCode::kCancelled && (!failure_ || failure_->message != error.message))
    log(awaits_other_half_ ? LogLevel::kInfo : LogLevel::kWarning,
        fmt::format("{}: the loaded version stays in use: {}", title_, printable(error.message, 1000)));
  failure_ = error;
  return error;
}

}  // namespace tideline
