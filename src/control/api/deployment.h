// Deployment: a model running on a cluster, or in this process, for a program that embeds this library.
//
// open() loads the model, plans unless a plan is given, pushes what the nodes lack and installs it; run() answers one request and
// may be called from several threads. A resource; movable. The nodes run `tideline node` (or `tideline local up`). Costs: open()
// measures this host for some seconds when it has to plan and a node has no profile; run() is one walk over the route.
//
// Without `cluster` the model runs in this process, and the options that place it are refused.
//
//   TIDELINE_TRY(Deployment deployment, Deployment::open({.model = "det.onnx", .cluster = "cluster.yaml"}, {}));
//   TIDELINE_TRY(Deployment::Answer answer, deployment.run(deployment.sample(), {}));
//   use(answer.outputs[0]);
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/control.h"
#include "core/base/result.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"
#include "net/results/model_result.h"

namespace tideline {

// Internal.
struct SharedEvents;
struct TaskCaller;
struct ModelSignature;
struct ModelVersion;
struct TaskSpec;

struct DeploymentOptions {
  std::string model{};                // an .onnx file, or hf:OWNER/NAME[/FILE][@REVISION] of the model hub
  std::string config{};               // model.yaml: how the input arrives; empty: none
  std::string sample{};               // an input to measure with: an image with an input section, otherwise .npy; empty: numbers
  std::vector<std::string> shapes{};  // of inputs that the model leaves open: "x=1,3,480,640"
  std::string cluster{};              // cluster.yaml: the nodes with their addresses, and the links; empty: this process
  // How to place it: a *.plan.json, or the first block of each next node of a chain, or (neither) the best plan by the profiles.
  std::string plan{};
  std::vector<std::uint32_t> cuts{};    // by layer: {"cuts", "Conv_44"} among the `settings`
  std::vector<std::string> codecs{};    // by hand, as `run --codec` takes them; empty: as the plan says
  std::vector<std::string> profiles{};  // FILE for every node, or NODE=FILE
  double profile_seconds = 5;           // how long to measure where a profile is missing
  Millis timeout{30'000};               // of one request
  // As `run --tiles`: "auto", "off", "strips", "neurons", "strips+neurons" or a grid such as "3x3". A tiled plan runs one
  // request at a time, also in stream().
  std::string tiles = "auto";
  std::string keep_on_source{};  // as `run --keep-on-source`: blocks that no plan moves off the source
  // Re-plan when nodes or links change, and retry failed requests on another route. A given plan or cut stays, and fails over
  // to the source. Not with tiles.
  bool adapt = false;
  Millis switch_interval{5000};  // the least time before a planned switch
  std::string trust{};           // as `--trust`: the folder with this caller's certificate; empty: the account's
  // Dimensions that neither the model nor `shapes` fix may differ between requests. A `sample` fixes them unless this is set.
  bool dynamic_shapes = false;
  // Requests come from unrelated clients. A gate that cannot work, such as a motion filter, is switched off with a note.
  bool is_shared = false;
  // Missing profiles are measured on the nodes and kept beside `cluster`, as commands do. Otherwise those that commands have
  // kept there are used, or else this host stands in for the nodes.
  bool profiles_on_nodes = false;
  // Without a cluster: the threads of one request (0: one for each core), and how many requests the caller runs at once.
  int threads = 0;
  int concurrent_runs = 1;
  // As `run --limit accuracy=`: allows the variants of model.yaml, and lossy codecs, that keep this accuracy. With `adapt`, a
  // variant runs only while no plan of the full model keeps `deadline` and `rate_per_s`.
  std::optional<double> min_accuracy{};
  std::optional<Millis> deadline{};  // as `run --limit latency=`
  double rate_per_s = 0;             // that plans should keep up with; 0: unknown
  // Any option of docs/reference/commands.md, as text: {{"then", "plates.onnx"}, {"events", "mqtt://broker/yard"}}.
  std::vector<std::pair<std::string, std::string>> settings{};
  std::vector<std::string> open_to{};  // as `--open-to`: the networks whose nodes are called unencrypted
};

class Deployment {
 public:
  struct Placed {
    std::string node;
    std::uint32_t first_block = 0;
    std::uint32_t last_block = 0;
  };
  struct Transfer {
    std::string from;
    std::string to;
    Bytes bytes = 0;
  };
  struct Answer {
    std::vector<Tensor> outputs;
    Millis latency{0};
    std::string left_by;             // the gate of model.yaml that has answered, such as "exit1"; empty: the whole model
    std::string exit = {};           // the early output that computed it, also when a gate repeats it; empty: the model's last
    bool is_repeated = false;        // it was computed for an earlier request
    std::optional<Millis> age = {};  // since that request
    std::vector<Transfer> transfers = {};  // of the request, in the order of its route
    std::string variant = {};              // of model.yaml that computed it; empty: the full model
    bool is_shared = false;                // a shared cache has repeated another caller's result
    // Boxes, classes, text or named values, with their labels. Nothing: model.yaml makes none of them.
    std::optional<ModelResult> result = {};
    std::string route = {};  // that it took, if the deployment adapts: "split gateway 0-3 | server 4-30"
    Millis busy{0};          // for which it has occupied its slowest node or link, without waiting; the latency where unknown
  };
  struct Switch {
    Millis at{0};  // since open()
    std::string from;
    std::string to;
    std::string why;
    Millis downtime{0};  // the most time that a request lost by it
  };
  struct StreamOptions {
    std::uint32_t in_flight = 4;  // requests under way at once
    double rate_per_s = 0;        // of the source; 0: a frame whenever the route takes one
    bool drop_oldest = false;     // when the source is too fast, the frame that waits goes; otherwise frames wait
    std::uint64_t frames = 0;     // 0: until `cancel`
    // Takes the error of a failed frame, in the order of the results, and the stream goes on unless it returns one.
    std::function<Status(std::uint64_t, const Error&)> on_error = {};
  };
  struct StreamResult {
    std::uint64_t answers = 0;
    std::uint64_t dropped = 0;
  };

