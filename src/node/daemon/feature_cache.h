// FeatureCache: answers that a node keeps for one stage, by what the stage's blocks have made of a request so far. What it keeps
// is what this node answered its caller with, so a hit goes home as any other answer. It belongs to one installed plan of one
// caller; its Store ends with it, unless that is shared (node/daemon/node_caches.h). Results expire, and those that hold
// positions are repeated for frames of the same geometry only. Thread-safe.
//
//   auto visit = cache->find(features);
//   if (visit.known && !visit.is_checked) return visit.known->tensors(visit.known);
//   ...
//   const wire::CacheWord word = visit.learn(answer, ending);       // when the node answers the request
#pragma once

#include <atomic>
#include <memory>
#include <optional>
#include <vector>

#include "core/base/mutex.h"
#include "models/gates/answer_cache.h"
#include "models/gates/feature_key.h"
#include "net/wire/messages.h"
#include "node/daemon/stage.h"

namespace tideline {

class FeatureCache {
 public:
  // An answer as it left, in memory of its own.
  struct Known {
    std::vector<TensorSpec> specs;
    std::vector<wire::Encoding> encodings;
    std::vector<Buffer> bytes;
    std::uint8_t ending = 0;
    std::uint64_t member = 0;  // of a shared cache, that has stored it
    bool is_shared = false;    // that member had it from another, by a later shared cache
    // That keep it.
    static TensorSet tensors(const std::shared_ptr<const Known>& known);
  };

  // The results, for the stages that use them.
  class Store {
   public:
    Store(const wire::StageCache& told, std::shared_ptr<void> room);
    void drop_expired(SteadyTime now);
    std::size_t entries() const;

   private:
    friend class FeatureCache;
    const std::shared_ptr<void> room_;
    const Bytes answer_bytes_;  // that `room_` has for each
    mutable Mutex mutex_;
    AnswerCache<FeatureKey, std::shared_ptr<const Known>> answers_ TIDELINE_GUARDED_BY(mutex_);
  };

  // Look-ups, by outcome.
  struct Counters {
    std::atomic<std::uint64_t> own_hits{0};
    std::atomic<std::uint64_t> shared_hits{0};
    std::atomic<std::uint64_t> checked{0};
    std::atomic<std::uint64_t> misses{0};
  };

  // One request that came by.
  struct Visit {
    std::shared_ptr<FeatureCache> cache;
    FeatureKey key{};
    std::shared_ptr<const Known> known;  // null: it is new here
    bool is_checked = false;             // it is known, and computed all the same
    std::uint64_t scope = 0;             // of its entry in the AnswerCache
    SteadyTime time{};                   // of the look-up
    Nanos age{0};                        // of `known` at that time
  };

  // `room`: the memory that is set aside for it, told.size * bytes_each(told).
  FeatureCache(const wire::StageCache& told, std::shared_ptr<void> room);
  // A member of a shared cache. `counters` must outlive it.
  FeatureCache(wire::StageCache told, std::shared_ptr<Store> store, Counters& counters);
  static Bytes bytes_each(const wire::StageCache& told);

  // `cache`: this. `geometry`: as wire::Run has it.
  static Visit find(const std::shared_ptr<FeatureCache>& cache, const TensorSet& features, std::uint64_t geometry,
                    SteadyTime now);
  // What the RESULT says when the request is answered with visit.known.
  wire::CacheWord hit_word(const Visit& visit) const;
  // The request of that visit is answered; `age` and `is_shared`: with a result that a later cache repeated. What to say of a
  // hit that was checked; nothing: it was none.
  static std::optional<wire::CacheWord> learn(const Visit& visit, const TensorSet& answer, std::uint8_t ending,
                                              std::optional<Millis> age, bool is_shared = false);

 private:
  bool is_right(const Known& known, const Known& found) const;
  bool is_of_another(const Known& known) const {
    return known.is_shared || (told_.shared && told_.shared->member != known.member);
  }
  void count(const Visit& visit) const;

  const wire::StageCache told_;
  const std::shared_ptr<Store> store_;
  Counters* const counters_ = nullptr;  // null: it is private
  std::atomic<std::uint64_t> hits_{0};
};

}  // namespace tideline
