// Profiles of nodes that cannot hold the whole model. A node measures each distinct piece as a small model of its own. How a
// piece's time divides among its blocks is measured here. Thread-safe.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <utility>

#include "control/api/model_files.h"
#include "planning/measure/pieces.h"
#include "planning/profile/profile.h"

namespace tideline {

// Whether a node refused or ended a measurement at its memory limit, and not because it is busy or its store is full.
bool is_out_of_memory(const Error& error);

class PieceProfiler {
 public:
  // All must outlive it.
  PieceProfiler(const ModelArguments& arguments, const LoadedModel& loaded, const CancelToken& cancel)
      : arguments_(arguments), loaded_(loaded), cancel_(cancel) {}

  // Returns the node's profile of that model.
  using MeasureOnNode = std::function<Result<Profile>(const ModelFiles&)>;
  // Steps, exits and pieces that do not fit get this host's times, scaled by the node's speed on the other pieces.
  // `finer` measures the model with more cuts, if every block of this one is too large.
  Result<Profile> measure(Bytes memory, const MeasureOnNode& on_node, const std::function<Result<Profile>()>& finer = nullptr);

 private:
  struct Local {
    Profile profile;
    std::vector<Tensor> values;  // that the pieces read
  };
  Result<const Local*> measure_locally(const ProfilePieces& pieces);
  Result<std::vector<Tensor>> piece_inputs(const ProfilePieces& pieces) const;

  const ModelArguments& arguments_;
  const LoadedModel& loaded_;
  const CancelToken& cancel_;
  std::mutex mutex_;  // held while this host measures
  std::map<std::vector<SegmentRange>, Local> local_;
};

}  // namespace tideline
