#include "models/model/onnx_file.h"

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <map>
#include <set>

#include <fmt/format.h>

#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/host.h"
#include "core/platform/linked_file.h"
#include "models/model/data_files.h"
#include "models/model/newest_opset.h"
#include "models/model/stored_tensors.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

Status visit_graph(onnx::GraphProto& graph, const TensorVisitor& visit);

Status visit_sparse(onnx::SparseTensorProto& sparse, const TensorVisitor& visit) {
  TIDELINE_CHECK_OK(visit(*sparse.mutable_values()));
  return visit(*sparse.mutable_indices());
}

// Recursion is bounded by the parser's limit.
Status visit_node(onnx::NodeProto& node, const TensorVisitor& visit) {
  for (onnx::AttributeProto& attribute : *node.mutable_attribute()) {
    if (attribute.has_t()) TIDELINE_CHECK_OK(visit(*attribute.mutable_t()));
    if (attribute.has_sparse_tensor()) TIDELINE_CHECK_OK(visit_sparse(*attribute.mutable_sparse_tensor(), visit));
    for (onnx::TensorProto& tensor : *attribute.mutable_tensors()) TIDELINE_CHECK_OK(visit(tensor));
    for (onnx::SparseTensorProto& sparse : *attribute.mutable_sparse_tensors()) TIDELINE_CHECK_OK(visit_sparse(sparse, visit));
    if (attribute.has_g()) TIDELINE_CHECK_OK(visit_graph(*attribute.mutable_g(), visit));
    for (onnx::GraphProto& graph : *attribute.mutable_graphs()) TIDELINE_CHECK_OK(visit_graph(graph, visit));
  }
  return {};
}

Status visit_graph(onnx::GraphProto& graph, const TensorVisitor& visit) {
  for (onnx::TensorProto& tensor : *graph.mutable_initializer()) TIDELINE_CHECK_OK(visit(tensor));
  for (onnx::SparseTensorProto& sparse : *graph.mutable_sparse_initializer()) TIDELINE_CHECK_OK(visit_sparse(sparse, visit));
  for (onnx::NodeProto& node : *graph.mutable_node()) TIDELINE_CHECK_OK(visit_node(node, visit));
  return {};
}

std::string label(const onnx::TensorProto& tensor) { return fmt::format("tensor '{}'", printable(tensor.name())); }

// How many values the typed field of this element type must hold, or -1 when that field is not where they are.
std::int64_t typed_values(const onnx::TensorProto& tensor, Bytes elements, Bytes& expected) {
  using T = onnx::TensorProto;
  expected = elements;
  switch (tensor.data_type()) {
    case T::FLOAT: return tensor.float_data_size();
    case T::COMPLEX64: expected = 2 * elements; return tensor.float_data_size();
    case T::DOUBLE: return tensor.double_data_size();
    case T::COMPLEX128: expected = 2 * elements; return tensor.double_data_size();
    case T::INT64: return tensor.int64_data_size();
    case T::UINT32:
    case T::UINT64: return tensor.uint64_data_size();
    case T::STRING: return tensor.string_data_size();
    default: {
      const int bits = onnx_element_bits(tensor.data_type());
      if (bits < 8) expected = (elements * static_cast<Bytes>(bits) + 7) / 8;
      return tensor.int32_data_size();
    }
  }
}

Status check_tensor(const onnx::TensorProto& tensor) {
  TIDELINE_CHECK_OK(check_name(tensor.name(), "a tensor's name"));
  if (tensor.has_segment())
    return model_error(label(tensor) + " is stored in segments, which is not supported", ErrorCode::kUnsupported);
  TIDELINE_TRY(const TensorSize size, onnx_tensor_size(tensor));
  if (stored_offset(tensor)) return {};
  if (tensor.has_raw_data()) {
    if (tensor.data_type() == onnx::TensorProto::STRING)
      return model_error(label(tensor) + " holds strings as raw data, which ONNX forbids", ErrorCode::kCorrupt);
    if (tensor.raw_data().size() != size.bytes)
      return model_error(
          fmt::format("{} has {} bytes of data, but its shape needs {}", label(tensor), tensor.raw_data().size(), size.bytes),
          ErrorCode::kCorrupt);
    return {};
  }
  Bytes expected = 0;
  const std::int64_t found = typed_values(tensor, size.elements, expected);
  if (static_cast<Bytes>(found) != expected)
    return model_error(fmt::format("{} has {} values, but its shape needs {}", label(tensor), found, expected),
                       ErrorCode::kCorrupt);
  return {};
}

