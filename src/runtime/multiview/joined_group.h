// JoinedGroup: a group that the node at the source asks and joins (runtime/multiview/group_program.h).
#pragma once

#include <future>
#include <memory>
#include <string>
#include <vector>

#include "runtime/multiview/asked_group.h"
#include "runtime/multiview/group_program.h"

namespace tideline {

// The answer of the node at the source, in other words. REQUIRES: it was asked by a plan of push_group() for these models.
Result<DeviceGroup::Answer> read_group_answer(const GroupModel& model, const LoadedModel& behind,
                                              const std::vector<std::string>& devices, const RunAnswer& came);

class JoinedGroup final : public AskedGroup {
 public:
  // As push_group(), and kUnsupported for a node that is too old to ask others. References outlive this.
  static Result<std::unique_ptr<JoinedGroup>> open(const GroupModel& model, const LoadedModel& behind, const Plan& plan,
                                                   const Cluster& cluster, Transport& transport, const GroupChoice& choice,
                                                   const Control& control);
  ~JoinedGroup() override { stop_.cancel(); }
  JoinedGroup(const JoinedGroup&) = delete;
  JoinedGroup& operator=(const JoinedGroup&) = delete;

  Result<DeviceGroup::Answer> ask(Moment pictures, SteadyTime deadline, const CancelToken& cancel) override;

 private:
  JoinedGroup(const GroupModel& model, const LoadedModel& behind, const Plan& plan, const Cluster& cluster, Transport& transport,
              const GroupChoice& choice);
  // Brings the nodes their parts.
  Status deploy(const Control& control);
  // The same for later questions, while others are asked.
  void repair();

  const GroupModel& model_;
  const LoadedModel& behind_;
  const Plan plan_;
  const Cluster cluster_;
  const GroupChoice choice_;
  const NodeShares shares_;
  ClusterClient client_;
  const CancelToken stop_;
  SteadyTime may_repair_{};
  std::future<Status> repaired_;  // last: its thread uses the rest
};

}  // namespace tideline
