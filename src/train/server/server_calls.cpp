#include "train/server/server_calls.h"

#include <fmt/format.h>

namespace tideline::train {

std::chrono::nanoseconds server_patience(const Job& job) {
  return std::chrono::duration_cast<std::chrono::nanoseconds>(job.deadlines.patience) / 4;
}

ServerCalls::ServerCalls(Transport& transport, std::uint32_t worker, wire::SessionId session, std::vector<ModelRange> ranges,
                         std::chrono::nanoseconds patience)
    : transport_(transport), worker_(worker), session_(session), ranges_(std::move(ranges)), patience_(patience) {}

Result<Channel*> ServerCalls::channel_to(const TrainWork::Member& server, SteadyTime deadline) {
  if (const auto found = channels_.find(server.worker); found != channels_.end()) {
    if (!found->second->connection().ended()) return found->second.get();
    hang_up(server.worker);
  }
  TIDELINE_TRY(auto channel, call_member(transport_, server, session_, worker_, deadline));
  return (channels_[server.worker] = std::move(channel)).get();
}

void ServerCalls::hang_up(std::uint32_t server) {
  const auto found = channels_.find(server);
  if (found == channels_.end()) return;
  found->second->shutdown();
  const ConnectionCounters moved = found->second->connection().counters();
  before_.sent += moved.sent_bytes;
  before_.received += moved.received_bytes;
  channels_.erase(found);
}

template <class Ask, class Take>
Status ServerCalls::ask_all(const std::vector<TrainWork::Member>& servers, const Ask& ask, const Take& take) {
  if (servers.size() != ranges_.size())
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} servers for {} ranges of the model", servers.size(), ranges_.size())};
  const SteadyTime deadline = deadline_in(patience_);
  // Where one fails, the answers of others are still under way: their connections cannot go on either.
  const auto failed = [&](std::size_t k, const Error& error) {
    for (const TrainWork::Member& server : servers) hang_up(server.worker);
    return unreachable_member(fmt::format("server {}", servers[k].worker), error);
  };
  for (std::size_t k = 0; k < servers.size(); ++k) {
    const auto channel = channel_to(servers[k], deadline);
    if (!channel) return failed(k, channel.error());
    if (const Status asked = ask(**channel, static_cast<std::uint32_t>(k), deadline); !asked) return failed(k, asked.error());
  }
  Status first;
  for (std::size_t k = 0; k < servers.size(); ++k) {
    Channel& channel = *channels_[servers[k].worker];
    const auto frame = channel.receive(deadline);
    if (!frame) return failed(k, frame.error());
    const Status taken = take(channel, *frame, static_cast<std::uint32_t>(k), deadline);
    if (channel.connection().ended()) return failed(k, taken ? Error{ErrorCode::kDisconnected, "it has left"} : taken.error());
    if (channel.owes_payload()) TIDELINE_CHECK_OK(channel.skip_payload(*frame, deadline));
    if (!taken && first) first = taken;
  }
  return first;
}

Status ServerCalls::pull(const std::vector<TrainWork::Member>& servers, std::span<float> model) {
  return ask_all(
      servers,
      [](Channel& channel, std::uint32_t k, SteadyTime deadline) {
        return send_train(channel, k, TrainPull{.range = k}, {}, deadline);
      },
      [&](Channel& channel, const Frame& frame, std::uint32_t k, SteadyTime deadline) -> Status {
        TIDELINE_TRY(const TrainRange range, decode_train<TrainRange>(frame));
        const std::span<float> numbers = model.subspan(ranges_[k].first, ranges_[k].last - ranges_[k].first);
        if (range.range != k || frame.header.payload_bytes != numbers.size_bytes())
          return Error{ErrorCode::kCorrupt, fmt::format("server {} sent the wrong range", servers[k].worker)};
        const std::span<std::byte> piece = std::as_writable_bytes(numbers);
        return channel.receive_payload(frame, {&piece, 1}, deadline);
      });
}

Status ServerCalls::push(const std::vector<TrainWork::Member>& servers, std::uint64_t round,
                         const std::vector<std::vector<std::byte>>& updates) {
  return ask_all(
      servers,
      [&](Channel& channel, std::uint32_t k, SteadyTime deadline) {
        const std::span<const std::byte> piece(updates[k]);
        return send_train(channel, k, TrainPush{.range = k, .round = round}, {&piece, 1}, deadline);
      },
      [](Channel&, const Frame& frame, std::uint32_t, SteadyTime) -> Status {
        TIDELINE_TRY([[maybe_unused]] const TrainServed served, decode_train<TrainServed>(frame));
        return {};
      });
}

ServerCalls::Bytes ServerCalls::take_bytes() {
  Bytes all = before_;
  for (const auto& [server, channel] : channels_) {
    const ConnectionCounters moved = channel->connection().counters();
    all.sent += moved.sent_bytes;
    all.received += moved.received_bytes;
  }
  const Bytes since{all.sent - reported_.sent, all.received - reported_.received};
  reported_ = all;
  return since;
}

}  // namespace tideline::train
