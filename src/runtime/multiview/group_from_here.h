// GroupFromHere: a group whose devices are asked by this process, each in a session of its own. Nodes of every release can be
// asked so.
#pragma once

#include <memory>
#include <vector>

#include "net/client/fork.h"
#include "runtime/multiview/asked_group.h"
#include "runtime/multiview/group_part.h"

namespace tideline {

class GroupFromHere final : public AskedGroup {
 public:
  // Brings the parts to the nodes. A node that is away now gets its part with a later question; one device at least must be
  // there. `plan` is that of `behind`. References outlive this.
  static Result<std::unique_ptr<GroupFromHere>> open(const GroupModel& model, const LoadedModel& behind, const Plan& plan,
                                                     const Cluster& cluster, Transport& transport, const GroupChoice& choice,
                                                     const Control& control);
  Result<GroupResult> ask(const Moment& pictures, SteadyTime deadline, const CancelToken& cancel) override;

 private:
  using Answer = GroupResult;
  using Missing = GroupResult::Missing;
  using Joined = std::vector<Result<RunAnswer>>;
  GroupFromHere(const GroupModel& model, const GroupChoice& choice);
  Missing missing(std::size_t device, const Error& error) const;
  Result<std::vector<double>> ask_local(const std::vector<RunAnswer>& seen, Answer& answer, const CancelToken& cancel);
  // Brings the features of those that are present.
  Status fetch_features(std::vector<RunAnswer>& seen, SteadyTime deadline, const CancelToken& cancel, Answer& answer);
  Status ask_behind(const std::vector<RunAnswer>& seen, SteadyTime deadline, const CancelToken& cancel, Answer& answer);

  const GroupModel& model_;
  const std::vector<std::string> names_;
  const Nanos patience_;
  std::vector<std::unique_ptr<GroupPart>> devices_;
  std::unique_ptr<GroupPart> behind_;
  // Last: their threads use the parts.
  Fork<RunAnswer> device_fork_;
  Fork<RunAnswer> behind_fork_;
};

}  // namespace tideline
