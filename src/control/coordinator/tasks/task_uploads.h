// TaskUploads: over a narrow link, it sends the segments of a task's plan before that plan is deployed. Meanwhile the task keeps
// its routes while they work, and otherwise runs on its gateway. Only the coordinator's thread uses it.
#pragma once

#include <vector>

#include "control/coordinator/observed/site_speed.h"
#include "control/coordinator/wakeup.h"
#include "core/platform/thread_pool.h"

namespace tideline::fleet {

class TaskUploads {
 public:
  // Uploads run on `transfers`. They are cancelled on `endings`, because a cancellation may wait for a node.
  TaskUploads(const WantedFleet& wanted, const SiteSpeed& speed, Transport& transport, Wakeup& wakeup, ThreadPool& transfers,
              ThreadPool& endings)
      : wanted_(wanted), speed_(speed), transport_(transport), wakeup_(wakeup), transfers_(transfers), endings_(endings) {}

  // Whether the task's place has a server that would take long to receive the model.
  bool is_slow(const ManagedTask& task) const;
  // Starts, retries, completes or drops the upload for the task's place.
  void follow(ManagedTask& task);
  void drop(ManagedTask& task);
  // Makes the tasks that await an upload give up what their previous plans have reserved on these nodes.
  void reclaim_shares(const std::vector<std::size_t>& nodes) const;

 private:
  void begin(ManagedTask& task, std::vector<Plan> plans);
  void start_attempt(ManagedTask& task);
  bool can_keep_routes(const ManagedTask& task) const;

  const WantedFleet& wanted_;
  const SiteSpeed& speed_;
  Transport& transport_;
  Wakeup& wakeup_;
  ThreadPool& transfers_;
  ThreadPool& endings_;
};

}  // namespace tideline::fleet
