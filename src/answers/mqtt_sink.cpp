// Events to an MQTT broker, by libmosquitto. Each waits in a store on disk until the broker has acknowledged it (QoS 1), so that
// neither a broker nor this program loses any by starting anew. Few are under way at once, because the library's own queue has no
// bound. "online" and, by the broker's hand when this program dies, "offline" stand retained on PREFIX/status.
//
// Retained messages (states, pictures) are kept in memory, the newest of each topic alone, and all of them go out again on each
// new connection: a broker that was started anew may have forgotten them.
#include <algorithm>
#include <map>
#include <mutex>
#include <optional>
#include <thread>

#include <fmt/format.h>
#include <mosquitto.h>
#include <mqtt_protocol.h>
#include <unistd.h>

#include "answers/marked_picture.h"
#include "answers/outlet.h"
#include "answers/spool.h"
#include "answers/task_states.h"
#include "base/address.h"
#include "base/text.h"

namespace tideline::answers {
namespace {

constexpr std::size_t kUnderWayMax = 32;
constexpr int kKeepAliveSeconds = 30;
constexpr int kPauseMostSeconds = 30;
constexpr std::chrono::seconds kTryAgain{1};
constexpr std::chrono::milliseconds kFinish{1'000};
// A broker that has not answered by then is said to be away.
constexpr std::chrono::seconds kPatience{2};

struct Library {
  Library() { mosquitto_lib_init(); }
  ~Library() { mosquitto_lib_cleanup(); }
  Library(const Library&) = delete;
  Library& operator=(const Library&) = delete;
};

struct Destroy {
  void operator()(mosquitto* client) const { mosquitto_destroy(client); }
};

class MqttWriter : public SinkWriter {
 public:
  MqttWriter(AnswerSink sink, Spool spool) : sink_(std::move(sink)), spool_(std::move(spool)) {
    const std::string prefix = sink_.topic.substr(0, sink_.topic.find('{'));
    status_topic_ = (prefix.empty() || prefix == "/" ? "tideline/" : prefix) +
                    (prefix.ends_with('/') || prefix.empty() ? "" : "/") + "status";
    retained_[status_topic_] = {.payload = "online"};
    if (sink_.home_assistant) states_.emplace(sink_, status_topic_);
  }
  ~MqttWriter() override {
    if (!client_) return;
    mosquitto_disconnect(client_.get());
    mosquitto_loop_stop(client_.get(), true);
    spool_.close();
  }
  MqttWriter(const MqttWriter&) = delete;
  MqttWriter& operator=(const MqttWriter&) = delete;

  Status connect() {
    TIDELINE_TRY(const std::string broker, connection_address(sink_));
    TIDELINE_TRY(const Address address, parse_address(broker));
    client_.reset(mosquitto_new(nullptr, true, this));
    if (!client_) return Error{ErrorCode::kOverloaded, "[answers] out of memory"};
    if (!sink_.user.empty() || !sink_.password_file.empty()) {
      TIDELINE_TRY(const std::string password, read_secret(sink_.password_file));
      mosquitto_username_pw_set(client_.get(), sink_.user.c_str(), password.empty() ? nullptr : password.c_str());
    }
    if (!sink_.ca_file.empty() &&
        mosquitto_tls_set(client_.get(), sink_.ca_file.c_str(), nullptr, nullptr, nullptr, nullptr) != MOSQ_ERR_SUCCESS)
      return Error{ErrorCode::kInvalidArgument,
                   "[answers] the certificates in " + printable(sink_.ca_file, 400) + " cannot be used"};
    if (sink_.is_mqtt5) mosquitto_int_option(client_.get(), MOSQ_OPT_PROTOCOL_VERSION, MQTT_PROTOCOL_V5);
    mosquitto_will_set(client_.get(), status_topic_.c_str(), 7, "offline", 1, true);
    mosquitto_reconnect_delay_set(client_.get(), 1, kPauseMostSeconds, true);
    mosquitto_connect_callback_set(client_.get(),
                                   [](mosquitto*, void* self, int code) { static_cast<MqttWriter*>(self)->connected(code); });
    mosquitto_disconnect_callback_set(client_.get(),
                                      [](mosquitto*, void* self, int) { static_cast<MqttWriter*>(self)->disconnected(); });
    mosquitto_publish_callback_set(client_.get(),
                                   [](mosquitto*, void* self, int message) { static_cast<MqttWriter*>(self)->taken(message); });
    address_ = address;
    begin();
    if (mosquitto_loop_start(client_.get()) != MOSQ_ERR_SUCCESS)
      return Error{ErrorCode::kOverloaded, "[answers] no thread for the broker"};
    return {};
  }

  void see(const std::vector<Event>& events) override {
    if (!states_) return;
    const auto now = std::chrono::steady_clock::now();
    for (const Event& event : events) states_->see(event, now);
    states_->look(now);
    retain(states_->take_new());
  }

  void take(std::vector<Event> events) override {
    if (!has_begun_ && std::chrono::steady_clock::now() - tried_ > kTryAgain) begin();
    if (sink_.picture) retain_pictures(events);
    std::vector<SpooledEvent> spooled;
    for (Event& event : events) spooled.push_back({0, with_names(sink_.topic, event.task, event.source), std::move(event.line)});
    if (const Status added = spool_.add(spooled); !added) {
      const std::lock_guard lock(mutex_);
      state_.lost += spooled.size();
      state_.trouble = added.error().message;
    }
    std::vector<std::int64_t> done;
    std::size_t room = 0;
    {
      const std::lock_guard lock(mutex_);
      done.swap(done_);
      room = is_connected_ ? kUnderWayMax - std::min(kUnderWayMax, under_way_.size()) : 0;
    }
    (void)spool_.remove(done);
    if (room > 0) send(room);
    const std::lock_guard lock(mutex_);
    send_retained();
    if (!is_connected_ && std::chrono::steady_clock::now() - began_ > kPatience) tell_away();
    state_.waiting = spool_.size();
    lost_ = spool_.lost();
  }

  SinkState state() const override {
    const std::lock_guard lock(mutex_);
    SinkState state = state_;
    state.lost += lost_;
    return state;
  }

  void finish() override {
    const auto until = std::chrono::steady_clock::now() + kFinish;
    while (std::chrono::steady_clock::now() < until && spool_.size() > 0 && state().trouble.empty()) {
      take({});
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
    }
    if (states_) states_->end();
    if (states_) retain(states_->take_new());
    retain({{status_topic_, "offline"}});
    // The broker says "offline" by itself only for a program that dies.
    const auto is_said = [this] {
      const std::lock_guard lock(mutex_);
      send_retained();
      return !is_connected_ || std::all_of(retained_.begin(), retained_.end(),
                                           [](const auto& entry) { return entry.second.is_sent && entry.second.message == 0; });
    };
    for (const auto last = std::chrono::steady_clock::now() + kFinish; !is_said() && std::chrono::steady_clock::now() < last;)
      std::this_thread::sleep_for(std::chrono::milliseconds(10));
  }

 private:
  // The library's thread asks again after a connection has begun once, and never when the first try is refused at once.
  void begin() {
    tried_ = std::chrono::steady_clock::now();
    has_begun_ =
        mosquitto_connect_async(client_.get(), address_.host.c_str(), address_.port, kKeepAliveSeconds) == MOSQ_ERR_SUCCESS;
  }

  // The newest message of a topic that is to stand there.
  struct Retained {
    std::string payload;
    bool is_sent = false;
    int message = 0;  // the library's number while the broker has not acknowledged it
  };

  void retain(const std::map<std::string, std::string>& messages) {
    const std::lock_guard lock(mutex_);
    for (const auto& [topic, payload] : messages) {
      Retained& retained = retained_[topic];
      retained.payload = payload;
      retained.is_sent = false;
    }
  }

  // One of each topic under way, so that pictures do not pile up on a slow link. REQUIRES: mutex_ is held.
  void send_retained() {
    if (!is_connected_) return;
    for (auto& [topic, retained] : retained_) {
      if (retained.is_sent || retained.message != 0) continue;
      retained.is_sent =
          mosquitto_publish(client_.get(), &retained.message, topic.c_str(), static_cast<int>(retained.payload.size()),
                            retained.payload.data(), 1, true) == MOSQ_ERR_SUCCESS;
    }
  }

  // Of each topic the last one: the others would be gone at once.
  void retain_pictures(const std::vector<Event>& events) {
    std::map<std::string, const Event*> last;
    for (const Event& event : events)
      if (event.picture) last[with_names(sink_.topic, event.task, event.source) + "/picture"] = &event;
    std::map<std::string, std::string> pictures;
    for (const auto& [topic, event] : last)
      if (auto picture = marked_picture(*event)) pictures[topic] = std::move(*picture);
    retain(pictures);
  }

  void send(std::size_t room) {
    const auto events = spool_.after(sent_, room);
    if (!events) return;
    for (const SpooledEvent& event : *events) {
      // The acknowledgement may come before this call returns.
      const std::lock_guard lock(mutex_);
      int message = 0;
      if (mosquitto_publish(client_.get(), &message, event.topic.c_str(), static_cast<int>(event.line.size()), event.line.data(),
                            1, false) != MOSQ_ERR_SUCCESS)
        return;
      under_way_[message] = event.id;
      sent_ = event.id;
    }
  }

  void connected(int code) {
    const std::lock_guard lock(mutex_);
    is_connected_ = code == 0;
    state_.trouble = code == 0 ? ""
                               : fmt::format("[answers] the broker at {} refuses: {}", sink_.target,
                                             sink_.is_mqtt5 ? mosquitto_reason_string(code) : mosquitto_connack_string(code));
    for (auto& [topic, retained] : retained_) retained = {.payload = std::move(retained.payload)};
    send_retained();
  }
  void disconnected() {
    const std::lock_guard lock(mutex_);
    is_connected_ = false;
    tell_away();
  }
  // Unless the broker has said why it refuses. REQUIRES: mutex_ is held.
  void tell_away() {
    if (state_.trouble.empty()) state_.trouble = fmt::format("[answers] the broker at {} is away", sink_.target);
  }
  void taken(int message) {
    const std::lock_guard lock(mutex_);
    for (auto& [topic, retained] : retained_)
      if (retained.message == message) retained.message = 0;
    const auto event = under_way_.find(message);
    if (event == under_way_.end()) return;
    done_.push_back(event->second);
    under_way_.erase(event);
    ++state_.delivered;
  }

  const Library library_;
  const AnswerSink sink_;
  Address address_;
  bool has_begun_ = false;
  std::chrono::steady_clock::time_point tried_;
  std::string status_topic_;
  Spool spool_;
  const std::chrono::steady_clock::time_point began_ = std::chrono::steady_clock::now();
  std::int64_t sent_ = 0;
  std::optional<TaskStates> states_;
  std::unique_ptr<mosquitto, Destroy> client_;
  mutable std::mutex mutex_;
  // Guarded by mutex_:
  bool is_connected_ = false;
  std::map<int, std::int64_t> under_way_;     // by the library's number
  std::map<std::string, Retained> retained_;  // by topic
  std::vector<std::int64_t> done_;
  SinkState state_;
  std::uint64_t lost_ = 0;
};

}  // namespace

Result<std::unique_ptr<SinkWriter>> open_mqtt(const AnswerSink& sink, const std::string& store) {
  TIDELINE_TRY(Spool spool, Spool::open(store, kSpoolEventsMax));
  auto writer = std::make_unique<MqttWriter>(sink, std::move(spool));
  TIDELINE_CHECK_OK(writer->connect());
  return std::unique_ptr<SinkWriter>(std::move(writer));
}

}  // namespace tideline::answers
