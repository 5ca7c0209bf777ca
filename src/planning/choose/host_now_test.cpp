// Goal: a host that is slower than its profile says is found, and only this host. Method: SqueezeNet runs here, and profiles
// claim times that no processor reaches, or that every one does.
#include "planning/choose/host_now.h"

#include <gtest/gtest.h>

#include "core/platform/host.h"
#include "models/zoo/zoo.h"

namespace tideline {
namespace {

TEST(HostsNow, ComparesThisHostWithItsOwnProfiles) {
  const auto loaded = load_model_bytes(*zoo_model("squeezenet", 1), "squeezenet", {}, {});
  ASSERT_TRUE(loaded) << loaded.error().message;
  Cluster cluster;
  PlanInputs inputs;
  const auto add = [&](const std::string& name, const std::string& host, Millis whole) {
    cluster.nodes.push_back({.name = name});
    inputs.profiles.push_back(std::make_unique<Profile>(Profile{.host = host, .whole = whole}));
    inputs.by_node.push_back(inputs.profiles.back().get());
  };
  add("far", "another host", Millis(0.1));
  const auto none = hosts_now(*loaded, cluster, inputs, {});
  ASSERT_TRUE(none) << none.error().message;
  EXPECT_TRUE(none->empty());

  add("here", host_name(), Millis(0.1));
  add("slow", host_name(), Millis(1e6));
  add("four", host_name(), Millis(0.1));
  inputs.profiles.back()->threads = 4;
  const auto found = hosts_now(*loaded, cluster, inputs, {});
  ASSERT_TRUE(found) << found.error().message;
  ASSERT_EQ(found->size(), 2u);
  EXPECT_EQ((*found)[0].node, "here");
  EXPECT_GT((*found)[0].factor, 1.5);
  EXPECT_TRUE((*found)[0].is_notable);
  EXPECT_EQ((*found)[1].node, "slow");
  EXPECT_LT((*found)[1].factor, 0.5);

  Control stopped;
  stopped.cancel.cancel();
  EXPECT_FALSE(hosts_now(*loaded, cluster, inputs, stopped));
}

}  // namespace
}  // namespace tideline
