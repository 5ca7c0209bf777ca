#include "control/lifecycle/model_slot.h"

#include <algorithm>

#include <fmt/format.h>
#include <sys/stat.h>

#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"

namespace tideline {
namespace {

// The retries of a model that is itself at fault take at most one part in so many of the time.
constexpr int kRestPerAttempt = 50;

}  // namespace

std::string WatchedFiles::stamp() const {
  std::vector<std::string> paths = others;
  for (const char* suffix : {"", ".data", "_data"}) paths.push_back(model + suffix);
  std::string text;
  for (const std::string& path : paths) {
    struct stat file {};
    // The change time, which a copy cannot preserve.
    if (::stat(path.c_str(), &file) == 0)
      text += fmt::format("{} {} {}.{}", file.st_ino, file.st_size, file.st_ctim.tv_sec, file.st_ctim.tv_nsec);
    text += '\n';
  }
  return text;
}

bool is_outage(const Error& error) {
  return error.code == ErrorCode::kDisconnected || error.code == ErrorCode::kDeadlineExceeded;
}

bool ModelSlotBase::is_current(const WatchedFiles& files) const {
  const std::string stamp = files.stamp();
  const MutexLock lock(mutex_);
  return stamp == stamp_;
}

bool ModelSlotBase::is_due(const WatchedFiles& files) {
  std::erase_if(replaced_, [](const std::shared_ptr<void>& model) { return model.use_count() == 1; });
  if (std::string stamp = files.stamp(); stamp != seen_) {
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
  seen_ = files.stamp();
  const SteadyTime began = clock_.now();
  Untyped opened = Error{ErrorCode::kInternal, "loading failed; see the log"};
  guarded("loading a model", [&] { opened = open(); });
  // Its parts may be of different versions.
  if (opened && files.stamp() != seen_) opened = Error{ErrorCode::kOverloaded, "its files changed while they were loaded"};
  const MutexLock lock(mutex_);
  if (opened) {
    if (model_) {
      log(LogLevel::kInfo, title_ + ": reloaded");
      replaced_.push_back(model_);
    }
    model_ = std::move(*opened);
    stamp_ = seen_;
    failure_.reset();
    return {};
  }
  const Error& error = opened.error();
  const SteadyTime now = clock_.now();
  retry_at_ = now + std::max<Nanos>(backoff_.next(), (now - began) * (is_outage(error) ? 0 : kRestPerAttempt));
  if (model_ && error.code != ErrorCode::kCancelled && (!failure_ || failure_->message != error.message))
    log(LogLevel::kWarning, fmt::format("{}: the loaded version stays in use: {}", title_, printable(error.message, 1000)));
  failure_ = error;
  return error;
}

}  // namespace tideline
