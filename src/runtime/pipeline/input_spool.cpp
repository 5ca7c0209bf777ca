#include "runtime/pipeline/input_spool.h"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/sqlite/database.h"

namespace tideline {
namespace {

// The log grows to this, or to twice its checkpoint, so that checkpoints cost no more than the records do.
constexpr std::size_t kLogBytesMin = 1 << 20;
constexpr std::size_t kAddedBytesMax = 1 << 20;

void set_spool_aside(const std::string& path) {
  const Result<std::string> aside = sqlite::set_aside(path);
  log(LogLevel::kWarning,
      fmt::format("the input spool {} is damaged; {}", path, aside ? "it was renamed to " + *aside : aside.error().message));
}

}  // namespace

Result<LogContent> InputSpool::load() {
  TIDELINE_TRY(LogContent content, file_.read());
  // Beside a log, it is the later one: an earlier release has run since, or no record has been acknowledged.
  if (std::error_code unknown; std::filesystem::exists(older_path_, unknown)) return load_older();
  if (content.is_damaged) set_spool_aside(path_);
  return content;
}

Result<LogContent> InputSpool::load_older() {
  auto opened = answers::Spool::open(older_path_, name_, answers::Spool::Use::kInput);
  if (!opened && opened.error().code != ErrorCode::kCorrupt) return opened.error();
  LogContent content{.is_damaged = true};
  if (opened) {
    older_ = std::move(*opened);
    const std::vector<answers::SpooledEvent> rows = older_->salvage(0);
    std::size_t count = 0;
    while (count < rows.size() && (count == 0 || rows[count].row == rows[count - 1].row + 1))
      content.entries += rows[count++].event.line;
    content.is_damaged = count != older_->size();
  }
  if (content.is_damaged) {
    older_.reset();
    set_spool_aside(older_path_);
  }
  return content;
}

void InputSpool::add(const std::string& record) {
  if (added_.size() > kAddedBytesMax) (void)commit({});
  added_ += record;
}

void InputSpool::renew() {
  bytes_left_ = 0;
  retry_at_ = {};
}

Status InputSpool::commit(const std::string& record) {
  const SteadyTime now = std::chrono::steady_clock::now();
  Status written = now < retry_at_ ? Error{ErrorCode::kNotFound, error_} : write(record);
  added_.clear();
  if (written) {
    if (!std::exchange(error_, {}).empty()) log(LogLevel::kInfo, fmt::format("the input spool of '{}' is writable again", name_));
    backoff_.reset();
    return {};
  }
  if (now < retry_at_) return written;
  if (file_.is_disk_full()) file_.mark_behind();
  const std::string why =
      written.error().message + (file_.is_disk_full() ? "; input continues in memory, and is not durable" : "");
  if (std::exchange(error_, why).empty()) log(LogLevel::kWarning, fmt::format("task '{}': {}; retrying", name_, error_));
  bytes_left_ = 0;
  retry_at_ = now + backoff_.next();
  return written;
}

Status InputSpool::write(const std::string& record) {
  const bool renews = bytes_left_ == 0 || !file_.is_in_place();
  const std::string entry = (renews ? checkpoint_() : std::move(added_)) + record;
  TIDELINE_CHECK_OK(renews ? file_.replace(entry) : file_.append(entry));
  bytes_left_ = renews ? std::max(kLogBytesMin, 2 * entry.size()) : bytes_left_ - std::min(bytes_left_, entry.size());
  discard_older();
  return {};
}

void InputSpool::discard_older() {
  if (older_) older_->discard();
  older_.reset();
}

void InputSpool::discard() {
  file_.remove();
  discard_older();
}

}  // namespace tideline
