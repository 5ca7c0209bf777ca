#include "research/reproduce/layer_figures.h"

#include <algorithm>
#include <span>

#include <fmt/format.h>

#include "core/report/svg.h"
#include "planning/schedule/generator.h"

namespace tideline::sim {
namespace {

// The paper's two networks have five layers.
constexpr std::size_t kShownLayers = 5;
constexpr double kBytesPerKb = 1000;

report::Table::Cell layer_cell(double value) { return {fmt::format("{:.4g}", value), value}; }

// Adds the numbers of the chart to `numbers`. REQUIRES: each model has at least kShownLayers layers.
std::string ratio_chart(std::span<const schedule::TaskModel> models, const std::string& subtitle, const std::string& note,
                        report::Table& numbers) {
  report::LineChart chart{.title = "Data and operations by layer (Figure 3 of Li, Ota and Dong)",
                          .subtitle = subtitle,
                          .x = {.label = "layers on the edge server", .ticks = {1, 2, 3, 4, 5}},
                          .y = {.label = "ratio", .min = 0},
                          .note =
                              "Data: the output of the layer, divided by the network's input. Operations: those up to the "
                              "layer, divided by those of all five.\n" +
                              note};
  for (const schedule::TaskModel& model : models) {
    report::Line data{.name = model.name + ": data", .emphasis = report::Emphasis::kStrong};
    report::Line work{.name = model.name + ": operations", .pairs_with_previous = true};
    for (std::size_t k = 1; k <= kShownLayers; ++k) {
      const schedule::Layer& layer = model.layers[k - 1];
      const double share = layer.gflop_per_mb / model.layers[kShownLayers - 1].gflop_per_mb;
      data.points.push_back({static_cast<double>(k), layer.ratio});
      work.points.push_back({static_cast<double>(k), share});
      numbers.add({model.name, k, layer_cell(layer.ratio), layer_cell(share)});
    }
    chart.lines.push_back(std::move(data));
    chart.lines.push_back(std::move(work));
  }
  return report::render(chart);
}

}  // namespace

Result<LayerFigure> li2018_figure_3(std::uint64_t profile_seed) {
  LayerFigure figure{.numbers = report::Table({{"network", "network", report::Table::kLeft},
                                               {"layer", "layer"},
                                               {"data", "data_ratio"},
                                               {"operations", "operations_ratio"}})};
  std::vector<schedule::TaskModel> real = schedule::real_models();
  std::erase_if(real, [](const schedule::TaskModel& model) { return model.name != "AlexNet" && model.name != "LeNet-5"; });
  figure.charts.emplace_back("li2018-fig3.svg",
                             ratio_chart(real, "Two real networks",
                                         "Computed from their layer tables, with one byte for each value. A layer includes its "
                                         "pooling.",
                                         figure.numbers));
  TIDELINE_TRY(const schedule::Instance generated, schedule::generate_instance({.tasks = 1, .profile_seed = profile_seed}));
  figure.charts.emplace_back(
      "li2018-fig3-generated.svg",
      ratio_chart(std::span(generated.models).first(2), "Two of the ten generated models of Figures 4a and 4b",
                  fmt::format("Profile seed {}. The generator imitates the paper's curves, so this is no evidence for them.",
                              profile_seed),
                  figure.numbers));
  return figure;
}

LayerFigure aaiot_figure_2(const Table& table) {
  report::BarChart times{.title = "Time of each layer (Figure 2a of AAIoT)", .x_label = "layer", .y = {.label = "ms", .min = 0}};
  report::BarChart sizes{.title = "Data after each layer (Figure 2b of AAIoT)",
                         .categories = {"input"},
                         .series = {{.name = "size", .values = {table.input_bytes / kBytesPerKb}}},
                         .x_label = "layer",
                         .y = {.label = "kB", .min = 0}};
  std::vector<report::Table::Column> columns{{"layer", "layer", report::Table::kLeft}, {"output bytes", "output_bytes"}};
  for (const std::string& device : table.devices) {
    times.series.push_back({.name = device, .values = {}});
    columns.push_back({device + " ms", device + "_ms"});
  }
  LayerFigure figure{.numbers = report::Table(std::move(columns))};
  const auto bytes_cell = [](double bytes) { return report::Table::Cell(fmt::format("{:.0f}", bytes), bytes); };
  figure.numbers.add({"input", bytes_cell(table.input_bytes)});
  for (const std::uint32_t op : table.order) {
    times.categories.push_back(table.op_names[op]);
    sizes.categories.push_back(table.op_names[op]);
    sizes.series.front().values.push_back(table.output_bytes[op] / kBytesPerKb);
    std::vector<report::Table::Cell> row{table.op_names[op], bytes_cell(table.output_bytes[op])};
    for (std::uint32_t device = 0; device < table.device_count(); ++device) {
      times.series[device].values.push_back(table.runtime(op, device));
      row.push_back(layer_cell(table.runtime(op, device)));
    }
    figure.numbers.add(std::move(row));
  }
  figure.charts = {{"aaiot-fig2a.svg", report::render(times)}, {"aaiot-fig2b.svg", report::render(sizes)}};
  return figure;
}

}  // namespace tideline::sim
