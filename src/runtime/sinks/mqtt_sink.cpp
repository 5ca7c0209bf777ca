// Retained messages (status, states, pictures) are not queued: the newest of each topic is kept, and all are published again on
// each connection, because a restarted broker may have forgotten them.
//
// A broker of MQTT 3.1.1 refuses a message, usually for its size, by closing the connection. So after a close messages are sent
// singly, which shows the one that causes it.
#include "runtime/sinks/mqtt_sink.h"

#include <algorithm>
#include <deque>
#include <map>
#include <mutex>
#include <optional>

#include <fmt/format.h>

#include "core/base/backoff.h"
#include "core/base/text.h"
#include "core/platform/wall_time.h"
#include "runtime/sinks/event_age.h"
#include "runtime/sinks/marked_picture.h"
#include "runtime/sinks/mqtt_connection.h"

namespace tideline::answers {
namespace {

// Closes in a row, each over the same message alone, after which that message is taken to be the cause.
constexpr int kClosesToBlame = 3;
// A size limit that was inferred from closes holds this long; the broker may have been reconfigured.
constexpr std::chrono::hours kInferredLimitTime{1};
// A connection that the broker closes within this time, and then accepts again, was probably replaced by another one.
constexpr std::chrono::seconds kEvictionTime{30};
// For the last retained messages at shutdown.
constexpr std::chrono::seconds kFarewellTime{2};
// Home Assistant records every change.
constexpr std::chrono::seconds kBetweenAccounts{10};
constexpr std::chrono::seconds kBetweenSparseAccounts{300};
// With 30 visits a day, a camera's pictures take at most 60 MB a month.
constexpr std::size_t kSparsePictureBytesMax = 32'000;

Error status_topic_clash(const std::string& task, const std::string& topic) {
  return {ErrorCode::kInvalidArgument,
          fmt::format("events of the task '{}' would go to '{}', which carries the site's status: rename the task or "
                      "change `topic`",
                      task, printable(topic))};
}

// A payload size from which the broker was seen to close the connection.
class InferredLimit {
 public:
  void set(std::size_t bytes_max) {
    bytes_max_ = bytes_max;
    expires_ = std::chrono::steady_clock::now() + kInferredLimitTime;
  }
  std::size_t bytes_max() const {
    return std::chrono::steady_clock::now() < expires_ ? bytes_max_ : std::numeric_limits<std::size_t>::max();
  }

 private:
  std::size_t bytes_max_ = 0;
  SteadyTime expires_ = SteadyTime::min();
};

class MqttSink : public Sink {
 public:
  MqttSink(MqttSinkSettings settings, SinkHealth& health)
      : topic_(settings.entries.front().topic),
        discovery_ids_(settings.discovery_ids),
        is_site_(settings.is_site),
        is_sparse_(settings.site_id.is_sparse),
        is_version_open_(settings.entries.front().mqtt_version.empty()),
        status_topic_(status_topic_of(topic_) + (settings.node.empty() ? "" : "/" + settings.node)),
        accounts_(settings.accounts),
        health_(health),
        settings_{.config = settings.entries.front(),
                  .client_id = client_id_of(settings.entries.front()),
                  .will_topic = status_topic_} {
    retain(status_topic_, "online");
    settings_.on_message = [this](const MqttMessage& message) { see_status(message); };
    update(std::move(settings));
    for (const auto& states : states_)
      if (states) sensor_filter_ = states->sensor_status_filter();
  }

  void update(MqttSinkSettings settings) {
    const std::lock_guard lock(mutex_);
    std::vector<std::unique_ptr<TaskStates>> next(settings.entries.size());
    for (std::size_t i = 0; i < next.size(); ++i) {
      const AnswerSink& entry = settings.entries[i];
      if (!entry.home_assistant) continue;
      for (std::size_t known = 0; known < entries_.size() && !next[i]; ++known)
        if (entries_[known] == entry) next[i] = std::move(states_[known]);
      if (!next[i])
        next[i] = std::make_unique<TaskStates>(entry, is_site_ ? status_topic_ : "", discovery_ids_, settings.site_id);
      std::vector<Route> routes = settings.routes;
      std::erase_if(routes, [&](const Route& route) { return route.sink != i; });
      next[i]->set_routes(routes, std::chrono::steady_clock::now());
    }
    for (const auto& removed : states_)
      if (removed) removed->end();
    collect_states();
    entries_ = std::move(settings.entries);
    states_ = std::move(next);
    collect_states();
  }

