// A plan in pictures: the files of `plan --out` and `plan --report`, and what `run --report` shows of its plan.
#pragma once

#include <string>

#include "command.h"
#include "core/report/page.h"
#include "plan_question.h"
#include "planning/choose/plan_answer.h"

namespace tideline::app {

// Sections of a page: the plan beside the others, and when they would win; what runs where; what each cut would cost.
void add_comparison(const PlanAnswer& answer, report::Page& page);
void add_site(const PlanAnswer& answer, report::Page& page);
Status add_cut_costs(const PlanAnswer& answer, report::Page& page);

// Where `arguments` name a folder, site.svg and bars.svg, or of a trade-off front.csv, front.json and front.svg; where they name
// a page, all of it. Make the folder when it is not there, and say on standard error what they wrote.
Status write_plan_files(const Context& context, const QuestionArguments& arguments, const PlanAnswer& answer);
// `table` has the plans of the answer's front.
Status write_front_files(const Context& context, const QuestionArguments& arguments, const PlanAnswer& answer,
                         const std::string& json, const report::Table& table);

}  // namespace tideline::app
