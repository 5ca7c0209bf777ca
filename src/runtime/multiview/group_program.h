// A group as one plan: the node at the source asks the devices, aggregates their answers, and asks the nodes behind them
// (wire::StageAsk). So a question is one request.
//
//   TIDELINE_TRY(const PlanParts plan, push_group(client, {.model = model, .behind = model.behind, .plan = plan}, control));
//   TIDELINE_CHECK_OK(client.deploy(plan, control.cancel));
#pragma once

#include <string>
#include <vector>

#include "core/base/control.h"
#include "net/client/client.h"
#include "planning/cluster/cluster.h"
#include "runtime/multiview/group_model.h"

namespace tideline {

struct GroupProgram {
  const GroupModel& model;
  const LoadedModel& behind;  // GroupModel::behind, perhaps cut elsewhere
  const Plan& plan;           // of that
  const NodeShares& shares;   // of that
  const Cluster& cluster;
  const std::vector<std::string>& devices;  // nodes, in the order of the model
  // A request brings a picture for each device, the moment that each one's camera is asked for, or one for all cameras.
  enum class Brings { kPictures, kMoments, kOneMoment } brings = Brings::kPictures;
  Nanos patience = std::chrono::seconds(1);  // how long the devices' answers are waited for
  // Only the source and the devices are used, and the last exit on the source gives every result that reaches it. The endings
  // keep their numbers.
  bool ends_at_source = false;
};

// The gates of the stage that asks, as wire::Absent names them. Those behind the devices are later ones.
inline constexpr std::uint8_t kAsksDevices = 0, kFirstExit = 1, kFetchesFeatures = 2;

// Brings the segments to their nodes; a device that cannot be reached lacks its own, and says so when it is asked. The first exit
// has the last ending. kDisconnected when no device is there; kUnsupported where a group cannot be asked so: a device that is too
// old or has no link from the source, or blocks behind them that come back to it.
Result<PlanParts> push_group(ClusterClient& client, const GroupProgram& program, const Control& control);

}  // namespace tideline
