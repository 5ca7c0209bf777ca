#include "control/lifecycle/model_slot.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/guard.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "core/platform/file_stamp.h"
#include "core/platform/files.h"
#include "models/model/data_files.h"

namespace tideline {
namespace {

// The retries of a model that is itself at fault take at most one part in so many of the time.
constexpr int kRestPerAttempt = 50;

// Empty if there is none.
std::string config_text(const WatchedFiles& files) {
  for (const std::string& path : files.others)
    if (path.ends_with(".yaml") || path.ends_with(".yml"))
      if (auto text = read_file(path, limits::kYamlFileBytesMax)) return std::move(*text);
  return {};
}

}  // namespace

std::string WatchedFiles::stamp() const {
  std::string text;
  for (const std::string& path : others) text += file_stamp(path) + '\n';
  return text + file_stamp(model) + '\n';
}

std::vector<std::string> WatchedFiles::weights() const {
  std::vector<std::string> paths;
  if (const auto found = data_files(model))
    for (const DataFile& file : *found) paths.push_back(file.path);
  return paths;
}

std::string ModelSlotBase::stamp_of(WatchedFiles files) const {
  MutexLock lock(mutex_);
  files.others.insert(files.others.end(), weights_.begin(), weights_.end());
  lock.unlock();
  return files.stamp();
}

bool ModelSlotBase::is_current(const WatchedFiles& files) const {
  const std::string stamp = stamp_of(files);
  const MutexLock lock(mutex_);
  return stamp == stamp_;
}

bool ModelSlotBase::is_due(const WatchedFiles& files) {
  std::erase_if(replaced_, [](const std::shared_ptr<void>& model) { return model.use_count() == 1; });
  if (std::string stamp = stamp_of(files); stamp != seen_) {
    seen_ = std::move(stamp);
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

ModelSlotBase::Untyped ModelSlotBase::get_untyped() const {
  const MutexLock lock(mutex_);
  if (model_) return model_;
  return failure_.value_or(Error{ErrorCode::kOverloaded, title_ + " is loading"});
}

Status ModelSlotBase::load_untyped(const WatchedFiles& files, const std::function<Untyped()>& open) {
  const std::vector<std::string> weights = files.weights();
  {
    const MutexLock lock(mutex_);
    weights_ = weights;
  }
  seen_ = stamp_of(files);
  const SteadyTime began = clock_.now();
  Untyped opened = Error{ErrorCode::kInternal, "loading failed; see the log"};
  std::string parts = WatchedFiles{files.model, weights}.stamp(), config = config_text(files);
  // Nothing in a graph shows which weights belong to it.
  if (!weights.empty() && !running_parts_.empty() && parts != running_parts_)
    opened = Error{ErrorCode::kUnsupported,
                   "a graph with external weights cannot be replaced in place: add it as a new version, or restart"};
  else if (running_config_.starts_with(config) && running_config_.find_first_not_of(" \r\n", config.size()) != std::string::npos)
    opened = Error{ErrorCode::kInvalidArgument,
                   "its YAML file is missing or has lost its end; to apply a shorter one, end it with a comment"};
  else
    guarded("loading a model", [&] { opened = open(); });
  // Its parts may be of different versions.
  if (opened && stamp_of(files) != seen_) opened = Error{ErrorCode::kOverloaded, "its files changed while they were loaded"};
  const MutexLock lock(mutex_);
  if (opened) {
    if (model_) {
      log(LogLevel::kInfo, title_ + ": reloaded");
      replaced_.push_back(model_);
    }
    model_ = std::move(*opened);
    stamp_ = seen_;
    running_parts_ = std::move(parts);
    running_config_ = std::move(config);
    failure_.reset();
    return {};
  }
  const Error& error = opened.error();
  const SteadyTime now = clock_.now();
  retry_at_ = now + std::max<Nanos>(backoff_.next(), (now - began) * (is_unreachable(error) ? 0 : kRestPerAttempt));
  if (model_ && error.code != ErrorCode::kCancelled && (!failure_ || failure_->message != error.message))
    log(LogLevel::kWarning, fmt::format("{}: the loaded version stays in use: {}", title_, printable(error.message, 1000)));
  failure_ = error;
  return error;
}

}  // namespace tideline
