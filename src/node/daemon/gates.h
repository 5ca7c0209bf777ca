// StageGates: the blocks of a stage that may answer early. At each gate the head of an early output runs; where it is sure, what
// it says is the answer to the request, and neither the blocks behind the gate run nor the next node is called. A cache does the
// same with what this node has answered before. A gate may also ask other nodes, and the stage goes on with their answers;
// where that fails, the exit before it answers. The pieces are stages of their own without a place in the plan.
// Thread-safe.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <vector>

#include "models/model/exit_rule.h"
#include "node/daemon/asked_nodes.h"
#include "node/daemon/feature_cache.h"
#include "node/daemon/stage.h"

namespace tideline {

class StageGates {
 public:
  using Load = std::function<Result<std::shared_ptr<LoadedSegment>>(const Sha256&)>;
  using OpenCache = std::function<Result<std::shared_ptr<FeatureCache>>(const wire::StageCache&)>;
  // REQUIRES: program.gates. `options` as of the stage. The errors of `load` and `open_cache`, and kInvalidArgument where the
  // segments do not fit.
  static Result<std::shared_ptr<StageGates>> make(const wire::ProgramStage& program, const Load& load,
                                                  const OpenCache& open_cache, const AskedNodes::Place& place, ComputeSlot& slot,
                                                  const StageOptions& options);

  // The piece that gets what arrives.
  const Stage& first() const;
  // Whether a request's result depends on those before it: a feature cache learns from them, and asked nodes expect their order.
  bool keeps_state() const;
  struct Outcome {
    TensorSet tensors;                             // the stage's outputs as they leave, or the early answer, raw
    std::uint8_t ending = 0;                       // by which exit it left; 0: by none
    bool is_answer = false;                        // of the request: nobody goes on with it
    std::optional<wire::CacheWord> cache = {};     // whose answer it is
    std::vector<FeatureCache::Visit> visits = {};  // of caches that learn the answer when it is there
    std::vector<wire::StageTiming> timings = {};   // of the nodes that were asked
    std::vector<wire::Absent> absent = {};         // of them, those without an answer; and why an exit had to answer
  };
  // Times of all pieces are added up. `geometry`: as wire::Run has it.
  Result<Outcome> compute(TensorSet& inputs, std::uint64_t geometry, wire::StageTiming& timing, BufferPool& buffers,
                          SteadyTime deadline, const CancelToken& cancel, const RunTerms& terms = {}) const;

 private:
  struct Gate {
    std::shared_ptr<Stage> before;        // null: nothing to do up to here
    std::shared_ptr<AskedNodes> nodes;    // null: nobody is asked
    std::shared_ptr<FeatureCache> cache;  // null: an exit, which has the rest
    std::shared_ptr<Stage> head;
    std::shared_ptr<Stage> finish;  // null: the scores are the answer
    ExitRule rule;
    bool is_probability = false;
    std::uint8_t ending = 0;
  };
  // Whether the last gate asks a node for the answer to the request.
  bool answers_last() const;
  // A request on its way through the gates.
  struct Passage;
  Result<Outcome> pass(Passage& passage, TensorSet& inputs, wire::StageTiming& timing, BufferPool& buffers,
                       const CancelToken& cancel) const;

  std::vector<Gate> gates_;
  std::string node_;             // where this is
  std::shared_ptr<Stage> rest_;  // behind the last gate; null when that answers
};

// Whether all answers of these scores may leave: of a batch one row for each picture.
Result<bool> may_leave(const ExitRule& rule, bool is_probability, const TensorView& scores);

}  // namespace tideline
