// The result of `tideline schedule`: what -o json prints and --certify and `simulate` read. docs/internals/scheduling.md
// has the keys. Pure functions; thread-safe.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/base/json.h"
#include "core/base/result.h"
#include "planning/schedule/instance.h"

namespace tideline::schedule {

// {"policy","deployed","tasks":[{"layers":k}],"upper_bound","tasks_max","multipliers":{"bandwidth","compute"},"curve",
//  "checked":true}. upper_bound, tasks_max and multipliers are null when the policy gives none, curve is absent when it is empty;
// it comes with "evicted" and "recut", and for `auto` with "chosen". Every schedule that is
// written has passed the checker: REQUIRES it.
// `names`: of the tasks, one each or none at all; each task then begins with its "name".
std::string write_result(const Schedule& schedule, const std::vector<std::string>& names = {});

// kInvalidArgument naming file and element for anything else; `deployed` must agree with `tasks`.
Result<Schedule> parse_result(std::string_view json, std::string_view name);

// `"name": "door", `, and nothing without names.
std::string name_of_task(const std::vector<std::string>& names, std::size_t task);
// Readers take the names, which say nothing that the places do not.
Status skip_name(JsonMap& task);

// {"bandwidth": [...], "compute": [...]}, as every result has them under "multipliers".
std::string write_multipliers(const Multipliers& multipliers);
Result<Multipliers> read_multipliers(JsonMap& map);

}  // namespace tideline::schedule
