#include "control/tasks/posted_readings.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/percent_decoding.h"
#include "core/base/text.h"
#include "net/http/deepstack.h"
#include "runtime/readings/watched_feed.h"

namespace tideline::fleet {
namespace {

constexpr std::string_view kReadingsPath = "/v1/readings/";
// Parsed JSON takes some twenty times the memory of its text.
constexpr std::size_t kReadingsBodyBytesMax = 1 << 20;

http::Response readings_error(int status, std::string_view message) { return http::DeepStack::error_reply(status, message); }

http::Response retry_later(std::string_view why) {
  http::Response refusal = readings_error(503, fmt::format("no reading was taken, because {}; retry", why));
  refusal.headers.emplace_back("Retry-After", "2");
  return refusal;
}

}  // namespace

bool PostedReadings::is_for_readings(std::string_view path) { return path.starts_with(kReadingsPath); }

void PostedReadings::add(std::string task, std::weak_ptr<ReadingFeed> feed) {
  const std::lock_guard lock(mutex_);
  std::erase_if(feeds_, [](const auto& entry) { return entry.second.expired(); });
  feeds_.emplace_back(std::move(task), std::move(feed));
}

void PostedReadings::expect(std::set<std::string, std::less<>> tasks) {
  const std::lock_guard lock(mutex_);
  expected_ = std::move(tasks);
}

bool PostedReadings::is_expected(std::string_view task) const {
  const std::lock_guard lock(mutex_);
  return expected_.contains(task);
}

std::shared_ptr<ReadingFeed> PostedReadings::feed_of(std::string_view task) const {
  const std::lock_guard lock(mutex_);
  std::shared_ptr<ReadingFeed> found;
  for (const auto& [name, weak] : feeds_)
    if (auto feed = name == task ? weak.lock() : nullptr; feed && (!found || feed->is_open())) found = std::move(feed);
  return found;
}

http::Response PostedReadings::handle(const http::Request& request) const {
  if (request.method != "POST") {
    http::Response refusal = readings_error(405, "readings are sent with POST");
    refusal.headers.emplace_back("Allow", "POST");
    return refusal;
  }
  if (request.is_cross_origin()) return readings_error(403, "a page of another site may not send readings");
  const std::string_view path = std::string_view(request.path).substr(kReadingsPath.size());
  const std::size_t slash = std::min(path.find('/'), path.size());
  const std::shared_ptr<ReadingFeed> feed = feed_of(path.substr(0, slash));
  if (!feed && is_expected(path.substr(0, slash))) return retry_later("the task does not run yet");
  if (!feed) return readings_error(404, fmt::format("no task '{}' takes readings here", printable(path.substr(0, slash))));
  if (request.body.size() > kReadingsBodyBytesMax)
    return readings_error(413, fmt::format("send at most {} bytes of readings in one request", kReadingsBodyBytesMax));

  const std::string sensor = percent_decoded(path.substr(std::min(slash + 1, path.size())));
  const series::ReadingArrival arrival = arriving_now(sensor);
  ReadingBatch batch;
  batch.begin_message(arrival);
  std::size_t malformed = 0;
  auto* const watched = dynamic_cast<WatchedFeed*>(feed.get());
  const auto take = [&](const series::Reading& reading) {
    batch.add(reading);
    if (watched != nullptr) watched->watch(reading, sensor);
    const bool has_other_width = reading.fault == series::ReadingFault::kNone && reading.values.size() != feed->format().width;
    malformed += reading.fault == series::ReadingFault::kMalformed || has_other_width ? 1U : 0U;
    return true;
  };
  if (request.body.find('\n') >= request.body.find_last_not_of("\r\n")) {
    feed->parse_message(request.body, feed->format(), arrival, take);
  } else {
    // A body is taken whole or not at all, so that its sender can correct it and retry.
    const Status checked = feed->parse_text(request.body, "the body", arrival, take);
    if (!checked) {
      feed->rejected(checked.error().message);
      return readings_error(400, checked.error().message);
    }
  }
  const QueueRoom room = feed->room_for_batch(batch);
  if (room == QueueRoom::kNever)
    return readings_error(413, "these readings make more windows than the task's queue holds: send fewer at once");
  if (room == QueueRoom::kLater) return retry_later("the task's queue is full");
  const std::size_t read = batch.readings();
  const Result<std::size_t> taken = feed->take(batch, true);
  if (!taken) return retry_later("the task cannot store readings at present (see `tideline fleet status`)");
  const std::size_t accepted = *taken;
  const bool is_refused = read > 0 && malformed == read;
  nlohmann::ordered_json reply{{"success", !is_refused}, {"readings", read}, {"accepted", accepted}};
  const FrameCounts counts = feed->counts();
  if (accepted < read) reply["error"] = counts.readings->last_problem;
  if (!counts.spool_error.empty()) reply["durable"] = false;
  return {.status = is_refused ? 400 : 200, .body = reply.dump(-1, ' ', true, nlohmann::json::error_handler_t::replace)};
}

}  // namespace tideline::fleet
