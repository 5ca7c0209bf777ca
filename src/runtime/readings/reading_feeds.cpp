#include "runtime/readings/reading_feeds.h"

#include <algorithm>
#include <filesystem>
#include <optional>
#include <system_error>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "core/base/guard.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/series/reading_parser.h"
#include "runtime/readings/broker_reader.h"
#include "runtime/readings/command_reader.h"
#include "runtime/readings/field_topics.h"

namespace tideline {
namespace {

// A file is read whole, since its last row may decide how the first is to be read. A command such as `cat` has no limit.
constexpr Bytes kReadingFileBytesMax = Bytes{512} << 20;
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

class FileReadingFeed final : public ReadingFeed {
 public:
  FileReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options)
      : ReadingFeed(source, model, options, "its file is still being read"), path_(source.target) {}
  ~FileReadingFeed() override {
    close();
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
    const auto parsed = series::parse_readings(bytes, printable(path_, 400), format(), [this](const series::Reading& reading) {
      (void)add(reading, {});
      return !closed().cancelled();
    });
    return parsed ? Status() : parsed.error();
  }

  const std::string path_;
  std::thread thread_;
};

class CommandReadingFeed final : public ReadingFeed, private CommandReader::Listener {
 public:
  CommandReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
                     std::shared_ptr<CommandReader> reader, bool runs_once)
      : ReadingFeed(source, model, options,
                    "the command writes no reading: expected lines of CSV or JSON on its standard output"),
        reader_(std::move(reader)),
        runs_once_(runs_once) {
    reader_->listeners().add(*this);
  }
  ~CommandReadingFeed() override {
    close();
    guarded("closing a command", [this] { reader_->listeners().remove(*this); });
  }
  CommandReadingFeed(const CommandReadingFeed&) = delete;
  CommandReadingFeed& operator=(const CommandReadingFeed&) = delete;

 private:
  void start() override {
    alive();
    if (!reader_->start()) finish(kNoReadingThread);
  }

