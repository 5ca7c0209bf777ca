// RangeServer: a member of a run that holds ranges of its model. Workers pull and push them; the coordinator says which updates
// move them; what a range has become goes on to the next server of its chain before the coordinator hears that it is done, so
// that a server that is killed takes nothing with it that anybody has been told of (chain replication after aggregation: Li et
// al. 2014, section 4.3).
//
// Thread-safe: each connection has a thread. `transport` outlives it.
#pragma once

#include <atomic>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "net/transport/transport.h"
#include "train/exchange/ranges.h"
#include "train/protocol/server_messages.h"
#include "train/server/shard.h"

namespace tideline::train {

// How long the model is, in the payload of TRAIN_SERVE.
std::vector<std::byte> write_size(const ModelSize& size);
// kCorrupt for more numbers than a model may have, and for layers that are not those of its parameters.
Result<ModelSize> read_size(std::span<const std::byte> bytes);

// One server's part of a shared namespace. Only the weights are shared: each job has its own versions, updates and optimiser.
struct SharedRange {
  std::mutex mutex;
  SharedBytes weights;                  // null until the first job has sent its own
  std::atomic<std::uint64_t> steps{0};  // the most that one job has applied
};

class RangeServer {
 public:
  // What TRAIN_SERVE says; errors as parse_job() and read_size().
  static Result<std::unique_ptr<RangeServer>> make(Transport& transport, wire::SessionId session, const TrainServe& serve,
                                                   std::span<const std::byte> payload);
  ~RangeServer();

  // A connection on which a worker or another server asks, after its HELLO.
  void adopt(std::uint32_t member, std::unique_ptr<Channel> channel);
  // Answers one question of the coordinator's; its errors end the connection.
  Status answer(Channel& channel, const Frame& frame) { return answer(channel, frame, kCoordinator); }

  const ServerSettings& settings() const { return job_.servers; }
  // Of all ranges that it may come to hold.
  std::uint64_t weight_bytes() const;
  // An estimate of its peak memory.
  std::uint64_t reserved_bytes() const;

  // The namespace and all of its jobs own `range`. REQUIRES: settings().is_shared, and no request has been answered yet.
  void share(std::shared_ptr<SharedRange> range) { shared_ = std::move(range); }
  std::uint64_t shared_steps() const { return shared_ == nullptr ? 0 : shared_->steps.load(); }
  bool has_updated_shared() const { return own_shared_steps_ > 0; }

 private:
  static constexpr std::uint32_t kCoordinator = static_cast<std::uint32_t>(-1);
  // A range, once somebody has said what it is.
  struct Place {
    std::mutex mutex;
    std::unique_ptr<Shard> shard;
    // To the next server of the chain; guarded by `chain`: a server that stood still may tell of an old step beside a new one.
    std::mutex chain;
    std::uint32_t next = 0;
    std::unique_ptr<Channel> channel;
  };
  struct Guest {
    std::unique_ptr<Channel> channel;
    std::thread thread;
    std::atomic<bool> is_done{false};
  };
  // How far a chain has been told.
  struct Told {
    std::uint32_t copies = 0;
    std::uint32_t lost = 0;
  };

  RangeServer(Transport& transport, wire::SessionId session, const TrainServe& serve, Job job, const ModelSize& size);
  Status answer(Channel& channel, const Frame& frame, std::uint32_t member);
  template <class Message>
  Status answer_as(Channel& channel, const Frame& frame, std::uint32_t member);
  Status handle(Channel& channel, std::uint64_t id, const TrainPull& pull, std::span<const std::byte>, std::uint32_t member);
  Status handle(Channel& channel, std::uint64_t id, const TrainPush& push, std::span<const std::byte> bytes,
                std::uint32_t member);
  Status handle(Channel& channel, std::uint64_t id, const TrainApply& apply, std::span<const std::byte>, std::uint32_t member);
  Status handle(Channel& channel, std::uint64_t id, const TrainCopy& copy, std::span<const std::byte> bytes,
                std::uint32_t member);
  // Gives what the range has become to the rest of its chain.
  Told pass_on(std::uint32_t range, std::uint64_t version, std::span<const std::byte> step,
               const std::vector<TrainWork::Member>& servers);
  Result<TrainServed> copy_to(Place& place, const TrainCopy& copy, std::span<const std::byte> payload,
                              const TrainWork::Member& next);
  Status say_served(Channel& channel, std::uint64_t id, TrainServed served);
  std::vector<std::byte> state_of(Place& place);
  bool may_hold(std::size_t range) const;
  // Gives `shard` the shared weights, if there are any. No other job updates them while the result is held.
  std::unique_lock<std::mutex> follow_shared(Shard& shard);
  Result<Shard::Step> take_step(Shard& shard, const TrainApply& apply);

  Transport& transport_;
  const wire::SessionId session_;
  const std::uint32_t member_;
  const std::uint32_t workers_;
  const Job job_;
  const std::vector<ModelRange> ranges_;
  std::vector<std::unique_ptr<Place>> places_;
  std::atomic<std::uint64_t> copied_bytes_{0};  // to next servers
  std::shared_ptr<SharedRange> shared_;
  std::atomic<std::uint64_t> own_shared_steps_{0};

  std::mutex mutex_;  // of what follows
  bool closing_ = false;
  std::list<Guest> guests_;
  std::uint64_t sent_before_ = 0;  // by connections that are gone
  std::uint64_t received_before_ = 0;
};

}  // namespace tideline::train
