#include "runtime/readings/broker_reader.h"

#include <algorithm>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"

namespace tideline {
namespace {

// How long it takes at most to notice the end.
constexpr int kBrokerPollMs = 100;
// Short, because a broker that has lost its sessions discards messages until the next subscription.
constexpr std::chrono::milliseconds kBrokerRetryMin{250}, kBrokerRetryMax{2'000};
// With "tideline", the 23 characters that every broker accepts.
constexpr std::size_t kSessionDigits = 15;

}  // namespace

bool topic_filters_overlap(std::string_view first, std::string_view second) {
  while (true) {
    const std::size_t first_end = first.find('/'), second_end = second.find('/');
    const std::string_view one = first.substr(0, first_end), other = second.substr(0, second_end);
    if (one == "#" || other == "#") return true;
    if (one != other && one != "+" && other != "+") return false;
    // "a/#" matches "a" too.
    if (first_end == std::string_view::npos) return second_end == std::string_view::npos || second.substr(second_end) == "/#";
    if (second_end == std::string_view::npos) return first.substr(first_end) == "/#";
    first.remove_prefix(first_end + 1);
    second.remove_prefix(second_end + 1);
  }
}

Status BrokerReader::check(const answers::AnswerSink& broker) {
  return answers::MqttConnection::check({.config = broker, .client_id = "tideline", .will_topic = {}});
}

BrokerReader::BrokerReader(const answers::AnswerSink& broker, std::vector<std::string> filters, std::vector<std::string> stale,
                           const std::string& session, Listener& listener)
    : settings_{.config = broker,
                .client_id = session.empty() || !broker.client_id.empty() ? answers::client_id_of(broker)
                                                                          : "tideline" + session.substr(0, kSessionDigits),
                .will_topic = {},
                .on_accepted = [&listener](bool has_session) { listener.on_connected(has_session); }},
      filters_(std::move(filters)),
      stale_(std::move(stale)),
      listener_(listener) {
  settings_.on_message = [this](const answers::MqttMessage& message) {
    const auto matches = [&](const std::string& filter) { return topic_filters_overlap(filter, message.topic); };
    if (std::ranges::any_of(filters_, matches)) listener_.on_message(message);
  };
  if (!session.empty()) settings_.before_ack = [&listener] { return listener.on_group_end(); };
  thread_ = std::thread([this] { run(); });
}

BrokerReader::~BrokerReader() {
  stop_.cancel();
  thread_.join();
}

std::string BrokerReader::read_connection() {
  const auto opened = answers::MqttConnection::open(settings_, stop_);
  if (!opened) return opened.error().message;
  answers::MqttConnection& connection = **opened;
  if (const auto expiry = connection.shortened_expiry();
      expiry && settings_.before_ack && !std::exchange(has_logged_expiry_, true))
    log(LogLevel::kWarning, fmt::format("the MQTT broker {} keeps a session for only {} s: a longer outage loses readings",
                                        answers::shown(settings_.config), expiry->count()));
  for (const std::string& filter : stale_) connection.unsubscribe(filter);
  for (const std::string& filter : filters_) {
    if (connection.subscribe(filter, stop_)) continue;
    if (!connection.is_open()) return connection.failure();
    connection.disconnect();
    return fmt::format("the MQTT broker {} refuses a subscription to '{}': check its access rules",
                       answers::shown(settings_.config), printable(filter));
  }
  listener_.on_subscribed();
  while (connection.is_open() && !stop_.cancelled()) {
    connection.poll(kBrokerPollMs);
    if (!settings_.before_ack) (void)listener_.on_group_end();
  }
  connection.disconnect();
  return connection.failure();
}

void BrokerReader::run() {
  Backoff backoff(kBrokerRetryMin, kBrokerRetryMax);
  while (!stop_.cancelled()) {
    const SteadyTime began = std::chrono::steady_clock::now();
    guarded("reading from an MQTT broker", [&] {
      const std::string why = read_connection();
      (void)listener_.on_group_end();
      listener_.on_failure(why);
    });
    if (std::chrono::steady_clock::now() - began > kBrokerRetryMax) backoff.reset();
    (void)stop_.wait_for(backoff.next());
  }
}

}  // namespace tideline
