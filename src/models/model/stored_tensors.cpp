#include "models/model/stored_tensors.h"

#include <array>
#include <cstring>
#include <unordered_set>

#include <fmt/format.h>
#include <google/protobuf/io/coded_stream.h>

#include "core/base/file_text.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "models/model/onnx_file.h"
#include "models/model/onnx_write.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

constexpr const char* kStoredRaw = "tideline.raw_data";
constexpr const char* kStoredFloats = "tideline.float_data";

bool is_constant_node(const onnx::NodeProto& node) {
  return node.op_type() == "Constant" && (node.domain().empty() || node.domain() == "ai.onnx") && node.output_size() == 1 &&
         node.attribute_size() == 1 && node.attribute(0).has_t();
}

Error not_onnx(std::string_view bytes) {
  return model_error("it is not an ONNX file, or is cut short or nested too deep" + mistaken_for(bytes), ErrorCode::kCorrupt);
}

// Copies protobuf's wire format without the data of large tensors.
class WeightSkipper {
 public:
  enum Level : std::uint8_t { kModel, kGraph, kNode, kAttribute, kTensor, kData, kOther };
  struct Skipped {
    int index = 0;       // of the initialiser or node
    int attribute = -1;  // -1: an initialiser
    std::uint64_t offset = 0;
    std::uint64_t size = 0;
    bool is_raw = true;
  };

  WeightSkipper(const ByteSource& source, Bytes skipped_min) : source_(source), skipped_min_(skipped_min) {}
  const std::vector<Skipped>& skipped() const { return skipped_; }

  Result<std::string> copy(Level level, std::uint64_t end) {
    std::string out;
    std::uint64_t pending = at_;
    while (at_ < end) {
      const std::uint64_t start = at_;
      TIDELINE_TRY(const std::uint64_t tag, varint());
      TIDELINE_TRY(const std::uint64_t length, length_of(tag));
      if (at_ > end || length > end - at_) return damaged();
      const Level inner = (tag & 7) == 2 ? enter(level, tag >> 3) : kOther;
      if (inner == kOther || (length < skipped_min_ && inner != kGraph)) {
        at_ += length;
        continue;
      }
      TIDELINE_CHECK_OK(flush(pending, start, out));
      if (inner == kData) {
        skipped_.push_back({index_, attribute_, at_, length, tag >> 3 == onnx::TensorProto::kRawDataFieldNumber});
        at_ += length;
      } else {
        TIDELINE_TRY(const std::string message, copy(inner, at_ + length));
        out += field_head(static_cast<int>(tag >> 3), message.size());
        out += message;
      }
      pending = at_;
    }
    TIDELINE_CHECK_OK(flush(pending, end, out));
    return out;
  }

 private:
  static constexpr std::uint64_t kWindowBytes = 4096;

  Level enter(Level level, std::uint64_t field) {
    if (level == kModel && field == onnx::ModelProto::kGraphFieldNumber) return kGraph;
    if (level == kGraph && (field == onnx::GraphProto::kNodeFieldNumber || field == onnx::GraphProto::kInitializerFieldNumber)) {
      const bool is_node = field == onnx::GraphProto::kNodeFieldNumber;
      index_ = is_node ? nodes_++ : initializers_++;
      attribute_ = -1;
      return is_node ? kNode : kTensor;
    }
    if (level == kNode && field == onnx::NodeProto::kAttributeFieldNumber) {
      ++attribute_;
      return kAttribute;
    }
    if (level == kAttribute && field == onnx::AttributeProto::kTFieldNumber) return kTensor;
    const bool is_data = field == onnx::TensorProto::kRawDataFieldNumber || field == onnx::TensorProto::kFloatDataFieldNumber;
    return level == kTensor && is_data ? kData : kOther;
  }

  Error damaged() const {
    const auto first = source_.slice(0, kWindowBytes).read();
    return first ? not_onnx(*first) : first.error();
  }

