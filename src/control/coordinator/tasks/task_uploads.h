// TaskUploads: sends the segments of a task's plan to servers on other hosts before that plan is deployed. Meanwhile the task
// keeps its routes while they work, and otherwise runs on its gateway. Only the coordinator's thread uses it.
#pragma once

#include <vector>

#include "control/coordinator/client_pool.h"
#include "control/coordinator/observed/site_speed.h"
#include "control/coordinator/wakeup.h"
#include "core/platform/thread_pool.h"

namespace tideline::fleet {

class TaskUploads {
 public:
  // Uploads run on `transfers`. They are cancelled on `endings`, because a cancellation may wait for a node.
  TaskUploads(const WantedFleet& wanted, const SiteHealth& health, const SiteSpeed& speed, ClientPool& clients, Wakeup& wakeup,
              ThreadPool& transfers, ThreadPool& endings)
      : wanted_(wanted),
        health_(health),
        speed_(speed),
        clients_(clients),
        wakeup_(wakeup),
        transfers_(transfers),
        endings_(endings) {}

  // Whether the task's place has a server that would take long to receive the model.
  bool is_slow(const ManagedTask& task) const;
  // Whether it has one that might, because it is on another host.
  bool is_remote(const ManagedTask& task) const;
  // Starts, retries or drops the upload for the task's place.
  void follow(ManagedTask& task);
  // Takes the outcome of the task's upload, if there is one. Returns an error that further attempts are unlikely to change.
  std::optional<Error> take_outcome(ManagedTask& task) const;
  void drop(ManagedTask& task);

  enum class Work : std::uint8_t {
    kUpload,
    kRehearse,  // The routes are also installed with their shares, and removed again.
  };
  // Sends the segments of the place's planned routes, on another thread.
  std::future<Status> send(const FleetTask& task, const Place& place, Work work, const CancelToken& cancel);
  void cancel(const CancelToken& transfer);
  // Makes the tasks that await an upload give up what their previous plans have reserved on these nodes.
  void reclaim_shares(const std::vector<std::size_t>& nodes) const;

 private:
  void begin(ManagedTask& task, std::vector<Plan> plans);
  bool is_held(const ManagedTask& task) const;
  bool can_keep_routes(const ManagedTask& task) const;

  const WantedFleet& wanted_;
  const SiteHealth& health_;
  const SiteSpeed& speed_;
  ClientPool& clients_;
  Wakeup& wakeup_;
  ThreadPool& transfers_;
  ThreadPool& endings_;
};

// The work of TaskUploads::send(), on the calling thread.
Status push_segments(const FleetTask& task, const LoadedModel& loaded, const FittedVariants& fitted, const Place& place,
                     TaskUploads::Work work, ClientPool& clients, const CancelToken& cancel);

}  // namespace tideline::fleet
