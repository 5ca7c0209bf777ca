#include "models/engine/onnxruntime/mapped_weights.h"

#include <algorithm>
#include "core/base/limits.h"
#include "models/model/onnx_file.h"
#include "models/model/stored_tensors.h"

namespace tideline {
namespace {

// Newer versions of ONNX have tensors in fields that this build does not know, such as the defaults of a function's attributes.
bool may_hide_external_data(const onnx::FunctionProto& function) {
  onnx::FunctionProto rest = function;
  rest.clear_node();
  rest.clear_doc_string();
  return rest.SerializeAsString().find("location") != std::string::npos;
}

}  // namespace

Result<std::string> refer_to_weights(const ByteSource& file, std::uint64_t offset, const std::string& file_name) {
  const ByteSource onnx = file.slice(offset, file.size());
  TIDELINE_TRY(onnx::ModelProto model, parse_without_weights(onnx));
  TIDELINE_CHECK_OK(for_each_tensor(model, [](onnx::TensorProto& tensor) -> Status {
    if (tensor.data_location() != onnx::TensorProto::EXTERNAL) return {};
    return Error{ErrorCode::kCorrupt, "a segment must not refer to other files"};
  }));
  if (std::any_of(model.functions().begin(), model.functions().end(), may_hide_external_data)) return std::string();
  for (onnx::TensorProto& tensor : *model.mutable_graph()->mutable_initializer()) {
    const auto at = stored_offset(tensor);
    if (!at || (offset + *at) % kWeightAlignment != 0) continue;
    const auto add = [&](const char* key, const std::string& value) {
      onnx::StringStringEntryProto& entry = *tensor.add_external_data();
      entry.set_key(key);
      entry.set_value(value);
    };
    const std::uint64_t length = stored_data(tensor, onnx).size();
    tensor.clear_external_data();
    tensor.set_data_location(onnx::TensorProto::EXTERNAL);
    add("location", file_name);
    add("offset", std::to_string(offset + *at));
    add("length", std::to_string(length));
  }
  std::vector<onnx::TensorProto*> unaligned = storable_tensors(*model.mutable_graph());
  std::erase_if(unaligned, [](const onnx::TensorProto* tensor) { return !stored_offset(*tensor); });
  Bytes copied = model.ByteSizeLong();
  for (const onnx::TensorProto* tensor : unaligned) copied += stored_data(*tensor, onnx).size();
  if (copied > std::min(onnx.size(), limits::kModelFileBytesMax) / 2) return std::string();
  for (onnx::TensorProto* tensor : unaligned) TIDELINE_CHECK_OK(restore_tensor(*tensor, onnx));
  return model.SerializeAsString();
}

}  // namespace tideline
