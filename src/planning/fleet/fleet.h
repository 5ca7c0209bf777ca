// Fleet: many tasks on one site, as fleet.yaml says it (docs/formats/fleet.md). A value.
//
//   version: 1
//   cluster: site.yaml
//   models:
//     - {name: digits, file: lenet5.onnx, profiles: digits.profile.json}
//   tasks:
//     - {name: door, model: digits, source: cam1, rate: 5/s, deadline: 200ms}
//     - {name: yard, model: digits, source: {gw1: 0.6, gw2: 0.4}, rate: 1/s, deadline: 400ms, count: 4}   # yard-1 .. yard-4
//   policy: price
//   model: queueing
//
// Data arise at a source, a gateway runs the first layers and a server the rest; task_routes.h says which nodes these can be.
#pragma once

#include <algorithm>
#include <compare>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/base/units.h"
#include "core/endpoints/answer_sink.h"
#include "core/endpoints/camera_load.h"
#include "core/endpoints/crop_rule.h"
#include "core/endpoints/zone.h"
#include "planning/choose/lossy_options.h"
#include "planning/cluster/cluster.h"
#include "planning/fleet/frame_origin.h"
#include "planning/fleet/shared_list.h"
#include "planning/plan/plan.h"
#include "planning/task/features.h"

namespace tideline::schedule {
struct Instance;
}  // namespace tideline::schedule

