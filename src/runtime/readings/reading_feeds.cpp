#include "runtime/readings/reading_feeds.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <filesystem>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/hash.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/series/reading_parser.h"
#include "runtime/readings/broker_reader.h"
#include "runtime/readings/command_reader.h"
#include "runtime/readings/field_topics.h"
#include "runtime/readings/state_fallback.h"
#include "runtime/readings/watched_feed.h"

namespace tideline {
namespace {

// A file is read whole, since its last row may decide how the first is to be read. A command such as `cat` has no limit.
constexpr Bytes kReadingFileBytesMax = Bytes{512} << 20;
// A command's queue is overfilled by at most so many bytes of windows.
constexpr Bytes kCommandBatchBytes = 4096;
// After a reconnection, the messages that the session has kept arrive within this time, and without such a pause.
constexpr std::chrono::milliseconds kBrokerBacklogTime{3000}, kBrokerBacklogPause{500};
// The keep-alive ends a connection that has stalled for so long.
constexpr std::chrono::seconds kBrokerStallMax{60};
constexpr std::size_t kBrokerBatchReadings = 4096;
constexpr const char* kNoReadingThread = "cannot start a thread to read readings";

Status check_reading_file(const std::string& path) {
  std::error_code error;
  const auto status = std::filesystem::status(path, error);
  if (!std::filesystem::exists(status))
    return Error{ErrorCode::kNotFound, fmt::format("there is no file '{}'", printable(path, 400))};
  if (std::filesystem::is_regular_file(status) && std::filesystem::file_size(path, error) <= kReadingFileBytesMax) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("'{}' is no regular file of at most {}: read it with {{command: \"cat FILE\", fields: [..]}}",
                           printable(path, 400), format_bytes(kReadingFileBytesMax))};
}

class FileReadingFeed final : public WatchedFeed {
 public:
  FileReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options)
      : WatchedFeed(source, model, options, "its file is still being read"),
        has_renamed_state_(has_renamed_state(source, model)),
        path_(source.target) {}
  ~FileReadingFeed() override {
    closed().cancel();
    if (thread_.joinable()) thread_.join();
  }
  FileReadingFeed(const FileReadingFeed&) = delete;
  FileReadingFeed& operator=(const FileReadingFeed&) = delete;

 private:
  void start() override {
    alive();
    try {
      thread_ = std::thread([this] {
        Status done = Error{ErrorCode::kOverloaded, "out of memory"};
        guarded("reading a file of readings", [&] { done = read(); });
        finish(done ? "" : done.error().message);
      });
    } catch (const std::system_error&) {
      finish(kNoReadingThread);
    }
  }

  Status read() {
    TIDELINE_TRY(const std::string bytes, read_file(path_, kReadingFileBytesMax));
    resume_file(bytes);
    const series::ReadingFormat own = has_renamed_state_ ? with_state_if_needed(bytes, format()) : format();
    const auto parsed = series::parse_readings(bytes, printable(path_, 400), own, [this](const series::Reading& reading) {
      watch(reading, {});
      take_unstored(reading);
      return !closed().cancelled();
    });
    return parsed ? Status() : parsed.error();
  }

  const bool has_renamed_state_;
  const std::string path_;
  std::thread thread_;
};

class CommandReadingFeed final : public WatchedFeed, private CommandReader::Listener {
 public:
  CommandReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
                     std::shared_ptr<CommandReader> reader, bool runs_once)
      : WatchedFeed(source, model, options,
                    "the command writes no reading: expected lines of CSV or JSON on its standard output"),
        reader_(std::move(reader)),
        runs_once_(runs_once) {
    reader_->listeners().add(*this);
  }
  ~CommandReadingFeed() override {
    closed().cancel();
    guarded("closing a command", [this] { reader_->listeners().remove(*this); });
  }
  CommandReadingFeed(const CommandReadingFeed&) = delete;
  CommandReadingFeed& operator=(const CommandReadingFeed&) = delete;

 private:
  void start() override {
    alive();
    if (!reader_->start()) finish(kNoReadingThread);
  }

  void on_output(std::string_view piece, std::string_view head, bool is_line_start, SteadyTime written) override {
    const series::ReadingArrival arrival = arriving_now({});
    if (!blocked_before_) blocked_before_ = *arrival.at - written;
    // A writer that was blocked has made no gap.
    written_ = written + *blocked_before_;
    if (!stream_) {
      stream_.emplace("the command's output", format(), [this](const series::Reading& reading) {
        if (batch_.empty()) batch_.begin_message({.at = written_});
        batch_.add(reading);
        note_columns(reading);
        watch(reading, {});
        if (batch_.readings() * window_bytes() >= kCommandBatchBytes) (void)take(batch_, false);
        return !closed().cancelled();
      });
      is_mid_line_ = !is_line_start;
      check(stream_->add(head, arrival));
    }
    if (is_mid_line_) {
      const std::size_t end = piece.find('\n');
      is_mid_line_ = end == std::string_view::npos;
      piece = is_mid_line_ ? std::string_view() : piece.substr(end + 1);
    }
    if (error_.empty()) check(stream_->add(piece, arrival));
  }

  void on_end(const std::string& why, bool is_success) override {
    if (stream_ && error_.empty()) check(stream_->end());
    stream_.reset();
    if (runs_once_) {
      if (error_.empty()) finish(is_success ? "" : why);
      return;
    }
    if (std::exchange(error_, {}).empty()) interrupt(why + "; it is started again");
  }

  void interrupt(std::string why) {
    failed(std::move(why));
    note_gap();
  }

  // Takes what was parsed. After an error the rest of this run of the command cannot be read.
  void check(const Status& parsed) {
    if (!batch_.empty()) (void)take(batch_, false);
    if (parsed) return;
    error_ = parsed.error().message;
    runs_once_ ? finish(error_) : interrupt(error_);
  }

  const std::shared_ptr<CommandReader> reader_;
  const bool runs_once_;
  // Of the reader's thread:
  std::optional<series::ReadingStream> stream_;
  ReadingBatch batch_;
  bool is_mid_line_ = false;
  std::string error_;
  SteadyTime written_;
  std::optional<Nanos> blocked_before_;  // this feed has joined
};

