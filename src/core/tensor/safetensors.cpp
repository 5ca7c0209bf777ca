#include "core/tensor/safetensors.h"

#include <algorithm>
#include <array>
#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "core/base/file_text.h"
#include "core/base/json.h"
#include "core/base/text.h"

namespace tideline {

namespace {

constexpr std::size_t kLengthBytes = 8;
constexpr std::string_view kAboutTheFile = "__metadata__";

constexpr std::array<std::pair<std::string_view, DType>, 13> kStoredTypes{{{"F64", DType::kFloat64},
                                                                           {"F32", DType::kFloat32},
                                                                           {"F16", DType::kFloat16},
                                                                           {"BF16", DType::kBfloat16},
                                                                           {"I64", DType::kInt64},
                                                                           {"I32", DType::kInt32},
                                                                           {"I16", DType::kInt16},
                                                                           {"I8", DType::kInt8},
                                                                           {"U64", DType::kUint64},
                                                                           {"U32", DType::kUint32},
                                                                           {"U16", DType::kUint16},
                                                                           {"U8", DType::kUint8},
                                                                           {"BOOL", DType::kBool}}};

Error damaged(std::string_view reason) { return Error{ErrorCode::kCorrupt, fmt::format("damaged file: {}", reason)}; }

Result<std::uint64_t> size_or_place(const nlohmann::json& value, std::string_view name) {
  if (!value.is_number_unsigned())
    return damaged(fmt::format("a size or offset of '{}' is not a whole number of 0 or more", printable(name)));
  return value.get<std::uint64_t>();
}

Result<StoredTensor> read_entry(std::string_view name, const nlohmann::json& entry, std::string_view data) {
  const auto key = [&](const char* wanted) { return entry.is_object() ? entry.find(wanted) : entry.end(); };
  const auto dtype = key("dtype"), shape = key("shape"), offsets = key("data_offsets");
  if (!entry.is_object() || dtype == entry.end() || !dtype->is_string() || shape == entry.end() || !shape->is_array() ||
      offsets == entry.end() || !offsets->is_array() || offsets->size() != 2)
    return damaged(fmt::format("'{}' lacks dtype, shape or data_offsets", printable(name)));
  StoredTensor tensor;
  for (const nlohmann::json& value : *shape) {
    TIDELINE_TRY(const std::uint64_t dim, size_or_place(value, name));
    if (!std::in_range<std::int64_t>(dim)) return damaged(fmt::format("'{}' is too large", printable(name)));
    tensor.shape.push_back(static_cast<std::int64_t>(dim));
  }
  TIDELINE_TRY(const std::uint64_t begin, size_or_place((*offsets)[0], name));
  TIDELINE_TRY(const std::uint64_t end, size_or_place((*offsets)[1], name));
  if (begin > end || end > data.size()) return damaged(fmt::format("'{}' lies outside of the file", printable(name)));
  tensor.bytes = data.substr(begin, end - begin);
  const auto type = std::find_if(kStoredTypes.begin(), kStoredTypes.end(),
                                 [&](const auto& known) { return known.first == dtype->get_ref<const std::string&>(); });
  if (type == kStoredTypes.end()) return tensor;
  tensor.dtype = type->second;
  TIDELINE_TRY(const Bytes bytes, byte_size(tensor.dtype, tensor.shape));
  if (bytes != tensor.bytes.size())
    return damaged(fmt::format("'{}' has {} bytes where its shape needs {}", printable(name), tensor.bytes.size(), bytes));
  return tensor;
}

}  // namespace

Result<StoredTensors> parse_safetensors(std::string_view file) {
  // A header in JSON follows the length.
  const bool has_header = file.size() > kLengthBytes && file[kLengthBytes] == '{';
  if (!has_header) return damaged("it has no header" + mistaken_for(file));
  std::uint64_t header_bytes = 0;
  for (std::size_t i = kLengthBytes; i-- > 0;) header_bytes = header_bytes << 8 | static_cast<unsigned char>(file[i]);
  if (header_bytes > file.size() - kLengthBytes) return damaged("its header is longer than the file");
  const std::string_view data = file.substr(kLengthBytes + header_bytes);
  auto header = parse_json(file.substr(kLengthBytes, header_bytes), "its header");
  if (!header) return damaged(header.error().message);
  if (!header->is_object()) return damaged("its header is not an object");

  StoredTensors tensors;
  std::uint64_t held = 0;
  for (const auto& [name, entry] : header->items()) {
    if (name == kAboutTheFile) continue;
    TIDELINE_TRY(StoredTensor tensor, read_entry(name, entry, data));
    held += tensor.bytes.size();
    tensors.emplace(name, std::move(tensor));
  }
  if (held != data.size()) return damaged(fmt::format("its tensors have {} bytes of {}", held, data.size()));
  return tensors;
}

}  // namespace tideline
