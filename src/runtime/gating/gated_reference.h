// GatedReference: what a run whose requests may leave early must answer, by the unsplit model and the rule in code of its own.
#pragma once

#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "models/load/unsplit.h"
#include "planning/plan/program.h"
#include "runtime/gating/filter_model.h"

namespace tideline {

// Of one request.
struct GatedAnswer {
  struct Ending {
    std::uint8_t number = 0;  // of the exit, from 1 on; 0: the whole model
    std::vector<Tensor> outputs;
  };
  // By which it may end: one, or more where a measure lies so near to its threshold that rounding decides.
  std::vector<Ending> endings;
  std::vector<Tensor> whole;  // the whole model's answer, where that is none of them
  // The small models in front of it: whether rounding lets them answer, and lets them leave the picture to the large one.
  struct Filtered {
    std::size_t gate = 0;  // of loaded.gates
    bool may_answer = false;
    bool may_ask = false;
  };
  std::vector<Filtered> filters;
  const std::vector<Tensor>& of_whole() const { return whole.empty() ? endings.back().outputs : whole; }
};

// How far off the measure of an exit may be from the unsplit model's: what rounding does, and what a lossy codec may do.
inline constexpr double kRoundingSlack = 1e-4;
inline constexpr double kLossySlack = 0.05;

class GatedReference {
 public:
  // `exits` as gated_exits() has them; both must outlive this. `slack`: how far off a measure may be.
  static Result<GatedReference> load(const LoadedModel& loaded, const std::vector<GatedExit>& exits, double slack,
                                     bool in_pieces = false);
  // Of a model whose requests may leave by any of them, whatever their numbers say: each is an ending of every answer.
  static Result<GatedReference> of_any(const LoadedModel& loaded, const std::vector<GatedExit>& exits);
  Result<GatedAnswer> run(const std::vector<Tensor>& inputs, const CancelToken& cancel);

 private:
  GatedReference(const LoadedModel& loaded, Unsplit whole, double slack)
      : loaded_(&loaded), whole_(std::move(whole)), slack_(slack) {}
  Status ask_filters(const std::vector<Tensor>& inputs, const CancelToken& cancel, GatedAnswer& answer);
  struct Exit {
    std::uint8_t number;
    const GatedExit* gate;
    Unsplit model;
  };
  const LoadedModel* loaded_;
  Unsplit whole_;
  std::vector<Exit> exits_;  // as a request meets them
  std::vector<std::pair<std::size_t, FilterModel>> filters_;
  double slack_;
  bool takes_any_ = false;
};

// Whether a request ended where the small models in front of the large one let it. `at_source`: the gate there that answered it.
bool fits_filters(const LoadedModel& loaded, const GatedAnswer& reference, std::optional<std::size_t> at_source);

// What the whole model says of an answer that a gate gave.
struct EarlyVerdict {
  bool is_wrong = false;
  bool is_missed = false;  // it says that there is nothing, where there is something
};
// By what the gate is there to tell: of a small model whether there is what it looks for, otherwise says_the_same().
EarlyVerdict judge_early(const LoadedModel& loaded, const GateSection& gate, const std::vector<Tensor>& early,
                         const std::vector<Tensor>& whole);

}  // namespace tideline
