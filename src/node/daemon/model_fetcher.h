// ModelFetcher: gets the public models that callers name into the segment store, from the hub or from a folder of the node's
// operator (docs/internals/uploads.md). A fetch has its own thread, and outlasts the connection that asked for it. Thread-safe.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "net/wire/piece_messages.h"
#include "node/daemon/segment_store.h"

namespace tideline {

class ModelFetcher {
 public:
  static constexpr std::string_view kHub = "hub";
  // Whether a source that is not empty can work. Connects to nothing.
  static Status check_source(const std::string& source);

  // `source`: kHub, a folder, or empty for none. `store` must outlive this.
  ModelFetcher(std::string source, SegmentStore& store) : source_(std::move(source)), store_(store) {}
  ~ModelFetcher() { stop_.cancel(); }
  ModelFetcher(const ModelFetcher&) = delete;
  ModelFetcher& operator=(const ModelFetcher&) = delete;

  // Starts the fetch unless it runs or has failed recently, and waits a moment for its end. kUnsupported without a source. No
  // error names a host or a path.
  Result<wire::FetchProgress> request(const wire::FetchModel& model, const std::string& owner);

 private:
  struct Fetch;
  Result<std::shared_ptr<Fetch>> find_or_start(const wire::FetchModel& model, const std::string& owner) TIDELINE_REQUIRES(mutex_);
  void run(Fetch& fetch);
  Status transfer(Fetch& fetch);

  const std::string source_;
  SegmentStore& store_;
  const CancelToken stop_;
  Mutex mutex_;
  Condition has_ended_;
  std::vector<std::shared_ptr<Fetch>> fetches_ TIDELINE_GUARDED_BY(mutex_);  // running or failed
  ThreadPool pool_;                                                          // last: its jobs use the others
};

}  // namespace tideline
