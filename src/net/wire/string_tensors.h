// String tensors on the wire. They travel raw whatever the codec of the hop, in the layout of core/tensor/strings.h. Pure.
#pragma once

#include <cstdint>

#include "core/tensor/strings.h"
#include "net/wire/messages.h"

namespace tideline::wire {

// A tensor of any type as it is announced without a codec. Errors as check_tensor_data().
inline Result<WireTensor> raw_tensor(std::uint16_t index, const TensorView& tensor) {
  TIDELINE_CHECK_OK(check_tensor_data(tensor));
  return WireTensor{.index = index, .dtype = tensor.spec->dtype, .shape = tensor.spec->shape, .bytes = tensor.bytes.size()};
}

}  // namespace tideline::wire
