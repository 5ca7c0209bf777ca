#include "core/tensor/npy.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cstring>
#include <optional>

#include <fmt/format.h>

#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/tensor/npy_strings.h"
#include "core/tensor/strings.h"

namespace tideline {

namespace {

constexpr std::string_view kMagic("\x93NUMPY", 6);

struct NumpyType {
  std::string_view descr;
  DType dtype;
};
constexpr std::array<NumpyType, 14> kNumpyTypes{{{"<f4", DType::kFloat32},
                                                 {"<f2", DType::kFloat16},
                                                 {"<f8", DType::kFloat64},
                                                 {"|u1", DType::kUint8},
                                                 {"|i1", DType::kInt8},
                                                 {"<u2", DType::kUint16},
                                                 {"<i2", DType::kInt16},
                                                 {"<u4", DType::kUint32},
                                                 {"<i4", DType::kInt32},
                                                 {"<u8", DType::kUint64},
                                                 {"<i8", DType::kInt64},
                                                 {"|b1", DType::kBool},
                                                 {"<c8", DType::kComplex64},
                                                 {"<c16", DType::kComplex128}}};

Error corrupt(std::string_view reason) { return Error{ErrorCode::kCorrupt, fmt::format("damaged file: {}", reason)}; }

// The header is a Python dictionary of three known keys: text, truth values and a tuple of whole numbers are all there is in it.
class HeaderReader {
 public:
  explicit HeaderReader(std::string_view text) : text_(text) {}

  bool take(char c) {
    skip_space();
    if (at_ >= text_.size() || text_[at_] != c) return false;
    ++at_;
    return true;
  }
  std::optional<std::string_view> quoted() {
    skip_space();
    if (at_ >= text_.size() || (text_[at_] != '\'' && text_[at_] != '"')) return std::nullopt;
    const std::size_t end = text_.find(text_[at_], at_ + 1);
    if (end == std::string_view::npos) return std::nullopt;
    const std::string_view inside = text_.substr(at_ + 1, end - at_ - 1);
    at_ = end + 1;
    return inside;
  }
  std::optional<bool> truth() {
    skip_space();
    for (const std::string_view word : {"True", "False"})
      if (text_.substr(at_, word.size()) == word) {
        at_ += word.size();
        return word == "True";
      }
    return std::nullopt;
  }
  std::optional<std::vector<std::int64_t>> tuple() {
    if (!take('(')) return std::nullopt;
    std::vector<std::int64_t> numbers;
    while (!take(')')) {
      skip_space();
      std::int64_t number = 0;
      const auto [end, status] = std::from_chars(text_.data() + at_, text_.data() + text_.size(), number);
      if (status != std::errc() || number < 0 || numbers.size() >= limits::kTensorRankMax) return std::nullopt;
      at_ = static_cast<std::size_t>(end - text_.data());
      if (at_ < text_.size() && text_[at_] == 'L') ++at_;  // Python 2 wrote 3L
      numbers.push_back(number);
      if (take(',')) continue;
      if (!take(')')) return std::nullopt;
      break;
    }
    return numbers;
  }
  bool at_end() {
    skip_space();
    return at_ == text_.size();
  }

