// GroupCameras: a task whose devices answer together (runtime/multiview/group_executor.h), as long as it has a place. The nodes
// behind them are the plan's. The node at the task's source asks them at its rate and keeps the answers, also while this program
// is gone; where it cannot, a thread here asks. Thread-safe.
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <thread>

#include "control/coordinator/fleet_groups.h"
#include "control/coordinator/group_news.h"
#include "control/coordinator/site_streams.h"
#include "control/coordinator/task_cameras.h"
#include "planning/fleet/fleet.h"
#include "runtime/multiview/group_executor.h"

namespace tideline::fleet {

class GroupCameras final : public TaskCameras {
 public:
  struct Setup {
    FleetTask task;
    bool is_model_unchanged = false;  // as SiteStreams::Source has it
    const FleetGroup& group;
    const LoadedModel& behind;  // as it was planned
    const ModelInputs& inputs;  // its publisher
    Transport& transport;
    std::shared_ptr<const Cluster> cluster;
    SiteStreams& streams;
    RequestSink sink;
  };
  // What `setup` refers to must outlive it.
  static Result<std::shared_ptr<GroupCameras>> make(Setup setup);
  ~GroupCameras() override;
  GroupCameras(const GroupCameras&) = delete;
  GroupCameras& operator=(const GroupCameras&) = delete;

  Status deploy(std::size_t source, const CameraRoutes& routes, const Cluster& cluster, const CancelToken& cancel) override;
  void rest() override;
  void end() override;
  bool take_lost() override { return news_->take_lost(); }
  bool go_on_alone() const override { return is_kept_up_; }
  FrameCounts counts() const override { return news_->counts(); }
  std::vector<GateCount> gates() const override { return news_->gates(); }

 private:
  GroupCameras(Setup setup, std::shared_ptr<GroupNews> news, const Sha256& id);
  GroupChoice choice() const;
  Status keep_up(const Plan& plan, const NodeShares& shares, const Cluster& seen, const CancelToken& cancel);
  // This program asks no more. With deploying_.
  void stop_asking();
  void work(const GroupChoice& choice, const Cluster& cluster, const CancelToken& stop);
  // Until `stop`, unless no device can be reached.
  Status query_devices(const GroupChoice& choice, const Cluster& cluster, const CancelToken& stop);

  const Setup setup_;
  const std::size_t node_;  // at the source
  const Sha256 id_;
  const std::shared_ptr<GroupNews> news_;
  // Of the thread, or of who begins it:
  std::uint64_t questions_ = 0;
  bool is_passing_ = false;              // why the node does not ask: it is tried again once devices answer
  std::atomic<bool> is_kept_up_{false};  // by the node
  std::mutex deploying_;                 // held while devices are reached, which may take long
  std::thread thread_;                   // guarded by deploying_
  std::mutex mutex_;
  CancelToken stop_;  // guarded by mutex_
};

}  // namespace tideline::fleet
