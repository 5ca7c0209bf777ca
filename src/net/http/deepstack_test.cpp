// Goal: pictures are answered as a DeepStack server answers them, faults too. Method: requests without a socket; real clients are
// in tests/e2e/recorders_test.cpp.
#include "net/http/deepstack.h"

#include <cmath>

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

namespace tideline::http {
namespace {

using nlohmann::json;
using testing::HasSubstr;

VisionResult found(std::vector<Detection> boxes) {
  Detections detections;
  detections.frames.emplace_back().boxes = std::move(boxes);
  return {.result = std::move(detections)};
}

class DeepStackTest : public testing::Test {
 protected:
  DeepStackTest() {
    const auto classify = [](const std::string&) -> Result<VisionResult> {
      Classes classes;
      classes.rows.emplace_back() = {{3, 0.7, "street"}, {1, 0.1}};
      return VisionResult{.result = classes, .origin = {.exit = "early"}};
    };
    const auto detect = [this](std::string picture) -> Result<VisionResult> {
      picture_ = std::move(picture);
      if (failure_) return *failure_;
      return found({{{0, 0.41, "person"}, 1.4, 2.6, 30.5, 40.2},
                    {{7, 0.9}, 0, 0, 640, 480},
                    {{2, 0.39, "car"}, 0, 0, 1, 1},
                    {{2, 0.99, "car"}, std::nan(""), 0, 1, 1}});
    };
    scene_ = deepstack_.add({.name = "scene", .is_classifier = true, .ask = classify});
    door_ = deepstack_.add({.name = "door", .ask = detect});
  }

  struct Reply {
    int status = 0;
    json body;
  };
  Reply ask(const std::string& path, const std::string& least = "", const std::string& picture = "a picture") const {
    std::string form = "--b\r\nContent-Disposition: form-data; name=\"image\"; filename=\"image\"\r\n\r\n" + picture + "\r\n";
    if (!least.empty()) form += "--b\r\nContent-Disposition: form-data; name=\"min_confidence\"\r\n\r\n" + least + "\r\n";
    return reply_to({.method = "POST",
                     .path = path,
                     .query = "",
                     .headers = {{"content-type", "multipart/form-data; boundary=b"}},
                     .body = form + "--b--\r\n"});
  }
  Reply reply_to(const Request& request) const {
    const Response response = deepstack_.handle(request);
    return {response.status, json::parse(response.body)};
  }

