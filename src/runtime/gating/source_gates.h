// SourceGates: the gates that stand in front of a run, where its pictures come from: a filter that leaves out pictures in which
// nothing has moved, small models that answer easy pictures by themselves, and a cache of what was found for others that looked
// the same. models/gates/picture_gates.h has the rule. Thread-safe.
//
// Requests pass in their order: each decides by what was sent before it, however many are under way at once. One that needs the
// answer to an earlier one waits for it; where that fails, it is sent itself.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/base/mutex.h"
#include "models/gates/picture_gates.h"
#include "models/load/load.h"
#include "net/client/client.h"
#include "runtime/gating/filter_model.h"
#include "runtime/gating/gated_reference.h"

namespace tideline {

// What a gate has done in a run.
struct GateCount {
  std::string gate;            // name_of() of models/model/gate_section.h
  std::uint64_t seen = 0;      // requests that came to it
  std::uint64_t answered = 0;  // ... and got their answer there
  std::uint64_t checked = 0;   // of its answers: those that were compared with what the whole model says
  std::uint64_t wrong = 0;     // ... and said something else
  std::uint64_t missed = 0;    // ... that there is nothing, where there is something
  bool is_model = false;       // a small one: the others miss nothing
  Bytes bytes_saved = 0;       // that did not travel over links behind it
  Millis time_saved{0};        // by which its answers came sooner than those of the whole model, together

  void add(const EarlyVerdict& verdict) {
    ++checked;
    wrong += verdict.is_wrong ? 1 : 0;
    missed += verdict.is_missed ? 1 : 0;
  }
  // What the same gate has done elsewhere.
  void add(const GateCount& other) {
    seen += other.seen;
    answered += other.answered;
    checked += other.checked;
    wrong += other.wrong;
    missed += other.missed;
    bytes_saved += other.bytes_saved;
    time_saved += other.time_saved;
  }
};

class SourceGates {
 public:
  // Of the gates of model.yaml those that are here; null when there are none. `loaded` must outlive this. kInvalidArgument when
  // the model reads no single picture, or a cache does not fit into the memory.
  static Result<std::unique_ptr<SourceGates>> make(const LoadedModel& loaded);

  using Send = std::function<Result<RunAnswer>()>;
  // One request, the `turn`-th, each once, from 0 on; `take` is called in its turn and gives the picture, or an error with which
  // the request ends. By which gate it was answered is in `gate`: a position in loaded.gates, or nothing. A repeated result has
  // the `ending` of the original, and its age in `origin`.
  Result<RunAnswer> pass(std::uint64_t turn, const std::function<Result<std::span<const std::byte>>()>& take, const Send& send,
                         const CancelToken& cancel, std::optional<std::size_t>& gate);

  // By position in loaded.gates.
  std::vector<GateCount> counts() const;

 private:
  explicit SourceGates(const LoadedModel& loaded) : loaded_(loaded) {}
  PictureGates::Decision decide(std::span<const std::byte> picture, const PictureLook& look, SteadyTime now,
                                const CancelToken& cancel) TIDELINE_REQUIRES(mutex_);

  const LoadedModel& loaded_;
  std::vector<std::size_t> positions_;  // in loaded_.gates, of each rule
  mutable Mutex mutex_;
  Condition turned_;
  std::uint64_t turn_ TIDELINE_GUARDED_BY(mutex_) = 0;
  std::optional<PictureGates> rules_ TIDELINE_GUARDED_BY(mutex_);
  std::map<std::size_t, FilterModel> models_ TIDELINE_GUARDED_BY(mutex_);  // by position among the rules
  std::vector<GateCount> counts_ TIDELINE_GUARDED_BY(mutex_);              // by position in loaded_.gates
};

}  // namespace tideline
