#include "models/model/subnormal_weights.h"

#include <algorithm>
#include <cmath>
#include <cstring>
#include <vector>

#include <fmt/format.h>

#include "core/base/text.h"
#include "models/model/model_impl.h"
#include "models/model/node_attributes.h"
#include "models/model/stored_tensors.h"

namespace tideline {
namespace {

// A quarter made a convolution 60 times slower, so this share can triple a layer's time.
constexpr double kSubnormalShareMin = 0.01;

const onnx::TensorProto* float_matrix(const Model::Impl& impl, TensorId id) {
  const GraphTensor& tensor = impl.built.graph.tensor(id);
  if (tensor.weight_elements == 0 || tensor.spec.dtype != DType::kFloat32 || tensor.spec.shape.size() < 2) return nullptr;
  if (tensor.producer == kNoOp) return impl.built.weights[index(id)].tensor;
  const onnx::AttributeProto* const value = find_attribute(impl.proto.graph().node(static_cast<int>(tensor.producer)), "value");
  return value == nullptr ? nullptr : &value->t();
}

ByteSource float_bytes(const onnx::TensorProto& tensor, const ByteSource& stored) {
  if (stored_offset(tensor)) return stored_data(tensor, stored);
  if (tensor.has_raw_data()) return tensor.raw_data();
  return std::string_view(reinterpret_cast<const char*>(tensor.float_data().data()),
                          sizeof(float) * static_cast<std::size_t>(tensor.float_data_size()));
}

// Whole channels decay together, so the samples are spread over the tensor.
double subnormal_share(const ByteSource& bytes) {
  constexpr std::uint64_t kSamples = 32, kSampleBytes = 2048;
  const std::uint64_t stride = (bytes.size() / (kSamples * kSampleBytes) + 1) * kSampleBytes;
  double all = 0, subnormal = 0;
  for (std::uint64_t offset = 0; offset < bytes.size(); offset += stride) {
    const Result<std::string> sample = bytes.slice(offset, kSampleBytes).read();
    for (std::size_t at = 0; sample && at + sizeof(float) <= sample->size(); at += sizeof(float)) {
      float value = 0;
      std::memcpy(&value, sample->data() + at, sizeof value);
      ++all;
      if (std::fpclassify(value) == FP_SUBNORMAL) ++subnormal;
    }
  }
  return subnormal / std::max(all, 1.0);
}

// By op: whether it reads only globally pooled features, as in a squeeze-and-excitation block. Such a layer uses each weight
// once, which takes no time beside the layers in front of it.
std::vector<bool> pooled_ops(const Graph& graph) {
  std::vector<bool> is_pooled(graph.ops.size());
  const auto is_small = [&](TensorId id) {
    const GraphTensor& tensor = graph.tensor(id);
    return tensor.is_constant || (tensor.producer != kNoOp && is_pooled[index(tensor.producer)]);
  };
  for (std::size_t i = 0; i < graph.ops.size(); ++i) {
    const Op& op = graph.ops[i];
    is_pooled[i] = !op.is_constant &&
                   (op.type == "GlobalAveragePool" || op.type == "ReduceMean" || std::ranges::all_of(op.inputs, is_small));
  }
  return is_pooled;
}

}  // namespace

std::optional<std::string> subnormal_warning(const Model& model) {
  const Op* worst = nullptr;
  double largest = kSubnormalShareMin;
  const std::vector<bool> is_pooled = pooled_ops(model.graph());
  for (std::size_t i = 0; i < is_pooled.size(); ++i) {
    const Op& op = model.graph().ops[i];
    // A lookup table is only copied.
    if (op.is_dead || is_pooled[i] || op.type == "Gather") continue;
    for (const TensorId id : op.inputs) {
      const onnx::TensorProto* const matrix = float_matrix(model.impl(), id);
      const double share = matrix == nullptr ? 0 : subnormal_share(float_bytes(*matrix, model.impl().stored));
      if (share < largest) continue;
      largest = share;
      worst = &op;
    }
  }
  if (worst == nullptr) return std::nullopt;
  return fmt::format(
      "{:.0f} % of the weights of layer '{}' in {} are subnormal, which makes it many times slower on some processors: set them "
      "to zero (docs/guides/models.md#subnormal-weights)",
      100 * largest, printable(worst->name), model.name());
}

}  // namespace tideline
