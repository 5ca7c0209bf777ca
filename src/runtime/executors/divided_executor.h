// DividedExecutor: what tiles and strips have in common. The blocks before and behind the divided part run on the source, or
// those behind it on a gateway; a subclass computes that part with its workers. Fully connected layers behind it may be divided
// among the same workers. One request at a time.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/platform/thread_pool.h"
#include "models/engine/engine.h"
#include "runtime/executors/divided_layer.h"
#include "runtime/executors/hosted_tiles.h"
#include "runtime/executors/tiling_executor.h"
#include "runtime/executors/tiling_node.h"

namespace tideline {

class DividedExecutor : public BlockingExecutor {
 public:
  struct Site {
    const LoadedModel& loaded;
    const Cluster& cluster;
    Transport& transport;
    std::vector<std::string> nodes;  // the workers: nodes of the cluster, each once
    const TilingOptions& options;
    std::optional<PlanNeurons> neurons = {};
    std::string codec = "raw";
    ResultTo result_to = ResultTo::kSource;
  };

  ~DividedExecutor() override;
  std::uint32_t max_in_flight() const final { return 1; }

  // A generated model as a part. `sample` gives its shapes.
  static Result<NodePart> make_part(const LoadedModel& loaded, const std::string& onnx, const std::string& name,
                                    const std::vector<Tensor>& sample, const Control& control);
  // For such a sample. REQUIRES: a fixed size.
  static Tensor zeros_of(const TensorSpec& spec);
  // Blocks first..last of `loaded`, which must outlive the part. REQUIRES: all input steps or none, and the same of output steps.
  static NodePart blocks_as_part(const LoadedModel& loaded, std::uint32_t first, std::uint32_t last,
                                 const std::string& codec = "raw");
  // Of these nodes, by the cluster file, relative to each other.
  static std::vector<double> expected_speeds(const Cluster& cluster, const std::vector<std::string>& nodes);
  // A node cannot take part until its segment is pushed again.
  bool lacks_segment() const;

 protected:
  // `image`: the input of blocks first..last, the divided part. Without `last_block` that part is empty.
  DividedExecutor(const Site& site, std::uint32_t first_block, std::optional<std::uint32_t> last_block, TensorSpec image);
  // On the source's node, which knows no block numbers.
  DividedExecutor(const TileHost& host, const HostedTiles& tiles);

  // Once, before the first request. Each worker gets all `steps`.
  Status deploy(const Site& site, const std::vector<NodePart>& steps, const Control& control, DeployReport& report);
  // The same for segments that are on the nodes already.
  Status install(const TileHost& host, const HostedTiles& tiles, const CancelToken& cancel);

  struct Merged {
    Tensor output;                      // or the list of the tiles that the gateway merges
    TilingDetails details;              // `nodes` has an entry for each worker; names and bytes are filled in afterwards
    std::vector<std::string> failures;  // by worker; empty: none
  };
  virtual Result<Merged> compute(Tensor image, SteadyTime deadline, const CancelToken& cancel) = 0;
  // Around each request.
  virtual void set_busy(bool /*is_busy*/) {}

  std::size_t worker_count() const { return worker_count_; }
  const TilingNode& worker(std::size_t index) const { return *nodes_[index]; }
  // Thread-safe. What it takes is reported with the next response, also if its own request has ended.
  Result<RunAnswer> run_step(std::size_t index, std::size_t step, const std::vector<Tensor>& inputs, const RunRequest& request);
  ThreadPool& pool() { return pool_; }

 private:
  // Blocks that are not divided: a session in this process, or a part of a node.
  struct Undivided {
    std::unique_ptr<Session> here;
    std::size_t node = 0;  // position in nodes_
    std::size_t part = 0;
  };
  // Behind the divided part: undivided blocks, or a layer.
  struct Behind {
    std::optional<Undivided> blocks = {};
    std::unique_ptr<DividedLayer> layer = {};
  };
  struct Usage {
    std::size_t requests = 0;
    Millis queue{0};
    Millis compute{0};
    Bytes sent_bytes = 0;
    Bytes returned_bytes = 0;
    std::vector<TilingDetails::Transfer> transfers;
  };

  Result<InferResponse> execute(const InferRequest& request) final;
  Result<InferResponse> run_blocks(const InferRequest& request, SteadyTime began);
  Status deploy_delivery(const Site& site, std::uint32_t first, const Control& control, DeployReport& report);
  Status deploy_nodes(const Control& control, DeployReport& report);
  // Starts the recovery of failed nodes, and waits for it only if no worker is left.
  Status recover_workers(SteadyTime deadline, const CancelToken& cancel);
  Result<std::vector<Tensor>> run_undivided(const Undivided& blocks, const std::vector<Tensor>& inputs, SteadyTime deadline,
                                            const CancelToken& cancel, StageReport& stage, TilingDetails& details);
  // From the merged output to the model's outputs. Adds the times of undivided blocks to `stage`.
  Result<std::vector<Tensor>> run_behind(Merged& merged, SteadyTime deadline, const CancelToken& cancel, StageReport& stage);
  void add_workers(Merged& merged, InferResponse& response);

  const std::size_t input_count_;
  const std::vector<TensorSpec> outputs_;
  const Cluster cluster_;
  const Cluster from_origin_;  // with the node from which the workers are reached as its source
  const std::uint32_t first_block_;
  const std::uint32_t end_block_;  // the first behind the divided part
  const TensorSpec image_;
  const std::size_t worker_count_;
  std::vector<std::unique_ptr<TilingNode>> nodes_;  // the workers, then other sessions for undivided blocks
  std::optional<Undivided> before_;
  const std::shared_ptr<Executor> hosted_before_;  // in its place, on the source's node
  std::optional<Undivided> upload_;                // of the frame to the gateway, for work sharing
  std::vector<Behind> behind_;
  std::unique_ptr<Executor> delivery_;  // of the last blocks, if their result does not return
  Mutex mutex_;
  std::vector<Usage> usage_ TIDELINE_GUARDED_BY(mutex_);  // by worker, since the last response
  ThreadPool pool_;                                       // last: its jobs use the nodes
};

}  // namespace tideline