namespace tideline::fleet {

struct PrivateParts;  // private_admission.h

struct FleetModel {
  std::string name;      // as in core/base/name.h, unique
  std::string file;      // an .onnx file
  std::string config;    // model.yaml; empty: none
  std::string input;     // what sources send: a picture, an .npy, or a folder of them; empty: made-up numbers
  bool is_live = false;  // one task sends frames that come on standard input; `input` says what they are like
  std::string profile;   // a *.profile.json for every node; empty: none
  std::map<std::string, std::string> profiles;  // ... for single nodes
  Features features = {};                       // of its model.yaml; set by load_fleet()
  double accuracy = 1;                          // the same
  // load_fleet() appends the variants of model.yaml to Fleet::models, as MODEL/VARIANT (task_variants.h).
  std::string variant = {};      // empty: a model of the file
  std::size_t full_model = 0;    // of a variant
  std::string untrackable = {};  // why it cannot have zones and visits; empty: it can. Set by load_fleet()
  double window_hz = 0;          // windows a second from one source of sound or readings; 0: model.yaml does not say
  bool is_private = false;       // its tasks have `private`
  std::shared_ptr<const PrivateParts> private_parts = nullptr;  // of such a model, once it is loaded
  bool is_fitted = false;                    // a variant for one scene (task_budget.h), which model.yaml does not list
  std::string exit = {};                     // at which all its tasks stop; empty: none
  std::uint32_t feature_cut = 0;             // its first_feature_cut(), once it is loaded
  SharedList<std::string> block_names = {};  // once it is loaded
  std::string original = {};                 // of a variant: the full model's file
  bool operator==(const FleetModel&) const = default;
};

// Where a task's data arise, and the part of its requests that does there.
struct FleetSource {
  std::size_t node = 0;  // of the cluster
  double share = 1;
  bool operator==(const FleetSource&) const = default;
};

// The link between two nodes of the cluster or, if both are the same, that node's engine.
struct SiteResource {
  std::size_t from = 0;
  std::size_t to = 0;
  static SiteResource engine(std::size_t node) { return {node, node}; }
  bool is_link() const { return from != to; }
  auto operator<=>(const SiteResource&) const = default;
};

// Where a task runs in tiles or strips (tile_admission.h), or between two parties (private_admission.h).
struct TiledPlacement {
  PlanTiling tiling = {};
  std::vector<SiteResource> resources = {};  // that no other task may use, unless both have `work_stealing`
  Millis predicted{0};
  Millis bound{0};          // with the wait for the task's earlier requests
  bool is_private = false;  // `tiling` then has only its nodes
  bool operator==(const TiledPlacement&) const = default;
};

// `work_stealing:` of a task (stealing_admission.h). By name, because a reload may renumber the nodes.
struct WorkStealing {
  std::vector<std::string> nodes = {};  // that may steal its tiles
  std::string gateway = {};             // runs the blocks behind the tiles; empty: the source
  bool operator==(const WorkStealing&) const = default;
};

// Of a task with `private`, by name as in WorkStealing.
struct PrivateParties {
  std::string server = {};
  std::string dealer = {};
  bool operator==(const PrivateParties&) const = default;
};

// What has been measured of a task's camera.
struct TaskCamera {
  camera::FrameFormat format = {};                            // width 0: its frames are planned like the model's sample
  std::vector<std::pair<std::size_t, double>> decoding = {};  // nodes whose machines run its decoder, and the cores that it takes
  Bytes video_bytes_per_s = 0;  // of its own stream, which may cross the uplink instead of JPEGs; 0: it may not
  auto operator<=>(const TaskCamera&) const = default;
};

// `then:` of a task (second_task.h).
struct SecondStep {
  CropRule crops = {};
  Millis deadline{0};  // of the second task: how long a frame waits for its crops
  bool operator==(const SecondStep&) const = default;
};

// In FleetTask::allowed_cuts: the whole model runs on the gateway.
inline constexpr std::uint32_t kAllBlocks = 0xffffffff;

struct FleetTask {
  std::string name;  // unique, the number of its group in it
  std::size_t model = 0;
  std::vector<FleetSource> sources;  // by rising node; the shares add up to 1
  double rate_hz = 0;                // requests per second, of all sources together
  Millis deadline{0};
  std::int64_t priority = 0;                // higher ones are admitted first
  std::uint32_t keep_on_source = 0;         // blocks that no node behind the gateway may run
  std::string drop = "none";                // of requests that wait at the source: none, oldest, newest
  std::string codec = "raw";                // of what the gateway sends on, once it has run a block (core/codec/codec.h)
  double tolerance = 0;                     // how far an answer may be off for it, as a share of its largest number
  FrameOrigin frames = {};                  // where they come from; its sources share them
  SharedList<answers::AnswerSink> answers;  // where its answers go; the fleet's own list unless it has one
  // Nodes that answer together from their own cameras, in the order of the model; empty: the source sends by itself. What is
  // behind them is the task's model, and its data arise at the source.
  std::vector<std::size_t> devices = {};
  Millis devices_take{0};                         // before the source has their answers
  SharedList<answers::NodeSink> node_sinks = {};  // to which the node that reads its camera publishes
  bool has_image_gates = false;                   // as its model
  bool allows_tiles = true;                       // if no cut is admitted
  std::optional<PlanTiling> forced_tiling = {};   // its kind and grid; the task is then never cut
  std::optional<std::size_t> node = {};           // that it is pinned to: it runs all blocks but those of keep_on_source
  std::optional<TiledPlacement> tiled = {};       // set by whoever plans: the task runs there, and has no cut
  TaskCamera camera = {};
  // It may run variants of its model with at least this accuracy. Whoever plans then sets `model` to the variant.
  std::optional<double> min_accuracy = {};
  SharedList<Zone> zones = {};  // in the image of each of its sources
  // As its model.
  bool has_state = false;
  double window_hz = 0;
  std::optional<SecondStep> then = {};
  std::optional<WorkStealing> stealing = {};  // only with a grid in `forced_tiling`
  // Only with `node`: the gateway that forwards to it, by name as in WorkStealing. Empty: the direct link.
  std::optional<std::string> via = {};
  std::optional<double> max_leakage = {};      // below 1. Loading the fleet raises `keep_on_source` to the first cut within it
  std::vector<std::size_t> avoided = {};       // nodes that lack a feature that it needs; used only if no path is left
  std::string leakage_file = {};               // empty: beside the model
  std::optional<PrivateParties> parties = {};  // also of its second task: see runs_two_party()
  std::string exit = {};
  std::optional<double> max_loss = {};  // a fraction
  LossyOptions lossy = {};              // those within it; set by give_lossy_options()
  bool keeps_only_for_noise = false;    // `keep_on_source` was 0 before the model's noise raised it
  bool may_follow = true;               // whether `max_loss` may be spent on following boxes
  // The numbers of blocks that its gateway may run, sorted. Empty: any.
  std::vector<std::uint32_t> allowed_cuts = {};
  // Names in `keep_on_source` and `allowed_cuts`, until resolve_layer_names() has turned them into numbers.
  std::string kept_layer = {};
  std::vector<std::string> allowed_layers = {};
  SharedList<std::string> classes = {};  // of the boxes that it reports; empty: all

  // Whether only features may leave the source. The inputs behind a group's devices are features already.
  bool keeps_raw_input() const { return keep_on_source > 0 && !keeps_only_for_noise && devices.empty(); }
  void keep_through(std::uint32_t feature_cut) {
    if (keeps_raw_input()) keep_on_source = std::max(keep_on_source, feature_cut);
  }

  // Whether admission looks for cuts. Otherwise the task runs only as `tiled` says.
  bool may_cut() const { return !forced_tiling && !parties; }

