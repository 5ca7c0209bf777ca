#include "models/tiles/strips.h"

#include <algorithm>
#include <limits>
#include <map>
#include <numeric>
#include <set>
#include <tuple>
#include <unordered_map>
#include <utility>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/onnx_nodes.h"
#include "models/tiles/picture_part.h"

namespace tideline {
namespace {

// Of so many lines each node has enough that one more or less does not matter.
constexpr std::int64_t kManyLines = 48;

std::string output_name(std::size_t place) { return fmt::format("strip.out{}", place); }

// Finds the steps of a part, and writes the model of each.
class StripMaker {
 public:
  explicit StripMaker(PicturePart part) : part_(std::move(part)), picture_(graph().input(0).name()) {
    const std::vector<std::int64_t>& sides = part_.shape(picture_);
    side_ = sides[3] > sides[2] ? 1 : 0;
  }

  StripPart make() {
    find_ops();
    join_layouts();
    order_steps();
    StripPart made{.axis = side_ + 2};
    made.parameter_bytes = part_.parameter_bytes();
    add_tensor(picture_, 0, made);
    for (const Step& step : steps_) find_tensors(step, made);
    for (const Step& step : steps_) made.steps.push_back(write(step, made));
    return made;
  }

 private:
  struct Step {
    std::size_t place = 0;
    std::int64_t lines = 0;
    std::vector<int> ops;
  };

  const onnx::GraphProto& graph() const { return part_.graph(); }
  const onnx::NodeProto& op(int n) const { return graph().node(n); }
  std::int64_t lines(const std::string& name) const { return part_.shape(name)[side_ + 2]; }
  const Reach& reach(int n) const { return part_.reach(n).sides[side_]; }
  std::vector<std::string> reads(int n) const {
    std::vector<std::string> names;
    for (const std::string& name : op(n).input())
      if (!part_.is_constant(name)) names.push_back(name);
    return names;
  }

  // Those that the part's result is made of, in their order.
  void find_ops() {
    std::set<std::string> needed{graph().output(0).name()};
    for (int n = graph().node_size() - 1; n >= 0; --n) {
      if (part_.is_constant(op(n).output(0))) continue;
      if (std::none_of(op(n).output().begin(), op(n).output().end(), [&](const auto& name) { return needed.contains(name); }))
        continue;
      ops_.push_back(n);
      for (const std::string& name : reads(n)) needed.insert(name);
    }
    std::reverse(ops_.begin(), ops_.end());
    for (const int n : ops_) {
      for (const std::string& name : op(n).output()) made_by_[name] = n;
      for (const std::string& name : reads(n)) ++readers_[name];
    }
  }

  // Tensors between which an op goes line by line lie alike.
  void join_layouts() {
    const auto goes_by_line = [&](int n) { return !reach(n).pads() && reach(n).extent == 1 && reach(n).stride == 1; };
    for (const int n : ops_) {
      for (const std::string& name : op(n).output()) join(name, op(n).output(0));
      for (const std::string& name : reads(n))
        if (name != picture_ && goes_by_line(n)) join(name, op(n).output(0));
    }
    for (const int n : ops_)
      for (const std::string& name : op(n).output()) layouts_[root(name)] = {.lines = lines(name)};
    // In front of a pool whose windows do not overlap, strips end where windows do: no line travels.
    std::set<std::string> pooled;  // what these make
    const std::vector<int> coarsest_first(ops_.rbegin(), ops_.rend());
    for (const int n : coarsest_first) {
      const std::vector<std::string> read = reads(n);
      if (goes_by_line(n) || !is_apart(n) || read.size() != 1 || read[0] == picture_ || readers_[read[0]] != 1) continue;
      const StripLayout& made = layout(op(n).output(0));
      if (made.scale != 1 || layout(read[0]).scale != 1) continue;
      layouts_[root(read[0])] = {made.lines, reach(n).stride};
      pooled.insert(root(op(n).output(0)));
    }
    // So do those of the layers in front of it, whose strips then need not be cut to be read.
    for (const int n : coarsest_first)
      for (const std::string& name : reads(n)) {
        const StripLayout& made = layout(op(n).output(0));
        const bool is_alike = name != picture_ && lines(name) == lines(op(n).output(0)) && lines(name) >= kManyLines;
        if (is_alike && layout(name).scale == 1 && !pooled.contains(root(name))) layouts_[root(name)] = made;
      }
    layouts_[picture_] = {.lines = lines(picture_)};
  }
  bool is_apart(int n) const { return !reach(n).pads() && reach(n).extent <= reach(n).stride; }

