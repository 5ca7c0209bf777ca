// MqttConnection: one connection to a broker, by libmosquitto, driven by the caller's thread. It never reconnects: once it has
// ended, open another. (The library's own thread gives up after TLS errors and refusals, and cannot use descriptors above 1023.)
// Not thread-safe.
#pragma once

#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/endpoints/answer_sink.h"
#include "runtime/sinks/sink.h"

struct mosquitto;

namespace tideline::answers {

// Messages that a persistent session lets an MQTT 5 broker send ahead. A burst beyond that fills the broker's queue.
// Half of the packet ids, so that an id among these is never that of a new message.
inline constexpr std::uint16_t kMqttUnacknowledgedMax = 32'768;

struct MqttMessage {
  std::string topic;
  std::string_view payload;
  bool retain = false;
  int id = 0;                    // of a received message that the broker sends again until it is acknowledged; otherwise 0
  bool may_be_repeated = false;  // its DUP flag
};

// Keep it across reconnections, so that the broker drops a stale connection, and publishes its will, before the new one is used.
std::string random_client_id();
// The configured one, or else a random one.
std::string client_id_of(const AnswerSink& config);

class MqttConnection {
 public:
  // What the broker supports.
  struct Features {
    bool retain = true;
    int qos = 1;
    bool operator==(const Features&) const = default;
  };
  struct Settings {
    AnswerSink config;
    std::string client_id;
    std::string will_topic;  // gets "offline" when the connection breaks; empty: no will
    // Gets every message of the subscriptions, within any call of the connection.
    std::function<void(const MqttMessage&)> on_message = {};
    // If set, the session is persistent and subscriptions have QoS 1. Messages are acknowledged after this has succeeded; an
    // error ends the connection, and leaves them with the broker.
    std::function<Status()> before_ack = {};
    std::function<void(bool has_session)> on_accepted = {};  // before the first message
  };

  // Checks the address, the password file and the certificates without connecting.
  static Status check(const Settings& settings);
  // Waits for the broker's CONNACK. Falls back to no retained messages and to QoS 0 if the broker refuses those, and without a
  // configured version to MQTT 3.1.1. That is recorded in `settings` if the broker ignores MQTT 5.
  // `was_refused`, if given: whether the broker itself has refused or closed a connection.
  static Result<std::unique_ptr<MqttConnection>> open(Settings& settings, const CancelToken& cancel, bool* was_refused = nullptr);
  // Drops the connection; unless disconnect() came first, the broker publishes the will.
  ~MqttConnection();
  MqttConnection(const MqttConnection&) = delete;
  MqttConnection& operator=(const MqttConnection&) = delete;

  // Publishes in order, several at a time, and returns the replies to the first messages. It stops early after a refusal, and
  // when the connection ends. A wait past `deadline` or `cancel` ends the connection.
  std::vector<Reply> publish(std::span<const MqttMessage> messages, const CancelToken& cancel,
                             SteadyTime deadline = SteadyTime::max());
  // Waits for the broker's reply. False: it has refused, or the connection has ended.
  bool subscribe(const std::string& topic, const CancelToken& cancel);
  void unsubscribe(const std::string& topic);
  // Reads what has come and keeps the connection alive. Waits so long for something to come.
  void poll(int timeout_ms = 0) { pump(timeout_ms); }
  void disconnect();

  bool is_open() const { return failure_.empty(); }
  // Why it has ended.
  const std::string& failure() const { return failure_; }
  // It did not time out. Under MQTT 3.1.1, closing is a broker's only way to refuse a message.
  bool was_closed_by_broker() const { return was_closed_by_broker_; }
  // Only MQTT 5 reports a message that the broker denies.
  bool is_mqtt5() const { return is_mqtt5_; }
  const Features& features() const { return features_; }
  // How long the broker keeps the session after the connection, if that is less than was asked for.
  std::optional<std::chrono::seconds> shortened_expiry() const { return shortened_expiry_; }
  // The largest payload on this topic that the broker has declared it takes.
  std::size_t payload_bytes_max(const std::string& topic) const;

 private:
  MqttConnection(const Settings& settings, Features features);
  static Result<std::unique_ptr<MqttConnection>> open_version(const Settings& settings, const CancelToken& cancel,
                                                              bool& was_refused);
  static std::unique_ptr<MqttConnection> attempt(const Settings& settings, const std::string& host, Features features,
                                                 const CancelToken& cancel);
  Status configure(const Settings& settings);
  void set_callbacks();
  void on_connack(int code, int flags, const void* properties);
  void pump(int timeout_ms);
  void fail_with(int code, int error_number);
  void fail(const std::string& problem, bool by_broker, ErrorReason reason = {});
  template <typename Done>
  void wait_until(const Done& done, SteadyTime deadline, const CancelToken& cancel);
  std::optional<Reply> start_publish(const MqttMessage& message, int& id);
  Reply classify(int code, const std::string& topic) const;

  const std::string broker_;
  const bool is_mqtt5_;
  const bool uses_tls_;
  const std::function<void(const MqttMessage&)> on_message_;
  const std::function<Status()> before_ack_;
  const std::function<void(bool)> on_accepted_;
  Features features_;
  mosquitto* client_ = nullptr;
  std::size_t packet_bytes_max_ = std::numeric_limits<std::size_t>::max();
  std::optional<std::chrono::seconds> shortened_expiry_;
  bool is_accepted_ = false;
  bool may_lack_features_ = false;  // the way in which the broker refused the connection
  bool was_closed_by_broker_ = false;
  std::string failure_;
  ErrorReason failure_reason_ = {};
  // Set by the library's callbacks:
  std::uint64_t packets_ = 0;
  std::vector<std::pair<int, int>> acks_;  // message id and reason code
  std::optional<bool> is_granted_;         // the reply to the last subscription
  std::string tls_error_;
  bool is_first_attempt_ = false;  // of the message that is being received
};

}  // namespace tideline::answers
