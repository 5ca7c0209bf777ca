#include "node/streams/node_sinks.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include <fcntl.h>
#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>
#include <nlohmann/json.hpp>

#include "core/base/guard.h"
#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/name.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/private_file.h"
#include "models/model/trackable.h"
#include "models/output/class_advice.h"
#include "runtime/events/stored_result.h"
#include "runtime/events/stream_format.h"
#include "runtime/sinks/destination.h"

namespace tideline::streams {
namespace {

// Between writes of the counters, which wear out a memory card. Losses are written sooner.
constexpr std::chrono::seconds kSaveCountersPeriod{60}, kSaveLossesPeriod{5};
constexpr Bytes kCountersFileBytesMax = 1 << 20;
constexpr std::size_t kAbsentSinksMax = 256;
constexpr const char* kReportedSuffix = ".reported";

// Task names come from callers, so they must not decide where the node connects.
bool has_task_in_host(const answers::AnswerSink& sink) {
  if (sink.kind != answers::AnswerSink::Kind::kPost) return false;
  const auto host_for = [&](const std::string& task) {
    answers::AnswerSink named = sink;
    named.target = answers::with_names(sink.target, task, "node");
    const answers::UrlParts url = answers::url_parts(named);
    return url.host + " " + url.port;
  };
  return host_for("1") != host_for("2");
}

}  // namespace

Result<std::unique_ptr<NodeSinks>> NodeSinks::open(const Options& options) {
  std::unique_ptr<NodeSinks> sinks(new NodeSinks(options));
  std::vector<answers::AnswerSink> distinct;
  for (const auto& [name, sink] : options.sinks) {
    if (has_task_in_host(sink))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--sinks: '{}' has {{task}} in its host, which would let a caller choose the address: use it in "
                               "the path only",
                               name)};
    const answers::Destination destination = answers::destination_of(sink, options.store);
    sinks->names_.push_back(name);
    sinks->configs_.push_back(sink);
    if (std::ranges::count(distinct, sink) == 0) distinct.push_back(sink);
    sinks->ids_.push_back(destination.key + "-" + destination.access);
  }
  // Also without any sink: the spools of earlier ones are reported.
  answers::OutletOptions outlet;
  outlet.is_site = true;
  outlet.folder = options.folder;
  outlet.node = options.node;
  TIDELINE_TRY(sinks->publisher_, EventPublisher::open(std::move(distinct), options.store, outlet));
  if (options.sinks.empty()) return sinks;
  try {
    sinks->changes_ = std::make_unique<answers::FilterState>(options.store + ".task-changes");
  } catch (const std::system_error& failure) {
    return Error{ErrorCode::kOverloaded, fmt::format("cannot start a thread for the sinks: {}", failure.what())};
  }
  sinks->load_counters(sinks->counters_file_);
  sinks->load_counters(sinks->counters_file_ + kReportedSuffix);
  return sinks;
}

Status NodeSinks::add_sink(EventSource& source, const std::string& name, const answers::AnswerFilter& filter) {
  const auto refused = [](std::string_view why) { return Error{ErrorCode::kInvalidArgument, std::string(why)}; };
  if (names_.empty())
    return refused(
        fmt::format("the node has no sinks: name '{}' in a file there and start it with `tideline node --sinks FILE`", name));
  const auto found = std::find(names_.begin(), names_.end(), name);
  if (found == names_.end()) {
    const std::vector<std::string_view> known(names_.begin(), names_.end());
    return refused(
        fmt::format("that node's sinks file (`tideline node --sinks`) has no sink '{}'{}", name, instead_of(name, known)));
  }
  const auto index = static_cast<std::size_t>(found - names_.begin());
  // Behind another filter, `changes` and Home Assistant's sensors would never see an empty frame.
  const answers::AnswerSink& sink = configs_[index];
  if (filter != answers::AnswerFilter{} && (sink.home_assistant || sink.filter != answers::AnswerFilter{}))
    return refused(fmt::format("the node's sink '{}' has {}, so the task cannot add a filter: set it in the node's file of sinks",
                               name, sink.home_assistant ? "`home_assistant`" : "its own filter"));
  // The coordinator has checked the task's own filter.
  const std::string_view untrackable = why_untrackable(source.signature.input, source.signature.steps);
  if (sink.filter.needs_tracking() && !untrackable.empty())
    return refused(
        fmt::format("the node's sink '{}' has `visits` or `zones`, which need boxes, but the model {}", name, untrackable));
  if (sink.kind == answers::AnswerSink::Kind::kPictures && !source.signature.input)
    return refused(fmt::format("the node's sink '{}' saves images, and the task has none", name));
  if (const Status named = check_sink_class_names(sink.filter.classes, source.signature.steps, class_names(source.signature));
      !named)
    return with_context(named.error(), fmt::format("the node's sink '{}'", name));
  if (const Status known = check_zone_names(sink.filter.zones, source.zones); !known)
    log(LogLevel::kWarning, fmt::format("task '{}', sink '{}': {}", source.task, name, known.error().message));
  source.sinks.push_back(sink);
  if (filter != answers::AnswerFilter{}) source.sinks.back().filter = filter;
  source.added_filters.push_back(std::make_shared<answers::EventFilter>(filter, sink.notifies()));
  source.added_filters.back()->remember_in(changes_->memory(answers::memory_prefix(name, filter)));
  return {};
}

