// tideline sweep: allocation and response time against bandwidth (AAIoT, Figure 3).
#include <array>
#include <charconv>
#include <filesystem>
#include <memory>
#include <optional>

#include <fmt/format.h>

#include "cli/page_file.h"
#include "commands.h"
#include "control/api/found_config.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"
#include "core/platform/temp_folder.h"
#include "models/load/config_lookup.h"
#include "models/zoo/zoo.h"
#include "options/hub_models.h"
#include "options/model_options.h"
#include "options/task_options.h"
#include "options/trust_option.h"
#include "plan_question.h"
#include "planning/choose/choose.h"
#include "planning/choose/leakage_limit.h"
#include "planning/choose/read_inputs.h"
#include "planning/explain/vary.h"

namespace tideline::app {
namespace {

// AAIoT's four devices. Its paper measures a Raspberry Pi 3, an i5-4210H, an i7-6700 and a GTX 1080, about 2, 30, 80 and 3000
// GFLOP/s on a network such as AlexNet; the host that is measured stands for the i7.
constexpr std::array<std::pair<const char*, double>, 4> kPaperDevices{
    {{"Raspberry Pi", 80.0 / 2}, {"mobile PC", 80.0 / 30}, {"desktop PC", 1}, {"server (GPU)", 80.0 / 3000}}};

struct SweepOptions : TaskSpec {
  std::string devices;
  std::string slowdown;
  std::string rtt = "0";
  std::string input_bytes;
  std::string table;
  std::string planner = "auto";
  std::string from = "10kbit/s";
  std::string to = "1Gbit/s";
  int points = 101;
  std::string out;
  std::string title;
  std::string vary;
  QuestionArguments question;
};

// An option's value, or the command line is refused.
template <typename T>
T value_of(const char* option, Result<T> value) {
  if (!value) CLI::refuse(option, value.error().message);
  return std::move(*value);
}

// What is changed, and from what to what: without --vary the bandwidth of every link.
Result<ParameterRange> range_of(const SweepOptions& options, const SiteNames& names) {
  if (!options.vary.empty()) return parse_range(options.vary, names);
  const ParameterRange range{{.kind = Parameter::Kind::kBandwidth},
                             value_of("--from", parse_bandwidth_bytes_per_s(options.from)),
                             value_of("--to", parse_bandwidth_bytes_per_s(options.to))};
  if (!(range.from > 0 && range.from < range.to)) CLI::refuse("--from", "must be above 0 and below --to");
  return range;
}

std::vector<double> factors_of(const std::string& text) {
  std::vector<double> factors;
  for (const std::string& part : split(text, ',')) {
    double factor = 0;
    const auto [end, status] = std::from_chars(part.data(), part.data() + part.size(), factor);
    if (status != std::errc() || end != part.data() + part.size() || !(factor > 0) || factor > 1e6)
      CLI::refuse("--slowdown", "expected factors above 0, such as 40,2.67,1,0.027; found " + printable(text));
    factors.push_back(factor);
  }
  return factors;
}

Result<Cluster> cluster_of(const Context& context, const SweepOptions& options) {
  if (!options.cluster.empty()) return open_cluster(context, options.cluster, {.name = options.source});
  Cluster cluster;
  for (const auto& [name, slowdown] : kPaperDevices)
    cluster.nodes.push_back({.name = name, .threads = options.inputs.model.threads, .slowdown = slowdown});
  if (!options.slowdown.empty()) {
    const std::vector<double> factors = factors_of(options.slowdown);
    const bool is_paper = factors.size() == kPaperDevices.size();
    cluster.nodes.clear();
    for (std::size_t i = 0; i < factors.size(); ++i)
      cluster.nodes.push_back({.name = is_paper ? kPaperDevices[i].first : fmt::format("device {}", i + 1),
                               .threads = options.inputs.model.threads,
                               .slowdown = factors[i]});
  }
  if (!options.devices.empty()) {
    const std::vector<std::string> names = split(options.devices, ',');
    if (names.size() != cluster.nodes.size())
      CLI::refuse("--devices",
                  fmt::format("names {} devices, but there are {} slowdown factors", names.size(), cluster.nodes.size()));
    for (std::size_t i = 0; i < names.size(); ++i) cluster.nodes[i].name = names[i];
  }
  const Millis rtt = value_of("--rtt", parse_duration(options.rtt));
  for (std::uint32_t i = 1; i < cluster.nodes.size(); ++i)
    cluster.links.push_back(
        {.from = static_cast<NodeId>(i - 1), .to = static_cast<NodeId>(i), .bytes_per_s = 1, .back_bytes_per_s = 1, .rtt = rtt});
  return cluster;
}

std::string model_note(const Cluster& cluster, const PlanInputs& inputs) {
  const Profile& profile = *inputs.by_node[0];
  std::string factors;
  for (const Node& node : cluster.nodes)
    factors += fmt::format("{}{} x{:.3g}", factors.empty() ? "" : ", ", node.name, node.slowdown);
  std::string rtt;
  bool is_zero = true;
  for (const Link& link : cluster.links) {
    rtt += fmt::format("{}{:g}", rtt.empty() ? "" : ", ", link.rtt.count());
    is_zero = is_zero && link.rtt.count() == 0;
  }
  return fmt::format(
      "{} measured on {} with {} thread{}: {}. Times scaled by: {}.\n"
      "Sends {} ({}); {}; all links have the swept bandwidth in both directions.",
      profile.model_name, profile.host, profile.threads, profile.threads == 1 ? "" : "s", format_millis(profile.whole), factors,
      inputs.input_name, format_bytes(profile.cuts[0].bytes), is_zero ? "no round-trip times" : "round trips of " + rtt + " ms");
}

// The model's file, or a network of the zoo written to one.
Result<std::optional<TempFolder>> from_zoo(PlanInputArguments& arguments) {
  std::string& model = arguments.model.model;
  if (model.empty() && arguments.profiles.empty()) model = "alexnet";
  std::optional<TempFolder> folder;
  if (model.empty() || std::filesystem::exists(model) || model.find_first_of("/.") != std::string::npos) return folder;
  TIDELINE_TRY(const std::string onnx, zoo_model(model, 1));
  TIDELINE_TRY(folder, TempFolder::make("tideline-sweep"));
  model = folder->path() + "/" + model + ".onnx";
  TIDELINE_CHECK_OK(write_file_atomic(model, onnx));
  return folder;
}

// The summary in a sentence, the figure, and the plans with the ranges where they are best.
Status write_sweep_page(const Context& context, const std::string& file, report::SweepFigure figure, const Variation& variation) {
  if (file.empty()) return {};
  report::Page page(figure.title);
  page.lead(summary_of(variation));
  // What the page says already.
  figure.title.clear();
  figure.subtitle.clear();
  page.figure(render(figure), "Placement and latency per request; shaded where a split is best");
  page.heading("Best plan by range");
  page.table(variation_table(variation));
  return write_page(context, file, std::move(page));
}

// `title`: instead of the figure's own, where the options name none.
Status print_variation(const Context& context, const SweepOptions& options, const Variation& variation, const std::string& title,
                       const std::string& note) {
  report::SweepFigure figure = variation_figure(variation);
  if (const std::string& name = options.title.empty() ? title : options.title; !name.empty()) figure.title = name;
  figure.note = note;
  if (!options.out.empty()) {
    TIDELINE_CHECK_OK(make_folders(options.out));
    TIDELINE_CHECK_OK(write_file_atomic(options.out + "/sweep.csv", variation_csv(variation)));
    TIDELINE_CHECK_OK(write_file_atomic(options.out + "/sweep.json", variation_json(variation) + "\n"));
    TIDELINE_CHECK_OK(write_file_atomic(options.out + "/sweep.svg", render(figure)));
  }
  TIDELINE_CHECK_OK(write_sweep_page(context, options.question.report, std::move(figure), variation));
  if (context.output == Output::kJson)
    fmt::print("{}\n", variation_json(variation, variation.is_sweep ? -1 : 1));
  else
    print_table(context, variation_table(variation));
  if (is_prose(context)) fmt::print("\n{}\n", summary_of(variation));
  if (!options.out.empty() && !context.quiet)
    fmt::print(stderr, "wrote {0}/sweep.svg, {0}/sweep.csv and {0}/sweep.json\n", options.out);
  return {};
}

Status sweep_model(const Context& context, const SweepOptions& options, PlanChoice choice, VaryOptions vary) {
  TIDELINE_TRY(Cluster idle, cluster_of(context, options));
  TIDELINE_TRY(vary.range, range_of(options, names_of(idle)));
  TIDELINE_TRY(choice.loads, loads_of(context, options.question, idle));
  PlanInputArguments arguments = options.inputs;
  TIDELINE_TRY(const auto folder, from_zoo(arguments));
  // A profile stands in for the model and its input.
  const Status used = arguments.profiles.empty() ? use_config_beside(caller_of(context), arguments.model)
                                                 : check_noise_is_used(arguments.model.model, arguments.model.config);
  if (!used) print_note(context, used.error().message);
  TIDELINE_TRY(const PlanAnswer ready, prepare_plan(choice, arguments, nullptr, idle, StepBar(context).control()));
  if (!options.input_bytes.empty()) {
    const Bytes bytes = value_of("--input-bytes", parse_bytes(options.input_bytes));
    for (const auto& profile : ready.inputs.profiles) profile->cuts[0].bytes = bytes;
  }
  PlanRequest request = ready.request(context.interrupted);
  request.cost.cluster = &idle;
  TIDELINE_TRY(const Variation variation, vary_model(request, choice.loads, vary, choice.planner, StepBar(context).control()));
  if (!context.quiet)
    for (const std::string& note : ready.inputs.notes) fmt::print(stderr, "note: {}\n", note);
  const Profile& profile = ready.profile();
  if (vary.is_sweep)
    return print_variation(context, options, variation, fmt::format("{}: placement by bandwidth", profile.model_name),
                           model_note(idle, ready.inputs));
  return print_variation(context, options, variation, "",
                         fmt::format("{}, measured on {}: {}. Everything else as in {}.", profile.model_name, profile.host,
                                     format_millis(profile.whole), std::filesystem::path(options.cluster).filename().string()));
}

Status sweep_table(const Context& context, const SweepOptions& options, PlanChoice choice, VaryOptions vary) {
  TIDELINE_TRY(const Table table, read_table(options.table));
  TIDELINE_TRY(vary.range, range_of(options, names_of(table)));
  TIDELINE_TRY(const std::vector<double> loads, loads_of(options.question, table.devices));
  if (choice.question.tolerance) CLI::refuse("--tolerance", "needs a MODEL: a table states the accuracy loss of its own codecs");
  TIDELINE_CHECK_OK(refuse_leakage_of_table(choice.question));
  TIDELINE_CHECK_OK(keep_blocks(choice.keep_on_source, ops_of(table), choice.question));
  TIDELINE_TRY(const Variation variation,
               vary_table(table, loads, choice.question, vary, choice.planner, StepBar(context).control()));
  const std::string file = std::filesystem::path(options.table).filename().string();
  const std::string note =
      vary.is_sweep
          ? fmt::format("Times of {}. All links have the swept bandwidth; the result returns over the same links.", file)
          : fmt::format("Everything else as in {}.", file);
  return print_variation(context, options, variation, "", note);
}

Status sweep(const Context& context, const SweepOptions& options) {
  const bool is_table = !options.table.empty();
  const bool has_model = !options.inputs.model.model.empty() || !options.inputs.profiles.empty() || !options.cluster.empty() ||
                         !options.slowdown.empty();
  if (!options.source.empty() && options.cluster.empty()) CLI::refuse("--source", "needs --cluster FILE");
  if (is_table && has_model) CLI::refuse("--table", "sweep either a MODEL or a --table, not both");
  if (is_table && !options.choice.result_to.empty())
    CLI::refuse("--result-to", "needs a MODEL: a table has its result_bytes, which may be 0");
  const VaryOptions vary{.range = {}, .points = options.points, .is_sweep = options.vary.empty()};
  if (!vary.is_sweep && !is_table && options.cluster.empty())
    CLI::refuse("--vary", "needs --cluster FILE or --table, whose parameter it varies");
  if (vary.is_sweep && (has_goals(options) || options.question.has_loads()))
    CLI::refuse("--vary",
                "the default bandwidth sweep optimises latency only: with --objective, --limit, --keep-on-source or --load, add "
                "--vary, as in --vary links:bandwidth=1..100Mbit/s");
  PlanChoice choice{.planner = options.planner, .result_to = options.choice.result_to, .question = options.choice.question};
  choice.keep_on_source = options.choice.keep_on_source;
  choice.counts_energy = !vary.is_sweep;
  return is_table ? sweep_table(context, options, choice, vary) : sweep_model(context, options, choice, vary);
}

}  // namespace

void add_sweep_command(CLI::App& app, Context& context) {
  CLI::App* command =
      app.add_subcommand("sweep", "Show how the best placement and its cost change with bandwidth or another parameter");
  const auto options = std::make_shared<SweepOptions>();
  add_model_options(*command, options->inputs.model);
  command->get_option("model")->required(false)->description("An .onnx file or a network from `tideline zoo` (default: alexnet)");
  command->add_option("--cluster", options->cluster, "Nodes with their slowdown, and round-trip times; bandwidths are swept")
      ->type_name("FILE");
  command
      ->add_option("--slowdown", options->slowdown,
                   "Slowdown factor of each device, from the sensor up (default: 40,2.67,1,0.0267, the paper's four devices)")
      ->type_name("F,F,..")
      ->excludes("--cluster");
  command->add_option("--devices", options->devices, "Device names")->type_name("NAME,..")->excludes("--cluster");
  command->add_option("--rtt", options->rtt, "Round-trip time of every link")
      ->capture_default_str()
      ->type_name("TIME")
      ->excludes("--cluster");
  command
      ->add_option("--input-bytes", options->input_bytes,
                   "Override the size of the input that is sent when everything is offloaded")
      ->type_name("SIZE");
  options->entry = kAtPlan;
  add_task_options(*command, *options,
                   {"--profile", "--measure-here", "--profile-out", "--profile-time", "--source", "--result-to"});
  command->add_option("--table", options->table, "Sweep a table of measured times instead (docs/internals/formats/table.md)")
      ->type_name("FILE");
  command->add_option("--planner", options->planner, "One of " + planner_names())->type_name("NAME");
  command->add_option("--from", options->from, "Lowest bandwidth")->type_name("RATE")->capture_default_str();
  command->add_option("--to", options->to, "Highest bandwidth")->type_name("RATE")->capture_default_str();
  command
      ->add_option("--vary", options->vary,
                   "Sweep this parameter of --cluster or --table instead of all bandwidths, and compare with the current plan: "
                   "link:A-B:bandwidth, link:A-B:rtt, links:bandwidth, node:N:slowdown, load:N, deadline, limit:energy, ...")
      ->type_name("WHAT=FROM..TO")
      ->excludes("--from")
      ->excludes("--to");
  add_task_options(*command, *options, {"--objective", "--tolerance", "--limit", "--leakage-file", "--keep-on-source"});
  add_load_option(*command, options->question);
  command->add_option("--points", options->points, "Number of points, evenly spaced on a logarithmic axis")
      ->check(CLI::Range(2, static_cast<int>(limits::kSweepPointsMax)))
      ->capture_default_str();
  command->add_option("--out", options->out, "Folder for sweep.svg, sweep.csv and sweep.json")->type_name("DIR");
  add_report_option(*command, options->question.report, "placement and cost over the swept parameter");
  command->add_option("--title", options->title, "Title of the figure");
  add_output_option(*command, context, true);
  command->footer(
      "Without a cluster, four devices stand for AAIoT's: this host is the desktop PC (i7-6700, about 80 GFLOP/s), a Raspberry "
      "Pi 3\n"
      "is 40 times slower, the mobile PC 2.67 times, and the server's GPU 37.5 times faster (2, 30, 80 and 3000 GFLOP/s).\n\n"
      "Examples:\n"
      "  tideline sweep --out figures  # AAIoT's Figure 3 on the zoo's AlexNet\n"
      "  tideline sweep det.onnx --config ocr.yaml --input photo.jpg --cluster home.yaml --out figures\n"
      "  tideline sweep squeezenet --slowdown 8,2,1 --devices camera,gateway,server --rtt 4ms\n"
      "  tideline sweep --table examples/tables/alexnet.json --from 1Mbit/s --to 1Gbit/s --points 31\n"
      "  tideline sweep --profile det.profile.json --cluster home.yaml --vary link:camera-gateway:bandwidth=1..100Mbit/s\n"
      "  tideline sweep --profile det.profile.json --cluster home.yaml --vary load:server=0..0.9 --out figures\n"
      "  tideline sweep --table examples/tables/site.json --vary deadline=20..500ms --objective energy -o csv");
  add_trust_option(*command, context);
  on_run(*command, context, [&context, options]() -> Status {
    TIDELINE_CHECK_OK(fetch_model(context, options->inputs.model.model));
    return sweep(context, *options);
  });
}

}  // namespace tideline::app