  Status check() const { return MqttConnection::check(settings_); }
  // In a row.
  int evictions() const { return evictions_; }
  // From now on, and without a will. REQUIRES: `other` outlives this, and is maintained first.
  void use_connection_of(const MqttSink& other) {
    if (connection_ && connection_->is_open()) connection_->disconnect();
    connection_.reset();
    lender_ = &other;
    evictions_ = 0;
    settings_.will_topic.clear();
  }

  void observe(const AnswerSink& entry, const Event& event, const Event* passed) override {
    const std::lock_guard lock(mutex_);
    const auto index = static_cast<std::size_t>(std::find(entries_.begin(), entries_.end(), entry) - entries_.begin());
    if (auto& states = states_.at(index)) {
      // A state has no time, so Home Assistant would act on the past.
      if (is_old(event.taken_ms, wall_ms(), event.usual_pause)) {
        if (!event.is_notice && !event.visit)
          health_.warn(
              fmt::format("old results of the task '{}' do not become states of Home Assistant; unless they were "
                          "delayed or recorded, check the clock of their source",
                          event.task));
        return;
      }
      states->see(event, std::chrono::steady_clock::now());
      collect_states();
    }
    if (!entry.picture || passed == nullptr || !passed->picture) return;
    const std::string topic = with_names(topic_, event.task, event.source) + "/picture";
    // A leave often has the picture of its enter.
    if (const auto& last = retained_[topic].picture; is_sparse_ && last && last->picture == passed->picture) return;
    retained_[topic].picture = std::make_shared<const Event>(*passed);
    mark_pending(topic);
  }

  bool has_pending_work() const override {
    const std::lock_guard lock(mutex_);
    return !pending_.empty();
  }

  Status maintain(const CancelToken& cancel) override {
    if (connection_) connection_->poll();
    if (!connection_ || !connection_->is_open()) TIDELINE_CHECK_OK(connect(cancel));
    const std::map<std::string, SourceAccount> accounts = due_accounts();
    {
      const std::lock_guard lock(mutex_);
      for (auto& states : states_) {
        if (states && !accounts.empty()) states->see_accounts(accounts);
        if (states) states->look(std::chrono::steady_clock::now());
      }
      collect_states();
    }
    // The broker sends the retained status ahead of its reply to the first message that follows the subscription.
    if (!is_site_) watch_status(cancel);
    if (connection_->is_open()) publish_retained(cancel, SteadyTime::max());
    has_announced_ = has_announced_ || connection_->is_open();
    if (connection_->is_open()) watch_status(cancel);
    if (connection_->is_open()) return {};
    // Under MQTT 3.1.1 that is how a broker refuses the topic.
    if (!is_site_ && !has_announced_ && connection_->was_closed_by_broker()) give_up_status();
    return Error{ErrorCode::kDisconnected, connection_->failure()};
  }

  std::vector<Reply> send(EventBatch events, const CancelToken& cancel) override {
    connection_->poll();
    if (!connection_->is_open()) return {Reply::retry(connection_->failure())};
    std::vector<MqttMessage> messages;
    for (const Event* event : events.first(send_singly_ > 0 ? 1 : events.size())) {
      MqttMessage message{.topic = with_names(topic_, event->task, event->source), .payload = event->line};
      const bool is_clash = is_site_ && message.topic == status_topic_;
      if (is_clash || message.payload.size() > topics_[message.topic].limit.bytes_max()) {
        if (!messages.empty()) break;
        return {is_clash ? Reply::rejected(status_topic_clash(event->task, message.topic).message) : too_large()};
      }
      messages.push_back(std::move(message));
    }
    std::vector<Reply> replies = connection_->publish(messages, cancel);
    for (std::size_t i = 0; i < replies.size(); ++i) {
      if (replies[i].needs_retry()) {
        send_singly_ = std::max<std::size_t>(send_singly_, 1);
        continue;
      }
      send_singly_ -= messages.size() == 1 && send_singly_ > 0 ? 1U : 0U;
      if (replies[i].kind != Reply::Kind::kAccepted) continue;
      TopicHistory& history = topics_[messages[i].topic];
      history.largest_accepted = std::max(history.largest_accepted, messages[i].payload.size());
      history.closes = 0;
    }
    if (!connection_->is_open() && replies.size() < messages.size())
      replies.push_back(classify_close(messages[replies.size()], messages.size() - replies.size()));
    return replies;
  }

