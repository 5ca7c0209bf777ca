// Any bytes as a segment package: refused, or taken apart into views that lie inside them.
#include <cstddef>
#include <cstdint>
#include <cstdlib>

#include "core/base/limits.h"
#include "models/batch/open_batch.h"
#include "models/model/segment.h"
#include "models/model/weight_ranges.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);
  std::uint64_t end = 0;
  for (const tideline::ByteRange& tensor : tideline::weight_ranges(bytes, 4)) {
    if (tensor.offset < end || tensor.end() > size) std::abort();
    end = tensor.end();
  }
  const tideline::Result<tideline::SegmentParts> parts = tideline::parse_segment(bytes);
  if (!parts) return 0;
  const bool inside = parts->onnx.empty() || (parts->onnx.data() >= bytes.data() &&
                                              parts->onnx.data() + parts->onnx.size() == bytes.data() + bytes.size());
  if (!inside || parts->first_block > parts->last_block || parts->inputs.size() > tideline::limits::kFrameTensorsMax)
    std::abort();
  (void)tideline::with_open_batch(parts->onnx);
  return 0;
}
