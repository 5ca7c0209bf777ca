#include "fixed_plans.h"

#include <algorithm>
#include <optional>

#include <fmt/format.h>

#include "core/base/error_kinds.h"
#include "core/base/text.h"
#include "planning/choose/manual_codecs.h"
#include "planning/choose/placement_text.h"
#include "planning/plan/image_cuts.h"
#include "runtime/dispatch/dispatch_executor.h"

namespace tideline::app {
namespace {

constexpr std::chrono::milliseconds kRestartPause{100};

// Of NODE or NODE=CODEC.
std::string compared_node(const std::string& name) { return name.substr(0, name.find('=')); }

bool names_a_node(const std::string& name, const Cluster& cluster) {
  return node_index(cluster, compared_node(name)) < cluster.nodes.size();
}

Result<Candidate> everything_on(const std::string& node, const PlanAnswer& chosen) {
  const auto found = std::ranges::find_if(chosen.candidates, [&](const Candidate& one) {
    return one.kind == Candidate::Kind::kNative && one.plan.segments.size() == 1 && one.plan.segments[0].node == node;
  });
  if (found != chosen.candidates.end() && found->ruled_out.empty()) return *found;
  return Error{ErrorCode::kInfeasible,
               fmt::format("--compare {}: no plan runs everything on this node{}", printable(node),
                           found == chosen.candidates.end() ? "" : fmt::format(" ({})", found->ruled_out))};
}

Status use_compared_codec(const std::string& name, const Profile& profile, Candidate& compared) {
  const std::string codec = name.substr(name.find('=') + 1), option = "--compare " + printable(name);
  if (compared.plan.segments.front().at == 0)
    return Error{ErrorCode::kInvalidArgument, option + ": the node is the source, so no link needs a codec"};
  if (const Status put = put_codecs({codec}, profile, compared.plan); !put) return with_context(put.error(), option);
  compared.name = fmt::format("{}{} to {}", is_image_codec(codec) ? "resized " : "", codec, compared_node(name));
  return {};
}

}  // namespace

void ask_for_fixed_plans(const std::vector<std::string>& names, const Cluster& cluster, PlanChoice& choice) {
  for (const std::string& name : names) {
    choice.with_candidates = true;
    if (!names_a_node(name, cluster)) choice.compare.push_back(name);
  }
}

Result<std::vector<PlanAnswer>> fixed_plans(const std::vector<std::string>& names, const Cluster& cluster,
                                            const PlanAnswer& chosen) {
  std::vector<PlanAnswer> plans;
  auto given = chosen.given.begin();
  for (const std::string& name : names) {
    Candidate& plan = plans.emplace_back();
    if (names_a_node(name, cluster)) {
      TIDELINE_TRY(plan, everything_on(compared_node(name), chosen));
      if (name != compared_node(name)) {
        TIDELINE_CHECK_OK(use_compared_codec(name, chosen.profile(), plan));
        continue;
      }
    } else if (given != chosen.given.end()) {
      plan = *given++;
      if (chosen.question.private_blocks > 0 && !plan.ruled_out.empty())
        return Error{ErrorCode::kInfeasible,
                     fmt::format("--compare {}: with --limit leakage, only plans within the limits are run ({})", printable(name),
                                 plan.ruled_out)};
    } else {
      return Error{ErrorCode::kInvalidArgument, "--compare needs a profile: add --profile"};
    }
    plan.name = placement_text(cluster, plan.plan);
  }
  return plans;
}

Result<Timeline> measure_fixed_plan(std::string name, const RunSettings& settings, const CancelToken& cancel,
                                    const std::function<Result<RunReport>(const RunSettings&)>& run) {
  Timeline timeline{.name = std::move(name)};
  std::optional<SteadyTime> began;
  const auto elapsed = [&] { return Millis(std::chrono::steady_clock::now() - *began); };
  Millis start{0};
  RunSettings attempt = settings;
  attempt.verify = false;
  attempt.save_output.clear();
  attempt.publisher = nullptr;
  attempt.on_start = [&] {
    if (!began && settings.on_start) settings.on_start();
    began = began.value_or(std::chrono::steady_clock::now());
    start = elapsed();
  };
  while (attempt.duration.count() > 0) {
    const Result<RunReport> report = run(attempt);
    if (report) timeline.append(*report, start);
    if (report && !report->ended) break;
    const Error& error = report ? *report->ended : report.error();
    if (began && elapsed() >= settings.duration) break;
    if (!began || (!is_route_failure(error) && error.code != ErrorCode::kDeadlineExceeded)) return error;
    if (cancel.wait_for(kRestartPause)) return Error{ErrorCode::kCancelled, "interrupted"};
    attempt.warmup = 0;
    attempt.duration = settings.duration - elapsed();
  }
  return timeline;
}

}  // namespace tideline::app
