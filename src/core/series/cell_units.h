// Units behind the numbers of a formatted export, as in "3.06 V" and "53.3%". Pure.
#pragma once

#include <string>
#include <string_view>

namespace tideline::series {

// The end of the cell, if that is a known unit and the rest is a number. Otherwise empty.
std::string_view unit_of_cell(std::string_view cell);
// A row of CSV with any delimiter but spaces, with only the numbers of such cells.
std::string without_units(std::string_view row);

}  // namespace tideline::series
