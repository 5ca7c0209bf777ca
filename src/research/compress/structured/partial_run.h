// PartialRun: runs samples through a model a few nodes at a time, and keeps the tensors that later nodes read. A method can so
// change each layer before the samples pass it, at the cost of one run in all. Not thread-safe.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "models/compress/observe.h"

namespace tideline::compression {

class PartialRun {
 public:
  // `engine` and `model` must outlive the run. The model's initialisers may change; its nodes may not.
  // REQUIRES: at least one sample; the nodes are in topological order.
  PartialRun(Engine& engine, const onnx::ModelProto& model, const std::vector<const Sample*>& samples);

  // Runs the nodes before this one. REQUIRES: `node` does not decrease.
  Status advance_to(int node, const Control& control);
  // REQUIRES: the tensor depends on an input, is already computed, and is read by a node that has not run.
  const Tensor& tensor(std::size_t sample, const std::string& name) const;

 private:
  bool is_read_from(const std::string& tensor, int node) const;
  onnx::ModelProto part_before(int node) const;

  Engine& engine_;
  const onnx::ModelProto& model_;
  std::vector<bool> is_variable_;  // by node: whether it depends on an input
  std::map<std::string, int> last_reader_;
  std::vector<Sample> live_;
  int next_ = 0;
};

}  // namespace tideline::compression
