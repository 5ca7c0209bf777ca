// PostedReadings: the readings that sensors bring by HTTP, for the tasks that listen at one address (docs/guides/sensors.md):
//   POST /v1/readings/TASK[/SENSOR]     JSON, JSON lines or CSV
// The reply has the counts, not the results. Thread-safe.
#pragma once

#include <memory>
#include <mutex>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "net/http/server.h"
#include "runtime/readings/reading_feed.h"

namespace tideline::fleet {

class PostedReadings {
 public:
  static bool is_for_readings(std::string_view path);

  // The task is there as long as somebody keeps its feed. Of several feeds of one name, the open one gets the readings.
  void add(std::string task, std::weak_ptr<ReadingFeed> feed);
  // These tasks get 503 instead of 404 while they have no feed.
  void expect(std::set<std::string, std::less<>> tasks);
  http::Response handle(const http::Request& request) const;

 private:
  std::shared_ptr<ReadingFeed> feed_of(std::string_view task) const;
  bool is_expected(std::string_view task) const;

  mutable std::mutex mutex_;
  std::vector<std::pair<std::string, std::weak_ptr<ReadingFeed>>> feeds_;  // guarded by mutex_
  std::set<std::string, std::less<>> expected_;                            // guarded by mutex_
};

}  // namespace tideline::fleet
