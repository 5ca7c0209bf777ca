// How the answer to a planning question is shown: to people as a breakdown and a list of candidates, to programs as JSON. Also
// the files of `plan --out` and `plan --report`.
#pragma once

#include "command.h"
#include "plan_question.h"
#include "planning/choose/plan_answer.h"

namespace tideline::app {

void print_plan(const Context& context, const PlanAnswer& answer, bool with_changes = true);
// A trade-off; also into the files that `arguments` name.
Status print_front(const Context& context, const QuestionArguments& arguments, const PlanAnswer& answer);
// Exit code 4 with the limits that clash; with -o json they are in the answer.
Status print_why_not(Context& context, const PlanAnswer& answer);

}  // namespace tideline::app
