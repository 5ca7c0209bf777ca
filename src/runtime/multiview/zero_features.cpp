#include "runtime/multiview/zero_features.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <random>
#include <string_view>
#include <vector>

#include "core/base/refusals.h"
#include "models/engine/zero_feature.h"

namespace tideline {
namespace {

// Zeros that are no coincidence, as in a layer of whole numbers, occur in nearly every picture of the right kind.
enum class Probe : std::uint8_t { kBlank, kFractions, kSigns, kBits, kWholeNumbers };
constexpr std::array kProbes{Probe::kBlank, Probe::kFractions, Probe::kFractions,   Probe::kFractions,
                             Probe::kSigns, Probe::kBits,      Probe::kWholeNumbers};

// Their output is 0 only where their input is, or by coincidence.
constexpr std::array<std::string_view, 11> kKeepsOffset{"AveragePool", "Clip",  "Dropout", "Flatten",   "Identity", "LeakyRelu",
                                                        "MaxPool",     "PRelu", "Reshape", "Transpose", "Tanh"};

bool has_learned_offset(const Graph& graph, TensorId tensor) {
  const auto is_weighted_sum = [&](TensorId id) {
    const OpId producer = graph.tensor(id).producer;
    return producer != kNoOp && (graph.op(producer).type == "Conv" || graph.op(producer).type == "MatMul");
  };
  while (graph.tensor(tensor).producer != kNoOp) {
    const Op& op = graph.op(graph.tensor(tensor).producer);
    if (op.type == "BatchNormalization") return true;
    if (op.type == "Conv" || op.type == "Gemm") return op.inputs.size() == 3;
    if (op.type == "Add")
      return std::any_of(op.inputs.begin(), op.inputs.end(), is_weighted_sum) &&
             std::any_of(op.inputs.begin(), op.inputs.end(), [&](TensorId id) { return graph.tensor(id).is_constant; });
    if (std::find(kKeepsOffset.begin(), kKeepsOffset.end(), op.type) == kKeepsOffset.end()) break;
    tensor = op.inputs.front();
  }
  return false;
}

// Uses the generator's bits alone, so that every machine makes the same pictures.
float probe_value(Probe probe, std::mt19937& random) {
  if (probe == Probe::kSigns) return random() % 2 == 0 ? -1.0F : 1.0F;
  if (probe == Probe::kBits) return static_cast<float>(random() % 2);
  if (probe == Probe::kWholeNumbers) return static_cast<float>(random() % 7) - 3;
  return static_cast<float>(random() % 65'536) / 16'383.0F - 2;
}

void fill_picture(std::vector<std::byte>& picture, DType type, Probe probe, std::mt19937& random) {
  if (type != DType::kFloat32) {
    // Bytes below 0x40 make finite numbers of every type.
    for (std::byte& byte : picture) byte = static_cast<std::byte>(random() % 0x40);
    return;
  }
  for (std::size_t at = 0; at < picture.size(); at += sizeof(float)) {
    const float value = probe_value(probe, random);
    std::memcpy(picture.data() + at, &value, sizeof value);
  }
}

}  // namespace

Result<bool> may_have_zeros(Engine& engine, const Graph& graph, const GraphTensor& features, const std::string& device_onnx,
                            const TensorSpec& picture) {
  if (!has_learned_offset(graph, graph.op(features.producer).inputs.front())) return true;
  TIDELINE_TRY(const std::unique_ptr<Session> session, engine.load_onnx(device_onnx, {}));
  TIDELINE_TRY(const Bytes bytes, byte_size(picture.dtype, picture.shape));
  std::vector<std::byte> pixels(bytes);
  std::mt19937 random(1);  // NOLINT(bugprone-random-generator-seed): the result must be the same in every run
  for (const Probe probe : kProbes) {
    if (probe != Probe::kBlank) fill_picture(pixels, picture.dtype, probe, random);
    const std::vector<TensorView> inputs{{&picture, pixels}};
    std::vector<RunOutput> outputs(2);
    TIDELINE_CHECK_OK(session->run(inputs, outputs, {}));
    std::vector<float> values(outputs[1].bytes.size() / sizeof(float));
    std::memcpy(values.data(), outputs[1].bytes.data(), values.size() * sizeof(float));
    if (std::find(values.begin(), values.end(), 0.0F) != values.end()) return true;
  }
  return false;
}

Error explain_zero_features(const Error& error) {
  return error.reason == ErrorReason::kZeroFeature ? with_node(zero_feature_error(), error.node) : error;
}

}  // namespace tideline
