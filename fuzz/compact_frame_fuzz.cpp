// Any bytes as the frames of a peer that has announced compact ones. The first byte says in what pieces they arrive, and whether
// the checksums are made right first: a fuzzer does not guess CRCs. An accepted head must be written again as it was read.
#include <cstdlib>
#include <map>
#include <vector>

#include "net/transport/channel.h"
#include "net/wire/codec.h"
#include "net/wire/compact_frame.h"
#include "stranger.h"

using namespace tideline;

namespace {

// Calls `visit` with each head, as long as the frames are compact and whole.
template <class Visit>
void for_each_head(std::span<std::byte> bytes, Visit visit) {
  while (bytes.size() >= wire::kCompactPrefixBytes) {
    const auto sizes = wire::compact_sizes(bytes.first<wire::kCompactPrefixBytes>());
    if (!sizes || sizes->head_bytes + sizes->payload_bytes > bytes.size() || !visit(bytes.first(sizes->head_bytes))) return;
    bytes = bytes.subspan(sizes->head_bytes + sizes->payload_bytes);
  }
}

void repair(std::span<std::byte> bytes) {
  std::map<std::byte, std::vector<std::byte>> previous;
  for_each_head(bytes, [&](std::span<std::byte> head) {
    std::vector<std::byte>& fields = previous[head[0]];
    fields.resize(sizeof(std::uint64_t) + wire::load_le<std::uint16_t>(&head[1]));
    const auto mask = head.subspan(wire::kCompactPrefixBytes);
    std::size_t next = wire::kCompactPrefixBytes + (fields.size() + 7) / 8;
    for (std::size_t i = 0; i < fields.size() && next < head.size(); ++i)
      if ((mask[i / 8] >> (i % 8) & std::byte{1}) != std::byte{0}) fields[i] = head[next++];
    wire::store_le(head.last(4).data(), wire::crc32c(fields, wire::crc32c(head.first(wire::kCompactPrefixBytes))));
    return true;
  });
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  if (size == 0) return 0;
  std::vector<std::byte> bytes(reinterpret_cast<const std::byte*>(data) + 1, reinterpret_cast<const std::byte*>(data) + size);
  if ((data[0] & 1) != 0) repair(bytes);

  wire::CompactHeads received, sent;
  for_each_head(bytes, [&](std::span<const std::byte> head) {
    const auto decoded = received.decode(head);
    if (!decoded) return false;
    std::vector<std::byte> again;
    sent.encode(decoded->header, decoded->meta, again);
    sent.commit();
    if (!wire::fits_compact(decoded->header) || !std::ranges::equal(again, head)) std::abort();
    return true;
  });

  Channel channel(std::make_unique<Stranger>(bytes, (data[0] & 2) != 0 ? 1 + data[0] / 4U : bytes.size()));
  while (true) {
    (void)channel.has_frame();
    const auto frame = channel.receive(kNoDeadline);
    if (!frame || !channel.skip_payload(*frame, kNoDeadline)) return 0;
  }
}