  std::string root(const std::string& name) {
    const auto above = above_.find(name);
    if (above == above_.end() || above->second == name) return name;
    return above->second = root(above->second);
  }
  void join(const std::string& a, const std::string& b) { above_[root(a)] = root(b); }
  const StripLayout& layout(const std::string& name) { return layouts_[root(name)]; }

  // Whether a strip of the one is made of that of the other alone.
  bool is_local(int n, const std::string& read) {
    if (read == picture_ || !is_apart(n)) return false;
    const StripLayout& made = layout(op(n).output(0));
    return layout(read) == StripLayout{made.lines, made.scale * reach(n).stride};
  }

  // As early as its inputs are there; ops whose strips lie in other ways are steps of their own.
  void order_steps() {
    std::map<std::pair<int, std::int64_t>, std::vector<int>> ordered;
    std::unordered_map<int, int> when;
    for (const int n : ops_) {
      int step = 0;
      for (const std::string& name : reads(n))
        if (name != picture_) step = std::max(step, when[made_by_[name]] + (is_local(n, name) ? 0 : 1));
      when[n] = step;
      ordered[{step, layout(op(n).output(0)).lines}].push_back(n);
    }
    for (auto& [key, ops] : ordered) {
      for (const int n : ops) step_of_[n] = steps_.size();
      steps_.push_back({.place = steps_.size(), .lines = key.second, .ops = std::move(ops)});
    }
  }

  void add_tensor(const std::string& name, std::size_t step, StripPart& made) {
    tensors_[name] = made.tensors.size();
    made.tensors.push_back({.spec = part_.spec_of(name), .layout = layout(name), .step = step});
  }
  // What other steps read of it, and the result.
  void find_tensors(const Step& step, StripPart& made) {
    std::set<std::string> leaving;
    for (const int n : ops_)
      for (const std::string& name : reads(n))
        if (name != picture_ && step_of_[n] != step.place && step_of_[made_by_[name]] == step.place) leaving.insert(name);
    if (step.place + 1 == steps_.size()) leaving.insert(graph().output(0).name());
    std::size_t place = 0;
    for (const std::string& name : leaving) {
      add_tensor(name, step.place, made);
      made.tensors.back().place = place++;
    }
  }

  StripStep write(const Step& step, const StripPart& made) {
    next_input_ = next_name_ = 0;
    gathered_.clear();
    StripStep written{.layout = {.lines = step.lines}};
    onnx::ModelProto model;
    model.set_ir_version(std::max<std::int64_t>(part_.model().ir_version(), 4));
    model.set_producer_name("tideline");
    *model.mutable_opset_import() = part_.model().opset_import();
    graph_ = model.mutable_graph();
    graph_->set_name(graph().name());
    add_reads(step, made, written);
    std::set<std::string> needed;
    for (const int n : step.ops) {
      written.flops += part_.flops(op(n).output(0));
      onnx::NodeProto node = op(n);
      for (std::string& name : *node.mutable_input()) {
        if (part_.is_constant(name)) {
          needed.insert(name);
        } else if (const auto found = gathered_.find({name, key(n)}); found != gathered_.end()) {
          name = found->second;
        }
      }
      if (!part_.reach(n).is_pointwise) set_padding(node, n);
      *graph_->add_node() = std::move(node);
    }
    add_constants(std::move(needed));
    add_outputs(step, made, written);
    for (const std::size_t tensor : written.kept) add_value(*graph_->add_input(), made.tensors[tensor].spec);
    written.onnx = model.SerializeAsString();
    return written;
  }

  // Ops with the same key read the same lines.
  using Key = std::tuple<std::int64_t, std::int64_t, std::int64_t, std::int64_t, std::int64_t, bool>;
  Key key(int n) {
    const std::string& made = op(n).output(0);
    return {reach(n).stride, reach(n).padding, reach(n).extent, layout(made).scale, lines(made), part_.reach(n).pads_lowest};
  }