  void close(std::chrono::milliseconds /*grace*/) override {
    if (!connection_) return;
    {
      const std::lock_guard lock(mutex_);
      for (auto& states : states_)
        if (states) states->end();
      collect_states();
      // The broker publishes the will only for a connection that breaks.
      if (retained_.contains(status_topic_) && !was_online_) retain(status_topic_, "offline");
    }
    const SteadyTime deadline = std::chrono::steady_clock::now() + kFarewellTime;
    while (has_pending_work() && connection_->is_open() && std::chrono::steady_clock::now() < deadline)
      publish_retained(CancelToken::none(), deadline);
    if (!has_pending_work() && lender_ == nullptr) connection_->disconnect();
    connection_.reset();
  }

 private:
  struct Retained {
    std::string payload;
    std::shared_ptr<const Event> picture;  // instead of a payload; it is drawn when it is published
    bool is_pending = false;
    int closes = 0;  // in a row, while this message was unacknowledged
  };
  using RetainedCopies = std::vector<std::pair<std::string, Retained>>;
  // Of a topic of events.
  struct TopicHistory {
    std::size_t largest_accepted = 0;
    std::size_t closed_over = 0;  // the size of the message at the last close
    int closes = 0;
    InferredLimit limit;
  };

  Status connect(const CancelToken& cancel) {
    if (lender_ == nullptr) {
      TIDELINE_CHECK_OK(open_connection(cancel));
    } else {
      connection_ = lender_->connection_;
    }
    const std::lock_guard lock(mutex_);
    for (const auto& [topic, message] : retained_) mark_pending(topic);
    return {};
  }

  Status open_connection(const CancelToken& cancel) {
    const SteadyTime now = std::chrono::steady_clock::now();
    const bool was_brief = now - std::exchange(connected_at_, now) < kEvictionTime;
    evictions_ = was_brief && connection_ && connection_->was_closed_by_broker() ? evictions_ + 1 : 0;
    connection_.reset();
    bool was_refused = false;
    auto opened = MqttConnection::open(settings_, cancel, &was_refused);
    if (!opened && was_refused && !settings_.will_topic.empty()) opened = connect_without_will(cancel);
    TIDELINE_TRY(connection_, std::move(opened));
    is_watching_status_ = false;
    if (!connection_->features().retain)
      health_.warn(fmt::format("the MQTT broker {} has no retained messages: late subscribers miss the status", health_.name()));
    if (!connection_->is_mqtt5() && is_version_open_)
      health_.warn(
          fmt::format("the MQTT broker {} has only MQTT 3.1.1, so events that it denies count as delivered", health_.name()));
    if (connection_->features().qos == 0)
      health_.warn(fmt::format("the MQTT broker {} has only QoS 0: events can be lost unnoticed", health_.name()));
    return {};
  }

  // A broker may refuse a will that its ACL does not allow. Events matter more than the status.
  Result<std::unique_ptr<MqttConnection>> connect_without_will(const CancelToken& cancel) {
    MqttConnection::Settings plain = settings_;
    plain.will_topic.clear();
    TIDELINE_TRY(auto connection, MqttConnection::open(plain, cancel));
    // The broker may just have become reachable, so the will gets a second chance.
    connection->disconnect();
    bool was_refused = false;
    if (auto with_will = MqttConnection::open(settings_, cancel, &was_refused); with_will || !was_refused) return with_will;
    TIDELINE_TRY(connection, MqttConnection::open(plain, cancel));
    health_.warn(
        fmt::format("the MQTT broker {} refuses the will on '{}', so nobody is told if this process fails: allow that "
                    "topic, and restart",
                    health_.name(), printable(status_topic_)));
    settings_.will_topic.clear();
    // Home Assistant shows no entity of a site without its status.
    if (!is_site_ || sensor_filter_.empty()) give_up_status();
    return connection;
  }
  void give_up_status() {
    settings_.will_topic.clear();
    const std::lock_guard lock(mutex_);
    retained_.erase(status_topic_);
    std::erase(pending_, status_topic_);
  }

