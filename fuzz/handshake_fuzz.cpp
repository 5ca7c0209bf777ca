// Any bytes as the first ones of a connection, at both ends. The first byte says whether the checksum is made right first.
// The same bytes as the originator in a forwarding node's HELLO.
#include <cstdlib>
#include <vector>

#include "core/base/name.h"
#include "net/transport/channel.h"
#include "net/wire/codec.h"
#include "node/daemon/authorisation.h"
#include "stranger.h"

using namespace tideline;

namespace {

void as_originator(std::string text) {
  const trust::Identity peer{.name = "fuzz", .role = trust::Role::kNode};
  wire::Hello hello;
  hello.role = wire::Role::kNode;
  hello.name = peer.name;
  hello.message = std::move(text);
  const auto principal = principal_of(&peer, hello);
  if (!principal) return;
  if (principal->role == trust::Role::kIssuer || !is_node_name(principal->name)) std::abort();
  hello.message = principal->on_behalf_of();
  const auto again = principal_of(&peer, hello);
  if (!again || again->name != principal->name || again->role != principal->role) std::abort();
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  as_originator({reinterpret_cast<const char*>(data) + 1, size - 1});
  std::vector<std::byte> bytes(reinterpret_cast<const std::byte*>(data) + 1, reinterpret_cast<const std::byte*>(data) + size);
  if ((data[0] & 1) != 0 && bytes.size() >= wire::kHelloBytes) {
    wire::store_le(bytes.data() + 252, wire::crc32c(std::span(bytes).first(252)));
  }
  wire::Hello ours;
  ours.name = "fuzz";
  Channel node(std::make_unique<Stranger>(bytes, 100));
  const auto theirs = node.await_hello(kNoDeadline);
  if (theirs) {
    // One HELLO has one encoding.
    const auto again = wire::encode_hello(*theirs);
    if (!again || !std::equal(again->begin(), again->end(), bytes.begin())) std::abort();
    const auto agreed = wire::check_version("it", *theirs);
    const Status welcomed = node.welcome(ours, *theirs, nullptr, kNoDeadline);
    if (agreed.has_value() != welcomed.has_value()) std::abort();
    ours.session = theirs->session;
    ours.kind = theirs->kind;
  }
  Channel caller(std::make_unique<Stranger>(bytes, 7));
  const auto greeted = caller.greet(ours, kNoDeadline);
  if (greeted && (!theirs || theirs->status != 0 || theirs->role != wire::Role::kNode)) std::abort();
  return 0;
}
