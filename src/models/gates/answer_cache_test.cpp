// Goal: the cache keeps what was used last and finds what looks alike. Method: against a list that does the same in the slowest
// way; a stream of popular and rare pictures against Che's approximation of its hit rate; larger caches against smaller ones.
#include "models/gates/answer_cache.h"

#include <cmath>
#include <list>
#include <numeric>
#include <random>

#include <gtest/gtest.h>

namespace tideline {
namespace {

constexpr std::chrono::seconds kMaxAge{10};
SteadyTime at(int seconds) { return SteadyTime(std::chrono::seconds(seconds)); }

std::uint32_t bits_apart(std::uint64_t a, std::uint64_t b) {
  std::uint32_t count = 0;
  for (std::uint64_t value = a ^ b; value != 0; value >>= 1) count += value & 1;
  return count;
}

// The latest first.
class Slow {
 public:
  Slow(std::size_t size, std::uint32_t farthest, Eviction eviction) : size_(size), farthest_(farthest), eviction_(eviction) {}
  int find(std::uint64_t hash) {
    auto best = list_.end();
    for (auto one = list_.begin(); one != list_.end(); ++one)
      if (bits_apart(one->hash, hash) <= farthest_ &&
          (best == list_.end() || bits_apart(one->hash, hash) < bits_apart(best->hash, hash)))
        best = one;
    if (best == list_.end()) return -1;
    ++best->uses;
    list_.splice(list_.begin(), list_, best);
    return list_.front().answer;
  }
  void put(std::uint64_t hash, int answer) {
    const auto known = std::find_if(list_.begin(), list_.end(), [&](const Entry& one) { return one.hash == hash; });
    const int uses = known == list_.end() ? 1 : known->uses;
    if (known != list_.end()) list_.erase(known);
    if (list_.size() == size_) {
      auto rarest = std::prev(list_.end());
      if (eviction_ == Eviction::kLfu)
        for (auto one = list_.rbegin(); one != list_.rend(); ++one)
          if (one->uses < rarest->uses) rarest = std::prev(one.base());
      list_.erase(rarest);
    }
    list_.push_front({hash, answer, uses});
  }

