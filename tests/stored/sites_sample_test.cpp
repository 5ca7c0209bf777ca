// Goal: a server and a site that were stopped during a rollout continue it with today's program. The sample is sites-1.
#include <cstdlib>

#include <gtest/gtest.h>

#include "control/multisite/membership.h"
#include "control/multisite/site_table.h"
#include "control/multisite/versions.h"
#include "control/site/identity.h"
#include "core/base/hash.h"

namespace tideline::multisite {
namespace {

std::string sample_site(const std::string& name) {
  const char* const source = std::getenv("TIDELINE_SOURCE_DIR");
  return std::string(source != nullptr ? source : ".") + "/tests/stored/sites-1/" + name;
}

TEST(StoredSites, TheServerContinuesItsRollout) {
  const std::string hq = sample_site("hq");
  const Rollout rollout = read_rollout(hq).value();
  SiteTable table(read_reports(hq).value(), {});
  table.set(site::read_roster(hq).value(), rollout);
  EXPECT_EQ(table.roster().sites.at("north"), (site::SiteTerms{5'000'000'000, 1000}));
  EXPECT_EQ(table.reports().sites.at("north").report.cameras_up, 1U);
  EXPECT_EQ(table.see("north", {.run = "a"}, {}).value().order, rollout.wanted);
  EXPECT_EQ(table.see("south", {.run = "b", .cameras = 1, .cameras_up = 1}, {}).value().order, rollout.settled);
  const std::string text = read_piece(hq, {rollout.wanted.id, "", 0, kManifestBytesMax}).value();
  EXPECT_EQ(sha256(text).hex(), rollout.wanted.id);
  const Manifest manifest = decode_manifest(text).value();
  EXPECT_EQ(manifest.model, "v2.onnx");
  for (const VersionFile& file : manifest.files)
    EXPECT_EQ(sha256(read_piece(hq, {rollout.wanted.id, file.name, 0, file.bytes}).value()).hex(), file.sha256);
  EXPECT_FALSE(read_piece(hq, {rollout.wanted.id, "../../../roster.json", 0, 100}));
}

TEST(StoredSites, TheSiteContinuesItsTrial) {
  const Membership north = read_membership(sample_site("north")).value();
  const Rollout rollout = read_rollout(sample_site("hq")).value();
  EXPECT_EQ(north.phase, Phase::kTrial);
  EXPECT_EQ(north.order, rollout.wanted);
  EXPECT_EQ(north.current.id, rollout.wanted.id);
  EXPECT_EQ(north.previous.id, rollout.settled.id);
  EXPECT_EQ(north.uplink.node, "hq");
  EXPECT_TRUE(north.before.tasks.at("door").runs);
  EXPECT_TRUE(site::has_place(sample_site("north")));
  // Its record has no machine, and its original is gone.
  EXPECT_FALSE(site::is_copy(sample_site("north")));
}

}  // namespace
}  // namespace tideline::multisite
