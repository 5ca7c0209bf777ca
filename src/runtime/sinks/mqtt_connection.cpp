#include "runtime/sinks/mqtt_connection.h"

#include <algorithm>
#include <array>
#include <map>
#include <random>
#include <system_error>

#include <fmt/format.h>
#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <netdb.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "core/base/address.h"
#include "core/base/error_reason.h"
#include "core/base/guard.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "runtime/sinks/mqtt_tls.h"

namespace tideline::answers {
namespace {

constexpr int kKeepAliveSeconds = 30;
constexpr std::uint32_t kExpirySeconds = 7 * 24 * 3600;
constexpr std::chrono::seconds kConnackTimeout{10};
// For a broker that answers pings and acknowledges nothing; a dead one is noticed by the keep-alive.
constexpr std::chrono::seconds kAckTimeout{60};
// Unacknowledged messages: the default of Mosquitto and of its library.
constexpr std::size_t kInFlightMax = 20;
// Of a PUBLISH packet beside topic and payload: type, lengths, message id.
constexpr std::size_t kPublishHeaderBytes = 10;
constexpr int kSocketPollMs = 100;
// A busy subscription must not keep the keep-alive and the caller waiting.
constexpr std::uint64_t kPacketsInPumpMax = 4096;
// During a TLS handshake the library always claims that it wants to write, so the socket is polled for reading only.
constexpr int kHandshakePollMs = 10;

constexpr std::array<MqttConnection::Features, 4> kFeatureFallbacks{{{true, 1}, {false, 1}, {true, 0}, {false, 0}}};

Result<Address> broker_address(const AnswerSink& config) {
  TIDELINE_TRY(const std::string expanded, connection_address(config));
  return parse_address(expanded);
}

// The library tries only the first address of a name when it connects without blocking, and "localhost" often has two.
std::vector<std::string> hosts_to_try(const std::string& host) {
  addrinfo wanted{};
  wanted.ai_socktype = SOCK_STREAM;
  addrinfo* found = nullptr;
  if (::getaddrinfo(host.c_str(), nullptr, &wanted, &found) != 0) return {host};
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owner(found, ::freeaddrinfo);
  std::vector<std::string> hosts;
  for (const addrinfo* each = found; each != nullptr; each = each->ai_next) {
    std::array<char, NI_MAXHOST> text{};
    if (::getnameinfo(each->ai_addr, each->ai_addrlen, text.data(), text.size(), nullptr, 0, NI_NUMERICHOST) == 0)
      hosts.emplace_back(text.data());
  }
  return hosts.size() < 2 ? std::vector{host} : hosts;
}

// Under MQTT 5 a session ends with its connection unless CONNECT says otherwise.
void ask_for_lasting_session(mosquitto* client) {
  mosquitto_property* properties = nullptr;
  mosquitto_property_add_int32(&properties, MQTT_PROP_SESSION_EXPIRY_INTERVAL, kExpirySeconds);
  mosquitto_property_add_int16(&properties, MQTT_PROP_RECEIVE_MAXIMUM, kMqttUnacknowledgedMax);
  // Only the blocking call takes properties. Without a host it fails at once, and keeps them for the next connection.
  mosquitto_connect_bind_v5(client, nullptr, 0, kKeepAliveSeconds, nullptr, properties);
  mosquitto_property_free_all(&properties);
}

// No exception may pass through the library.
template <typename Work>
void in_callback(void* self, const Work& work) {
  guarded("reading from an MQTT broker", [&] { work(*static_cast<MqttConnection*>(self)); });
}

}  // namespace

// Every broker must accept 23 letters and digits (MQTT 3.1.1, 3.1.3.1).
std::string random_client_id() {
  std::random_device random;
  return fmt::format("tideline{:08x}{:07x}", random(), random() >> 4U);
}

std::string client_id_of(const AnswerSink& config) { return config.client_id.empty() ? random_client_id() : config.client_id; }

MqttConnection::MqttConnection(const Settings& settings, Features features)
    : broker_(shown(settings.config)),
      is_mqtt5_(settings.config.mqtt_version != "3.1.1"),
      uses_tls_(settings.config.uses_mqtt_tls()),
      on_message_(settings.on_message),
      before_ack_(settings.before_ack),
      on_accepted_(settings.on_accepted),
      features_(features) {
  // Once, and never undone: neither call is thread-safe.
  [[maybe_unused]] static const int initialised = mosquitto_lib_init();
  client_ = mosquitto_new(settings.client_id.c_str(), !before_ack_, this);
}

MqttConnection::~MqttConnection() { mosquitto_destroy(client_); }

Status MqttConnection::check(const Settings& settings) {
  if (const auto address = broker_address(settings.config); !address) return address.error();
  return MqttConnection(settings, {}).configure(settings);
}

Status MqttConnection::configure(const Settings& settings) {
  const AnswerSink& config = settings.config;
  if (client_ == nullptr) return Error{ErrorCode::kOverloaded, "out of memory"};
  if (is_mqtt5_) mosquitto_int_option(client_, MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5);
  if (is_mqtt5_ && before_ack_) ask_for_lasting_session(client_);
  mosquitto_int_option(client_, MOSQ_OPT_TCP_NODELAY, 1);
  if (!config.user.empty() || !config.password_file.empty()) {
    TIDELINE_TRY(const std::string password, read_secret(config.password_file));
    if (mosquitto_username_pw_set(client_, config.user.c_str(), password.empty() ? nullptr : password.c_str()) !=
        MOSQ_ERR_SUCCESS)
      return Error{ErrorCode::kInvalidArgument, "the MQTT user name is not valid UTF-8"};
  }
  if (uses_tls_) TIDELINE_CHECK_OK(configure_tls(client_, config));
  // Only the library's log says what went wrong in a handshake, and whether a message has the DUP flag.
  if (uses_tls_ || before_ack_)
    mosquitto_log_callback_set(client_, [](mosquitto*, void* self, int level, const char* text) {
      in_callback(self, [&](MqttConnection& connection) {
        if (level == MOSQ_LOG_ERR && connection.tls_error_.empty() && connection.uses_tls_)
          connection.tls_error_ = printable(text, 200);
        if (std::string_view(text).find(" received PUBLISH (d0,") != std::string_view::npos) connection.is_first_attempt_ = true;
      });
    });
  constexpr std::string_view kWill = "offline";
  if (!settings.will_topic.empty() && mosquitto_will_set(client_, settings.will_topic.c_str(), kWill.size(), kWill.data(),
                                                         features_.qos, features_.retain) != MOSQ_ERR_SUCCESS)
    return Error{ErrorCode::kInvalidArgument, "'" + printable(settings.will_topic) + "' is not a valid MQTT topic"};
  set_callbacks();
  return {};
}

void MqttConnection::set_callbacks() {
  mosquitto_connect_v5_callback_set(
      client_, [](mosquitto*, void* self, int code, int flags, const mosquitto_property* properties) {
        in_callback(self, [&](MqttConnection& connection) { connection.on_connack(code, flags, properties); });
      });
  mosquitto_disconnect_v5_callback_set(client_, [](mosquitto*, void* self, int code, const mosquitto_property*) {
    const int error_number = errno;
    in_callback(self, [&](MqttConnection& connection) { connection.fail_with(code, error_number); });
  });
  mosquitto_publish_v5_callback_set(client_, [](mosquitto*, void* self, int id, int code, const mosquitto_property*) {
    in_callback(self, [&](MqttConnection& connection) {
      ++connection.packets_;
      connection.acks_.emplace_back(id, code);
    });
  });
  mosquitto_subscribe_callback_set(client_, [](mosquitto*, void* self, int, int count, const int* granted) {
    in_callback(self, [&](MqttConnection& connection) {
      ++connection.packets_;
      connection.is_granted_ = count > 0 && granted[0] < MQTT_RC_UNSPECIFIED;
    });
  });
  mosquitto_message_callback_set(client_, [](mosquitto*, void* self, const mosquitto_message* message) {
    in_callback(self, [&](MqttConnection& connection) {
      ++connection.packets_;
      const std::string_view payload(static_cast<const char*>(message->payload), static_cast<std::size_t>(message->payloadlen));
      if (connection.on_message_)
        connection.on_message_({.topic = message->topic,
                                .payload = payload,
                                .retain = message->retain,
                                .id = message->qos > 0 ? message->mid : 0,
                                .may_be_repeated = !std::exchange(connection.is_first_attempt_, false)});
    });
  });
}

void MqttConnection::on_connack(int code, int flags, const void* properties) {
  ++packets_;
  if (code != 0) {
    fail(fmt::format("refused the connection: {}", is_mqtt5_ ? mosquitto_reason_string(code) : mosquitto_connack_string(code)),
         true);
    may_lack_features_ = code == MQTT_RC_RETAIN_NOT_SUPPORTED || code == MQTT_RC_QOS_NOT_SUPPORTED;
    return;
  }
  is_accepted_ = true;
  // In this mode the library writes only when it is asked to, so its acknowledgements wait in its queue.
  if (before_ack_) mosquitto_threaded_set(client_, true);
  if (on_accepted_) on_accepted_(flags % 2 == 1);
  const auto* const list = static_cast<const mosquitto_property*>(properties);
  std::uint8_t byte = 0;
  std::uint32_t number = 0;
  if (mosquitto_property_read_byte(list, MQTT_PROP_RETAIN_AVAILABLE, &byte, false) != nullptr && byte == 0)
    features_.retain = false;
  if (mosquitto_property_read_byte(list, MQTT_PROP_MAXIMUM_QOS, &byte, false) != nullptr && byte == 0) features_.qos = 0;
  if (mosquitto_property_read_int32(list, MQTT_PROP_MAXIMUM_PACKET_SIZE, &number, false) != nullptr) packet_bytes_max_ = number;
  if (mosquitto_property_read_int32(list, MQTT_PROP_SESSION_EXPIRY_INTERVAL, &number, false) != nullptr &&
      number < kExpirySeconds)
    shortened_expiry_ = std::chrono::seconds(number);
}

std::unique_ptr<MqttConnection> MqttConnection::attempt(const Settings& settings, const std::string& host, Features features,
                                                        const CancelToken& cancel) {
  std::unique_ptr<MqttConnection> connection(new MqttConnection(settings, features));
  if (const Status configured = connection->configure(settings); !configured) {
    connection->failure_ = configured.error().message;
    return connection;
  }
  const Address broker = *broker_address(settings.config);
  const ExpectedBroker expected(broker.host, settings.config);
  if (connection->uses_tls_ && host != broker.host && !ExpectedBroker::apply_to(connection->client_)) {
    connection->failure_ = "cannot set up TLS for MQTT";
    return connection;
  }
  if (const int code = mosquitto_connect_async(connection->client_, host.c_str(), broker.port, kKeepAliveSeconds);
      code != MOSQ_ERR_SUCCESS)
    connection->fail_with(code, errno);
  connection->wait_until([&] { return connection->is_accepted_; }, std::chrono::steady_clock::now() + kConnackTimeout, cancel);
  return connection;
}

Result<std::unique_ptr<MqttConnection>> MqttConnection::open(Settings& settings, const CancelToken& cancel, bool* was_refused) {
  bool ignored = false;
  bool& is_refusal = was_refused != nullptr ? *was_refused : ignored;
  auto opened = open_version(settings, cancel, is_refusal);
  // A broker refuses or ignores a version that it lacks.
  if (opened || !settings.config.mqtt_version.empty() || cancel.cancelled() ||
      (!is_refusal && opened.error().reason != ErrorReason::kBrokerSilent))
    return opened;
  Settings older = settings;
  older.config.mqtt_version = "3.1.1";
  // It may also have stalled or only just started, so MQTT 5 gets a second chance once it accepts a probe. A broker may accept
  // only the configured id, under which a probe would end the session.
  if (settings.config.client_id.empty()) {
    TIDELINE_TRY(const auto probe,
                 open_version({.config = older.config, .client_id = random_client_id(), .will_topic = {}}, cancel, is_refusal));
    probe->disconnect();
  }
  opened = open_version(settings, cancel, is_refusal);
  if (opened || cancel.cancelled()) return opened;
  auto fallback = open_version(older, cancel, is_refusal);
  if (fallback && opened.error().reason == ErrorReason::kBrokerSilent) {
    log(LogLevel::kWarning,
        fmt::format("the MQTT broker {} ignores MQTT 5; set `version: 3.1.1` to connect sooner", shown(older.config)));
    settings = older;
  }
  return fallback;
}

Result<std::unique_ptr<MqttConnection>> MqttConnection::open_version(const Settings& settings, const CancelToken& cancel,
                                                                     bool& was_refused) {
  was_refused = false;
  TIDELINE_TRY(const Address address, broker_address(settings.config));
  Error failure{ErrorCode::kDisconnected, ""};
  for (const std::string& host : hosts_to_try(address.host)) {
    std::unique_ptr<MqttConnection> connection = attempt(settings, host, {}, cancel);
    if (failure.message.empty() || connection->was_closed_by_broker_ || !connection->tls_error_.empty())
      failure = {ErrorCode::kDisconnected, connection->failure_, connection->failure_reason_};
    was_refused = was_refused || connection->was_closed_by_broker_;
    // Only the will shows the broker which features are wanted.
    for (std::size_t i = 1; i < kFeatureFallbacks.size() && connection->may_lack_features_ && !settings.will_topic.empty(); ++i) {
      connection = attempt(settings, host, kFeatureFallbacks[i], cancel);
      if (!connection->is_open()) continue;
      // The broker may just have finished starting, so the full set gets a second chance.
      connection->disconnect();
      connection = attempt(settings, host, {}, cancel);
      if (connection->may_lack_features_) connection = attempt(settings, host, kFeatureFallbacks[i], cancel);
      break;
    }
    if (connection->is_open()) return connection;
  }
  return failure;
}

void MqttConnection::fail(const std::string& problem, bool by_broker, ErrorReason reason) {
  if (!failure_.empty()) return;
  failure_ = fmt::format("the MQTT broker {} {}", broker_, problem);
  failure_reason_ = reason;
  was_closed_by_broker_ = by_broker;
}

// `code`: an error of the library, or from 0x80 the reason in the broker's DISCONNECT.
void MqttConnection::fail_with(int code, int error_number) {
  if (!failure_.empty()) return;
  const bool is_closed = code == MOSQ_ERR_SUCCESS || code == MOSQ_ERR_CONN_LOST || tls_error_.find("eof") != std::string::npos ||
                         (code == MOSQ_ERR_ERRNO && (error_number == ECONNRESET || error_number == EPIPE));
  if (code >= MQTT_RC_UNSPECIFIED) return fail(fmt::format("closed the connection: {}", mosquitto_reason_string(code)), true);
  if (is_closed && is_accepted_) return fail("closed the connection", true);
  if (is_closed) {
    may_lack_features_ = true;
    return fail(
        "closed the connection without accepting it: check the port, `ca` (TLS) and `version`, and whether it needs mqtts://, a "
        "`certificate` or another `client_id`",
        true);
  }
  if (tls_error_.find("alert") != std::string::npos)
    return fail("has refused the TLS handshake; check `certificate` and `key`: " + tls_error_, false);
  if (!tls_error_.empty()) return fail("has a TLS error; check its certificate and `ca`: " + tls_error_, false);
  if (code == MOSQ_ERR_KEEPALIVE) return fail("does not respond", false, ErrorReason::kBrokerSilent);
  fail("is unreachable: " + (code == MOSQ_ERR_ERRNO ? std::generic_category().message(error_number) : mosquitto_strerror(code)),
       false);
}

void MqttConnection::pump(int timeout_ms) {
  if (!is_open()) return;
  const int socket = mosquitto_socket(client_);
  if (socket < 0) return fail_with(MOSQ_ERR_CONN_LOST, 0);
  // A broker that uses Nagle's algorithm holds back its last acknowledgements until ours arrives, which would take 40 ms.
  const int on = 1;
  ::setsockopt(socket, IPPROTO_TCP, TCP_QUICKACK, &on, sizeof on);
  pollfd state{socket, static_cast<short>(POLLIN | (is_accepted_ && mosquitto_want_write(client_) ? POLLOUT : 0)), 0};
  ::poll(&state, 1, is_accepted_ ? timeout_ms : std::min(timeout_ms, kHandshakePollMs));
  int socket_error = 0;
  socklen_t size = sizeof socket_error;
  if ((state.revents & POLLERR) != 0) ::getsockopt(socket, SOL_SOCKET, SO_ERROR, &socket_error, &size);
  // After a reset there may still be a refusal to read.
  if (socket_error != 0 && socket_error != ECONNRESET && socket_error != EPIPE) return fail_with(MOSQ_ERR_ERRNO, socket_error);

  const auto succeeds = [this](int code) {
    if (code != MOSQ_ERR_SUCCESS) fail_with(code, errno);
    return is_open();
  };
  // TLS may hold decrypted packets that poll() does not see, so reading goes on while it yields any.
  const std::uint64_t packets_before = packets_;
  for (std::uint64_t seen = ~packets_; seen != packets_ && packets_ - packets_before < kPacketsInPumpMax;) {
    seen = packets_;
    errno = 0;
    if (!succeeds(mosquitto_loop_read(client_, 1))) return;
  }
  // The library takes a refused connection for a TLS handshake that needs more time.
  if ((state.revents & (POLLERR | POLLHUP)) != 0 && packets_ == packets_before)
    return fail_with(MOSQ_ERR_ERRNO,
                     is_accepted_ || socket_error != 0 || has_broker_certificate(client_) ? ECONNRESET : ECONNREFUSED);
  if (const Status stored = before_ack_ ? before_ack_() : Status(); !stored)
    return fail("keeps the readings, because " + stored.error().message, false);
  if (mosquitto_want_write(client_) && !succeeds(mosquitto_loop_write(client_, 1))) return;
  succeeds(mosquitto_loop_misc(client_));
}

template <typename Done>
void MqttConnection::wait_until(const Done& done, SteadyTime deadline, const CancelToken& cancel) {
  while (is_open() && !done()) {
    if (cancel.cancelled() || std::chrono::steady_clock::now() >= deadline)
      return fail("does not respond", false, ErrorReason::kBrokerSilent);
    pump(kSocketPollMs);
  }
}

std::size_t MqttConnection::payload_bytes_max(const std::string& topic) const {
  return packet_bytes_max_ - std::min(packet_bytes_max_, topic.size() + kPublishHeaderBytes);
}

// A reply if the message cannot be sent at all.
std::optional<Reply> MqttConnection::start_publish(const MqttMessage& message, int& id) {
  if (message.payload.size() > payload_bytes_max(message.topic))
    return Reply::rejected(
        fmt::format("the message is larger than the packet limit of the MQTT broker {} ({} bytes)", broker_, packet_bytes_max_));
  const int code = mosquitto_publish(client_, &id, message.topic.c_str(), static_cast<int>(message.payload.size()),
                                     message.payload.data(), features_.qos, message.retain && features_.retain);
  if (code == MOSQ_ERR_INVAL || code == MOSQ_ERR_MALFORMED_UTF8 || code == MOSQ_ERR_PAYLOAD_SIZE ||
      code == MOSQ_ERR_OVERSIZE_PACKET)
    return Reply::rejected(fmt::format("cannot publish on '{}': {}", printable(message.topic), mosquitto_strerror(code)));
  if (code != MOSQ_ERR_SUCCESS) fail_with(code, errno);
  return std::nullopt;
}

// The reason code of a PUBACK (MQTT 5.0, 3.4.2.1).
Reply MqttConnection::classify(int code, const std::string& topic) const {
  if (code < MQTT_RC_UNSPECIFIED) return Reply::accepted();
  std::string reason =
      fmt::format("the MQTT broker {} refused a message on '{}': {}", broker_, printable(topic), mosquitto_reason_string(code));
  if (code == MQTT_RC_QUOTA_EXCEEDED) return Reply::retry(std::move(reason));
  if (code == MQTT_RC_TOPIC_NAME_INVALID || code == MQTT_RC_PAYLOAD_FORMAT_INVALID || code == MQTT_RC_PACKET_TOO_LARGE)
    return Reply::rejected(std::move(reason));
  return Reply::suspect(std::move(reason));
}

std::vector<Reply> MqttConnection::publish(std::span<const MqttMessage> messages, const CancelToken& cancel,
                                           SteadyTime deadline) {
  std::vector<std::optional<Reply>> replies;
  std::map<int, std::size_t> in_flight;  // the index of each message, by its id
  bool is_refused = false;
  const auto may_send = [&] { return is_open() && !is_refused && replies.size() < messages.size(); };
  while (may_send() || (is_open() && !in_flight.empty())) {
    while (may_send() && in_flight.size() < kInFlightMax) {
      int id = 0;
      replies.push_back(start_publish(messages[replies.size()], id));
      if (!replies.back()) in_flight[id] = replies.size() - 1;
    }
    wait_until([&] { return in_flight.empty() || !acks_.empty(); },
               std::min(deadline, std::chrono::steady_clock::now() + kAckTimeout), cancel);
    for (const auto& [id, code] : std::exchange(acks_, {})) {
      const auto sent = in_flight.find(id);
      if (sent == in_flight.end()) continue;
      replies[sent->second] = classify(code, messages[sent->second].topic);
      is_refused = is_refused || replies[sent->second]->needs_retry();
      in_flight.erase(sent);
    }
    if (cancel.cancelled() && in_flight.empty()) break;
  }
  std::vector<Reply> known;
  for (auto reply = replies.begin(); reply != replies.end() && *reply; ++reply) known.push_back(std::move(**reply));
  return known;
}

bool MqttConnection::subscribe(const std::string& topic, const CancelToken& cancel) {
  is_granted_.reset();
  if (const int code = mosquitto_subscribe(client_, nullptr, topic.c_str(), before_ack_ ? 1 : 0); code != MOSQ_ERR_SUCCESS)
    fail_with(code, errno);
  wait_until([this] { return is_granted_.has_value(); }, std::chrono::steady_clock::now() + kAckTimeout, cancel);
  return is_granted_.value_or(false);
}

void MqttConnection::unsubscribe(const std::string& topic) {
  if (const int code = mosquitto_unsubscribe(client_, nullptr, topic.c_str()); code != MOSQ_ERR_SUCCESS) fail_with(code, errno);
}

void MqttConnection::disconnect() {
  if (!is_open()) return;
  fail("was disconnected", false);
  mosquitto_disconnect(client_);
  if (before_ack_) mosquitto_loop_write(client_, 1);
}

}  // namespace tideline::answers