  // What comes from elsewhere, and in front of each op that looks beyond its strip the lines that it reads.
  void add_reads(const Step& step, const StripPart& made, StripStep& written) {
    std::map<std::size_t, std::vector<int>> beyond;  // by tensor: who reads its border
    std::set<std::size_t> kept;
    for (const int n : step.ops)
      for (const std::string& name : reads(n)) {
        if (name != picture_ && step_of_[made_by_[name]] == step.place) continue;
        const std::size_t tensor = tensors_.at(name);
        if (name != picture_) kept.insert(tensor);
        if (!is_local(n, name)) beyond[tensor].push_back(n);
      }
    written.kept.assign(kept.begin(), kept.end());
    for (const auto& [tensor, ops] : beyond) {
      StripStep::Read read{.tensor = tensor, .windows = {}};
      const TensorSpec& spec = made.tensors[tensor].spec;
      const std::string own = tensor == 0 ? add_input(spec) : spec.name;
      const std::string border = add_input(spec);
      for (const int n : ops) {
        std::string& lines_read = gathered_[{spec.name, key(n)}];
        if (!lines_read.empty()) continue;
        const std::string& output = op(n).output(0);
        read.windows.push_back({.stride = reach(n).stride,
                                .padding = reach(n).padding,
                                .extent = reach(n).extent,
                                .made = layout(output),
                                .made_lines = lines(output)});
        std::string others = border;
        if (reach(n).pads()) {
          others = fresh_name();
          set_axis(add("Concat", {border, padding(spec, part_.reach(n).pads_lowest)}, others));
        }
        const std::string before = add_chosen(others), behind = add_chosen(others);
        // The strip is what is large: it is copied once where that will do.
        read.windows.back().cuts = cuts(n, spec.name);
        const std::string strip = read.windows.back().cuts ? add_chosen(own) : own;
        lines_read = fresh_name();
        set_axis(add("Concat", {before, strip, behind}, lines_read));
      }
      written.reads.push_back(std::move(read));
    }
  }

  // Lines of it that an input names.
  std::string add_chosen(const std::string& from) {
    std::string chosen = fresh_name();
    set_axis(add("Gather", {from, add_input({.dtype = DType::kInt64, .shape = {kUnknownDim}})}, chosen));
    return chosen;
  }

  // Whether an op may read less of a strip than all of it. Not where both ends of a strip lie alike in what it reads and makes:
  // it then reads as many lines more on each side as its kernel reaches.
  bool cuts(int n, const std::string& read) {
    const Reach& along = reach(n);
    const StripLayout &from = layout(read), &made = layout(op(n).output(0));
    const bool are_alike = (from.scale == 1 && made.scale == 1) || from == made;
    return along.stride != 1 || !are_alike || std::max(along.padding, along.padding_end) >= along.extent;
  }

  void add_outputs(const Step& step, const StripPart& made, StripStep& written) {
    if (step.place + 1 == steps_.size()) {
      written.makes = {made.tensors.size() - 1};
      add_value(*graph_->add_output(), made.tensors.back().spec);
      return;
    }
    for (std::size_t tensor = 1; tensor < made.tensors.size(); ++tensor)
      if (made.tensors[tensor].step == step.place) written.makes.push_back(tensor);
    for (std::size_t i = 0; i < written.makes.size(); ++i) {
      TensorSpec spec = made.tensors[written.makes[i]].spec;
      const std::string which = add_input({.dtype = DType::kInt64, .shape = {kUnknownDim}});
      set_axis(add("Gather", {spec.name, which}, output_name(i)));
      spec.name = output_name(i);
      add_value(*graph_->add_output(), spec);
    }
    for (const std::size_t tensor : written.makes) add_value(*graph_->add_output(), made.tensors[tensor].spec);
  }

