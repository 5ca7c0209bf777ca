#include "train/exchange/peer_group.h"

#include <algorithm>
#include <cmath>
#include <cstring>

namespace tideline::train {

Status PeerGroup::receive(std::size_t from, std::uint32_t step, std::span<float> into) {
  TIDELINE_TRY(const Buffer bytes, receive_bytes(from, step));
  if (bytes.size() != into.size_bytes()) return accuse(from, "data of an unexpected length");
  if (!into.empty()) std::memcpy(into.data(), bytes.data(), into.size_bytes());
  if (!std::all_of(into.begin(), into.end(), [](float number) { return std::isfinite(number); }))
    return accuse(from, "a number that is not finite");
  return {};
}

}  // namespace tideline::train
