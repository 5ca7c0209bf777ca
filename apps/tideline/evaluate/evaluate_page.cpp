#include "evaluate_page.h"

#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "cli/page_file.h"
#include "core/base/characters.h"
#include "core/report/matrix_figure.h"
#include "core/report/svg.h"

namespace tideline::app {
namespace {

constexpr std::size_t kClassesDrawn = 40;

double right_share(const train::Evaluation& result, std::size_t label) {
  const std::vector<std::uint64_t>& row = result.confusion[label];
  const std::uint64_t samples = std::accumulate(row.begin(), row.end(), std::uint64_t{0});
  return samples == 0 ? 1 : static_cast<double>(row[label]) / static_cast<double>(samples);
}

// As much of a name as a figure has room for.
std::string beginning_of(const std::string& name) {
  constexpr int kCharacters = 24;
  std::size_t end = 0;
  for (int i = 0; i < kCharacters && end < name.size(); ++i) end += std::max<std::size_t>(1, utf8_length(name, end));
  return end < name.size() ? name.substr(0, end) + ".." : name;
}

// Of many classes those that are answered worst, in their order.
std::vector<std::size_t> classes_to_draw(const train::Evaluation& result) {
  std::vector<std::size_t> labels(result.confusion.size());
  std::iota(labels.begin(), labels.end(), std::size_t{0});
  if (labels.size() <= kClassesDrawn) return labels;
  std::stable_sort(labels.begin(), labels.end(),
                   [&](std::size_t left, std::size_t right) { return right_share(result, left) < right_share(result, right); });
  labels.resize(kClassesDrawn);
  std::sort(labels.begin(), labels.end());
  return labels;
}

}  // namespace

report::Table evaluation_table(const train::Evaluation& result, const std::vector<std::string>& classes) {
  std::vector<report::Table::Column> columns{{"class", "class"},
                                             {"samples", "samples"},
                                             {"right", "right"},
                                             {"most often confused with", "taken_for"},
                                             {"times", "times"}};
  if (!classes.empty()) columns.push_back({"name", "name", report::Table::kLeft});
  report::Table table(std::move(columns));
  for (std::size_t label = 0; label < result.confusion.size(); ++label) {
    std::vector<std::uint64_t> row = result.confusion[label];
    std::uint64_t samples = 0;
    for (const std::uint64_t count : row) samples += count;
    const std::uint64_t right = row[label];
    row[label] = 0;
    const auto worst = std::max_element(row.begin(), row.end());
    const bool is_mistaken = *worst > 0;
    std::vector<report::Table::Cell> cells{
        label, samples,
        samples == 0
            ? report::Table::Cell("")
            : report::Table::Cell(fmt::format("{:.1f} %", 100.0 * static_cast<double>(right) / static_cast<double>(samples)),
                                  static_cast<double>(right) / static_cast<double>(samples)),
        is_mistaken ? report::Table::Cell(worst - row.begin()) : report::Table::Cell(""),
        is_mistaken ? report::Table::Cell(*worst) : report::Table::Cell("")};
    if (!classes.empty()) cells.emplace_back(label < classes.size() ? classes[label] : "");
    table.add(std::move(cells));
  }
  return table;
}

std::string evaluation_text(const train::Evaluation& result) {
  return fmt::format("accuracy {:.2f} % ({} of {}), {}", 100 * result.accuracy(), result.correct, result.samples,
                     result.loss ? fmt::format("loss {:.4f}", *result.loss) : "no loss: the model outputs no scores");
}

Status write_evaluation_page(const Context& context, const std::string& file, const std::string& title,
                             const train::Evaluation& result, const std::vector<std::string>& classes) {
  if (file.empty()) return {};
  const std::vector<std::size_t> drawn = classes_to_draw(result);
  const bool has_all = drawn.size() == result.confusion.size();
  const std::string which = has_all ? "" : fmt::format(" of the {} least accurate classes", drawn.size());
  report::BarChart chart{.title = "Accuracy by class" + which,
                         .series = {{"correct predictions", {}}},
                         .y = {.label = "correct predictions (%)", .min = 0, .max = 100},
                         .width = 1280};
  chart.values_shown = drawn.size() <= 20;
  report::MatrixFigure matrix{.title = "Confusion" + which,
                              .subtitle = "samples per true and predicted class; darker cells are a larger share of the class",
                              .row_label = "class",
                              .column_label = "prediction"};
  for (const std::size_t label : drawn) {
    const std::string name = label < classes.size() ? beginning_of(classes[label]) : std::to_string(label);
    chart.categories.push_back(name);
    chart.series[0].values.push_back(100 * right_share(result, label));
    matrix.names.push_back(name);
    matrix.counts.emplace_back();
    for (const std::size_t answer : drawn) matrix.counts.back().push_back(result.confusion[label][answer]);
  }
  report::Page page(title);
  page.lead("On this data set: " + evaluation_text(result) + ".");
  page.heading("By class");
  page.figure(render(chart));
  page.table(evaluation_table(result, classes));
  page.heading("Confusion matrix");
  page.figure(render(matrix));
  return write_page(context, file, std::move(page));
}

}  // namespace tideline::app
