// Goal: each result that a node holds is published or counted as lost, once, and is acknowledged only when it is secured.
// Method: a real node over the loopback transport whose store the test fills, and watermarks that the test moves.
#include "control/coordinator/site_streams.h"

#include <future>

#include <gmock/gmock.h>

#include "control/coordinator/result_format.h"
#include "control/coordinator/retired_results.h"
#include "node/daemon/nodes_fixture.h"
#include "node/streams/streams.h"
#include "runtime/camera/picture_head.h"

namespace tideline::fleet {
namespace {

class SiteStreamsTest : public NodesTest {
 protected:
  // Records "NAME NUMBER" for each result.
  class Recorder final : public SiteStreams::Listener {
   public:
    Recorder(SiteStreamsTest& test, std::string name) : test_(test), name_(std::move(name)) {}
    Status take(std::uint64_t /*run*/, const wire::StreamAnswer& answer, std::span<const std::byte> /*payload*/) override {
      if (name_ == "unreadable" && answer.number % 2 == 0) return Error{ErrorCode::kCorrupt, "unreadable"};
      const std::lock_guard lock(test_.mutex_);
      test_.taken_.push_back(name_ + " " + std::to_string(answer.number));
      return {};
    }
    void hear(const Result<wire::StreamNews::Stream>& /*news*/) override {}

   private:
    SiteStreamsTest& test_;
    const std::string name_;
  };

  void TearDown() override {
    site_.reset();
    nodes_.clear();
  }
  // A coordinator that starts with `state_`.
  void restart(const std::string& owner = "owner") {
    site_.reset();
    taken_.clear();
    site_.emplace(clients_, cluster_, owner, state_,
                  SiteStreams::Watermarks{.published = [this] { return taken().size(); },
                                          .secured = [this] { return std::min<std::uint64_t>(secured_, taken().size()); }});
  }
  Sha256 listen(const std::string& format, bool is_model_unchanged = false) {
    return *site_->listen({.task = "door", .node = 0, .format = format, .is_model_unchanged = is_model_unchanged},
                          std::make_shared<Recorder>(*this, format));
  }
  void begin(const std::vector<std::string>& tasks = {"door"}) {
    site_->begin(tasks, [this](const SiteStreams::Retired& stream) -> Result<std::shared_ptr<SiteStreams::Listener>> {
      const std::string name = (stream.is_format_assumed ? "assumed " : "retired ") + stream.format;
      return std::shared_ptr<SiteStreams::Listener>(std::make_shared<Recorder>(*this, name));
    });
  }
  // Restarts the node with so many more results of a paused stream, and `lost` more that it has dropped.
  void store_on_node(const Sha256& id, int results, int lost = 0, const std::string& description = "") {
    nodes_[0].reset();
    streams_.reset();
    {
      const auto store = std::move(*streams::StreamStore::open(folder_ + "/streams/camera.sqlite", 1'000'000));
      wire::StartStream request{.id = id, .task = "door", .camera = "door"};
      request.parts.push_back({.way = {}, .program = {.stages = {{.inputs = {"x"}, .outputs = {"x"}}}}});
      request.outputs = {{"x", DType::kUint8, {1}}};
      request.description_bytes = static_cast<std::uint32_t>(description.size());
      ASSERT_TRUE(store->keep(request, description));
      store->pause(id);
      for (int i = 0; i < results; ++i) store->add(id, {}, "");
      for (int i = 0; i < lost; ++i) store->count_lost(id);
    }
    streams_ = std::move(*streams::Streams::open({.node = "camera", .cameras = {}, .folder = folder_ + "/streams"}, *transport_));
    options_[0].streams = streams_.get();
    start(0);
    streams_->serve({"127.0.0.1", 1});
  }
  wire::StreamNews::Stream on_node(const Sha256& id) {
    return streams_
        ->read(
            {.patience_ms = 0, .streams = {{id}}}, [] { return true; }, "")
        .news.streams.at(0);
  }
  std::vector<std::string> taken() {
    const std::lock_guard lock(mutex_);
    return taken_;
  }
  const StoredFleet& save() {
    site_->save_to(state_);
    return state_;
  }
  using Lost = std::map<std::string, std::uint64_t>;

