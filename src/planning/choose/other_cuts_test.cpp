// Goal: which cuts a route may take besides its planned one.
#include "planning/choose/other_cuts.h"

#include <gmock/gmock.h>

namespace tideline {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// Twenty equal blocks, with small tensors after 4, 9 and 15 of them.
class OtherCuts : public testing::Test {
 protected:
  void SetUp() override {
    chain_.blocks.resize(20);
    for (Block& block : chain_.blocks) block.flops = block.parameter_bytes = 1'000'000;
    chain_.cuts.assign(21, {.tensors = {}, .bytes = 100});
    for (const std::size_t cut : {4U, 9U, 15U}) chain_.cuts[cut].bytes = 10;
    profile_.blocks.assign(20, {.name = "block", .time = Millis(1)});
    plan_.route = {"gateway", "server", "gateway"};
    plan_.segments = {{1, "server", 0, 19}};
    cluster_ = cluster_with("");
  }
  static Cluster cluster_with(const std::string& link_keys) {
    return parse_cluster(
               "{version: 2, nodes: [{name: gateway, tier: edge, address: 'a:1'}, {name: server, tier: cloud, address: 'b:1'}], "
               "links: [{from: gateway, to: server, bandwidth: 1Gbit/s, rtt: 1ms" +
                   link_keys + "}]}",
               "cluster.yaml")
        .value();
  }
  std::vector<std::uint32_t> cuts(std::uint32_t kept = 0, const std::vector<std::uint32_t>& allowed = {}) const {
    return other_cuts(chain_, profile_, plan_, cluster_, kept, allowed);
  }

  Chain chain_;
  Profile profile_;
  Plan plan_;
  Cluster cluster_;
};

TEST_F(OtherCuts, CallersWithOtherTimesGetTheSameCuts) {
  EXPECT_THAT(cuts(), ElementsAre(4, 9, 15));
  profile_.blocks.front().time = Millis(6);
  EXPECT_THAT(cuts(), ElementsAre(4, 9, 15));
}

TEST_F(OtherCuts, TimesDecideIfOperationsAreUnknown) {
  for (Block& block : chain_.blocks) block.flops = 0;
  EXPECT_THAT(cuts(), ElementsAre(4, 9, 15));
}

TEST_F(OtherCuts, KeptBlocksAndAllowedCutsHold) {
  plan_ = with_last_cut(plan_, 10, "raw");
  EXPECT_THAT(plan_.segments, ElementsAre(PlanSegment{0, "gateway", 0, 9}, PlanSegment{1, "server", 10, 19}));
  EXPECT_THAT(cuts(), ElementsAre(4, 15));
  EXPECT_THAT(cuts(5), ElementsAre(15));
  EXPECT_THAT(cuts(0, {10, 14}), ElementsAre(14));
  EXPECT_THAT(cuts(0, {10}), IsEmpty());
}

TEST_F(OtherCuts, NoneCrossesALinkThatIsPaidFor) {
  cluster_.links.front().monthly_bytes = 1'000'000'000;
  EXPECT_THAT(cuts(), IsEmpty());
  cluster_ = cluster_with(", metered: true");
  EXPECT_THAT(cuts(), IsEmpty());
  cluster_ = cluster_with(", metered: false");
  EXPECT_THAT(cuts(), testing::SizeIs(3));
}

TEST_F(OtherCuts, NoneForStateNoiseVideoOrASmallNode) {
  const std::vector<std::function<void()>> changes{[&] { chain_.state.emplace_back(); }, [&] { chain_.noise_cut = 1; },
                                                   [&] {
                                                     plan_.codecs = {"h264:28", "raw"};
                                                   },
                                                   [&] { cluster_.nodes.back().memory_bytes = 60'000'000; }};
  for (const auto& change : changes) {
    chain_ = {};
    plan_ = {};
    SetUp();
    change();
    EXPECT_THAT(cuts(), IsEmpty());
  }
}

}  // namespace
}  // namespace tideline
