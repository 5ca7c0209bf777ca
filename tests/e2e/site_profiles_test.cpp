// Goal: nobody measures by hand. Nodes measure what a fleet, a plan or a run lacks; what they say is kept beside the cluster
// file, used again, and measured again when the model has changed. Method: two real nodes on loopback and the real binary; files
// are counted, and nothing is timed.
#include <map>

#include <gmock/gmock.h>

#include "command_line.h"
#include "core/platform/process.h"
#include "planning/profile/profile.h"

namespace tideline::e2e {
namespace {

using testing::HasSubstr;
using testing::Not;

class SiteProfiles : public CommandLine {
 protected:
  void SetUp() override {
    CommandLine::SetUp();
    ASSERT_EQ(run("zoo lenet5 -o " + path("lenet5.onnx")).exit_code, 0);
    std::string text = "version: 2\nnodes:\n";
    for (const std::string name : {"gw1", "cloud"}) {
      auto node =
          Process::start({.words = {binary_, "node", "--name", name, "--listen", "127.0.0.1:0", "--store", path("store-" + name)},
                          .pipe_output = true,
                          .error_file = path(name + ".err")});
      ASSERT_TRUE(node) << node.error().message;
      const auto said = node->read_line(std::chrono::steady_clock::now() + std::chrono::seconds(60), CancelToken());
      ASSERT_TRUE(said) << said.error().message;
      nodes_.insert_or_assign(name, std::move(*node));
      text += "  - {name: " + name + ", tier: " + (name == "cloud" ? "cloud" : "edge") +
              ", address: " + said->substr(said->rfind(' ') + 1) + "}\n";
    }
    site_ = write("site.yaml", text + "links:\n  - {from: gw1, to: cloud, bandwidth: 20Mbit/s, rtt: 2ms, metered: false}\n");
    fleet_ = write("fleet.yaml",
                   "version: 1\ncluster: site.yaml\nmodels:\n  - {name: digits, file: lenet5.onnx}\n"
                   "tasks:\n  - {name: door, model: digits, source: gw1, rate: 1/s, deadline: 5s}\n");
  }
  void TearDown() override {
    nodes_.clear();
    CommandLine::TearDown();
  }
  // By the node that it is of.
  std::map<std::string, Profile> kept() const {
    std::map<std::string, Profile> profiles;
    std::error_code none;
    for (const auto& entry : std::filesystem::directory_iterator(site_ + ".profiles", none)) {
      const std::string name = entry.path().filename();
      const auto profile = parse_profile(slurp(entry.path()), name);
      EXPECT_TRUE(profile) << profile.error().message;
      if (profile) profiles.insert_or_assign(name, *profile);
    }
    return profiles;
  }

  std::map<std::string, Process> nodes_;
  std::string site_;
  std::string fleet_;
};

TEST_F(SiteProfiles, AFleetIsPlannedWithWhatItsNodesMeasure) {
  const std::string plan = "fleet plan " + fleet_ + " --profile-time 0.2 -o json";
  const Outcome planned = run(plan);
  ASSERT_EQ(planned.exit_code, 0) << planned.err;
  EXPECT_EQ(planned.json()["admitted"], 1);
  EXPECT_THAT(planned.err, HasSubstr("profiled digits; saved in"));
  const auto first = kept();
  EXPECT_EQ(first.size(), 2u);

  const Outcome again = run(plan);
  EXPECT_EQ(again.exit_code, 0) << again.err;
  EXPECT_THAT(again.err, Not(HasSubstr("measured")));
  EXPECT_EQ(kept(), first);

  // Other weights get a profile of their own. The machine's load decides whether a short run confirms the old times.
  ASSERT_EQ(run("zoo lenet5 --seed 2 -o " + path("lenet5.onnx")).exit_code, 0);
  EXPECT_THAT(run(plan).err, testing::AnyOf(HasSubstr("confirmed its profile"), HasSubstr("profiled digits; saved in")));
  EXPECT_EQ(kept().size(), 4u);

  // A site that is down is planned with what is known of it, and a model that it never saw is refused by the node's name.
  nodes_.clear();
  const Outcome down = run(plan);
  EXPECT_EQ(down.exit_code, 0) << down.err;
  EXPECT_THAT(down.err, HasSubstr("node 'gw1' is unreachable: using its last profile"));
  ASSERT_EQ(run("zoo lenet5 --seed 3 -o " + path("lenet5.onnx")).exit_code, 0);
  EXPECT_THAT(run(plan).err, HasSubstr("using its last profile, which is a short one"));
  std::filesystem::remove_all(site_ + ".profiles");
  const Outcome unknown = run(plan);
  EXPECT_EQ(unknown.exit_code, 5);
  EXPECT_THAT(unknown.err, HasSubstr("there is no profile of lenet5 for node 'gw1', which is unreachable"));
  EXPECT_THAT(unknown.err, HasSubstr("tideline profile lenet5.onnx --out FILE"));
}

}  // namespace
}  // namespace tideline::e2e
