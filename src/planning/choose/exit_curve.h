// What each threshold of a model's exits gives, as `tideline evaluate --exits --curve FILE` has measured it, so that a limit on
// accuracy can choose the threshold.
//
//   TIDELINE_TRY(const ExitCurve curve, parse_exit_curve(json, "exits.json"));
//   const ExitCurve::Point& point = loosest_within(curve, 0.86);
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"
#include "models/load/load.h"
#include "models/model/exit_rule.h"
#include "planning/choose/plan_inputs.h"

namespace tideline {

struct ExitCurve {
  struct Point {
    double threshold = 0;                 // of every exit
    double accuracy = 0;                  // of all answers, early ones and others
    std::map<std::string, double> share;  // of all requests, those that leave at the exit of that name
    bool operator==(const Point&) const = default;
  };
  ExitMeasure measure = ExitMeasure::kEntropy;
  std::vector<Point> points;                // at least one, each with the same exits
  std::optional<Sha256> model_sha256 = {};  // of the measured weights, if the file says
  bool operator==(const ExitCurve&) const = default;
};

// kInvalidArgument names the place.
Result<ExitCurve> parse_exit_curve(std::string_view json, std::string_view name);

// Of the file that the model.yaml names, beside it; nothing where it names none, and for standard input.
// kInvalidArgument if it was measured with other weights than those `in_use`.
Result<std::optional<ExitCurve>> curve_of(const ModelArguments& model, const Sha256& in_use);

// Where most requests leave of the points with at least that accuracy; the most accurate one where none has it.
const ExitCurve::Point& loosest_within(const ExitCurve& curve, double accuracy);

// From here on every exit among the gates leaves at the loosest threshold that keeps the accuracy, and plans know who leaves. The
// threshold stands in the notes of `inputs`. `loaded`: null where the profiles say all. kInvalidArgument when the curve is of
// other exits than the gates.
Status choose_threshold(const ExitCurve& curve, double accuracy, LoadedModel* loaded, PlanInputs& inputs);

}  // namespace tideline