  // From one request of a sensor to its next. Without `window_hz` all of the task's requests may be one sensor's.
  Millis period() const { return Millis(1e3 / (window_hz > 0 ? std::min(window_hz, rate_hz) : rate_hz)); }
  // A request with state needs the previous result, so each must end within a period, or they pile up.
  Millis time_left() const { return has_state ? std::min(deadline, period()) : deadline - devices_take; }
  bool operator==(const FleetTask&) const = default;
};

enum class FleetModelKind : std::uint8_t { kPaper, kExtended, kQueueing };
std::string_view to_string(FleetModelKind kind);

// By default, admission takes engines to be so many times as slow as their profiles.
inline constexpr double kProfileMargin = 1.05;

// The value of `history` that names no file.
inline constexpr std::string_view kOwnArrivals = "arrivals";

struct Fleet {
  std::string folder;  // of the fleet file; empty: the current one
  std::string cluster_file;
  Cluster cluster;
  std::vector<FleetModel> models;
  std::vector<FleetTask> tasks;
  SharedList<answers::AnswerSink> answers;        // of tasks that say nothing of it
  SharedList<answers::NodeSink> node_sinks = {};  // the same
  std::string policy = "price";
  FleetModelKind model = FleetModelKind::kQueueing;
  bool periodic = true;                 // requests come evenly spaced, else at random
  std::vector<SiteResource> down = {};  // links that `cluster` lacks because they failed, and unreachable sources (outage.h)
  double profile_margin = kProfileMargin;
  bool is_local = false;  // it names no cluster: its node is this machine, and `cluster_file` the fleet file
  // Limits on mean watts (power_budget.h), by the name of the node as in WorkStealing.
  std::map<std::string, double, std::less<>> power_budget_w = {};
  std::string history = {};  // from which an online policy learns: a file, kOwnArrivals, or empty for the policy's default
  std::shared_ptr<const schedule::Instance> past_tasks = nullptr;  // of that file; set by load_fleet()
  // Names of tasks with `paused`. load_fleet() checks them like the others, and then leaves them out of `tasks`.
  std::vector<std::string> paused = {};
  std::vector<std::size_t> paused_models = {};       // of the tasks that it has left out
  std::vector<answers::SinkScope> sink_scopes = {};  // for each of `answers`; empty: all serve every task
  bool is_site = false;                              // of a site folder, whose sinks outlast its cameras; set by load_fleet()
  bool operator==(const Fleet&) const = default;
};

// How the reader gets the cluster that the file names.
using ClusterOf = std::function<Result<Cluster>(const std::string& file)>;
// Every error names line, column and key, and says what to write: an unknown key or name, a source that is no node, a pin out of
// reach, shares that do not add up, rates, deadlines and counts out of range, groups that give a name twice.
// `may_be_empty`: it need not have models and tasks.
Result<Fleet> parse_fleet(std::string_view yaml, std::string_view name, const ClusterOf& cluster_of, bool may_be_empty = false);
// Tasks that come later, as the list of the file has them: one, or a group, for a fleet that is there. A task with
// `then` is followed by its second task. Errors as above.
Result<std::vector<FleetTask>> parse_tasks(std::string_view yaml, std::string_view name, const Fleet& fleet);
// Relative names in the file are relative to it.
Result<Fleet> load_fleet(const std::string& path, bool may_be_empty = false);

// Those of the fleet that serve a task without a list of its own.
SharedList<answers::AnswerSink> inherited_sinks(const Fleet& fleet, const std::string& task);
// Of the fleet and of all its tasks, each once.
std::vector<answers::AnswerSink> sinks_of(const Fleet& fleet);

// As `tiles:` of a task has it: "2x3", "strips".
std::string tiles_word(const PlanTiling& tiling);
// Empty for two parties.
inline std::string tiles_word(const TiledPlacement& tiled) { return tiled.is_private ? "" : tiles_word(tiled.tiling); }

// The links of a site that a source's data take.
struct SitePath {
  std::size_t gateway = 0;       // node
  std::size_t cloud = 0;         // its server, of any tier; the gateway if there is none
  std::size_t access = kNoLink;  // link from the source to the gateway; kNoLink: they arise at the gateway
  std::size_t uplink = kNoLink;
  bool gateway_computes = true;  // false: it only sends
  static constexpr std::size_t kNoLink = static_cast<std::size_t>(-1);
  bool operator==(const SitePath&) const = default;
};
// The default path of a source, through nodes of tiers edge and cloud: the only one in the paper's model. The widest link wins,
// of equal ones the first. kInvalidArgument with the reason if there is none. For all paths see paths_of() in task_routes.h.
Result<SitePath> site_path_of(const Cluster& cluster, std::size_t source);

}  // namespace tideline::fleet