  void on_output(std::string_view piece, std::string_view head, bool is_line_start) override {
    const series::ReadingArrival arrival = arriving_now({});
    arrived_ = *arrival.at;
    if (!stream_) {
      stream_.emplace("the command's output", format(), [this](const series::Reading& reading) {
        // A writer that was blocked has made no gap.
        (void)add(reading, {.at = arrived_ - blocked_});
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
    blocked_ += std::chrono::steady_clock::now() - arrived_;
  }

  void on_end(const std::string& why) override {
    if (stream_ && error_.empty()) check(stream_->end());
    stream_.reset();
    if (runs_once_) {
      if (error_.empty()) finish(why.ends_with("exit code 0") ? "" : why);
      return;
    }
    if (std::exchange(error_, {}).empty()) interrupt(why + "; it is started again");
  }

  // The rest of this run of the command cannot be read.
  void check(const Status& parsed) {
    if (parsed) return;
    error_ = parsed.error().message;
    runs_once_ ? finish(error_) : interrupt(error_);
  }

  const std::shared_ptr<CommandReader> reader_;
  const bool runs_once_;
  // Of the reader's thread:
  std::optional<series::ReadingStream> stream_;
  bool is_mid_line_ = false;
  std::string error_;
  SteadyTime arrived_;
  Nanos blocked_{0};
};

class MqttReadingFeed final : public ReadingFeed, private BrokerReader::Listener {
 public:
  MqttReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
                  std::shared_ptr<BrokerReader> reader, std::vector<std::string> filters, std::optional<FieldTopics> field_topics)
      : ReadingFeed(source, model, options,
                    fmt::format("no message arrives on '{}' from the MQTT broker {}", printable(source.topic),
                                answers::shown(source.broker))),
        reader_(std::move(reader)),
        filters_(std::move(filters)),
        field_topics_(std::move(field_topics)),
        names_sensors_(source.topic.find_first_of("+#") != std::string::npos) {
    for (const std::string& filter : filters_) reader_->add(filter, *this);
  }
  ~MqttReadingFeed() override {
    for (const std::string& filter : filters_) guarded("ending a subscription", [&] { reader_->remove(filter, *this); });
  }
  MqttReadingFeed(const MqttReadingFeed&) = delete;
  MqttReadingFeed& operator=(const MqttReadingFeed&) = delete;

 private:
  void on_message(const answers::MqttMessage& message) override {
    const auto match = field_topics_ ? field_topics_->match(message.topic) : std::nullopt;
    series::ReadingArrival arrival = arriving_now(names_sensors_ ? message.topic : std::string_view());
    arrival.is_retained = message.retain;
    if (match) arrival.sensor = match->sensor;
    parse_message(message.payload, match ? field_topics_->value_format() : format(), arrival,
                  [&](const series::Reading& reading) {
                    (void)(match ? add(field_topics_->reading_of(reading, match->field), arrival) : add(reading, arrival));
                    return true;
                  });
  }
  void on_subscribed() override {
    if (has_failed_.exchange(false) && counts().is_away) failed(silence());
  }
  void on_failure(const std::string& why) override {
    has_failed_ = true;
    interrupt(why);
  }

  const std::shared_ptr<BrokerReader> reader_;
  const std::vector<std::string> filters_;
  const std::optional<FieldTopics> field_topics_;
  const bool names_sensors_;
  std::atomic<bool> has_failed_ = false;
};

class ReadingInput final : public LiveInput {
 public:
  explicit ReadingInput(series::ReadingSource source) : source_(std::move(source)) {}

  std::string first() const override { return {}; }

  Result<std::shared_ptr<FrameFeed>> start(const LoadedModel& loaded, const LiveInputOptions& given) const override {
    const InputTemplate model = input_template(loaded);
    const ReadingFeedOptions options{.rate_hz = given.rate_hz, .drop = given.drop, .logs = true};
    if (source_.kind != series::ReadingSource::Kind::kCommand) return ReadingFeeds().open(source_, model, options);
    TIDELINE_TRY(const series::ReadingSource source, fit_source(source_, model, options));
    return std::shared_ptr<FrameFeed>(std::make_shared<CommandReadingFeed>(
        source, model, options, std::make_shared<CommandReader>(source.target, false), true));
  }

 private:
  const series::ReadingSource source_;
};

}  // namespace

Result<std::shared_ptr<BrokerReader>> ReadingFeeds::broker_for(const answers::AnswerSink& address,
                                                               const std::vector<std::string>& filters) {
  std::erase_if(brokers_, [](const auto& broker) { return broker.expired(); });
  for (const auto& known : brokers_)
    if (auto broker = known.lock();
        broker && broker->broker() == address &&
        std::ranges::all_of(filters, [&](const std::string& filter) { return broker->can_add(filter); }))
      return broker;
  TIDELINE_TRY(auto broker, BrokerReader::open(address));
  brokers_.push_back(broker);
  return broker;
}

Result<std::shared_ptr<FrameFeed>> ReadingFeeds::open(const series::ReadingSource& given, const InputTemplate& model,
                                                      const ReadingFeedOptions& options) {
  TIDELINE_TRY(const series::ReadingSource source, fit_source(given, model, options));
  if (source.kind == series::ReadingSource::Kind::kMqtt) {
    std::optional<FieldTopics> field_topics;
    if (has_field_topics(source.topic)) {
      TIDELINE_TRY(field_topics, FieldTopics::make(source.topic, source.format));
    }
    std::vector<std::string> filters = field_topics ? field_topics->filters() : std::vector{source.topic};
    TIDELINE_TRY(auto broker, broker_for(source.broker, filters));
    return std::shared_ptr<FrameFeed>(std::make_shared<MqttReadingFeed>(source, model, options, std::move(broker),
                                                                        std::move(filters), std::move(field_topics)));
  }
  if (source.kind == series::ReadingSource::Kind::kFile) {
    TIDELINE_CHECK_OK(check_reading_file(source.target));
    return std::shared_ptr<FrameFeed>(std::make_shared<FileReadingFeed>(source, model, options));
  }
  std::erase_if(commands_, [](const auto& command) { return command.second.expired(); });
  std::shared_ptr<CommandReader> command = commands_[source.target].lock();
  if (!command) command = std::make_shared<CommandReader>(source.target, true);
  commands_[source.target] = command;
  return std::shared_ptr<FrameFeed>(std::make_shared<CommandReadingFeed>(source, model, options, std::move(command), false));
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
