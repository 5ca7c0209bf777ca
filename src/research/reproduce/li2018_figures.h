// Figures 4a and 4b of Li, Ota and Dong (IEEE Network 32(1), 2018): their set-up on stated seeds, their algorithms as printed,
// ours and the upper bound beside them.
//
// The paper gives neither r, l, V, nor where a task's data lies, so the set-up is the calibrated family `c2`
// (planning/schedule/generator.h). What was chosen by looking was chosen on the tuning seeds 1-10 alone; the held-out seeds
// 101-120 are what the figures show. docs/papers/li2018.md says what reproduces. Deterministic for a seed. Pure functions; they
// use both cores.
//
//   TIDELINE_TRY(const Figure figure, reproduce_figure("li2018-fig4a", {.held_out_seeds = 20}));
//   write_file_atomic("fig4a.svg", figure_svg(figure));
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/cancel.h"
#include "core/base/result.h"
#include "core/report/svg.h"

namespace tideline::sim {

inline constexpr std::uint64_t kTuningSeedFirst = 1;
inline constexpr std::uint32_t kTuningSeedsMax = 10;
inline constexpr std::uint64_t kHeldOutSeedFirst = 101;
inline constexpr std::uint32_t kHeldOutSeedsMax = 20;
// Of the ten models: the one among 1..60 for which figure 4a's statements hold at most server counts on the tuning seeds.
inline constexpr std::uint64_t kCalibratedProfileSeed = 60;

struct FigureOptions {
  std::uint32_t tuning_seeds = 3;    // the first of 1, 2, ...
  std::uint32_t held_out_seeds = 5;  // the first of 101, 102, ...
  std::uint64_t profile_seed = kCalibratedProfileSeed;
  std::uint32_t tasks = 1000;
  CancelToken cancel = {};
  // Runs done and to do. May be empty.
  std::function<void(std::size_t done, std::size_t total)> progress = {};
};

struct FigureSeries {
  std::string name;    // for people
  std::string policy;  // for programs: the policy, or "upper-bound"
  report::Emphasis emphasis = report::Emphasis::kNormal;
  // Deployed tasks: [seed][x], seeds in rising order.
  std::vector<std::vector<double>> tuning;
  std::vector<std::vector<double>> held_out;
};

// One statement of the paper (or of ours), and what the held-out seeds say.
struct Finding {
  std::string statement;
  std::string measured;
  bool holds = false;
};

struct Figure {
  std::string name;
  std::string title;
  std::string subtitle;
  std::string x_label;
  std::vector<double> x;
  std::vector<FigureSeries> series;
  std::vector<Finding> findings;
  FigureOptions options;
};

struct FigureEntry {
  std::string_view name;
  std::string_view summary;
  Result<Figure> (*reproduce)(const FigureOptions&);
};
// The visible list.
std::span<const FigureEntry> figures();
// kNotFound naming the near ones; kInvalidArgument for no or too many seeds; kCancelled.
Result<Figure> reproduce_figure(std::string_view name, const FigureOptions& options);

// Means over the seeds of one set; empty without seeds.
std::vector<double> means(const std::vector<std::vector<double>>& by_seed);

// "set,seed,x,policy,deployed" and one row per number.
std::string figure_csv(const Figure& figure);
// Settings, series with means and extremes per set, findings.
std::string figure_json(const Figure& figure);
// The held-out means; a band from the smallest to the largest seed around the first strong line.
std::string figure_svg(const Figure& figure);

}  // namespace tideline::sim
