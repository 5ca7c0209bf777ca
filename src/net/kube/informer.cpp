#include "net/kube/informer.h"

#include <algorithm>
#include <random>
#include <utility>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/guard.h"

namespace tideline::kube {
namespace {

// The pods of Kubernetes' largest supported cluster.
constexpr std::size_t kListedObjectsMax = 150'000;
// A filtered page may be empty and still name another.
constexpr std::size_t kListPagesMax = 10'000;

}  // namespace

Informer::Informer(Client& client, Settings settings)
    : client_(client), settings_(std::move(settings)), thread_([this] { run(); }) {}

void Informer::stop() {
  stop_.cancel();
  if (thread_.joinable()) thread_.join();
}

bool Informer::is_synced() const {
  const std::lock_guard lock(mutex_);
  return is_synced_;
}

Object Informer::find(const std::string& name) const {
  const std::lock_guard lock(mutex_);
  const auto found = objects_.find(name);
  return found == objects_.end() ? nullptr : found->second;
}

std::vector<Object> Informer::select(const std::function<bool(const Json&)>& is_wanted) const {
  std::vector<Object> selected;
  const std::lock_guard lock(mutex_);
  for (const auto& [name, object] : objects_)
    if (!is_wanted || is_wanted(*object)) selected.push_back(object);
  return selected;
}

void Informer::run() {
  Backoff backoff(settings_.first_retry, settings_.longest_retry);
  while (!stop_.cancelled()) {
    const bool is_listing = version_.empty();
    const SteadyTime began = std::chrono::steady_clock::now();
    Status done = Error{ErrorCode::kOverloaded, "out of memory"};
    // After an exception an event may be half applied.
    if (!guarded("watching the API server", [&] { done = step(); })) version_.clear();
    if (stop_.cancelled()) return;
    if (!done)
      failures_.log(LogLevel::kWarning, fmt::format("cannot follow {}: {}; retrying", settings_.path, done.error().message));
    if (done && is_listing) continue;
    // A list that succeeds is no progress: a server that refuses every watch must not be listed in a tight loop.
    if (std::exchange(has_progress_, false) || (done && std::chrono::steady_clock::now() - began >= settings_.watch_time))
      backoff.reset();
    (void)stop_.wait_for(std::max<std::chrono::milliseconds>(backoff.next(), std::exchange(retry_after_, {})));
  }
}

Status Informer::step() { return version_.empty() ? list() : watch(); }

Result<Reply> Informer::get(const std::string& query, Request request) {
  request.path = fmt::format("{}?{}", settings_.path, query);
  if (!settings_.label_selector.empty()) request.path += "&labelSelector=" + query_encoded(settings_.label_selector);
  TIDELINE_TRY(Reply reply, client_.send(request, stop_));
  retry_after_ = reply.retry_after;
  return reply;
}

Object Informer::kept(Json object) const {
  object["metadata"].erase("managedFields");
  return std::make_shared<const Json>(settings_.trim ? settings_.trim(std::move(object)) : std::move(object));
}

Status Informer::list() {
  std::map<std::string, Object> listed;
  ListPage page;
  std::size_t pages = 0;
  do {
    if (++pages > kListPagesMax || listed.size() > kListedObjectsMax)
      return Error{ErrorCode::kCorrupt, "the API server's list does not end"};
    const std::string next = page.next.empty() ? "" : "&continue=" + query_encoded(page.next);
    TIDELINE_TRY(Reply reply, get(fmt::format("limit={}{}", settings_.page_items, next), {}));
    // Also when the page token has expired: the pages of two versions would not be consistent.
    if (!reply.ok()) return reply.error();
    TIDELINE_TRY(page, parse_list_page(std::move(reply.body)));
    for (Json& item : page.items) {
      const std::string name = name_of(item);
      listed[name] = kept(std::move(item));
    }
  } while (!page.next.empty());
  std::vector<std::pair<Object, Object>> changes;
  {
    const std::lock_guard lock(mutex_);
    for (const auto& [name, before] : objects_)
      if (!listed.contains(name)) changes.emplace_back(before, nullptr);
    for (const auto& [name, after] : listed)
      if (const auto before = objects_.find(name); before == objects_.end() || *before->second != *after)
        changes.emplace_back(before == objects_.end() ? nullptr : before->second, after);
    objects_.swap(listed);
    is_synced_ = true;
  }
  version_ = std::move(page.version);
  if (settings_.on_change)
    for (const auto& [before, after] : changes) settings_.on_change(before, after);
  return {};
}

Status Informer::watch() {
  // So that the watches of many clients do not end together.
  std::random_device random;
  const std::chrono::seconds time(
      std::uniform_int_distribution<std::int64_t>(settings_.watch_time.count(), 2 * settings_.watch_time.count())(random));
  WatchDecoder decoder;
  Request request{.path = {}, .timeout = time + settings_.watch_grace};
  request.receive = [&](std::string_view bytes) -> Status {
    TIDELINE_TRY(std::vector<WatchEvent> events, decoder.add(bytes));
    for (WatchEvent& event : events) TIDELINE_CHECK_OK(apply(std::move(event)));
    return {};
  };
  const Result<Reply> reply = get(
      fmt::format("watch=1&allowWatchBookmarks=true&timeoutSeconds={}&resourceVersion={}", time.count(), query_encoded(version_)),
      std::move(request));
  if (reply && reply->ok()) return {};
  const bool is_expired = reply ? reply->status == kGone : reply.error().code == ErrorCode::kNotFound;
  // The same version would give the same failure. That includes one from the future (504), after etcd was restored.
  constexpr int kVersionTooLarge = 504;
  if (is_expired || (reply ? reply->status == kVersionTooLarge : reply.error().code == ErrorCode::kCorrupt)) version_.clear();
  if (is_expired) return {};
  return reply ? reply->error() : reply.error();
}

Status Informer::apply(WatchEvent event) {
  if (event.type == WatchEvent::Type::kError) {
    version_.clear();
    Reply failure;
    failure.status = static_cast<int>(std::clamp<std::int64_t>(integer_at(event.object, {"code"}), 400, 599));
    failure.body = std::move(event.object);
    return failure.error();
  }
  has_progress_ = true;
  std::string version = version_of(event.object);
  if (event.type != WatchEvent::Type::kBookmark) {
    const std::string name = name_of(event.object);
    const Object before = find(name);
    const Object after = event.type == WatchEvent::Type::kDeleted ? nullptr : kept(std::move(event.object));
    {
      const std::lock_guard lock(mutex_);
      if (after)
        objects_[name] = after;
      else
        objects_.erase(name);
    }
    const bool has_changed = before && after ? *before != *after : before != after;
    if (has_changed && settings_.on_change) settings_.on_change(before, after);
  }
  version_ = std::move(version);
  return {};
}

}  // namespace tideline::kube