// What external_data says, with nothing believed yet.
struct ExternalRange {
  std::string location;
  std::uint64_t offset = 0;
  std::uint64_t length = 0;
};

Result<std::uint64_t> parse_count(const onnx::TensorProto& tensor, const std::string& key, const std::string& value) {
  std::uint64_t number = 0;
  const auto [end, status] = std::from_chars(value.data(), value.data() + value.size(), number);
  if (status != std::errc() || end != value.data() + value.size())
    return model_error(fmt::format("{}: external data has {} '{}', which is not a whole number of 0 or more", label(tensor), key,
                                   printable(value, 40)));
  return number;
}

// Keys that leave the numbers as they are: a checksum, the folder from which ONNX's Python package once read the file (locations
// are looked for beside the model), and copies of the weights that ONNX Runtime has packed for one kind of processor.
bool says_nothing_of_the_data(std::string_view key) {
  return key == "checksum" || key == "basepath" || key.starts_with("prepacked_");
}

Result<ExternalRange> external_range(const onnx::TensorProto& tensor) {
  if (tensor.data_type() == onnx::TensorProto::STRING)
    return model_error(label(tensor) + " holds strings as external data, which ONNX forbids");
  TIDELINE_TRY(const TensorSize size, onnx_tensor_size(tensor));
  ExternalRange range{.location = "", .offset = 0, .length = size.bytes};
  std::set<std::string> seen;
  for (const onnx::StringStringEntryProto& entry : tensor.external_data()) {
    if (!seen.insert(entry.key()).second)
      return model_error(fmt::format("{}: external data names '{}' twice", label(tensor), printable(entry.key(), 40)));
    if (entry.key() == "location") {
      range.location = entry.value();
    } else if (entry.key() == "offset") {
      TIDELINE_TRY(range.offset, parse_count(tensor, "offset", entry.value()));
    } else if (entry.key() == "length") {
      TIDELINE_TRY(const std::uint64_t length, parse_count(tensor, "length", entry.value()));
      if (length != size.bytes)
        return model_error(
            fmt::format("{}: external data has length {}, but the shape needs {}", label(tensor), length, size.bytes),
            ErrorCode::kCorrupt);
    } else if (!says_nothing_of_the_data(entry.key())) {
      return model_error(fmt::format("{}: external data has the key '{}'; only location, offset, length and checksum are read",
                                     label(tensor), printable(entry.key(), 40)));
    }
  }
  TIDELINE_CHECK_OK(check_name(range.location, "the location of external data"));
  // Engines mark memory addresses by such a location; in a file it is an attack.
  if (range.location.starts_with("*/_ORT_MEM_ADDR_/"))
    return model_error(label(tensor) + ": external data points into memory, which a file must not do");
  return range;
}

Error weights_error(std::string_view what, Bytes most) {
  return model_error(fmt::format("{} {}, three quarters of this host's memory", what, format_bytes(most)));
}

struct FoundData {
  std::string folder;
  std::string name;
  std::uint64_t size = 0;
};

// The file that `location` stands for, after every check of core/platform/files.h.
Result<FoundData> find_data(const DataFolders& folders, const std::string& location) {
  FoundData file{folders.folder, location};
  if (folders.behind_link) {
    if (auto name = name_behind_link(folders.folder, location, *folders.behind_link))
      file = {*folders.behind_link, std::move(*name)};
  }
  auto size = size_beneath(file.folder, file.name);
  if (!size) {
    Error error = std::move(size).error();
    if (is_linked(file.folder + "/" + file.name))
      error.message += "; copy the model's folder without links: cp -rL --no-preserve=links FOLDER COPY";
    return error;
  }
  file.size = *size;
  return file;
}

