#include "net/kserve/infer_request.h"

#include <algorithm>
#include <array>
#include <charconv>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/base64.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/tensor/strings.h"
#include "net/kserve/datatype.h"
#include "net/kserve/json_reader.h"
#include "net/kserve/tensor_json.h"

namespace tideline::kserve {
namespace {

// Of inputs, and of requested outputs. Large language models have a few hundred.
constexpr std::size_t kRequestTensorsMax = 4096;
// Of one tensor. On its way through the engine a short string takes many times its bytes, which the limits on bodies do not
// count.
constexpr std::size_t kRequestStringsMax = 131'072;

Error invalid(std::string message) { return {ErrorCode::kInvalidArgument, std::move(message)}; }

// `value` is at the parameter's value. Generated clients send the defaults, which ask for nothing.
Status refuse_extension(std::string_view parameter, JsonReader value) {
  constexpr std::array<std::string_view, 6> kRefused = {"classification", "shared_memory_region", "sequence_id",
                                                        "sequence_start", "sequence_end",         "priority"};
  if (std::ranges::find(kRefused, parameter) == kRefused.end()) return {};
  if (const std::string_view token = value.token(); token == "0" || token == "false") return {};
  return invalid(fmt::format("the parameter '{}' is not supported", parameter));
}

// Calls `member` for each of `keys` that is present and not null; refuses duplicates, and skips other keys.
Status read_members(JsonReader& reader, std::initializer_list<std::string_view> keys,
                    const std::function<Status(std::string_view key)>& member, bool is_parameters = false) {
  std::uint32_t seen = 0;
  return reader.object([&](const std::string& key) -> Status {
    if (reader.take_null()) return {};
    if (is_parameters) TIDELINE_CHECK_OK(refuse_extension(key, reader));
    const auto* const known = std::ranges::find(keys, key);
    if (known == keys.end()) return reader.skip();
    const std::uint32_t bit = 1U << (known - keys.begin());
    if ((seen & bit) != 0) return invalid(fmt::format("the key '{}' appears twice", key));
    seen |= bit;
    return member(*known);
  });
}

Status read_parameters(JsonReader& reader, std::initializer_list<std::string_view> keys,
                       const std::function<Status(std::string_view key)>& member) {
  return read_members(reader, keys, member, true);
}

Result<Buffer> decode_base64(std::string_view text) {
  const std::optional<std::string> bytes = from_base64(text);
  if (!bytes) return invalid("a file in JSON must be base64");
  return Buffer::copy_of(std::as_bytes(std::span(*bytes)));
}

Status check_string_count(const TensorSpec& spec) {
  if (spec.dtype != DType::kString) return {};
  TIDELINE_TRY(const std::size_t count, string_count(spec.shape));
  if (count <= kRequestStringsMax) return {};
  return invalid(fmt::format("it has {} strings, above the limit of {}: send several requests", count, kRequestStringsMax));
}

Result<Buffer> read_json_data(JsonReader& reader, const TensorSpec& spec) {
  TIDELINE_CHECK_OK(check_string_count(spec));
  return read_tensor_data(reader, spec);
}

Result<Buffer> read_binary_data(std::string_view bytes, const TensorSpec& spec) {
  TIDELINE_CHECK_OK(check_string_count(spec));
  if (spec.dtype == DType::kString) {
    TIDELINE_CHECK_OK(check_tensor_data({&spec, std::as_bytes(std::span(bytes))}));
    return Buffer::copy_of(std::as_bytes(std::span(bytes)));
  }
  TIDELINE_TRY(const Bytes wanted, byte_size(spec.dtype, spec.shape));
  if (wanted != bytes.size())
    return invalid(fmt::format("{} [{}] needs {} bytes, but the binary data has {}", datatype_name(spec.dtype),
                               fmt::join(spec.shape, ","), wanted, bytes.size()));
  if (spec.dtype == DType::kBool && bytes.find_first_not_of(std::string_view("\0\1", 2)) != std::string_view::npos)
    return invalid("the bytes of a BOOL tensor must be 0 or 1");
  return Buffer::copy_of(std::as_bytes(std::span(bytes)));
}

// Reads one element of "inputs", whose keys may come in any order.
class InputReader {
 public:
  // Consumes its part of `binary`, or adds its name to `json_inputs`.
  InputReader(JsonReader& reader, std::string_view& binary, std::vector<std::string>& json_inputs)
      : reader_(reader), binary_(binary), json_inputs_(json_inputs) {}

