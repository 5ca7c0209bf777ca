// Goal: resources reach nothing of the host, pods become the right cluster, and the API server is written on change only.
// Method: the parts alone, with a mock server. tests/operator has the whole program.
#include <random>

#include "control/operator/api_state.h"
#include "control/operator/model_store.h"
#include "control/operator/pod_cluster.h"
#include "control/operator/status_writer.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "net/kube/api_fixture.h"

namespace tideline::fleet_operator {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::HasSubstr;

class OperatorTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(make_folders(secrets_ + "/door"));
    ASSERT_TRUE(write_file_atomic(secrets_ + "/door/password", "p@ss/${X}%41\n"));
  }
  Result<Json> task(const std::string& spec) const {
    return read_task_spec({{"metadata", {{"name", "door"}}}, {"spec", Json::parse("{" + spec + "}")}}, secrets_);
  }
  Result<FleetSpec> fleet(const std::string& spec) const {
    TIDELINE_TRY(FleetSpec read, read_fleet_spec(Json::parse("{" + spec + "}"), secrets_));
    TIDELINE_CHECK_OK(check_nodes_and_links(read));
    return read;
  }
  template <typename T>
  static std::string error_of(const Result<T>& result) {
    return result ? "accepted" : result.error().message;
  }
  static Object pod(const std::string& name, const std::string& tier, const std::string& host,
                    const Json& more = Json::object()) {
    Json pod{{"metadata", {{"name", name}, {"labels", {{kTierLabel, tier}}}, {"creationTimestamp", "2026-01-01T00:00:00Z"}}},
             {"spec", {{"nodeName", name.substr(0, name.find('-'))}}},
             {"status", {{"phase", "Running"}, {"podIP", host}}}};
    pod.merge_patch(more);
    return std::make_shared<const Json>(trim_pod(pod));
  }

  const TempFolder folder_ = *TempFolder::make("tideline-operator-test");
  const std::string secrets_ = folder_.path() + "/secrets";
  const CancelToken never_;
  ManualClock clock_;
};

