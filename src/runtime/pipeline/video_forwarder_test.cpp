// Goal: a route gets a camera's packets once each, and no frame fails for its video. Method: a route that records its requests.
#include "runtime/pipeline/video_forwarder.h"

#include <span>

#include <gtest/gtest.h>

#include "core/base/error_reason.h"
#include "runtime/camera/frame_video.h"
#include "runtime/camera/video_piece.h"
#include "runtime/pipeline/executor_fixture.h"

namespace tideline {
namespace {

class Forwarding : public testing::Test {
 protected:
  // Packets have 100 bytes, and only the first is a key frame. The picture has 500. Returns what the route has got.
  std::string send(std::uint64_t frame, int second) {
    for (const std::string packet(100, 'x'); packets_ <= frame; ++packets_)
      history_.add(
          camera::write_video_piece(
              {.begins_anew = packets_ == 0, .first = packets_, .width = 8, .height = 8, .setup = {}, .frames = {packet}}),
          {});
    const std::string picture(500, 'p');
    std::vector<Tensor> inputs;
    inputs.push_back({{"image", DType::kUint8, {500}}, Buffer::copy_of(std::as_bytes(std::span(picture)))});
    const auto response =
        forwarder_.run({.inputs = share_inputs(std::move(inputs)),
                        .frame = {.arrived = SteadyTime() + std::chrono::seconds(second), .video = history_.video_of(frame)}});
    return std::exchange(got_, "") + (response ? "" : "failed");
  }

  Result<InferResponse> receive(const InferRequest& request) {
    const Buffer& data = request.inputs->front().data;
    const auto piece = camera::parse_video_piece({reinterpret_cast<const char*>(data.data()), data.size()});
    got_ += piece ? std::to_string(piece->first) + "+" + std::to_string(piece->frames.size()) + " " : "picture ";
    if (piece && refusal_) return *refusal_;
    return InferResponse();
  }

  camera::VideoHistory history_;
  std::uint64_t packets_ = 0;
  std::string got_;
  std::optional<Error> refusal_;
  VideoForwarder forwarder_{std::make_shared<FunctionExecutor>([this](const InferRequest& request) { return receive(request); }),
                            0, ""};
};

TEST_F(Forwarding, ALoneFrameTakesTheSmallerForm) {
  EXPECT_EQ(send(1, 0), "0+2 ");
  EXPECT_EQ(send(20, 1), "2+19 ");
  EXPECT_EQ(send(40, 60), "picture ");
  EXPECT_EQ(send(42, 61), "21+22 ");
  EXPECT_EQ(send(44, 120), "43+2 ");
}

TEST_F(Forwarding, UndecodedVideoIsReplacedByItsPictureAndRestarts) {
  EXPECT_EQ(send(0, 0), "0+1 ");
  refusal_ = Error{ErrorCode::kOverloaded, "the queue is full", ErrorReason::kShed};
  EXPECT_EQ(send(1, 0), "1+1 failed");
  refusal_ = Error{ErrorCode::kOverloaded, "earlier frames are missing"};
  EXPECT_EQ(send(2, 0), "2+1 picture ");
  refusal_.reset();
  EXPECT_EQ(send(3, 0), "0+4 ");
  refusal_ = Error{ErrorCode::kCorrupt, "damaged"};
  for (std::uint64_t frame = 4; frame < 4 + VideoForwarder::kFailuresMax; ++frame) EXPECT_NE(send(frame, 0), "picture ");
  EXPECT_EQ(send(20, 0), "picture ");
}

}  // namespace
}  // namespace tideline
