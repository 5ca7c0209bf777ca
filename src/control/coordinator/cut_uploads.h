// CutUploads: the further cuts of a source that a node reads. That node has no model, so their segments are uploaded from here,
// in the background and once results show a use for them. The stream's next deployment names them. Thread-safe.
#pragma once

#include <string>
#include <vector>

#include "control/coordinator/client_pool.h"
#include "core/base/mutex.h"
#include "core/platform/thread_pool.h"
#include "models/load/load.h"
#include "runtime/events/hosted_dispatch.h"

namespace tideline::fleet {

class CutUploads {
 public:
  // `loaded` and `clients` must outlive it.
  CutUploads(const LoadedModel& loaded, ClientPool& clients, std::string task)
      : loaded_(loaded), clients_(clients), task_(std::move(task)) {}
  ~CutUploads() { finish(); }
  CutUploads(const CutUploads&) = delete;
  CutUploads& operator=(const CutUploads&) = delete;

  // Of the cuts in `terms.first`, it keeps those that are uploaded, and adds their plans.
  void follow(const Plan& plan, const Cluster& cluster, HostedDispatch& terms);
  // Until the next follow().
  void stop();
  // Also waits for the upload in progress. After this it uses neither the model nor the clients.
  void finish();
  // The node has the terms of the last follow().
  void note_delivery();
  void note_result(const RunAnswer& result, bool follows_drops);
  bool has_undelivered() const;

 private:
  struct Upload {
    Plan plan;
    Cluster cluster;
    dispatch::RouteCuts cuts;
    Millis deadline{0};
    CancelToken cancel = {};
    std::map<std::uint32_t, HostedCut> done = {};  // by their blocks
    std::size_t offered = 0, delivered = 0;        // of those
    int results = 0;
    SteadyTime at_risk_until = {};
    SteadyTime begins_at = {};
  };
  void send(const Upload& upload);

  const LoadedModel& loaded_;
  ClientPool& clients_;
  const std::string task_;
  mutable Mutex mutex_;
  std::optional<Upload> upload_ TIDELINE_GUARDED_BY(mutex_);
  ThreadPool pool_{1};  // last: its jobs use the members above
};

}  // namespace tideline::fleet
