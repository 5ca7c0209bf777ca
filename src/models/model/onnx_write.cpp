#include "models/model/onnx_write.h"

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/units.h"
#include "models/model/weight_store.h"

namespace tideline {
namespace {

using google::protobuf::MessageLite;

std::uint64_t varint_bytes(std::uint64_t value) {
  std::uint64_t bytes = 1;
  for (; value >= 0x80; value >>= 7) ++bytes;
  return bytes;
}

void append_varint(std::string& bytes, std::uint64_t value) {
  for (; value >= 0x80; value >>= 7) bytes.push_back(static_cast<char>(value | 0x80));
  bytes.push_back(static_cast<char>(value));
}

// Every field here has a number below 16 and a message in it, so its tag is one byte.
std::uint64_t field_bytes(std::uint64_t length) { return 1 + varint_bytes(length) + length; }

void append_head(std::string& bytes, int field, std::uint64_t length) {
  bytes.push_back(static_cast<char>(field << 3 | 2));
  append_varint(bytes, length);
}

std::optional<std::uint64_t> stored_size(const OnnxParts& parts, const MessageLite& message) {
  return parts.stored != nullptr ? parts.stored->size_of(message) : std::nullopt;
}

Error unwritable() { return {ErrorCode::kInternal, "[model] protobuf could not write the model"}; }

template <typename Message>
std::uint64_t fields_bytes(const OnnxParts& parts, const std::vector<const Message*>& messages) {
  std::uint64_t sum = 0;
  for (const Message* message : messages) sum += field_bytes(stored_size(parts, *message).value_or(message->ByteSizeLong()));
  return sum;
}

std::uint64_t graph_bytes(const OnnxParts& parts) {
  return parts.shell.graph().ByteSizeLong() + fields_bytes(parts, parts.nodes) + fields_bytes(parts, parts.initializers) +
         fields_bytes(parts, parts.sparse_initializers);
}

template <typename Message>
Status append_fields(const OnnxParts& parts, std::string& bytes, int field, const std::vector<const Message*>& messages) {
  for (const Message* message : messages) {
    const std::optional<std::uint64_t> stored = stored_size(parts, *message);
    append_head(bytes, field, stored.value_or(message->ByteSizeLong()));
    if (stored) TIDELINE_CHECK_OK(parts.stored->append(*message, bytes));
    if (!stored && !message->AppendToString(&bytes)) return unwritable();
  }
  return {};
}

}  // namespace

void copy_origin(const onnx::ModelProto& from, onnx::ModelProto& to) {
  *to.mutable_metadata_props() = from.metadata_props();
  if (from.has_doc_string()) to.set_doc_string(from.doc_string());
  if (from.has_domain()) to.set_domain(from.domain());
  if (from.has_model_version()) to.set_model_version(from.model_version());
  if (from.graph().has_doc_string()) to.mutable_graph()->set_doc_string(from.graph().doc_string());
}

std::uint64_t onnx_size(const OnnxParts& parts) {
  const std::uint64_t shell = parts.shell.ByteSizeLong() - field_bytes(parts.shell.graph().ByteSizeLong());
  return shell + field_bytes(graph_bytes(parts));
}

Status append_onnx(const OnnxParts& parts, std::string& bytes) {
  const std::uint64_t size = onnx_size(parts);
  if (size > limits::kModelFileBytesMax)
    return Error{ErrorCode::kUnsupported,
                 fmt::format("[model] with its weights in one file it would have {}, above the format's limit of 2 GB",
                             format_bytes(size))};
  bytes.reserve(bytes.size() + size);
  onnx::ModelProto head = parts.shell;
  head.clear_graph();
  if (!head.AppendToString(&bytes)) return unwritable();
  append_head(bytes, onnx::ModelProto::kGraphFieldNumber, graph_bytes(parts));
  if (!parts.shell.graph().AppendToString(&bytes)) return unwritable();
  TIDELINE_CHECK_OK(append_fields(parts, bytes, onnx::GraphProto::kNodeFieldNumber, parts.nodes));
  TIDELINE_CHECK_OK(append_fields(parts, bytes, onnx::GraphProto::kInitializerFieldNumber, parts.initializers));
  return append_fields(parts, bytes, onnx::GraphProto::kSparseInitializerFieldNumber, parts.sparse_initializers);
}

}  // namespace tideline
