// AnswerCache: results for similar inputs, by keys that have a distance: hashes of pictures, keys of features. An entry matches
// only within its scope (such as the frame's geometry) and until it reaches the maximum age. Not thread-safe. A look-up costs
// some nanoseconds for each entry, in one run through memory.
//
//   AnswerCache<std::uint64_t, Answer> cache(1000, 4, Eviction::kLru, std::chrono::seconds(10));
//   if (const auto hit = cache.find(look.hash, look.geometry, now)) return *hit->answer;
//   cache.put(look.hash, look.geometry, now, compute());
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <tuple>
#include <utility>
#include <vector>

#include "core/base/cache_rules.h"
#include "core/base/units.h"
#include "models/gates/feature_key.h"
#include "models/gates/picture_look.h"

namespace tideline {

template <class Key, class Answer>
class AnswerCache {
 public:
  struct Hit {
    const Answer* answer = nullptr;  // valid until the next put()
    Nanos age{0};
  };

  // `farthest`: the most that a known key may be away. REQUIRES: size >= 1.
  AnswerCache(std::size_t size, std::uint32_t farthest, Eviction eviction, Nanos max_age)
      : size_(size), farthest_(farthest), eviction_(eviction), max_age_(max_age) {}

  // The nearest entry that is near enough, of equally near ones the most recently used. A hit counts as a use, and does not make
  // the entry younger.
  std::optional<Hit> find(const Key& key, std::uint64_t scope, SteadyTime now) {
    std::size_t best = keys_.size();
    std::uint32_t nearest = farthest_;
    for (std::size_t i = 0; i < keys_.size(); ++i) {
      const std::uint32_t apart = distance(keys_[i], key);
      if (apart > nearest || entries_[i].scope != scope || is_expired(entries_[i], now)) continue;
      if (apart == nearest && best < keys_.size() && entries_[i].last_use < entries_[best].last_use) continue;
      nearest = apart;
      best = i;
    }
    if (best == keys_.size()) return std::nullopt;
    Entry& entry = entries_[best];
    entry.last_use = ++uses_;
    ++entry.use_count;
    return Hit{&entry.answer, std::max(Nanos(0), now - entry.computed)};
  }

  // Replaces the entry of the same key and scope. A full cache evicts an expired entry if it has one. `computed`: the time of the
  // input that the result is for.
  void put(const Key& key, std::uint64_t scope, SteadyTime computed, Answer answer) {
    Entry entry{scope, computed, ++uses_, 1, std::move(answer)};
    for (std::size_t i = 0; i < keys_.size(); ++i) {
      if (keys_[i] != key || entries_[i].scope != scope) continue;
      entry.use_count = entries_[i].use_count;
      entries_[i] = std::move(entry);
      return;
    }
    if (keys_.size() < size_) {
      keys_.push_back(key);
      entries_.push_back(std::move(entry));
      return;
    }
    const auto worth = [&](const Entry& one) {
      return std::tuple(!is_expired(one, computed), eviction_ == Eviction::kLfu ? one.use_count : 0, one.last_use);
    };
    const auto victim = std::ranges::min_element(entries_, {}, worth);
    keys_[static_cast<std::size_t>(victim - entries_.begin())] = key;
    *victim = std::move(entry);
  }

  std::size_t entries() const { return keys_.size(); }

 private:
  struct Entry {
    std::uint64_t scope = 0;
    SteadyTime computed;
    std::uint64_t last_use = 0;  // a value of uses_
    std::uint64_t use_count = 0;
    Answer answer;
  };
  bool is_expired(const Entry& entry, SteadyTime now) const { return now - entry.computed >= max_age_; }

  const std::size_t size_;
  const std::uint32_t farthest_;
  const Eviction eviction_;
  const Nanos max_age_;
  std::uint64_t uses_ = 0;
  // Parallel, so that a look-up reads little beside the keys.
  std::vector<Key> keys_;
  std::vector<Entry> entries_;
};

}  // namespace tideline
