// Goal: a node repeats what it has answered where it makes the same features again, for the caller whose plan it is and for no
// other, within the memory that it has. Method: three nodes and LeNet-5, caches at every cut and on every node; answers against
// the unsplit model, hits against the inputs that were sent before.
#include "node/daemon/feature_cache.h"

#include <random>
#include <thread>

#include <fmt/format.h>
#include <gmock/gmock.h>

#include "net/client/stage_cache.h"
#include "node/daemon/nodes_fixture.h"

namespace tideline {
namespace {

using testing::HasSubstr;
using What = wire::CacheWord::What;

class FeatureCacheTest : public NodesTest {
 protected:
  Status deploy_cached(ClusterClient& client, const Plan& plan, std::vector<GatedCache> caches) {
    // On a busy machine the default could pass between two requests.
    for (GatedCache& cache : caches)
      if (cache.max_age_ms == kMaxAgeDefaultMs) cache.max_age_ms = kMaxAgeLimitMs;
    const auto report = client.deploy(*model_, chain_, plan, CancelToken(), {}, {}, {}, caches);
    return report ? Status() : report.error();
  }
  // Other numbers for each seed.
  std::vector<Tensor> input(std::uint32_t seed, float noise = 0) const {
    std::vector<Tensor> made;
    std::mt19937 random(seed);
    std::mt19937 more(seed + 1000);
    std::normal_distribution<float> normal;
    for (const Tensor& tensor : inputs_) {
      made.push_back({tensor.spec, Buffer(tensor.data.size())});
      for (std::size_t at = 0; at + sizeof(float) <= made.back().data.size(); at += sizeof(float)) {
        const float number = normal(random) + noise * normal(more);
        std::memcpy(made.back().data.data() + at, &number, sizeof(number));
      }
    }
    return made;
  }
  RunAnswer ask(ClusterClient& client, const std::vector<Tensor>& input, std::uint64_t geometry = 0) {
    std::vector<TensorView> all;
    for (const Tensor& tensor : input) all.push_back(view(tensor));
    auto answer = client.run(all, {.cancel = CancelToken(), .geometry = geometry});
    EXPECT_TRUE(answer) << answer.error().message;
    return answer ? std::move(*answer) : RunAnswer();
  }
  static bool is_hit_of_first_cache(const RunAnswer& answer) {
    return answer.caches.size() == 1 && answer.caches[0].cache == 0 && answer.caches[0].what == What::kAnswered &&
           answer.caches[0].age_ms.has_value();
  }
  static bool is_same(const RunAnswer& a, const RunAnswer& b) {
    return a.outputs.size() == 1 && b.outputs.size() == 1 &&
           std::equal(a.outputs[0].data.span().begin(), a.outputs[0].data.span().end(), b.outputs[0].data.span().begin());
  }
};

TEST_F(FeatureCacheTest, TheSameFeaturesHaveTheSameAnswerWhereverTheyAreMade) {
  ClusterClient plain(*transport_, cluster_);
  ASSERT_TRUE(deploy(plain, plan()));
  const RunAnswer first = ask(plain, input(1));
  const RunAnswer second = ask(plain, input(2));
  ASSERT_FALSE(is_same(first, second));
  std::vector<Plan> plans{plan(), all_on("camera"), all_on("server")};
  // Back on the gateway and the camera with blocks left: what a node repeats is then no whole answer.
  Plan back = plan();
  back.route = {"camera", "gateway", "server", "gateway", "camera"};
  const std::uint32_t count = chain_.block_count();
  back.segments = {{.at = 0, .node = "camera", .first_block = 0, .last_block = 0},
                   {.at = 1, .node = "gateway", .first_block = 1, .last_block = 2},
                   {.at = 2, .node = "server", .first_block = 3, .last_block = 3},
                   {.at = 3, .node = "gateway", .first_block = 4, .last_block = count - 2},
                   {.at = 4, .node = "camera", .first_block = count - 1, .last_block = count - 1}};
  plans.push_back(back);
  for (std::size_t p = 0; p < plans.size(); ++p)
    for (std::uint32_t after = 1; after < count; ++after) {
      SCOPED_TRACE(fmt::format("plan {}, cut {}", p, after));
      ClusterClient client(*transport_, cluster_);
      const Status deployed = deploy_cached(client, plans[p], {{.after = after, .size = 10}});
      ASSERT_TRUE(deployed) << deployed.error().message;
      for (const bool is_known : {false, true}) {
        const RunAnswer one = ask(client, input(1));
        const RunAnswer two = ask(client, input(2));
        EXPECT_TRUE(is_same(one, first) && is_same(two, second));
        EXPECT_EQ(one.caches.size(), is_known ? 1u : 0u);
        EXPECT_EQ(is_hit_of_first_cache(two), is_known);
      }
    }
}

TEST_F(FeatureCacheTest, WhatIsAlikeIsNearEnoughAndCheckedAsOftenAsItIsSaid) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy_cached(client, plan(), {{.after = 2, .distance = 24, .size = 10, .check = 0.5}}));
  ask(client, input(1));
  int answered = 0;
  int checked = 0;
  for (int i = 0; i < 20; ++i)
    for (const wire::CacheWord& word : ask(client, input(1, 0.001F)).caches)
      ++(word.what == What::kAnswered ? answered : checked);
  EXPECT_EQ(answered + checked, 20);
  EXPECT_NEAR(checked, 10, 2);
  EXPECT_TRUE(ask(client, input(2)).caches.empty());
}

