#include "models/model/weight_file.h"

#include <cerrno>
#include <cstdlib>
#include <memory>
#include <system_error>
#include <vector>

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include "models/model/model_impl.h"
#include "models/model/weight_store.h"

namespace tideline {
namespace {

// Smaller tensors stay in memory: they include the shapes and flags that other code reads.
constexpr std::size_t kStoredBytesMin = 1024;

Error weight_file_error(std::string_view action) {
  return {ErrorCode::kOverloaded,
          fmt::format("[model] cannot {} the file for its weights: {}", action, std::generic_category().message(errno))};
}

// Clear() would keep the capacity.
void free_values(onnx::TensorProto& tensor) {
  onnx::TensorProto empty;
  empty.set_data_type(tensor.data_type());
  *empty.mutable_dims() = tensor.dims();
  empty.set_name(tensor.name());
  tensor.Swap(&empty);
}

}  // namespace

Result<WeightStore> WeightStore::create(const std::string& folder) {
  // Not O_TMPFILE, which some file systems lack.
  std::string path = folder + "/.weights-XXXXXX";
  Descriptor file(::mkostemp(path.data(), O_CLOEXEC));
  if (!file || ::unlink(path.c_str()) != 0) return weight_file_error("create");
  return WeightStore(std::move(file));
}

Status WeightStore::add(const Message& message) {
  const std::string bytes = message.SerializeAsString();
  for (std::size_t done = 0; done < bytes.size();) {
    const ssize_t written = ::pwrite(file_.get(), bytes.data() + done, bytes.size() - done, static_cast<off_t>(size_ + done));
    if (written < 0 && errno == EINTR) continue;
    if (written <= 0) return weight_file_error("write");
    done += static_cast<std::size_t>(written);
  }
  extents_[&message] = {.offset = size_, .size = bytes.size(), .hash = sha256(bytes)};
  size_ += bytes.size();
  return {};
}

std::optional<std::uint64_t> WeightStore::size_of(const Message& message) const {
  const auto found = extents_.find(&message);
  return found == extents_.end() ? std::nullopt : std::optional(found->second.size);
}

Status WeightStore::append(const Message& message, std::string& bytes) const {
  const Extent& extent = extents_.at(&message);
  const std::size_t start = bytes.size();
  bytes.resize(start + extent.size);
  for (std::size_t done = 0; done < extent.size;) {
    const ssize_t count =
        ::pread(file_.get(), bytes.data() + start + done, extent.size - done, static_cast<off_t>(extent.offset + done));
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return weight_file_error("read");
    if (count == 0) break;
    done += static_cast<std::size_t>(count);
  }
  if (sha256(std::string_view(bytes).substr(start)) == extent.hash) return {};
  return Error{ErrorCode::kCorrupt, "[model] its weights were damaged on the disk: restart this program"};
}

Status move_weights_to_file(Model& model, const std::string& folder) {
  // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): `model` is not const
  auto& impl = const_cast<Model::Impl&>(model.impl());
  if (impl.stored_weights) return {};
  TIDELINE_TRY(WeightStore store, WeightStore::create(folder));
  std::vector<onnx::TensorProto*> stored;
  onnx::GraphProto& graph = *impl.proto.mutable_graph();
  for (onnx::TensorProto& tensor : *graph.mutable_initializer()) {
    if (tensor.ByteSizeLong() < kStoredBytesMin) continue;
    TIDELINE_CHECK_OK(store.add(tensor));
    stored.push_back(&tensor);
  }
  // Some exporters write every weight as a Constant.
  for (onnx::NodeProto& node : *graph.mutable_node()) {
    if (node.op_type() != "Constant" || node.attribute_size() != 1 || node.attribute(0).t().ByteSizeLong() < kStoredBytesMin)
      continue;
    TIDELINE_CHECK_OK(store.add(node));
    stored.push_back(node.mutable_attribute(0)->mutable_t());
  }
  impl.stored_weights = std::make_shared<const WeightStore>(std::move(store));
  for (onnx::TensorProto* tensor : stored) free_values(*tensor);
  return {};
}

}  // namespace tideline