  std::map<std::string, SourceAccount> due_accounts() {
    const SteadyTime now = std::chrono::steady_clock::now();
    if (!accounts_ || now < accounts_due_) return {};
    accounts_due_ = now + (is_sparse_ ? kBetweenSparseAccounts : kBetweenAccounts);
    return accounts_();
  }

  // Of the site or of a sensor.
  void see_status(const MqttMessage& message) {
    if (!is_site_) {
      if (message.retain && !has_announced_) was_online_ = message.payload == "online";
      return;
    }
    const std::lock_guard lock(mutex_);
    if (const auto own = retained_.find(message.topic); own != retained_.end()) {
      // Another site with the same prefix has started or ended.
      if (message.payload == "offline" && own->second.payload == "online") mark_pending(message.topic);
    } else if (message.retain && message.payload == "online") {
      for (auto& states : states_)
        if (states) states->recall(message.topic);
    }
  }

  // Some brokers close the connection over a subscription that they do not allow; delivery matters more.
  void watch_status(const CancelToken& cancel) {
    if (settings_.will_topic.empty() || is_watching_status_ || subscribe_closes_ >= kClosesToBlame) return;
    (void)connection_->subscribe(status_topic_, cancel);
    if (is_site_ && !sensor_filter_.empty()) (void)connection_->subscribe(sensor_filter_, cancel);
    is_watching_status_ = true;
    subscribe_closes_ = connection_->was_closed_by_broker() ? subscribe_closes_ + 1 : 0;
  }

  Reply too_large() const {
    return Reply::rejected(
        fmt::format("the MQTT broker {} closes the connection over events of this size: raise its packet limit", health_.name()));
  }

  // The connection ended while `message` was the first of `unacknowledged`.
  Reply classify_close(const MqttMessage& message, std::size_t unacknowledged) {
    if (!connection_->was_closed_by_broker()) return Reply::retry(connection_->failure());
    send_singly_ = std::max(send_singly_, std::min(unacknowledged, kSentSinglyMax));
    if (unacknowledged > 1) return Reply::retry(connection_->failure());
    TopicHistory& history = topics_[message.topic];
    const std::size_t size = message.payload.size();
    history.closes = std::exchange(history.closed_over, size) == size ? history.closes + 1 : 1;
    if (history.closes < kClosesToBlame || history.largest_accepted == 0 || size <= history.largest_accepted)
      return Reply::suspect(connection_->failure() + " over an event: check its packet limit, its ACL and its maximum QoS");
    history.limit.set(size - 1);
    return too_large();
  }

  // REQUIRES of these three: mutex_ is held.
  void mark_pending(const std::string& topic) {
    if (!std::exchange(retained_[topic].is_pending, true)) pending_.push_back(topic);
  }
  void retain(const std::string& topic, std::string payload) {
    retained_[topic].payload = std::move(payload);
    mark_pending(topic);
  }
  void collect_states() {
    for (auto& states : states_)
      if (states)
        for (auto& [topic, payload] : states->take_new()) retain(topic, std::move(payload));
  }

  // All small messages together; else one picture, or one message that may have caused a close. Events go out in between.
  RetainedCopies take_pending() {
    const std::lock_guard lock(mutex_);
    auto end = std::stable_partition(pending_.begin(), pending_.end(), [this](const std::string& topic) {
      return !retained_[topic].picture && retained_[topic].closes == 0;
    });
    if (end == pending_.begin() && !pending_.empty()) ++end;
    RetainedCopies taken;
    for (auto topic = pending_.begin(); topic != end; ++topic) {
      retained_[*topic].is_pending = false;
      taken.emplace_back(*topic, retained_[*topic]);
    }
    pending_.erase(pending_.begin(), end);
    return taken;
  }

  void warn_unpublished(const std::string& topic, const std::string& reason) {
    health_.warn(fmt::format("the retained message on '{}' was not published: {}", printable(topic), reason));
  }