Result<std::shared_ptr<const EventSource>> NodeSinks::subscribe(const wire::StartStream& request, std::string_view payload) {
  // It becomes a part of URLs, where ".." would lead to another path.
  if (!is_name(request.task))
    return Error{ErrorCode::kInvalidArgument, fmt::format("the name of a task with sinks must be {}", kNameRule)};
  if (request.format_bytes > payload.size())
    return Error{ErrorCode::kInvalidArgument, "the request is shorter than its model signature"};
  TIDELINE_TRY(const StreamFormat format, parse_stream_format(payload.substr(payload.size() - request.format_bytes)));
  const auto source = std::make_shared<EventSource>(EventSource{
      .task = request.task, .source = node_, .signature = format.signature, .zones = format.zones, .is_camera = true});
  for (std::size_t i = 0; i < request.sinks.size(); ++i) {
    const wire::StreamSink& sink = request.sinks[i];
    const answers::AnswerFilter filter{.classes = sink.classes, .score = sink.score, .changes = sink.changes};
    TIDELINE_CHECK_OK(add_sink(*source, sink.name, i < format.filters.size() ? format.filters[i] : filter));
  }
  count_subscriber(source->task, true);
  return std::shared_ptr<const EventSource>(source.get(), [this, source](const EventSource* /*same*/) {
    guarded("ending a stream's visits", [&] { count_subscriber(source->task, false); });
  });
}

void NodeSinks::count_subscriber(const std::string& task, bool is_added) {
  const std::lock_guard lock(mutex_);
  if (is_added)
    publishing_.insert(task);
  else
    publishing_.erase(publishing_.find(task));
  publisher_->set_running({publishing_.begin(), publishing_.end()});
}

void NodeSinks::publish(const EventSource& from, const KeptAnswer& stored, const std::shared_ptr<const std::string>& image) {
  const auto publish = [&]() -> Status {
    TIDELINE_TRY(StoredResult result, read_event_result(stored.answer, std::as_bytes(std::span(stored.payload)), from.signature));
    if (image && publisher_->wants_pictures(from.sinks)) result.request.frame.snapshot = image;
    publisher_->publish(from, result.request, result.response, result.response.latency, event_id_of(stored.run, stored.answer));
    return {};
  };
  Status done = Error{ErrorCode::kInternal, "an internal error; see the node's log"};
  guarded("publishing an event", [&] { done = publish(); });
  if (done) return;
  const std::lock_guard lock(mutex_);
  loss_log_.log(LogLevel::kWarning, fmt::format("task '{}': an event is lost: {}", from.task, done.error().message));
  for (answers::AnswerSink sink : from.sinks) {
    if (std::ranges::count(configs_, sink) == 0) sink.filter = {};
    Counters& counters = carried_[ids_[static_cast<std::size_t>(std::ranges::find(configs_, sink) - configs_.begin())]];
    ++counters.lost;
    counters.last_error = done.error().message;
  }
}

std::vector<answers::SinkStatus> NodeSinks::totals() const {
  std::vector<answers::SinkStatus> totals = publisher_->sink_statuses();
  const std::lock_guard lock(mutex_);
  for (answers::SinkStatus& total : totals) {
    const auto carried = carried_.find(total.id);
    if (carried == carried_.end()) continue;
    total.delivered += carried->second.delivered;
    total.lost += carried->second.lost;
    if (total.last_error.empty()) total.last_error = carried->second.last_error;
  }
  return totals;
}

