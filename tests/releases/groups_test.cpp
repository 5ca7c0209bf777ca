// Goal: devices of every release answer together with today's. Method: a group whose cameras, and then whose gateway, are
// released programs (released_program.h); answers are those of the whole model.
#include "released_program.h"

#include <map>

#include "runtime/multiview/group_fixture.h"

namespace tideline::releases {
namespace {

class GroupsOfReleases : public GroupTest {
 protected:
  ~GroupsOfReleases() override { nodes_.clear(); }
  Transport& transport_of(const std::string& name) override {
    for (auto& [release, released] : released_)
      if (old_[release].contains(name)) return released.transport();
    return *transport_;
  }
  std::map<int, std::set<std::string>> old_{{0, {"camera-1", "camera-2"}}, {1, {"camera-3"}}, {2, {"camera-4"}}};
  std::map<int, Released> released_ = [this] {
    std::map<int, Released> all;
    all.try_emplace(0, *transport_, k443ff72);
    all.try_emplace(1, *transport_, k107fa32);
    all.try_emplace(2, *transport_, k9ef209c);
    return all;
  }();
};

TEST_F(GroupsOfReleases, OldCamerasSendTheirFeaturesAtOnce) {
  // No exit is sure, so that all features are needed.
  const std::vector<GroupResult> answers = ask(load(0));
  ASSERT_EQ(answers.size(), kQuestions);
  for (const GroupResult& answer : answers) {
    EXPECT_EQ(answer.behind_failure, "");
    EXPECT_EQ(answer.exit, 2U);
  }
}

class GatewayOfAnEarlierRelease : public GroupsOfReleases {
 protected:
  GatewayOfAnEarlierRelease() { old_ = {{0, {}}, {1, {"gateway"}}}; }
};

TEST_F(GatewayOfAnEarlierRelease, PassesQuestionsOnAndJoinsNothing) {
  for (const GroupResult& answer : ask(load(0))) EXPECT_EQ(answer.exit, 2U);
}

class GatewayOf9ef209c : public GroupsOfReleases {
 protected:
  GatewayOf9ef209c() { old_ = {{2, {"gateway", "camera-1"}}}; }
};

TEST_F(GatewayOf9ef209c, JoinsTheDevicesWithFramesThatItKnows) {
  const std::vector<GroupResult> answers = ask(load(0));
  ASSERT_EQ(answers.size(), kQuestions);
  for (const GroupResult& answer : answers) EXPECT_EQ(answer.exit, 2U);
  EXPECT_EQ(released_.at(2).record(), std::vector<std::string>());
}

}  // namespace
}  // namespace tideline::releases
