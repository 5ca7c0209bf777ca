#include "models/model/onnx_write.h"

#include <fmt/format.h>

#include "core/base/limits.h"
#include "models/model/stored_tensors.h"
#include "models/model/streamed.h"

namespace tideline {
namespace {

// Of the stored tensors of at least `least` bytes.
Bytes stored_bytes(const OnnxParts& parts, Bytes least) {
  Bytes sum = 0;
  const auto add = [&](const onnx::TensorProto* tensor) {
    const Bytes bytes = tensor != nullptr && stored_offset(*tensor) ? stored_data(*tensor, parts.stored).size() : 0;
    if (bytes >= least) sum += bytes;
  };
  for (const onnx::NodeProto* node : parts.nodes) add(stored_value(*node));
  for (const onnx::TensorProto* tensor : parts.initializers) add(tensor);
  return sum;
}

Status check_onnx_size(Bytes size) {
  if (size <= limits::kModelFileBytesMax) return {};
  return Error{
      ErrorCode::kUnsupported,
      fmt::format("with its weights in one file it would have {}, above the format's limit of 2 GB", format_bytes(size))};
}

// An initialiser with aligned data. The padding is two doc strings, before and after the data, of a constant total length: so no
// length in the file depends on a position.
struct AlignedTensor {
  std::string fields;
  ByteSource data;

  void append_to(ByteSource& out, std::uint64_t offset) const {
    using T = onnx::TensorProto;
    const auto padding = [](Bytes size) { return field_head(T::kDocStringFieldNumber, size) + std::string(size, ' '); };
    const std::string data_head = field_head(T::kRawDataFieldNumber, data.size());
    const Bytes length = fields.size() + 2 * padding(0).size() + kWeightAlignment + data_head.size() + data.size();
    const std::string head = field_head(onnx::GraphProto::kInitializerFieldNumber, length) + fields;
    const Bytes excess = (offset + out.size() + head.size() + padding(0).size() + data_head.size()) % kWeightAlignment;
    out.append_bytes(head + padding(kWeightAlignment - excess) + data_head);
    out.append(data);
    out.append_bytes(padding(excess));
  }
};

class OnnxWriter {
 public:
  OnnxWriter(const OnnxParts& parts, bool aligns) : parts_(parts), aligns_(aligns) {}

  // Everything but the aligned tensors, which follow it.
  Result<std::string> write() {
    using G = onnx::GraphProto;
    constexpr Bytes kGraphRoom = 1 << 20;
    if (!aligns_) bytes_.reserve(stored_bytes(parts_, 0) + kGraphRoom);
    bytes_ += parts_.shell.graph().SerializeAsString();
    for (const onnx::NodeProto* node : parts_.nodes) {
      if (const onnx::TensorProto* value = stored_value(*node); value == nullptr) {
        TIDELINE_CHECK_OK(add(G::kNodeFieldNumber, *node));
      } else if (!align(*value, node->output(0))) {
        onnx::NodeProto full = *node;
        TIDELINE_CHECK_OK(restore_tensor(*full.mutable_attribute(0)->mutable_t(), parts_.stored));
        TIDELINE_CHECK_OK(add(G::kNodeFieldNumber, full));
      }
    }
    for (const onnx::TensorProto* tensor : parts_.initializers) {
      if (!stored_offset(*tensor)) {
        TIDELINE_CHECK_OK(add(G::kInitializerFieldNumber, *tensor));
      } else if (!align(*tensor, tensor->name())) {
        onnx::TensorProto full = *tensor;
        TIDELINE_CHECK_OK(restore_tensor(full, parts_.stored));
        TIDELINE_CHECK_OK(add(G::kInitializerFieldNumber, full));
      }
    }
    for (const onnx::SparseTensorProto* tensor : parts_.sparse_initializers)
      TIDELINE_CHECK_OK(add(G::kSparseInitializerFieldNumber, *tensor));
    onnx::ModelProto head = parts_.shell;
    head.clear_graph();
    bytes_.insert(0,
                  head.SerializeAsString() + field_head(onnx::ModelProto::kGraphFieldNumber, bytes_.size() + aligned(0).size()));
    TIDELINE_CHECK_OK(check_onnx_size(bytes_.size()));
    return std::move(bytes_);
  }

  ByteSource aligned(std::uint64_t offset) const {
    ByteSource out;
    for (const AlignedTensor& tensor : aligned_) tensor.append_to(out, offset);
    return out;
  }

 private:
  Status add(int field, const google::protobuf::MessageLite& message) {
    const Bytes size = message.ByteSizeLong();
    TIDELINE_CHECK_OK(check_onnx_size(bytes_.size() + size));
    bytes_ += field_head(field, size);
    if (message.AppendToString(&bytes_)) return {};
    return Error{ErrorCode::kInternal, "protobuf could not write the model"};
  }

  bool align(const onnx::TensorProto& tensor, const std::string& name) {
    ByteSource data = stored_data(tensor, parts_.stored);
    if (!aligns_ || data.size() < kMappedTensorBytesMin) return false;
    onnx::TensorProto fields;
    fields.set_name(name);
    fields.set_data_type(tensor.data_type());
    *fields.mutable_dims() = tensor.dims();
    aligned_.push_back({fields.SerializeAsString(), std::move(data)});
    return true;
  }

  const OnnxParts& parts_;
  const bool aligns_;
  std::string bytes_;
  std::vector<AlignedTensor> aligned_;
};

}  // namespace

void copy_origin(const onnx::ModelProto& from, onnx::ModelProto& to) {
  *to.mutable_metadata_props() = from.metadata_props();
  if (from.has_doc_string()) to.set_doc_string(from.doc_string());
  if (from.has_domain()) to.set_domain(from.domain());
  if (from.has_model_version()) to.set_model_version(from.model_version());
  if (from.graph().has_doc_string()) to.mutable_graph()->set_doc_string(from.graph().doc_string());
}

std::string field_head(int field, std::uint64_t length) {
  std::string bytes(1, static_cast<char>(field << 3 | 2));
  for (; length >= 0x80; length >>= 7) bytes.push_back(static_cast<char>(length | 0x80));
  bytes.push_back(static_cast<char>(length));
  return bytes;
}

Result<std::string> write_onnx(const OnnxParts& parts) {
  TIDELINE_CHECK_OK(check_onnx_size(stored_bytes(parts, 0)));
  return OnnxWriter(parts, false).write();
}

Result<ByteSource> stream_parts(const OnnxParts& parts, std::uint64_t offset) {
  OnnxWriter writer(parts, stored_bytes(parts, kMappedTensorBytesMin) >= kMappedBytesMin);
  TIDELINE_TRY(std::string graph, writer.write());
  ByteSource bytes;
  bytes.append_bytes(std::move(graph));
  bytes.append(writer.aligned(offset + bytes.size()));
  return bytes;
}

}  // namespace tideline
