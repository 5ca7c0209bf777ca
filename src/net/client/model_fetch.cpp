#include "net/client/model_fetch.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/keyed_log_limit.h"
#include "core/base/log.h"
#include "core/base/text.h"
#include "net/wire/piece_messages.h"

namespace tideline {
namespace {

// A node holds each request for a while. This bounds the traffic if it does not.
constexpr std::chrono::milliseconds kFetchPollGap{100};
// Only an upload of this length makes a missing --fetch-models worth a line in the log.
constexpr std::chrono::minutes kNotableUploadTime{1};

Result<wire::FetchProgress> request_fetch(Peer& peer, const Peer::Path& via, const HubOrigin& origin, const CancelToken& cancel) {
  constexpr wire::FrameType kType = wire::FetchModel::kType;
  std::vector<std::byte> meta;
  TIDELINE_CHECK_OK(wire::encode(wire::FetchModel{origin.repository, origin.commit, origin.hash, origin.bytes}, meta));
  const Patience patience(transfer_deadline(meta.size()), cancel);
  TIDELINE_TRY(const Peer::Answer reply,
               via.empty() ? peer.relay(kType, meta, {}, patience) : peer.relay({via, kType, meta}, {}, patience));
  return decode<wire::FetchProgress>({{.type = reply.type, .payload_bytes = reply.payload.size()}, reply.meta});
}

}  // namespace

Nanos upload_time(const Cluster& cluster, std::size_t node, Bytes bytes) {
  using Seconds = std::chrono::duration<double>;
  Seconds longest{0};
  for (const Link& link : cluster.links)
    if (static_cast<std::size_t>(link.to) == node && link.bytes_per_s > 0)
      longest = std::max(longest, Seconds(static_cast<double>(bytes) / link.bytes_per_s));
  return std::chrono::duration_cast<Nanos>(std::min<Seconds>(longest, std::chrono::days(1)));
}

void await_model_fetch(Peer& peer, const Peer::Path& via, const HubOrigin& origin, Nanos wait_max, const CancelToken& cancel) {
  const SteadyTime until = deadline_in(wait_max);
  auto progress = request_fetch(peer, via, origin, cancel);
  while (progress && !progress->complete && std::chrono::steady_clock::now() < until && !cancel.wait_for(kFetchPollGap))
    progress = request_fetch(peer, via, origin, cancel);
  if (progress || cancel.cancelled()) return;
  const bool is_off = progress.error().code == ErrorCode::kUnsupported;
  if (is_off && wait_max < kNotableUploadTime) return;
  const std::string text =
      fmt::format("uploading the weights of hf:{} that node '{}' lacks: {}", printable(origin.repository, 200),
                  via.empty() ? peer.name() : via.back().node, progress.error().message);
  static KeyedLogLimit failures;
  failures.log(text, is_off ? LogLevel::kInfo : LogLevel::kWarning, text);
}

}  // namespace tideline
