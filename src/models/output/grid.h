// The numbers of a tensor as rows and columns, wherever they lie. Internal to output/.
#pragma once

#include <cstddef>

namespace tideline {

struct Grid {
  const float* first = nullptr;
  std::size_t rows = 0;
  std::size_t columns = 0;
  std::size_t row_step = 0;  // numbers from one row to the next
  std::size_t column_step = 1;

  float operator()(std::size_t row, std::size_t column) const { return first[row * row_step + column * column_step]; }
  // The columns from `begin` on, `count` of them.
  Grid part(std::size_t begin, std::size_t count) const {
    return {first + begin * column_step, rows, count, row_step, column_step};
  }
};

}  // namespace tideline
