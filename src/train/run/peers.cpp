#include "train/run/peers.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/base/limits.h"
#include "net/transport/wait.h"
#include "train/protocol/guarded.h"
#include "train/protocol/members.h"

namespace tideline::train {
namespace {

// How often a waiting worker looks whether those it sends to are still there.
constexpr std::chrono::milliseconds kPeerLook{20};
// The step of an empty piece that only says for which attempt a connection is.
constexpr std::uint32_t kAnnounce = ~0U;

}  // namespace

PeerNetwork::PeerNetwork(Transport& transport, std::uint32_t worker, wire::SessionId session, std::size_t piece_bytes_max,
                         std::chrono::nanoseconds patience, std::function<bool()> is_over)
    : transport_(transport),
      worker_(worker),
      session_(session),
      bytes_max_(piece_bytes_max),
      patience_(patience),
      is_over_(std::move(is_over)) {}

PeerNetwork::~PeerNetwork() {
  drop_outgoing();
  std::map<std::uint32_t, std::unique_ptr<Incoming>> all;
  {
    const std::lock_guard lock(mutex_);
    closing_ = true;
    all.swap(incoming_);
  }
  changed_.notify_all();
  for (auto& [worker, incoming] : all) close(*incoming);
}

void PeerNetwork::close(Incoming& incoming) {
  incoming.channel->shutdown();
  if (incoming.reader.joinable()) incoming.reader.join();
}

void PeerNetwork::adopt(std::uint32_t worker, std::unique_ptr<Channel> channel) {
  auto incoming = std::make_unique<Incoming>();
  incoming->channel = std::move(channel);
  Incoming& here = *incoming;
  std::unique_ptr<Incoming> old;
  {
    const std::lock_guard lock(mutex_);
    if (closing_) return;
    auto& place = incoming_[worker];
    // A call of a failed attempt may be let in after the one that followed it.
    if (place != nullptr && !place->channel->connection().ended() && here.channel->connection().ended()) return;
    old = std::exchange(place, std::move(incoming));
    if (old != nullptr) {
      old->ended = true;
      received_before_ += old->channel->connection().counters().received_bytes;
    }
    const Status begun = guarded([&] { here.reader = std::thread([this, &here] { read(here); }); });
    if (!begun) {
      here.channel->shutdown();
      here.ended = true;
    }
  }
  changed_.notify_all();
  if (old != nullptr) close(*old);
}

void PeerNetwork::read(Incoming& incoming) {
  (void)guarded([&] { read_pieces(incoming); });
  incoming.channel->shutdown();
  {
    const std::lock_guard lock(mutex_);
    incoming.ended = true;
  }
  changed_.notify_all();
}

void PeerNetwork::read_pieces(Incoming& incoming) {
  while (true) {
    const auto frame = incoming.channel->receive(kNoDeadline);
    if (!frame) break;
    const auto head = decode_train<TrainPiece>(*frame);
    const std::uint64_t bytes = frame->header.payload_bytes;
    if (!head || bytes > bytes_max_) break;
    {
      // Before anything is allocated: who sends too much waits.
      std::unique_lock lock(mutex_);
      changed_.wait(lock, [&] {
        return closing_ || incoming.ended || incoming.bytes + bytes <= limits::kTrainInboxModelsMax * bytes_max_;
      });
      if (closing_ || incoming.ended) break;
      // Who has not heard yet that this attempt is over here hears it by the end of the connection.
      if (failed_ && std::pair(head->round, head->attempt) <= *failed_) break;
      incoming.bytes += bytes;
    }
    if (head->step == kAnnounce && bytes == 0) continue;
    Piece piece{*head, Buffer(static_cast<std::size_t>(bytes))};
    const std::span<std::byte> all = piece.bytes.span();
    if (!incoming.channel->receive_payload(*frame, {&all, 1}, kNoDeadline)) break;
    {
      const std::lock_guard lock(mutex_);
      incoming.pieces.push_back(std::move(piece));
    }
    changed_.notify_all();
  }
}

void PeerNetwork::drop_outgoing() {
  for (auto& [worker, channel] : outgoing_) {
    channel->shutdown();
    sent_before_ += channel->connection().counters().sent_bytes;
  }
  outgoing_.clear();
}

Status PeerNetwork::begin(std::uint64_t round, std::uint32_t attempt, const std::vector<TrainWork::Member>& members) {
  const auto mine = std::find_if(members.begin(), members.end(), [&](const auto& member) { return member.worker == worker_; });
  if (mine == members.end())
    return Error{ErrorCode::kInvalidArgument, fmt::format("worker {} is not a member of its own round", worker_)};
  if (attempt > 0 || any_outgoing_ended()) drop_outgoing();
  round_ = round;
  attempt_ = attempt;
  announces_ = false;
  members_ = members;
  rank_ = static_cast<std::size_t>(mine - members.begin());
  begun_ = std::chrono::steady_clock::now();
  const std::lock_guard lock(mutex_);
  for (auto& [worker, incoming] : incoming_) incoming->is_used = false;
  return {};
}

void PeerNetwork::abort() {
  drop_outgoing();
  const std::lock_guard lock(mutex_);
  failed_ = {round_, attempt_};
  for (auto& [worker, incoming] : incoming_) incoming->channel->shutdown();
}

bool PeerNetwork::any_outgoing_ended() {
  return std::any_of(outgoing_.begin(), outgoing_.end(), [](const auto& each) { return each.second->connection().ended(); });
}

Result<Channel*> PeerNetwork::outgoing_to(std::size_t rank, SteadyTime deadline) {
  const TrainWork::Member& member = members_[rank];
  if (const auto found = outgoing_.find(member.worker); found != outgoing_.end()) return found->second.get();
  TIDELINE_TRY(auto channel, call_member(transport_, member, session_, worker_, deadline));
  return (outgoing_[member.worker] = std::move(channel)).get();
}

Status PeerNetwork::connect(std::size_t to) {
  announces_ = true;
  return send_bytes(to, kAnnounce, {});
}

void PeerNetwork::hang_up() {
  for (auto& [worker, channel] : outgoing_) channel->shutdown();
}

Error PeerNetwork::out_of_reach(std::size_t rank, const Error& error) const {
  return unreachable_member(fmt::format("worker {}", members_[rank].worker), error);
}

Status PeerNetwork::send_bytes(std::size_t to, std::uint32_t step, std::span<const std::byte> bytes) {
  const SteadyTime deadline = deadline_in(patience_);
  const auto channel = outgoing_to(to, deadline);
  if (!channel) return out_of_reach(to, channel.error());
  const TrainPiece piece{.round = round_, .attempt = attempt_, .step = step};
  if (const Status sent = send_train(**channel, round_, piece, {&bytes, 1}, deadline); !sent)
    return out_of_reach(to, sent.error());
  return {};
}

Error PeerNetwork::accuse(std::size_t from, std::string_view what) {
  accused_ = members_[from].worker;
  return {ErrorCode::kCorrupt, fmt::format("worker {} sent {}", members_[from].worker, what)};
}

Result<Buffer> PeerNetwork::receive_bytes(std::size_t from, std::uint32_t step) {
  TIDELINE_TRY(Piece piece, next(from));
  if (piece.head.step != step) return accuse(from, "a step out of order");
  return std::move(piece.bytes);
}

Result<PeerNetwork::Piece> PeerNetwork::next(std::size_t from, std::chrono::nanoseconds within) {
  const std::uint32_t worker = members_[from].worker;
  const SteadyTime deadline = deadline_in(std::min(patience_, within));
  const auto gone = [&](std::string_view why) {
    return Error{ErrorCode::kDisconnected, fmt::format("worker {} {}", worker, why)};
  };
  std::unique_lock lock(mutex_);
  while (true) {
    if (const auto found = incoming_.find(worker); found != incoming_.end()) {
      Incoming& incoming = *found->second;
      while (!incoming.pieces.empty()) {
        Piece piece = std::move(incoming.pieces.front());
        incoming.pieces.pop_front();
        incoming.bytes -= piece.bytes.size();
        changed_.notify_all();
        // What was under way when an earlier attempt failed.
        if (piece.head.round != round_ || piece.head.attempt != attempt_) continue;
        incoming.is_used = true;
        return piece;
      }
      // In an attempt after a failed one everybody calls everybody anew: the end of an old connection says nothing.
      const bool may_call_again = attempt_ > 0 && !incoming.is_used &&
                                  (announces_ || std::chrono::steady_clock::now() < begun_ + limits::kConnectTimeout);
      if (incoming.ended && !may_call_again) return gone("has left in the middle of an exchange");
    }
    if (std::chrono::steady_clock::now() >= deadline) return gone("has sent nothing for too long");
    changed_.wait_for(lock, kPeerLook);
    lock.unlock();
    const bool is_broken = any_outgoing_ended(), is_over = is_over_();
    lock.lock();
    if (is_over) return Error{ErrorCode::kDisconnected, "this exchange was cancelled"};
    if (is_broken) return gone("may never send: a member behind this one has left");
  }
}

PeerNetwork::Bytes PeerNetwork::take_bytes() {
  std::uint64_t sent = sent_before_;
  for (const auto& [worker, channel] : outgoing_) sent += channel->connection().counters().sent_bytes;
  std::uint64_t received = 0;
  {
    const std::lock_guard lock(mutex_);
    received = received_before_;
    for (const auto& [worker, incoming] : incoming_) received += incoming->channel->connection().counters().received_bytes;
  }
  const Bytes bytes{sent - sent_reported_, received - received_reported_};
  sent_reported_ = sent;
  received_reported_ = received;
  return bytes;
}

}  // namespace tideline::train
