// A Measurement as a table, as the file that planning reads (docs/internals/formats/other-output.md), and as a page. Pure.
#pragma once

#include "core/report/page.h"
#include "core/report/table.h"
#include "train/leakage/measure.h"

namespace tideline::train::leakage {

inline constexpr std::string_view kNoGuarantee =
    "A failed reconstruction is no guarantee of privacy: a stronger attacker, or one with more data, may recover more, and a "
    "blurred image can still reveal who or what is in it.";

report::Table measurement_table(const Measurement& measurement);
// What the numbers mean, and what they were measured on.
std::string method_text(const Measurement& measurement);
std::string measurement_json(const Measurement& measurement);
Result<report::Page> measurement_page(const Measurement& measurement);

}  // namespace tideline::train::leakage
