// The figures that show a network layer by layer: Figure 3 of Li, Ota and Dong, and Figure 2 of AAIoT. Pure functions.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "core/base/result.h"
#include "core/report/table.h"
#include "planning/planner/table.h"

namespace tideline::sim {

struct LayerFigure {
  report::Table numbers;
  std::vector<std::pair<std::string, std::string>> charts = {};  // file names, and their SVG text
};

// The data ratio and the operations of the first five layers: of two real networks, and of two of the ten models that Figure 4
// uses with this seed.
Result<LayerFigure> li2018_figure_3(std::uint64_t profile_seed);

// The time of each layer on each device of the table, and the size of each layer's output.
LayerFigure aaiot_figure_2(const Table& table);

}  // namespace tideline::sim