// A broker sends an unacknowledged message again under the same id.
std::uint64_t receipt_of(const answers::MqttMessage& message) {
  if (message.id == 0) return 0;
  std::uint64_t receipt = 0;
  std::memcpy(&receipt, sha256(fmt::format("{} {} {}", message.id, message.topic, message.payload)).bytes.data(), sizeof receipt);
  return receipt;
}

class MqttReadingFeed final : public WatchedFeed, private BrokerReader::Listener {
 public:
  MqttReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
                  std::optional<FieldTopics> field_topics)
      : WatchedFeed(source, model, options,
                    fmt::format("no message arrives on '{}' from the MQTT broker {}", printable(source.topic),
                                answers::shown(source.broker)),
                    field_topics ? field_topics->filters() : std::vector{source.topic}),
        field_topics_(std::move(field_topics)),
        names_sensors_(source.topic.find_first_of("+#") != std::string::npos) {}

 private:
  void on_open(const std::string& session, const std::vector<std::string>& stale) override {
    // The session's name must not be forgotten.
    commit_checkpoint();
    BrokerReader::Listener& listener = *this;
    if (!guarded("subscribing to readings",
                 [&] { reader_.emplace(source().broker, definition().subscriptions, stale, session, listener); }))
      end(kNoReadingThread);
  }

  void on_close() override {
    if (reader_) reader_->stop();
  }

  void on_connected(bool has_session) override {
    may_have_gap_ = has_session;
    may_repeat_ = has_session ? receipts() : std::set<std::uint64_t>();
    heard_ = std::chrono::steady_clock::now();
    backlog_until_ = has_session ? heard_ + kBrokerBacklogTime : SteadyTime();
    if (!has_session || !caught_up()) set_caught_up(heard_);
    outage_began_ = caught_up().value_or(heard_);
    if (!has_session) note_gap(true);
  }

  void on_message(const answers::MqttMessage& message) override {
    const std::uint64_t receipt = message.retain ? 0 : receipt_of(message);
    if (receipt != 0) {
      if (message.may_be_repeated && may_repeat_.erase(receipt) > 0) return;
      may_repeat_.clear();
      needs_ack_ = true;
    } else if (!message.retain && std::exchange(may_have_gap_, false)) {
      // A session keeps no messages of QoS 0.
      take_batch();
      note_gap();
    }
    const auto match = field_topics_ ? field_topics_->match(message.topic) : std::nullopt;
    series::ReadingArrival arrival = arriving_now(names_sensors_ ? message.topic : std::string_view());
    arrival.is_retained = message.retain;
    if (match) arrival.sensor = match->sensor;
    heard_ = *arrival.at;
    if (receipt != 0 && heard_ < backlog_until_) arrival.waited = heard_ - outage_began_;
    // The arrival of what has waited at the broker shows neither a sensor's pace nor its pauses. But `max_age` must hold.
    const bool is_untimed = arrival.waited && std::isinf(source().rules.max_age.value_or(Millis(HUGE_VAL)).count());
    batch_.begin_message(is_untimed ? series::ReadingArrival{.sensor = arrival.sensor, .waited = arrival.waited} : arrival,
                         receipt);
    parse_message(message.payload, match ? field_topics_->value_format() : format(), arrival,
                  [&](const series::Reading& reading) {
                    if (!match && !message.retain) watch(reading, arrival.sensor);
                    match ? batch_.add(field_topics_->reading_of(reading, match->field)) : batch_.add(reading);
                    return true;
                  });
    if (batch_.readings() >= kBrokerBatchReadings) take_batch();
  }

  // After an error the whole rest of the group stays with the broker, so that the order holds.
  void take_batch() {
    if (!stored_ || batch_.empty()) return batch_.clear();
    if (const auto taken = take(batch_, std::exchange(needs_ack_, false)); !taken) stored_ = taken.error();
  }

  Status on_group_end() override {
    const bool is_quiet = batch_.empty();
    take_batch();
    if (const SteadyTime now = std::chrono::steady_clock::now(); is_subscribed_ && stored_) {
      if (is_quiet && now - heard_ > kBrokerBacklogPause) backlog_until_ = {};
      if (now >= backlog_until_) set_caught_up(std::max(heard_, now - kBrokerStallMax));
    }
    return std::exchange(stored_, {});
  }

  void on_subscribed() override {
    is_subscribed_ = true;
    heard_ = std::chrono::steady_clock::now();
    if (std::exchange(has_failed_, false) && counts().is_away) failed(silence());
  }

  void on_failure(const std::string& why) override {
    has_failed_ = true;
    is_subscribed_ = false;
    failed(why);
  }

  const std::optional<FieldTopics> field_topics_;
  const bool names_sensors_;
  // Of the reader's thread:
  ReadingBatch batch_;
  Status stored_;
  bool needs_ack_ = false;
  std::set<std::uint64_t> may_repeat_;
  SteadyTime heard_;  // from the broker
  SteadyTime outage_began_;
  SteadyTime backlog_until_;
  bool is_subscribed_ = false;
  bool may_have_gap_ = false;
  bool has_failed_ = false;

  std::optional<BrokerReader> reader_;  // last: its thread uses the others
};