// More than a file has that only points to another one.
constexpr std::uint64_t kPointerBytes = 1024;

// Half of the usual limit on descriptors. Further files are read into memory.
constexpr std::size_t kOpenDataFilesMax = 512;

// Appends every external file to `source`, and makes its tensors stored ones.
Status open_external_data(onnx::ModelProto& model, const DataFolders& folders, ByteSource& source) {
  std::map<std::string, std::vector<std::pair<onnx::TensorProto*, ExternalRange>>> files;
  const Status collected = for_each_tensor(model, [&](onnx::TensorProto& tensor) -> Status {
    if (tensor.data_location() != onnx::TensorProto::EXTERNAL) return {};
    TIDELINE_TRY(ExternalRange range, external_range(tensor));
    std::string location = range.location;
    files[std::move(location)].emplace_back(&tensor, std::move(range));
    return {};
  });
  TIDELINE_CHECK_OK(collected);
  if (files.empty()) return {};
  if (folders.folder.empty())
    return model_error("the weights are in other files, which cannot be read from here: put them into the model");
  const Bytes most = memory_share_bytes();
  Bytes total = 0;  // in memory, or hashed without being used
  std::size_t open = 0;
  for (auto& [location, parts] : files) {
    TIDELINE_TRY(const FoundData file, find_data(folders, location));
    TIDELINE_TRY(const ByteSource data, ByteSource::open_inside(file.folder, file.name));
    const std::uint64_t size = data.size();
    const bool stays_open = size >= kMappedTensorBytesMin && ++open <= kOpenDataFilesMax;
    Bytes unused = size;
    for (const auto& [tensor, range] : parts) unused -= std::min(unused, range.length);
    total += stays_open ? unused : size;
    if (total > most) return weights_error("the external data has more than the limit of", most);
    for (const auto& [tensor, range] : parts)
      if (range.offset > size || range.length > size - range.offset) {
        const auto small = read_beneath(file.folder, file.name, 0, std::min<std::uint64_t>(size, kPointerBytes), kPointerBytes);
        return model_error(fmt::format("{} needs {} bytes at {} of '{}', which has {}{}", label(*tensor), range.length,
                                       range.offset, printable(location), size, small ? mistaken_for(*small) : ""),
                           ErrorCode::kCorrupt);
      }
    for (auto& [tensor, range] : parts) {
      tensor->clear_data_location();
      mark_stored(*tensor, source.size() + range.offset, true);
    }
    if (stays_open) {
      source.append(data);
    } else {
      TIDELINE_TRY(std::string bytes, data.read());
      source.append_bytes(std::move(bytes));
    }
  }
  return {};
}

// Checks all tensors, and reads those that do not stay in `source`.
Status settle_tensors(onnx::ModelProto& model, const ByteSource& source, bool may_stay) {
  std::set<const onnx::TensorProto*> storable;
  if (may_stay)
    for (const onnx::TensorProto* tensor : storable_tensors(*model.mutable_graph())) storable.insert(tensor);
  std::vector<onnx::TensorProto*> wanted;
  Bytes total = 0, in_memory = 0;  // each tensor is below 2^36, and there are fewer than 2^27
  TIDELINE_CHECK_OK(for_each_tensor(model, [&](onnx::TensorProto& tensor) -> Status {
    TIDELINE_CHECK_OK(check_tensor(tensor));
    TIDELINE_TRY(const TensorSize size, onnx_tensor_size(tensor));
    total += size.bytes;
    if (stored_offset(tensor) && size.bytes >= kMappedTensorBytesMin && storable.contains(&tensor)) return {};
    in_memory += size.bytes;
    if (stored_offset(tensor)) wanted.push_back(&tensor);
    return {};
  }));
  if (in_memory > memory_share_bytes())
    return weights_error(fmt::format("its weights have {}, above the limit of", format_bytes(in_memory)), memory_share_bytes());
  if (total > limits::kSegmentBytesMax)
    return model_error(
        fmt::format("its weights have {}, above the limit of {}", format_bytes(total), format_bytes(limits::kSegmentBytesMax)));
  for (onnx::TensorProto* tensor : wanted) TIDELINE_CHECK_OK(restore_tensor(*tensor, source));
  return {};
}

