#include "models/compress/algebra/patches.h"

#include <algorithm>
#include <random>

#include "core/base/check.h"
#include "models/compress/observe.h"
#include "models/model/node_attributes.h"

namespace tideline::compression {
namespace {

struct WindowAxis {
  std::int64_t input, output, kernel, stride, dilation, pad;
};

std::vector<WindowAxis> window_axes(const onnx::NodeProto& node, const Layer& layer, const Dims& input) {
  const auto listed = [&](std::string_view name, int i, std::int64_t fallback) {
    const onnx::AttributeProto* found = find_attribute(node, name);
    return found != nullptr && i < found->ints_size() ? found->ints(i) : fallback;
  };
  const onnx::AttributeProto* auto_pad = find_attribute(node, "auto_pad");
  const int rank = static_cast<int>(input.size()) - 2;
  std::vector<WindowAxis> axes;
  for (int i = 0; i < rank; ++i) {
    WindowAxis axis{input[i + 2],        0, layer.shape[i + 2], listed("strides", i, 1), listed("dilations", i, 1),
                    listed("pads", i, 0)};
    const std::int64_t extent = (axis.kernel - 1) * axis.dilation + 1;
    if (auto_pad != nullptr && auto_pad->s().starts_with("SAME")) {
      axis.output = (axis.input + axis.stride - 1) / axis.stride;
      const std::int64_t total = std::max<std::int64_t>(0, (axis.output - 1) * axis.stride + extent - axis.input);
      axis.pad = auto_pad->s() == "SAME_UPPER" ? total / 2 : total - total / 2;
    } else {
      const std::int64_t room = axis.input + axis.pad + listed("pads", i + rank, 0) - extent;
      axis.output = room < 0 ? 0 : room / axis.stride + 1;
    }
    axes.push_back(axis);
  }
  return axes;
}

// For each tap of the kernel, its offset in one channel of the input; -1 in the padding.
std::vector<std::int64_t> tap_offsets(const std::vector<WindowAxis>& axes, std::int64_t position, std::int64_t positions) {
  std::vector<std::int64_t> offsets{0};
  for (const WindowAxis& axis : axes) {
    positions /= axis.output;
    const std::int64_t first = position / positions % axis.output * axis.stride - axis.pad;
    std::vector<std::int64_t> longer;
    for (const std::int64_t offset : offsets)
      for (std::int64_t tap = 0; tap < axis.kernel; ++tap) {
        const std::int64_t at = first + tap * axis.dilation;
        longer.push_back(offset < 0 || at < 0 || at >= axis.input ? -1 : offset * axis.input + at);
      }
    offsets = std::move(longer);
  }
  return offsets;
}

}  // namespace

std::vector<std::int64_t> draw_positions(std::int64_t total, std::size_t count, std::uint64_t seed) {
  std::mt19937_64 random(seed);
  std::vector<std::int64_t> positions;
  for (std::int64_t i = 0; i < total && positions.size() < count; ++i)
    if (random() % static_cast<std::uint64_t>(total - i) < count - positions.size()) positions.push_back(i);
  return positions;
}

Status observe_each(Engine& engine, const onnx::ModelProto& model, const std::vector<std::string>& tensors,
                    std::span<const Sample* const> samples, const Control& control, const TensorVisitor& visit) {
  if (samples.empty()) return Error{ErrorCode::kInvalidArgument, "this method needs samples: give --input or --data"};
  std::vector<std::string> distinct;
  std::vector<std::size_t> places;
  for (const std::string& name : tensors) {
    places.push_back(std::ranges::find(distinct, name) - distinct.begin());
    if (places.back() == distinct.size()) distinct.push_back(name);
  }
  TIDELINE_TRY(Observer observer, Observer::load(engine, model, distinct));
  for (std::size_t s = 0; s < samples.size(); ++s) {
    TIDELINE_TRY(const std::vector<Tensor> seen, observer.run(*samples[s], control));
    for (std::size_t i = 0; i < tensors.size(); ++i) visit(s, i, seen[places[i]]);
    control.report({"Observing layers", s + 1, samples.size()});
  }
  return {};
}

Matrix weight_matrix(const onnx::GraphProto& graph, const Layer& layer) {
  return {static_cast<std::size_t>(layer.outputs()), static_cast<std::size_t>(layer.fan_in()), weight_rows(graph, layer)};
}

void append_patches(const onnx::NodeProto& node, const Layer& layer, const Tensor& input, std::size_t count, std::uint64_t seed,
                    Matrix& patches) {
  const std::span<const float> values = floats_of(input);
  const std::int64_t width = layer.groups * layer.fan_in();
  patches.columns = width;
  if (layer.kind != Layer::Kind::kConv) {
    for (const std::int64_t row : draw_positions(std::ssize(values) / width, count, seed))
      patches.values.insert(patches.values.end(), values.begin() + row * width, values.begin() + (row + 1) * width);
  } else {
    const Dims shape(input.spec.shape.begin(), input.spec.shape.end());
    TIDELINE_CHECK(shape.size() == layer.shape.size() && shape[1] == layer.groups * layer.shape[1]);
    const std::vector<WindowAxis> axes = window_axes(node, layer, shape);
    std::int64_t positions = 1, plane = 1;
    for (const WindowAxis& axis : axes) {
      positions *= axis.output;
      plane *= axis.input;
    }
    for (const std::int64_t drawn : draw_positions(shape[0] * positions, count, seed)) {
      const std::vector<std::int64_t> offsets = tap_offsets(axes, drawn % positions, positions);
      for (std::int64_t channel = 0; channel < shape[1]; ++channel)
        for (const std::int64_t offset : offsets)
          patches.values.push_back(offset < 0 ? 0 : values[(drawn / positions * shape[1] + channel) * plane + offset]);
    }
  }
  patches.rows = patches.values.size() / patches.columns;
}

Result<std::vector<Matrix>> collect_patches(Engine& engine, const onnx::ModelProto& model, std::span<const Layer> layers,
                                            const PatchRequest& request, const Control& control) {
  std::vector<Matrix> patches(layers.size());
  if (layers.empty()) return patches;
  const std::vector<const Sample*> samples = spread(request.samples, request.rows);
  std::vector<std::string> tensors;
  for (const Layer& layer : layers) tensors.push_back(layer.input);
  TIDELINE_CHECK_OK(
      observe_each(engine, model, tensors, samples, control, [&](std::size_t s, std::size_t i, const Tensor& input) {
        const std::size_t count = request.rows * (s + 1) / samples.size() - request.rows * s / samples.size();
        append_patches(model.graph().node(layers[i].node), layers[i], input, count, request.seed * samples.size() + s,
                       patches[i]);
      }));
  return patches;
}

}  // namespace tideline::compression
