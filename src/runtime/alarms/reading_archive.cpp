#include "runtime/alarms/reading_archive.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <ranges>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>

#include "core/base/characters.h"
#include "core/base/guard.h"
#include "core/platform/descriptor.h"
#include "core/platform/files.h"

namespace tideline::alarms {
namespace {

namespace fs = std::filesystem;

// While the disk stalls.
constexpr Bytes kWaitingBytesMax = 64 << 20;
// The oldest readings are deleted a file at a time.
constexpr Bytes kFilesInQuota = 32, kKeptFileBytesMax = 8 << 20;

Result<Bytes> read_quota(const fs::path& file) {
  TIDELINE_TRY(const std::string text, read_file(file.string(), 1024));
  Result<Bytes> quota = parse_bytes(trim_blanks(std::string_view(text).substr(0, text.find_first_of("\r\n"))));
  if (!quota) return with_context(quota.error(), file.string());
  return quota;
}

void delete_beyond(const std::string& site, Bytes quota) {
  const std::vector<std::string> files = kept_files(site);
  Bytes total = 0;
  for (const std::string& file : std::views::reverse(files)) {
    std::error_code error;
    if (const Bytes size = fs::file_size(file, error); !error) total += size;
    if (total > quota) fs::remove(file, error);
  }
}

}  // namespace

std::vector<std::string> kept_files(const std::string& site, const std::string& task) {
  const std::string ending = (task.empty() ? "" : "+" + task) + series::kKeptReadingsExtension;
  std::vector<std::string> files;
  std::error_code error;
  for (fs::directory_iterator each(fs::path(site) / series::kKeptFolder, error), end; !error && each != end;
       each.increment(error))
    if (each->path().native().ends_with(ending)) files.push_back(each->path().string());
  std::ranges::sort(files);
  return files;
}

ReadingArchive::~ReadingArchive() {
  pool_.finish();
  guarded("keeping readings", [this] { flush(); });
}

void ReadingArchive::add(const answers::Event& event, const std::vector<std::string>& fields, std::span<const float> rows,
                         bool follows_gap) {
  const std::int64_t alarm_ms = event.alarms.empty() ? 0 : event.alarms.back().start_ms;
  const std::lock_guard lock(mutex_);
  if (waiting_bytes_ > kWaitingBytesMax) return;
  if (waiting_.empty() && !pool_.post([this] { flush(); }, deadline_in(flush_period_))) return;
  const bool is_new = alarm_ms != 0 && alarm_ms == event.taken_ms;
  std::vector<series::KeptBatch>& batches = waiting_[{event.task, fields}][event.sensor];
  const auto keep = [&](std::int64_t mark_ms, std::span<const float> values) {
    if (values.empty()) return;
    if (batches.empty() || batches.back().alarm_ms != mark_ms) batches.push_back({event.sensor, mark_ms});
    batches.back().values.insert(batches.back().values.end(), values.begin(), values.end());
  };
  // Accepting needs to know what stood before an alarm, also if a sensor's first window raised it.
  std::int64_t older_ms = 0;
  for (const answers::Alarm& each : event.alarms)
    if (each.start_ms != alarm_ms) older_ms = each.start_ms;
  const std::size_t lead = is_new && follows_gap ? rows.size() - fields.size() : 0;
  keep(older_ms, rows.first(lead));
  keep(alarm_ms, rows.subspan(lead));
  waiting_bytes_ += rows.size_bytes();
}

// After a restart or a failure a new file begins, because the last batch of the previous one may be incomplete.
Status ReadingArchive::append(const Series& series, const BatchesBySensor& sensors, Bytes quota) {
  std::string& path = open_files_[series];
  std::string bytes;
  if (std::error_code missing; fs::file_size(path, missing) >= std::min(quota / kFilesInQuota, kKeptFileBytesMax) || missing) {
    // Numbered, since the clock may be set back.
    std::uint64_t last = 0;
    for (const std::string& file : kept_files(site_))
      last = std::max<std::uint64_t>(last, std::strtoull(fs::path(file).filename().c_str(), nullptr, 10));
    path = (fs::path(site_) / series::kKeptFolder /
            fmt::format("{:010}+{}{}", last + 1, series.first, series::kKeptReadingsExtension))
               .string();
    bytes = series::write_kept_readings({.fields = series.second});
  }
  for (const auto& [sensor, batches] : sensors)
    for (const series::KeptBatch& batch : batches) series::append_kept_batch(batch, bytes);
  const Descriptor created(::open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (std::ofstream(path, std::ios::binary | std::ios::app) << bytes << std::flush) return {};
  if (std::error_code ignored; fs::file_size(path, ignored) == 0) fs::remove(path, ignored);
  return Error{ErrorCode::kOverloaded, "cannot write " + std::exchange(path, "")};
}

void ReadingArchive::flush() {
  const std::lock_guard writing(disk_mutex_);
  std::unique_lock lock(mutex_);
  const auto taken = std::exchange(waiting_, {});
  waiting_bytes_ = 0;
  lock.unlock();
  const fs::path quota_file = fs::path(site_) / series::kKeptQuotaFile;
  if (std::error_code ignored; taken.empty() || !fs::exists(quota_file, ignored)) return;
  const auto write = [&]() -> Status {
    TIDELINE_TRY(const Bytes quota, read_quota(quota_file));
    Status appended;
    for (const auto& [series, sensors] : taken)
      if (appended && quota > 0) appended = append(series, sensors, quota);
    delete_beyond(site_, quota);
    return appended;
  };
  if (const Status written = write(); !written)
    log_limit_.log(LogLevel::kWarning, "recent readings are not kept: " + written.error().message);
}

}  // namespace tideline::alarms