 private:
  void skip_space() {
    while (at_ < text_.size() && (text_[at_] == ' ' || text_[at_] == '\n' || text_[at_] == '\t')) ++at_;
  }
  std::string_view text_;
  std::size_t at_ = 0;
};

struct Header {
  std::optional<std::string_view> descr;
  std::optional<bool> fortran_order;
  std::optional<std::vector<std::int64_t>> shape;
};

Result<Header> parse_header(std::string_view text) {
  HeaderReader reader(text);
  Header header;
  if (!reader.take('{')) return corrupt("its header is not a dictionary");
  while (!reader.take('}')) {
    const auto key = reader.quoted();
    if (!key || !reader.take(':')) return corrupt("its header is missing a key");
    bool is_read = false;
    if (*key == "descr" && !header.descr) {
      header.descr = reader.quoted();
      if (!header.descr) return Error{ErrorCode::kUnsupported, "records are not supported; save one plain array"};
      is_read = true;
    } else if (*key == "fortran_order" && !header.fortran_order) {
      header.fortran_order = reader.truth();
      is_read = header.fortran_order.has_value();
    } else if (*key == "shape" && !header.shape) {
      header.shape = reader.tuple();
      is_read = header.shape.has_value();
    }
    if (!is_read) return corrupt(fmt::format("its header's '{}' is not understood", printable(*key)));
    if (reader.take(',')) continue;
    if (!reader.take('}')) return corrupt("its header does not end");
    break;
  }
  if (!reader.at_end()) return corrupt("something follows its header's dictionary");
  if (!header.descr || !header.fortran_order || !header.shape) return corrupt("its header lacks descr, fortran_order or shape");
  return header;
}

struct Elements {
  DType dtype = DType::kUndefined;
  bool big_endian = false;
  std::optional<NpyText> text = {};
};

Result<Elements> elements_of(std::string_view descr) {
  if (const auto text = npy_text_type(descr)) return Elements{DType::kString, descr.starts_with('>'), text};
  for (const NumpyType& type : kNumpyTypes) {
    if (type.descr == descr) return Elements{type.dtype, false};
    if (descr.starts_with('>') && type.descr[0] == '<' && descr.substr(1) == type.descr.substr(1))
      return Elements{type.dtype, true};
    // One byte has no order; NumPy accepts any mark there.
    if (type.descr[0] == '|' && descr.size() == 3 && descr.substr(1) == type.descr.substr(1)) return Elements{type.dtype, false};
  }
  return Error{ErrorCode::kUnsupported, fmt::format("elements of type '{}' are not supported; save numbers, booleans or text: "
                                                    "numpy.save(FILE, x.astype('float32')), or x.astype(str)",
                                                    printable(descr))};
}

// What stands before the numbers.
struct NpyStart {
  TensorSpec spec;
  std::size_t bytes = 0;  // of all that
  Bytes data_bytes = 0;
  bool big_endian = false;
  bool fortran_order = false;  // the first dimension counts fastest
  std::optional<NpyText> text = {};
};

// The two halves of a complex number are numbers of their own.
std::size_t number_bytes(DType dtype) {
  const bool is_pair = dtype == DType::kComplex64 || dtype == DType::kComplex128;
  return element_bytes(dtype) / (is_pair ? 2 : 1);
}

void swap_bytes(Buffer& data, std::size_t width) {
  for (std::size_t i = 0; i + width <= data.size(); i += width) std::reverse(data.data() + i, data.data() + i + width);
}

// Of `shape`, whose elements of `width` bytes lie with the first dimension counting fastest.
Buffer in_c_order(const Buffer& data, const std::vector<std::int64_t>& shape, std::size_t width) {
  Buffer made(data.size());
  std::vector<std::size_t> steps;
  std::size_t step = width;
  for (const std::int64_t dim : shape) {
    steps.push_back(step);
    step *= static_cast<std::size_t>(dim);
  }
  std::vector<std::int64_t> at(shape.size(), 0);
  std::size_t from = 0;
  for (std::size_t to = 0; to < data.size(); to += width) {
    std::memcpy(made.data() + to, data.data() + from, width);
    for (std::size_t d = shape.size(); d-- > 0;) {
      from += steps[d];
      if (++at[d] < shape[d]) break;
      from -= steps[d] * static_cast<std::size_t>(shape[d]);
      at[d] = 0;
    }
  }
  return made;
}

// Nothing: `bytes` end before they have said it.
Result<std::optional<NpyStart>> parse_start(std::string_view bytes) {
  const std::size_t known = std::min(bytes.size(), kMagic.size());
  if (bytes.substr(0, known) != kMagic.substr(0, known))
    return corrupt("it does not begin with the .npy signature" + mistaken_for(bytes));
  if (bytes.size() < 10) return std::optional<NpyStart>();
  const auto byte = [&](std::size_t i) { return static_cast<std::size_t>(static_cast<unsigned char>(bytes[i])); };
  const std::size_t version = byte(6);
  if (version < 1 || version > 3)
    return Error{ErrorCode::kUnsupported, fmt::format("version {} of the format is not supported (1 to 3 are)", version)};
  std::size_t start = 10;
  std::size_t header_bytes = byte(8) | byte(9) << 8;
  if (version >= 2) {
    start = 12;
    if (bytes.size() < start) return std::optional<NpyStart>();
    header_bytes |= byte(10) << 16 | byte(11) << 24;
  }
  if (header_bytes > limits::kNpyHeaderBytesMax) return corrupt("its header is too long");
  if (header_bytes > bytes.size() - start) return std::optional<NpyStart>();
  TIDELINE_TRY(Header header, parse_header(bytes.substr(start, header_bytes)));
  NpyStart found{.spec = {}, .bytes = start + header_bytes};
  TIDELINE_TRY(const Elements elements, elements_of(*header.descr));
  found.spec.dtype = elements.dtype;
  found.big_endian = elements.big_endian;
  found.spec.shape = std::move(*header.shape);
  found.fortran_order = *header.fortran_order && found.spec.shape.size() > 1;
  found.text = elements.text;
  if (found.text) {
    TIDELINE_TRY(const std::size_t count, string_count(found.spec.shape));
    found.data_bytes = count * found.text->width();
  } else {
    TIDELINE_TRY(found.data_bytes, byte_size(found.spec.dtype, found.spec.shape));
  }
  return std::optional(std::move(found));
}

std::string npy_file(std::string_view descr, const std::vector<std::int64_t>& dims, std::span<const std::byte> data) {
  std::string shape;
  for (const std::int64_t dim : dims) shape += fmt::format("{},", dim);
  std::string header = fmt::format("{{'descr': '{}', 'fortran_order': False, 'shape': ({}), }}", descr, shape);
  // The numbers start at a multiple of 64, and the header ends in a new line.
  const std::size_t unpadded = kMagic.size() + 4 + header.size() + 1;
  header.append((64 - unpadded % 64) % 64, ' ');
  header += '\n';
  std::string out(kMagic);
  out += '\x01';
  out += '\x00';
  out += static_cast<char>(header.size() & 0xff);
  out += static_cast<char>(header.size() >> 8);
  out += header;
  out.append(reinterpret_cast<const char*>(data.data()), data.size());
  return out;
}

}  // namespace

Result<Tensor> parse_npy(std::string_view bytes, std::string_view tensor_name) {
  TIDELINE_TRY(auto start, parse_start(bytes));
  if (!start) return corrupt("it ends early");
  Tensor tensor;
  tensor.spec = std::move(start->spec);
  tensor.spec.name = tensor_name;
  const std::string_view data = bytes.substr(start->bytes);
  if (data.size() != start->data_bytes)
    return corrupt(fmt::format("{} needs {} bytes, the file holds {}", describe(tensor.spec), start->data_bytes, data.size()));
  tensor.data = Buffer::copy_of(std::as_bytes(std::span(data)));
  const std::optional<NpyText>& text = start->text;
  if (start->big_endian) swap_bytes(tensor.data, text ? text->unit_bytes : number_bytes(tensor.spec.dtype));
  if (start->fortran_order)
    tensor.data = in_c_order(tensor.data, tensor.spec.shape, text ? text->width() : element_bytes(tensor.spec.dtype));
  if (text) {
    TIDELINE_TRY(tensor.data, strings_from_npy(tensor.data.span(), *text));
  }
  return tensor;
}

Result<std::optional<Bytes>> npy_bytes(std::string_view bytes) {
  TIDELINE_TRY(const auto start, parse_start(bytes));
  if (!start) return std::optional<Bytes>();
  return std::optional<Bytes>(start->bytes + start->data_bytes);
}

Result<std::optional<TensorSpec>> npy_spec(std::string_view bytes) {
  TIDELINE_TRY(auto start, parse_start(bytes));
  if (!start) return std::optional<TensorSpec>();
  return std::optional(std::move(start->spec));
}

Result<std::string> write_npy(const TensorView& tensor) {
  if (tensor.spec->dtype == DType::kString) {
    TIDELINE_TRY(const NpyStrings strings, strings_to_npy(tensor));
    return npy_file(strings.descr, tensor.spec->shape, std::as_bytes(std::span(strings.data)));
  }
  std::string_view descr;
  for (const NumpyType& type : kNumpyTypes)
    if (type.dtype == tensor.spec->dtype) descr = type.descr;
  if (descr.empty())
    return Error{ErrorCode::kUnsupported, fmt::format("NumPy has no elements of type {}", to_string(tensor.spec->dtype))};
  TIDELINE_TRY(const Bytes expected, byte_size(tensor.spec->dtype, tensor.spec->shape));
  if (expected != tensor.bytes.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} needs {} bytes, got {}", describe(*tensor.spec), expected, tensor.bytes.size())};
  return npy_file(descr, tensor.spec->shape, tensor.bytes);
}

}  // namespace tideline
