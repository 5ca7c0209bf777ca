#include "control/dashboard/visit_history.h"

#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "control/dashboard/limits.h"
#include "core/platform/wall_time.h"
#include "core/sqlite/database.h"
#include "runtime/sinks/marked_picture.h"

namespace tideline::page {
namespace {

std::optional<std::array<double, 4>> box_in_snapshot(const answers::Event& event) {
  const auto* result = std::get_if<Detections>(event.result.get());
  if (result == nullptr || !result->is_in_image || result->frames.empty()) return std::nullopt;
  const Detections::Frame& frame = result->frames.front();
  if (!frame.size || frame.boxes.empty()) return std::nullopt;
  const Detection& box = frame.boxes.front();
  const double width = frame.size->width, height = frame.size->height;
  return std::array{box.x1 / width, box.y1 / height, box.x2 / width, box.y2 / height};
}

}  // namespace

VisitHistory::VisitHistory(HistorySettings settings) : settings_(std::move(settings)) { expire(); }

void VisitHistory::record(answers::Event event) {
  if (waiting_ >= kVisitsWaitingMax) {
    ++lost_;
    return;
  }
  // In a backlog, the visit matters more than its snapshot.
  if (event.picture && waiting_bytes_ + event.picture->size() > kSnapshotsWaitingBytesMax) event.picture = nullptr;
  const std::size_t bytes = event.picture ? event.picture->size() : 0;
  const auto release = [this, bytes] {
    --waiting_;
    waiting_bytes_ -= bytes;
  };
  ++waiting_;
  waiting_bytes_ += bytes;
  if (pool_.post([this, release, event = std::move(event)] {
        release();
        store(event);
      }))
    return;
  release();
  ++lost_;
}

void VisitHistory::store(const answers::Event& event) {
  const answers::Visit& visit = *event.visit;
  const bool has_ended = visit.type == answers::Visit::Type::kLeave;
  const VisitRecord record{.id = visit.id,
                           .task = event.task,
                           .source = event.source,
                           .zone = visit.zone,
                           .label = visit.label,
                           .track = static_cast<std::int64_t>(visit.track),
                           .start_ms = visit.start_ms,
                           .end_ms = has_ended ? visit.end_ms : 0,
                           .reason = has_ended ? visit.reason : "",
                           .snapshot_ms = visit.snapshot_ms,
                           .box = box_in_snapshot(event)};
  auto marked = answers::marked_picture(event, kSnapshotBytesMax);
  const std::string jpeg = marked ? std::move(*marked) : std::string();
  const std::lock_guard lock(store_mutex_);
  Status written = write(record, jpeg);
  if (!written && written.error().code == ErrorCode::kCorrupt) {
    store_.reset();
    if (const auto moved = sqlite::set_aside(settings_.file)) {
      log(LogLevel::kWarning, fmt::format("the visit history is damaged; it is now '{}', and a new one is started", *moved));
      written = write(record, jpeg);
    }
  }
  if (!written) ++lost_;
  report(written, true);
}

Result<std::int64_t> VisitHistory::connect() {
  if (!store_ || !store_->is_in_place()) {
    store_.reset();
    has_retention_ = false;
    TIDELINE_TRY(store_, VisitStore::open(settings_.file));
  }
  if (!has_retention_) {
    TIDELINE_TRY(retention_, store_->update_retention(settings_.retention));
    has_retention_ = true;
  }
  const std::int64_t now_ms = wall_ms();
  TIDELINE_CHECK_OK(store_->follow_clock(retention_, now_ms, std::chrono::steady_clock::now()));
  return now_ms;
}

Status VisitHistory::write(const VisitRecord& visit, const std::string& jpeg) {
  TIDELINE_TRY(const std::int64_t now_ms, connect());
  TIDELINE_CHECK_OK(store_->put(visit, jpeg, now_ms));
  if (const auto deleted = store_->prune(retention_, now_ms); !deleted) return deleted.error();
  return {};
}

void VisitHistory::expire() {
  (void)pool_.post([this] { expire(); }, std::chrono::steady_clock::now() + kBetweenExpiries);
  const std::lock_guard lock(store_mutex_);
  std::error_code ignored;
  const bool has_limits_to_store = settings_.retention.age || settings_.retention.bytes;
  if (!store_ && !has_limits_to_store && !std::filesystem::exists(settings_.file, ignored)) return;
  const bool was_open = store_.has_value();
  const auto now_ms = connect();
  if (!now_ms) return report(now_ms.error(), false);
  const auto deleted = store_->prune(retention_, *now_ms);
  report(deleted ? Status() : Status(deleted.error()), !was_open || (deleted && *deleted > 0));
}

void VisitHistory::report(const Status& status, bool has_changed) {
  if (!status) log_limit_.log(LogLevel::kWarning, "cannot update the visit history: " + status.error().message);
  const std::lock_guard lock(summary_mutex_);
  summary_.error = status ? "" : status.error().message;
  if (status && has_changed) ++summary_.revision;
}

Result<std::vector<VisitRecord>> VisitHistory::list(const VisitQuery& query) {
  const std::lock_guard lock(store_mutex_);
  if (!store_) return std::vector<VisitRecord>();
  return store_->list(query);
}

Result<std::string> VisitHistory::snapshot(std::int64_t number) {
  const std::lock_guard lock(store_mutex_);
  if (!store_) return std::string();
  return store_->snapshot(number);
}

VisitHistory::Summary VisitHistory::summary() const {
  const std::lock_guard lock(summary_mutex_);
  Summary summary = summary_;
  summary.lost = lost_;
  return summary;
}

}  // namespace tideline::page
