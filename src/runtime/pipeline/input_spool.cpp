#include "runtime/pipeline/input_spool.h"

#include <algorithm>
#include <array>
#include <filesystem>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/platform/files.h"
#include "core/sqlite/database.h"

namespace tideline {
namespace {

// The log grows to this, or to twice its checkpoint, so that checkpoints cost no more than the records do.
constexpr std::size_t kLogBytesMin = 256 << 10;
// Deleting so many takes some ten milliseconds.
constexpr std::size_t kLogRowsMax = 20'000;
constexpr std::size_t kAddedBytesMax = 1 << 20;

}  // namespace

Result<InputSpool::Stored> InputSpool::load() {
  Stored stored;
  if (std::error_code unknown; !std::filesystem::exists(path_, unknown)) return stored;
  auto opened = answers::Spool::open(path_, name_, answers::Spool::Use::kInput);
  if (!opened && opened.error().code != ErrorCode::kCorrupt) return opened.error();
  if (opened) {
    spool_ = std::move(*opened);
    for (const answers::SpooledEvent& row : spool_->salvage(0)) {
      if (!rows_.empty() && row.row != rows_.back() + 1) break;
      rows_.push_back(row.row);
      stored.log += row.event.line;
    }
  }
  stored.is_damaged = !spool_ || rows_.size() != spool_->size();
  if (stored.is_damaged)
    set_aside(opened ? Error{ErrorCode::kCorrupt, fmt::format("the input spool {} is damaged", path_)} : opened.error());
  return stored;
}

void InputSpool::set_aside(const Error& damage) {
  spool_.reset();
  const Result<std::string> aside = sqlite::set_aside(path_);
  log(LogLevel::kWarning, damage.message + "; " + (aside ? "it was renamed to " + *aside : aside.error().message));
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
  if (error_.empty()) log(LogLevel::kWarning, fmt::format("task '{}': {}; retrying", name_, written.error().message));
  if (written.error().code == ErrorCode::kCorrupt) set_aside(written.error());
  error_ = written.error().message;
  bytes_left_ = 0;
  if (now >= retry_at_) retry_at_ = now + backoff_.next();
  return written;
}

Status InputSpool::write(const std::string& record) {
  if (!spool_ || !spool_->is_in_place()) {
    spool_.reset();
    rows_.clear();
    bytes_left_ = 0;
    TIDELINE_CHECK_OK(make_folders(std::filesystem::path(path_).parent_path()));
    TIDELINE_TRY(spool_, answers::Spool::open(path_, name_, answers::Spool::Use::kInput));
    for (const answers::SpooledEvent& stale : spool_->salvage(0)) rows_.push_back(stale.row);
  }
  const bool renews = bytes_left_ == 0 || rows_.size() >= kLogRowsMax;
  const answers::Event row{.line = (renews ? checkpoint_() : std::move(added_)) + record};
  TIDELINE_TRY(const std::int64_t number, spool_->commit(std::span(rows_).first(renews ? rows_.size() : 0), std::array{&row}));
  if (renews) rows_.clear();
  rows_.push_back(number);
  bytes_left_ = renews ? std::max(kLogBytesMin, 2 * row.line.size()) : bytes_left_ - std::min(bytes_left_, row.line.size());
  return {};
}

void InputSpool::discard() {
  if (spool_) spool_->discard();
}

}  // namespace tideline