  void publish_retained(const CancelToken& cancel, SteadyTime deadline) {
    RetainedCopies taken = take_pending();
    std::vector<MqttMessage> messages;
    for (auto& [topic, message] : taken) {
      if (message.picture) {
        const std::size_t bytes_max = std::min(picture_limit_.bytes_max(), connection_->payload_bytes_max(topic));
        auto jpeg = marked_picture(*message.picture, is_sparse_ ? std::min(bytes_max, kSparsePictureBytesMax) : bytes_max);
        if (!jpeg) return warn_unpublished(topic, jpeg.error().message);  // a picture is taken alone
        message.payload = std::move(*jpeg);
      }
      messages.push_back({.topic = topic, .payload = message.payload, .retain = true});
    }
    const std::vector<Reply> replies = connection_->publish(messages, cancel, deadline);
    const std::lock_guard lock(mutex_);
    for (std::size_t i = 0; i < taken.size(); ++i) {
      const std::string& topic = taken[i].first;
      Retained& message = retained_[topic];
      if (i < replies.size()) {
        message.closes = 0;
        if (replies[i].kind != Reply::Kind::kAccepted) warn_unpublished(topic, replies[i].reason);
        continue;
      }
      mark_pending(topic);
      if (connection_->was_closed_by_broker() && ++message.closes >= kClosesToBlame && taken.size() == 1)
        blame(topic, messages[i].payload.size());
    }
  }

  // The broker closes the connection over this retained message. REQUIRES: mutex_ is held.
  void blame(const std::string& topic, std::size_t bytes) {
    if (retained_[topic].picture) {
      picture_limit_.set(bytes / 2);
      health_.warn(fmt::format(
          "the MQTT broker {} closes the connection over large images, so they are scaled down: raise its packet limit",
          health_.name()));
      return;
    }
    // It is tried again when it changes.
    retained_.erase(topic);
    std::erase(pending_, topic);
    warn_unpublished(topic, "the broker closes the connection over it");
  }

  // At most this many messages are in flight when the broker closes the connection.
  static constexpr std::size_t kSentSinglyMax = 20;

  const std::string topic_;
  const std::shared_ptr<DiscoveryIds> discovery_ids_;
  const bool is_site_;
  const bool is_sparse_;
  const bool is_version_open_;
  const std::string status_topic_;
  const std::function<std::map<std::string, SourceAccount>()> accounts_;
  SinkHealth& health_;

  // Of the delivery thread alone:
  MqttConnection::Settings settings_;
  // Of a single run. If the status was "online" before it, a site shares the prefix, and the run must not end that status.
  bool has_announced_ = false;
  bool was_online_ = false;
  std::shared_ptr<MqttConnection> connection_;
  const MqttSink* lender_ = nullptr;  // whose connection that is
  SteadyTime connected_at_;
  int evictions_ = 0;
  std::size_t send_singly_ = 0;  // events still to be sent one at a time
  std::map<std::string, TopicHistory> topics_;
  InferredLimit picture_limit_;
  bool is_watching_status_ = false;
  std::string sensor_filter_;
  int subscribe_closes_ = 0;
  SteadyTime accounts_due_ = std::chrono::steady_clock::now() + kBetweenAccounts;

  mutable std::mutex mutex_;
  // Guarded by mutex_:
  std::vector<AnswerSink> entries_;
  std::vector<std::unique_ptr<TaskStates>> states_;  // by entry; null without `home_assistant`
  std::map<std::string, Retained> retained_;         // by topic
  std::deque<std::string> pending_;                  // topics, the longest waiting first
};

// The sink of a site with an id. A connection has only one will, and the status of the prefix and that of the site each need one,
// so the site's own topics have a second connection, if the broker allows one. Events do not depend on it.
class SiteMqttSink : public Sink {
 public:
  SiteMqttSink(MqttSinkSettings settings, SinkHealth& health)
      : site_id_(settings.site_id),
        health_(health),
        shared_(shared_part(settings), health),
        own_(own_part(std::move(settings)), health) {}

  Status check() const { return shared_.check(); }

  void update(MqttSinkSettings settings) {
    shared_.update(shared_part(settings));
    own_.update(own_part(std::move(settings)));
  }

  void observe(const AnswerSink& entry, const Event& event, const Event* passed) override {
    shared_.observe(shared_entry(entry, site_id_), event, passed);
    if (entry.home_assistant) own_.observe(own_entry(entry, site_id_.name), event, passed);
  }

  bool has_pending_work() const override { return shared_.has_pending_work() || (!own_retry_at_ && own_.has_pending_work()); }

