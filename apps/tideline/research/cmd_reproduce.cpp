// tideline reproduce: the experiments of the papers, on stated seeds.
#include <algorithm>
#include <cmath>
#include <cstdio>

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "commands.h"
#include "core/base/energy.h"
#include "core/base/text.h"
#include "core/base/units.h"
#include "core/platform/files.h"
#include "core/report/table.h"
#include "research/reproduce/layer_figures.h"
#include "research/reproduce/li2018_figures.h"
#include "research/reproduce/neurosurgeon.h"

namespace tideline::app {
namespace {

struct ReproduceOptions {
  std::string name;
  std::string out;
  std::uint32_t seeds = sim::kHeldOutSeedsMax;
  std::uint64_t profile_seed = sim::kCalibratedProfileSeed;
  std::vector<std::string> models;  // of neurosurgeon
  std::string table;                // of aaiot-fig2
};

constexpr std::string_view kNeurosurgeon = "neurosurgeon";
constexpr std::string_view kLiFigure3 = "li2018-fig3";
constexpr std::string_view kAaiotFigure2 = "aaiot-fig2";

// All names with their summaries.
std::vector<std::pair<std::string_view, std::string_view>> reproducible_figures() {
  std::vector<std::pair<std::string_view, std::string_view>> all{{kLiFigure3, "Data and operations by layer"}};
  for (const sim::FigureEntry& figure : sim::figures()) all.emplace_back(figure.name, figure.summary);
  all.emplace_back(kAaiotFigure2, "Time and data by layer, from --table; `tideline sweep` draws the paper's Figure 3");
  all.emplace_back(kNeurosurgeon, "Best cut by server load and bandwidth");
  return all;
}

Status check_figure_name(const std::string& name) {
  std::vector<std::string_view> names;
  for (const auto& [known, summary] : reproducible_figures()) names.push_back(known);
  if (std::ranges::count(names, name) > 0) return {};
  const std::string_view meant = nearest(name, names);
  return Error{ErrorCode::kNotFound,
               fmt::format("no figure is called '{}'; there are {}{}", printable(name), fmt::join(names, ", "),
                           meant.empty() ? "" : fmt::format(" (did you mean {}?)", meant))};
}

Result<sim::LayerFigure> layer_figure(const ReproduceOptions& options) {
  if (options.name == kLiFigure3) return sim::li2018_figure_3(options.profile_seed);
  if (options.table.empty())
    return Error{ErrorCode::kInvalidArgument, "aaiot-fig2 needs --table FILE, such as examples/tables/alexnet.json"};
  TIDELINE_TRY(const Table table, load_table(options.table));
  return sim::aaiot_figure_2(table);
}

Status run_layer_figure(const Context& context, const ReproduceOptions& options) {
  TIDELINE_TRY(sim::LayerFigure figure, layer_figure(options));
  TIDELINE_CHECK_OK(make_folders(options.out));
  figure.charts.emplace_back(options.name + ".csv", figure.numbers.csv());
  std::vector<std::string> files;
  for (const auto& [name, text] : figure.charts)
    TIDELINE_CHECK_OK(write_file_atomic(files.emplace_back(options.out + "/" + name), text));
  if (context.output == Output::kJson) {
    const nlohmann::json written{{"figure", options.name}, {"files", files}};
    fmt::print("{}\n", written.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace));
  } else {
    fmt::print("{}wrote {}\n", figure.numbers.text(), fmt::join(files, ", "));
  }
  return {};
}

report::Table throughput_table(const sim::Neurosurgeon& result) {
  report::Table table({{"network", "network", report::Table::kLeft},
                       {"server load", "load"},
                       {"queries/s: all offloaded", "offloaded_per_s"},
                       {"partitioned", "partitioned_per_s"},
                       {"gain", "gain"}});
  const auto number = [](double value, int decimals) {
    return report::Table::Cell(std::isinf(value) ? "unbounded" : fmt::format("{:.{}f}", value, decimals), value);
  };
  for (const sim::NeurosurgeonThroughput& row : result.throughput)
    table.add({row.network, number(row.load, 1), number(row.server.offloaded_per_s, 0), number(row.server.partitioned_per_s, 0),
               number(row.server.gain(), 2)});
  return table;
}

void print_neurosurgeon(const Context& context, const sim::Neurosurgeon& result, const std::string& folder) {
  report::Table table({{"model", "model", report::Table::kLeft},
                       {"network", "network", report::Table::kLeft},
                       {"phone", "phone_ms"},
                       {"server", "server_ms"},
                       {"best", "best_ms"},
                       {"cut", "cut", report::Table::kLeft},
                       {"energy: phone", "phone_j"},
                       {"server", "server_j"},
                       {"best", "best_j"},
                       {"cut", "energy_cut", report::Table::kLeft}});
  const auto time = [](double ms) { return report::Table::Cell(format_millis(Millis{ms}), ms); };
  const auto energy = [](double joules) { return report::Table::Cell(format_joules(joules), joules); };
  for (const sim::NeurosurgeonRow& row : result.rows)
    table.add({row.model, row.network, time(row.phone_ms), time(row.server_ms), time(row.best_ms), row.cut, energy(row.phone_j),
               energy(row.server_j), energy(row.best_j), row.energy_cut});
  print_table(context, table);
  fmt::print("throughput of the server\n{}", throughput_table(result).text("  "));
  fmt::print("findings\n");
  for (const sim::Finding& finding : result.findings)
    fmt::print("  {} {}\n      {}\n", finding.holds ? "[yes]" : "[no] ", finding.statement, finding.measured);
  fmt::print(
      "wrote {0}/neurosurgeon.csv, {0}/neurosurgeon.json, {0}/neurosurgeon-throughput.csv, and .svg and .csv of {1} sweeps\n",
      folder, result.sweeps.size());
}

Status run_neurosurgeon(Context& context, const ReproduceOptions& options) {
  StepBar bar(context);
  sim::NeurosurgeonOptions wanted{.control = bar.control()};
  if (!options.models.empty()) wanted.models = options.models;
  TIDELINE_TRY(const sim::Neurosurgeon result, sim::reproduce_neurosurgeon(wanted));
  TIDELINE_CHECK_OK(make_folders(options.out));
  for (const sim::NeurosurgeonSweep& sweep : result.sweeps) {
    TIDELINE_CHECK_OK(write_file_atomic(options.out + "/" + sweep.file + ".svg", render(sweep.figure)));
    TIDELINE_CHECK_OK(write_file_atomic(options.out + "/" + sweep.file + ".csv", variation_csv(sweep.variation)));
  }
  TIDELINE_CHECK_OK(write_file_atomic(options.out + "/neurosurgeon.csv", sim::neurosurgeon_csv(result)));
  TIDELINE_CHECK_OK(write_file_atomic(options.out + "/neurosurgeon.json", sim::neurosurgeon_json(result)));
  TIDELINE_CHECK_OK(write_file_atomic(options.out + "/neurosurgeon-throughput.csv", throughput_table(result).csv()));
  if (context.output == Output::kJson)
    fmt::print("{}", sim::neurosurgeon_json(result));
  else
    print_neurosurgeon(context, result, options.out);
  return {};
}

void print_table(const sim::Figure& figure, const std::string& folder) {
  fmt::print("{}: deployed tasks, mean of the held-out seeds {}-{}\n", figure.name, sim::kHeldOutSeedFirst,
             sim::kHeldOutSeedFirst + figure.options.held_out_seeds - 1);
  // At most ten columns, the last one always.
  const std::size_t stride = (figure.x.size() + 9) / 10;
  const auto shown = [&](std::size_t i) { return (figure.x.size() - 1 - i) % stride == 0; };
  fmt::print("  {:<18}", figure.x_label.size() > 18 ? "arrived" : figure.x_label);
  for (std::size_t i = 0; i < figure.x.size(); ++i)
    if (shown(i)) fmt::print(" {:>6.0f}", figure.x[i]);
  fmt::print("\n");
  for (const sim::FigureSeries& series : figure.series) {
    const std::vector<double> mean = sim::means(series.held_out);
    fmt::print("  {:<18}", series.policy);
    for (std::size_t i = 0; i < mean.size(); ++i)
      if (shown(i)) fmt::print(" {:>6.1f}", mean[i]);
    fmt::print("\n");
  }
  fmt::print("findings on the held-out seeds\n");
  for (const sim::Finding& finding : figure.findings)
    fmt::print("  {} {}\n      {}\n", finding.holds ? "[yes]" : "[no] ", finding.statement, finding.measured);
  fmt::print("wrote {0}/{1}.svg, {0}/{1}.csv, {0}/{1}.json\n", folder, figure.name);
}

Status run(Context& context, const ReproduceOptions& options) {
  TIDELINE_CHECK_OK(check_figure_name(options.name));
  if (!options.table.empty() && options.name != kAaiotFigure2)
    return Error{ErrorCode::kInvalidArgument, "--table applies only to aaiot-fig2"};
  if (options.name == kNeurosurgeon) return run_neurosurgeon(context, options);
  if (!options.models.empty()) return Error{ErrorCode::kInvalidArgument, "--models applies only to neurosurgeon"};
  if (options.name == kLiFigure3 || options.name == kAaiotFigure2) return run_layer_figure(context, options);
  sim::Figure figure;
  {
    Progress progress(context, options.name, 1000);
    TIDELINE_TRY(figure,
                 sim::reproduce_figure(options.name, {.tuning_seeds = std::min(options.seeds, sim::kTuningSeedsMax),
                                                      .held_out_seeds = options.seeds,
                                                      .profile_seed = options.profile_seed,
                                                      .cancel = context.interrupted,
                                                      .progress = [&](std::size_t done, std::size_t total) {
                                                        progress.advance_to(1000 * done / std::max<std::size_t>(1, total));
                                                      }}));
  }
  TIDELINE_CHECK_OK(make_folders(options.out));
  const std::string stem = options.out + "/" + figure.name;
  TIDELINE_CHECK_OK(write_file_atomic(stem + ".csv", sim::figure_csv(figure)));
  TIDELINE_CHECK_OK(write_file_atomic(stem + ".json", sim::figure_json(figure)));
  TIDELINE_CHECK_OK(write_file_atomic(stem + ".svg", sim::figure_svg(figure)));
  if (context.output == Output::kJson)
    fmt::print("{}", sim::figure_json(figure));
  else
    print_table(figure, options.out);
  return {};
}

std::string reproduce_footer() {
  std::string text = "Figures:\n";
  for (const auto& [name, summary] : reproducible_figures()) text += fmt::format("  {:<14} {}\n", name, summary);
  return text +
         "Seeds 1-10 were used for tuning, 101-120 were held out; the figure shows the latter.\n"
         "Examples:\n"
         "  tideline reproduce li2018-fig4a --out figures\n"
         "  tideline reproduce li2018-fig4b --out figures --seeds 5\n"
         "  tideline reproduce li2018-fig4a --out figures --profile-seed 7  # models that were not picked\n"
         "  tideline reproduce aaiot-fig2 --table examples/tables/alexnet.json --out figures\n"
         "  tideline reproduce neurosurgeon --out figures --models alexnet,squeezenet\n";
}

}  // namespace

