#include "planning/choose/codec_errors.h"

#include <algorithm>
#include <cmath>
#include <limits>
#include <optional>
#include <set>

#include "planning/choose/measure_model.h"
#include "planning/measure/codecs.h"

namespace tideline {
namespace {

bool is_usual_codec(const std::string& name) { return std::ranges::count(measured_codecs(), name) > 0; }

// Where no usual codec of some profile has an error.
std::set<std::size_t> cuts_without_errors(const PlanInputs& inputs) {
  std::set<std::size_t> cuts;
  for (const auto& profile : inputs.profiles)
    for (std::size_t cut = 0; cut < profile->cuts.size(); ++cut) {
      const auto has_error = [&](const CodecProfile& codec) {
        return is_usual_codec(codec.name) && std::isfinite(codec.max_rel_error[cut]);
      };
      if (std::ranges::none_of(profile->codecs, has_error)) cuts.insert(cut);
    }
  return cuts;
}

void set_codec_error(PlanInputs& inputs, const std::string& name, std::size_t cut, double error, double agreement) {
  for (const auto& profile : inputs.profiles)
    for (CodecProfile& codec : profile->codecs) {
      if (codec.name != name) continue;
      codec.max_rel_error[cut] = error;
      if (!codec.top1_agreement.empty()) codec.top1_agreement[cut] = agreement;
    }
}

std::optional<std::size_t> coded_cut_among(const Plan& plan, const std::set<std::size_t>& cuts) {
  if (plan.exit || !plan.variant.empty()) return std::nullopt;
  std::size_t cut = 0;
  for (std::uint32_t at = 0; at < plan.codecs.size(); ++at) {
    if (const auto segment = std::ranges::find(plan.segments, at, &PlanSegment::at); segment != plan.segments.end())
      cut = segment->last_block + 1;
    if (is_usual_codec(plan.codecs[at]) && cuts.contains(cut)) return cut;
  }
  return std::nullopt;
}

// The planner's refusals are left to whoever plans next.
std::optional<std::size_t> needed_cut(const PlanRequest& request, const std::set<std::size_t>& unknown) {
  if (unknown.empty()) return std::nullopt;
  // Any cut may be part of a trade-off.
  if (!request.question.pareto.empty()) return *unknown.begin();
  if (const auto best = run_planner(request, "auto"))
    if (const auto cut = coded_cut_among(best->plan, unknown)) return cut;
  if (const auto splits = cut_candidates(request))
    for (const Candidate& split : *splits)
      if (const auto cut = coded_cut_among(split.plan, unknown)) return cut;
  return std::nullopt;
}

}  // namespace

Status measure_needed_errors(const LoadedModel& loaded, PlanAnswer& answer, const Control& control) {
  std::set<std::size_t> unknown = cuts_without_errors(answer.inputs);
  const std::size_t most = unknown.size();
  const auto assume = [&](double error, double agreement) {
    for (const std::size_t cut : unknown)
      for (const std::string& codec : measured_codecs()) set_codec_error(answer.inputs, codec, cut, error, agreement);
  };
  assume(0, 1);
  std::optional<SegmentBench> bench;
  while (const auto cut = needed_cut(answer.request(control.cancel), unknown)) {
    control.report({"Measuring codecs", most - unknown.size(), most, ""});
    if (!bench)
      TIDELINE_CHECK_OK(bench.emplace(*loaded.engine, loaded.model, loaded.chain, &control.cancel).fill_cuts(loaded.sample));
    TIDELINE_TRY(const std::vector<CodecProfile> measured,
                 measure_codecs(*bench, loaded.chain, {.codecs = measured_codecs(), .cancel = &control.cancel, .only_cut = cut}));
    for (const CodecProfile& codec : measured)
      set_codec_error(answer.inputs, codec.name, *cut, codec.max_rel_error[*cut],
                      codec.top1_agreement.empty() ? 0 : codec.top1_agreement[*cut]);
    unknown.erase(*cut);
  }
  assume(std::numeric_limits<double>::infinity(), 0);
  return control.check();
}

}  // namespace tideline