  Result<Tensor> read() {
    Status status = read_members(reader_, {"name", "shape", "datatype", "parameters", "data"},
                                 [this](std::string_view key) { return read_member(key); });
    if (status) status = finish();
    if (status) return std::move(tensor_);
    const std::string& message = status.error().message;
    return invalid(has_name_ ? fmt::format("input '{}': {}", printable(tensor_.spec.name), message) : "inputs: " + message);
  }

 private:
  Status read_member(std::string_view key) {
    TensorSpec& spec = tensor_.spec;
    if (key == "name") {
      TIDELINE_TRY(spec.name, reader_.string());
      has_name_ = true;
    } else if (key == "shape") {
      has_shape_ = true;
      return reader_.array([this] { return read_dimension(); });
    } else if (key == "datatype") {
      TIDELINE_TRY(const std::string name, reader_.string());
      spec.dtype = parse_datatype(name);
      if (spec.dtype == DType::kUndefined)
        return invalid(
            fmt::format("unknown datatype '{}'; the protocol has FP32, INT64, UINT8, BOOL and so on", printable(name)));
    } else if (key == "parameters") {
      return read_parameters(reader_, {"binary_data_size"}, [this](std::string_view) -> Status {
        TIDELINE_TRY(binary_size_, reader_.integer());
        return {};
      });
    } else if (has_shape_ && spec.dtype != DType::kUndefined) {
      has_data_ = true;
      TIDELINE_TRY(tensor_.data, read_json_data(reader_, spec));
    } else {
      has_data_ = true;
      deferred_data_ = reader_;
      return reader_.skip();
    }
    return {};
  }

  Status read_dimension() {
    TIDELINE_TRY(const std::int64_t dim, reader_.integer());
    if (dim < 0) return invalid(fmt::format("the shape has a dimension of {}; a request gives the actual sizes", dim));
    if (tensor_.spec.shape.size() == limits::kTensorRankMax)
      return invalid(fmt::format("the shape has more than {} dimensions", limits::kTensorRankMax));
    tensor_.spec.shape.push_back(dim);
    return {};
  }

  Status finish() {
    if (!has_name_) return invalid("'name' is missing");
    if (!has_shape_) return invalid("'shape' is missing");
    if (tensor_.spec.dtype == DType::kUndefined) return invalid("'datatype' is missing");
    if (has_data_ && binary_size_) return invalid("it has both 'data' and 'binary_data_size'");
    if (!has_data_ && !binary_size_) return invalid("'data' is missing");
    if (deferred_data_) {
      TIDELINE_TRY(tensor_.data, read_json_data(*deferred_data_, tensor_.spec));
    }
    if (!binary_size_) {
      json_inputs_.push_back(tensor_.spec.name);
      return {};
    }
    const auto size = static_cast<std::uint64_t>(*binary_size_);
    if (size > binary_.size())
      return invalid(fmt::format("binary_data_size is {}, but {} bytes are left after the JSON, whose length {} gives",
                                 *binary_size_, binary_.size(), kHeaderLength));
    TIDELINE_TRY(tensor_.data, read_binary_data(binary_.substr(0, size), tensor_.spec));
    binary_.remove_prefix(size);
    return {};
  }