// skl2onnx imports an operator set twice. Equal entries become one; check_versions() refuses those that differ.
void merge_equal_opsets(onnx::ModelProto& model) {
  std::set<std::pair<std::string, std::int64_t>> seen;
  google::protobuf::RepeatedPtrField<onnx::OperatorSetIdProto> merged;
  for (const onnx::OperatorSetIdProto& opset : model.opset_import())
    if (seen.emplace(opset.domain() == "ai.onnx" ? "" : opset.domain(), opset.version()).second) *merged.Add() = opset;
  model.mutable_opset_import()->Swap(&merged);
}

Status check_versions(const onnx::ModelProto& model) {
  if (model.ir_version() < 1 || model.ir_version() > limits::kIrVersionMax)
    return model_error(fmt::format("its IR version {} does not exist", model.ir_version()), ErrorCode::kUnsupported);
  std::set<std::string> domains;
  for (const onnx::OperatorSetIdProto& opset : model.opset_import()) {
    const bool own = opset.domain().empty() || opset.domain() == "ai.onnx";
    TIDELINE_CHECK_OK(check_name(opset.domain(), "the domain of an operator set"));
    if (!domains.insert(own ? "" : opset.domain()).second)
      return model_error(
          fmt::format("it imports the operator set '{}' twice, with different versions", printable(opset.domain())));
    if (!own) continue;
    if (opset.version() < limits::kOpsetMin)
      return model_error(fmt::format("its operator set {} is older than {}; convert it with onnx.version_converter",
                                     opset.version(), limits::kOpsetMin),
                         ErrorCode::kUnsupported);
    if (opset.version() > limits::kOpsetMax)
      return model_error(fmt::format("its operator set {} does not exist", opset.version()), ErrorCode::kUnsupported);
  }
  if (domains.empty()) return model_error("it names no operator set");
  return {};
}

}  // namespace

Status for_each_tensor(onnx::ModelProto& model, const TensorVisitor& visit) {
  TIDELINE_CHECK_OK(visit_graph(*model.mutable_graph(), visit));
  for (onnx::FunctionProto& function : *model.mutable_functions())
    for (onnx::NodeProto& node : *function.mutable_node()) TIDELINE_CHECK_OK(visit_node(node, visit));
  return {};
}

int onnx_element_bits(int onnx_type) {
  if (onnx_type >= 1 && onnx_type <= 16) return 8 * static_cast<int>(element_bytes(static_cast<DType>(onnx_type)));
  switch (onnx_type) {
    case 17:            // FLOAT8E4M3FN
    case 18:            // FLOAT8E4M3FNUZ
    case 19:            // FLOAT8E5M2
    case 20:            // FLOAT8E5M2FNUZ
    case 24: return 8;  // FLOAT8E8M0
    case 21:            // UINT4
    case 22:            // INT4
    case 23: return 4;  // FLOAT4E2M1
    case 25:            // UINT2
    case 26: return 2;  // INT2
    default: return -1;
  }
}

Result<TensorSize> onnx_tensor_size(const onnx::TensorProto& tensor) {
  const int bits = onnx_element_bits(tensor.data_type());
  if (bits < 0)
    return model_error(fmt::format("{} has element type {}, which does not exist", label(tensor), tensor.data_type()));
  if (tensor.dims_size() > static_cast<int>(limits::kTensorRankMax))
    return model_error(
        fmt::format("{} has {} dimensions, above the limit of {}", label(tensor), tensor.dims_size(), limits::kTensorRankMax));
  TensorSize size{.elements = 1, .bytes = 0};
  for (const std::int64_t dim : tensor.dims())
    if (dim < 0) return model_error(fmt::format("{} has a dimension of {}", label(tensor), dim), ErrorCode::kCorrupt);
  const bool empty = std::find(tensor.dims().begin(), tensor.dims().end(), 0) != tensor.dims().end();
  if (empty) return TensorSize{};
  for (const std::int64_t dim : tensor.dims()) {
    // Bits of the whole are at most 128 times the elements, so this limit keeps that product in range too.
    if (__builtin_mul_overflow(size.elements, static_cast<Bytes>(dim), &size.elements) || size.elements > limits::kTensorBytesMax)
      return model_error(fmt::format("{} has more elements than the limit allows", label(tensor)));
  }
  size.bytes = (size.elements * static_cast<Bytes>(bits) + 7) / 8;
  if (bits == 0)
    for (const std::string& text : tensor.string_data()) size.bytes += text.size();
  if (size.bytes > limits::kTensorBytesMax)
    return model_error(fmt::format("{} has {}, above the limit of {}", label(tensor), format_bytes(size.bytes),
                                   format_bytes(limits::kTensorBytesMax)));
  return size;
}

