// BrokerReader: one source's connection to an MQTT broker. It reconnects with a growing delay, and subscribes again. It has a
// thread of its own, which calls the listener.
#pragma once

#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "runtime/sinks/mqtt_connection.h"

namespace tideline {

// Whether some topic matches both. A topic is a filter without wildcards.
bool topic_filters_overlap(std::string_view first, std::string_view second);

class BrokerReader {
 public:
  class Listener {
   public:
    virtual ~Listener() = default;
    // `has_session`: the broker has kept the messages of QoS 1 and 2 since the last connection.
    virtual void on_connected(bool has_session) = 0;
    virtual void on_message(const answers::MqttMessage& message) = 0;
    // Follows each group of messages. After an error they are not acknowledged.
    virtual Status on_group_end() = 0;
    virtual void on_subscribed() = 0;
    virtual void on_failure(const std::string& why) = 0;
  };

  // An error for an address, a password file or certificates that can never work.
  static Status check(const answers::AnswerSink& broker);
  // `session`: hexadecimal digits that name a persistent session, unless the broker has a `client_id`; empty: it is clean.
  // `stale`: filters that it may still have. `listener` must outlive this. Throws std::system_error when the system has no
  // thread.
  BrokerReader(const answers::AnswerSink& broker, std::vector<std::string> filters, std::vector<std::string> stale,
               const std::string& session, Listener& listener);
  ~BrokerReader();
  BrokerReader(const BrokerReader&) = delete;
  BrokerReader& operator=(const BrokerReader&) = delete;

  // Returns at once.
  void stop() { stop_.cancel(); }

 private:
  void run();
  // One life of the connection; why it has ended.
  std::string read_connection();

  answers::MqttConnection::Settings settings_;
  const std::vector<std::string> filters_;
  const std::vector<std::string> stale_;
  Listener& listener_;
  bool has_logged_expiry_ = false;
  const CancelToken stop_;
  std::thread thread_;
};

}  // namespace tideline
