#include "core/report/timeline_figure.h"

#include <algorithm>
#include <array>
#include <functional>

#include <fmt/format.h>

#include "core/base/text.h"
#include "core/report/canvas.h"

namespace tideline::report {
namespace {

constexpr std::array<std::string_view, 5> kRunColours{"#0b3c8c", "#c77700", "#b3261e", "#2f8f83", "#6b3f8e"};
constexpr std::array<std::string_view, 5> kRunDashes{"", "7 5", "", "2 4", "10 4 2 4"};
constexpr double kTimelineWidth = 1120;
constexpr double kTimelineLeft = 110;
constexpr double kTimelineRight = kTimelineWidth - 24;
constexpr double kTimelineRow = 26;
constexpr double kLatencyHeight = 250;
constexpr double kLegendColumn = 320;
constexpr std::size_t kLegendColumns = 3;
constexpr double kTimelineText = 13;
constexpr std::size_t kEventLinesMax = 3;
// So many results of a run may lie above the axis: one stall must not flatten all lines.
constexpr std::size_t kOutliersMax = 2;
constexpr std::size_t kResultsPerOutlier = 20;

// Whole words, as many as fit.
std::vector<std::string> lines_within(const std::string& text, double width) {
  std::vector<std::string> lines;
  for (const std::string& word : split(text, ' ')) {
    if (!lines.empty() && text_width(lines.back() + " " + word, kTimelineText) <= width) {
      lines.back() += " " + word;
    } else if (lines.size() < kEventLinesMax && text_width(word, kTimelineText) <= width) {
      lines.push_back(word);
    } else {
      if (!lines.empty()) lines.back() += "...";
      break;
    }
  }
  return lines;
}

double highest_shown(const TimelineFigure::Series& series) {
  std::vector<double> values;
  values.reserve(series.latencies_ms.size());
  for (const Point& point : series.latencies_ms) values.push_back(point.y);
  std::ranges::sort(values, std::greater());
  return values.empty() ? 0 : values[std::min(kOutliersMax, values.size() / kResultsPerOutlier)];
}

// From top to bottom. The height is known only at the end, so it is drawn twice.
class TimelineDrawing {
 public:
  TimelineDrawing(const TimelineFigure& figure, double height)
      : figure_(figure),
        canvas_(kTimelineWidth, height, figure.title),
        x_{0, figure.duration > 0 ? figure.duration : 1, kTimelineLeft, kTimelineRight} {
    const double top = y_;
    draw_events();
    draw_lanes();
    draw_latencies();
    for (const LineChart::Mark& event : figure_.events) canvas_.line(x(event.x), top, x(event.x), y_, kMutedInk, 1, "2 3");
    draw_time_axis();
    draw_legend();
  }
  double height() const { return y_; }
  std::string finish() && { return std::move(canvas_).finish(); }

 private:
  double x(double time) const { return std::clamp(x_(time), kTimelineLeft, kTimelineRight); }
  static std::string_view colour(std::size_t series) { return kRunColours[series % kRunColours.size()]; }

  void heading(std::string_view text) {
    y_ += kTimelineRow;
    canvas_.text(kTimelineLeft + 6, y_ - 8, text, {.size = 15, .bold = true});
  }

  void stroke(std::size_t series, const std::vector<Point>& points) {
    canvas_.path(points, colour(series), series == 0 ? 3.5 : 1.6, kRunDashes[series % kRunDashes.size()]);
  }

  void bar(const TimelineFigure::Span& span, std::string_view fill) {
    const double width = std::max(1.0, x(span.to) - x(span.from));
    canvas_.rectangle(x(span.from), y_ + 2, width, kTimelineRow - 4, fill);
    if (text_width(span.text, kTimelineText) < width)
      canvas_.text(x(span.from) + width / 2, y_ + 17.5, span.text,
                   {.size = kTimelineText, .anchor = "middle", .colour = "#ffffff"});
  }