Status check_name(std::string_view name, std::string_view what) {
  if (name.size() > limits::kNameBytesMax)
    return model_error(fmt::format("{} has {} bytes, above the limit of {}", what, name.size(), limits::kNameBytesMax));
  if (name.find('\0') != std::string_view::npos) return model_error(fmt::format("{} has a NUL in it", what), ErrorCode::kCorrupt);
  if (!is_utf8(name)) return model_error(fmt::format("{} is not UTF-8 text", what), ErrorCode::kCorrupt);
  return {};
}

Result<onnx::ModelProto> open_onnx(ByteSource& source, const DataFolders& folders, bool may_stay) {
  if (source.size() == 0) return model_error("the file is empty", ErrorCode::kCorrupt);
  if (source.size() > limits::kModelFileBytesMax)
    return model_error(fmt::format("the file has {}, but ONNX files are limited to 2 GB; keep the weights as external data",
                                   format_bytes(source.size())));
  TIDELINE_TRY(onnx::ModelProto model, parse_without_weights(source));
  merge_equal_opsets(model);
  TIDELINE_CHECK_OK(check_versions(model));
  lower_newest_opset(model);
  TIDELINE_CHECK_OK(open_external_data(model, folders, source));
  TIDELINE_CHECK_OK(settle_tensors(model, source, may_stay && source.size() >= kMappedBytesMin));
  return model;
}

Result<onnx::ModelProto> read_onnx(std::string_view bytes, const DataFolders& folders, Sha256& sha256) {
  ByteSource source(bytes);
  TIDELINE_TRY(onnx::ModelProto model, open_onnx(source, folders, false));
  TIDELINE_TRY(sha256, source.hash());
  return model;
}

namespace {

// By the name of their file.
Result<std::map<std::string, std::vector<ByteRange>>> external_tensors(const std::string& model) {
  TIDELINE_TRY(const ByteSource file, ByteSource::open(model, limits::kModelFileBytesMax));
  TIDELINE_TRY(onnx::ModelProto proto, parse_without_weights(file));
  std::map<std::string, std::vector<ByteRange>> tensors;
  TIDELINE_CHECK_OK(for_each_tensor(proto, [&](onnx::TensorProto& tensor) -> Status {
    if (tensor.data_location() != onnx::TensorProto::EXTERNAL) return {};
    TIDELINE_TRY(const ExternalRange range, external_range(tensor));
    tensors[range.location].push_back({range.offset, range.length});
    return {};
  }));
  return tensors;
}

}  // namespace

Result<std::vector<std::string>> data_file_names(const std::string& model) {
  TIDELINE_TRY(const auto tensors, external_tensors(model));
  std::vector<std::string> names;
  for (const auto& [location, ranges] : tensors) names.push_back(location);
  return names;
}

Result<std::vector<DataFile>> data_files(const std::string& model) {
  TIDELINE_TRY(const auto tensors, external_tensors(model));
  const std::string parent = std::filesystem::path(model).parent_path().string();
  const DataFolders folders{.folder = parent.empty() ? "." : parent, .behind_link = folder_behind_link(model)};
  std::vector<DataFile> files;
  for (const auto& [location, ranges] : tensors) {
    TIDELINE_TRY(const FoundData file, find_data(folders, location));
    files.push_back({location, file.folder + "/" + file.name, ranges});
  }
  return files;
}

}  // namespace tideline
