// Replays recorded boxes to DriftChecks, for replay.py. Reads a case as JSON, and prints the outcome of each run.
#include <exception>
#include <iostream>
#include <random>

#include <nlohmann/json.hpp>

#include "models/output/drift_checks.h"

namespace tideline {
namespace {

using Json = nlohmann::json;

constexpr std::size_t kRuns = 40, kFramesBefore = 2000, kFramesAfter = 5000;

// Each box comes as its corners, class and score.
std::vector<Tensor> tensors_of(const Json& frames) {
  std::vector<Tensor> tensors;
  for (const Json& boxes : frames) {
    std::vector<float> rows;
    for (const Json& box : boxes)
      for (const std::size_t column : {0U, 1U, 2U, 3U, 5U, 4U}) rows.push_back(box.at(column).get<float>());
    tensors.push_back({{"boxes", DType::kFloat32, {std::ssize(boxes), 6}}, Buffer::copy_of(std::as_bytes(std::span(rows)))});
  }
  return tensors;
}

struct Recording {
  explicit Recording(const Json& both) : exact(tensors_of(both.at(0))), lossy(tensors_of(both.at(1))) {}
  std::vector<Tensor> exact, lossy;
};

// With odd seeds the option gets a quarter of the frames, and the others run exactly.
Json replay(DriftChecks checks, const Recording& before, const Recording& after, std::size_t seed) {
  std::mt19937_64 random(seed);
  const std::size_t first = random() % before.exact.size(), change = first + kFramesBefore + random() % before.exact.size();
  std::size_t checked = 0, frame = first;
  bool is_withdrawn = false;
  for (; frame < change + kFramesAfter && !is_withdrawn; ++frame) {
    if (!checks.count_result(seed % 2 == 0 || random() % 4 == 0 ? "lossy" : "", true)) continue;
    const Recording& scene = frame < change ? before : after;
    const std::size_t shown = frame % scene.exact.size();
    checks.compare("lossy", {&scene.exact[shown], 1}, {&scene.lossy.at(shown), 1});
    is_withdrawn = !checks.take_breaches().empty() && frame >= change;
    if (frame >= change) ++checked;
  }
  return {{"frames", frame - change}, {"checks", checked}, {"is_withdrawn", is_withdrawn}};
}

Json replay_all(const Json& given) {
  const DriftChecks checks({{.name = "boxes", .type = ResultType::kBoxes}}, BoxThreshold{given.at("threshold").get<double>()},
                           given.at("max_loss").get<double>());
  const Recording before(given.at("before")), after(given.at("after"));
  Json runs;
  for (std::size_t seed = 0; seed < kRuns; ++seed) runs.push_back(replay(checks, before, after, seed));
  return runs;
}

}  // namespace
}  // namespace tideline

int main() {
  try {
    std::cout << tideline::replay_all(nlohmann::json::parse(std::cin)) << '\n';
    return 0;
  } catch (const std::exception& error) {
    std::cerr << error.what() << '\n';
    return 1;
  }
}
