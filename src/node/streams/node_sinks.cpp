#include "node/streams/node_sinks.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/log.h"
#include "core/base/suggest.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "runtime/sinks/destination.h"

namespace tideline::streams {
namespace {

// Between writes of the counters, which wear out a memory card. Losses are written sooner.
constexpr std::chrono::seconds kSaveCountersPeriod{60}, kSaveLossesPeriod{5};
constexpr Bytes kCountersFileBytesMax = 1 << 20;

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
  std::unique_ptr<NodeSinks> sinks(new NodeSinks(options.store + ".counters"));
  for (const auto& [name, sink] : options.sinks) {
    if (has_task_in_host(sink))
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("--sinks: '{}' has {{task}} in its host, which would let a caller choose the address: use it in "
                               "the path only",
                               name)};
    const answers::Destination destination = answers::destination_of(sink, options.store);
    sinks->names_.push_back(name);
    sinks->configs_.push_back(sink);
    sinks->ids_.push_back(destination.key + "-" + destination.access);
  }
  // Also without any sink: the spools of earlier ones are reported.
  answers::OutletOptions outlet;
  outlet.is_site = true;
  outlet.folder = options.folder;
  outlet.node = options.node;
  TIDELINE_TRY(sinks->outlet_, answers::Outlet::open(sinks->configs_, options.store, outlet));
  if (options.sinks.empty()) return sinks;
  try {
    sinks->changes_ = std::make_unique<answers::FilterState>(options.store + ".task-changes");
  } catch (const std::system_error& failure) {
    return Error{ErrorCode::kOverloaded, fmt::format("[streams] cannot start a thread for the sinks: {}", failure.what())};
  }
  sinks->load_counters();
  return sinks;
}

Result<NodeSinks::Subscription> NodeSinks::subscribe(const wire::StreamSink& wanted) {
  const auto refused = [](std::string_view why) { return Error{ErrorCode::kInvalidArgument, fmt::format("[streams] {}", why)}; };
  if (names_.empty())
    return refused(fmt::format("the node has no sinks: name '{}' in a file there and start it with `tideline node --sinks FILE`",
                               wanted.name));
  const auto found = std::find(names_.begin(), names_.end(), wanted.name);
  if (found == names_.end()) {
    const std::vector<std::string_view> known(names_.begin(), names_.end());
    return refused(fmt::format("that node's sinks file (`tideline node --sinks`) has no sink '{}'{}", wanted.name,
                               instead_of(wanted.name, known)));
  }
  const auto index = static_cast<std::size_t>(found - names_.begin());
  const answers::AnswerFilter filter{.classes = wanted.classes, .score = wanted.score, .changes = wanted.changes};
  // Behind another filter, `changes` and Home Assistant's sensors would never see an empty frame.
  const answers::AnswerSink& sink = configs_[index];
  if (filter != answers::AnswerFilter{} && (sink.home_assistant || sink.filter != answers::AnswerFilter{}))
    return refused(fmt::format("the node's sink '{}' has {}, so the task cannot add a filter: set it in the node's file of sinks",
                               wanted.name, sink.home_assistant ? "`home_assistant`" : "its own filter"));
  Subscription subscription{.sink = index, .filter = std::make_unique<answers::EventFilter>(filter)};
  subscription.filter->remember_in(changes_->memory(fmt::format("{} {} ", wanted.name, fmt::join(filter.classes, ","))));
  return subscription;
}

void NodeSinks::publish(const Subscription& subscription, const answers::Event& event) {
  if (auto passed = subscription.filter->pass(event)) outlet_->publish(subscription.sink, std::move(*passed));
}

void NodeSinks::count_lost(const Subscription& subscription, const std::string& why) {
  const std::lock_guard lock(mutex_);
  Counters& counters = carried_[ids_[subscription.sink]];
  ++counters.lost;
  counters.last_error = why;
}

std::vector<answers::SinkStatus> NodeSinks::totals() const {
  std::vector<answers::SinkStatus> totals = outlet_->sink_statuses();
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
  for (const answers::SinkStatus& total : totals()) {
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
  for (const std::string& line : outlet_->take_news()) log(LogLevel::kWarning, line);
  save_counters(false);
}

void NodeSinks::close() {
  outlet_->close();
  for (const std::string& line : outlet_->take_news()) log(LogLevel::kWarning, line);
  save_counters(true);
}

// The counters start at zero if the file is missing or damaged.
void NodeSinks::load_counters() {
  const auto text = read_file(counters_file_, kCountersFileBytesMax);
  if (!text) return;
  const auto json = parse_json(*text, counters_file_);
  if (!json || !json->is_object()) return;
  const std::lock_guard lock(mutex_);
  for (const std::string& id : ids_) {
    const auto entry = json->find(id);
    if (entry == json->end() || !entry->is_array() || entry->size() != 3) continue;
    const nlohmann::json& values = *entry;
    if (values[0].is_number_unsigned() && values[1].is_number_unsigned() && values[2].is_string())
      carried_[id] = {values[0].get<std::uint64_t>(), values[1].get<std::uint64_t>(), values[2].get<std::string>()};
  }
}

void NodeSinks::save_counters(bool is_forced) {
  const SteadyTime now = std::chrono::steady_clock::now();
  if (names_.empty() || (!is_forced && now - saved_at_ < kSaveLossesPeriod)) return;
  nlohmann::json json = nlohmann::json::object();
  std::uint64_t lost = 0;
  for (const answers::SinkStatus& total : totals()) {
    if (total.id.empty()) continue;
    json[total.id] = nlohmann::json::array({total.delivered, total.lost, total.last_error});
    lost += total.lost;
  }
  if (!is_forced && lost == saved_lost_ && now - saved_at_ < kSaveCountersPeriod) return;
  std::string text = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  saved_at_ = now;
  // A disk that takes nothing is reported by the result store.
  if (text == saved_ || !write_file_atomic(counters_file_, text)) return;
  saved_ = std::move(text);
  saved_lost_ = lost;
}

}  // namespace tideline::streams