  // kInvalidArgument, kNotFound and the like name what to correct; kDisconnected the node that is not there.
  static Result<Deployment> open(const DeploymentOptions& options, const Control& control);
  Deployment(Deployment&&) noexcept;
  Deployment& operator=(Deployment&&) noexcept;
  ~Deployment();

  // In the order of run(). Dimensions that vary are kUnknownDim. With an input section, inputs()[*image_input()] is the image
  // file, uint8[?]; with an output section the outputs are those of its last step. The `constants` and the `state` of model.yaml
  // are in neither list, except that with `is_shared` the state is in both, for each client to carry.
  const std::vector<TensorSpec>& inputs() const;
  const std::vector<TensorSpec>& outputs() const;
  std::optional<std::size_t> image_input() const;
  // Likewise the WAV file of a model that takes sound.
  std::optional<std::size_t> sound_input() const;
  // run() also takes only these: inputs() without those that a sample folder has once for all its requests.
  const std::vector<TensorSpec>& required_inputs() const;
  // The metadata_props of the ONNX file.
  std::map<std::string, std::string, std::less<>> metadata() const;
  // Names the weights, labels and settings that were loaded, as `model_hash` does in events.
  const std::string& model_hash() const;
  // Internal; use Answer::result and model_hash().
  const ModelSignature& signature() const;
  const ModelVersion& model_version() const;

  // Of the first plan; empty without a cluster. Of a tiled plan the divided blocks are listed once for each of their nodes,
  // where there is a prediction.
  const std::vector<Placed>& placed() const;
  // The same as `tideline plan` words it: "split after Conv_44 from gateway to server". Empty in this process.
  std::string route() const;
  // The same for the plan that runs now, which `adapt` may have changed.
  std::string active_route() const;
  std::optional<Millis> predicted() const;         // the latency of a request; nothing without profiles
  std::optional<Millis> predicted_period() const;  // between two results of a saturated route; likewise
  // The caller has given up a request for lack of capacity. With `adapt`, routes that it has left are then tried again at once.
  void note_lost_request() const;
  // With DeploymentOptions::adapt: the latest changes of the plan, and the number of requests that were sent again.
  std::vector<Switch> switches() const;
  std::uint64_t retries() const;
  // False when the source node does not answer within two seconds, or `adapt` has no plan whose nodes are up.
  bool is_ready() const;
  // Settings that this deployment cannot follow and why, and what it has assumed.
  const std::vector<std::string>& notes() const;
  // Whether it was planned with this host's profile for a node that could not be asked.
  bool lacks_node_profile() const;
  // The input that was loaded: one tensor for each of the model's (or the image file's bytes).
  const std::vector<Tensor>& sample() const;
  std::vector<Tensor> copy_of_sample() const;  // a copy of it, for a frame of its own
  // The input that a file holds, as `sample` above. A further input that neither the file nor model.yaml gives a value has
  // the type kUndefined, and run() refuses it until the caller replaces it.
  Result<std::vector<Tensor>> read(const std::string& file) const;
  // The same for the bytes of a file.
  Result<std::vector<Tensor>> read_bytes(std::string_view bytes) const;

  // kInvalidArgument when the number, a type or a shape of `inputs` does not fit inputs(), or the model rejects their values.
  Result<Answer> run(const std::vector<Tensor>& inputs, const CancelToken& cancel) const;
  // With a timeout other than that of the options.
  Result<Answer> run(const std::vector<Tensor>& inputs, Millis timeout, const CancelToken& cancel) const;
  // The next run() starts from the initial `state`. Otherwise each continues the last successful one, and they run one at a
  // time. Each stream() has a state of its own.
  void reset_state() const;
  // Many requests with several in flight: `source` gives the inputs of frame n, one call at a time on threads of this call;
  // `sink` takes the results on the calling thread, in order. The first error of a request, of `source` or of `sink` ends it and
  // is returned, but see `on_error`.
  Result<StreamResult> stream(const StreamOptions& options,
                              const std::function<Result<std::vector<Tensor>>(std::uint64_t)>& source,
                              const std::function<Status(std::uint64_t, Answer)>& sink, const CancelToken& cancel) const;
  // The unsplit model's answer, computed in this process: what run() must agree with, from the initial state.
  Result<std::vector<Tensor>> run_unsplit(const std::vector<Tensor>& inputs) const;

 private:
  friend Result<Deployment> open_deployment(const TaskSpec& spec, const TaskCaller& caller, const SharedEvents& shared);
  struct State;
  explicit Deployment(std::unique_ptr<State> state);
  std::unique_ptr<State> state_;
};

}  // namespace tideline