TEST_F(FeatureCacheTest, LouderFeaturesAreNoHitAndDisplaceNone) {
  std::vector<Tensor> loud = input(1);
  for (float& number : std::span(reinterpret_cast<float*>(loud[0].data.data()), loud[0].data.size() / sizeof(float)))
    number *= 10;
  for (const char* shared : {"", "pumps"}) {
    ClusterClient client(*transport_, cluster_);
    ASSERT_TRUE(deploy_cached(client, plan(), {{.after = 1, .distance = 24, .size = 10, .shared = shared}}));
    for (const bool is_known : {false, true}) {
      EXPECT_EQ(is_hit_of_first_cache(ask(client, input(1))), is_known);
      EXPECT_EQ(is_hit_of_first_cache(ask(client, loud)), is_known);
    }
  }
}

TEST_F(FeatureCacheTest, AHitIsAnsweredWhileTheServerIsGone) {
  ClusterClient client(*transport_, cluster_);
  // The camera has room for one answer, and forgets the first.
  ASSERT_TRUE(deploy_cached(client, plan(), {{.after = chain_.block_count() / 2, .size = 10}, {.after = 1, .size = 1}}));
  const RunAnswer before = ask(client, input(1));
  ask(client, input(2));
  nodes_[2].reset();
  const RunAnswer after = ask(client, input(1));
  EXPECT_TRUE(is_same(before, after));
  EXPECT_TRUE(is_hit_of_first_cache(after));
  EXPECT_EQ(after.stages.size(), 2u);
}

