// ReadingFeeds: opens the feeds of files, commands and MQTT topics. Feeds of one command share its process. Not
// thread-safe; its feeds are, and may outlive it.
//
//   TIDELINE_TRY(const auto feed, feeds.open(source, model, {.rate_hz = 10}));
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "core/base/result.h"
#include "runtime/pipeline/live_input.h"
#include "runtime/readings/reading_feed.h"

namespace tideline {

class CommandReader;

class ReadingFeeds {
 public:
  // An error for what can never be read; a broker that does not answer is none.
  // REQUIRES: the source does not listen.
  Result<std::shared_ptr<StoredFeed>> open(const series::ReadingSource& source, const InputTemplate& model,
                                           const ReadingFeedOptions& options);

 private:
  std::map<std::string, std::weak_ptr<CommandReader>> commands_;
};

// For `run --input`. A command runs once, and its end ends the run.
Result<std::unique_ptr<LiveInput>> open_reading_input(const std::string& input);

}  // namespace tideline
