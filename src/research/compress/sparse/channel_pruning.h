// ChannelPruner: removes whole channels, so that tensors and work shrink. Const use is thread-safe.
#pragma once

#include <vector>

#include "research/compress/sparse/channel_groups.h"
#include "research/compress/sparse/channel_order.h"

namespace tideline::compression {

class ChannelPruner {
 public:
  // Observes the samples and orders all removals by error per saved FLOP. `task` must outlive the result. kUnsupported when no
  // channel can be removed.
  static Result<ChannelPruner> prepare(const Task& task);

  // The largest share of the layers' FLOPs that can be removed.
  double reach() const { return removals_.back().saved; }
  // Removes at least that share, or reach(). Sets `model` to the edited model; Candidate::onnx stays empty.
  Result<Candidate> prune(double share, onnx::ModelProto& model) const;

 private:
  struct Group {
    ChannelGroup members;
    std::vector<ChannelReader> readers = {};  // as members.readers
    std::vector<RemovalStep> steps = {};
  };
  struct Removal {
    std::size_t group = 0;  // takes its next step
    double saved = 0;       // the share of FLOPs, with all removals before
  };

  explicit ChannelPruner(const Task& task) : task_(&task), layers_(find_layers(task.model.graph())) {}
  Status order_channels();
  void order_removals();

  const Task* task_;
  Layers layers_;
  std::vector<Group> groups_;
  std::vector<Removal> removals_;
};

}  // namespace tideline::compression
