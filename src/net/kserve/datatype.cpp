#include "net/kserve/datatype.h"

#include <array>
#include <utility>

namespace tideline::kserve {
namespace {

constexpr std::array<std::pair<DType, std::string_view>, 14> kDatatypes = {{
    {DType::kBool, "BOOL"},
    {DType::kUint8, "UINT8"},
    {DType::kUint16, "UINT16"},
    {DType::kUint32, "UINT32"},
    {DType::kUint64, "UINT64"},
    {DType::kInt8, "INT8"},
    {DType::kInt16, "INT16"},
    {DType::kInt32, "INT32"},
    {DType::kInt64, "INT64"},
    {DType::kFloat16, "FP16"},
    {DType::kFloat32, "FP32"},
    {DType::kFloat64, "FP64"},
    {DType::kBfloat16, "BF16"},
    {DType::kString, "BYTES"},
}};

}  // namespace

std::string_view datatype_name(DType dtype) {
  for (const auto& [known, name] : kDatatypes)
    if (known == dtype) return name;
  return {};
}

DType parse_datatype(std::string_view name) {
  for (const auto& [dtype, known] : kDatatypes)
    if (known == name) return dtype;
  return DType::kUndefined;
}

}  // namespace tideline::kserve
