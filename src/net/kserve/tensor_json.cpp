#include "net/kserve/tensor_json.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <cstring>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/check.h"
#include "core/base/limits.h"
#include "core/base/number.h"
#include "core/base/text.h"
#include "core/tensor/half.h"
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

// Reads nested arrays into a buffer, and learns their dimensions.
class DataReader {
 public:
  DataReader(JsonReader& reader, const TensorSpec& spec, Buffer& data)
      : reader_(reader),
        spec_(spec),
        next_(data.data()),
        element_bytes_(element_bytes(spec.dtype)),
        wanted_(data.size() / element_bytes_),
        parse_(with_element_type(spec.dtype, []<typename T>(T) -> Parse {
          return [](std::string_view token, std::byte* out) {
            T value{};
            if (!parse_element(token, value)) return false;
            std::memcpy(out, &value, sizeof value);
            return true;
          };
        })) {}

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
  using Parse = bool (*)(std::string_view token, std::byte* out);

  Status read_array(std::size_t depth) {
    if (depth == limits::kTensorRankMax) return reader_.expected("a number, since a tensor has no more dimensions");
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

  Status read_value() {
    const JsonReader before = reader_;
    const std::string_view token = reader_.token();
    // Surplus values are only counted.
    const bool is_valid = count_ < wanted_ ? parse_(token, next_ + count_ * element_bytes_) : !token.empty();
    ++count_;
    return is_valid ? Status() : before.expected(fmt::format("a value of type {}", datatype_name(spec_.dtype)));
  }

  JsonReader& reader_;
  const TensorSpec& spec_;
  std::byte* const next_;
  const std::size_t element_bytes_;
  const std::size_t wanted_;
  const Parse parse_;
  std::size_t count_ = 0;
  std::vector<std::int64_t> dims_;  // by depth; kUnknownDim until the first array at that depth has ended
};

template <typename T>
void append_element(T value, std::string& out) {
  if constexpr (std::is_same_v<T, Bool>) {
    out += value == Bool{0} ? "false" : "true";
  } else if constexpr (std::is_same_v<T, Float16>) {
    append_element(float_from_float16(static_cast<std::uint16_t>(value)), out);
  } else if constexpr (std::is_same_v<T, Bfloat16>) {
    append_element(float_from_bfloat16(static_cast<std::uint16_t>(value)), out);
  } else {
    std::array<char, 32> digits{};
    const std::string_view text(digits.data(), std::to_chars(digits.data(), digits.data() + digits.size(), value).ptr);
    if constexpr (std::is_floating_point_v<T>) {
      out += std::isfinite(value) ? text : "null";
      // Clients would read an integer, which has no negative zero and may overflow.
      if (std::isfinite(value) && text.find_first_of(".e") == std::string_view::npos) out += ".0";
    } else {
      out += text;
    }
  }
}

}  // namespace

Result<Buffer> read_tensor_data(JsonReader& reader, const TensorSpec& spec) {
  TIDELINE_TRY(const Bytes bytes, byte_size(spec.dtype, spec.shape));
  // A value takes at least a digit and a separator.
  if (const Bytes count = bytes / element_bytes(spec.dtype); count > reader.remaining() / 2)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("shape [{}] needs {} values, but data has fewer", fmt::join(spec.shape, ","), count)};
  Buffer data(bytes);
  TIDELINE_CHECK_OK(DataReader(reader, spec, data).read());
  return data;
}

void append_tensor_data(const TensorView& tensor, std::string& out) {
  out += '[';
  with_element_type(tensor.spec->dtype, [&]<typename T>(T value) {
    for (std::size_t at = 0; at + sizeof value <= tensor.bytes.size(); at += sizeof value) {
      if (at > 0) out += ',';
      std::memcpy(&value, tensor.bytes.data() + at, sizeof value);
      append_element(value, out);
    }
  });
  out += ']';
}

}  // namespace tideline::kserve