TEST_F(FeatureCacheTest, ResultsExpireThoughTheyAreHit) {
  ClusterClient client(*transport_, cluster_);
  ASSERT_TRUE(deploy_cached(client, all_on("server"), {{.after = 1, .size = 10, .max_age_ms = 50}}));
  ask(client, input(1));
  const SteadyTime give_up = deadline_in(std::chrono::seconds(60));
  for (RunAnswer answer = ask(client, input(1)); !answer.caches.empty(); answer = ask(client, input(1))) {
    ASSERT_LT(answer.caches[0].age_ms.value(), 50U);
    ASSERT_LT(std::chrono::steady_clock::now(), give_up);
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
}

// The gateway's cache keeps features that the camera goes on with, which hold positions. The geometry passes through the camera.
TEST_F(FeatureCacheTest, SimilarFeaturesOfAnotherGeometryAreNoHit) {
  Plan back = plan();
  back.route = {"camera", "gateway", "camera"};
  back.segments = {{.at = 1, .node = "gateway", .first_block = 0, .last_block = 2},
                   {.at = 2, .node = "camera", .first_block = 3, .last_block = chain_.block_count() - 1}};
  ClusterClient client(*transport_, cluster_);
  const Status deployed = deploy_cached(client, back, {{.after = 1, .distance = 256, .size = 10}});
  ASSERT_TRUE(deployed) << deployed.error().message;
  for (const bool is_known : {false, true})
    for (const std::uint64_t geometry : {1U, 2U}) EXPECT_EQ(is_hit_of_first_cache(ask(client, input(1), geometry)), is_known);
}

TEST(FeatureCache, AResultFromALaterCacheKeepsItsAge) {
  using std::chrono::seconds;
  // Without a maximum age, as a caller of an earlier release installs it: the default applies.
  const auto cache = std::make_shared<FeatureCache>(wire::StageCache{.size = 1, .answer_bytes = 1000}, nullptr);
  const TensorSet none;
  FeatureCache::learn(FeatureCache::find(cache, none, 0, SteadyTime(seconds(100))), none, 0, seconds(8));
  const FeatureCache::Visit hit = FeatureCache::find(cache, none, 0, SteadyTime(seconds(101)));
  ASSERT_NE(hit.known, nullptr);
  EXPECT_EQ(hit.age, seconds(9));
  EXPECT_FALSE(cache->hit_word(hit).age_ms) << "that caller could not read it";
  EXPECT_EQ(FeatureCache::find(cache, none, 0, SteadyTime(seconds(102))).known, nullptr);
}

TEST_F(FeatureCacheTest, NoCallerSeesTheAnswersOfAnother) {
  ClusterClient one(*transport_, cluster_);
  ClusterClient other(*transport_, cluster_);
  for (ClusterClient* client : {&one, &other}) ASSERT_TRUE(deploy_cached(*client, plan(), {{.after = 1, .size = 10}}));
  ask(one, input(1));
  EXPECT_TRUE(ask(other, input(1)).caches.empty());
  EXPECT_EQ(ask(one, input(1)).caches.size(), 1u);
  // Nor does the next plan of the same one.
  ASSERT_TRUE(deploy_cached(one, plan(), {{.after = 1, .size = 10}}));
  EXPECT_TRUE(ask(one, input(1)).caches.empty());
}

TEST_F(FeatureCacheTest, ConcurrentMembersOfASharedCacheGetTheResultsOfTheirOwnInputs) {
  constexpr std::uint32_t kInputs = 12;
  ClusterClient plain(*transport_, cluster_);
  ASSERT_TRUE(deploy(plain, plan()));
  std::vector<RunAnswer> expected;
  for (std::uint32_t i = 0; i < kInputs; ++i) expected.push_back(ask(plain, input(i)));
  std::vector<std::jthread> members;
  for (std::uint32_t member = 0; member < 4; ++member)
    members.emplace_back([&, member] {
      ClusterClient client(*transport_, cluster_);
      // Smaller than the inputs, so that members evict what others are reading.
      ASSERT_TRUE(deploy_cached(client, plan(), {{.after = 2, .size = kInputs / 2, .shared = "lobby", .member = member}}));
      std::mt19937 random(member);
      for (int request = 0; request < 40; ++request) {
        const auto i = static_cast<std::uint32_t>(random() % kInputs);
        EXPECT_TRUE(is_same(ask(client, input(i)), expected[i]));
      }
    });
}

class SmallMemory : public FeatureCacheTest {
 protected:
  void change(NodeOptions& options) override { options.memory_bytes = 4'000'000; }
};

TEST_F(SmallMemory, ACacheCountsAgainstTheNodesMemory) {
  ClusterClient client(*transport_, cluster_);
  const Status refused = deploy_cached(client, plan(), {{.after = 1, .size = 1'000'000}});
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded);
  EXPECT_THAT(refused.error().message, HasSubstr("a cache of 1000000 results needs"));
  EXPECT_TRUE(deploy_cached(client, plan(), {{.after = 1, .size = 100}}));
}

}  // namespace
}  // namespace tideline
