// Goal: a node reads its cameras and has them answered without anybody, and gives each answer once to whoever asks.
// Method: real nodes over the loopback transport, LeNet on JPEGs, and a camera that the test makes up.
#include "node/streams/streams.h"

#include <fstream>

#include <gmock/gmock.h>

#include "core/image/encode.h"
#include "models/load/unsplit.h"
#include "node/daemon/nodes_fixture.h"
#include "runtime/camera/picture_head.h"
#include "runtime/camera/video_group.h"
#include "runtime/camera/video_piece.h"
#include "runtime/events/task_program.h"

namespace tideline::streams {
namespace {

using testing::HasSubstr;

// Fifty pictures a second, all the same.
class MadeUpCamera final : public camera::FrameReader {
 public:
  MadeUpCamera(std::string picture, std::atomic<bool>& damages_next)
      : picture_(std::move(picture)), damages_next_(damages_next) {}
  std::optional<camera::Frame> wait(SteadyTime deadline, const CancelToken& cancel) override {
    next_ += std::chrono::milliseconds(20);
    const SteadyTime now = std::chrono::steady_clock::now();
    if (cancel.wait_for(std::min(deadline, next_) - now) || next_ > deadline) return std::nullopt;
    next_ = std::max(next_, now);
    ++frames_;
    return camera::Frame{damages_next_.exchange(false) ? picture_.substr(0, 200) : picture_, 5};
  }
  camera::CameraState state() const override { return {.frames = frames_, .is_up = true, .trouble = ""}; }

 private:
  const std::string picture_;
  std::atomic<bool>& damages_next_;
  SteadyTime next_ = std::chrono::steady_clock::now();
  std::atomic<std::uint64_t> frames_{0};
};

// The same as video: a key frame is the tenth of all.
class MadeUpVideo final : public camera::FrameReader {
 public:
  std::optional<camera::Frame> wait(SteadyTime deadline, const CancelToken& cancel) override {
    if (cancel.wait_for(std::min<Nanos>(deadline - std::chrono::steady_clock::now(), std::chrono::milliseconds(20))))
      return std::nullopt;
    const std::lock_guard lock(mutex_);
    const std::uint64_t number = frames_++;
    group_.add(
        camera::write_video_piece(
            {.begins_anew = number % 10 == 0, .first = number, .width = 64, .height = 48, .setup = {}, .frames = {"frame"}}),
        true, 5);
    return group_.take();
  }
  camera::CameraState state() const override { return {.frames = frames_, .is_up = true, .trouble = ""}; }
  void begin_anew() override {
    const std::lock_guard lock(mutex_);
    group_.begin_anew();
  }

 private:
  std::mutex mutex_;
  camera::VideoGroup group_;
  std::atomic<std::uint64_t> frames_{0};
};

// Knows one picture, and needs every frame before it.
class MadeUpDecoders final : public NodeVideo {
 public:
  explicit MadeUpDecoders(std::string picture) : picture_(std::move(picture)) {}
  Status check(const Codec&) override { return {}; }
  std::unique_ptr<ConnectionVideo> open(const Status& /*source_access*/) override { return std::make_unique<Connection>(*this); }
  std::atomic<int> to_lose{0};
  std::atomic<int> shown{0};

