#include "models/evaluate/box_accuracy.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <sstream>
#include <string>

#include <fmt/format.h>

#include "core/base/box_overlap.h"
#include "core/base/limits.h"
#include "core/base/text.h"

namespace tideline::train {
namespace {

constexpr unsigned kIouThresholds = 10;
constexpr int kRecallSteps = 100;

}  // namespace

Result<std::vector<ClassBox>> parse_box_labels(std::string_view text, std::string_view file) {
  if (text.starts_with("\xef\xbb\xbf")) text.remove_prefix(3);
  std::vector<ClassBox> boxes;
  std::size_t number = 0;
  for (const std::string& line : split(text, '\n')) {
    ++number;
    if (line.find_first_not_of(" \t\r") == std::string::npos) continue;
    std::istringstream words(line);
    double id = 0, x = 0, y = 0, width = 0, height = 0;
    const bool is_read = (words >> id >> x >> y >> width >> height) && (words >> std::ws).eof();
    // Tools round, so a box may end just outside the image.
    const auto [least, most] = std::minmax({x, y, width, height});
    if (!is_read || id < 0 || id > 1e9 || id != std::floor(id) || least < 0 || most > 1.01)
      return Error{
          ErrorCode::kInvalidArgument,
          fmt::format("{}:{}: expected a class number, then centre x, centre y, width and height from 0 to 1; found '{}'",
                      printable(file, 400), number, printable(line))};
    if (boxes.size() == limits::kBoxesMax)
      return Error{ErrorCode::kInvalidArgument, fmt::format("{}: at most {} boxes", printable(file, 400), limits::kBoxesMax)};
    boxes.push_back({static_cast<std::int64_t>(id), x - width / 2, y - height / 2, x + width / 2, y + height / 2});
  }
  return boxes;
}

void BoxAccuracy::add(const std::vector<ClassBox>& labelled, std::vector<ClassBox> found) {
  for (const ClassBox& box : labelled) ++tallies_[box.class_id].labelled;
  std::erase_if(found, [](const ClassBox& box) { return std::isnan(box.score); });
  std::ranges::stable_sort(found, std::greater(), &ClassBox::score);
  std::vector<unsigned> taken(labelled.size());
  for (const ClassBox& box : found) {
    std::multimap<double, std::size_t, std::greater<>> by_overlap;
    for (std::size_t i = 0; i < labelled.size(); ++i)
      if (const double iou = intersection_over_union(box, labelled[i]); iou >= 0.5 && labelled[i].class_id == box.class_id)
        by_overlap.emplace(iou, i);
    Match match{.score = box.score};
    for (unsigned threshold = 0; threshold < kIouThresholds; ++threshold) {
      const unsigned bit = 1U << threshold;
      const auto best = std::ranges::find_if(by_overlap, [&](const auto& entry) { return (taken[entry.second] & bit) == 0; });
      if (best == by_overlap.end() || best->first < 0.5 + 0.05 * threshold) continue;
      taken[best->second] |= bit;
      match.at |= bit;
    }
    tallies_[box.class_id].found.push_back(match);
  }
}

// The mean, over 101 recalls, of the best precision at that recall or beyond. REQUIRES: `found` is sorted by falling score.
double BoxAccuracy::Tally::average_precision(unsigned threshold) const {
  std::vector<double> precisions;  // at each match
  for (std::size_t i = 0; i < found.size(); ++i)
    if ((found[i].at >> threshold & 1U) != 0)
      precisions.push_back(static_cast<double>(precisions.size() + 1) / static_cast<double>(i + 1));
  double sum = 0, best = 0;
  for (int step = kRecallSteps; step >= 0; --step) {
    for (; !precisions.empty() && static_cast<double>(precisions.size()) / static_cast<double>(labelled) >= 0.01 * step;
         precisions.pop_back())
      best = std::max(best, precisions.back());
    sum += best;
  }
  return sum / (kRecallSteps + 1);
}

std::vector<BoxAccuracy::OfClass> BoxAccuracy::classes() const {
  std::vector<OfClass> all;
  for (auto [class_id, tally] : tallies_) {
    std::ranges::stable_sort(tally.found, std::greater(), &Match::score);
    OfClass one{
        .class_id = class_id, .labelled = tally.labelled, .found = tally.found.size(), .ap50 = tally.average_precision(0)};
    for (const Match& match : tally.found) one.matched += match.at & 1U;
    for (unsigned threshold = 0; threshold < kIouThresholds; ++threshold)
      one.ap += tally.average_precision(threshold) / kIouThresholds;
    all.push_back(one);
  }
  return all;
}

}  // namespace tideline::train