  JsonReader& reader_;
  std::string_view& binary_;
  std::vector<std::string>& json_inputs_;
  Tensor tensor_;
  bool has_name_ = false, has_shape_ = false, has_data_ = false;
  std::optional<JsonReader> deferred_data_;  // at data that came before its shape or type
  std::optional<std::int64_t> binary_size_;
};

Result<RequestedOutput> read_requested_output(JsonReader& reader) {
  std::optional<std::string> name;
  std::optional<bool> is_binary;
  TIDELINE_CHECK_OK(read_members(reader, {"name", "parameters"}, [&](std::string_view key) -> Status {
    if (key == "parameters")
      return read_parameters(reader, {"binary_data"}, [&](std::string_view) -> Status {
        TIDELINE_TRY(is_binary, reader.boolean());
        return {};
      });
    TIDELINE_TRY(name, reader.string());
    return {};
  }));
  if (!name) return invalid("outputs: 'name' is missing");
  return RequestedOutput{std::move(*name), is_binary};
}

Status read_request_parameters(JsonReader& reader, InferRequest& request) {
  return read_parameters(reader, {"binary_data_output", "timeout"}, [&](std::string_view key) -> Status {
    if (key == "binary_data_output") {
      TIDELINE_TRY(request.has_binary_outputs, reader.boolean());
      return {};
    }
    TIDELINE_TRY(const std::int64_t microseconds, reader.integer());
    if (microseconds < 0) return invalid("the parameter 'timeout' is in microseconds, and must not be negative");
    if (microseconds > 0) request.timeout = Millis(static_cast<double>(microseconds) / 1e3);
    return {};
  });
}

template <typename Item, typename Read>
Status read_list(JsonReader& reader, std::string_view key, std::vector<Item>& items, const Read& read) {
  return reader.array([&]() -> Status {
    if (items.size() == kRequestTensorsMax) return invalid(fmt::format("there are more than {} {}", kRequestTensorsMax, key));
    TIDELINE_TRY(Item item, read());
    items.push_back(std::move(item));
    return {};
  });
}

// The position of `name`, or an error that lists the names. `kind`: "input" or "output".
Result<std::size_t> declared_position(const std::vector<TensorSpec>& declared, const std::string& name, std::string_view kind) {
  const auto found = std::ranges::find(declared, name, &TensorSpec::name);
  if (found != declared.end()) return static_cast<std::size_t>(found - declared.begin());
  std::vector<std::string_view> names;
  for (const TensorSpec& spec : declared) names.emplace_back(spec.name);
  return invalid(fmt::format("the model has no {0} '{1}'; its {0}s are: {2}", kind, printable(name),
                             printable(fmt::format("{}", fmt::join(names, ", ")), 400)));
}

Status check_against(const TensorSpec& declared, const TensorSpec& given) {
  if (given.dtype != declared.dtype)
    return invalid(fmt::format("input '{}' must be {}, not {}", printable(given.name), datatype_name(declared.dtype),
                               datatype_name(given.dtype)));
  const auto agrees = [](std::int64_t wanted, std::int64_t dim) { return wanted == kUnknownDim || wanted == dim; };
  if (!has_rank(declared.shape) || std::ranges::equal(declared.shape, given.shape, agrees)) return {};
  return invalid(fmt::format("input '{}' must have the shape [{}], not [{}]", printable(given.name),
                             fmt::join(declared.shape, ","), fmt::join(given.shape, ",")));
}

}  // namespace

Result<InferRequest> parse_infer_request(std::string_view body, std::string_view header_length) {
  std::size_t json_bytes = body.size();
  if (!header_length.empty()) {
    const char* const last = header_length.data() + header_length.size();
    if (const auto [end, code] = std::from_chars(header_length.data(), last, json_bytes);
        code != std::errc() || end != last || json_bytes > body.size())
      return invalid(fmt::format("{} is '{}', but the body has {} bytes", kHeaderLength, printable(header_length), body.size()));
  }
  JsonReader reader(body.substr(0, json_bytes));
  std::string_view binary = body.substr(json_bytes);
  InferRequest request;
  bool has_inputs = false;
  TIDELINE_CHECK_OK(read_members(reader, {"id", "parameters", "inputs", "outputs"}, [&](std::string_view key) -> Status {
    if (key == "parameters") return read_request_parameters(reader, request);
    if (key == "outputs") return read_list(reader, key, request.outputs, [&] { return read_requested_output(reader); });
    if (key == "id") {
      TIDELINE_TRY(request.id, reader.string());
      return {};
    }
    has_inputs = true;
    return read_list(reader, key, request.inputs, [&] { return InputReader(reader, binary, request.json_inputs).read(); });
  }));
  reader.peek();
  if (reader.remaining() > 0) return reader.expected("nothing more");
  if (!has_inputs) return invalid("the request has no 'inputs'");
  if (!binary.empty()) return invalid(fmt::format("{} bytes of binary data belong to no input", binary.size()));
  return request;
}

Result<InferRequest> raw_infer_request(std::string_view body, const std::vector<TensorSpec>& declared) {
  if (declared.size() != 1 || !has_rank(declared[0].shape) || std::ranges::count(declared[0].shape, kUnknownDim) > 1)
    return invalid("a raw binary request needs a model with one input, and at most one variable dimension");
  TensorSpec spec = declared[0];
  if (const auto open = std::ranges::find(spec.shape, kUnknownDim); open != spec.shape.end()) {
    *open = 1;
    if (const auto step = byte_size(spec.dtype, spec.shape); step && *step > 0)
      *open = static_cast<std::int64_t>(body.size() / *step);
  }
  // As in Triton, the body is one string without its length.
  if (spec.dtype == DType::kString) {
    std::ranges::replace(spec.shape, kUnknownDim, 1);
    if (std::ranges::count(spec.shape, 1) != std::ssize(spec.shape))
      return invalid("a raw binary request needs a BYTES input of one element");
  }
  Result<Buffer> data = spec.dtype == DType::kString ? pack_strings({&body, 1}) : read_binary_data(body, spec);
  if (!data) return invalid(data.error().message);
  InferRequest request{.has_binary_outputs = true};
  request.inputs.push_back({std::move(spec), std::move(*data)});
  return request;
}

Result<Buffer> file_in(const Tensor& input, bool is_json) {
  TIDELINE_TRY(const std::vector<std::string_view> elements, strings_of(view(input)));
  if (elements.size() != 1)
    return invalid(fmt::format("input '{}' must have exactly one element, an image or a WAV file", printable(input.spec.name)));
  return is_json ? decode_base64(elements[0]) : Buffer::copy_of(std::as_bytes(std::span(elements[0])));
}

Result<std::vector<Tensor>> arrange_inputs(std::vector<Tensor> given, const std::vector<TensorSpec>& declared) {
  std::vector<Tensor> arranged(declared.size());
  for (Tensor& tensor : given) {
    TIDELINE_TRY(const std::size_t position, declared_position(declared, tensor.spec.name, "input"));
    if (arranged[position].spec.dtype != DType::kUndefined)
      return invalid(fmt::format("input '{}' is given twice", printable(tensor.spec.name)));
    TIDELINE_CHECK_OK(check_against(declared[position], tensor.spec));
    arranged[position] = std::move(tensor);
  }
  for (std::size_t i = 0; i < declared.size(); ++i)
    if (arranged[i].spec.dtype == DType::kUndefined)
      return invalid(fmt::format("input '{}' is missing", printable(declared[i].name)));
  return arranged;
}

Result<std::vector<SelectedOutput>> select_outputs(const InferRequest& request, const std::vector<TensorSpec>& declared) {
  std::vector<SelectedOutput> selected;
  for (std::size_t i = 0; request.outputs.empty() && i < declared.size(); ++i)
    selected.push_back({i, request.has_binary_outputs});
  for (const RequestedOutput& output : request.outputs) {
    TIDELINE_TRY(const std::size_t position, declared_position(declared, output.name, "output"));
    if (std::ranges::find(selected, position, &SelectedOutput::position) != selected.end())
      return invalid(fmt::format("output '{}' is requested twice", printable(output.name)));
    selected.push_back({position, output.is_binary.value_or(request.has_binary_outputs)});
  }
  return selected;
}

}  // namespace tideline::kserve