void add_reproduce_command(CLI::App& app, Context& context) {
  auto options = std::make_shared<ReproduceOptions>();
  CLI::App& command =
      *app.add_subcommand("reproduce", "Reproduce a paper's figure and compare it with Tideline's algorithms: CSV, JSON and SVG");
  command.add_option("NAME", options->name, "Which figure; see the list below")->required();
  command.add_option("--out", options->out, "The folder to write to")->required();
  command.add_option("--seeds", options->seeds, "Number of held-out seeds, and of tuning seeds (at most 10)")
      ->check(CLI::Range(1u, sim::kHeldOutSeedsMax))
      ->capture_default_str();
  command.add_option("--profile-seed", options->profile_seed, "Random seed for the ten models")->capture_default_str();
  command
      .add_option("--models", options->models,
                  "For neurosurgeon: networks from `tideline zoo` (default: alexnet, vgg16, squeezenet, mobilenet-v1, "
                  "kaldi-dnn, senna-pos, senna-ner, senna-chk)")
      ->delimiter(',')
      ->type_name("NAME,...");
  command.add_option("--table", options->table, "For aaiot-fig2: a table of layer times, as for `tideline plan --table`")
      ->type_name("FILE");
  add_output_option(command, context);
  command.footer(reproduce_footer());
  on_run(command, context, [&context, options] { return run(context, *options); });
}

}  // namespace tideline::app
