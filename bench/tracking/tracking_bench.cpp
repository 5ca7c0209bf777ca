// Frames have 640 x 480 pixels, and are read as "MILLISECONDS COUNT" and "X1 Y1 X2 Y2 SCORE CLASS" for each box.
// tracking_bench ids: prints each box's track, or 0, and whether that track is confirmed.
// tracking_bench visits ZONE: prints for each box whether a visit of the zone, given as for --zone, starts with it.
// tracking_bench cost: the processor time of the tracker for one frame.
#include <algorithm>
#include <cmath>
#include <ctime>
#include <iostream>
#include <random>
#include <string_view>
#include <vector>

#include <fmt/format.h>

#include "runtime/tracking/scene.h"

namespace {

using tideline::Detection;
using tideline::tracking::Track;
using tideline::tracking::Tracker;

constexpr tideline::Detections::Size kImageSize{640, 480};

bool read_frame(std::int64_t& time_ms, std::vector<Detection>& boxes) {
  std::size_t count = 0;
  if (!(std::cin >> time_ms >> count)) return false;
  boxes.assign(count, {});
  for (Detection& box : boxes)
    std::cin >> box.x1 >> box.y1 >> box.x2 >> box.y2 >> box.prediction.score.emplace() >> box.prediction.class_id.emplace();
  return true;
}

void print_visits(const std::vector<tideline::Zone>& zones) {
  tideline::tracking::Scene scene;
  std::int64_t time_ms = 0;
  for (std::vector<Detection> boxes; read_frame(time_ms, boxes);) {
    const tideline::Detections result{.frames = {{.size = kImageSize, .boxes = boxes}}, .is_in_image = true};
    tideline::answers::Event frame{
        .taken_ms = time_ms, .id = std::to_string(time_ms), .result = std::make_shared<const tideline::ModelResult>(result)};
    const auto events = scene.see(frame, zones, tideline::SteadyTime(std::chrono::milliseconds(time_ms)));
    for (const Detection& box : *tideline::boxes_of(*frame.result))
      fmt::print("{:d}\n", std::ranges::any_of(events, [&](const tideline::answers::Event& event) {
                   const tideline::answers::Visit& visit = *event.visit;
                   return visit.track == box.track && visit.type == tideline::answers::Visit::Type::kEnter &&
                          visit.earlier.empty();
                 }));
  }
}

void print_ids() {
  Tracker tracker;
  std::int64_t time_ms = 0;
  for (std::vector<Detection> boxes; read_frame(time_ms, boxes);) {
    tracker.update({.boxes = boxes, .time_ms = time_ms, .size = kImageSize});
    std::vector<const Track*> tracks(boxes.size());
    for (const Track& track : tracker.tracks())
      if (track.box) tracks[*track.box] = &track;
    for (const Track* track : tracks)
      fmt::print("{} {:d}\n", track != nullptr ? track->id : 0, track != nullptr && track->is_confirmed);
  }
}

// Boxes of 40 x 100 pixels, 5 frames a second. A walker keeps its course; each frame has new noise, within `spread`.
double frame_microseconds(std::size_t count, double spread, bool is_noise) {
  constexpr int kFrames = 40;
  std::mt19937 random(1);
  std::uniform_real_distribution<double> unit;
  std::vector<Detection> boxes(count);
  Tracker tracker;
  std::clock_t used = 0;
  for (int frame = 0; frame < kFrames; ++frame) {
    for (std::size_t i = 0; i < count; ++i) {
      const bool is_new = frame == 0 || is_noise;
      const double x = is_new ? spread * unit(random) : boxes[i].x1 + 15 * std::cos(i);
      const double y = is_new ? spread * unit(random) : boxes[i].y1 + 15 * std::sin(i);
      boxes[i] = {.prediction = {.class_id = 0, .score = 0.5 + unit(random) / 2, .label = "person"},
                  .x1 = x,
                  .y1 = y,
                  .x2 = x + 40,
                  .y2 = y + 100};
    }
    const std::clock_t start = std::clock();
    tracker.update({.boxes = boxes, .time_ms = std::int64_t{200} * frame});
    used += std::clock() - start;
  }
  return 1e6 * static_cast<double>(used) / CLOCKS_PER_SEC / kFrames;
}

void print_cost() {
  fmt::print("Microseconds per frame\n\n| Boxes | Walkers | Noise | Noise in a heap |\n|---|---|---|---|\n");
  for (const std::size_t count : {10U, 100U, 256U, 10'000U})
    fmt::print("| {} | {:.0f} | {:.0f} | {:.0f} |\n", count, frame_microseconds(count, 2'000, false),
               frame_microseconds(count, 2'000, true), frame_microseconds(count, 20, true));
}

}  // namespace

int main(int argc, char** argv) {
  const std::string_view mode = argc >= 2 ? argv[1] : "";
  if (const auto zones = tideline::parse_zone_options({argc == 3 ? argv[2] : ""}); mode == "visits" && zones) {
    print_visits(*zones);
    return 0;
  }
  if (mode != "ids" && mode != "cost") {
    fmt::print(stderr, "usage: tracking_bench ids | visits ZONE | cost\n");
    return 2;
  }
  (mode == "ids" ? print_ids : print_cost)();
  return 0;
}