  Result<std::uint64_t> varint() {
    std::uint64_t value = 0;
    for (int shift = 0; shift < 64 && at_ < source_.size(); shift += 7) {
      if (at_ >= window_begin_ + window_.size()) {
        window_begin_ = at_;
        TIDELINE_TRY(window_, source_.slice(at_, kWindowBytes).read());
      }
      const auto byte = static_cast<unsigned char>(window_[at_++ - window_begin_]);
      value |= static_cast<std::uint64_t>(byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    return damaged();
  }

  // Of what is left of the field.
  Result<std::uint64_t> length_of(std::uint64_t tag) {
    if (tag >> 3 == 0 || ++fields_ > limits::kModelFileBytesMax / 2) return damaged();
    switch (tag & 7) {
      case 0: TIDELINE_CHECK_OK(varint()); return std::uint64_t{0};
      case 1: return std::uint64_t{8};
      case 2: return varint();
      case 5: return std::uint64_t{4};
      default: return damaged();
    }
  }

  Status flush(std::uint64_t begin, std::uint64_t end, std::string& out) {
    copied_ += end - begin;
    if (copied_ > limits::kModelFileBytesMax) return model_error("it has more than 2 GB beside its large tensors");
    TIDELINE_TRY(const std::string bytes, source_.slice(begin, end - begin).read());
    out += bytes;
    return {};
  }

  const ByteSource& source_;
  const Bytes skipped_min_;
  std::uint64_t at_ = 0, window_begin_ = 0, copied_ = 0, fields_ = 0;
  std::string window_;
  int nodes_ = 0, initializers_ = 0, index_ = 0, attribute_ = -1;
  std::vector<Skipped> skipped_;
};

Result<onnx::ModelProto> parse_bounded(std::string_view bytes) {
  TIDELINE_TRY(const Bytes structure, estimate_structure_bytes(bytes));
  if (structure > limits::kModelStructureBytesMax || bytes.size() > limits::kModelFileBytesMax)
    return model_error(fmt::format("reading it would take {} beside its weights, above the limit of {}", format_bytes(structure),
                                   format_bytes(limits::kModelStructureBytesMax)));
  onnx::ModelProto model;
  google::protobuf::io::CodedInputStream stream(reinterpret_cast<const std::uint8_t*>(bytes.data()),
                                                static_cast<int>(bytes.size()));
  stream.SetRecursionLimit(limits::kProtobufDepthMax);
  if (!model.ParseFromCodedStream(&stream) || !stream.ConsumedEntireMessage()) return not_onnx(bytes);
  if (!model.has_graph() || !model.has_ir_version())
    return model_error("it is not an ONNX file: it has no graph or no IR version" + mistaken_for(bytes), ErrorCode::kCorrupt);
  // Training graphs are no part of inference.
  model.clear_training_info();
  // A file must not pass its tensors off as stored ones.
  TIDELINE_CHECK_OK(for_each_tensor(model, [](onnx::TensorProto& tensor) {
    if (tensor.data_location() != onnx::TensorProto::EXTERNAL) tensor.clear_external_data();
    return Status();
  }));
  return model;
}

}  // namespace

std::vector<onnx::TensorProto*> storable_tensors(onnx::GraphProto& graph) {
  using T = onnx::TensorProto;
  std::vector<T*> tensors;
  for (T& tensor : *graph.mutable_initializer()) tensors.push_back(&tensor);
  // Some exporters write every weight as a Constant.
  for (onnx::NodeProto& node : *graph.mutable_node())
    if (is_constant_node(node)) tensors.push_back(node.mutable_attribute(0)->mutable_t());
  std::erase_if(tensors, [](const T* tensor) {
    const int type = tensor->data_type();
    return type == T::STRING || type == T::INT64 || (type == T::INT32 && tensor->dims_size() < 2);
  });
  return tensors;
}

void mark_stored(onnx::TensorProto& tensor, std::uint64_t offset, bool is_raw) {
  tensor.clear_raw_data();
  tensor.clear_float_data();
  tensor.clear_external_data();
  // Clearing keeps the capacity.
  onnx::TensorProto(tensor).Swap(&tensor);
  onnx::StringStringEntryProto& entry = *tensor.add_external_data();
  entry.set_key(is_raw ? kStoredRaw : kStoredFloats);
  entry.set_value(std::to_string(offset));
}

std::optional<std::uint64_t> stored_offset(const onnx::TensorProto& tensor) {
  if (tensor.external_data().empty() || tensor.data_location() == onnx::TensorProto::EXTERNAL) return std::nullopt;
  return std::stoull(tensor.external_data(0).value());
}

const onnx::TensorProto* stored_value(const onnx::NodeProto& node) {
  return is_constant_node(node) && stored_offset(node.attribute(0).t()) ? &node.attribute(0).t() : nullptr;
}

ByteSource stored_data(const onnx::TensorProto& tensor, const ByteSource& source) {
  return source.slice(stored_offset(tensor).value(), onnx_tensor_size(tensor).value().bytes);
}

Status restore_tensor(onnx::TensorProto& tensor, const ByteSource& source) {
  TIDELINE_TRY(std::string data, stored_data(tensor, source).read());
  if (tensor.external_data(0).key() == kStoredRaw) {
    tensor.set_raw_data(std::move(data));
  } else {
    tensor.mutable_float_data()->Resize(static_cast<int>(data.size() / sizeof(float)), 0);
    std::memcpy(tensor.mutable_float_data()->mutable_data(), data.data(), data.size());
  }
  tensor.clear_external_data();
  return {};
}

Result<onnx::ModelProto> parse_without_weights(const ByteSource& onnx, std::optional<Bytes> skipped_min) {
  using T = onnx::TensorProto;
  WeightSkipper skipper(onnx, skipped_min.value_or(kMappedTensorBytesMin));
  TIDELINE_TRY(const std::string bytes,
               !skipped_min && onnx.size() < kMappedBytesMin ? onnx.read() : skipper.copy(WeightSkipper::kModel, onnx.size()));
  TIDELINE_TRY(onnx::ModelProto model, parse_bounded(bytes));
  onnx::GraphProto& graph = *model.mutable_graph();
  const std::vector<T*> listed = storable_tensors(graph);
  const std::unordered_set<T*> storable(listed.begin(), listed.end());
  for (const WeightSkipper::Skipped& data : skipper.skipped()) {
    // Protobuf truncates overlong tags, so it may count other fields than the skipper did.
    const bool is_node = data.attribute >= 0;
    if (data.index >= (is_node ? graph.node_size() : graph.initializer_size()) ||
        (is_node && data.attribute >= graph.node(data.index).attribute_size()))
      return not_onnx(bytes);
    T& tensor = is_node ? *graph.mutable_node(data.index)->mutable_attribute(data.attribute)->mutable_t()
                        : *graph.mutable_initializer(data.index);
    if (tensor.data_location() == T::EXTERNAL) continue;
    TIDELINE_TRY(const TensorSize size, onnx_tensor_size(tensor));
    if (size.bytes != data.size)
      return model_error(fmt::format("tensor '{}' has {} bytes of data, but its shape needs {}", printable(tensor.name()),
                                     data.size, size.bytes),
                         ErrorCode::kCorrupt);
    const bool has_floats = tensor.data_type() == T::FLOAT || tensor.data_type() == T::COMPLEX64;
    if (tensor.data_type() == T::STRING) return not_onnx(bytes);
    if (!data.is_raw && (!has_floats || data.size > limits::kModelFileBytesMax)) return not_onnx(bytes);
    mark_stored(tensor, data.offset, data.is_raw);
    if (!storable.contains(&tensor)) TIDELINE_CHECK_OK(restore_tensor(tensor, onnx));
  }
  return model;
}

}  // namespace tideline
