#include "train/exchange/weighted.h"

#include <algorithm>
#include <cmath>
#include <cstring>

namespace tideline::train {

Result<std::vector<std::byte>> write_weighted(double weight, std::span<const float> numbers, UpdateCodec& codec,
                                              const UpdateCodec::Moment& moment) {
  TIDELINE_TRY(const std::vector<std::byte> encoded, codec.encode(numbers, moment));
  std::vector<std::byte> bytes(kWeightBytes);
  std::memcpy(bytes.data(), &weight, kWeightBytes);
  bytes.insert(bytes.end(), encoded.begin(), encoded.end());
  return bytes;
}

double weight_of(std::span<const std::byte> bytes) {
  double weight = 0;
  if (bytes.size() >= kWeightBytes) std::memcpy(&weight, bytes.data(), kWeightBytes);
  return weight;
}

Result<double> read_weighted(std::span<const std::byte> bytes, const UpdateCodec& codec, std::span<float> into) {
  const double weight = weight_of(bytes);
  if (!(weight > 0) || !std::isfinite(weight)) return Error{ErrorCode::kCorrupt, "an update has no weight"};
  TIDELINE_CHECK_OK(codec.decode(bytes.subspan(kWeightBytes), into));
  if (!std::all_of(into.begin(), into.end(), [](float number) { return std::isfinite(number); }))
    return Error{ErrorCode::kCorrupt, "an update has a number that is not finite"};
  return weight;
}

}  // namespace tideline::train