  std::unique_ptr<streams::Streams> streams_;
  StoredFleet state_;
  std::atomic<std::uint64_t> secured_{1'000'000};
  std::mutex mutex_;
  std::vector<std::string> taken_;
  ClientPool clients_{*transport_};
  std::optional<SiteStreams> site_;
};

TEST_F(SiteStreamsTest, AStuckSinkStopsAcknowledgementsAndNotFetching) {
  secured_ = 0;
  restart();
  const Sha256 id = listen("a");
  store_on_node(id, 150);
  store_on_node(id, 150);
  begin();
  ASSERT_TRUE(soon([&] { return taken().size() == 300; })) << taken().size();
  EXPECT_EQ(on_node(id).waiting, 300U);
  secured_ = 200;
  EXPECT_TRUE(soon([&] { return on_node(id).waiting == 100; })) << on_node(id).waiting;
  // What is secured when the coordinator stops is not fetched again.
  site_->stop();
  secured_ = 298;
  save();
  restart();
  listen("a");
  begin();
  ASSERT_TRUE(soon([&] { return on_node(id).waiting == 0; }));
  EXPECT_THAT(taken(), testing::ElementsAre("a 299", "a 300"));
}

TEST_F(SiteStreamsTest, AQuietPollReportsOnlyChangesAndEndsWithATakeover) {
  const Sha256 still = sha256("still"), busy = sha256("busy");
  store_on_node(still, 0, 3);
  store_on_node(busy, 2);
  ClusterClient client(*transport_, cluster_);
  // Before a whole poll has ended.
  const Patience deadline = uncancellable(deadline_in(wire::kQuietPollMax - std::chrono::seconds(1)));
  const auto peer = client.peer(0, deadline).value();
  wire::ReadStreams request{.patience_ms = static_cast<std::uint32_t>(wire::kQuietPollMax.count()),
                            .streams = {{still}, {busy}},
                            .claim = wire::FleetClaim{.fleet = sha256("fleet"), .term = 1, .holder = 1}};
  const wire::StreamNews whole = peer->read_streams(request, deadline).value().news;
  ASSERT_EQ(whole.streams.size(), 2U);
  wire::StreamNews changes = peer->read_streams(request, deadline).value().news;
  ASSERT_EQ(changes.streams.size(), 1U);
  wire::StreamNews unknown = changes;
  EXPECT_FALSE(wire::ReportedStreams().restore_unchanged(request, unknown));
  ASSERT_TRUE(wire::ReportedStreams(request, whole).restore_unchanged(request, changes));
  EXPECT_TRUE(changes == whole);

  // The acknowledgement shows that the node holds the poll.
  request.streams[1] = {busy, whole.streams[1].run, 2};
  auto held = std::async(std::launch::async, [&] {
    auto reply = peer->read_streams(request, deadline);
    return reply && !reply->news.refused ? peer->read_streams(request, deadline) : std::move(reply);
  });
  EXPECT_TRUE(soon([&] { return on_node(busy).waiting == 0; }));
  const wire::FleetClaim next{.fleet = sha256("fleet"), .term = 2, .holder = 2};
  EXPECT_TRUE(peer->read_streams({.streams = {}, .claim = next}, deadline));
  EXPECT_EQ(held.get().value().news.refused.value().term, 2U);
}

TEST(ReportedStreams, AFrameCountEndsNoPollButAnOutageDoes) {
  const wire::ReadStreams request{.streams = {{sha256("id")}}};
  wire::StreamNews news{.streams = {{.is_up = true, .pictures = 5}}};
  const wire::ReportedStreams reported(request, news);
  news.streams[0].pictures = 55;
  EXPECT_FALSE(reported.differs_notably(request, news));
  reported.omit_unchanged(request, news);
  news.streams.at(0).is_up = false;
  EXPECT_TRUE(reported.differs_notably(request, news));
}

TEST_F(SiteStreamsTest, LossesAreCountedOnceAcrossRestarts) {
  secured_ = 0;
  restart();
  const Sha256 id = listen("unreadable");
  store_on_node(id, 9, 7);
  begin();
  ASSERT_TRUE(soon([&] { return save().lost == Lost{{"door", 7 + 4}}; }));
  // As after a kill: nothing is acknowledged, and everything comes again.
  restart();
  secured_ = 1'000;
  listen("unreadable");
  store_on_node(id, 1, 2);
  begin();
  ASSERT_TRUE(soon([&] { return on_node(id).waiting == 0; }));
  EXPECT_EQ(taken().size(), 5U);
  EXPECT_EQ(save().lost, (Lost{{"door", 9 + 5}}));
}

TEST_F(SiteStreamsTest, ARetiredStreamIsDrainedFirstAndThenEnded) {
  restart();
  const Sha256 first = listen("a");
  save();
  restart();
  const Sha256 second = listen("b");
  ASSERT_NE(second, first);
  store_on_node(second, 1);
  store_on_node(first, 200);
  begin();
  ASSERT_TRUE(soon([&] { return taken().size() == 201 && save().streams.size() == 1; }));
  EXPECT_EQ(taken()[199], "retired a 200");
  EXPECT_EQ(taken()[200], "b 1");
  EXPECT_FALSE(on_node(first).exists);
  EXPECT_EQ(state_.result_formats.size(), 1U);
  restart();
  EXPECT_EQ(listen("b"), second);
}

TEST_F(SiteStreamsTest, AStreamThatTheStateLacksIsReadOnlyInItsOwnFormat) {
  restart();
  const Sha256 id = listen("a");
  restart();
  EXPECT_NE(listen("b"), id);
  restart();
  EXPECT_EQ(listen("a"), id);
}

TEST_F(SiteStreamsTest, AnOrphanIsDrainedInTheFormatThatItsNodeHasStored) {
  restart("another owner");
  const Sha256 foreign = listen("a");
  restart();
  const Sha256 orphan = listen("a");
  restart();
  const Sha256 id = listen("b");
  store_on_node(foreign, 3, 0, "a");
  store_on_node(orphan, 2, 0, "a");
  store_on_node(id, 1, 0, "b");
  site_->search_orphans();
  begin();
  ASSERT_TRUE(soon([&] { return taken().size() == 3 && !on_node(orphan).exists; }));
  EXPECT_THAT(taken(), testing::ElementsAre("retired a 1", "retired a 2", "b 1"));
  EXPECT_EQ(on_node(foreign).waiting, 3U);
}

TEST_F(SiteStreamsTest, AnOlderCoordinatorIsRefusedAndOthersAreNot) {
  store_on_node(sha256("id"), 1);
  const auto peer_of = [&](ClusterClient& client, std::size_t node) { return client.peer(node).value(); };
  ClusterClient client(*transport_, cluster_);
  const Patience deadline = uncancellable(deadline_in(std::chrono::seconds(60)));
  const auto renew = [&](FleetTerm& term, std::size_t node) {
    return term.renew(cluster_.nodes[node].name, *peer_of(client, node), deadline);
  };
  FleetTerm first("home");
  ASSERT_TRUE(renew(first, 0));
  ASSERT_TRUE(renew(first, 1));
  const auto stale = first.claim_for("camera", *peer_of(client, 0), deadline).value();
  // The node has forgotten when the holder started, as when it returns from an outage.
  store_on_node(sha256("id"), 1);
  FleetTerm second("home"), other("shop");
  ASSERT_TRUE(soon([&] { return client.status(0, deadline).has_value(); }));
  ASSERT_TRUE(renew(second, 0));
  ASSERT_TRUE(renew(other, 0));

  const auto peer = peer_of(client, 0);
  EXPECT_FALSE(peer->end_stream({.id = sha256("id"), .claim = stale}, deadline));
  const auto read = peer->read_streams({.streams = {{sha256("id")}}, .claim = stale}, deadline);
  EXPECT_TRUE(read->news.refused && read->news.streams.empty());
  EXPECT_EQ(peer->read_streams({.streams = {{sha256("id")}}}, deadline)->news.streams.at(0).waiting, 2U) << "without a claim";
  EXPECT_TRUE(renew(first, 1)) << "a node that the second has not reached";
  EXPECT_FALSE(renew(first, 0));
  EXPECT_THAT(first.superseded()->message, testing::HasSubstr("node 'camera' is at term 2"));
  EXPECT_FALSE(renew(first, 1)) << "it is final";
  EXPECT_TRUE(renew(second, 1) && renew(second, 0) && renew(other, 0));
}

TEST_F(SiteStreamsTest, AStreamWithoutAStoredFormatContinuesOnlyWithTheSameModel) {
  const Sha256 id = sha256("owner\ndoor\ncamera");  // as 9ef209c made it
  state_.streams[id.hex()] = {.node = "camera"};
  restart();
  EXPECT_EQ(listen("a", true), id);
  restart();
  EXPECT_NE(listen("a"), id);
  store_on_node(id, 1);
  begin();
  ASSERT_TRUE(soon([&] { return !on_node(id).exists; }));
  EXPECT_THAT(taken(), testing::ElementsAre("assumed a 1"));
}

TEST_F(SiteStreamsTest, ResultsOfATaskThatLeftTheFileCountForTheSite) {
  restart();
  const Sha256 id = listen("a");
  store_on_node(id, 100);
  save();
  state_.lost["door"] = 3;
  restart();
  begin({"yard"});
  ASSERT_TRUE(soon([&] { return save().streams.empty(); }));
  EXPECT_EQ(state_.lost, (Lost{{"", 103}}));
}

TEST_F(SiteStreamsTest, ARemovedTaskStillGetsItsResults) {
  restart();
  const Sha256 id = listen("a");
  store_on_node(id, 100);
  site_->retire(0, id);
  begin();
  ASSERT_TRUE(soon([&] { return save().streams.empty(); }));
  EXPECT_EQ(taken().size(), 100U);
}

class RetiredResultsTest : public testing::Test, public EventWatcher {
 protected:
  bool wants(const std::string& /*task*/, const std::string& /*source*/) override { return true; }
  void see(answers::Event event) override { events_.push_back(std::move(event)); }

