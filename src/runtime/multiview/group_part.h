// GroupPart: a part of a group's model on its nodes: what one device computes, or what is behind all of them. Used by one thread
// at a time; `model` and `transport` outlive it.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "models/load/load.h"
#include "net/client/client.h"
#include "planning/cluster/cluster.h"
#include "planning/plan/plan.h"

namespace tideline {

// How long a node may be silent at its first question.
inline constexpr std::chrono::seconds kFirstWord{10};

// All of a part on one node.
Plan whole_on(const Chain& chain, const std::string& node);

class GroupPart {
 public:
  struct Device {
    bool keeps_rest = false;    // of its outputs the first comes home, and the node keeps the others until they are asked for
    bool reads_camera = false;  // what comes in names a camera of the node (runtime/camera/camera_moment.h)
  };
  // kInvalidArgument: no link leads from the source to the node.
  static Result<std::unique_ptr<GroupPart>> on_device(const LoadedModel& model, const std::string& node, const Device& device,
                                                      const Cluster& cluster, Transport& transport);
  static Result<std::unique_ptr<GroupPart>> make(const LoadedModel& model, const Plan& plan, const Cluster& cluster,
                                                 Transport& transport, NodeShares shares = {});

  const LoadedModel& model() const { return model_; }

  // Once; ask() does it where it has not been done.
  Status deploy(const CancelToken& cancel);
  Result<RunAnswer> ask(const std::vector<Tensor>& inputs, SteadyTime deadline, const CancelToken& cancel);
  // What the node has kept of that answer.
  Result<RunAnswer> fetch(const RunAnswer& answer, const Patience& patience);

 private:
  GroupPart(const LoadedModel& model, Plan plan, const Cluster& cluster, Transport& transport, NodeShares shares);

  const LoadedModel& model_;
  Plan plan_;
  const NodeShares shares_;
  ClusterClient client_;
  bool is_ready_ = false;
};

}  // namespace tideline