  void draw_events() {
    std::size_t rows = 0;
    for (std::size_t i = 0; i < figure_.events.size(); ++i) {
      const double left = x(figure_.events[i].x) + 6;
      const double right = i + 1 < figure_.events.size() ? x(figure_.events[i + 1].x) : kTimelineWidth;
      const std::vector<std::string> lines = lines_within(figure_.events[i].text, right - left);
      for (std::size_t row = 0; row < lines.size(); ++row)
        canvas_.text(left, y_ + 13 + 17 * static_cast<double>(row), lines[row], {.size = kTimelineText});
      rows = std::max(rows, lines.size());
    }
    if (rows == 0) return;
    canvas_.text(kTimelineLeft - 9, y_ + 13, "events", {.size = kTimelineText, .anchor = "end", .colour = kMutedInk});
    y_ += 17 * static_cast<double>(rows) + 8;
  }

  void draw_lanes() {
    heading("Where the layers ran");
    for (const TimelineFigure::Lane& lane : figure_.lanes) {
      canvas_.text(kTimelineLeft - 9, y_ + 17.5, lane.name, {.size = kTimelineText, .anchor = "end"});
      canvas_.rectangle(kTimelineLeft, y_ + 2, kTimelineRight - kTimelineLeft, kTimelineRow - 4, "#f1f3f6");
      for (const TimelineFigure::Span& span : lane.spans) bar(span, colour(0));
      y_ += kTimelineRow;
    }
    y_ += 10;
  }

  void draw_latencies() {
    heading("Latency");
    std::vector<double> highest;
    highest.reserve(figure_.series.size());
    for (const TimelineFigure::Series& series : figure_.series) highest.push_back(highest_shown(series));
    const Range range = range_of({.label = "", .min = 0, .max = {}, .ticks = {}}, highest, 5);
    const Frame frame{.left = kTimelineLeft, .right = kTimelineRight, .top = y_, .bottom = y_ + kLatencyHeight};
    const Scale y{range.min, range.max, frame.bottom, frame.top};
    draw_y_axis(canvas_, frame, y, range, "ms (lower is better)");
    for (std::size_t i = figure_.series.size(); i-- > 0;) draw_series(i, y);
    y_ = frame.bottom;
    for (std::size_t i = 0; i < figure_.series.size(); ++i) {
      for (const TimelineFigure::Span& outage : figure_.series[i].outages) bar(outage, colour(i));
      if (!figure_.series[i].outages.empty()) y_ += kTimelineRow;
    }
  }

  void draw_series(std::size_t index, const Scale& y) {
    const TimelineFigure::Series& series = figure_.series[index];
    auto outage = series.outages.begin();
    std::vector<Point> line;
    const auto flush = [&] {
      if (line.size() == 1) canvas_.marker(0, line[0].x, line[0].y, 3, colour(index));
      stroke(index, line);
      line.clear();
    };
    for (const Point& point : series.latencies_ms) {
      for (; outage != series.outages.end() && outage->to <= point.x; ++outage) flush();
      line.push_back({x(point.x), std::max(y(point.y), y.page_max)});
      if (point.y <= y.data_max) continue;
      canvas_.marker(2, line.back().x, y.page_max, 5, colour(index));
      canvas_.text(line.back().x + 8, y.page_max - 3, fmt::format("{:.0f}", point.y), {.size = 11, .colour = colour(index)});
    }
    flush();
  }

  void draw_time_axis() {
    canvas_.line(kTimelineLeft, y_, kTimelineRight, y_, kMutedInk, 1);
    const Range range = range_of({.label = "", .min = 0, .max = x_.data_max, .ticks = {}}, {}, 8);
    for (const double tick : range.ticks)
      canvas_.text(x(tick), y_ + 18, number_text(tick, step_of(range.ticks)) + " s",
                   {.size = kTimelineText, .anchor = "middle", .colour = kMutedInk});
    y_ += 22;
  }

  void draw_legend() {
    for (std::size_t i = 0; i < figure_.series.size(); ++i) {
      if (i % kLegendColumns == 0) y_ += kTimelineRow;
      const double left = kTimelineLeft + kLegendColumn * static_cast<double>(i % kLegendColumns);
      stroke(i, {{left, y_ - 5}, {left + 34, y_ - 5}});
      canvas_.text(left + 42, y_, figure_.series[i].name, {.size = 14, .colour = colour(i), .bold = i == 0});
    }
    y_ += 14;
  }

  const TimelineFigure& figure_;
  Canvas canvas_;
  const Scale x_;
  double y_ = 10;
};

}  // namespace

std::string render(const TimelineFigure& figure) { return TimelineDrawing(figure, TimelineDrawing(figure, 0).height()).finish(); }

}  // namespace tideline::report