  // A result with one tensor and the header of a frame of 640 x 320.
  Status publish(const ResultFormat& format, const std::vector<std::int64_t>& shape, const std::vector<float>& values,
                 bool is_format_assumed = false) {
    Fleet fleet;
    fleet.cluster.nodes.push_back({.name = "gw1"});
    const auto publisher = open_publisher(fleet, "", std::shared_ptr<EventWatcher>(std::shared_ptr<void>(), this));
    const RequestSink sink{.answered = [](Millis, const RunAnswer&, bool) {}, .failed = {}, .dropped = {}};
    FleetTask task;
    task.name = "door";
    TIDELINE_TRY(const auto listener,
                 retired_results({"door", 0, write_result_format(format), is_format_assumed}, task, "gw1", *publisher, sink));
    const std::string head = camera::picture_head(640, 320);
    wire::StreamAnswer answer{.taken_ms = 5};
    answer.stages.push_back({.node = "no-longer-there", .compute_ns = 1});
    answer.tensors.push_back(*wire::wire_tensor(0, DType::kFloat32, shape));
    answer.picture_bytes = static_cast<std::uint32_t>(head.size());
    const std::string payload = std::string(reinterpret_cast<const char*>(values.data()), values.size() * sizeof(float)) + head;
    return listener->take(1, answer, std::as_bytes(std::span(payload)));
  }
  static ResultFormat detector() {
    ResultFormat format;
    format.endings = {{{"boxes", DType::kFloat32}}};
    format.input = InputSection{.tensor = "x", .width = 64, .height = 64, .resize = ResizeMode::kLetterbox};
    format.steps = *parse_output_steps(R"([{"boxes": {"format": "detections", "score": 0.5}}])");
    format.labels = {"car", "person"};
    return format;
  }
  std::vector<answers::Event> events_;
};

TEST_F(RetiredResultsTest, BoxesHaveTheStoredLabelsAndGeometry) {
  ASSERT_TRUE(publish(detector(), {1, 6}, {8, 24, 32, 48, 0.75F, 1}));
  EXPECT_THAT(events_.at(0).line,
              testing::HasSubstr(R"({"x1":80.0,"y1":80.0,"x2":320.0,"y2":320.0,"score":0.75,"class":1,"label":"person"})"));
  EXPECT_EQ(events_.at(0).picture, nullptr) << "a frame's header is no picture";
  ASSERT_TRUE(publish(detector(), {0, 6}, {}));
  EXPECT_THAT(events_.at(1).line, testing::HasSubstr(R"("boxes":[])"));
  EXPECT_FALSE(publish(detector(), {1, 3}, {8, 24, 32}));
}

TEST_F(RetiredResultsTest, AnAssumedFormatGivesNeitherLabelsNorGeometry) {
  ASSERT_TRUE(publish(detector(), {1, 6}, {8, 24, 32, 48, 0.75F, 1}, true));
  EXPECT_THAT(events_.at(0).line, testing::HasSubstr(R"("coordinates":"model_input","boxes":[{"x1":8.0,"y1":24.0,"x2":32.0,)"
                                                     R"("y2":48.0,"score":0.75,"class":1}])"));
}

TEST_F(RetiredResultsTest, TextBoxesAreScaledFromTheirMap) {
  ResultFormat format = detector();
  format.input->resize = ResizeMode::kStretch;
  format.steps = {{.kind = OutputKind::kTextBoxes, .value = 0.3, .score = 0.5}};
  format.input_shape = {1, 3, 64, 64};
  format.map_shape = {1, 1, 16, 16};
  ASSERT_TRUE(publish(format, {1, 9}, {0, 0, 8, 0, 8, 8, 0, 8, 0.75F}));
  EXPECT_THAT(events_.at(0).line, testing::HasSubstr("[[0.0,0.0],[320.0,0.0],[320.0,160.0],[0.0,160.0]]"));
}

TEST_F(RetiredResultsTest, AGroupsScoresBecomeItsClasses) {
  ResultFormat format = detector();
  format.input.reset();
  format.steps = {{.kind = OutputKind::kTopk, .k = 1}};
  format.devices = {"cam1", "cam2"};
  format.is_probability = {false};
  ASSERT_TRUE(publish(format, {1, 2}, {0, std::log(3.0F)}));
  EXPECT_THAT(events_.at(0).line, testing::HasSubstr(R"("classes":[{"class":1,"score":0.75,"label":"person"}])"));
}

TEST_F(RetiredResultsTest, AFormatThatIsCutShortIsRefused) {
  const std::string text = write_result_format(detector());
  EXPECT_EQ(*parse_result_format(text), detector());
  for (std::size_t size = 0; size < text.size(); ++size) EXPECT_FALSE(parse_result_format(text.substr(0, size)));
  for (const char* other : {"[]", "{}", R"({"model": 1})"}) EXPECT_FALSE(parse_result_format(other));
}

}  // namespace
}  // namespace tideline::fleet
