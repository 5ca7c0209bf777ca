// Goal: events are made from a signature alone, and their JSON stays what consumers know, byte for byte. Method: responses made
// by hand against golden lines, and a file sink that is read again.
#include "runtime/events/event_publisher.h"

#include <algorithm>
#include <cmath>
#include <thread>

#include <gmock/gmock.h>
#include <nlohmann/json.hpp>

#include "core/image/encode.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "runtime/pipeline/pipeline.h"

namespace tideline {
namespace {

using testing::HasSubstr;

template <typename T>
void add_output(InferResponse& response, const char* name, std::vector<std::int64_t> shape, const std::vector<T>& values) {
  Tensor& output = response.outputs.emplace_back();
  output.spec = {name, std::is_integral_v<T> ? DType::kInt64 : DType::kFloat32, std::move(shape)};
  output.data = Buffer::copy_of(std::as_bytes(std::span(values)));
}

EventSource door_with(const char* steps) {
  EventSource door{.task = "door", .source = "cam1"};
  door.signature.model = "ab";
  door.signature.endings = {{{"boxes", DType::kFloat32}}};
  door.signature.input = InputSection{.tensor = "x", .width = 64, .height = 64, .resize = ResizeMode::kLetterbox};
  if (steps != nullptr) door.signature.steps = *parse_output_steps(steps);
  door.signature.labels = {"car", "person"};
  return door;
}
constexpr const char* kDetector = R"([{"boxes": {"format": "detections", "score": 0.5}}])";

// A frame of 640 x 320, which the letterbox scales by a tenth and puts 16 pixels from the top.
InferRequest wide_frame() {
  const std::vector<std::uint8_t> pixels(std::size_t{3} * 640 * 320, 128);
  const auto jpeg = encode_jpeg({640, 320, 3, pixels.data()}, 50);
  InferRequest request;
  request.frame.number = 47;
  request.frame.taken_ms = 1'735'028'102'120;
  request.frame.snapshot = std::make_shared<const std::string>(reinterpret_cast<const char*>(jpeg->data()), jpeg->size());
  return request;
}

InferResponse person_and_other() {
  InferResponse response;
  add_output<float>(response, "boxes", {2, 6}, {8, 24, 32, 48, 0.7F, 1, NAN, 0, 70, 17, 0.123456F, 5});
  for (const char* node : {"cam1", "cam1", "gw"}) response.stages.push_back({.node = node});
  return response;
}

// From `"answer":` on.
std::string answer_text(const EventSource& from, const InferResponse& response) {
  const std::string line = make_event(from, wide_frame(), response, Millis(1), "1-0").line;
  return line.substr(line.find(R"("answer":)"));
}

TEST(EventJson, OfDetectionsWithEveryKey) {
  InferResponse response = person_and_other();
  response.origin = {.exit = "early", .gate = "cache", .is_repeated = true, .age = Millis(250.9)};
  response.missing.push_back({"cam2", "timed out"});
  EXPECT_EQ(make_event(door_with(kDetector), wide_frame(), response, Millis(12.3456), "19b-2f").line,
            R"({"id":"19b-2f","task":"door","source":"cam1","time":"2024-12-24T08:15:02.120Z","number":47,"latency_ms":12.35,)"
            R"("nodes":["cam1","gw"],"exit":"early","gate":"cache","repeated":true,"age_ms":250,)"
            R"("missing":[{"node":"cam2","why":"timed out"}],)"
            R"("answer":{"coordinates":"picture","picture":{"width":640,"height":320},"boxes":[)"
            R"({"x1":80.0,"y1":80.0,"x2":320.0,"y2":320.0,"score":0.7,"class":1,"label":"person"},)"
            R"({"x1":null,"y1":0.0,"x2":640.0,"y2":10.0,"score":0.1235,"class":5}]}})");
}

TEST(EventJson, OfClasses) {
  InferResponse top, best;
  add_output<float>(top, "topk.values", {1, 2}, {0.75F, 0.25F});
  add_output<std::int64_t>(top, "topk.indices", {1, 2}, {1, 9});
  EXPECT_EQ(answer_text(door_with(R"([{"topk": {"k": 2}}])"), top),
            R"("answer":{"classes":[{"class":1,"score":0.75,"label":"person"},{"class":9,"score":0.25}]}})");
  add_output<std::int64_t>(best, "argmax", {2}, {0, -1});
  EXPECT_EQ(answer_text(door_with(R"(["argmax"])"), best), R"("answer":{"rows":[[{"class":0,"label":"car"}],[]]}})");
}

TEST(EventJson, OfTextBoxes) {
  EventSource door = door_with(R"(["text_boxes"])");
  door.signature.input_shape = {1, 3, 64, 64};
  door.signature.map_shape = {1, 1, 16, 16};
  InferResponse response;
  add_output<float>(response, "text_boxes", {1, 9}, {2, 5, 8, 4, 9, 8, 1, 9, 0.5F});
  EXPECT_EQ(answer_text(door, response), R"("answer":{"coordinates":"picture","picture":{"width":640,"height":320},"boxes":[)"
                                         R"({"corners":[[80.0,40.0],[320.0,0.0],[360.0,160.0],[40.0,200.0]],"score":0.5}]}})");
  const answers::Event event = make_event(door, wide_frame(), response, Millis(1), "");
  const Detection& text = boxes_of(*event.result)->at(0);
  EXPECT_THAT((std::array{text.x1, text.y1, text.x2, text.y2}), testing::ElementsAre(40, 0, 360, 200));
}

TEST(EventJson, OfArraysHasAllValuesUnroundedOrSaysThatItHasNot) {
  InferResponse response;
  EXPECT_EQ(answer_text(door_with(kDetector), response), R"("answer":{"outputs":[]}})");
  add_output<float>(response, "a", {2}, {0.1F, INFINITY});
  add_output<std::int64_t>(response, "b", {1}, {-3});
  add_output<float>(response, "c", {kResultValuesMax}, std::vector<float>(kResultValuesMax));
  EXPECT_EQ(answer_text(door_with(nullptr), response),
            R"("answer":{"outputs":[{"name":"a","type":"float32","shape":[2],"values":[0.10000000149011612,null]},)"
            R"({"name":"b","type":"int64","shape":[1],"values":[-3]},)"
            R"({"name":"c","type":"float32","shape":[8388608],"truncated":true}]}})");
}

TEST(MakeEvent, TakesTheFrameFromTheSnapshotOrFromTheInputs) {
  EventSource door = door_with(kDetector);
  door.signature.image_input = 1;
  const InferRequest by_snapshot = wide_frame();
  std::vector<Tensor> inputs(2);
  inputs[1].data = Buffer::copy_of(std::as_bytes(std::span(*by_snapshot.frame.snapshot)));
  InferRequest by_inputs = by_snapshot;
  by_inputs.frame.snapshot = nullptr;
  const auto event_for = [&](const InferRequest& request) {
    return make_event(door, request, person_and_other(), Millis(1), "", true);
  };
  EXPECT_THAT(event_for(by_inputs).line, HasSubstr(R"("coordinates":"model_input")"));
  by_inputs.inputs = borrow_inputs(inputs);
  EXPECT_EQ(event_for(by_inputs).line, event_for(by_snapshot).line);
  ASSERT_NE(event_for(by_inputs).picture, nullptr);
  EXPECT_EQ(*event_for(by_inputs).picture, *by_snapshot.frame.snapshot);
  EXPECT_EQ(event_for(by_snapshot).picture, by_snapshot.frame.snapshot) << "shared, not copied";
  door.has_whole_frames = false;
  EXPECT_EQ(event_for(by_snapshot).picture, nullptr);
}

TEST(ModelSignatureJson, IsOneLineThatReadsBack) {
  ModelSignature signature = door_with(kDetector).signature;
  signature.image_input = 2;
  signature.endings.push_back({{"early", DType::kFloat32}});
  signature.exits = {"early"};
  signature.gates = {"motion"};
  signature.labels.emplace_back("two\nlines");
  const std::string text = write_signature(signature);
  EXPECT_EQ(text.find('\n'), std::string::npos);
  const auto again = parse_signature(text);
  ASSERT_TRUE(again) << again.error().message;
  EXPECT_EQ(*again, signature);
  for (const char* patch : {R"({"image_input": -1})", R"({"exits": []})", R"({"endings": [[], []]})", R"({"labels": [1]})",
                            R"({"steps": "[{\"topk\": {\"k\": 0}}]"})", R"({"input": "{}"})", R"({"model": null})", "[]"}) {
    nlohmann::json damaged = signature_json(signature);
    damaged.merge_patch(nlohmann::json::parse(patch));
    EXPECT_FALSE(parse_signature(damaged.dump())) << patch;
  }
}

struct KeepingWatcher final : EventWatcher {
  bool wants(const std::string& task, const std::string& /*source*/) override { return task == "yard"; }
  void see(answers::Event event) override { events.push_back(std::move(event)); }
  std::vector<answers::Event> events;
};

TEST(UnknownClasses, AModelWithoutLabelsHasOnlyNumbersAndText) {
  EXPECT_THAT(unknown_classes("door", {"0", "text", "person"}, {}),
              testing::ElementsAre(testing::AllOf(HasSubstr("'person'"), HasSubstr("init --labels"))));
}

TEST(EventPublisherTest, RoutesToTheSinksOfASourceAndToTheWatcher) {
  const auto folder = TempFolder::make("tideline-events");
  ASSERT_TRUE(folder);
  using answers::AnswerSink;
  const AnswerSink people{.kind = AnswerSink::Kind::kFile,
                          .target = folder->path() + "/people.jsonl",
                          .filter = {.classes = {"person", "persn"}, .score = 0.7}};
  const AnswerSink all{.kind = AnswerSink::Kind::kFile, .target = folder->path() + "/all.jsonl"};
  const auto watcher = std::make_shared<KeepingWatcher>();
  const auto publisher = EventPublisher::open({people, all}, folder->path() + "/store", {}, watcher);
  ASSERT_TRUE(publisher) << publisher.error().message;
  EventSource door = door_with(kDetector), yard = door;
  door.sinks = {people};
  yard.task = "yard";
  Completion done{.request = wide_frame(), .response = person_and_other()};
  done.finished = done.request.frame.arrived + std::chrono::milliseconds(30);
  (*publisher)->publish(yard, done);
  (*publisher)->publish(door, done);
  door.sinks = {people, all};
  (*publisher)->publish(door, done.request, *done.response, Millis(5), "stored-7");
  EXPECT_THAT((*publisher)->finish(), testing::ElementsAre(HasSubstr("2 delivered"), HasSubstr("1 delivered")));
  EXPECT_THAT((*publisher)->take_news(), testing::ElementsAre(HasSubstr("did you mean 'person'?")));

  // The score of 0.7 as a float is just below the threshold, and passes because consumers read 0.7.
  const std::string filtered = *read_file(people.target, 10'000);
  EXPECT_THAT(filtered, HasSubstr(R"(-0","task":"door")"));
  EXPECT_THAT(filtered, HasSubstr(R"("latency_ms":30.0,)"));
  EXPECT_THAT(filtered, testing::EndsWith("\"score\":0.7,\"class\":1,\"label\":\"person\"}]}}\n"));
  EXPECT_EQ(*read_file(all.target, 10'000), make_event(door, done.request, *done.response, Millis(5), "stored-7").line + "\n");
  ASSERT_EQ(watcher->events.size(), 1U);
  EXPECT_EQ(watcher->events[0].task, "yard");
  EXPECT_NE(watcher->events[0].picture, nullptr);
}

TEST(EventPublisher, SinksChangeWithoutLosingOrRepeatingAnEvent) {
  const auto folder = TempFolder::make("tideline-events");
  ASSERT_TRUE(folder);
  const auto file = [&](const char* name) {
    answers::AnswerSink sink;
    sink.target = folder->path() + "/" + name;
    return sink;
  };
  const answers::AnswerSink kept = file("kept.jsonl"), added = file("added.jsonl");
  const auto opened = EventPublisher::open({kept}, folder->path() + "/spool");
  ASSERT_TRUE(opened);
  EventPublisher& publisher = **opened;
  EventSource door = door_with(kDetector);
  door.sinks = {kept};
  const InferRequest request = wide_frame();
  const InferResponse response = person_and_other();
  constexpr std::ptrdiff_t kEvents = 500;
  std::jthread camera([&] {
    std::uint64_t published = 0;
    for (std::ptrdiff_t n = 1; n < kEvents; ++n) {
      publisher.publish(door, request, response, Millis(1));
      EXPECT_GE(publisher.published(), published);
      const std::uint64_t secured = publisher.secured();
      published = publisher.published();
      EXPECT_LE(secured, published);
      std::this_thread::sleep_for(std::chrono::microseconds(200));
    }
  });
  EXPECT_FALSE(publisher.reconfigure({file("missing/events.jsonl")}, {}, {}));
  for (int round = 0; round < 3; ++round) {
    EXPECT_TRUE(publisher.reconfigure({kept}, {}, {{"door", {kept}}}));
    EXPECT_TRUE(publisher.reconfigure({added, kept}, {}, {{"door", {added, kept}}}));
  }
  camera.join();
  publisher.publish(door, request, response, Millis(1));
  (void)publisher.finish();
  EXPECT_EQ(publisher.secured(), publisher.published());
  EXPECT_EQ(std::ranges::count(*read_file(kept.target, 1 << 24), '\n'), kEvents);
  EXPECT_GT(std::ranges::count(*read_file(added.target, 1 << 24), '\n'), 0);
  EXPECT_EQ(publisher.sink_statuses().back().delivered, static_cast<std::uint64_t>(kEvents));
}

}  // namespace
}  // namespace tideline
