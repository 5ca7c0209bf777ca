// Goal: a node refuses a fleet's older coordinators, also after its restart, and no coordinator of another fleet.
#include "node/daemon/fleet_terms.h"

#include <fstream>

#include <gtest/gtest.h>

#include "core/platform/temp_folder.h"

namespace tideline {
namespace {

class FleetTermsTest : public testing::Test {
 protected:
  void restart() { terms_.emplace(store_, "gateway"); }
  std::optional<wire::HeldTerm> claim(const std::string& fleet, std::uint64_t term, std::uint64_t holder,
                                      std::uint64_t uptime_ms = 0) {
    return terms_->claim({sha256(fleet), term, holder, uptime_ms}, SteadyTime{std::chrono::hours(1)});
  }

  const TempFolder folder_ = std::move(*TempFolder::make("fleet-terms"));
  std::string store_ = folder_.path();
  std::optional<FleetTerms> terms_{std::in_place, store_, "gateway"};
};

TEST_F(FleetTermsTest, OnlyTheHolderAndHigherTermsAreAccepted) {
  EXPECT_FALSE(claim("home", 2, 10, 5'000));
  EXPECT_FALSE(claim("home", 1, 10, 5'000)) << "the holder's request from before it raised its term";
  EXPECT_EQ(claim("home", 2, 11, 100), (wire::HeldTerm{2, false}));
  EXPECT_FALSE(claim("home", 3, 11, 100));
  EXPECT_EQ(claim("home", 2, 10, 5'000), (wire::HeldTerm{3, true}));
  EXPECT_FALSE(claim("shop", 1, 12));
  EXPECT_FALSE(claim("home", 3, 11, UINT64_MAX));
}

TEST_F(FleetTermsTest, TermsSurviveARestart) {
  EXPECT_FALSE(claim("home", 7, 10));
  restart();
  EXPECT_EQ(claim("home", 6, 11, 5'000), (wire::HeldTerm{7, false}));
  EXPECT_FALSE(claim("home", 7, 10));
  std::ofstream(store_ + "/terms/gateway", std::ios::app) << "damage";
  restart();
  EXPECT_TRUE(claim("home", 7, 11));
}

TEST_F(FleetTermsTest, TermsHoldWithoutAWritableDisk) {
  store_ += "/file";
  std::ofstream(store_) << "no folder";
  restart();
  EXPECT_FALSE(claim("home", 2, 10));
  EXPECT_TRUE(claim("home", 1, 11));
}

TEST_F(FleetTermsTest, TheFleetThatIsSilentLongestIsForgotten) {
  // Without a disk, which would be synced for each fleet.
  store_ += "/file";
  std::ofstream(store_) << "no folder";
  restart();
  EXPECT_FALSE(claim("gone", 2, 10));
  for (std::size_t i = 0; i < FleetTerms::kFleetsMax; ++i) {
    EXPECT_FALSE(claim("home", 2, 10));
    EXPECT_FALSE(claim(std::to_string(i), 1, 10));
  }
  EXPECT_TRUE(claim("home", 1, 11));
  EXPECT_FALSE(claim("gone", 1, 11));
}

}  // namespace
}  // namespace tideline
