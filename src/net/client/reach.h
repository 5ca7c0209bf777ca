// What the sources of ClusterClient share: how a question gets to a node (reach.cpp).
#pragma once

#include "net/client/client.h"

namespace tideline {

// The size of an input, as a measure of the model's work. A string counts as one number, because plans do not know its length.
inline Bytes work_bytes(const TensorSpec& input) {
  const auto bytes = byte_size(input.dtype == DType::kString ? DType::kFloat32 : input.dtype, input.shape);
  return bytes ? *bytes : 0;
}

// What a stage does decides which of its node's shares it has.
wire::Share share_of(const NodeShares& shares, const std::string& node, const wire::ProgramStage& stage);
inline bool has_share(const wire::ProgramStage& stage) { return stage.share != wire::Share{}; }

// A silent link must not hold up the change of plan. The shares behind it end with their requests.
inline constexpr std::chrono::seconds kReleaseTimeout{1};

template <class Call>
auto ClusterClient::manage(const Way& way, const Patience& patience, Call call)
    -> decltype(call(std::declval<Peer&>(), way.via)) {
  TIDELINE_TRY(auto target, peer(way.peer, patience));
  if (!target->still_there()) {
    TIDELINE_TRY(target, peer(way.peer, patience));
  }
  auto result = call(*target, way.via);
  // A node that came back since: its old connections have just been found dead.
  if (result || result.error().code != ErrorCode::kDisconnected || target->alive()) return result;
  TIDELINE_TRY(const auto again, peer(way.peer, patience));
  return call(*again, way.via);
}

template <class Call>
auto ClusterClient::reach(const Way& route, const Patience& patience, Call call)
    -> decltype(call(std::declval<Peer&>(), std::declval<const Peer::Path&>())) {
  return manage(way_to(route, patience), patience, call);
}

}  // namespace tideline
