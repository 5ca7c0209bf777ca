// What a stage of a pipeline has between two rounds, and how its bytes are: floats of its parameters, the optimiser's state
// (optimiser.h), floats of its buffers. The coordinator keeps that of the whole model, so that blocks can move from one worker to
// another and a run goes on from a checkpoint. Values; not thread-safe.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "core/base/result.h"
#include "train/strategy/blocks.h"
#include "train/strategy/state.h"

namespace tideline::train {

struct StageState {
  std::vector<float> parameters;
  std::uint64_t steps = 0;   // that the optimiser has made
  std::vector<float> first;  // its moments; none where it has none
  std::vector<float> second;
  std::vector<float> buffers;
};

// Of the whole model. `model`: its parameters, then its buffers.
class StageStates {
 public:
  // `moments`: how many numbers the optimiser keeps for each parameter, 0 to 2.
  StageStates(std::vector<BlockForm> forms, std::size_t parameters, std::size_t moments);

  std::span<const BlockForm> forms() const { return forms_; }
  std::vector<std::byte> write(BlockRange range, std::span<const float> model) const;
  std::uint64_t bytes(BlockRange range) const;
  // From bytes that a stranger sent: kCorrupt when they are not the state of these blocks, or a number is not finite.
  Result<StageState> read(BlockRange range, std::span<const std::byte> bytes) const;
  // REQUIRES: read() with the same range gave it.
  void put(BlockRange range, const StageState& state, std::span<float> model);

  void save(StateWriter& to) const;
  Status load(StateReader& from);

 private:
  std::vector<BlockForm> forms_;
  std::size_t parameters_;
  std::uint64_t steps_ = 0;
  std::vector<float> first_, second_;
};

}  // namespace tideline::train
