#include "node/daemon/coding.h"

#include <fmt/format.h>

#include "net/wire/string_tensors.h"

namespace tideline {
namespace {

BufferPool::Lent scratch_for(const Codec& codec, const TensorSpec& spec, BufferPool& buffers) {
  const auto bytes = scratch_bytes(codec, spec.dtype, spec.shape);
  return bytes && *bytes > 0 ? buffers.take(*bytes) : BufferPool::Lent{};
}

Status decode_one(const Codec& codec, BufferPool& buffers, TensorSet& tensors, std::size_t i) {
  const TensorSpec& spec = tensors.about[i].spec;
  TIDELINE_TRY(const EncodedHead head, read_encoded_head(tensors.bytes[i]));
  if (!may_become(codec, head.used))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a tensor arrived as {}, but the plan expects {}", name_of(head.used), name_of(codec))};
  if (head.dtype != spec.dtype || head.shape != spec.shape)
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("a tensor was announced as {}, but its encoded form is {}", describe({"", spec.dtype, spec.shape}),
                             describe({"", head.dtype, head.shape}))};
  auto lent = buffers.take(head.bytes);
  const auto scratch = scratch_for(head.used, spec, buffers);
  TIDELINE_CHECK_OK(decode(head, tensors.bytes[i], lent.bytes, scratch.bytes));
  tensors.bytes[i] = lent.bytes;
  tensors.about[i].owner = std::move(lent.owner);
  tensors.about[i].encoding = wire::Encoding::kRaw;
  return {};
}

Status encode_one(const Codec& codec, BufferPool& buffers, TensorSet& tensors, std::size_t i) {
  const TensorSpec& spec = tensors.about[i].spec;
  TIDELINE_TRY(const std::size_t room, encoded_bytes_max(spec.dtype, spec.shape));
  auto lent = buffers.take(room);
  const auto scratch = scratch_for(codec, spec, buffers);
  TIDELINE_TRY(const std::size_t bytes, encode(codec, TensorView{&spec, tensors.bytes[i]}, lent.bytes, scratch.bytes));
  tensors.bytes[i] = lent.bytes.first(bytes);
  tensors.about[i].owner = std::move(lent.owner);
  tensors.about[i].encoding = wire::Encoding::kCoded;
  return {};
}

}  // namespace

Status decode_tensors(const Codec& codec, const std::vector<bool>& which, BufferPool& buffers, TensorSet& tensors) {
  for (std::size_t i = 0; i < tensors.size(); ++i)
    if (which[i] && tensors.about[i].encoding == wire::Encoding::kCoded)
      TIDELINE_CHECK_OK(decode_one(codec, buffers, tensors, i));
  return {};
}

Status encode_tensors(const Codec& codec, BufferPool& buffers, TensorSet& tensors) {
  for (std::size_t i = 0; i < tensors.size(); ++i)
    if (tensors.about[i].encoding == wire::Encoding::kRaw && tensors.about[i].spec.dtype != DType::kString)
      TIDELINE_CHECK_OK(encode_one(codec, buffers, tensors, i));
  return {};
}

Result<std::vector<wire::WireTensor>> announce(const TensorSet& tensors) {
  std::vector<wire::WireTensor> list;
  for (std::size_t i = 0; i < tensors.size(); ++i) {
    const TensorSpec& spec = tensors.about[i].spec;
    const auto index = static_cast<std::uint16_t>(i);
    TIDELINE_TRY(auto tensor, tensors.about[i].encoding == wire::Encoding::kRaw
                                  ? wire::raw_tensor(index, {&spec, tensors.bytes[i]})
                                  : wire::coded_tensor(index, spec.dtype, spec.shape, tensors.bytes[i].size()));
    list.push_back(std::move(tensor));
  }
  return list;
}

std::uint64_t decoded_bytes(const std::vector<wire::WireTensor>& tensors) {
  std::uint64_t sum = 0;
  // Each was checked when the frame was decoded.
  for (const wire::WireTensor& tensor : tensors) {
    const auto bytes = byte_size(tensor.dtype, tensor.shape);
    sum += bytes ? *bytes : tensor.bytes;
  }
  return sum;
}

}  // namespace tideline
