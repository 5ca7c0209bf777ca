#include "strips_run.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/statistics.h"
#include "core/base/text.h"
#include "core/report/table.h"

namespace tideline::app {
namespace {

using nlohmann::json;

struct StripRun {
  std::vector<double> latencies_ms;
  std::vector<double> in_strips_ms;
  std::vector<StripModel::Share> shares;  // of the last picture; busy: of all together
  Bytes border_bytes = 0;                 // of the last
  std::size_t begun_again = 0;
  Verification verification;
};

void add_picture(StripRun& run, StripModel::Answer& answer) {
  run.latencies_ms.push_back(answer.latency.count());
  run.in_strips_ms.push_back(answer.in_strips.count());
  run.border_bytes = answer.border_bytes;
  run.begun_again += answer.begun_again;
  for (std::size_t i = 0; i < run.shares.size(); ++i) {
    answer.shares[i].busy += run.shares[i].busy;
    // It is named also when it has come back.
    if (answer.shares[i].failure.empty()) answer.shares[i].failure = run.shares[i].failure;
  }
  run.shares = std::move(answer.shares);
}

void print_strips_json(const StripModel& strips, const LoadedModel& loaded, const StripRun& run) {
  const StripPart& part = strips.part();
  json printed{{"cut", part.axis == 2 ? "rows" : "columns"},
               {"lines", part.tensors.front().spec.shape[part.axis]},
               {"first_block", strips.first_block()},
               {"last_block", strips.last_block()},
               {"last_name", loaded.chain.blocks[strips.last_block()].name},
               {"exchanges", part.steps.size() - 1},
               {"border_bytes", run.border_bytes},
               {"parameter_bytes", part.parameter_bytes},
               {"latency_ms", median(run.latencies_ms)},
               {"in_strips_ms", median(run.in_strips_ms)},
               {"begun_again", run.begun_again},
               {"nodes", json::array()}};
  for (const StripModel::Share& share : run.shares)
    printed["nodes"].push_back({{"node", share.node},
                                {"lines", share.lines},
                                {"busy_ms", share.busy.count()},
                                {"failure", share.failure.empty() ? json(nullptr) : json(share.failure)}});
  if (run.verification.done) {
    printed["verified"] = run.verification.holds();
    printed["bit_identical"] = run.verification.difference.is_identical;
    printed["max_rel_diff"] = run.verification.difference.relative;
  }
  fmt::print("{}\n", printed.dump(2, ' ', false, json::error_handler_t::replace));
}

void print_strips(const Context& context, const StripModel& strips, const LoadedModel& loaded, const StripRun& run) {
  const StripPart& part = strips.part();
  if (is_prose(context))
    fmt::print("{}: {}, {} of it in strips (blocks {}-{}); {} of border rows in {} exchanges\n\n", loaded.chain.model_name,
               format_millis(Millis(median(run.latencies_ms))), format_millis(Millis(median(run.in_strips_ms))),
               strips.first_block(), strips.last_block(), format_bytes(run.border_bytes), part.steps.size() - 1);
  report::Table table({{"node", "node", report::Table::kLeft},
                       {part.axis == 2 ? "rows" : "columns", "lines"},
                       {"per image", "picture_ms"},
                       {"", "failure", report::Table::kLeft}});
  for (const StripModel::Share& share : run.shares) {
    const Millis each = share.busy / static_cast<double>(std::max<std::size_t>(run.latencies_ms.size(), 1));
    table.add({share.node, std::to_string(share.lines), {format_millis(each), each.count()}, printable(share.failure, 200)});
  }
  print_table(context, table);
  if (is_prose(context) && run.verification.done) fmt::print("\n{}\n", verdict_of(run.verification));
}

}  // namespace

Status run_strips(Context& context, const LoadedModel& loaded, const Cluster& cluster, const StripChoice& choice,
                  const PictureRuns& runs) {
  const auto transport = make_tcp_transport({});
  TIDELINE_TRY(const auto strips, StripModel::open(loaded, cluster, *transport, choice, StepBar(context).control()));
  TIDELINE_TRY(const Millis timeout, parse_duration(runs.timeout));
  // The nodes' speed is measured behind their first picture.
  const SteadyTime first = deadline_in(std::chrono::duration_cast<Nanos>(timeout));
  TIDELINE_TRY([[maybe_unused]] const auto warm, strips->run(loaded.sample, first, context.interrupted));
  StripRun run;
  const auto run_one = [&](SteadyTime deadline, const CancelToken& cancel, bool counts) -> Result<std::vector<Tensor>> {
    TIDELINE_TRY(StripModel::Answer answer, strips->run(loaded.sample, deadline, cancel));
    if (counts) add_picture(run, answer);
    return std::move(answer.outputs);
  };
  TIDELINE_TRY(run.verification, run_pictures(runs, loaded, StepBar(context).control(), run_one));
  if (run.verification.done && !run.verification.holds()) context.exit_code = kExitThresholdMissed;
  if (context.output == Output::kJson)
    print_strips_json(*strips, loaded, run);
  else
    print_strips(context, *strips, loaded, run);
  return {};
}

}  // namespace tideline::app
