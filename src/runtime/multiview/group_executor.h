// GroupExecutor: several devices compute one result together (DDNN; docs/guides/parallel.md). Each runs its part of the model
// on its own image and sends its scores. If the first exit is confident, that is the result; otherwise the devices' features
// follow, one bit each, and the upstream nodes compute it.
//
// The node at the source queries the devices and joins their results, so that a frame set is one request
// (runtime/multiview/asked_group.h). A device that does not respond in time is left out and named in the response. While an
// upstream node is unreachable, the last exit on the source gives the result.
//
//   TIDELINE_TRY(const auto group, GroupExecutor::open(model, cluster, *transport, {.devices = names}, control));
//   TIDELINE_TRY(const InferResponse response, group->run({.inputs = share_inputs(std::move(moment))}));
//
// Inputs and response are those of runtime/multiview/group_result.h, and runtime/multiview/moments.h has the sources. A request
// fails with kDisconnected when no device responds; with kInvalidArgument or kUnsupported when a retry would not help, as at the
// end of all videos.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "net/client/client.h"
#include "net/client/fork.h"
#include "planning/cluster/cluster.h"
#include "runtime/multiview/group_model.h"
#include "runtime/multiview/group_part.h"
#include "runtime/multiview/group_result.h"

namespace tideline {

// The nodes of the tier `device`, in the order of the file.
std::vector<std::string> devices_of(const Cluster& cluster);

// kInvalidArgument unless the model is made for that many devices, and none is named twice.
Status check_devices(const GroupModel& model, const std::vector<std::string>& devices);

struct GroupChoice {
  std::vector<std::string> devices;          // nodes, in the order of the model
  Nanos patience = std::chrono::seconds(1);  // how long a device's answer is waited for
  // Of each device its camera, as `tideline node --cameras` names it there; empty: requests carry the images.
  std::vector<std::string> cameras = {};
  Nanos age_max = std::chrono::seconds(1);  // of a camera's picture when it is asked for
  bool shows_pictures = false;              // camera_images() will be called
  // Where what is behind the devices runs, and with which shares; otherwise that is decided here.
  struct Behind {
    const LoadedModel* model = nullptr;  // GroupModel::behind, perhaps cut elsewhere; outlives the group
    Plan plan;
    NodeShares shares;
  };
  std::optional<Behind> behind = {};
};

class AskedGroup;

class GroupExecutor final : public BlockingExecutor {
 public:
  // Deploys the parts. Unreachable nodes get theirs when they return; at least one device must be reachable. `model` and
  // `transport` must outlive this.
  static Result<std::unique_ptr<GroupExecutor>> open(const GroupModel& model, const Cluster& cluster, Transport& transport,
                                                     const GroupChoice& choice, const Control& control);
  ~GroupExecutor() override;

  std::uint32_t max_in_flight() const override { return 1; }
  // The image files that the cameras gave for `request`, of the devices that the first exit had. REQUIRES:
  // GroupChoice::shows_pictures, and no later request has started.
  Result<Moment> camera_images(const InferRequest& request, const GroupResult& result);

  const std::vector<std::string>& devices() const { return choice_.devices; }

 private:
  GroupExecutor(const GroupModel& model, GroupChoice choice);
  Result<InferResponse> execute(const InferRequest& request) override;
  Status check_cameras() const;

  const GroupModel& model_;
  const GroupChoice choice_;
  std::unique_ptr<AskedGroup> asked_;
  // These three to show pictures.
  std::optional<LoadedModel> copy_;
  std::vector<std::unique_ptr<GroupPart>> pictures_;
  std::unique_ptr<Fork<RunAnswer>> picture_fork_;  // last: its threads use the parts
};

}  // namespace tideline
