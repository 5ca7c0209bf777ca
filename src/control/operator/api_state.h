// ApiState: a coordinator's state in a ConfigMap. It keeps what the next leader needs to fetch the results that wait on nodes:
// the owner, the streams, their result formats and the counts of lost results. Counters and plans begin anew with each leader.
//
// save() only takes a copy, and flush() writes it from another thread, so an outage of the API server does not stop the
// coordinator. A stream that is started and never stored is found again by its id (control/coordinator/site_streams.h).
// It also keeps the leaves that sinks are owed. Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "control/coordinator/store.h"
#include "control/operator/api_names.h"
#include "net/kube/client.h"
#include "runtime/sinks/owed_leaves.h"

namespace tideline::fleet_operator {

std::string write_api_state(const fleet::StoredFleet& state);
// kCorrupt for anything else; kUnsupported for a later version.
Result<fleet::StoredFleet> parse_api_state(std::string_view text);

class ApiState final : public fleet::StateStore {
 public:
  // Reads the ConfigMap with that metadata, if it exists; a damaged one is logged and replaced. `client` must outlive it.
  static Result<std::shared_ptr<ApiState>> open(kube::Client& client, std::string path, Json metadata, const CancelToken& cancel);

  Result<fleet::StoredFleet> load() override;
  bool differs_beyond_statistics(const fleet::StoredFleet& state) const override;
  // Returns the error of the last flush(), if that has failed.
  Status save(const fleet::StoredFleet& state) override;

  // Writes nothing if nothing has changed. For the confirmed holder of the Lease: after a conflict the next call overwrites.
  Status flush(std::chrono::milliseconds timeout, const CancelToken& cancel);
  // Once, before any flush(). Each enter waits for a flush, unless `may_write` says no or the last one has failed. The result
  // must not be used after this is destroyed.
  std::shared_ptr<answers::OwedLeaves> open_owed_leaves(std::function<bool()> may_write);

 private:
  ApiState(kube::Client& client, std::string path, Json metadata);
  Status read(std::chrono::milliseconds timeout, const CancelToken& cancel);
  Status write(const Json& data, std::chrono::milliseconds timeout, const CancelToken& cancel);

  kube::Client& client_;
  const std::string path_;
  const Json metadata_;
  std::shared_ptr<answers::OwedLeaves> owed_leaves_;
  std::timed_mutex flushing_;  // before mutex_
  // Guarded by flushing_:
  Json object_;  // as last read or written; null: there is none
  bool is_stale_ = false;

  mutable std::mutex mutex_;
  // Guarded by mutex_:
  fleet::StoredFleet state_;
  bool is_dirty_ = false;
  Status flushed_;
};

}  // namespace tideline::fleet_operator