 private:
  struct Connection final : ConnectionVideo {
    explicit Connection(MadeUpDecoders& decoders) : all(decoders) {}
    Result<std::optional<std::string>> picture(std::span<const std::byte> bytes, SteadyTime, const CancelToken&) override {
      TIDELINE_TRY(const auto piece, camera::parse_video_piece({reinterpret_cast<const char*>(bytes.data()), bytes.size()}));
      const bool is_lost = all.to_lose > 0 && all.to_lose-- > 0;
      if (is_lost || (!piece.begins_anew && piece.first != next)) {
        next.reset();
        return Error{ErrorCode::kOverloaded, "lost"};
      }
      next = piece.first + piece.frames.size();
      ++all.shown;
      return std::optional(all.picture_);
    }
    MadeUpDecoders& all;
    std::optional<std::uint64_t> next;
  };
  const std::string picture_;
};

std::string jpeg_of_noise() {
  Image image{.width = 64, .height = 48, .channels = 3, .pixels = Buffer(std::size_t{64} * 48 * 3)};
  for (std::size_t i = 0; i < image.pixels.size(); ++i) image.pixels.data()[i] = static_cast<std::byte>(i * i / 7);
  const auto jpeg = encode_jpeg(image.view(), 90);
  return {reinterpret_cast<const char*>(jpeg->data()), jpeg->size()};
}

class StreamsTest : public NodesTest {
 protected:
  void SetUp() override {
    NodesTest::SetUp();
    std::ofstream(folder_ + "/photo.jpg") << picture_;
    std::ofstream(folder_ + "/model.yaml") << "input: {size: [32, 32], channels: grey}\n";
    auto loaded = load_model_bytes(*zoo_model("lenet5", 1), "lenet5",
                                   {.config = folder_ + "/model.yaml", .input = folder_ + "/photo.jpg"}, {});
    ASSERT_TRUE(loaded) << loaded.error().message;
    auto unsplit = Unsplit::load(*loaded);
    ASSERT_TRUE(unsplit);
    expected_ = std::move(*unsplit->run(loaded->sample, {}));
    chain_ = std::move(loaded->chain);
    model_ = std::make_unique<Model>(std::move(loaded->model));
    streams_->serve({"127.0.0.1", 1});
  }
  void TearDown() override {
    if (streams_) streams_->stop();
    nodes_.clear();
  }
  void change(NodeOptions& options) override {
    if (options.name == "server") options.video = &decoders_;
    if (options.name != "camera") return;
    open_streams();
    options.streams = streams_.get();
  }
  void open_streams() {
    auto opened =
        Streams::open({.node = "camera",
                       .cameras = {{"door", {.address = "made up"}}},
                       .folder = folder_ + "/streams",
                       .open = [this](const camera::CameraSettings& settings) -> Result<std::unique_ptr<camera::FrameReader>> {
                         ++cameras_opened_;
                         camera_rate_hz_ = settings.rate_hz;
                         if (settings.video) return std::unique_ptr<camera::FrameReader>(std::make_unique<MadeUpVideo>());
                         return std::unique_ptr<camera::FrameReader>(std::make_unique<MadeUpCamera>(picture_, damages_next_));
                       }},
                      *transport_);
    ASSERT_TRUE(opened) << opened.error().message;
    streams_ = std::move(*opened);
  }
  // As a coordinator begins it.
  Status begin(const Plan& plan, const std::string& camera = "door") {
    ClusterClient client(*transport_, cluster_);
    auto pushed = client.push(*model_, chain_, plan, CancelToken(), shares_);
    if (!pushed) return pushed.error();
    wire::StartStream request{.id = id_, .task = "task", .camera = camera, .interval_us = 20'000, .patience_us = 20'000'000};
    request.in_flight = 4;
    request.parts = pushed->parts;
    request.roots = pushed->roots;
    request.outputs = pushed->outputs;
    request.gates = gates_;
    if (fallback_) {
      TIDELINE_TRY(PlanParts second, client.push(*model_, chain_, *fallback_, CancelToken()));
      request.fallback_parts = std::move(second.parts);
      request.fallback_roots = std::move(second.roots);
    }
    if (dispatch_) request.interval_us = static_cast<std::uint64_t>(1e6 / dispatch_->contract.guaranteed_hz);
    const std::string program = write_task_program({.dispatch = dispatch_});
    request.program_bytes = static_cast<std::uint32_t>(program.size());
    const std::vector payload{std::as_bytes(std::span(program))};
    return (*client.peer(0))->start_stream(request, payload, uncancellable(deadline_in(std::chrono::seconds(60))));
  }
  // Reads until there are so many more, as a coordinator that comes back now and then.
  void expect_answers(std::size_t count) {
    for (std::size_t got = 0; got < count;) {
      ClusterClient client(*transport_, cluster_);
      const auto read = (*client.peer(0))
                            ->read_streams({.patience_ms = 5000, .streams = {{id_, run_, done_}}},
                                           uncancellable(deadline_in(std::chrono::seconds(60))));
      ASSERT_TRUE(read) << read.error().message;
      ASSERT_EQ(read->news.streams.size(), 1U);
      const auto& stream = read->news.streams[0];
      ASSERT_TRUE(stream.exists);
      if (!stream.answers.empty()) run_ = stream.run;
      std::size_t at = 0;
      for (const wire::StreamAnswer& answer : stream.answers) {
        EXPECT_EQ(answer.number, done_ + std::max(answer.failed, 1U));
        done_ = answer.number;
        ++got;
        for (const wire::CacheWord& word : answer.gates) ++said_[{word.cache, word.what}];
        if (answer.failed > 0) {
          failures_ += answer.failed;
          continue;
        }
        for (const auto& stage : answer.stages)
          if (stage.compute_ns > 0) last_node_ = stage.node;
        ASSERT_EQ(answer.tensors.size(), 1U);
        const std::span<const std::byte> output = expected_[0].data.span();
        ASSERT_EQ(answer.tensors[0].bytes, output.size());
        EXPECT_EQ(std::memcmp(read->payload.data() + at, output.data(), output.size()), 0);
        at += output.size();
        const auto size = image_info(read->payload.span().subspan(at, answer.picture_bytes));
        ASSERT_TRUE(size) << size.error().message;
        EXPECT_EQ(size->width, 64U);
        EXPECT_EQ(size->height, 48U);
        EXPECT_LT(answer.picture_bytes, 100U);
        at += answer.picture_bytes;
      }
    }
  }

  bool results_come_from(const std::string& node) {
    return soon([&] {
      expect_answers(1);
      return last_node_ == node;
    });
  }

  const std::string picture_ = jpeg_of_noise();
  const Sha256 id_ = sha256("task");
  MadeUpDecoders decoders_{picture_};
  std::atomic<bool> damages_next_{false};
  std::vector<Tensor> expected_;
  std::unique_ptr<Streams> streams_;
  std::uint64_t run_ = 0;
  std::uint64_t done_ = 0;
  std::uint64_t failures_ = 0;
  std::vector<wire::PictureGate> gates_;
  NodeShares shares_;
  std::optional<Plan> fallback_;
  std::optional<HostedDispatch> dispatch_;
  std::atomic<int> cameras_opened_{0};
  std::atomic<double> camera_rate_hz_{0};
  std::string last_node_;  // that computed the last result
  std::map<std::pair<int, wire::CacheWord::What>, std::size_t> said_;
};

TEST_F(StreamsTest, EachAnswerIsThereOnceAlsoWhenThePlanChangesAndTheNodeEnds) {
  const Status begun = begin(plan());
  ASSERT_TRUE(begun) << begun.error().message;
  expect_answers(10);
  EXPECT_EQ(status(0).streams, 1U);
  ASSERT_TRUE(begin(all_on("gateway")));
  expect_answers(10);
  EXPECT_EQ(failures_, 0U);
  // In peace, and started anew: nobody tells it what to do.
  streams_->stop();
  nodes_[0].reset();
  streams_.reset();
  open_streams();
  options_[0].streams = streams_.get();
  start(0);
  streams_->serve({"127.0.0.1", 1});
  expect_answers(20);
  ClusterClient client(*transport_, cluster_);
  EXPECT_TRUE((*client.peer(0))->end_stream({id_, true}, uncancellable(deadline_in(std::chrono::seconds(20)))));
  EXPECT_EQ(status(0).streams, 0U);
  // It rests, and its numbers go on.
  ASSERT_TRUE(begin(all_on("server")));
  expect_answers(20);
}

TEST_F(StreamsTest, AStreamResumesWithoutTheShareThatAnotherCallerHasTaken) {
  shares_["server"].compute_ppm = 700'000;
  ASSERT_TRUE(begin(plan()));
  streams_->stop();
  nodes_[0].reset();
  streams_.reset();
  open_streams();
  options_[0].streams = streams_.get();
  start(0);
  ClusterClient other(*transport_, cluster_);
  ASSERT_TRUE(soon([&] { return other.deploy(*model_, chain_, plan(), CancelToken(), {}, shares_).has_value(); }));
  const std::uint64_t before = status(2).requests_done;
  streams_->serve({"127.0.0.1", 1});
  ASSERT_TRUE(soon([&] { return status(2).requests_done > before + 5; }));
  other.yield_shares({});
  ASSERT_TRUE(begin(plan()));
  EXPECT_EQ(status(2).reserved_ppm, 700'000U);
}

// The camera's pictures are all the same: the first is sent, and its answer is that of the others.
TEST_F(StreamsTest, GatesAnswerPicturesThatLookLikeEarlierOnes) {
  using What = wire::CacheWord::What;
  gates_ = {{.least = std::nullopt, .cells = 3, .threshold = 6, .max_age_ms = kMaxAgeLimitMs}};
  ASSERT_TRUE(begin(plan()));
  expect_answers(20);
  EXPECT_EQ((said_[{0, What::kAnswered}]), done_ - 1);
  EXPECT_EQ(status(2).requests_done, 1U) << "the nodes behind saw one request";
  // A cache that computes every hit all the same finds itself right.
  gates_ = {{.least = 0, .cache = wire::StageCache{.size = 10, .answer_bytes = 1000, .check = 1}}};
  ASSERT_TRUE(begin(plan()));
  ASSERT_TRUE(soon([&] {
    expect_answers(1);
    return said_[{0, What::kRight}] >= 10;
  }));
  EXPECT_EQ((said_[{0, What::kWrong}]), 0U);
  EXPECT_EQ(failures_, 0U);
  // Answers that are larger than was promised are not kept.
  gates_.front().cache->answer_bytes = 10;
  gates_.front().cache->check = 0;
  ASSERT_TRUE(begin(plan()));
  const std::uint64_t before = status(2).requests_done;
  ASSERT_TRUE(soon([&] {
    expect_answers(1);
    return status(2).requests_done >= before + 10;
  }));
  gates_ = {{.least = 0, .cache = wire::StageCache{.size = 1'000'000, .answer_bytes = limits::kFramePayloadBytesMax}}};
  const Status refused = begin(plan());
  ASSERT_FALSE(refused);
  EXPECT_THAT(refused.error().message, HasSubstr("make its `size` at most"));
}

TEST_F(StreamsTest, WhatTheOperatorHasNotNamedIsRefused) {
  const Status other = begin(plan(), "dor");
  ASSERT_FALSE(other);
  EXPECT_THAT(other.error().message, HasSubstr("has no camera 'dor'; did you mean 'door'?"));
  EXPECT_EQ(status(0).streams, 0U);
  cluster_.source = NodeId{1};
  const Status elsewhere = begin(all_on("gateway"));
  ASSERT_FALSE(elsewhere);
}

TEST_F(StreamsTest, ANodeBehindThatIsGoneCostsRequestsAndNotTheStream) {
  ASSERT_TRUE(begin(plan()));
  expect_answers(5);
  nodes_[2].reset();
  ASSERT_TRUE(soon([&] {
    expect_answers(1);
    return failures_ > 0;
  }));
  start(2);
  const std::uint64_t failed = failures_;
  ASSERT_TRUE(soon([&] {
    const std::uint64_t before = failures_;
    expect_answers(5);
    return failures_ == before;
  })) << failed;
}

TEST_F(StreamsTest, AStreamFallsBackAndReturnsWithoutAFailedRequest) {
  fallback_ = all_on("gateway");
  ASSERT_TRUE(begin(plan()));
  ASSERT_TRUE(results_come_from("server"));
  nodes_[2].reset();
  ASSERT_TRUE(results_come_from("gateway"));
  EXPECT_TRUE(streams_
                  ->read(
                      {.streams = {}, .wants_list = true}, [] { return true; }, "")
                  .news.listed.at(0)
                  .is_on_fallback);
  start(2);
  ASSERT_TRUE(results_come_from("server"));
  // A change of the plan while both are installed.
  fallback_ = all_on("camera");
  ASSERT_TRUE(begin(all_on("gateway")));
  ASSERT_TRUE(results_come_from("gateway"));
  nodes_[1].reset();
  ASSERT_TRUE(results_come_from("camera"));
  EXPECT_EQ(failures_, 0U);
}

TEST_F(StreamsTest, AGuaranteeIsNoLimitAndItsChangeKeepsTheCamera) {
  // At the guaranteed rate, no read would get a second result.
  dispatch_ = {.interval_us = 20'000,
               .contract = {.guaranteed_hz = 1e-4, .deadline = Millis(20'000)},
               .first = {.link = "gateway->server ", .link_time = Millis(1)}};
  ASSERT_TRUE(begin(plan()));
  ASSERT_DOUBLE_EQ(camera_rate_hz_, 50);
  expect_answers(20);
  dispatch_->contract.guaranteed_hz = 2e-4;
  shares_["gateway"].compute_ppm = 100'000;
  ASSERT_TRUE(begin(plan()));
  expect_answers(20);
  // The plan leaves the server, whose route stays as the standby.
  dispatch_->fallback = std::exchange(dispatch_->first, {});
  fallback_ = plan();
  ASSERT_TRUE(begin(all_on("gateway")));
  ASSERT_TRUE(results_come_from("gateway"));
  EXPECT_EQ(cameras_opened_, 1);
  EXPECT_EQ(failures_, 0U);
}

TEST_F(StreamsTest, WaitingFramesMoveToAPlanOverOtherNodes) {
  dispatch_ = {.interval_us = 20'000, .contract = {.guaranteed_hz = 50, .deadline = Millis(20'000)}, .fallback = {.share = 0}};
  fallback_ = all_on("gateway");
  ASSERT_TRUE(begin(plan()));
  nodes_[2].reset();
  nodes_[1].reset();
  // Frames arrive that neither route can take.
  std::this_thread::sleep_for(std::chrono::milliseconds(100));
  fallback_.reset();
  ASSERT_TRUE(begin(all_on("camera")));
  EXPECT_TRUE(results_come_from("camera"));
  EXPECT_EQ(failures_, 0U);
}

TEST_F(StreamsTest, ARefusedPlanLeavesTheFallbackRunning) {
  shares_["gateway"].compute_ppm = 100'000;
  fallback_ = all_on("camera");
  ASSERT_TRUE(begin(plan()));
  ClusterClient other(*transport_, cluster_);
  ASSERT_TRUE(other.deploy(*model_, chain_, all_on("gateway"), CancelToken(), {}, shares_));
  nodes_[2].reset();
  ASSERT_TRUE(results_come_from("camera"));
  shares_["gateway"].compute_ppm = 950'000;
  fallback_.reset();
  ASSERT_EQ(begin(all_on("gateway")).error().code, ErrorCode::kOverloaded);
  const auto is_wanted = [] { return true; };
  EXPECT_EQ(streams_->read({.streams = {{id_, run_, done_}}}, is_wanted, "").news.streams.at(0).trouble, "");
  expect_answers(10);
  EXPECT_EQ(last_node_, "camera");
  other.yield_shares({});
  ASSERT_TRUE(begin(all_on("gateway")));
  EXPECT_TRUE(results_come_from("gateway"));
  EXPECT_EQ(failures_, 0U);
}

TEST_F(StreamsTest, ADamagedFrameFailsAloneAndCausesNoFallback) {
  fallback_ = all_on("gateway");
  ASSERT_TRUE(begin(all_on("server")));
  ASSERT_TRUE(soon([&] {
    damages_next_ = true;
    expect_answers(1);
    return failures_ > 0;
  }));
  expect_answers(3);
  EXPECT_EQ(last_node_, "server");
}

TEST_F(StreamsTest, APlanOverOtherNodesTakesOverTheSharesWithoutAFailedRequest) {
  shares_["gateway"].compute_ppm = 700'000;
  ASSERT_TRUE(begin(plan()));
  ASSERT_TRUE(results_come_from("server"));
  const Status changed = begin(all_on("gateway"));
  ASSERT_TRUE(changed) << changed.error().message;
  ASSERT_TRUE(results_come_from("gateway"));
  EXPECT_EQ(failures_, 0U);
  // The new plan holds them.
  ClusterClient other(*transport_, cluster_);
  const auto refused = other.deploy(*model_, chain_, all_on("gateway"), CancelToken(), {}, shares_);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kOverloaded);
}

TEST_F(StreamsTest, VideoTravelsToANodeThatDecodesItAndGoesOnAfterALoss) {
  Plan plan = all_on("server");
  plan.route = {"camera", "gateway", "server", "gateway", "camera"};
  plan.segments.front().at = 2;
  plan.codecs = {"video", "video", "raw", "raw"};
  const Status begun = begin(plan);
  ASSERT_TRUE(begun) << begun.error().message;
  expect_answers(10);
  EXPECT_EQ(failures_, 0U);
  EXPECT_GE(decoders_.shown, 10);
  // All that were under way build on it; those that are sent when it is known do not.
  decoders_.to_lose = 1;
  ASSERT_TRUE(soon([&] {
    expect_answers(1);
    return failures_ > 0;
  }));
  ASSERT_TRUE(soon([&] {
    const std::uint64_t before = failures_;
    expect_answers(10);
    return failures_ == before;
  }));
  // The gateway has no decoder: whoever plans hears it, and can send JPEGs.
  plan.segments.front() = {.at = 1, .node = "gateway", .first_block = 0, .last_block = chain_.block_count() - 1};
  plan.codecs = {"video", "raw", "raw", "raw"};
  const Status refused = begin(plan);
  ASSERT_FALSE(refused);
  EXPECT_EQ(refused.error().code, ErrorCode::kUnsupported) << refused.error().message;
  expect_answers(5);
}

TEST(PictureHead, OfASizeAlone) {
  const std::string head = camera::picture_head(1920, 1080);
  const auto info = image_info(std::as_bytes(std::span(head)));
  ASSERT_TRUE(info) << info.error().message;
  EXPECT_EQ(info->width, 1920U);
  EXPECT_EQ(info->height, 1080U);
  EXPECT_EQ(exif_orientation(std::as_bytes(std::span(head))), 1);
}

TEST(PictureHead, IsShortAndSaysTheSize) {
  const std::string jpeg = jpeg_of_noise();
  const std::string head = camera::picture_head(jpeg);
  const auto info = image_info(std::as_bytes(std::span(head)));
  ASSERT_TRUE(info) << info.error().message;
  EXPECT_EQ(info->width, 64U);
  for (std::size_t size = 0; size < 600; ++size) EXPECT_TRUE(camera::picture_head(jpeg.substr(0, size)).size() < 60);
  EXPECT_EQ(camera::picture_head("GIF89a"), "");
}

}  // namespace
}  // namespace tideline::streams