std::vector<wire::StreamNews::Sink> NodeSinks::statuses() const {
  std::vector<wire::StreamNews::Sink> statuses;
  std::size_t orphans = 0;
  const std::lock_guard lock(report_mutex_);
  const std::vector<answers::SinkStatus> all = totals();
  if (!names_.empty()) note_reported(counters_text(all));
  for (const answers::SinkStatus& total : all) {
    if (statuses.size() == limits::kAnswerSinksMax) break;
    const auto index = static_cast<std::size_t>(std::find(ids_.begin(), ids_.end(), total.id) - ids_.begin());
    statuses.push_back({.name = index < names_.size() ? names_[index] : fmt::format("orphan-{}", ++orphans),
                        .kind = total.kind,
                        .delivered = total.delivered,
                        .queued = total.queued,
                        .lost = total.lost,
                        .error = total.error,
                        .last_error = total.last_error});
  }
  return statuses;
}

void NodeSinks::tick() {
  for (const std::string& line : publisher_->take_news()) log(LogLevel::kWarning, line);
  save_counters(false);
}

void NodeSinks::close() {
  (void)publisher_->finish();
  for (const std::string& line : publisher_->take_news()) log(LogLevel::kWarning, line);
  save_counters(true);
}

// Keeps the higher of two counts. A file that is missing or damaged adds nothing.
void NodeSinks::load_counters(const std::string& path) {
  const auto text = read_file(path, kCountersFileBytesMax);
  if (!text) return;
  const auto json = parse_json(*text, path);
  if (!json || !json->is_object()) return;
  const std::lock_guard lock(mutex_);
  for (auto entry = json->begin(); entry != json->end(); ++entry) {
    const nlohmann::json& values = entry.value();
    if (!values.is_array() || values.size() != 3) continue;
    if (!values[0].is_number_unsigned() || !values[1].is_number_unsigned() || !values[2].is_string()) continue;
    const bool is_absent = std::find(ids_.begin(), ids_.end(), entry.key()) == ids_.end();
    if (is_absent && absent_.size() == kAbsentSinksMax && !absent_.contains(entry.key())) continue;
    Counters& counters = (is_absent ? absent_ : carried_)[entry.key()];
    const auto delivered = values[0].get<std::uint64_t>(), lost = values[1].get<std::uint64_t>();
    if (delivered >= counters.delivered && lost >= counters.lost) counters.last_error = values[2].get<std::string>();
    counters.delivered = std::max(counters.delivered, delivered);
    counters.lost = std::max(counters.lost, lost);
  }
}

std::string NodeSinks::counters_text(const std::vector<answers::SinkStatus>& totals) const {
  nlohmann::json json = nlohmann::json::object();
  for (const auto& [id, old] : absent_) json[id] = nlohmann::json::array({old.delivered, old.lost, old.last_error});
  for (const answers::SinkStatus& total : totals)
    if (!total.id.empty()) json[total.id] = nlohmann::json::array({total.delivered, total.lost, total.last_error});
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// A coordinator asks twice a second. Overwriting in place without a sync leaves it to the kernel to batch the writes to the disk.
void NodeSinks::note_reported(std::string text) const {
  if (text == reported_) return;
  const int file = ::open((counters_file_ + kReportedSuffix).c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) return;
  // Spaces cover the rest of a longer text.
  const auto before = static_cast<std::size_t>(std::clamp<off_t>(::lseek(file, 0, SEEK_END), 0, kCountersFileBytesMax));
  const std::string padded = fmt::format("{}{}", text, std::string(before - std::min(before, text.size()), ' '));
  const bool is_written = ::pwrite(file, padded.data(), padded.size(), 0) == static_cast<ssize_t>(padded.size());
  ::close(file);
  if (is_written) reported_ = std::move(text);
}

void NodeSinks::save_counters(bool is_forced) {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (names_.empty() || (!is_forced && now - saved_at_ < kSaveLossesPeriod)) return;
  const std::vector<answers::SinkStatus> all = totals();
  std::uint64_t lost = 0;
  for (const answers::SinkStatus& total : all) lost += total.id.empty() ? 0 : total.lost;
  if (!is_forced && lost == saved_lost_ && now - saved_at_ < kSaveCountersPeriod) return;
  std::string text = counters_text(all);
  saved_at_ = now;
  // A disk that takes nothing is reported by the result store.
  if (text == saved_ || !write_private_file(counters_file_, text)) return;
  saved_ = std::move(text);
  saved_lost_ = lost;
}

}  // namespace tideline::streams
