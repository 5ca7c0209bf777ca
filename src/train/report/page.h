// Training runs in pictures, for a page that can be mailed.
#pragma once

#include <vector>

#include "core/report/page.h"
#include "train/report/report.h"

namespace tideline::train {

// The figures of accuracy_figures(), and the loss against rounds.
void add_curves(report::Page& page, const std::vector<RunCurve>& runs);
// The page of one run: what it came to, its curves, its rounds, and what happened on the way.
report::Page page_of(const Job& job, const TrainReport& report, const std::string& name);

}  // namespace tideline::train
