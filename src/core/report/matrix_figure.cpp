#include "core/report/matrix_figure.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>

#include "core/report/canvas.h"

namespace tideline::report {
namespace {

// From the page's white to a dark blue.
std::string cell_shade(double share) {
  const auto mix = [share](int dark) { return static_cast<int>(std::lround(255 + share * (dark - 255))); };
  return fmt::format("#{:02x}{:02x}{:02x}", mix(0x0b), mix(0x3c), mix(0x8c));
}

}  // namespace

std::string render(const MatrixFigure& figure) {
  constexpr double kNameSize = 13;
  double widest = 0;
  for (const std::string& name : figure.names) widest = std::max(widest, text_width(name, kNameSize));
  const double left = std::max(90.0, widest + 40), above = 0.87 * widest + 30;
  const auto classes = static_cast<double>(std::max<std::size_t>(1, figure.names.size()));
  const double cell = std::clamp((figure.width - left - 60) / classes, 12.0, 46.0);
  const double height = above + 80 + cell * classes + 20;
  Canvas canvas(figure.width, height, figure.title);
  const double top = draw_heads(canvas, figure.title, figure.subtitle, "", height).first + above;
  const double size = std::min(kNameSize, 0.9 * cell);
  canvas.text(left - 10, top - 10, figure.row_label, {.size = kNameSize, .anchor = "end", .bold = true});
  canvas.text(left + cell * classes + 14, top - 10, figure.column_label, {.size = kNameSize, .bold = true});
  for (std::size_t row = 0; row < figure.names.size(); ++row) {
    const double at = (static_cast<double>(row) + 0.5) * cell;
    canvas.text(left - 10, top + at + size / 3, figure.names[row], {.size = size, .anchor = "end"});
    canvas.text(left + at + size / 3, top - 8, figure.names[row], {.size = size, .rotation_degrees = -60});
    std::uint64_t all = 0;
    for (const std::uint64_t count : figure.counts[row]) all += count;
    for (std::size_t column = 0; column < figure.counts[row].size(); ++column) {
      const std::uint64_t count = figure.counts[row][column];
      const double share = all == 0 ? 0 : static_cast<double>(count) / static_cast<double>(all);
      const double x = left + static_cast<double>(column) * cell;
      const double y = top + static_cast<double>(row) * cell;
      canvas.rectangle(x, y, cell - 1, cell - 1, count == 0 ? "#f3f5f8" : cell_shade(0.12 + 0.88 * share));
      const std::string text = std::to_string(count);
      if (count > 0 && text_width(text, 12) < cell - 2)
        canvas.text(x + cell / 2, y + cell / 2 + 4, text,
                    {.size = 12, .anchor = "middle", .colour = share > 0.45 ? std::string_view("#ffffff") : kInk});
    }
  }
  return std::move(canvas).finish();
}

}  // namespace tideline::report
