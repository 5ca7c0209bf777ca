#include "net/kserve/tensor_json.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstring>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/check.h"
#include "core/base/limits.h"
#include "core/base/number.h"
#include "core/base/text.h"
#include "core/tensor/half.h"
#include "core/tensor/strings.h"
#include "net/kserve/datatype.h"

namespace tideline::kserve {
namespace {

// Elements without a type in C++.
enum class Bool : std::uint8_t {};
enum class Float16 : std::uint16_t {};
enum class Bfloat16 : std::uint16_t {};

// Calls `use` with a value of the element's type.
template <typename Use>
auto with_element_type(DType dtype, const Use& use) {
  switch (dtype) {
    case DType::kBool: return use(Bool{});
    case DType::kUint8: return use(std::uint8_t{});
    case DType::kUint16: return use(std::uint16_t{});
    case DType::kUint32: return use(std::uint32_t{});
    case DType::kUint64: return use(std::uint64_t{});
    case DType::kInt8: return use(std::int8_t{});
    case DType::kInt16: return use(std::int16_t{});
    case DType::kInt32: return use(std::int32_t{});
    case DType::kInt64: return use(std::int64_t{});
    case DType::kFloat16: return use(Float16{});
    case DType::kBfloat16: return use(Bfloat16{});
    case DType::kFloat64: return use(double{});
    default: TIDELINE_CHECK(dtype == DType::kFloat32); return use(float{});
  }
}

template <typename T>
bool parse_whole_token(std::string_view token, T& value) {
  const auto [end, code] = std::from_chars(token.data(), token.data() + token.size(), value);
  return code == std::errc() && end == token.data() + token.size();
}

bool parse_element(std::string_view token, double& value) { return parse_whole_token(token, value); }

bool parse_element(std::string_view token, float& value) {
  // Halfway between the largest float and 2^128: from here on a value rounds to infinity.
  constexpr double kFloatOverflow = 0x1.ffffffp127;
  if (parse_whole_token(token, value)) return true;
  // Values that underflow become zero.
  double wide = 0;
  if (!parse_whole_token(token, wide) || std::abs(wide) >= kFloatOverflow) return false;
  value = static_cast<float>(wide);
  return true;
}

bool parse_element(std::string_view token, Float16& value) {
  float wide = 0;
  if (!parse_element(token, wide)) return false;
  const std::uint16_t bits = float16_from_float(wide);
  value = Float16{bits};
  return !std::isfinite(wide) || std::isfinite(float_from_float16(bits));
}

bool parse_element(std::string_view token, Bfloat16& value) {
  constexpr std::uint16_t kQuietNan = 0x7fc0;
  float wide = 0;
  if (!parse_element(token, wide)) return false;
  const auto wide_bits = std::bit_cast<std::uint32_t>(wide);
  // To the nearest, ties to even.
  const auto bits = std::isnan(wide) ? kQuietNan : static_cast<std::uint16_t>((wide_bits + 0x7fff + (wide_bits >> 16 & 1)) >> 16);
  value = Bfloat16{bits};
  return !std::isfinite(wide) || std::isfinite(float_from_bfloat16(bits));
}

bool parse_element(std::string_view token, Bool& value) {
  const bool is_true = token == "true" || token == "1";
  value = is_true ? Bool{1} : Bool{0};
  return is_true || token == "false" || token == "0";
}

template <std::integral T>
bool parse_element(std::string_view token, T& value) {
  if (parse_whole_token(token, value)) return true;
  // JSON does not tell 3 from 3.0.
  double real = 0;
  const std::optional<std::int64_t> whole = parse_whole_token(token, real) ? whole_number(real) : std::nullopt;
  if (!whole || !std::in_range<T>(*whole)) return false;
  value = static_cast<T>(*whole);
  return true;
}

// Reads numbers or booleans into a buffer.
class NumberReader {
 public:
  NumberReader(DType dtype, Buffer& data)
      : dtype_(dtype),
        data_(data.data()),
        element_bytes_(element_bytes(dtype)),
        parse_(with_element_type(dtype, []<typename T>(T) -> Parse {
          return [](std::string_view token, std::byte* out) {
            T value{};
            // Only floats take NaN.
            if (!parse_element(token, value) && !(token == "null" && parse_element("NaN", value))) return false;
            std::memcpy(out, &value, sizeof value);
            return true;
          };
        })) {}

  Status operator()(JsonReader& reader, std::size_t index) const {
    const JsonReader before = reader;
    if (parse_(reader.token(), data_ + index * element_bytes_)) return {};
    return before.expected(fmt::format("a value of type {}", datatype_name(dtype_)));
  }

 private:
  using Parse = bool (*)(std::string_view token, std::byte* out);
  const DType dtype_;
  std::byte* const data_;
  const std::size_t element_bytes_;
  const Parse parse_;
};

// Reads nested arrays, and learns their dimensions. `read_element` takes the reader and the element's index.
template <typename ReadElement>
class DataReader {
 public:
  DataReader(JsonReader& reader, const TensorSpec& spec, std::size_t wanted, ReadElement read_element)
      : reader_(reader), spec_(spec), wanted_(wanted), read_element_(std::move(read_element)) {}

