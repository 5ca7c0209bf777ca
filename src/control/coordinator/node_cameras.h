// NodeCameras: a task whose frames come from cameras that nodes read by themselves: it says what they are to do, and makes counts
// and events of the answers. What TaskSource is for other tasks. Lives as long as the coordinator knows the task,
// also while that has no place: nodes may have answers for it. Thread-safe.
#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "control/coordinator/camera_gates.h"
#include "control/coordinator/fallback_plan.h"
#include "control/coordinator/result_format.h"
#include "control/coordinator/site_streams.h"
#include "control/coordinator/task_cameras.h"
#include "control/tasks/task_source.h"
#include "models/load/load.h"
#include "planning/fleet/fleet.h"
#include "planning/fleet/profiles.h"
#include "runtime/pipeline/frame_feed.h"

namespace tideline::fleet {

class NodeCameras final : public TaskCameras {
 public:
  struct Setup {
    FleetTask task;
    bool is_model_unchanged = false;  // as SiteStreams::Source has it
    const LoadedModel& loaded;
    const ModelInputs& inputs;  // its publisher
    ClientPool& clients;
    std::shared_ptr<const Cluster> cluster;
    SiteStreams& streams;
    RequestSink sink;
    std::uint32_t in_flight_max = limits::kFleetInFlightMax;  // of each source
    std::string owner = {};                                   // of the fleet, as StoredFleet has it
  };
  // What `setup` refers to must outlive it. kUnsupported for a model that no camera's picture can be sent to.
  static Result<std::shared_ptr<NodeCameras>> make(Setup setup);
  ~NodeCameras() override;
  // Whether the model can take a camera's frames. make() checks this too.
  static Status check(const FleetTask& task, const LoadedModel& loaded);

  // Pushes the plan of one source and its fall-back plan (fallback_plan.h), and has its node switch to them.
  Status deploy(std::size_t source, const CameraRoutes& routes, const Cluster& cluster, const CancelToken& cancel) override;
  bool has_standby() const override;
  // Nodes read its cameras no more; what they have answered is fetched still.
  void rest() override;
  // ... and the streams end when they are drained.
  void end() override;
  // A node has lost what was installed; once for each time.
  bool take_lost() override;
  bool has_new_orders() const override;
  bool go_on_alone() const override { return true; }
  FrameCounts counts() const override;
  // What the model's gates have answered, by position in loaded.gates; empty: it has none.
  std::vector<GateCount> gates() const override;
  std::vector<std::string> notes() const override;
  // Of a task in tiles.
  StealCounts tile_counts() const;

 private:
  class Source;
  explicit NodeCameras(Setup setup);
  // deploy(), with the plan's codecs as they are.
  Status start(std::size_t source, const CameraRoutes& routes, const Cluster& seen, ClusterClient& client,
               const std::vector<GatedCache>& gated, const CancelToken& cancel);

  const Setup setup_;
  const std::size_t picture_;  // among the model's inputs
  std::shared_ptr<const ResultFormat> format_;
  std::vector<std::string> notes_;  // that hold under every plan
  std::vector<std::shared_ptr<Source>> sources_;
};

}  // namespace tideline::fleet
