#include "core/tensor/strings.h"

#include <algorithm>
#include <cstring>

#include <fmt/format.h>

#include "core/base/characters.h"

namespace tideline {
namespace {

Error bad_data(const TensorSpec& spec, std::string_view why) {
  return {ErrorCode::kInvalidArgument, fmt::format("{} {}", describe(spec), why)};
}

template <typename Use>
Status for_each_string(const TensorView& tensor, const Use& use) {
  TIDELINE_TRY(const std::size_t count, string_count(tensor.spec->shape));
  std::string_view rest(reinterpret_cast<const char*>(tensor.bytes.data()), tensor.bytes.size());
  for (std::size_t i = 0; i < count; ++i) {
    std::uint32_t length = 0;
    if (rest.size() >= sizeof length) std::memcpy(&length, rest.data(), sizeof length);
    if (rest.size() < sizeof length + length)
      return bad_data(*tensor.spec, fmt::format("ends within element {}; each is a 4-byte length and that many bytes", i));
    use(rest.substr(sizeof length, length));
    rest.remove_prefix(sizeof length + length);
  }
  if (!rest.empty()) return bad_data(*tensor.spec, fmt::format("has {} bytes after its last element", rest.size()));
  return {};
}

}  // namespace

Result<std::size_t> string_count(std::span<const std::int64_t> shape) {
  TIDELINE_TRY(const Bytes count, byte_size(DType::kUint8, shape));
  if (count > kStringElementsMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a tensor has {} strings, above the limit of {}", count, kStringElementsMax)};
  return static_cast<std::size_t>(count);
}

Result<Bytes> least_byte_size(DType dtype, std::span<const std::int64_t> shape) {
  if (dtype != DType::kString) return byte_size(dtype, shape);
  TIDELINE_TRY(const std::size_t count, string_count(shape));
  return Bytes{count * kStringLengthBytes};
}

Status check_tensor_data(const TensorView& tensor) {
  if (tensor.spec->dtype == DType::kString) return for_each_string(tensor, [](std::string_view) {});
  TIDELINE_TRY(const Bytes bytes, byte_size(tensor.spec->dtype, tensor.spec->shape));
  if (bytes == tensor.bytes.size()) return {};
  return bad_data(*tensor.spec, fmt::format("has {} bytes, its shape needs {}", tensor.bytes.size(), bytes));
}

Result<std::vector<std::string_view>> strings_of(const TensorView& tensor) {
  std::vector<std::string_view> strings;
  TIDELINE_CHECK_OK(for_each_string(tensor, [&](std::string_view element) { strings.push_back(element); }));
  return strings;
}

Status append_string(std::string& data, std::string_view element) {
  if (data.size() + kStringLengthBytes + element.size() > kStringTensorBytesMax)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the strings of a tensor are larger than the limit of {}", format_bytes(kStringTensorBytesMax))};
  const auto length = static_cast<std::uint32_t>(element.size());
  data.append(reinterpret_cast<const char*>(&length), sizeof length).append(element);
  return {};
}

Result<Buffer> pack_strings(std::span<const std::string_view> elements) {
  std::string data;
  for (const std::string_view element : elements) TIDELINE_CHECK_OK(append_string(data, element));
  return Buffer::copy_of(std::as_bytes(std::span(data)));
}

std::string valid_utf8(std::string_view text) {
  std::string valid;
  for (std::size_t at = 0; at < text.size();) {
    const std::size_t length = utf8_length(text, at);
    valid += length > 0 ? text.substr(at, length) : "\xef\xbf\xbd";
    at += std::max<std::size_t>(length, 1);
  }
  return valid;
}

}  // namespace tideline
