// A run over time: what happened to the cluster, which nodes computed, and the latency of several runs on one time axis. Pure.
#pragma once

#include <string>
#include <vector>

#include "core/report/svg.h"

namespace tideline::report {

// Times are in seconds.
struct TimelineFigure {
  struct Span {
    double from = 0;
    double to = 0;
    std::string text = {};
  };
  struct Lane {
    std::string name;
    std::vector<Span> spans = {};
  };
  struct Series {
    std::string name;
    std::vector<Point> latencies_ms = {};  // by rising time
    std::vector<Span> outages = {};        // times without results, by rising time; they interrupt the line
  };

  std::string title = {};
  double duration = 0;
  // By rising time. A text is cut to the room before the next event.
  std::vector<LineChart::Mark> events = {};
  std::vector<Lane> lanes = {};
  std::vector<Series> series = {};  // the lanes belong to the first, which is emphasised
};

std::string render(const TimelineFigure& figure);

}  // namespace tideline::report
