// ReadingFeed: readings in, windows out, for a model with `input: {window: ..}`. Its sources derive from it or call it.
// Thread-safe.
#pragma once

#include <atomic>
#include <deque>
#include <memory>
#include <mutex>
#include <set>
#include <string>

#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/endpoints/reading_source.h"
#include "core/series/column_notes.h"
#include "core/series/sensor_windows.h"
#include "core/series/source_clock.h"
#include "models/load/input_template.h"
#include "runtime/pipeline/stored_feed.h"
#include "runtime/sinks/liveness.h"

namespace tideline {

struct ReadingFeedOptions {
  double rate_hz = 0;  // windows a second, of all sensors together; 0: no particular rate
  DropRule drop = DropRule::kNone;
  bool logs = false;  // its outages
};

// The source with the field names, ranges and rate of the model. kInvalidArgument when the two do not fit.
Result<series::ReadingSource> fit_source(series::ReadingSource source, const InputTemplate& model,
                                         const ReadingFeedOptions& options);

// An arrival at this moment.
series::ReadingArrival arriving_now(std::string_view sensor);

// Messages that are stored together, and then taken together. Not thread-safe.
class ReadingBatch {
 public:
  ReadingBatch();
  ~ReadingBatch();
  ReadingBatch(const ReadingBatch&) = delete;
  ReadingBatch& operator=(const ReadingBatch&) = delete;

  // `receipt`: see ReadingFeed::receipts(); 0: none.
  void begin_message(const series::ReadingArrival& arrival, std::uint64_t receipt = 0);
  // REQUIRES: begin_message().
  void add(const series::Reading& reading);
  std::size_t readings() const { return readings_; }
  bool empty() const;
  void clear();

 private:
  friend class ReadingFeed;
  const std::unique_ptr<proto::InputRecord> record_;
  std::size_t readings_ = 0;
};

class ReadingFeed : public StoredFeed {
 public:
  // `source`: of fit_source(). `silence`: why it is away when nothing arrives.
  ReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
              std::string silence, std::vector<std::string> subscriptions = {});

  const series::ReadingFormat& format() const { return source_.format; }
  // Empties the batch, and returns how many of its readings have entered a window. `is_acknowledged`: they are stored first,
  // unless the disk is full, and after an error none is taken. Blocks while a lossless queue is full.
  Result<std::size_t> take(ReadingBatch& batch, bool is_acknowledged);
  // For as many windows as the batch could complete.
  QueueRoom room_for_batch(const ReadingBatch& batch) const;
  // These two parse with the source's clock, and call `take` before they return: one message, and a text of several lines.
  void parse_message(std::string_view payload, const series::ReadingFormat& format, const series::ReadingArrival& arrival,
                     const series::TakeReading& take);
  Status parse_text(std::string_view text, std::string_view name, const series::ReadingArrival& arrival,
                    const series::TakeReading& take);
  // No more readings follow. `why`: empty for the regular end.
  void finish(std::string why);

  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  FrameCounts counts() const override;
  series::SilenceRules watch_sensors(const series::OnUncheckedReading& listener) override;
  bool stand_in_for(const StoredFeed& next) override;

 protected:
  // For a file, whose readings are not stored. Blocks while the queue is full.
  void take_unstored(const series::Reading& reading);
  // Readings may have been lost: every window restarts.
  void note_gap(bool is_new_session = false);
  // Of the messages whose acknowledgements the broker may have missed.
  std::set<std::uint64_t> receipts() const;
  // No message that waits at the broker is older than this. It is stored, and only moves forward.
  std::optional<SteadyTime> caught_up() const;
  void set_caught_up(SteadyTime time);
  // For a reading that neither parse_message() nor parse_text() has given.
  void note_columns(const series::Reading& reading);
  Bytes window_bytes() const;
  const series::ReadingSource& source() const { return source_; }
  const std::string& silence() const { return silence_; }

 private:
  void save(proto::InputCheckpoint& checkpoint) const override;
  void replay(const proto::InputLog& log, Nanos shift) override;
  // These three require log_mutex(). `frame`: the times of a window that the reading completes.
  std::size_t apply(const proto::InputRecord& record, Nanos shift);
  bool add(const series::Reading& reading, const series::ReadingArrival& arrival, FedFrame frame);
  // Under the present hop and rules.
  void continue_sensors(std::list<series::SensorWindows::Sensor> sensors, Millis arrival_gap);

  const InputTemplate model_;
  const series::ReadingSource source_;
  const Millis arrival_gap_;  // of the task as it began
  const std::string silence_;
  const bool logs_;
  std::atomic<bool> was_away_ = false;
  std::atomic<bool> has_new_columns_ = false;
  Mutex clock_mutex_;
  series::SourceClock clock_ TIDELINE_GUARDED_BY(clock_mutex_);
  std::deque<std::pair<std::uint64_t, SteadyTime>> receipts_;  // guarded by log_mutex()
  mutable std::mutex windows_mutex_;
  std::unique_ptr<series::SensorWindows> windows_;  // changed with log_mutex() and windows_mutex_; either allows reading
  // Guarded by windows_mutex_:
  answers::Pace pace_;
  series::OnUncheckedReading on_unchecked_;
  series::ColumnNotes columns_;
  std::optional<SteadyTime> caught_up_;
};

}  // namespace tideline