  std::string picture_;
  std::optional<Error> failure_;
  DeepStack deepstack_;
  std::shared_ptr<const VisionTask> scene_, door_;
};

TEST_F(DeepStackTest, ADetectorAnswersWithWholePixelsTheSurestFirst) {
  const Reply reply = ask("/v1/vision/detection");
  EXPECT_EQ(reply.status, 200);
  EXPECT_EQ(picture_, "a picture");
  EXPECT_EQ(reply.body["success"], true);
  EXPECT_TRUE(reply.body["duration"].is_number());
  EXPECT_EQ(reply.body["predictions"], json::parse(R"([
    {"confidence": 0.9, "label": "7", "x_min": 0, "y_min": 0, "x_max": 640, "y_max": 480},
    {"confidence": 0.41, "label": "person", "x_min": 1, "y_min": 3, "x_max": 31, "y_max": 40}])"));
  EXPECT_EQ(ask("/v1/vision/custom/door", "0.1").body["predictions"].size(), 3U);
  EXPECT_EQ(ask("/v1/vision/custom/door", "0.95").body["predictions"].size(), 0U);
}

TEST_F(DeepStackTest, ADecimalCommaAndATrailingSlashAreAccepted) {
  EXPECT_EQ(ask("/v1/vision/detection", "0,45").body["predictions"].size(), 1U);
  EXPECT_EQ(ask("/v1/vision/detection", "0,4,5").status, 400);
  for (const char* path : {"/v1/vision/detection/", "/v1/vision/custom/door/"})
    EXPECT_EQ(ask(path).body["predictions"].size(), 2U) << path;
  EXPECT_EQ(ask("/v1/vision/custom/list/").body["models"].size(), 2U);
}

TEST_F(DeepStackTest, FrigateGetsTheTwentyBestBoxesAndOtherClientsAll) {
  const auto crowd = deepstack_.add({.name = "crowd", .ask = [](const std::string&) -> Result<VisionResult> {
                                       std::vector<Detection> boxes;
                                       for (int i = 0; i < 25; ++i) boxes.push_back({{0, 0.5 + i / 100.0}, 1.0 * i, 0, 30, 9});
                                       return found(boxes);
                                     }});
  const auto field = [](const std::string& name, const std::string& value) {
    return "--b\r\nContent-Disposition: form-data; name=\"" + name + "\"\r\n\r\n" + value + "\r\n";
  };
  const auto post = [&](const std::string& agent, const std::string& fields, const std::string& query = "") {
    return reply_to(
        {.method = "POST",
         .path = "/v1/vision/custom/crowd",
         .query = query,
         .headers = {{"content-type", "multipart/form-data; boundary=b"}, {"User-Agent", agent}},
         .body = fields + "--b\r\nContent-Disposition: form-data; name=\"image\"; filename=\"image\"\r\n\r\nx\r\n--b--"});
  };
  const std::string python = "python-requests/2.32.3", no_key = field("api_key", "");
  const json frigate = post(python, no_key).body["predictions"];
  ASSERT_EQ(frigate.size(), 20U);
  EXPECT_EQ(frigate.front()["x_min"], 24);
  EXPECT_EQ(frigate.back()["x_min"], 5);
  for (const std::string& fields : {std::string(), no_key + field("min_confidence", "0.45")})
    EXPECT_EQ(post(python, fields).body["predictions"].size(), 25U) << fields;
  EXPECT_EQ(post("curl/8.0", no_key).body["predictions"].size(), 25U);
  EXPECT_EQ(post(python, field("api_key", "key")).body["predictions"], frigate);
  EXPECT_EQ(post(python, "", "a=b&max_predictions=20").body["predictions"], frigate);
  EXPECT_EQ(post(python, no_key, "max_predictions=100").body["predictions"].size(), 25U);
  for (const char* query : {"max_predictions", "max_predictions=0", "max_predictions=-1", "max_predictions=2x"})
    EXPECT_EQ(post(python, "", query).status, 400) << query;
}

TEST_F(DeepStackTest, ATaskNamedListAnswersPictures) {
  const auto list = deepstack_.add({.name = "list", .ask = door_->ask});
  EXPECT_EQ(ask("/v1/vision/custom/list").body["predictions"].size(), 2U);
  const Reply names = reply_to({.method = "POST", .path = "/v1/vision/custom/list", .query = "", .headers = {}, .body = ""});
  EXPECT_EQ(names.body["models"], json::parse(R"(["scene", "door", "list"])"));
}

TEST_F(DeepStackTest, WebPagesOfOtherSitesAreRefused) {
  const auto from = [&](const std::string& origin) {
    const Headers headers{{"Host", "gateway.lan:5000"}, {"Origin", origin}};
    return reply_to({.method = "POST", .path = "/v1/vision/custom/list", .query = "", .headers = headers, .body = ""}).status;
  };
  EXPECT_EQ(from("http://gateway.lan:5000"), 200);
  EXPECT_EQ(from("http://example.org"), 403);
  EXPECT_EQ(from("null"), 403);
}

TEST_F(DeepStackTest, AClassifierNamesTheScene) {
  for (const char* path : {"/v1/vision/scene", "/v1/vision/custom/scene"}) {
    const Reply reply = ask(path);
    EXPECT_EQ(reply.body["label"], "street");
    EXPECT_EQ(reply.body["confidence"], 0.7);
    EXPECT_EQ(reply.body["exit"], "early");
  }
}

TEST_F(DeepStackTest, TasksComeAndGo) {
  EXPECT_EQ(ask("/v1/vision/custom/list").body["models"], json::parse(R"(["scene", "door"])"));
  door_.reset();
  EXPECT_EQ(ask("/v1/vision/custom/list").body["models"], json::parse(R"(["scene"])"));
  const Reply gone = ask("/v1/vision/custom/door");
  EXPECT_EQ(gone.status, 404);
  EXPECT_THAT(gone.body["error"].get<std::string>(), HasSubstr("no task here is named 'door'"));
  EXPECT_EQ(ask("/v1/vision/detection").status, 403);
}

TEST_F(DeepStackTest, FaultsAreSaidAsDeepStackSaysThem) {
  const auto why = [](const Reply& reply) { return reply.body.at("error").get<std::string>(); };
  EXPECT_THAT(why(ask("/v1/vision/detection", "1.5")), HasSubstr("a number from 0 to 1, not '1.5'"));
  EXPECT_EQ(ask("/v1/vision/detection", "much").status, 400);
  EXPECT_THAT(why(ask("/v1/vision/detection", "", "")), HasSubstr("no image"));
  const Reply plain = reply_to({.method = "POST", .path = "/v1/vision/detection", .query = "", .headers = {}, .body = "x"});
  EXPECT_EQ(plain.status, 400);
  EXPECT_EQ(plain.body["success"], false);
  EXPECT_EQ(reply_to({.method = "GET", .path = "/v1/vision/detection", .query = "", .headers = {}, .body = ""}).status, 405);
  EXPECT_EQ(ask("/v1/vision/face").status, 403);
  EXPECT_EQ(ask("/").status, 404);
  failure_ = Error{ErrorCode::kOverloaded, "busy"};
  EXPECT_EQ(ask("/v1/vision/detection").status, 503);
  failure_ = Error{ErrorCode::kCorrupt, "no picture"};
  EXPECT_EQ(ask("/v1/vision/detection").status, 400);
  failure_ = Error{ErrorCode::kDisconnected, "gone"};
  EXPECT_EQ(why(ask("/v1/vision/detection")), "gone");
}

}  // namespace
}  // namespace tideline::http