class ReadingInput final : public LiveInput {
 public:
  explicit ReadingInput(series::ReadingSource source) : source_(std::move(source)) {}

  std::string first() const override { return {}; }

  Result<std::shared_ptr<FrameFeed>> start(const LoadedModel& loaded, const LiveInputOptions& given) const override {
    const InputTemplate model = input_template(loaded);
    const ReadingFeedOptions options{.rate_hz = given.rate_hz, .drop = given.drop, .logs = true};
    if (source_.kind != series::ReadingSource::Kind::kCommand) {
      TIDELINE_TRY(auto feed, ReadingFeeds().open(source_, model, options));
      feed->open_plain();
      return std::shared_ptr<FrameFeed>(std::move(feed));
    }
    TIDELINE_TRY(const series::ReadingSource source, fit_source(source_, model, options));
    return std::shared_ptr<FrameFeed>(std::make_shared<CommandReadingFeed>(
        source, model, options, std::make_shared<CommandReader>(source.target, false), true));
  }

 private:
  const series::ReadingSource source_;
};

}  // namespace

Result<std::shared_ptr<StoredFeed>> ReadingFeeds::open(const series::ReadingSource& given, const InputTemplate& model,
                                                       const ReadingFeedOptions& options) {
  TIDELINE_TRY(const series::ReadingSource source, fit_source(given, model, options));
  if (source.kind == series::ReadingSource::Kind::kMqtt) {
    std::optional<FieldTopics> field_topics;
    if (has_field_topics(source.topic)) {
      TIDELINE_TRY(field_topics, FieldTopics::make(source.topic, source.format));
    }
    TIDELINE_CHECK_OK(BrokerReader::check(source.broker));
    return std::shared_ptr<StoredFeed>(std::make_shared<MqttReadingFeed>(source, model, options, std::move(field_topics)));
  }
  if (source.kind == series::ReadingSource::Kind::kFile) {
    TIDELINE_CHECK_OK(check_reading_file(source.target));
    return std::shared_ptr<StoredFeed>(std::make_shared<FileReadingFeed>(source, model, options));
  }
  std::erase_if(commands_, [](const auto& command) { return command.second.expired(); });
  std::shared_ptr<CommandReader> command = commands_[source.target].lock();
  if (!command) command = std::make_shared<CommandReader>(source.target, true);
  commands_[source.target] = command;
  return std::shared_ptr<StoredFeed>(std::make_shared<CommandReadingFeed>(source, model, options, std::move(command), false));
}

Result<std::unique_ptr<LiveInput>> open_reading_input(const std::string& input) {
  TIDELINE_TRY(series::ReadingSource source, series::parse_reading_source(input));
  if (source.kind == series::ReadingSource::Kind::kListen)
    return Error{ErrorCode::kInvalidArgument,
                 "--input cannot listen for readings: make it the `frames` of a fleet's task, or send whole windows to "
                 "`tideline serve`"};
  if (source.kind == series::ReadingSource::Kind::kFile) TIDELINE_CHECK_OK(check_reading_file(source.target));
  return std::unique_ptr<LiveInput>(std::make_unique<ReadingInput>(std::move(source)));
}

}  // namespace tideline
