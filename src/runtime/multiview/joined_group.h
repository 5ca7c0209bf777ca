// JoinedGroup: a group that the node at the source asks and joins (runtime/multiview/group_program.h).
#pragma once

#include <atomic>
#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "net/health/health_monitor.h"
#include "runtime/multiview/asked_group.h"
#include "runtime/multiview/group_program.h"

namespace tideline {

// The answer of the node at the source, in other words. REQUIRES: it was asked by a plan of push_group() for these models.
// `upstream_error`: why that plan ends at the source, if it does.
Result<GroupResult> read_group_answer(const GroupModel& model, const LoadedModel& behind, const std::vector<std::string>& devices,
                                      const RunAnswer& came, const std::string& upstream_error = {});

class JoinedGroup final : public AskedGroup {
 public:
  // Errors as push_group(). References outlive this.
  static Result<std::unique_ptr<JoinedGroup>> open(const GroupModel& model, const LoadedModel& behind, const Plan& plan,
                                                   const Cluster& cluster, Transport& transport, const GroupChoice& choice,
                                                   const Control& control);

  Result<GroupResult> ask(const Moment& pictures, SteadyTime deadline, const CancelToken& cancel) override;

 private:
  JoinedGroup(const GroupModel& model, const LoadedModel& behind, const Plan& plan, const Cluster& cluster, Transport& transport,
              const GroupChoice& choice);
  Status install(bool ends_at_source, const Control& control);
  // Installs the whole plan or, while an upstream node is unreachable, the one that ends at the source. That one is installed a
  // second time only if `has_lost_parts`.
  Status deploy(bool has_lost_parts, const Control& control);
  // The same in the background, while requests go on.
  Status repair(const CancelToken& stop);
  void report_lost_parts();

  const GroupModel& model_;
  const LoadedModel& behind_;
  const Plan plan_;
  const Cluster cluster_;
  const GroupChoice choice_;
  const NodeShares shares_;
  ClusterClient client_;
  std::atomic<bool> has_lost_parts_ = false;
  std::atomic<bool> ends_at_source_ = false;
  std::mutex mutex_;
  std::string upstream_error_;  // of the last deploy() that ended at the source; guarded by mutex_
  HealthMonitor health_{[this](const CancelToken& stop) { return repair(stop); },
                        {.first_retry = std::chrono::milliseconds(20), .longest_retry = std::chrono::seconds(4)}};
};

}  // namespace tideline
