// Unsplit: what a split run must answer. Steps are computed one by one and the ops as one model in this process, without a
// segment and without a buffer of anybody else. Loaded once, run for each input. A very large model runs in pieces
// (piecewise_session.h).
//
//   TIDELINE_TRY(Unsplit unsplit, Unsplit::load(loaded));
//   TIDELINE_TRY(const std::vector<Tensor> outputs, unsplit.run(inputs, {}));
#pragma once

#include <memory>
#include <vector>

#include "models/engine/engine.h"
#include "models/load/load.h"

namespace tideline {

class Unsplit {
 public:
  // `loaded` must outlive this.
  static Result<Unsplit> load(const LoadedModel& loaded, const SessionOptions& options = {});
  // Up to the end of another chain of the same model, which must outlive this too.
  static Result<Unsplit> load(const LoadedModel& loaded, const Chain& chain, const SessionOptions& options = {});
  // Takes little memory whatever the size of the model, but each run reads all weights again.
  static Unsplit in_pieces(const LoadedModel& loaded);
  // `inputs` in the order of cut 0; the answer in the order of the last cut.
  Result<std::vector<Tensor>> run(const std::vector<Tensor>& inputs, const CancelToken& cancel);
  // The same in two parts: what the ops make, and what the output steps make of it.
  Result<std::vector<Tensor>> run_ops(const std::vector<Tensor>& inputs, const CancelToken& cancel);
  Result<std::vector<Tensor>> finish(std::vector<Tensor> made, const CancelToken& cancel) const;

 private:
  Unsplit(const Chain& chain, std::unique_ptr<Session> ops) : chain_(&chain), ops_(std::move(ops)) {}
  const Chain* chain_;
  std::unique_ptr<Session> ops_;
};

}  // namespace tideline
