// What comes over a DATA connection about the streams of this node. Without any, its operator has named no cameras.
#include <algorithm>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "core/base/log.h"
#include "net/trust/names.h"
#include "node/daemon/connection.h"

namespace tideline {
namespace {

// Requests without a claim, as `status` sends them, are always accepted.
std::optional<wire::HeldTerm> refusal_of_claim(NodeCore& core, const std::optional<wire::FleetClaim>& claim,
                                               const std::string& owner) {
  return claim ? core.terms.claim(*claim, std::chrono::steady_clock::now(), owner) : std::nullopt;
}

// The node's operator connects directly, as a client, with the node's own certificate. When the node forwards to itself or runs
// a caller's stream, it presents that certificate too, but names an originator.
bool is_operator(const NodeCore& core, const trust::Identity* peer, const wire::Hello& hello) {
  return peer != nullptr && peer->role == trust::Role::kNode && trust::is_valid_for(*peer, core.options.name) &&
         hello.role != wire::Role::kNode && hello.message.empty();
}

}  // namespace

Status NodeConnection::handle_start_stream(const Frame& frame) {
  auto request = decode<wire::StartStream>(frame);
  if (!request) return refuse(frame, request.error());
  const auto lent = core_.buffers.take(frame.header.payload_bytes);
  const std::span<std::byte> pieces[] = {lent.bytes};
  if (channel_.owes_payload())
    TIDELINE_CHECK_OK(channel_.receive_payload(frame, pieces, transfer_deadline(frame.header.payload_bytes)));
  const std::uint64_t id = frame.header.request_id;
  if (core_.options.streams == nullptr) return refuse(id, reads_no_cameras(request->camera));
  if (!source_access_) return refuse(id, source_access_.error());
  if (const auto held = refusal_of_claim(core_, std::exchange(request->claim, std::nullopt), owner()))
    return refuse(id, stale_term(*held));
  for (const auto* parts : {&request->parts, &request->fallback_parts})
    for (const wire::StartStream::Part& part : *parts)
      for (const wire::Forward::Hop& hop : part.way)
        if (const Status allowed = may_call(core_.options.allow_next, hop.node, hop.address); !allowed)
          return refuse(id, allowed.error());
  const Status started = core_.options.streams->start(*request, lent.bytes, owner());
  if (!started) return refuse(id, started.error());
  return send(id, wire::StreamNews{}, {}, transfer_deadline(0));
}

Status NodeConnection::handle_end_stream(const Frame& frame) {
  const auto request = decode<wire::EndStream>(frame);
  if (!request) return refuse(frame, request.error());
  if (const auto held = refusal_of_claim(core_, request->claim, owner())) return refuse(frame, stale_term(*held));
  if (core_.options.streams != nullptr) {
    if (!source_access_) return refuse(frame, source_access_.error());
    // A coordinator, which sends a claim, ends only its own streams with any certificate.
    const bool ends_any = !request->claim && is_operator(core_, channel_.connection().identity(), hello_);
    if (const Status ended = core_.options.streams->end(*request, ends_any ? std::string() : owner()); !ended)
      return refuse(frame, ended.error());
    if (ends_any) log(LogLevel::kInfo, fmt::format("the node's operator ended stream {}", request->id.hex()));
  }
  return send(frame.header.request_id, wire::StreamNews{}, {}, transfer_deadline(0));
}

NodeStreams::Reading NodeConnection::poll_streams(const wire::ReadStreams& request, bool is_quiet) {
  std::optional<wire::HeldTerm> refused;
  const auto is_over = [&] {
    refused = refusal_of_claim(core_, request.claim, owner());
    return refused || core_.stopping || core_.draining || channel_.connection().ended();
  };
  // The operator lists all streams, but reads neither the results nor the descriptions of others.
  const bool lists_all =
      is_operator(core_, channel_.connection().identity(), hello_) && request.wants_list && request.streams.empty();
  auto left = std::min(std::chrono::milliseconds(request.patience_ms), wire::kQuietPollMax);
  const SteadyTime until = deadline_in(left);
  wire::ReadStreams part = request;
  while (true) {
    // Each part also tells the store that the streams still have a reader.
    if (is_quiet) part.patience_ms = static_cast<std::uint32_t>(std::min(left, wire::kStreamStatePeriod).count());
    const SteadyTime part_ends = deadline_in(std::chrono::milliseconds(part.patience_ms));
    NodeStreams::Reading reading = core_.options.streams->read(part, is_over, lists_all ? std::string() : owner());
    const SteadyTime now = std::chrono::steady_clock::now();
    left = std::chrono::ceil<std::chrono::milliseconds>(until - now);
    if (!is_over() && is_quiet && now >= part_ends && now < until && !reported_.differs_notably(request, reading.news)) continue;
    if (refused) reading = {.news = {.streams = {}, .refused = refused}, .payload = {}};
    return reading;
  }
}

Status NodeConnection::handle_read_streams(const Frame& frame) {
  const auto request = decode<wire::ReadStreams>(frame);
  if (!request) return refuse(frame, request.error());
  const bool is_quiet = wire::is_quiet_poll(*request);
  NodeStreams::Reading reading;
  if (const auto held = refusal_of_claim(core_, request->claim, owner())) {
    reading.news.refused = held;
  } else if (core_.options.streams != nullptr && source_access_) {
    reading = poll_streams(*request, is_quiet);
  } else {
    for (std::size_t i = 0; i < request->streams.size(); ++i)
      reading.news.streams.push_back({.index = static_cast<std::uint16_t>(i), .exists = false});
  }
  // Until the reply has been sent nothing counts as reported, since an exception becomes an ERROR in its place.
  std::optional<wire::ReportedStreams> reported;
  if (is_quiet && !reading.news.refused) {
    reported.emplace(*request, reading.news);
    reported_.omit_unchanged(*request, reading.news);
  }
  std::vector<std::span<const std::byte>> pieces;
  std::uint64_t bytes = 0;
  for (const std::string& piece : reading.payload) {
    if (piece.empty()) continue;
    pieces.push_back(std::as_bytes(std::span(piece)));
    bytes += piece.size();
  }
  TIDELINE_CHECK_OK(send(frame.header.request_id, reading.news, pieces, transfer_deadline(bytes)));
  if (reported) reported_ = std::move(*reported);
  return {};
}

}  // namespace tideline
