// Goal: what today's exporters write is read right, and what is read in another format than its own never gives other boxes
// without a word. Method: one scene of three objects among a few hundred places, written as each family of detectors writes it;
// then every layout is read with the settings of every other one.
#include <algorithm>
#include <cmath>
#include <cstring>
#include <random>

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "models/output/boxes.h"
#include "models/output/output_steps.h"

namespace tideline {
namespace {

using testing::HasSubstr;

constexpr std::size_t kClasses = 80;
constexpr float kWidth = 640;
constexpr float kHeight = 480;

// A tensor that owns its bytes.
struct Written {
  TensorSpec spec;
  std::vector<std::byte> bytes;
  TensorView view() const { return {&spec, bytes}; }
};

template <typename T = float>
Written written(std::vector<std::int64_t> shape, const std::vector<T>& values) {
  const auto bytes = std::as_bytes(std::span(values));
  return {{"", std::is_same_v<T, std::int64_t> ? DType::kInt64 : DType::kFloat32, std::move(shape)},
          {bytes.begin(), bytes.end()}};
}

struct Place {
  float cx = 0, cy = 0, w = 0, h = 0;
  std::vector<float> scores;
  float x1() const { return cx - w / 2; }
  float y1() const { return cy - h / 2; }
  float x2() const { return cx + w / 2; }
  float y2() const { return cy + h / 2; }
  std::size_t label() const { return static_cast<std::size_t>(std::max_element(scores.begin(), scores.end()) - scores.begin()); }
  float score() const { return scores[label()]; }
};

// Three objects; the others are what a detector makes of the background.
const std::vector<Place>& scene() {
  static const std::vector<Place> places = [] {
    std::mt19937 random(5);
    std::uniform_real_distribution<float> part(0, 1);
    std::vector<Place> made(300);
    for (Place& place : made) {
      place = {kWidth * part(random), kHeight * part(random), 4 + 60 * part(random), 4 + 60 * part(random), {}};
      for (std::size_t c = 0; c < kClasses; ++c) place.scores.push_back(0.0004F * part(random));
    }
    made[17] = {100, 200, 40, 60, made[17].scores};
    made[17].scores[0] = 0.9F;
    made[130] = {500, 100, 80, 30, made[130].scores};
    made[130].scores[2] = 0.75F;
    made[299] = {320, 400, 200, 100, made[299].scores};
    made[299].scores[16] = 0.6F;
    return made;
  }();
  return places;
}

// `fields(place)`: the numbers of each place.
Written rows_of(const std::vector<Place>& places, auto fields) {
  std::vector<float> values;
  std::size_t count = 0;
  for (const Place& place : places) {
    const std::vector<float> row = fields(place);
    count = row.size();
    values.insert(values.end(), row.begin(), row.end());
  }
  return written({1, static_cast<std::int64_t>(places.size()), static_cast<std::int64_t>(count)}, values);
}

Written turned(const Written& rows) {
  const auto n = static_cast<std::size_t>(rows.spec.shape[1]);
  const auto m = static_cast<std::size_t>(rows.spec.shape[2]);
  std::vector<float> values(n * m);
  for (std::size_t i = 0; i < n; ++i)
    for (std::size_t j = 0; j < m; ++j) std::memcpy(&values[j * n + i], &rows.bytes[(i * m + j) * sizeof(float)], sizeof(float));
  return written({1, rows.spec.shape[2], rows.spec.shape[1]}, values);
}

std::vector<float> joined(std::vector<float> first, const std::vector<float>& second) {
  first.insert(first.end(), second.begin(), second.end());
  return first;
}
std::vector<float> centre(const Place& p) { return {p.cx, p.cy, p.w, p.h}; }
std::vector<float> corners(const Place& p) { return {p.x1(), p.y1(), p.x2(), p.y2()}; }
std::vector<float> relative(std::vector<float> place) {
  for (std::size_t i = 0; i < 4; ++i) place[i] /= i % 2 == 0 ? kWidth : kHeight;
  return place;
}
std::vector<float> logits(const std::vector<float>& scores) {
  std::vector<float> raw;
  for (const float score : scores) raw.push_back(std::log(score / (1 - score)));
  return raw;
}
// The scores of a softmax, with what is left of 1 for "nothing".
std::vector<float> with_nothing(const std::vector<float>& scores, bool first) {
  float left = 1;
  for (const float score : scores) left -= score;
  return first ? joined({left}, scores) : joined(scores, {left});
}
std::vector<float> logarithms(std::vector<float> values) {
  for (float& value : values) value = std::log(std::max(value, 1e-6F)) + 3;
  return values;
}

// What a network has finished itself: the objects alone, best first.
std::vector<Place> finished() { return {scene()[17], scene()[130], scene()[299]}; }

struct Export {
  std::string name;
  std::string settings;  // of the step `boxes`, behind its score
  std::vector<Written> tensors;
};

std::vector<Export> exports() {
  const std::string relative_to = R"("relative": true, "size": [640, 480])";
  const auto padded = [](std::size_t rows, const std::vector<float>& filler, auto fields) {
    std::vector<float> values;
    for (const Place& place : finished()) values = joined(std::move(values), fields(place));
    for (std::size_t i = 3; i < rows; ++i) values = joined(std::move(values), filler);
    return written({1, static_cast<std::int64_t>(rows), static_cast<std::int64_t>(filler.size())}, values);
  };
  const auto label = [](const Place& p) { return static_cast<float>(p.label()); };
  std::vector<Export> all;
  const auto add = [&](std::string name, std::string settings, std::vector<Written> tensors) {
    all.push_back({std::move(name), std::move(settings), std::move(tensors)});
  };
  const auto scores = [](const Place& p) { return p.scores; };
  add("YOLOv8 to v12", R"("format": "yolov8")",
      {turned(rows_of(scene(), [](const Place& p) { return joined(centre(p), p.scores); }))});
  add("YOLOv8, places from 0 to 1", R"("format": "yolov8", )" + relative_to,
      {turned(rows_of(scene(), [](const Place& p) { return joined(relative(centre(p)), p.scores); }))});
  add("YOLOv5, YOLOv6, YOLOv7", R"("format": "rows")", {rows_of(scene(), [](const Place& p) {
        // Objectness 1 for the sure, so that the product is the score.
        return joined(joined(centre(p), {p.score() > 0.5F ? 1.0F : 0.01F}), p.scores);
      })});
  add("RT-DETR", R"("format": "rows", "objectness": false, )" + relative_to,
      {rows_of(scene(), [](const Place& p) { return joined(relative(centre(p)), p.scores); })});
  add("YOLO-NAS, DAMO-YOLO", R"("format": "rows", "corners": true)", {rows_of(scene(), corners), rows_of(scene(), scores)});
  add("DETR", R"("format": "rows", "scores": "softmax", "background": "last", )" + relative_to,
      {rows_of(scene(), [](const Place& p) { return logarithms(with_nothing(p.scores, false)); }),
       rows_of(scene(), [](const Place& p) { return relative(centre(p)); })});
  add("Deformable DETR", R"("format": "rows", "scores": "sigmoid", )" + relative_to,
      {rows_of(scene(), [](const Place& p) { return logits(p.scores); }),
       rows_of(scene(), [](const Place& p) { return relative(centre(p)); })});
  add("background first", R"("format": "rows", "background": "first", "corners": true, )" + relative_to,
      {rows_of(scene(), [](const Place& p) { return with_nothing(p.scores, true); }),
       rows_of(scene(), [](const Place& p) { return relative(corners(p)); })});
  add("YOLOv10, YOLO26", R"("format": "detections")", {padded(300, {0, 0, 0, 0, 0, 0}, [&](const Place& p) {
        return joined(corners(p), {p.score(), label(p)});
      })});
  add("YOLOv7 with its suppression", R"("format": "detections", "columns": ["-", "x1", "y1", "x2", "y2", "class", "score"])",
      {padded(3, {0, 0, 0, 0, 0, 0, 0}, [&](const Place& p) {
        return joined(joined({0}, corners(p)), {label(p), p.score()});
      })});
  add("PP-YOLOE", R"("format": "detections", "columns": ["class", "score", "x1", "y1", "x2", "y2"])",
      {padded(100, {-1, -1, -1, -1, -1, -1}, [&](const Place& p) {
        return joined({label(p), p.score()}, corners(p));
      })});
  std::vector<float> places, sure;
  std::vector<std::int64_t> labels, from_one;
  for (const Place& place : finished()) {
    places = joined(std::move(places), corners(place));
    sure.push_back(place.score());
    labels.push_back(static_cast<std::int64_t>(place.label()));
    from_one.push_back(labels.back() + 1);
  }
  add("torchvision", R"("format": "detections", "background": "first")",
      {written({3, 4}, places), written<std::int64_t>({3}, from_one), written({3}, sure)});
  add("MMDeploy", R"("format": "detections")",
      {padded(3, {0, 0, 0, 0, 0}, [](const Place& p) { return joined(corners(p), {p.score()}); }),
       written<std::int64_t>({1, 3}, labels)});
  std::vector<float> upright, float_labels;
  for (const Place& p : finished()) {
    const std::vector<float> place = relative(corners(p));
    upright = joined(std::move(upright), {place[1], place[0], place[3], place[2]});
    float_labels.push_back(label(p) + 1);
  }
  add("TensorFlow",
      R"("format": "detections", "background": "first", "columns": ["y1", "x1", "y2", "x2", "score", "class"], )" + relative_to,
      {written({1, 3, 4}, upright), written({1, 3}, sure), written({1, 3}, float_labels)});
  return all;
}

OutputStep boxes_step(const std::string& settings) {
  auto steps = parse_output_steps(R"([{"boxes": {"score": 0.3, )" + settings + "}}]");
  EXPECT_TRUE(steps) << steps.error().message;
  return steps ? steps->front() : OutputStep{};
}

Result<std::vector<Box>> read(const std::string& settings, const std::vector<Written>& tensors) {
  std::vector<TensorView> views;
  for (const Written& tensor : tensors) views.push_back(tensor.view());
  TIDELINE_TRY(const std::vector<Tensor> made, run_output_step(boxes_step(settings), views));
  std::vector<Box> boxes(made[0].data.size() / sizeof(Box));
  if (!boxes.empty()) std::memcpy(static_cast<void*>(boxes.data()), made[0].data.data(), made[0].data.size());
  return boxes;
}

bool is_right(const std::vector<Box>& boxes) {
  const std::vector<Place> expected = finished();
  return boxes.size() == expected.size() &&
         std::equal(boxes.begin(), boxes.end(), expected.begin(), [](const Box& box, const Place& place) {
           const auto near = [](float a, float b) { return std::abs(a - b) < 0.1F; };
           return near(box.x1, place.x1()) && near(box.y1, place.y1()) && near(box.x2, place.x2()) && near(box.y2, place.y2()) &&
                  std::abs(box.score - place.score()) < 0.01F && box.label == static_cast<float>(place.label());
         });
}

TEST(Exports, EachIsReadRight) {
  for (const Export& each : exports()) {
    const auto boxes = read(each.settings, each.tensors);
    ASSERT_TRUE(boxes) << each.name << ": " << boxes.error().message;
    EXPECT_TRUE(is_right(*boxes)) << each.name << ": " << boxes->size() << " boxes";
  }
}

// What loading a model with 80 labels says.
bool fits_labels(const std::string& settings, const std::vector<Written>& tensors) {
  std::vector<TensorSpec> specs;
  for (const Written& tensor : tensors) specs.push_back(tensor.spec);
  const auto classes = class_count(boxes_step(settings), specs);
  return classes && (*classes == kUnknownDim || *classes == static_cast<std::int64_t>(kClasses));
}

// Every layout read as every other one: it is refused, by the step or for its number of classes, or there is a note about it.
TEST(Exports, NoneIsReadWrongWithoutAWord) {
  // Nothing tells whether classes are counted from 0 or from 1.
  const auto is_known = [](const std::string& is, const std::string& as) {
    return is == "torchvision" && (as == "YOLOv10, YOLO26" || as == "MMDeploy");
  };
  std::size_t refused = 0;
  for (const Export& each : exports())
    for (const Export& other : exports()) {
      const auto boxes = read(other.settings, each.tensors);
      if (!boxes) {
        ++refused;
        EXPECT_LT(boxes.error().message.size(), 600u) << boxes.error().message;
        continue;
      }
      // models/load/answer_checks.h has a note for boxes within one pixel.
      const bool is_noted = !boxes->empty() && std::all_of(boxes->begin(), boxes->end(), [](const Box& box) {
        return box.x1 >= -0.5F && box.y1 >= -0.5F && box.x2 <= 1.5F && box.y2 <= 1.5F;
      });
      EXPECT_TRUE(is_right(*boxes) || is_noted || !fits_labels(other.settings, each.tensors) || is_known(each.name, other.name))
          << each.name << " read as " << other.name << ": " << boxes->size() << " boxes";
    }
  EXPECT_GT(refused, 100u);
}

}  // namespace
}  // namespace tideline
