#include "planning/choose/exit_curve.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/source.h"
#include "models/load/measured_weights.h"
#include "models/model/model_config.h"
#include "planning/planner/question.h"

namespace tideline {
namespace {

constexpr NumberRange kShare{.min = 0, .max = 1};
constexpr std::size_t kPointsMax = 10'000;

// {"value": 0.6, ...}; the ends of its confidence interval are for people.
Result<double> share_in(JsonMap& map, std::string_view key) {
  TIDELINE_TRY(const nlohmann::json* share, map.object(key));
  return JsonMap(*share, map.file(), map.path_of(key)).number("value", kShare);
}

Result<ExitCurve::Point> read_point(const nlohmann::json& json, const std::string& file, const std::string& path) {
  JsonMap map(json, file, path);
  ExitCurve::Point point;
  TIDELINE_TRY(point.threshold, map.number("threshold", kShare));
  TIDELINE_TRY(point.accuracy, share_in(map, "accuracy"));
  TIDELINE_TRY(const nlohmann::json* exits, map.array("exits"));
  if (exits->empty() || exits->size() > limits::kExitsMax)
    return map.error("exits", fmt::format("expected 1 to {} exits", limits::kExitsMax));
  for (std::size_t i = 0; i < exits->size(); ++i) {
    JsonMap one((*exits)[i], file, fmt::format("{}[{}]", map.path_of("exits"), i));
    TIDELINE_TRY(const std::string output, one.text("output"));
    TIDELINE_TRY(point.share[output], share_in(one, "left"));
  }
  return point;
}

double leaving(const ExitCurve::Point& point) {
  double sum = 0;
  for (const auto& [exit, share] : point.share) sum += share;
  return sum;
}

}  // namespace

Result<ExitCurve> parse_exit_curve(std::string_view json, std::string_view name) {
  TIDELINE_TRY(const nlohmann::json document, parse_json(json, name));
  JsonMap map(document, std::string(name), "");
  ExitCurve curve;
  TIDELINE_TRY(const std::string measure, map.text("measure"));
  constexpr std::array kMeasures{ExitMeasure::kEntropy, ExitMeasure::kMargin, ExitMeasure::kProbability};
  const auto known = std::find_if(kMeasures.begin(), kMeasures.end(), [&](ExitMeasure one) { return to_string(one) == measure; });
  if (known == kMeasures.end()) return map.error("measure", "expected entropy, margin or probability");
  curve.measure = *known;
  if (map.has("model_sha256")) {
    TIDELINE_TRY(const std::string hex, map.text("model_sha256"));
    const Result<Sha256> hash = parse_sha256(hex);
    if (!hash) return map.error("model_sha256", "expected 64 hexadecimal digits");
    curve.model_sha256 = *hash;
  }
  TIDELINE_TRY(const nlohmann::json* points, map.array("thresholds"));
  if (points->empty() || points->size() > kPointsMax)
    return map.error("thresholds", fmt::format("expected 1 to {} thresholds", kPointsMax));
  for (std::size_t i = 0; i < points->size(); ++i) {
    const std::string path = fmt::format("thresholds[{}]", i);
    TIDELINE_TRY(ExitCurve::Point point, read_point((*points)[i], std::string(name), path));
    const auto has_same_exits = [&](const ExitCurve::Point& other) {
      return std::equal(point.share.begin(), point.share.end(), other.share.begin(), other.share.end(),
                        [](const auto& left, const auto& right) { return left.first == right.first; });
    };
    if (!curve.points.empty() && !has_same_exits(curve.points.front()))
      return map.error(path, "its exits differ from those of the first threshold");
    curve.points.push_back(std::move(point));
  }
  return curve;
}

Result<std::optional<ExitCurve>> curve_of(const ModelArguments& model, const Sha256& in_use) {
  const std::string& config = model.config;
  if (config.empty() || config == "-") return std::optional<ExitCurve>();
  TIDELINE_TRY(const std::string yaml, read_source(config, limits::kYamlFileBytesMax));
  TIDELINE_TRY(const ModelConfig parsed, parse_model_config(yaml, source_name(config)));
  if (parsed.exit_curve.empty()) return std::optional<ExitCurve>();
  const std::string path = (std::filesystem::path(config).parent_path() / parsed.exit_curve).string();
  TIDELINE_TRY(const std::string json, read_file(path, limits::kConfigFileBytesMax));
  TIDELINE_TRY(ExitCurve curve, parse_exit_curve(json, printable(path, 400)));
  if (curve.model_sha256 && !has_measured_weights(*curve.model_sha256, in_use, model.model))
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("the exit curve {} is for other weights: run `tideline evaluate --exits --curve` again",
                             printable(path, 400))};
  return std::optional(std::move(curve));
}

const ExitCurve::Point& loosest_within(const ExitCurve& curve, double accuracy) {
  const auto key = [&](const ExitCurve::Point& point) {
    const bool is_within = keeps(Objective::kAccuracy, point.accuracy, accuracy);
    return std::pair(is_within, is_within ? leaving(point) : point.accuracy);
  };
  return *std::max_element(curve.points.begin(), curve.points.end(),
                           [&](const auto& left, const auto& right) { return key(left) < key(right); });
}

Status choose_threshold(const ExitCurve& curve, double accuracy, LoadedModel* loaded, PlanInputs& inputs) {
  const ExitCurve::Point& point = loosest_within(curve, accuracy);
  std::string leave;
  for (const auto& profile : inputs.profiles) {
    const bool is_same = profile->gates.size() == point.share.size() &&
                         std::all_of(profile->gates.begin(), profile->gates.end(),
                                     [&](const GateProfile& gate) { return point.share.contains(gate.exit); });
    if (!is_same)
      return Error{
          ErrorCode::kInvalidArgument,
          "the exits in the exit_curve of model.yaml differ from those of its gates or of the profiles: measure both again"};
    leave.clear();
    for (GateProfile& gate : profile->gates) {
      gate.share = point.share.at(gate.exit);
      leave += fmt::format("{}{:.3g} % exit at {}", leave.empty() ? "" : ", ", 100 * gate.share, printable(gate.exit));
    }
    profile->accuracy = point.accuracy;
    // Whole answers of an exit are the curve's loosest end.
    profile->exits.clear();
  }
  inputs.notes.push_back(
      fmt::format("early-exit threshold {}: {:g}, the loosest measured for accuracy {:g}; it gives {:.4g}, and {}",
                  to_string(curve.measure), point.threshold, accuracy, point.accuracy, leave));
  if (loaded == nullptr) return {};
  loaded->accuracy = point.accuracy;
  const ExitRule rule{.measure = curve.measure, .threshold = point.threshold};
  for (LoadedGate& gate : loaded->exit_gates) gate.rule = rule;
  for (GateSection& gate : loaded->gates)
    if (auto* exit = std::get_if<ExitGate>(&gate)) exit->rule = rule;
  return {};
}

}  // namespace tideline
