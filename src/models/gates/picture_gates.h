// PictureGates: the rule by which a frame gets the result of an earlier frame: a motion filter and a picture cache, with their
// maximum ages (docs/guides/less-work.md). runtime/gating/source_gates.h applies it. Not thread-safe, but a SharedResult is.
//
//   const PictureGates::Decision decision = gates.decide(look, std::chrono::steady_clock::now());
//   if (decision.is_hit()) return decision.known->wait(cancel);
//   decision.own->set(compute());
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "core/base/cache_rules.h"
#include "core/base/cancel.h"
#include "core/base/mutex.h"
#include "core/base/units.h"
#include "core/tensor/tensor.h"
#include "models/gates/answer_cache.h"
#include "models/gates/picture_look.h"

namespace tideline {

// The result of a frame that was sent, for the frames that repeat it. It is pending until set(), fail() or drop(); the first call
// counts.
class SharedResult {
 public:
  struct Value {
    std::vector<Tensor> outputs;
    std::uint8_t ending = 0;   // as RunAnswer has it
    bool is_shared = false;    // as ResultOrigin has it
    Nanos age{0};              // that it had on arrival, when a cache on a node repeated it
    std::uint32_t plan = 0;    // as RunAnswer has it
    std::string variant = {};  // as ResultOrigin has it
    bool is_followed = false;  // the same
  };
  void set(Value value);
  void fail();
  // Fails because the frame gave way to a newer one.
  void drop();

  bool has_failed() const;
  bool was_dropped() const;
  // Null while it is pending, and after a failure. Valid as long as this object.
  const Value* get() const;
  // Waits while it is pending. Null after a failure or `cancel`.
  const Value* wait(const CancelToken& cancel);

 private:
  mutable Mutex mutex_;
  Condition changed_;
  bool is_pending_ TIDELINE_GUARDED_BY(mutex_) = true;
  bool was_dropped_ TIDELINE_GUARDED_BY(mutex_) = false;
  std::optional<Value> value_ TIDELINE_GUARDED_BY(mutex_);
};

class PictureGates {
 public:
  // As MotionGate and CacheGate (models/model/gate_section.h).
  struct Motion {
    std::optional<double> least = {};
    std::uint32_t cells = 0;
    std::uint32_t threshold = kMotionThresholdDefault;
    Nanos max_age{0};
  };
  struct Cache {
    std::uint32_t size = 1;
    std::uint32_t distance = 0;
    Eviction eviction = Eviction::kLru;
    double check = 0;
    Nanos max_age{0};
    // Classes hold for any size and brightness of a picture. Other results hold positions, and a hit must then also have the same
    // size and no changed region.
    bool is_classification = false;
  };
  // A gate that the caller evaluates.
  struct External {
    double check = 0;
  };
  using Rule = std::variant<Motion, Cache, External>;
  // The result of the External gate at that position; null: it has none.
  using Evaluate = std::function<std::shared_ptr<SharedResult>(std::size_t)>;

  struct Decision {
    std::optional<std::size_t> gate = {};      // the position of the first rule that has a result
    std::shared_ptr<SharedResult> known = {};  // that result; it may be pending
    Nanos since_sent{0};                       // of the frame that it belongs to; its age is this plus Value::age
    bool is_checked = false;                   // the frame is sent anyway, to compare the results
    std::shared_ptr<SharedResult> own = {};    // of a frame that is sent: the caller must set() or fail() it
    // Set by a BoxFollower: makes this frame's outputs of `known`. Nothing: the frame has to be sent after all.
    std::function<std::optional<std::vector<Tensor>>(const SharedResult::Value&)> follow = {};
    bool is_hit() const { return gate && !is_checked; }
  };

  // Memory of a cache entry beside its outputs.
  static constexpr Bytes kEntryBytes = sizeof(PictureLook) + 600;

  // In the order in which a frame meets them. REQUIRES: at most one Motion and one Cache.
  explicit PictureGates(std::vector<Rule> rules);

  // Frames are decided in their order. `now` is of the monotonic clock.
  Decision decide(const PictureLook& look, SteadyTime now, const Evaluate& evaluate = {});

 private:
  struct SentFrame {
    PictureLook look;
    SteadyTime time;
    std::shared_ptr<SharedResult> result;
    bool has_moved = false;  // since the frame that was sent before it
    bool may_repeat(SteadyTime now, Nanos max_age) const;
  };
  // Both REQUIRE last_.
  bool has_moved(const Motion& rule, const PictureLook& look) const;
  // Whether a still frame is the first after motion, whose last frame may be blurred or show half an object.
  bool ends_motion(const PictureLook& look) const;
  const SentFrame* find_cached(const Cache& rule, const PictureLook& look, SteadyTime now);
  std::uint64_t scope_of(const PictureLook& look) const;

  const std::vector<Rule> rules_;
  std::vector<std::uint64_t> hits_;  // by position
  std::shared_ptr<const SentFrame> last_;
  std::optional<Motion> motion_;
  std::optional<AnswerCache<std::uint64_t, std::shared_ptr<const SentFrame>>> cache_;
  bool is_classification_ = false;
};

}  // namespace tideline
