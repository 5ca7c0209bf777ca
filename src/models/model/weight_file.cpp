#include "models/model/weight_file.h"

#include <vector>

#include "models/model/model_impl.h"
#include "models/model/stored_tensors.h"

namespace tideline {

Status move_weights_to_file(Model& model, const std::string& folder) {
  // Smaller tensors stay in memory: they include the scales and flags that other code reads.
  constexpr std::size_t kStoredBytesMin = 1024;
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): `model` is not const
  auto& impl = const_cast<Model::Impl&>(model.impl());
  if (impl.is_private) return {};
  (void)model.sha256();  // of the files as they are now
  ByteSource all = impl.stored;
  std::vector<std::pair<onnx::TensorProto*, std::uint64_t>> moved;
  for (onnx::TensorProto* tensor : storable_tensors(*impl.proto.mutable_graph())) {
    std::string_view data = tensor->raw_data();
    if (!tensor->has_raw_data() && tensor->data_type() == onnx::TensorProto::FLOAT)
      data = {reinterpret_cast<const char*>(tensor->float_data().data()),
              sizeof(float) * static_cast<std::size_t>(tensor->float_data_size())};
    if (data.size() < kStoredBytesMin) continue;
    moved.emplace_back(tensor, all.size());
    all.append(data);
  }
  auto copy = all.private_copy(folder);
  if (!copy) return with_context(std::move(copy).error(), "cannot copy the model's weights");
  impl.stored = std::move(*copy);
  impl.is_private = true;
  for (const auto& [tensor, offset] : moved) mark_stored(*tensor, offset, tensor->has_raw_data());
  return {};
}

bool depends_on_its_files(const Model& model) { return model.impl().stored.size() > 0 && !model.impl().is_private; }

}  // namespace tideline
