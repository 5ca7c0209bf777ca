// Processor time of a miss in a full feature cache, which is a look-up and an insertion, against reading all keys once. Markdown
// on standard output. Keys agree with a common pattern in 69 % of their bits, so unrelated ones differ in about 110, as the keys
// of ResNet-18's layer3 do for unrelated photographs.
#include <algorithm>
#include <ctime>
#include <random>
#include <vector>

#include <fmt/format.h>

#include "models/gates/answer_cache.h"

namespace tideline {
namespace {

constexpr std::size_t kRequests = 200;

std::vector<FeatureKey> correlated_keys(std::size_t count) {
  std::mt19937_64 random(1);
  std::vector<FeatureKey> keys(count);
  // Each bit is set with probability 5/16.
  for (FeatureKey& key : keys)
    for (std::uint64_t& word : key.bits) {
      const std::array<std::uint64_t, 4> draws{random(), random(), random(), random()};
      word = draws[0] & (draws[1] | (draws[2] & draws[3]));
    }
  return keys;
}

template <class Request>
double microseconds_each(Request request) {
  const std::clock_t began = std::clock();
  for (std::size_t i = 0; i < kRequests; ++i) request(i);
  return 1e6 * static_cast<double>(std::clock() - began) / CLOCKS_PER_SEC / kRequests;
}

void measure(std::size_t size) {
  const std::vector<FeatureKey> keys = correlated_keys(size + kRequests);
  fmt::print("| {} |", size);
  for (const std::uint32_t farthest : {0U, 15U, 31U, 48U}) {
    AnswerCache<FeatureKey, int> cache(size, farthest, Eviction::kLru, std::chrono::hours(1));
    for (std::size_t i = 0; i < size; ++i) cache.put(keys[i], 0, {}, 0);
    fmt::print(" {:.1f} |", microseconds_each([&](std::size_t i) {
                 if (!cache.find(keys[size + i], 0, {})) cache.put(keys[size + i], 0, {}, 0);
               }));
  }
  std::uint32_t nearest = kFeatureKeyBits;
  const double scan = microseconds_each([&](std::size_t i) {
    for (std::size_t known = 0; known < size; ++known) nearest = std::min(nearest, distance(keys[known], keys[size + i]));
  });
  fmt::print(" {:.1f} | {} |\n", scan, nearest);
}

}  // namespace
}  // namespace tideline

int main() {
  fmt::print(
      "| entries | us at distance 0 | 15 | 31 | 48 | us to read all keys | nearest key |\n|---|---|---|---|---|---|---|\n");
  for (const std::size_t size : {1'000U, 10'000U, 100'000U}) tideline::measure(size);
}
