// PicturePart: the ONNX model of some blocks that is a picture all through, and how far each of its ops looks. What tiles and
// strips are cut out of. Internal to tiles/.
#pragma once

#include <set>
#include <string>
#include <unordered_map>
#include <vector>

#include <onnx/onnx_pb.h>

#include "models/model/chain.h"
#include "models/model/model.h"
#include "models/tiles/op_reach.h"

namespace tideline {

// kUnsupported for a chain with a series or sound as input, or with state. `mode` is "tiles" or "strips".
Status check_divisible(const Chain& chain, std::string_view mode);

class PicturePart {
 public:
  // kUnsupported names the op that needs more than a neighbourhood, or what else is no picture. `model` must outlive it.
  static Result<PicturePart> make(const Model& model, const Chain& chain, std::uint32_t first_block, std::uint32_t last_block);

  const onnx::ModelProto& model() const { return part_; }
  const onnx::GraphProto& graph() const { return part_.graph(); }
  std::int64_t opset() const { return opset_; }
  // As measured; empty for a name that the model has not.
  const std::vector<std::int64_t>& shape(const std::string& name) const;
  TensorSpec spec_of(const std::string& name) const;
  // Also of an input that an op leaves out.
  bool is_constant(const std::string& name) const { return name.empty() || constants_.contains(name); }
  // Of its initializers and Constant ops.
  Bytes parameter_bytes() const;
  // Of the op that makes it.
  double flops(const std::string& name) const;
  // By the place of the op in the graph; of constant ones without meaning.
  const OpReach& reach(int op) const { return reaches_[static_cast<std::size_t>(op)]; }
  // Replaces each Split with one Slice for each of its outputs. REQUIRES: opset 10 or later.
  void replace_splits();

 private:
  PicturePart(const Model& model, onnx::ModelProto part);
  Status look(const Model& whole, const Chain& chain);

  onnx::ModelProto part_;
  std::int64_t opset_ = 0;
  std::unordered_map<std::string, const GraphTensor*> tensors_;
  std::unordered_map<std::string, double> flops_;
  std::set<std::string> constants_;
  std::vector<OpReach> reaches_;
};

// From the attributes of an op, which then reads the points beyond the border as others.
void leave_out_padding(onnx::NodeProto& node);

}  // namespace tideline
