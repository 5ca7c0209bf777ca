// What `run` and `local run` print: the plan, then latency over all requests, and each node and hop, predicted beside measured.
#pragma once

#include <string>

#include "command.h"
#include "control/api/advice.h"
#include "control/api/run.h"
#include "core/report/bars_figure.h"
#include "run_session.h"
#include "run_timeline.h"

namespace tideline::app {

// Where the time went: a row for each stage, hop and wait, then the whole. REQUIRES: !report.answers.empty().
// `is_csv`: with the ratio by its older name too.
report::Table time_table(const RunReport& report, bool is_csv = false);
// The same as two bars, predicted beside measured.
report::BarsFigure time_figure(const RunReport& report, const Cluster& cluster);

// Whether the answers are the unsplit model's; empty where nothing was compared.
std::string verification_text(const RunReport& report);

// For people, the plan and its verdict; and notes.
void print_choice(const Context& context, const Task& task);

// On standard error: why it ended early, inputs that were skipped, and notes.
void print_run_notes(const Context& context, const RunReport& report);
int exit_code_after(const RunReport& report);

// After a run: what it says about its prediction, everything on standard output, the corrected plan where it was asked for, and
// the exit code: kExitThresholdMissed when --verify found a difference, that of the error when it ended early. `cluster` is the
// one that was planned for; `emulation` says how the links were made, empty for real ones; `answers` is where the answers are.
Status finish_run(Context& context, const RunArguments& arguments, const RunReport& report, const PlanAnswer& chosen,
                  const Cluster& cluster, const std::string& emulation, const std::string& answers, const Replay& replay = {});

}  // namespace tideline::app
