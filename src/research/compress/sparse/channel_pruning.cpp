#include "research/compress/sparse/channel_pruning.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <numeric>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/compress/algebra/moments.h"
#include "models/compress/algebra/patches.h"
#include "models/compress/observe.h"

namespace tideline::compression {
namespace {

// The second moments of a group take channels^2 floats for each reader, and channels^3 operations.
constexpr std::size_t kGroupChannelsMax = 8192;

// Engines compute blocks of 8 or 16 channels, so a count between two multiples saves no time.
std::size_t channel_block(std::size_t channels) {
  if (channels >= 64) return 16 * ((channels + 1023) / 1024);
  return channels >= 32 ? 8 : channels >= 16 ? 4 : 1;
}

std::size_t product_of(std::span<const std::int64_t> dims) {
  return std::reduce(dims.begin(), dims.end(), std::int64_t{1}, std::multiplies<>());
}

// [outputs, channels, taps] to [channels, outputs, taps], or back.
Matrix swap_channels(const Matrix& weights, std::size_t inner) {
  const std::size_t taps = weights.columns / inner;
  Matrix swapped = Matrix::zeros(inner, weights.rows * taps);
  for (std::size_t row = 0; row < weights.rows; ++row)
    for (std::size_t i = 0; i < inner; ++i)
      std::ranges::copy(weights.row(row).subspan(i * taps, taps), swapped.row(i).subspan(row * taps).begin());
  return swapped;
}

// The tensor that a layer's error is compared with: the sum that it joins, if any. A small residual branch matters little.
std::string error_reference(const Task& task, const Layer& layer) {
  for (const onnx::NodeProto& node : task.model.graph().node())
    if (node.op_type() == "Add" && std::ranges::count(node.input(), layer.output) > 0 &&
        measured_shape(task.loaded, node.output(0)) == measured_shape(task.loaded, layer.output))
      return node.output(0);
  return layer.output;
}

// Writes the slices of `source` that belong to the kept channels as the initialiser `name`.
void keep_slices(onnx::GraphProto& graph, const std::string& source, const std::string& name, std::size_t axis,
                 std::size_t channels, std::span<const std::size_t> kept) {
  const onnx::TensorProto& tensor = *find_initializer(graph, source);
  Dims dims = dims_of(tensor);
  const std::vector<float> values = floats_of(tensor);
  const std::size_t slice = product_of(std::span(dims).subspan(axis)) / channels;
  std::vector<float> left;
  for (std::size_t first = 0; first < values.size(); first += channels * slice)
    for (const std::size_t channel : kept) {
      const std::span<const float> part = std::span(values).subspan(first + channel * slice, slice);
      left.insert(left.end(), part.begin(), part.end());
    }
  dims[axis] = dims[axis] / static_cast<std::int64_t>(channels) * std::ssize(kept);
  set_floats(graph, name, dims, left);
}

void shrink_writers(onnx::GraphProto& graph, const ChannelGroup& group, std::span<const Layer> layers,
                    std::span<const std::size_t> kept) {
  for (const std::size_t writer : group.writers) {
    const Layer& layer = layers[writer];
    keep_slices(graph, layer.weight, layer.weight, layer.output_axis, group.channels, kept);
    for (onnx::AttributeProto& attribute : *graph.mutable_node(layer.node)->mutable_attribute())
      if (attribute.name() == "group" && layer.groups > 1) attribute.set_i(std::ssize(kept));
  }
  Names names(graph);
  const auto uses = count_uses(graph);
  for (const ChannelGroup::Parameter& parameter : group.parameters) {
    std::string& input = *graph.mutable_node(parameter.node)->mutable_input(parameter.input);
    const std::string source = input;
    if (uses.at(source) > 1) input = names.fresh(source);
    keep_slices(graph, source, input, parameter.axis, group.channels, kept);
  }
  for (const int n : group.flattens) {
    onnx::NodeProto& node = *graph.mutable_node(n);
    node.set_op_type("Flatten");
    node.clear_attribute();
    node.mutable_input()->DeleteSubrange(1, node.input_size() - 1);
  }
}

}  // namespace

Result<ChannelPruner> ChannelPruner::prepare(const Task& task) {
  ChannelPruner pruner(task);
  for (ChannelGroup& group : find_channel_groups(task.model.graph(), pruner.layers_.found, task.loaded.model.graph())) {
    if (group.obstacle.empty() && (group.channels == 1 || group.readers.empty())) group.obstacle = "it has no channel to spare";
    if (group.obstacle.empty() && group.channels > kGroupChannelsMax)
      group.obstacle = fmt::format("it has more than {} channels", kGroupChannelsMax);
    pruner.groups_.push_back({std::move(group)});
  }
  TIDELINE_CHECK_OK(pruner.order_channels());
  pruner.order_removals();
  if (!pruner.removals_.empty()) return pruner;
  std::string example;
  if (!pruner.groups_.empty()) {
    const ChannelGroup& first = pruner.groups_.front().members;
    example = fmt::format(" ('{}': {})", printable(pruner.layers_.found[first.writers.front()].name), first.obstacle);
  }
  return Error{ErrorCode::kUnsupported, fmt::format("no layer has channels that can be removed{}", example)};
}

Status ChannelPruner::order_channels() {
  std::vector<Group*> open;
  std::vector<ChannelView> views;
  for (Group& group : groups_) {
    if (!group.members.obstacle.empty()) continue;
    open.push_back(&group);
    for (const ChannelGroup::Reader& reader : group.members.readers) {
      const Layer& layer = layers_.found[reader.layer];
      views.push_back({layer.input, group.members.channels, reader.run});
      views.push_back(output_channels(layer));
      views.back().tensor = error_reference(*task_, layer);
      views.back().needs_products = false;
    }
  }
  TIDELINE_TRY(std::vector<Moments> moments, collect_moments(*task_, views));
  std::size_t next = 0;
  for (std::size_t g = 0; g < open.size(); ++g) {
    Group& group = *open[g];
    const std::size_t channels = group.members.channels;
    for (const ChannelGroup::Reader& reader : group.members.readers) {
      const Moments input = std::move(moments[next++]);
      const Layer& layer = layers_.found[reader.layer];
      // The error is the mean over the layer's outputs; each has one column for each tap.
      std::vector<float> scales;
      for (const float scale : moments[next++].scales())
        scales.insert(scales.end(), layer.fan_in() / channels, scale / std::sqrt(static_cast<float>(layer.outputs())));
      group.readers.push_back({.weights = swap_channels(weight_matrix(task_->model.graph(), layer), channels),
                               .second_moments = input.second_moments(),
                               .ridge = 1e-4 + 0.1 * input.scarcity(),
                               .scales = std::move(scales)});
    }
    const std::size_t block = channel_block(channels);
    TIDELINE_TRY(group.steps, removal_steps(group.readers, block, std::max(block, channels / 8), task_->control));
    task_->control.report({"Ordering channels", g + 1, open.size()});
  }
  return {};
}

void ChannelPruner::order_removals() {
  // A layer's FLOPs are in proportion to the channels left in the group that it writes, and in the one that it reads.
  std::vector<double> flops;
  for (const Layer& layer : layers_.found)
    flops.push_back(static_cast<double>(product_of(measured_shape(task_->loaded, layer.output))) *
                    static_cast<double>(layer.fan_in()));
  const double total = std::reduce(flops.begin(), flops.end());
  std::vector<std::vector<std::size_t>> touched;
  std::vector<std::size_t> left, taken(groups_.size());
  for (const Group& group : groups_) {
    touched.push_back(group.members.writers);
    for (const ChannelGroup::Reader& reader : group.members.readers) touched.back().push_back(reader.layer);
    left.push_back(group.members.channels);
  }
  const auto share_of_step = [&](std::size_t g) {
    return static_cast<double>(groups_[g].steps[taken[g]].channels.size()) / static_cast<double>(left[g]);
  };
  while (total > 0) {
    std::optional<std::size_t> best;
    double least = 0;
    for (std::size_t g = 0; g < groups_.size(); ++g) {
      if (taken[g] == groups_[g].steps.size()) continue;
      double saved = 0;
      for (const std::size_t layer : touched[g]) saved += flops[layer] * share_of_step(g);
      if (const double price = groups_[g].steps[taken[g]].error / saved; saved > 0 && (!best || price < least)) {
        best = g;
        least = price;
      }
    }
    if (!best) break;
    for (const std::size_t layer : touched[*best]) flops[layer] *= 1 - share_of_step(*best);
    left[*best] -= groups_[*best].steps[taken[*best]++].channels.size();
    removals_.push_back({*best, 1 - std::reduce(flops.begin(), flops.end()) / total});
  }
}

Result<Candidate> ChannelPruner::prune(double share, onnx::ModelProto& model) const {
  std::vector<std::vector<std::size_t>> removed(groups_.size());
  std::vector<std::size_t> taken(groups_.size());
  double saved = 0;
  for (const Removal& removal : removals_) {
    const std::vector<std::size_t>& channels = groups_[removal.group].steps[taken[removal.group]++].channels;
    removed[removal.group].insert(removed[removal.group].end(), channels.begin(), channels.end());
    saved = removal.saved;
    if (saved >= share) break;
  }

  model = task_->model;
  onnx::GraphProto& graph = *model.mutable_graph();
  std::vector<bool> is_changed(layers_.found.size());
  // Readers first: their weights in `groups_` still have all output channels.
  for (std::size_t g = 0; g < groups_.size(); ++g) {
    const Group& group = groups_[g];
    const std::vector<std::size_t> kept = all_but(removed[g], group.members.channels);
    for (std::size_t r = 0; r < group.readers.size() && !removed[g].empty(); ++r) {
      TIDELINE_CHECK_OK(task_->control.check());
      Layer layer = layers_.found[group.members.readers[r].layer];
      TIDELINE_TRY(const Matrix weights, repaired_weights(group.readers[r], kept));
      std::int64_t& inputs = layer.shape[1 - layer.output_axis];
      inputs = inputs / static_cast<std::int64_t>(group.members.channels) * std::ssize(kept);
      set_weight_rows(graph, layer, swap_channels(weights, layer.outputs()).values);
      is_changed[group.members.readers[r].layer] = true;
    }
    task_->control.report({"Repairing layers", g + 1, groups_.size()});
  }
  Candidate candidate{.setting = fmt::format("{:.0f}% of the FLOPs removed", 100 * saved), .kept = layers_.unsupported};
  for (std::size_t g = 0; g < groups_.size(); ++g) {
    const ChannelGroup& group = groups_[g].members;
    if (!removed[g].empty()) shrink_writers(graph, group, layers_.found, all_but(removed[g], group.channels));
    for (const std::size_t writer : group.writers) {
      if (!removed[g].empty()) is_changed[writer] = true;
      if (!is_changed[writer])
        candidate.kept.push_back(
            {layers_.found[writer].name, group.obstacle.empty() ? "other channels cost less" : group.obstacle});
    }
  }
  candidate.changed_layers = std::ranges::count(is_changed, true);
  return candidate;
}

}  // namespace tideline::compression
