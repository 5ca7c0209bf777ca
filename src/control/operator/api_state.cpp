#include "control/operator/api_state.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"

namespace tideline::fleet_operator {
namespace {

constexpr const char* kStateKey = "state.json";
constexpr const char* kVisitsKey = "visits.v1.jsonl";
constexpr std::chrono::seconds kEnterTimeout{2};
constexpr std::int64_t kStateVersion = 1;
constexpr std::chrono::seconds kStateReadTimeout{5};

// As text: runs are random 64-bit numbers, which many tools that copy JSON would round.
std::string position_text(const fleet::StreamPosition& position) { return fmt::format("{} {}", position.run, position.number); }

fleet::StreamPosition position_in(const Json& value) {
  const std::vector<std::string> parts = split(value.get<std::string>(), ' ');
  return {.run = std::stoull(parts.at(0)), .number = std::stoull(parts.at(1))};
}

fleet::StoredFleet kept_part(const fleet::StoredFleet& state) {
  return {.owner = state.owner, .streams = state.streams, .result_formats = state.result_formats, .lost = state.lost};
}

}  // namespace

std::string write_api_state(const fleet::StoredFleet& state) {
  Json streams = Json::object();
  for (const auto& [id, stream] : state.streams)
    streams[id] = {{"node", stream.node},
                   {"task", stream.task},
                   {"format", stream.format},
                   {"order", stream.order},
                   {"acknowledged", position_text(stream.acknowledged)},
                   {"unread", position_text(stream.last_unread)},
                   {"lost", stream.node_lost}};
  return kube::text_of({{"version", kStateVersion},
                        {"owner", state.owner},
                        {"streams", std::move(streams)},
                        {"formats", state.result_formats},
                        {"lost", state.lost}});
}

Result<fleet::StoredFleet> parse_api_state(std::string_view text) {
  const Error damaged{ErrorCode::kCorrupt, "the stored state is damaged"};
  const Result<Json> json = kube::parse_object(text);
  if (!json) return damaged;
  if (kube::integer_at(*json, {"version"}) > kStateVersion)
    return Error{ErrorCode::kUnsupported, "a later release has written the fleet's state: upgrade this operator"};
  fleet::StoredFleet state;
  try {
    json->at("owner").get_to(state.owner);
    json->at("formats").get_to(state.result_formats);
    const auto count_in = [](const Json& value) { return value.get_ref<const Json::number_unsigned_t&>(); };
    for (const auto& [task, count] : json->at("lost").get_ref<const Json::object_t&>()) state.lost[task] = count_in(count);
    for (const auto& [id, stream] : json->at("streams").get_ref<const Json::object_t&>())
      state.streams[id] = {.node = stream.at("node").get<std::string>(),
                           .task = stream.at("task").get<std::string>(),
                           .format = stream.at("format").get<std::string>(),
                           .order = count_in(stream.at("order")),
                           .acknowledged = position_in(stream.at("acknowledged")),
                           .last_unread = position_in(stream.at("unread")),
                           .node_lost = count_in(stream.at("lost"))};
  } catch (const Json::exception&) {
    return damaged;
  } catch (const std::logic_error&) {
    return damaged;
  }
  return state;
}

ApiState::ApiState(kube::Client& client, std::string path, Json metadata)
    : client_(client), path_(std::move(path)), metadata_(std::move(metadata)) {}

Result<std::shared_ptr<ApiState>> ApiState::open(kube::Client& client, std::string path, Json metadata,
                                                 const CancelToken& cancel) {
  std::shared_ptr<ApiState> store(new ApiState(client, std::move(path), std::move(metadata)));
  TIDELINE_CHECK_OK(store->read(kStateReadTimeout, cancel));
  if (store->object_.is_null()) return store;
  auto state = parse_api_state(kube::text_at(store->object_, {"data", kStateKey}));
  if (state)
    store->state_ = std::move(*state);
  else if (state.error().code == ErrorCode::kUnsupported)
    return state.error();
  else
    log(LogLevel::kWarning,
        fmt::format("ConfigMap '{}': {}; starting with a new one", kube::name_of(store->object_), state.error().message));
  return store;
}

Result<fleet::StoredFleet> ApiState::load() {
  const std::lock_guard lock(mutex_);
  return state_;
}

bool ApiState::differs_beyond_statistics(const fleet::StoredFleet& state) const {
  // Losses count as statistics here: while they last, each snapshot would be a write.
  const auto is_same = [](const auto& a, const auto& b) { return a.first == b.first && a.second.order == b.second.order; };
  const std::lock_guard lock(mutex_);
  return !flushed_ || state.owner != state_.owner || !std::ranges::equal(state.streams, state_.streams, is_same);
}

Status ApiState::save(const fleet::StoredFleet& state) {
  fleet::StoredFleet kept = kept_part(state);
  const std::lock_guard lock(mutex_);
  is_dirty_ = is_dirty_ || kept != state_;
  state_ = std::move(kept);
  return flushed_;
}

std::shared_ptr<answers::OwedLeaves> ApiState::open_owed_leaves(std::function<bool()> may_write) {
  const auto store = [this, may_write = std::move(may_write)] {
    if (const std::lock_guard lock(mutex_); !flushed_) return;
    if (may_write()) (void)flush(kEnterTimeout, CancelToken());
  };
  owed_leaves_ = std::make_shared<answers::OwedLeaves>(kube::text_at(object_, {"data", kVisitsKey}), store);
  return owed_leaves_;
}

Status ApiState::flush(std::chrono::milliseconds timeout, const CancelToken& cancel) {
  // By the system clock, whose timed lock ThreadSanitizer knows.
  const std::unique_lock flushing(flushing_, std::chrono::system_clock::now() + timeout);
  if (!flushing) return Error{ErrorCode::kDeadlineExceeded, "cannot store the fleet's state: an earlier write has not ended"};
  const std::string visits = owed_leaves_ ? owed_leaves_->text() : "";
  std::unique_lock lock(mutex_);
  if (!is_dirty_ && visits == kube::text_at(object_, {"data", kVisitsKey})) return {};
  Json data{{kStateKey, write_api_state(state_)}};
  if (!visits.empty()) data[kVisitsKey] = visits;
  is_dirty_ = false;
  lock.unlock();
  const Status written = write(data, timeout, cancel);
  lock.lock();
  is_dirty_ = is_dirty_ || !written;
  flushed_ = written ? written : with_context(written.error(), "cannot store the fleet's state");
  return flushed_;
}

Status ApiState::read(std::chrono::milliseconds timeout, const CancelToken& cancel) {
  const std::string path = path_ + "/" + kube::text_at(metadata_, {"name"});
  TIDELINE_TRY(kube::Reply reply, client_.send({.path = path, .timeout = timeout}, cancel));
  if (!reply.ok() && reply.status != kube::kNotFound) return reply.error();
  object_ = reply.ok() ? std::move(reply.body) : Json();
  return {};
}

Status ApiState::write(const Json& data, std::chrono::milliseconds timeout, const CancelToken& cancel) {
  if (is_stale_) TIDELINE_CHECK_OK(read(timeout, cancel));
  // After any failure the version is unknown.
  is_stale_ = true;
  const bool is_new = object_.is_null();
  Json object = is_new ? Json{{"apiVersion", "v1"}, {"kind", "ConfigMap"}} : object_;
  object["metadata"].merge_patch(metadata_);
  object["data"] = data;
  const kube::Request request{.method = is_new ? "POST" : "PUT",
                              .path = is_new ? path_ : path_ + "/" + kube::name_of(object),
                              .body = kube::text_of(object),
                              .timeout = timeout};
  TIDELINE_TRY(kube::Reply reply, client_.send(request, cancel));
  if (!reply.ok()) return reply.error();
  object_ = std::move(reply.body);
  is_stale_ = false;
  return {};
}

}  // namespace tideline::fleet_operator
