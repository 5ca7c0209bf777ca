#include "run_results.h"

#include <algorithm>
#include <string>
#include <variant>
#include <vector>

#include <fmt/format.h>

#include "core/base/text.h"

namespace tideline::app {
namespace {

constexpr std::size_t kFindingBytesMax = 400;

struct ShownFinding {
  std::string what;
  std::string score = {};
  std::string box = {};
};

ShownFinding shown_class(const ScoredClass& entry) {
  return {(entry.class_id && !entry.label ? "class " : "") + entry.name(),
          entry.score ? fmt::format("{:.2f}", *entry.score) : ""};
}

std::vector<ShownFinding> shown_findings(const ModelResult& result);

ShownFinding shown_box(const Detection& box) {
  ShownFinding shown = shown_class(box.prediction);
  shown.box = fmt::format("{:.0f},{:.0f} to {:.0f},{:.0f}", box.x1, box.y1, box.x2, box.y2);
  if (box.second && box.second->result)
    if (const auto second = shown_findings(*box.second->result); !second.empty()) shown.what += ": " + second.front().what;
  return shown;
}

std::vector<ShownFinding> shown_findings(const ModelResult& result) {
  std::vector<ShownFinding> found;
  if (const auto* classes = std::get_if<Classes>(&result))
    for (const std::vector<ScoredClass>& row : classes->rows)
      for (const ScoredClass& entry : row) found.push_back(shown_class(entry));
  if (const auto* detections = std::get_if<Detections>(&result))
    for (const Detections::Frame& frame : detections->frames)
      for (const Detection& box : frame.boxes) found.push_back(shown_box(box));
  if (const auto* arrays = std::get_if<OutputArrays>(&result))
    for (const NamedValue& named : arrays->named)
      found.push_back({fmt::format("{} = {:.4g}{}{}{}", named.name, named.value, named.unit.empty() ? "" : " ", named.unit,
                                   named.is_alert.value_or(false) ? " (alert)" : "")});
  return found;
}

}  // namespace

void print_results(const Context& context, const RunReport& report) {
  if (report.results.empty() || !is_decoded(report.results.front().result)) return;
  const RunReport::Found& first = report.results.front();
  const bool has_names = !first.input.empty();
  const std::size_t most = report.results.size() == 1 ? 20 : 3;
  std::vector<report::Table::Column> columns{
      {"found", "found", report::Table::kLeft},
      {std::holds_alternative<OutputArrays>(first.result) ? "" : "score", "score"},
      {std::holds_alternative<Detections>(first.result) ? "box" : "", "box", report::Table::kLeft}};
  if (has_names) columns.insert(columns.begin(), {"input", "input", report::Table::kLeft});
  report::Table table(std::move(columns));
  for (const auto& [input, result] : report.results) {
    std::vector<ShownFinding> found = shown_findings(result);
    if (found.empty()) found.push_back({"nothing"});
    if (const std::size_t count = found.size(); count > most + 1) {
      found.resize(most);
      found.push_back({fmt::format("and {} more", count - most)});
    }
    for (const ShownFinding& one : found) {
      std::vector<report::Table::Cell> cells{printable(one.what, kFindingBytesMax), one.score, one.box};
      if (has_names) cells.emplace(cells.begin(), &one == &found.front() ? printable(input, kFindingBytesMax) : "");
      table.add(std::move(cells));
    }
  }
  if (report.inputs > report.results.size())
    table.add_note(
        fmt::format("the first {} of {} inputs; --events FILE writes all results", report.results.size(), report.inputs));
  fmt::print("\n");
  print_table(context, table, "  ");
}

}  // namespace tideline::app