TEST_F(OperatorTest, ATaskNamesNothingOfTheHost) {
  for (const auto& [spec, cause] : {std::pair(R"("frames": {"command": "true"})", "spec.frames: expected a camera's address"),
                                    {R"("frames": {"listen": "127.0.0.1:5000"})", "spec.frames: expected a camera's address"},
                                    {R"("frames": {"file": "a.csv"})", "spec.frames: expected a camera's address"},
                                    {R"("frames": {"camera": "a", "command": "true"})", "the key 'command'"},
                                    {R"("frames": {"mqtt": "a.example:1883", "file": "a.csv"})", "the key 'file'"},
                                    {R"("frames": {"address": "rtsp://a.example", "hwaccel": "vaapi"})", "the key 'hwaccel'"},
                                    {R"("frames": {"address": "clip.mp4"})", "spec.frames.address: expected an address"},
                                    {R"("frames": "/dev/video0")", "begins with rtsp://"},
                                    {R"("frames": "alsa:default")", "begins with rtsp://"},
                                    {R"("frames": "rtsp://u:p@a.example/live")", "belong in a Secret"},
                                    {R"("frames": "rtsp://a.example/${NAME}")", "spec.frames: a resource cannot read"},
                                    {R"("events": [{"command": "true"}])", "spec.events[0]: a resource cannot have the key"},
                                    {R"("answers": [{"file": "a"}])", "the key 'file'"},
                                    {R"("events": [{"pictures": "a"}])", "the key 'pictures'"},
                                    {R"("events": [{"mqtt": "${BROKER}"}])", "spec.events[0].mqtt: a resource cannot read"},
                                    {R"("events": [{"mqtt": "a:1", "ca": "/door/password"}])", "spec.events[0].ca: expected a"},
                                    {R"("events": [{"mqtt": "a:1", "ca": "../secrets"}])", "expected a Secret"},
                                    {R"("events": [{"mqtt": "a:1", "ca": "door/other"}])", "no Secret 'door' with the key"},
                                    {R"("then": {"model": "a", "frames": "clip.mp4"})", "spec.then: a resource cannot"},
                                    {R"("name": "other")", "the key 'name'"},
                                    {R"("classes": ["person"])", "spec.classes: not supported"},
                                    {R"("events": [{"mqtt": "a:1", "tasks": ["a"]}])", "spec.events: `tasks` and"},
                                    {R"("dealine": "1s")", "did you mean 'deadline'?"}})
    EXPECT_THAT(error_of(task(spec)), HasSubstr(cause)) << spec;
}

TEST_F(OperatorTest, SecretsBecomePathsAndACamerasLogin) {
  const auto entry = task(R"("fleet": "site", "events": [{"post": "http://a.example", "token_file": "door/password"}],
                             "frames": {"address": "rtsp://a.example/live", "user": "me", "password_file": "door/password"})");
  ASSERT_TRUE(entry) << entry.error().message;
  EXPECT_EQ(*entry, (Json{{"name", "door"},
                          {"events", {{{"post", "http://a.example"}, {"token_file", secrets_ + "/door/password"}}}},
                          {"frames", {{"address", "rtsp://me:p%40ss%2F%24%7BX%7D%2541@a.example/live"}}}}));
}

TEST_F(OperatorTest, AFleetsErrorsNameTheirPlace) {
  const std::string model = R"({"name": "m", "url": "http://a.example/m", "sha256": ")" + std::string(64, '0') + '"';
  const auto with_config = [&](const char* text) { return R"("models": [)" + model + R"(, "config": ")" + text + R"("}])"; };
  for (const auto& [spec, cause] : std::vector<std::pair<std::string, std::string>>{
           {R"("power_budget": {"a": "5W"})", "spec.power_budget: not supported"},
           {R"("links": [{"from": "a", "to": "b", "monthly": "5GB"}])", "`monthly` and `billing_day` are not supported"},
           {R"("events": [{"mqtt": "a:1", "except_tasks": ["a"]}])", "`except_tasks` are not supported"},
           {R"("policy": "cheapest")", "spec.policy: "},
           {R"("events": [{"mqtt": "a:1", "topic": "#"}])", "spec.events[0].topic: "},
           {R"("nodes": [{"name": "a", "tier": "edge", "address": "a:1", "profile": "p"}])", "spec.nodes[0]: "},
           {R"("nodes": [{"name": "a", "tier": "fog", "address": "a:1"}])", "spec.nodes[0].tier: "},
           {R"("links": [{"from": "a", "to": "tier:fog"}])", "spec.links[0].to: "},
           {R"("links": [{"from": "a", "to": "b", "bandwidth": "fast", "rtt": "1ms"}])", "spec.links[0].bandwidth: "},
           {R"("models": [{"name": "m", "url": "file:///m"}])", "spec.models[0].url: "},
           {R"("models": [)" + model + "}, " + model + "}]", "spec.models[1].name: "},
           {R"("models": [)" + model + R"(, "input": "a.jpg"}])", "spec.models[0].input: "},
           {R"("models": [)" + model + R"(, "files": [{"name": "../a"}]}])", "spec.models[0].files[0].name: "},
           {with_config("output: {labels: /labels.txt}"), "output.labels: a resource can name only"},
           {with_config("variants: [{model: a/../../m.onnx}]"), "variants[0].model: a resource can name only"},
           {with_config("gates: [{filter: 'hf:a/b'}]"), "gates[0].filter: a resource can name only"},
           {with_config("later_key: /a"), "later_key: a resource can name only"},
           {with_config("output: {tensors: [/head/Conv], labels: [/, '..']}"), "accepted"}})
    EXPECT_THAT(error_of(fleet(spec)), HasSubstr(cause)) << spec;
}

TEST_F(OperatorTest, PodsBecomeNodesInAnyOrder) {
  const FleetSpec spec = *fleet(R"("nodes": [{"name": "cam", "tier": "device", "address": "192.0.2.9:7411"}],
      "links": [{"from": "gw1", "to": "tier:cloud", "bandwidth": "8Mbit/s", "rtt": "1ms", "shared": true},
                {"from": "tier:edge", "to": "tier:cloud", "bandwidth": "80Mbit/s", "rtt": "1ms"},
                {"from": "cam", "to": "gw9", "bandwidth": "80Mbit/s", "rtt": "1ms"}])");
  const Json terminating{{"metadata", {{"deletionTimestamp", "2026-01-02T00:00:00Z"}}}};
  std::vector<Object> pods{
      pod("gw1-old", "edge", "192.0.2.1", terminating),
      pod("gw1-new", "edge", "192.0.2.2", Json::parse(R"({"metadata": {"annotations": {"tideline.example/workers": "3"}}})")),
      pod("gw2-a", "edge", "192.0.2.3", terminating),
      pod("gw3-a", "edge", "192.0.2.4", {{"status", {{"phase", "Failed"}}}}),
      pod("gw4-a", "edge", "192.0.2.5", Json::parse(R"({"metadata": {"annotations": {"tideline.example/memory": "much"}}})")),
      pod("c-a", "cloud", "2001:db8::1",
          Json::parse(R"({"spec": {"containers": [{"ports": [{"name": "tideline", "containerPort": 9}]}]}})")),
      pod("c-b", "cloud", "192.0.2.6", Json::parse(R"({"status": {"conditions": [{"type": "Ready", "status": "False"}]}})")),
      pod("c-drained", "cloud", "192.0.2.7", terminating)};
  // The address of the second now belongs to another pod.
  const Json absent = Json::parse(R"([{"name": "gw5", "tier": "edge", "address": "192.0.2.8:7411"},
                                      {"name": "gw6", "tier": "edge", "address": "192.0.2.6:7411"}])");
  const PodCluster site = *pod_cluster(spec, pods, absent);
  std::vector<std::string> nodes, links;
  for (const Node& node : site.cluster.nodes) nodes.push_back(node.name + " " + to_string(Address{node.host, node.port}));
  EXPECT_THAT(nodes, ElementsAre("c-a [2001:db8::1]:9", "c-b 192.0.2.6:7411", "cam 192.0.2.9:7411", "gw1 192.0.2.2:7411",
                                 "gw2 192.0.2.3:7411", "gw5 192.0.2.8:7411"));
  EXPECT_EQ(site.cluster.nodes[3].workers, 3);
  EXPECT_THAT(site.unready, ElementsAre("c-b", "gw5"));
  for (const Link& link : site.cluster.links)
    links.push_back(fmt::format("{} {} {}", int(link.from), int(link.to), link.bytes_per_s));
  EXPECT_THAT(links, ElementsAre("3 0 500000", "3 1 500000", "4 0 10000000", "4 1 10000000", "5 0 10000000", "5 1 10000000"));
  EXPECT_THAT(site.notes, ElementsAre(HasSubstr("pod 'gw4-a' is left out: memory: "), "spec.links[2]: there is no node 'gw9'"));
  std::mt19937 random(2018);
  for (int round = 0; round < 5; ++round) {
    std::ranges::shuffle(pods, random);
    EXPECT_EQ(pod_cluster(spec, pods, absent)->text, site.text);
  }
  EXPECT_TRUE(pod_cluster(*fleet(R"("selector": {"matchLabels": {"site": "north"}})"), pods, Json::array())->nodes.empty());
}

TEST_F(OperatorTest, AStatusIsWrittenOnChangeOnly) {
  kube::MockApi api;
  const auto client = api.client();
  StatusWriter writer(*client, "/tasks", clock_);
  api.put("/tasks/door", {{"metadata", {{"name", "door"}, {"uid", "1"}}}});
  const Object stale = api.object("/tasks/door");
  const auto writes = [&](const char* state, const char* reason, const Object& seen = nullptr) {
    return *writer.write(seen ? *seen : *api.object("/tasks/door"), plain_status(state, reason, 1), never_);
  };
  EXPECT_FALSE(writes("pending", "starting"));
  clock_.advance(StatusWriter::kTransientTime);
  EXPECT_FALSE(*writer.write(*stale, plain_status("pending", "starting", 1), never_, 1000)) << "a large fleet starts slowly";
  EXPECT_TRUE(writes("pending", "starting"));
  EXPECT_FALSE(writes("pending", "starting", stale)) << "the watch lags";
  EXPECT_TRUE(writes("failing", "for 1 s"));
  EXPECT_TRUE(writes("failing", "for 2 s"));
  EXPECT_FALSE(writes("failing", "for 3 s"));
  clock_.advance(StatusWriter::kReasonPeriod);
  EXPECT_TRUE(writes("failing", "for 33 s"));
  EXPECT_TRUE(writes("running", ""));
  Json written = *api.object("/tasks/door");
  EXPECT_FALSE(written["status"].contains("reason"));
  EXPECT_EQ(written["status"]["conditions"][0]["status"], "True");
  EXPECT_FALSE(*StatusWriter(*client, "/tasks").write(written, plain_status("running", "", 1), never_)) << "the next leader";
  written["status"]["state"] = "down";
  api.put("/tasks/door", written);
  EXPECT_TRUE(writes("running", "")) << "somebody else has written";
}

TEST_F(OperatorTest, TheStateReachesTheNextLeaderWithoutCounters) {
  kube::MockApi api;
  const auto client = api.client();
  const auto open = [&] { return *ApiState::open(*client, "/maps", {{"name", "site"}}, never_); };
  const fleet::StoredFleet state{
      .owner = "o",
      .streams = {{"ab", {.node = "gw", .task = "door", .format = "f", .order = 2, .acknowledged = {~std::uint64_t{0}, 7}}}},
      .result_formats = {{"f", "{}"}},
      .lost = {{"door", 3}}};
  const auto store = open();
  ASSERT_TRUE(store->save(state));
  api.cut_off("test", true);
  EXPECT_FALSE(store->flush(10s, never_));
  EXPECT_THAT(error_of(store->save(state)), HasSubstr("503"));
  api.cut_off("");
  ASSERT_TRUE(store->flush(10s, never_));
  fleet::StoredFleet later = state;
  later.seconds = 60;
  later.tasks.push_back({.name = "door", .counters = {.requests = 300}});
  const std::size_t requests = api.requests().size();
  EXPECT_FALSE(store->differs_beyond_statistics(later));
  ASSERT_TRUE(store->save(later) && store->flush(10s, never_));
  EXPECT_EQ(api.requests().size(), requests);
  EXPECT_EQ(*open()->load(), state);
  const std::string text = write_api_state(state);
  for (std::size_t size = 0; size < text.size(); ++size) EXPECT_FALSE(parse_api_state(text.substr(0, size)));
  EXPECT_EQ(parse_api_state(R"({"version": 2})").error().code, ErrorCode::kUnsupported);
}

TEST_F(OperatorTest, AModelsTokenComesFromASecretAndStaysWithItsServer) {
  kube::MockApi web, storage;
  const auto with_token = [&](const std::string& secret) {
    return fleet(
        fmt::format(R"("models": [{{"name": "m", "url": "{}/m", "sha256": "{}", "token_file": "{}", "ca": "door/password"}}])",
                    web.url(), sha256("weights").hex(), secret));
  };
  EXPECT_THAT(error_of(with_token("../door/password")), HasSubstr("spec.models[0].token_file: "));
  const ModelSpec model = with_token("door/password").value().models.at(0);
  EXPECT_EQ(model.files[0].ca_file, secrets_ + "/door/password");
  web.script({.status = 302, .body = "", .headers = {{"Location", storage.url() + "/blob"}}});
  storage.script({.body = "weights"});
  ModelStore store(
      folder_.path(), 100, [] {}, clock_);
  ASSERT_TRUE(kube::comes_true([&] { return !store.find(model).folder.empty(); })) << store.find(model).error;
  EXPECT_EQ(web.requests().at(0).header("authorization"), "Bearer p@ss/${X}%41");
  EXPECT_EQ(storage.requests().at(0).header("authorization"), "");
}

TEST_F(OperatorTest, ModelsAreVerifiedLimitedCachedAndFetchedSideBySide) {
  kube::MockApi web;
  ModelStore store(
      folder_.path(), 100, [] {}, clock_);
  const auto model = [&](const std::string& path, const std::string& content, const std::string& config = "") {
    return ModelSpec{.name = "m", .files = {{"model.onnx", web.url() + path, sha256(content)}}, .config = config, .input = ""};
  };
  const auto fetch = [&](const ModelSpec& spec) {
    EXPECT_TRUE(kube::comes_true([&] { return !(store.find(spec).folder + store.find(spec).error).empty(); }));
    return store.find(spec);
  };
  // The mock never finishes this reply.
  (void)store.find(model("/stalled?watch=1", "never"));
  ASSERT_TRUE(kube::comes_true([&] { return web.requests().size() == 1; }));
  web.script({.body = "damaged"});
  EXPECT_THAT(fetch(model("/a", "weights")).error, HasSubstr("does not have the SHA-256"));
  web.script({.body = std::string(101, 'x')});
  EXPECT_THAT(fetch(model("/large", std::string(101, 'x'))).error, HasSubstr("--model-bytes"));
  EXPECT_THAT(fetch(model("/missing", "other")).error, HasSubstr("404"));
  web.script({.body = "weights"});
  clock_.advance(2s);
  ASSERT_TRUE(kube::comes_true([&] { return !store.find(model("/a", "weights")).folder.empty(); }));
  const std::string first = store.find(model("/a", "weights")).folder;
  EXPECT_EQ(*read_file(first + "/model.onnx", 100), "weights");

  const ModelSpec configured = model("/a", "weights", "version: 1");
  EXPECT_EQ(*read_file(fetch(configured).folder + "/model.yaml", 100), "version: 1");
  EXPECT_EQ(web.requests().size(), 5U);
  ModelSpec gated = model("/a", "weights", "gates: [{filter: f.onnx, config: f.yaml}]");
  const std::string inner = "output: {labels: /labels.txt}";
  gated.files.push_back({"f.yaml", web.url() + "/f", sha256(inner)});
  web.script({.body = inner});
  EXPECT_THAT(fetch(gated).error, HasSubstr("a resource can name only"));

  clock_.advance(ModelStore::kKept);
  const std::string kept = store.find(configured).folder;
  store.sweep();
  EXPECT_FALSE(std::filesystem::exists(first));
  EXPECT_TRUE(std::filesystem::exists(kept));
  EXPECT_THAT(*list_files(folder_.path() + "/files"), ElementsAre(sha256("weights").hex()));
}

}  // namespace
}  // namespace tideline::fleet_operator
