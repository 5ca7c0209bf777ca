#include "planning/task/task_spec.h"

#include <algorithm>

#include <fmt/format.h>

#include "core/codec/video.h"
#include "core/endpoints/zone.h"
#include "planning/task/options.h"
#include "planning/task/rules.h"

namespace tideline {

Features features_of(const TaskSpec& spec) {
  using enum Feature;
  Features features;
  for (const TaskOption* option : spec.given) features.set(option->feature);
  const PlanChoice& choice = spec.choice;
  const Limits& limits = choice.question.limits;
  // An option's value may ask for nothing.
  features.set(kCluster, !spec.cluster.empty()).set(kLocal, spec.cluster.empty());
  features.set(kAdapt, spec.adapts).set(kPrivate, spec.is_private).set(kSplit, choice.split);
  features.set(kThen, !spec.then.model.empty()).set(kKeepOnSource, spec.keeps_blocks());
  features.set(kTiles, spec.entry == kAtTiles || (choice.tiles != "auto" && choice.tiles != "off"));
  features.set(kLeakageLimit, limits.leakage.value_or(1) < 1);
  features.set(kCostLimit, features.has(kLimit) && has_limits_to_plan(spec));
  for (const std::string& name : choice.codecs)
    if (const auto codec = find_hop_codec(name); codec && codec->is_lossy()) features.set(kLossyCodec);
  return features.set(kMixedSources, spec.is_shared);
}

bool has_limits_to_plan(const TaskSpec& spec) {
  return std::ranges::any_of(spec.choice.question.limits.by, [](auto limit) { return limit.has_value(); });
}

SourceQuery source_query_of(const TaskSpec& spec) {
  const bool keeps_input = spec.is_private || spec.keeps_blocks() || features_of(spec).has(Feature::kLeakageLimit);
  const bool places_by_hand = spec.choice.is_given() || !spec.then.cuts.empty() || spec.choice.codecs.size() > 1;
  // The verdicts and plan files of other commands must not depend on the host.
  const bool is_service = spec.takes_requests() || spec.entry == kAtWatch;
  return {.name = spec.source,
          .prefers_this_host = is_service && !keeps_input && !places_by_hand,
          .model = spec.inputs.model.model,
          .config = spec.inputs.model.config};
}

Status check_task(const TaskSpec& spec, Features known) {
  const Features features = features_of(spec) | known;
  ErrorList errors = spec.bad_values;
  for (const TaskOption* option : spec.given) {
    if (spec.is_private && !option->is_private_safe)
      errors.add(Error{ErrorCode::kUnsupported, fmt::format("{} cannot be used with --private", option->flag)});
    else if (option->needs != Feature::kNone && !features.has(option->needs))
      errors.add(Error{ErrorCode::kInvalidArgument, fmt::format("{} needs {}", option->flag, feature_name(option->needs))});
  }
  if ((spec.replans() || spec.exit_deadline) && spec.choice.codecs.size() > 1)
    errors.add(Error{ErrorCode::kInvalidArgument,
                     "with --adapt or --exit-deadline, --codec takes one codec for all hops: the route may change"});
  errors.add(parse_zone_options(spec.zones));
  errors.add(check_features(features));
  return errors.status();
}

void adapt_if_possible(TaskSpec& spec) {
  const auto forbids = [](const Conflict& conflict) { return conflict.rule->subject == Feature::kAdapt; };
  spec.adapts = !spec.cluster.empty() && !spec.is_private && (spec.choice.is_fixed() || spec.choice.codecs.size() <= 1) &&
                std::ranges::none_of(conflicts_of(features_of(spec).set(Feature::kAdapt)), forbids);
}

}  // namespace tideline
