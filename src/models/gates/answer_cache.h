// AnswerCache: results for similar inputs, by keys that have a distance: hashes of pictures, keys of features. An entry matches
// only within its scope (such as the frame's geometry) and until it reaches the maximum age. Not thread-safe. A look-up reads
// the candidates of a KeyIndex, or all keys in one run through memory where that is cheaper. Eviction is O(log size).
//
//   AnswerCache<std::uint64_t, Answer> cache(1000, 4, Eviction::kLru, std::chrono::seconds(10));
//   if (const auto hit = cache.find(look.hash, look.geometry, now)) return *hit->answer;
//   cache.put(look.hash, look.geometry, now, compute());
#pragma once

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "core/base/cache_rules.h"
#include "core/base/units.h"
#include "models/gates/feature_key.h"
#include "models/gates/key_index.h"
#include "models/gates/picture_look.h"

namespace tideline {

template <class Key, class Answer>
class AnswerCache {
 public:
  struct Hit {
    const Answer* answer = nullptr;  // valid until the next put() or drop_expired()
    Nanos age{0};
  };

  // `farthest`: the most that a known key may be away. REQUIRES: size >= 1.
  AnswerCache(std::size_t size, std::uint32_t farthest, Eviction eviction, Nanos max_age)
      : size_(size),
        farthest_(farthest),
        eviction_(eviction),
        max_age_(max_age),
        index_(words_of(Key{}).size(), farthest, size) {}

  // The nearest entry that is near enough, of equally near ones the most recently used. A hit counts as a use, and does not make
  // the entry younger.
  std::optional<Hit> find(const Key& key, std::uint64_t scope, SteadyTime now) {
    std::optional<Slot> best;
    std::uint32_t nearest = farthest_;
    const auto consider = [&](Slot slot) {
      const std::uint32_t apart = distance(keys_[slot], key);
      if (apart > nearest || entries_[slot].scope != scope || is_expired(entries_[slot], now)) return;
      if (apart == nearest && best && entries_[slot].last_use < entries_[*best].last_use) return;
      nearest = apart;
      best = slot;
    };
    if (index_.candidates(words_of(key), keys_.size(), candidates_))
      std::ranges::for_each(candidates_, consider);
    else
      for (Slot slot = 0; slot < keys_.size(); ++slot) consider(slot);
    if (!best) return std::nullopt;
    Entry& entry = entries_[*best];
    auto node = by_worth_.extract(worth_of(*best));
    entry.last_use = ++uses_;
    ++entry.use_count;
    node.value() = worth_of(*best);
    by_worth_.insert(std::move(node));
    return Hit{&entry.answer, std::max(Nanos(0), now - entry.computed)};
  }

  // Replaces the entry of the same key and scope. A full cache evicts an expired entry if it has one. `computed`: the time of the
  // input that the result is for.
  void put(const Key& key, std::uint64_t scope, SteadyTime computed, Answer answer) {
    Entry entry{scope, computed, ++uses_, 1, std::move(answer)};
    index_.equal_candidates(words_of(key), candidates_);
    const auto same =
        std::ranges::find_if(candidates_, [&](Slot slot) { return keys_[slot] == key && entries_[slot].scope == scope; });
    auto slot = static_cast<Slot>(keys_.size());
    if (same != candidates_.end()) {
      slot = *same;
      entry.use_count = entries_[slot].use_count;
    } else if (keys_.size() == size_) {
      const Slot oldest = by_age_.begin()->second;
      slot = is_expired(entries_[oldest], computed) ? oldest : std::get<2>(*by_worth_.begin());
    }
    list(slot, key, std::move(entry), slot < keys_.size() ? unlist(slot) : add_slot());
  }

  // Frees the results that can no longer be hit.
  void drop_expired(SteadyTime now) {
    while (!by_age_.empty() && is_expired(entries_[by_age_.begin()->second], now)) {
      const Slot slot = by_age_.begin()->second;
      const auto last = static_cast<Slot>(keys_.size() - 1);
      unlist(slot);
      if (slot != last) {
        Nodes nodes = unlist(last);
        list(slot, keys_[last], std::move(entries_[last]), std::move(nodes));
      }
      keys_.pop_back();
      entries_.pop_back();
    }
  }

  std::size_t entries() const { return keys_.size(); }

 private:
  using Slot = std::uint32_t;
  using Worth = std::tuple<std::uint64_t, std::uint64_t, Slot>;
  using ByWorth = std::set<Worth>;
  using ByAge = std::set<std::pair<SteadyTime, Slot>>;
  // An entry's elements of both orders, which pass from an evicted entry to its successor.
  struct Nodes {
    typename ByWorth::node_type worth;
    typename ByAge::node_type age;
  };
  struct Entry {
    std::uint64_t scope = 0;
    SteadyTime computed;
    std::uint64_t last_use = 0;  // a value of uses_
    std::uint64_t use_count = 0;
    Answer answer{};
  };
  static KeyIndex::Key words_of(const std::uint64_t& key) { return {&key, 1}; }
  static KeyIndex::Key words_of(const FeatureKey& key) { return key.bits; }
  bool is_expired(const Entry& entry, SteadyTime now) const { return now - entry.computed >= max_age_; }
  Worth worth_of(Slot slot) const {
    return {eviction_ == Eviction::kLfu ? entries_[slot].use_count : 0, entries_[slot].last_use, slot};
  }
  // The only step that allocates. It does so before any change, so a cache stays consistent when memory runs out.
  Nodes add_slot() {
    ByWorth worth{Worth{}};
    ByAge age{typename ByAge::value_type{}};
    const std::size_t room = std::min(size_, std::bit_ceil(keys_.size() + 1));
    keys_.reserve(room);
    entries_.reserve(room);
    index_.reserve(room);
    keys_.emplace_back();
    entries_.emplace_back();
    return {worth.extract(worth.begin()), age.extract(age.begin())};
  }
  void list(Slot slot, const Key& key, Entry entry, Nodes nodes) {
    keys_[slot] = key;
    entries_[slot] = std::move(entry);
    index_.insert(slot, words_of(key));
    nodes.worth.value() = worth_of(slot);
    nodes.age.value() = {entries_[slot].computed, slot};
    by_worth_.insert(std::move(nodes.worth));
    by_age_.insert(std::move(nodes.age));
  }
  Nodes unlist(Slot slot) {
    index_.erase(slot, words_of(keys_[slot]));
    return {by_worth_.extract(worth_of(slot)), by_age_.extract(std::pair(entries_[slot].computed, slot))};
  }

  const std::size_t size_;
  const std::uint32_t farthest_;
  const Eviction eviction_;
  const Nanos max_age_;
  std::uint64_t uses_ = 0;
  // Parallel, so that a look-up reads little beside the keys.
  std::vector<Key> keys_;
  std::vector<Entry> entries_;
  KeyIndex index_;
  ByWorth by_worth_;  // the first is evicted
  ByAge by_age_;
  std::vector<Slot> candidates_;  // kept for its capacity
};

}  // namespace tideline
