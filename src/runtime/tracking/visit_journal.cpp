#include "runtime/tracking/visit_journal.h"

#include <cerrno>
#include <cstring>
#include <optional>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include "core/base/json.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/endpoints/zone_name.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/event_json.h"

namespace tideline::tracking {
namespace {

// Some 100,000 open visits.
constexpr Bytes kJournalBytesMax = 64'000'000;
// The file is rewritten when its obsolete lines take more than this, and more than the others.
constexpr Bytes kObsoleteBytesMax = 256'000;
// The year 9999, the last that time_text() can write.
constexpr std::int64_t kJournalTimeMsMax = 253'402'300'799'000;

answers::Json label_json(const ScoredClass& label) {
  answers::Json json = answers::Json::object();
  if (label.class_id) json["class"] = *label.class_id;
  if (label.score) json["score"] = *label.score;
  if (label.label) json["label"] = *label.label;
  return json;
}

// REQUIRES: the event has one box.
std::string journal_line(const answers::Event& event, const std::vector<std::string>& destinations) {
  const answers::Visit& visit = *event.visit;
  const auto& result = std::get<Detections>(*event.result);
  const Detections::Frame& image = result.frames.front();
  const Detection& box = image.boxes.front();
  answers::Json line{{"open", visit.id},
                     {"to", destinations},
                     {"task", event.task},
                     {"source", event.source},
                     {"number", event.number},
                     {"zone", visit.zone},
                     {"track", visit.track},
                     {"times", {visit.start_ms, visit.snapshot_ms, visit.end_ms}},
                     {"box", {box.x1, box.y1, box.x2, box.y2}},
                     {"prediction", label_json(box.prediction)}};
  if (result.is_in_image && image.size) line["size"] = {image.size->width, image.size->height};
  for (const ScoredClass& label : visit.labels) line["labels"].push_back(label_json(label));
  return answers::write_json(line) + '\n';
}

// These two throw nlohmann::json::exception for a missing key or a wrong type.
ScoredClass label_in(const nlohmann::json& json) {
  ScoredClass label;
  if (json.contains("class")) label.class_id = json_integer(json.at("class"));
  if (json.contains("score")) label.score = json.at("score").get<double>();
  if (json.contains("label")) label.label = json.at("label").get<std::string>();
  return label;
}

std::optional<InterruptedVisit> visit_in(const nlohmann::json& line, std::int64_t time_ms) {
  const auto count = [](const nlohmann::json& value) { return std::max<std::int64_t>(json_integer(value).value_or(0), 0); };
  const auto time = [&](std::size_t index) { return std::min(count(line.at("times").at(index)), kJournalTimeMsMax); };
  answers::Visit visit{.type = answers::Visit::Type::kLeave,
                       .id = line.at("open").get<std::string>(),
                       .zone = line.at("zone").get<std::string>(),
                       .track = static_cast<std::uint64_t>(count(line.at("track"))),
                       .start_ms = time(0),
                       .snapshot_ms = time(1),
                       .end_ms = std::max(time(0), time(2)),
                       .reason = "crash"};
  for (const nlohmann::json& label : line.at("labels")) visit.labels.push_back(label_in(label));
  answers::Event leave{.task = line.at("task").get<std::string>(),
                       .source = line.at("source").get<std::string>(),
                       .taken_ms = time_ms,
                       .id = answers::event_id_of(visit),
                       .number = static_cast<std::uint64_t>(count(line.at("number")))};
  // Names become parts of topics and addresses.
  if (visit.labels.empty() || !is_name(visit.id) || !is_zone_name(visit.zone) || !is_name(leave.task) ||
      !is_cluster_name(leave.source))
    return std::nullopt;
  visit.label = visit.labels.front().name();
  const auto sides = line.at("box").get<std::array<double, 4>>();
  Detections result{.frames = {{}}, .is_in_image = line.contains("size")};
  if (result.is_in_image)
    result.frames[0].size = {static_cast<std::uint32_t>(count(line.at("size").at(0))),
                             static_cast<std::uint32_t>(count(line.at("size").at(1)))};
  result.frames[0].boxes.push_back({.prediction = label_in(line.at("prediction")),
                                    .x1 = sides[0],
                                    .y1 = sides[1],
                                    .x2 = sides[2],
                                    .y2 = sides[3],
                                    .track = visit.track});
  leave.result = std::make_shared<const ModelResult>(std::move(result));
  leave.visit = std::move(visit);
  leave.line = answers::event_json(leave);
  return InterruptedVisit{std::move(leave), line.at("to").get<std::vector<std::string>>()};
}

}  // namespace

std::vector<InterruptedVisit> interrupted_visits(std::string_view journal, std::int64_t time_ms) {
  std::map<std::string, InterruptedVisit> open;
  for (const std::string& text : split(journal, '\n')) {
    const auto line = parse_json(text, "journal");
    if (!line || !line->is_object()) continue;
    try {
      if (line->contains("closed"))
        open.erase(line->at("closed").get<std::string>());
      else if (auto visit = visit_in(*line, time_ms))
        open[line->at("open").get<std::string>()] = std::move(*visit);
    } catch (const nlohmann::json::exception&) {
      continue;  // as for a line that a crash has cut off
    }
  }
  std::vector<InterruptedVisit> visits;
  for (auto& [id, visit] : open) visits.push_back(std::move(visit));
  return visits;
}

std::vector<InterruptedVisit> VisitJournal::recover() {
  const auto text = read_file(path_, kJournalBytesMax);
  if (!text && text.error().code == ErrorCode::kNotFound) return {};
  if (!text) log(LogLevel::kWarning, fmt::format("visits that were open get no leave: {}", text.error().message));
  std::vector<InterruptedVisit> visits = interrupted_visits(text ? *text : "", wall_ms());
  const std::lock_guard lock(mutex_);
  for (const InterruptedVisit& visit : visits) open_[visit.leave.visit->id] = journal_line(visit.leave, visit.destinations);
  rewrite();
  return visits;
}

void VisitJournal::add(const answers::Event& enter, const std::vector<std::string>& destinations) {
  const std::lock_guard lock(mutex_);
  append(open_[enter.visit->id] = journal_line(enter, destinations));
}

void VisitJournal::remove(const std::vector<std::string>& ids) {
  const std::lock_guard lock(mutex_);
  std::string lines;
  for (const std::string& id : ids)
    if (open_.erase(id) > 0) lines += answers::write_json({{"closed", id}}) + '\n';
  if (lines.empty()) return;
  Bytes needed = 0;
  for (const auto& [id, line] : open_) needed += line.size();
  if (!open_.empty()) append(lines);
  if (open_.empty() || is_incomplete_ || file_bytes_ > 2 * needed + kObsoleteBytesMax) rewrite();
}

void VisitJournal::append(const std::string& lines) {
  // The failed write may have left half a line.
  const std::string text = is_incomplete_ ? '\n' + lines : lines;
  const int file = ::open(path_.c_str(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  errno = file < 0 ? errno : ENOSPC;  // a short write sets none
  if (file < 0 || ::write(file, text.data(), text.size()) != static_cast<ssize_t>(text.size())) {
    is_incomplete_ = true;
    failure_log_.log(LogLevel::kWarning, fmt::format("cannot write {}: {}; after a crash, open visits would get no leave",
                                                     printable(path_, 400), std::strerror(errno)));
  }
  if (file >= 0) ::close(file);
  file_bytes_ += text.size();
}

void VisitJournal::rewrite() {
  std::string text;
  for (const auto& [id, line] : open_) text += line;
  is_incomplete_ = text.empty() ? ::unlink(path_.c_str()) != 0 && errno != ENOENT : !write_private_file(path_, text);
  if (!is_incomplete_) file_bytes_ = text.size();
}

}  // namespace tideline::tracking
