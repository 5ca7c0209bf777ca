// StageLinks: a StageGroup over the connections of a PeerNetwork. What a stage sends leaves by a thread for each receiver while
// the stage computes, in the job's codec; what comes is kept until it is asked for, up to a number of pieces that no honest
// member exceeds. Of one round; begin() of the network was called before. Not thread-safe.
#pragma once

#include <condition_variable>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "core/codec/codec.h"
#include "train/run/peers.h"
#include "train/strategy/stage.h"

namespace tideline::train {

class StageLinks final : public StageGroup {
 public:
  // `pieces_max`: of one member that were not asked for yet.
  StageLinks(PeerNetwork& network, Codec codec, std::size_t pieces_max);
  ~StageLinks() override;
  // To everybody whom this stage will send something.
  Status connect(const ReplicatedStages& row, bool sends_answers);

  std::size_t rank() const override { return network_.rank(); }
  std::size_t size() const override { return network_.size(); }
  Status send(std::size_t to, PieceTag tag, std::vector<float> numbers) override;
  Result<std::vector<float>> receive(std::size_t from, PieceTag tag, std::size_t count) override;
  Status finish() override;

 private:
  struct Parcel {
    std::uint32_t tag = 0;
    std::vector<float> numbers;
  };
  struct Line {
    std::size_t to = 0;
    std::deque<Parcel> parcels;  // the first one is leaving
    std::thread thread;
  };
  // Rounding to steps of the largest number is good enough for activations, and loses most of a gradient; labels must be
  // exact, and what replicas add up the same for all of them.
  Codec codec_of(std::uint32_t tag) const;
  void drain(Line& line);
  Status send_now(std::size_t to, const Parcel& parcel);
  Result<std::vector<float>> read(std::size_t from, std::uint32_t tag, std::span<const std::byte> bytes, std::size_t count);

  PeerNetwork& network_;
  const Codec codec_;
  const std::size_t pieces_max_;
  std::map<std::pair<std::size_t, std::uint32_t>, Buffer> kept_;  // by sender and tag
  std::vector<std::size_t> kept_of_;                              // how many, by sender

  std::mutex mutex_;  // of what follows
  std::condition_variable changed_;
  bool closing_ = false;
  Status failure_;
  std::map<std::size_t, std::unique_ptr<Line>> lines_;  // by receiver; the map itself is of the calling thread
};

}  // namespace tideline::train