  Status maintain(const CancelToken& cancel) override {
    TIDELINE_CHECK_OK(shared_.maintain(cancel));
    if (std::min(shared_.evictions(), own_.evictions() + 1) >= kClosesToBlame) {
      health_.warn(fmt::format("the MQTT broker {} keeps only one connection of this login, so the site's own status has no will",
                               health_.name()));
      own_.use_connection_of(shared_);
    }
    if (own_retry_at_ && std::chrono::steady_clock::now() < *own_retry_at_) return {};
    if (const Status kept = own_.maintain(cancel); kept) {
      own_retry_at_.reset();
      own_backoff_.reset();
    } else {
      // One failure is normal when the broker restarts.
      if (own_retry_at_ && !cancel.cancelled()) health_.warn("the site's own topics are not published: " + kept.error().message);
      own_retry_at_ = deadline_in(own_backoff_.next());
    }
    return {};
  }

  std::vector<Reply> send(EventBatch events, const CancelToken& cancel) override { return shared_.send(events, cancel); }

  void close(std::chrono::milliseconds grace) override {
    own_.close(grace);
    shared_.close(grace);
  }

 private:
  static AnswerSink own_entry(AnswerSink entry, const std::string& site_id) {
    entry.topic = site_topic_of(entry.topic, site_id);
    // A broker ends the older of two connections with one id.
    if (!entry.client_id.empty()) entry.client_id += "-site";
    entry.picture = entry.picture && entry.home_assistant;
    return entry;
  }
  static AnswerSink shared_entry(AnswerSink entry, const SiteId& site_id) {
    if (site_id.is_sparse && entry.home_assistant) entry.home_assistant = entry.picture = false;
    return entry;
  }
  static MqttSinkSettings shared_part(MqttSinkSettings settings) {
    for (AnswerSink& entry : settings.entries) entry = shared_entry(entry, settings.site_id);
    settings.discovery_ids = nullptr;
    // The pictures that remain are not for Home Assistant, and keep their size.
    settings.site_id.is_sparse = false;
    return settings;
  }
  static MqttSinkSettings own_part(MqttSinkSettings settings) {
    for (AnswerSink& entry : settings.entries) entry = own_entry(entry, settings.site_id.name);
    return settings;
  }

  const SiteId site_id_;
  SinkHealth& health_;
  MqttSink shared_;
  MqttSink own_;
  Backoff own_backoff_{std::chrono::seconds(1), std::chrono::seconds(60)};
  std::optional<SteadyTime> own_retry_at_;  // set while its connection fails
};

template <class Kind>
Result<std::unique_ptr<Sink>> open_checked(MqttSinkSettings settings, SinkHealth& health) {
  auto sink = std::make_unique<Kind>(std::move(settings), health);
  TIDELINE_CHECK_OK(sink->check());
  return std::unique_ptr<Sink>(std::move(sink));
}

}  // namespace

std::string site_topic_of(const std::string& topic, const std::string& site_id) {
  if (site_id.empty()) return topic;
  const std::string status = status_topic_of(topic);
  const std::size_t names = topic.find('{');
  return fmt::format("{}/sites/{}{}", status.substr(0, status.rfind('/')), site_id,
                     names == std::string::npos ? "" : "/" + topic.substr(names));
}

std::string status_topic_of(const std::string& topic) {
  const std::string prefix = topic.substr(0, topic.find('{'));
  if (prefix.empty() || prefix == "/") return "tideline/status";
  return prefix + (prefix.ends_with('/') ? "status" : "/status");
}

Result<std::unique_ptr<Sink>> open_mqtt_sink(MqttSinkSettings settings, SinkHealth& health) {
  const std::string topic = settings.entries.front().topic;
  for (const Route& route : settings.routes)
    if (settings.is_site && with_names(topic, route.task, route.source) == status_topic_of(topic))
      return status_topic_clash(route.task, status_topic_of(topic));
  if (!settings.site_id.name.empty()) return open_checked<SiteMqttSink>(std::move(settings), health);
  settings.site_id = {};
  return open_checked<MqttSink>(std::move(settings), health);
}

void update_mqtt_sink(Sink& sink, MqttSinkSettings settings) {
  if (auto* const of_site = dynamic_cast<SiteMqttSink*>(&sink)) return of_site->update(std::move(settings));
  settings.site_id = {};
  dynamic_cast<MqttSink&>(sink).update(std::move(settings));
}

}  // namespace tideline::answers
