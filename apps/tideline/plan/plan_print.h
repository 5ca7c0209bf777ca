// How the answer to a planning question is shown: to people as a breakdown and a list of candidates, to programs as JSON. Also
// the files of `plan --out` and `plan --report`.
#pragma once

#include "command.h"
#include "plan_question.h"
#include "planning/choose/plan_answer.h"

namespace tideline::app {

// A table's plan, or a model's as JSON or CSV. People get a model's from print_overview().
void print_plan(const Context& context, const PlanAnswer& answer);
// "TITLE: split after Conv_44 from gateway to server (310 ms, 3.2 frames/s)."
void print_headline(std::string_view title, const std::string& label, const Values& values);
double frames_per_s(const Values& values);
// What follows the options of a model: the stages of its plan, and what would change it.
void print_plan_details(const Context& context, const PlanAnswer& answer);
// False for a candidate without a benefit: a bottleneck that crosses no link, or a step that is offloaded without a gain.
bool is_worth_listing(const PlanAnswer& answer, const Candidate& candidate);
// A trade-off; also into the files that `arguments` name.
Status print_front(const Context& context, const QuestionArguments& arguments, const PlanAnswer& answer);
// Exit code 4 with the limits that clash; with -o json they are in the answer.
Status print_why_not(Context& context, const PlanAnswer& answer);

}  // namespace tideline::app
