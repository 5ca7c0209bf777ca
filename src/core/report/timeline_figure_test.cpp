#include "core/report/timeline_figure.h"

#include <gmock/gmock.h>

namespace tideline::report {
namespace {

std::size_t lines_drawn(const TimelineFigure& figure) {
  const std::string svg = render(figure);
  std::size_t count = 0;
  for (std::size_t at = svg.find("<polyline"); at != std::string::npos; at = svg.find("<polyline", at + 1)) ++count;
  return count;
}

TEST(TimelineFigure, AnOutageInterruptsTheLine) {
  TimelineFigure figure{.duration = 10, .series = {{.name = "fixed", .latencies_ms = {{1, 50}, {2, 60}, {8, 55}, {9, 50}}}}};
  const std::size_t whole = lines_drawn(figure);
  figure.series[0].outages = {{2, 8, "no results"}};
  EXPECT_EQ(lines_drawn(figure), whole + 1);
  EXPECT_THAT(render(figure), testing::HasSubstr(">no results<"));
}

TEST(TimelineFigure, AStallIsLabelledInsteadOfStretchingTheAxis) {
  TimelineFigure figure{.duration = 100, .series = {{.name = "adaptive"}}};
  for (int i = 0; i < 100; ++i) figure.series[0].latencies_ms.push_back({1.0 * i, i == 50 ? 2345.0 : 50.0});
  EXPECT_THAT(render(figure), testing::AllOf(testing::HasSubstr(">2345<"), testing::Not(testing::HasSubstr(">2000<"))));
}

TEST(TimelineFigure, TextIsEscapedAndAnEmptyRunIsDrawn) {
  const std::string svg =
      render(TimelineFigure{.events = {{0, "a<b dies"}}, .lanes = {{.name = "a<b"}}, .series = {{.name = "x"}}});
  EXPECT_THAT(svg, testing::AllOf(testing::HasSubstr("a&lt;b dies"), testing::Not(testing::HasSubstr("nan"))));
}

}  // namespace
}  // namespace tideline::report
