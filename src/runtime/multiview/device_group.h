// DeviceGroup: several devices answer one question together (DDNN; docs/guides/multi-view.md). Each computes its part of the
// model on its own picture and sends its scores. When the first exit is sure of what they say together, that is the answer;
// otherwise the devices' features follow, one bit each, and the nodes behind answer.
//
// The node at the source asks the devices and joins their answers, so that a question is one request
// (runtime/multiview/asked_group.h). A device that does not answer in time is left out, and the answer names it. Where the nodes
// behind the first exit cannot be reached, that exit answers. A resource; ask() is called from one thread at a time.
//
//   TIDELINE_TRY(const auto group, DeviceGroup::open(model, cluster, *transport, {.patience = 200ms}, control));
//   TIDELINE_TRY(const DeviceGroup::Answer answer, group->ask(std::move(pictures), deadline_in(10s), control.cancel));
//
// Where the nodes of the devices read cameras themselves, a question names these, and no picture travels:
//
//   TIDELINE_TRY(const auto group, DeviceGroup::open(model, cluster, *transport, {.cameras = {"door", "door"}}, control));
//   TIDELINE_TRY(const DeviceGroup::Answer answer, group->ask_cameras(deadline_in(10s), control.cancel));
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

namespace tideline {

// The nodes of the tier `device`, in the order of the file.
std::vector<std::string> devices_of(const Cluster& cluster);

struct GroupChoice {
  std::vector<std::string> devices;          // nodes, in the order of the model
  Nanos patience = std::chrono::seconds(1);  // how long a device's answer is waited for
  // Of each device its camera, as `tideline node --cameras` names it there; empty: ask() has the pictures.
  std::vector<std::string> cameras = {};
  Nanos age_max = std::chrono::seconds(1);  // of a camera's picture when it is asked for
  bool shows_pictures = false;              // last_pictures() will be called
  // Where what is behind the devices runs, and with which shares; otherwise that is decided here.
  struct Behind {
    const LoadedModel* model = nullptr;  // GroupModel::behind, perhaps cut elsewhere; outlives the group
    Plan plan;
    NodeShares shares;
  };
  std::optional<Behind> behind = {};
};

class AskedGroup;

// Of each device its tensors of cut 0; none: it saw nothing at that moment.
using Moment = std::vector<std::vector<Tensor>>;

class DeviceGroup {
 public:
  struct Missing {
    std::string node;
    std::string why;
    ErrorCode code = ErrorCode::kDeadlineExceeded;
  };
  struct Answer {
    std::vector<StageReport> stages;    // that have computed for it: the devices', then those behind
    std::size_t exit = 0;               // which of GroupModel::exits
    std::vector<double> probabilities;  // of each class
    std::vector<float> heard;           // 1 for each device whose scores the first exit had, else 0
    std::vector<float> present;         // the same of what the answer is made of
    std::vector<Missing> missing;       // the others
    std::string behind_failure;         // why the first exit had to answer; empty: it did not
    Bytes score_bytes = 0;              // tensors that came from the devices
    Bytes feature_bytes = 0;
    Millis latency{0};
  };

  // Brings the parts to the nodes. What cannot be reached now is tried again with each question; one device at least must be
  // there. `model` and `transport` must outlive this.
  static Result<std::unique_ptr<DeviceGroup>> open(const GroupModel& model, const Cluster& cluster, Transport& transport,
                                                   const GroupChoice& choice, const Control& control);
  ~DeviceGroup();

  // kDisconnected when no device answers; kInvalidArgument or kUnsupported when none ever will, such as at the end of all videos.
  Result<Answer> ask(Moment pictures, SteadyTime deadline, const CancelToken& cancel);
  // The same of what the cameras show now. REQUIRES: GroupChoice::cameras.
  Result<Answer> ask_cameras(SteadyTime deadline, const CancelToken& cancel);
  // The picture's file of each device that the first exit had, as the last question saw it. REQUIRES:
  // GroupChoice::shows_pictures.
  Result<Moment> last_pictures(const Answer& answer, SteadyTime deadline, const CancelToken& cancel);

  const std::vector<std::string>& devices() const { return names_; }

 private:
  DeviceGroup(const GroupModel& model, const GroupChoice& choice);
  bool is_live() const { return !choice_.cameras.empty(); }
  Status check_cameras() const;
  Moment moment_of_cameras(std::chrono::milliseconds age_max) const;

  const GroupModel& model_;
  const std::vector<std::string> names_;
  const GroupChoice choice_;
  std::uint64_t moment_number_ = 0;  // of the last question to cameras
  std::unique_ptr<AskedGroup> asked_;
  // These three to show pictures.
  std::optional<LoadedModel> copy_;
  std::vector<std::unique_ptr<GroupPart>> pictures_;
  std::unique_ptr<Fork<RunAnswer>> picture_fork_;  // last: its threads use the parts
};

}  // namespace tideline
