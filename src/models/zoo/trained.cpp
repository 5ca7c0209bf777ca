#include "models/zoo/trained.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>
#include <set>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/text.h"
#include "core/tensor/convert.h"

namespace tideline::zoo {

namespace {

// What PyTorch calls the parts of a layer that we call otherwise.
constexpr std::array<std::pair<std::string_view, std::string_view>, 4> kParts{
    {{"scale", "weight"}, {"shift", "bias"}, {"mean", "running_mean"}, {"variance", "running_var"}}};

std::string published_name(std::string_view ours, PublishedLayer published) {
  const std::size_t dot = ours.rfind('.');
  std::string_view part = ours.substr(dot + 1);
  for (const auto& [from, to] : kParts)
    if (part == from) part = to;
  return fmt::format("{}.{}", published != nullptr ? published(ours.substr(0, dot)) : std::string(ours.substr(0, dot)), part);
}

Error refused(std::string message) { return Error{ErrorCode::kInvalidArgument, std::move(message)}; }

Status copy_floats(const StoredTensor& stored, char* bytes) {
  if (stored.dtype == DType::kFloat32) {
    std::memcpy(bytes, stored.bytes.data(), stored.bytes.size());
    return {};
  }
  Tensor tensor{TensorSpec{"", stored.dtype, stored.shape}, Buffer::copy_of(std::as_bytes(std::span(stored.bytes)))};
  TIDELINE_TRY(const Tensor floats, convert_tensor(std::move(tensor), DType::kFloat32));
  std::memcpy(bytes, floats.data.data(), floats.data.size());
  return {};
}

// After the conversion, which may overflow. A negative variance would become NaN in the first run.
Status check_numbers(const std::string& name, const StoredTensor& stored, const char* bytes) {
  TIDELINE_TRY(const Bytes size, byte_size(DType::kFloat32, stored.shape));
  const bool is_variance = name.ends_with(".running_var");
  for (Bytes at = 0; at < size; at += sizeof(float)) {
    float value = 0;
    std::memcpy(&value, bytes + at, sizeof(value));
    if (!std::isfinite(value) || (is_variance && value < 0))
      return refused(fmt::format("'{}' has the value {}: the file is damaged, or its training diverged", name, value));
  }
  return {};
}

bool is_float(const StoredTensor& tensor) { return converts(tensor.dtype, DType::kFloat32); }

}  // namespace

std::int64_t outputs_of(const StoredTensors& weights, std::string_view tensor, std::int64_t fallback) {
  const auto found = weights.find(tensor);
  return found == weights.end() || found->second.shape.empty() || found->second.bytes.empty() ? fallback : found->second.shape[0];
}

StoredTensors without_shared_prefix(const StoredTensors& trained) {
  if (trained.size() < 2) return trained;
  // In order, so that what the first and the last share is what all share.
  const std::string& first = trained.begin()->first;
  const std::string& last = trained.rbegin()->first;
  const auto differ = std::mismatch(first.begin(), first.end(), last.begin(), last.end()).first;
  const std::size_t dot = std::string_view(first).substr(0, static_cast<std::size_t>(differ - first.begin())).rfind('.');
  if (dot == std::string_view::npos) return trained;
  StoredTensors tidy;
  for (const auto& [name, tensor] : trained) tidy.emplace(name.substr(dot + 1), tensor);
  return tidy;
}

Result<std::string> finish_trained(const OnnxBuilder& network, const StoredTensors& trained, PublishedLayer published) {
  std::set<std::string, std::less<>> used;
  const auto fill = [&](const Weight& weight, char* bytes) -> Status {
    const std::string name = published_name(weight.name, published);
    const auto found = trained.find(name);
    if (found == trained.end())
      return refused(
          fmt::format("the weights lack '{}' [{}]; they belong to another network", name, fmt::join(weight.shape, ",")));
    const StoredTensor& tensor = found->second;
    if (!is_float(tensor) || tensor.shape != weight.shape)
      return refused(fmt::format("the weights' '{}' is {}[{}] where this network has float32[{}]", name, to_string(tensor.dtype),
                                 fmt::join(tensor.shape, ","), fmt::join(weight.shape, ",")));
    TIDELINE_CHECK_OK(copy_floats(tensor, bytes));
    TIDELINE_CHECK_OK(check_numbers(name, tensor, bytes));
    used.insert(name);
    return {};
  };
  TIDELINE_TRY(std::string onnx, network.finish(fill));
  // Numbers that are no weights, such as how many batches a normalisation has seen, are whole.
  for (const auto& [name, tensor] : trained)
    if (is_float(tensor) && !used.contains(name))
      return refused(fmt::format("the weights have '{}', which this network does not have", printable(name)));
  return onnx;
}

}  // namespace tideline::zoo
