// PeerNetwork: the connections of one worker to the other workers, and the exchange of one round over them as a PeerGroup.
//
// Each direction has a connection of its own: who sends, calls. What comes is read at once by a thread for each connection and
// kept until it is asked for, up to limits::kTrainInboxModelsMax models; then that sender has to wait. When any member is found
// to be gone, every connection is shut down: the news goes around the group at the speed of the network, all fail this attempt
// and none waits for its deadline. The coordinator then names who is left. A member that sends another step, another length or a
// number that is not finite is remembered (take_accused()). begin(), abort() and the PeerGroup belong to one thread; adopt() is
// for any. `transport` outlives it.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "core/base/buffer.h"
#include "net/transport/transport.h"
#include "train/exchange/peer_group.h"
#include "train/protocol/members.h"

namespace tideline::train {

class PeerNetwork final : public PeerGroup {
 public:
  // `piece_bytes_max`: of one piece. `is_over`: whether nobody wants the exchange any more; asked while this worker waits.
  PeerNetwork(Transport& transport, std::uint32_t worker, wire::SessionId session, std::size_t piece_bytes_max,
              std::chrono::nanoseconds patience, std::function<bool()> is_over);
  ~PeerNetwork() override;

  // A connection on which another worker sends, after its HELLO: takes the place of an earlier one of the same worker.
  void adopt(std::uint32_t worker, std::unique_ptr<Channel> channel);
  // The next exchange. kInvalidArgument when this worker is not among the members.
  Status begin(std::uint64_t round, std::uint32_t attempt, const std::vector<TrainWork::Member>& members);
  // Shuts down all connections, so that everybody else in this attempt learns that it has failed.
  void abort();

  std::size_t rank() const override { return rank_; }
  std::size_t size() const override { return members_.size(); }
  Status send_bytes(std::size_t to, std::uint32_t step, std::span<const std::byte> bytes) override;
  Result<Buffer> receive_bytes(std::size_t from, std::uint32_t step) override;
  Error accuse(std::size_t from, std::string_view what) override;

  // For exchanges that are no steps in a fixed order (stage_links.h). After connect(), one thread for each member may send to it
  // beside this one, until hang_up(); they must have ended before begin() and abort().
  struct Piece {
    TrainPiece head;
    Buffer bytes;
  };
  // All members that send to each other do so; who waits for one that has yet to call then waits for its call.
  Status connect(std::size_t to);
  // The next one of that member in this attempt, whatever it is; waits no longer than the patience, or `within`. Errors as
  // receive_bytes().
  Result<Piece> next(std::size_t from) { return next(from, patience_); }
  Result<Piece> next(std::size_t from, std::chrono::nanoseconds within);
  void hang_up();
  bool is_over() const { return is_over_(); }
  std::size_t piece_bytes_max() const { return bytes_max_; }

  // Who sent this worker what no member may, if anybody has since the last call.
  std::optional<std::uint32_t> take_accused() { return std::exchange(accused_, std::nullopt); }

  struct Bytes {
    std::uint64_t sent = 0;
    std::uint64_t received = 0;
  };
  // At the sockets, since the last call.
  Bytes take_bytes();

 private:
  struct Incoming {
    std::unique_ptr<Channel> channel;
    std::thread reader;
    std::deque<Piece> pieces;
    std::size_t bytes = 0;  // in them
    bool ended = false;
    bool is_used = false;  // in this attempt
  };
  void read(Incoming& incoming);
  void read_pieces(Incoming& incoming);
  Error out_of_reach(std::size_t rank, const Error& error) const;
  Result<Channel*> outgoing_to(std::size_t rank, SteadyTime deadline);
  bool any_outgoing_ended();
  void close(Incoming& incoming);
  void drop_outgoing();

  Transport& transport_;
  const std::uint32_t worker_;
  const wire::SessionId session_;
  const std::size_t bytes_max_;
  const std::chrono::nanoseconds patience_;
  const std::function<bool()> is_over_;

  std::optional<std::uint32_t> accused_;
  std::uint64_t round_ = 0;
  std::uint32_t attempt_ = 0;
  bool announces_ = false;  // its members say by connect() that they are in this attempt, however late they begin
  std::size_t rank_ = 0;
  SteadyTime begun_{};
  std::vector<TrainWork::Member> members_;
  std::map<std::uint32_t, std::unique_ptr<Channel>> outgoing_;
  std::uint64_t sent_before_ = 0;  // by connections that are gone
  std::uint64_t sent_reported_ = 0;
  std::uint64_t received_reported_ = 0;

  std::mutex mutex_;  // of what follows
  std::condition_variable changed_;
  bool closing_ = false;
  std::optional<std::pair<std::uint64_t, std::uint32_t>> failed_;  // round and attempt that this worker gave up last
  std::uint64_t received_before_ = 0;
  std::map<std::uint32_t, std::unique_ptr<Incoming>> incoming_;
};

}  // namespace tideline::train