  // Weights, and the ops that make constants of them.
  void add_constants(std::set<std::string> needed) {
    google::protobuf::RepeatedPtrField<onnx::NodeProto> nodes;
    for (int n = graph().node_size() - 1; n >= 0; --n) {
      const bool is_needed = std::any_of(op(n).output().begin(), op(n).output().end(),
                                         [&](const std::string& name) { return !name.empty() && needed.contains(name); });
      if (!is_needed || !part_.is_constant(op(n).output(0))) continue;
      needed.insert(op(n).input().begin(), op(n).input().end());
      *nodes.Add() = op(n);
    }
    std::reverse(nodes.pointer_begin(), nodes.pointer_end());
    for (onnx::NodeProto& node : *graph_->mutable_node()) nodes.Add()->Swap(&node);
    graph_->mutable_node()->Swap(&nodes);
    for (const onnx::TensorProto& weight : graph().initializer())
      if (needed.contains(weight.name())) *graph_->add_initializer() = weight;
    for (const onnx::SparseTensorProto& weight : graph().sparse_initializer())
      if (needed.contains(weight.values().name())) *graph_->add_sparse_initializer() = weight;
  }

  // A line beyond the tensor's ends.
  std::string padding(const TensorSpec& spec, bool lowest) {
    std::string name = fresh_name();
    std::vector<std::int64_t> dims = spec.shape;
    dims[side_ + 2] = 1;
    const std::int64_t count = std::accumulate(dims.begin(), dims.end(), std::int64_t{1}, std::multiplies<>());
    const float value = lowest ? std::numeric_limits<float>::lowest() : 0;
    add_constant(*graph_, name, std::vector<float>(static_cast<std::size_t>(count), value), dims);
    return name;
  }

  // Lines beyond the picture have been read; the other side keeps its padding.
  void set_padding(onnx::NodeProto& node, int n) const {
    std::vector<std::int64_t> pads;
    for (const bool at_end : {false, true})
      for (const std::size_t side : {0, 1}) {
        const Reach& along = part_.reach(n).sides[side];
        pads.push_back(side == side_ ? 0 : at_end ? along.padding_end : along.padding);
      }
    leave_out_padding(node);
    set_attribute(node, "pads", pads);
  }

  onnx::NodeProto& add(const char* type, const std::vector<std::string>& inputs, const std::string& output) {
    return add_node(*graph_, type, inputs, output);
  }
  void set_axis(onnx::NodeProto& node) const { set_attribute(node, "axis", static_cast<std::int64_t>(side_) + 2); }
  std::string add_input(TensorSpec spec) {
    spec.name = StripStep::input_name(next_input_++);
    add_value(*graph_->add_input(), spec);
    return spec.name;
  }
  // Of a strip: the side that is cut has any length.
  void add_value(onnx::ValueInfoProto& value, const TensorSpec& spec) const {
    value.set_name(spec.name);
    auto& type = *value.mutable_type()->mutable_tensor_type();
    type.set_elem_type(static_cast<int>(spec.dtype));
    type.mutable_shape();
    for (std::size_t side = 0; side < spec.shape.size(); ++side) {
      auto& dim = *type.mutable_shape()->add_dim();
      if (side != side_ + 2 && spec.shape[side] != kUnknownDim) dim.set_dim_value(spec.shape[side]);
    }
  }
  std::string fresh_name() { return fmt::format("strip.{}", next_name_++); }

  const PicturePart part_;
  const std::string picture_;
  std::size_t side_ = 0;
  std::vector<int> ops_;
  std::unordered_map<std::string, int> made_by_;
  std::unordered_map<std::string, int> readers_;
  std::unordered_map<std::string, std::string> above_;  // of tensors that lie alike, towards the one that stands for them
  std::unordered_map<std::string, StripLayout> layouts_;
  std::vector<Step> steps_;
  std::unordered_map<int, std::size_t> step_of_;
  std::unordered_map<std::string, std::size_t> tensors_;
  // Of the step that is written:
  onnx::GraphProto* graph_ = nullptr;
  std::size_t next_input_ = 0;
  int next_name_ = 0;
  std::map<std::pair<std::string, Key>, std::string> gathered_;
};

}  // namespace

std::string StripStep::input_name(std::size_t place) { return fmt::format("strip.in{}", place); }

Result<StripPart> make_strips(const Model& model, const Chain& chain, std::uint32_t first_block, std::uint32_t last_block) {
  TIDELINE_TRY(PicturePart part, PicturePart::make(model, chain, first_block, last_block));
  return StripMaker(std::move(part)).make();
}

}  // namespace tideline
