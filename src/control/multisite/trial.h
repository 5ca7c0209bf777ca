// Trial: whether a new model version does at a site what its predecessor did (docs/internals/sites.md). It catches broken models,
// and not slightly worse ones. A pure state machine; not thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "control/multisite/messages.h"
#include "net/results/model_result.h"

namespace tideline::multisite {

// Frames with objects that a verdict needs.
inline constexpr std::uint64_t kTrialFrames = 15;

// What a task of the model has done. Under the previous version these are the counts of its last minutes; under the new one, any
// counts that grow.
struct TaskService {
  bool runs = false;
  bool is_starting = false;
  std::uint64_t requests = 0;
  std::uint64_t missed = 0;  // of these: late, dropped or failed
  std::uint64_t guaranteed_mhz = 0;
  std::string why = {};  // it does not run
  bool operator==(const TaskService&) const = default;
};

struct Service {
  std::map<std::string, TaskService> tasks = {};
  bool is_alone = false;  // a node is unreachable, or the budget holds the uplink
  bool operator==(const Service&) const = default;
};

// Of one frame: the objects of the previous version, and how many of these the new one has too.
struct SpotCheck {
  std::uint64_t objects = 0;
  std::uint64_t found = 0;
};
SpotCheck compare_results(const ModelResult& previous, const ModelResult& next);

struct Verdict {
  Phase phase = Phase::kTrial;  // or kDone, or kFailed
  std::string note = {};
};

class Trial {
 public:
  Trial(Service before, Millis length, SteadyTime now) : before_(std::move(before)), length_(length), last_(now) {}

  void see(const SpotCheck& check);
  bool needs_frames() const { return frames_ < kTrialFrames; }
  // Call it regularly. `compares`: the version has to find the objects of its predecessor.
  Verdict step(const Service& service, bool compares, SteadyTime now);

 private:
  struct Counted {
    std::optional<TaskService> last = {};
    std::uint64_t requests = 0;
    std::uint64_t missed = 0;
    Millis short_time{0};  // for which it has not run, or at under half its rate
  };
  // Why the task fails the version; empty if it does not.
  std::string fault_of(const std::string& name, const TaskService& task, Millis elapsed);

  const Service before_;
  const Millis length_;
  SteadyTime last_;
  Millis served_{0};
  std::map<std::string, Counted> counted_;
  std::uint64_t frames_ = 0;
  SpotCheck sum_;
};

}  // namespace tideline::multisite