  Status read() {
    TIDELINE_CHECK_OK(reader_.peek() == '[' || !spec_.shape.empty() ? read_array(0) : read_value());
    if (count_ != wanted_)
      return Error{ErrorCode::kInvalidArgument,
                   fmt::format("shape [{}] needs {} values, but data has {}", fmt::join(spec_.shape, ","), wanted_, count_)};
    std::vector<std::int64_t> nesting = dims_, shape = spec_.shape;
    std::erase(nesting, 1);
    std::erase(shape, 1);
    if (wanted_ == 0 || nesting.size() <= 1 || nesting == shape) return {};
    return Error{ErrorCode::kInvalidArgument, fmt::format("data is nested as [{}], but the shape is [{}]", fmt::join(dims_, ","),
                                                          fmt::join(spec_.shape, ","))};
  }

 private:
  Status read_array(std::size_t depth) {
    if (depth == limits::kTensorRankMax) return reader_.expected("a value, since a tensor has no more dimensions");
    if (!reader_.take('[')) return reader_.expected("an array");
    if (depth == dims_.size()) dims_.push_back(kUnknownDim);
    // The first array at each depth decides whether it holds values or arrays.
    const bool has_arrays = dims_[depth] == kUnknownDim ? reader_.peek() == '[' : depth + 1 < dims_.size();
    std::int64_t size = 0;
    if (!reader_.take(']')) {
      do {
        TIDELINE_CHECK_OK(has_arrays ? read_array(depth + 1) : read_value());
        ++size;
      } while (reader_.take(','));
      if (!reader_.take(']')) return reader_.expected("',' or ']'");
    }
    if (dims_[depth] != kUnknownDim && dims_[depth] != size)
      return Error{ErrorCode::kInvalidArgument, fmt::format("data is ragged: it has arrays of {} and {}", dims_[depth], size)};
    dims_[depth] = size;
    return {};
  }

  // Surplus values are only counted.
  Status read_value() { return count_++ < wanted_ ? read_element_(reader_, count_ - 1) : reader_.skip(); }

  JsonReader& reader_;
  const TensorSpec& spec_;
  const std::size_t wanted_;
  const ReadElement read_element_;
  std::size_t count_ = 0;
  std::vector<std::int64_t> dims_;  // by depth; kUnknownDim until the first array at that depth has ended
};

// False if the value was replaced.
template <typename T>
bool append_element(T value, std::string& out) {
  if constexpr (std::is_same_v<T, Bool>) {
    out += value == Bool{0} ? "false" : "true";
    return true;
  } else if constexpr (std::is_same_v<T, Float16>) {
    return append_element(float_from_float16(static_cast<std::uint16_t>(value)), out);
  } else if constexpr (std::is_same_v<T, Bfloat16>) {
    return append_element(float_from_bfloat16(static_cast<std::uint16_t>(value)), out);
  } else {
    std::array<char, 32> digits{};
    const std::string_view text(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr);
    if constexpr (std::is_floating_point_v<T>) {
      out += std::isfinite(value) ? text : "null";
      // Clients would read an integer, which has no negative zero and may overflow.
      if (std::isfinite(value) && text.find_first_of(".e") == std::string_view::npos) out += ".0";
      return std::isfinite(value);
    } else {
      out += text;
      return true;
    }
  }
}

}  // namespace

Result<Buffer> read_tensor_data(JsonReader& reader, const TensorSpec& spec) {
  const bool is_text = spec.dtype == DType::kString;
  TIDELINE_TRY(const Bytes bytes, least_byte_size(spec.dtype, spec.shape));
  const std::size_t count = bytes / (is_text ? kStringLengthBytes : element_bytes(spec.dtype));
  // A value takes at least a digit and a separator.
  if (count > reader.remaining() / 2)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("shape [{}] needs {} values, but data has fewer", fmt::join(spec.shape, ","), count)};
  if (is_text) {
    std::string strings;
    const auto read_string = [&strings](JsonReader& from, std::size_t /*index*/) -> Status {
      TIDELINE_TRY(const std::string element, from.string());
      return append_string(strings, element);
    };
    TIDELINE_CHECK_OK(DataReader(reader, spec, count, read_string).read());
    return Buffer::copy_of(std::as_bytes(std::span(strings)));
  }
  Buffer data(bytes);
  TIDELINE_CHECK_OK(DataReader(reader, spec, count, NumberReader(spec.dtype, data)).read());
  return data;
}

std::size_t append_tensor_data(const TensorView& tensor, std::string& out) {
  std::size_t replaced = 0;
  if (tensor.spec->dtype == DType::kString) {
    const std::vector<std::string_view> strings = strings_of(tensor).value();
    out += '[';
    for (const std::string_view& element : strings) {
      if (&element != strings.data()) out += ',';
      if (!is_utf8(element)) ++replaced;
      out += nlohmann::json(valid_utf8(element)).dump();
    }
    out += ']';
    return replaced;
  }
  out += '[';
  with_element_type(tensor.spec->dtype, [&]<typename T>(T value) {
    for (std::size_t at = 0; at + sizeof value <= tensor.bytes.size(); at += sizeof value) {
      if (at > 0) out += ',';
      std::memcpy(&value, tensor.bytes.data() + at, sizeof value);
      if (!append_element(value, out)) ++replaced;
    }
  });
  out += ']';
  return replaced;
}

}  // namespace tideline::kserve
