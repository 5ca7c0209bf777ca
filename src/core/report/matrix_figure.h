// The figure of a confusion matrix: a row for each class, a column for each answer, the darker the larger its share of the row.
// Pure; thread-safe.
//
//   MatrixFigure figure{.title = "Confusion", .names = {"cat", "dog"}, .counts = {{9, 1}, {2, 8}}};
//   TIDELINE_CHECK_OK(write_file_atomic("confusion.svg", render(figure)));
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace tideline::report {

struct MatrixFigure {
  std::string title;
  std::string subtitle;
  std::string row_label;
  std::string column_label;
  std::vector<std::string> names;                  // of rows and columns alike
  std::vector<std::vector<std::uint64_t>> counts;  // [row][column]
  double width = 1280;                             // the page grows with the rows
};

std::string render(const MatrixFigure& figure);

}  // namespace tideline::report