 private:
  struct Entry {
    std::uint64_t hash;
    int answer;
    int uses;
  };
  const std::size_t size_;
  const std::uint32_t farthest_;
  const Eviction eviction_;
  std::list<Entry> list_;
};

TEST(AnswerCache, DoesWhatAListDoes) {
  for (std::uint32_t seed = 0; seed < 40; ++seed) {
    std::mt19937_64 random(seed);
    const std::size_t size = 1 + random() % 12;
    const auto farthest = static_cast<std::uint32_t>(random() % 4);
    const Eviction eviction = seed % 2 == 0 ? Eviction::kLru : Eviction::kLfu;
    AnswerCache<std::uint64_t, int> cache(size, farthest, eviction, kMaxAge);
    Slow slow(size, farthest, eviction);
    for (int i = 0; i < 2000; ++i) {
      const std::uint64_t hash = random() % 64;
      const auto found = cache.find(hash, 0, {});
      ASSERT_EQ(found ? *found->answer : -1, slow.find(hash)) << "seed " << seed << ", step " << i;
      if (found && random() % 8 != 0) continue;
      cache.put(hash, 0, {}, i);
      slow.put(hash, i);
      ASSERT_LE(cache.entries(), size);
    }
  }
}

FeatureKey flipped(FeatureKey key, std::uint32_t bits, std::uint32_t stride, std::uint32_t first) {
  // An odd stride visits each of the 256 bits once; 17 spreads them evenly over the parts, which is the index's worst case.
  for (std::uint32_t i = 0; i < bits; ++i) {
    const std::uint32_t bit = (first + i * stride) % kFeatureKeyBits;
    key.bits[bit / 64] ^= std::uint64_t{1} << (bit % 64);
  }
  return key;
}

TEST(AnswerCache, ALargeCacheFindsEveryKeyWithinItsDistanceAndNoOther) {
  constexpr std::uint32_t kEntries = 9000;
  for (const std::uint32_t farthest : {0U, 7U, 15U, 16U, 24U, 31U, 33U, 60U}) {
    std::mt19937_64 random(farthest);
    AnswerCache<FeatureKey, std::uint32_t> cache(kEntries, farthest, Eviction::kLru, kMaxAge);
    std::vector<FeatureKey> keys;
    // The first third is evicted, and the second expires.
    for (std::uint32_t i = 0; i < kEntries / 2 * 3; ++i) {
      keys.push_back({.bits = {random(), random(), random(), random()}});
      cache.put(keys.back(), 0, at(i < kEntries ? 0 : 5), i);
    }
    for (const int now : {5, 12}) {
      cache.drop_expired(at(now));
      ASSERT_EQ(cache.entries(), now == 5 ? kEntries : kEntries / 2);
      for (std::uint32_t i = 0; i < keys.size(); i += 97) {
        const std::uint32_t stride = i % 2 == 0 ? 17 : 1 + 2 * (i % 100);
        const auto hit = cache.find(flipped(keys[i], farthest, stride, i), 0, at(now));
        ASSERT_EQ(hit.has_value(), i >= keys.size() - cache.entries()) << "distance " << farthest << ", key " << i;
        ASSERT_TRUE(!hit || *hit->answer == i);
        ASSERT_FALSE(cache.find(flipped(keys[i], farthest + 1, stride, i), 0, at(now)));
      }
    }
  }
}

TEST(KeyIndex, ReadsFewOfManyKeys) {
  constexpr std::uint32_t kEntries = 50'000;
  std::mt19937_64 random(1);
  KeyIndex index(4, 24, kEntries);
  index.reserve(kEntries);
  FeatureKey key{};
  for (std::uint32_t slot = 0; slot < kEntries; ++slot) index.insert(slot, key.bits = {random(), random(), random(), random()});
  std::vector<std::uint32_t> slots;
  ASSERT_TRUE(index.candidates(flipped(key, 24, 17, 0).bits, kEntries, slots));
  EXPECT_GE(std::ranges::count(slots, kEntries - 1), 1);
  EXPECT_LT(slots.size(), kEntries / 200);
}

TEST(AnswerCache, HitsDoNotProlongAnEntry) {
  AnswerCache<std::uint64_t, int> cache(4, 1, Eviction::kLru, kMaxAge);
  cache.put(0, 0, at(0), 1);
  cache.put(1, 0, at(5), 2);
  for (int second = 5; second < 10; ++second) EXPECT_EQ(cache.find(0, 0, at(second)).value().age, std::chrono::seconds(second));
  EXPECT_EQ(*cache.find(0, 0, at(10)).value().answer, 2) << "the nearest entry that has not expired";
  EXPECT_FALSE(cache.find(0, 0, at(15)));
}

TEST(AnswerCache, ScopesAreSeparate) {
  AnswerCache<std::uint64_t, int> cache(4, 64, Eviction::kLru, kMaxAge);
  cache.put(7, 1, {}, 1);
  cache.put(7, 2, {}, 2);
  EXPECT_EQ(*cache.find(7, 1, {}).value().answer, 1);
  EXPECT_EQ(*cache.find(7, 2, {}).value().answer, 2);
  EXPECT_FALSE(cache.find(7, 3, {}));
}

TEST(AnswerCache, AnExpiredEntryIsEvictedHoweverPopularItWas) {
  AnswerCache<std::uint64_t, int> cache(2, 0, Eviction::kLfu, kMaxAge);
  cache.put(1, 0, at(0), 1);
  for (int i = 0; i < 5; ++i) ASSERT_TRUE(cache.find(1, 0, at(1)));
  cache.put(2, 0, at(9), 2);
  cache.put(3, 0, at(11), 3);
  EXPECT_TRUE(cache.find(2, 0, at(12)));
  EXPECT_TRUE(cache.find(3, 0, at(12)));
}

// Pictures by Zipf's law: the i-th is 1 / i times as popular as the first.
std::vector<double> popularity(std::size_t count) {
  std::vector<double> shares(count);
  for (std::size_t i = 0; i < count; ++i) shares[i] = 1.0 / static_cast<double>(i + 1);
  const double sum = std::accumulate(shares.begin(), shares.end(), 0.0);
  for (double& share : shares) share /= sum;
  return shares;
}

double hit_rate(std::size_t size, const std::vector<double>& shares, std::uint32_t seed, Eviction eviction = Eviction::kLru) {
  std::mt19937_64 random(seed);
  std::discrete_distribution<std::uint64_t> draw(shares.begin(), shares.end());
  AnswerCache<std::uint64_t, int> cache(size, 0, eviction, kMaxAge);
  constexpr int kWarm = 10'000;
  constexpr int kMeasured = 50'000;
  int hits = 0;
  for (int i = 0; i < kWarm + kMeasured; ++i) {
    const std::uint64_t picture = draw(random);
    const bool is_known = cache.find(picture, 0, {}).has_value();
    hits += is_known && i >= kWarm ? 1 : 0;
    if (!is_known) cache.put(picture, 0, {}, 0);
  }
  return static_cast<double>(hits) / kMeasured;
}

// Che, Tung and Wang: a picture is there if it came within the time in which `size` different ones come.
double expected_hit_rate(std::size_t size, const std::vector<double>& shares) {
  const auto there = [&](double time, auto weight) {
    double sum = 0;
    for (const double share : shares) sum += weight(share) * (1 - std::exp(-share * time));
    return sum;
  };
  double low = 0;
  double high = 1e9;
  for (int i = 0; i < 200; ++i) {
    const double middle = (low + high) / 2;
    (there(middle, [](double) { return 1.0; }) < static_cast<double>(size) ? low : high) = middle;
  }
  return there(low, [](double share) { return share; });
}

TEST(AnswerCache, HitsAsOftenAsTheFormulaSaysAndMoreOftenWithMoreRoom) {
  const std::vector<double> shares = popularity(500);
  double before = 0;
  for (const std::size_t size : {5, 20, 50, 100, 200}) {
    const double rate = hit_rate(size, shares, 11);
    EXPECT_NEAR(rate, expected_hit_rate(size, shares), 0.02) << size;
    // The same stream: whatever is in the smaller one is in the larger one too.
    EXPECT_GT(rate, before);
    before = rate;
    // Where popularity stays as it is, the most popular ones are the best to keep; no rule does better than they would.
    const double often = hit_rate(size, shares, 11, Eviction::kLfu);
    EXPECT_GT(often, rate);
    EXPECT_LT(often, std::accumulate(shares.begin(), shares.begin() + static_cast<std::ptrdiff_t>(size), 0.01));
  }
}

// Of one stream, the larger of two caches that keep what was used last never lacks what the smaller one has.
TEST(AnswerCache, MoreRoomNeverLosesAHit) {
  std::mt19937_64 random(3);
  AnswerCache<std::uint64_t, int> small(7, 0, Eviction::kLru, kMaxAge);
  AnswerCache<std::uint64_t, int> large(9, 0, Eviction::kLru, kMaxAge);
  for (int i = 0; i < 20'000; ++i) {
    const std::uint64_t key = random() % (1 + random() % 30);
    const bool is_in_small = small.find(key, 0, {}).has_value();
    const bool is_in_large = large.find(key, 0, {}).has_value();
    ASSERT_LE(is_in_small, is_in_large) << i;
    if (!is_in_small) small.put(key, 0, {}, i);
    if (!is_in_large) large.put(key, 0, {}, i);
  }
}

}  // namespace
}  // namespace tideline
