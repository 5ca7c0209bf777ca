// ReadingFeed: readings in, windows out, for a model with `input: {window: ..}`. Its sources derive from it or call it.
// Thread-safe.
#pragma once

#include <atomic>
#include <mutex>
#include <string>

#include "core/base/mutex.h"
#include "core/base/result.h"
#include "core/endpoints/reading_source.h"
#include "core/series/sensor_windows.h"
#include "core/series/source_clock.h"
#include "models/load/input_template.h"
#include "runtime/pipeline/queue_feed.h"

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

class ReadingFeed : public QueueFeed {
 public:
  // `source`: of fit_source(). `silence`: why it is away when nothing arrives.
  ReadingFeed(const series::ReadingSource& source, const InputTemplate& model, const ReadingFeedOptions& options,
              std::string silence);

  const series::ReadingFormat& format() const { return format_; }
  // Whether the reading has entered a window. Blocks while a lossless queue is full, until close().
  bool add(const series::Reading& reading, const series::ReadingArrival& arrival);
  // These two parse with the source's clock, and call `take` before they return: one message, and a text of several lines.
  void parse_message(std::string_view payload, const series::ReadingFormat& format, const series::ReadingArrival& arrival,
                     const series::TakeReading& take);
  Status parse_text(std::string_view text, std::string_view name, const series::ReadingArrival& arrival,
                    const series::TakeReading& take);
  // Readings may have been lost: every window restarts, and the feed is away until the next usable one.
  void interrupt(std::string why);
  // No more readings follow. `why`: empty for the regular end.
  void finish(std::string why);

  std::optional<FedFrame> wait(SteadyTime deadline, const CancelToken& cancel) override;
  FrameCounts counts() const override;

 protected:
  // Before the first wait(), so that a file or a command loses nothing while its task is deployed.
  virtual void start() {}
  // Releases a blocked add(). A derived class calls it before it waits for its thread.
  void close() { closed_.cancel(); }
  const CancelToken& closed() const { return closed_; }
  const std::string& silence() const { return silence_; }

 private:
  const InputTemplate model_;
  const series::ReadingFormat format_;
  const std::string silence_;
  const bool logs_;
  const CancelToken closed_;
  std::once_flag started_;
  std::atomic<bool> was_away_ = false;
  Mutex clock_mutex_;  // taken before order_
  series::SourceClock clock_ TIDELINE_GUARDED_BY(clock_mutex_);
  std::mutex order_;  // held from a reading to its window's place in the queue
  mutable std::mutex windows_mutex_;
  series::SensorWindows windows_;  // guarded by windows_mutex_
};

}  // namespace tideline
