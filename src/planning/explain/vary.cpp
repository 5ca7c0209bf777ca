#include "planning/explain/vary.h"

#include <algorithm>
#include <cmath>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/limits.h"
#include "core/base/units.h"
#include "core/report/svg.h"
#include "core/report/table.h"
#include "planning/planner/scenarios.h"

namespace tideline {
namespace {

// As fast both ways, and no faster than any other: from here on a bandwidth is every link's.
template <typename Site>
Site with_equal_links(Site site) {
  for (auto& link : site.links) link.bytes_per_s = link.back_bytes_per_s = 1;
  return site;
}

Result<std::vector<double>> vary_values(const VaryOptions& options) {
  const ParameterRange& range = options.range;
  if (options.points < 2 || options.points > limits::kSweepPointsMax)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--points must be 2 to {}", limits::kSweepPointsMax)};
  if (!(range.from < range.to)) return Error{ErrorCode::kInvalidArgument, "the end of a sweep must be above its start"};
  const bool is_log = options.is_sweep || is_logarithmic(range);
  std::vector<double> values;
  for (int i = 0; i < options.points; ++i) {
    const double share = static_cast<double>(i) / (options.points - 1);
    values.push_back(is_log ? range.from * std::pow(range.to / range.from, share) : range.from + share * (range.to - range.from));
    // The digits that its files always had.
    if (options.is_sweep) values.back() = range.from * std::exp(std::log(range.to / range.from) / (options.points - 1) * i);
  }
  values.back() = range.to;
  return values;
}

// "everything on server"; "camera 0-3 | server 4-9", in a sweep "camera: c1 .. p1 | server: c2 .. f7".
std::string placement_text(const Variation& variation, const std::vector<std::uint32_t>& device) {
  const std::vector<std::string>& nodes = variation.names.nodes;
  std::string text;
  for (std::size_t first = 0; first < device.size();) {
    std::size_t last = first;
    while (last + 1 < device.size() && device[last + 1] == device[first]) ++last;
    if (first == 0 && last + 1 == device.size()) return "everything on " + nodes[device[0]];
    text += (text.empty() ? "" : " | ") + nodes[device[first]];
    text += variation.is_sweep ? ": " + variation.layers[first] : fmt::format(" {}-{}", first, last);
    if (variation.is_sweep && last > first) text += " .. " + variation.layers[last];
    first = last + 1;
  }
  return text;
}

// The node of each block or op that runs.
std::vector<std::uint32_t> devices_of(const SiteNames& names, const Candidate& plan) {
  std::vector<std::uint32_t> devices;
  for (const PlanSegment& segment : plan.plan.segments)
    devices.resize(
        segment.last_block + 1,
        static_cast<std::uint32_t>(std::find(names.nodes.begin(), names.nodes.end(), segment.node) - names.nodes.begin()));
  return devices;
}

Result<Variation> vary(const Scenarios& scenarios, const VaryOptions& options, const std::string& planner,
                       const Control& control) {
  TIDELINE_TRY(const std::vector<double> values, vary_values(options));
  const Parameter& parameter = options.range.parameter;
  const Question& question = scenarios.question;
  const Objective objective = question.objective;
  Variation variation{.parameter = parameter,
                      .names = scenarios.names,
                      .objective = objective,
                      .layers = scenarios.layers,
                      .now = scenarios.now(parameter),
                      .is_sweep = options.is_sweep};
  const auto text_of = [&](const Candidate& plan) {
    return placement_text(variation, devices_of(variation.names, plan)) +
           (plan.walk && plan.plan.exit ? fmt::format(", exit {}", *plan.plan.exit) : "");
  };
  std::optional<Candidate> nominal;
  if (!options.is_sweep) {
    auto now = scenarios.best({}, question, planner);
    if (!now && now.error().code != ErrorCode::kInfeasible) return now.error();
    if (now) nominal = std::move(*now);
  }
  if (nominal) variation.nominal_plan = text_of(*nominal);
  for (const double value : values) {
    TIDELINE_CHECK_OK(control.check());
    const Scenarios::At at{{parameter, value}};
    VariationPoint point{.at = value};
    const auto chosen = scenarios.best(at, question, planner);
    if (!chosen && (options.is_sweep || chosen.error().code != ErrorCode::kInfeasible)) return chosen.error();
    if (chosen) {
      variation.planner = chosen->plan.planner;
      point.plan = text_of(*chosen);
      point.device = devices_of(variation.names, *chosen);
      point.best = chosen->values.of(objective);
    }
    point.device.resize(variation.layers.size(), report::kNoDevice);
    if (nominal)
      if (const auto there = scenarios.cost(at, *nominal);
          there && keeps_limits(with_parameter(question, parameter, value), *there))
        point.nominal = there->of(objective);
    point.single.assign(variation.names.nodes.size(), VariationPoint::kNone);
    TIDELINE_TRY(const std::vector<Candidate> natives, scenarios.natives(at, question));
    for (const Candidate& native : natives)
      if (native.ruled_out.empty()) point.single[devices_of(variation.names, native)[0]] = native.values.of(objective);
    variation.points.push_back(std::move(point));
    control.report({"sweep", variation.points.size(), values.size(), ""});
  }
  return variation;
}

std::string csv_unit(const Parameter& parameter) {
  const std::string_view unit = unit_of(parameter);
  if (unit == "bit/s") return "bit_s";
  if (unit == "B") return "bytes";
  return unit == "J" ? "j" : std::string(unit);
}

double share_lost(const Variation& variation, const VariationPoint& point) {
  const double lost = point.regret(variation.objective);
  return std::isfinite(lost) && lost > 0 ? lost / std::max(std::abs(point.best), 1e-300) : 0;
}

}  // namespace

bool is_logarithmic(const ParameterRange& range) {
  return range.from > 0 && range.to / range.from >= 4 && range.parameter.kind != Parameter::Kind::kLoad;
}

Result<Variation> vary_model(const PlanRequest& idle, const std::vector<double>& loads, const VaryOptions& options,
                             const std::string& planner, const Control& control) {
  const Cluster site = options.is_sweep ? with_equal_links(*idle.cost.cluster) : *idle.cost.cluster;
  PlanRequest request = idle;
  request.cost.cluster = &site;
  return vary(*scenarios_of(request, loads), options, planner, control);
}

Result<Variation> vary_table(const Table& given, const std::vector<double>& loads, const Question& question,
                             const VaryOptions& options, const std::string& planner, const Control& control) {
  const bool is_plain = loads.empty() && options.range.parameter.kind != Parameter::Kind::kLimit &&
                        question.objective == Objective::kLatency && !question.limits.any() && !question.keep_on_source;
  Table idle = is_plain ? given : version_2(given);
  if (options.is_sweep) {
    idle = with_equal_links(std::move(idle));
    idle.exits.clear();  // every layer has a device
  }
  return vary(*scenarios_of(idle, loads, question, control.cancel), options, planner, control);
}

std::vector<VariationStretch> stretches(const Variation& variation) {
  std::vector<VariationStretch> list;
  for (std::size_t i = 0; i < variation.points.size(); ++i) {
    if (i > 0 && variation.points[i].plan == variation.points[i - 1].plan)
      list.back().last = i;
    else
      list.push_back({i, i});
  }
  return list;
}

const VariationPoint* worst_point(const Variation& variation) {
  const VariationPoint* worst = nullptr;
  for (const VariationPoint& point : variation.points) {
    const double lost = share_lost(variation, point);
    if (lost > 1e-9 && (worst == nullptr || lost > share_lost(variation, *worst))) worst = &point;
  }
  return worst;
}

bool splits(const VariationPoint& point) {
  return std::any_of(point.device.begin(), point.device.end(), [&](std::uint32_t device) { return device != point.device[0]; });
}

double best_single(const VariationPoint& point) {
  double best = VariationPoint::kNone;
  for (const double single : point.single) best = std::fmin(best, single);
  return best;
}

namespace {

// Where the split gains most over the best single device.
std::string greatest_gain(const Variation& variation) {
  const VariationPoint* most = nullptr;
  const auto gain = [](const VariationPoint& point) { return best_single(point) / point.best; };
  for (const VariationPoint& point : variation.points)
    if (splits(point) && (most == nullptr || gain(point) > gain(*most))) most = &point;
  if (most == nullptr) return "No split is ever best here: one device does everything at each bandwidth.";
  return fmt::format("Splitting gains most at {}: {} instead of {} on the best single device ({:.2f} times faster).",
                     format_bandwidth(most->at), format_millis(Millis{most->best}), format_millis(Millis{best_single(*most)}),
                     gain(*most));
}

}  // namespace

std::string summary_of(const Variation& variation) {
  if (variation.is_sweep) return greatest_gain(variation);
  if (variation.nominal_plan.empty()) return "No plan meets the current limits.";
  const std::string now = variation.now ? format_value(variation.parameter, *variation.now) : "no such limit";
  const std::string plan = fmt::format("The current plan ({}: {})", now, variation.nominal_plan);
  const auto broken = std::count_if(variation.points.begin(), variation.points.end(), [](const VariationPoint& point) {
    return std::isfinite(point.best) && !std::isfinite(point.nominal);
  });
  const std::string breaks =
      broken > 0 ? fmt::format(" It exceeds a limit at {} of {} values.", broken, variation.points.size()) : "";
  const VariationPoint* worst = worst_point(variation);
  if (worst == nullptr) return plan + " stays the best wherever it is feasible." + breaks;
  return fmt::format("{} costs most at {}: {} instead of {} ({:.2f} times).{}", plan,
                     format_value(variation.parameter, worst->at), format_value(variation.objective, worst->nominal),
                     format_value(variation.objective, worst->best), worst->nominal / worst->best, breaks);
}

report::Table variation_table(const Variation& variation) {
  const bool is_sweep = variation.is_sweep;
  const std::string key(key_of(variation.objective));
  const std::string unit = is_sweep ? "_bit_s" : " " + std::string(unit_of(variation.parameter));
  report::Table table(
      {{"from", "from" + unit},
       {"to", "to" + unit},
       {fmt::format("{} at start", to_string(variation.objective)), key + "_from"},
       {"at end", key + "_to"},
       {is_sweep ? "best single at end" : "current plan at end", is_sweep ? "best_single_ms" : "nominal_" + key + "_to"},
       {is_sweep ? "placement" : "plan", is_sweep ? "placement" : "plan", report::Table::kLeft}});
  const auto at = [&](double value) {
    return report::Table::Cell(format_value(variation.parameter, value), unit_factor(variation.parameter) * value);
  };
  const auto cost = [&](double value) {
    return report::Table::Cell(std::isfinite(value) ? format_value(variation.objective, value) : "-", value);
  };
  for (const VariationStretch& stretch : stretches(variation)) {
    const VariationPoint& first = variation.points[stretch.first];
    const VariationPoint& last = variation.points[stretch.last];
    table.add({at(first.at), at(last.at), cost(first.best), cost(last.best), cost(is_sweep ? best_single(last) : last.nominal),
               first.plan.empty() ? "no plan meets the limits" : first.plan});
  }
  return table;
}

std::string variation_csv(const Variation& variation) {
  const bool is_sweep = variation.is_sweep;
  const std::string key(key_of(variation.objective));
  std::string csv = is_sweep ? "bandwidth_bit_s,latency_ms,best_single_ms,is_split"
                             : fmt::format("value_{0},best_{1},nominal_{1},regret_{1},plan", csv_unit(variation.parameter), key);
  const std::string single_of = is_sweep ? "single_ms " : "single_" + key + " ";
  for (const std::string& node : variation.names.nodes) csv += "," + report::csv_field(single_of + node);
  for (const std::string& layer : variation.layers) csv += "," + report::csv_field("device of " + layer);
  csv += "\n";
  const auto number = [](double value) { return std::isfinite(value) ? fmt::format("{:.9g}", value) : std::string(); };
  for (const VariationPoint& point : variation.points) {
    csv += fmt::format("{:.9g},{},", unit_factor(variation.parameter) * point.at, number(point.best));
    csv += is_sweep ? fmt::format("{},{}", number(best_single(point)), splits(point) ? 1 : 0)
                    : fmt::format("{},{},{}", number(point.nominal), number(point.regret(variation.objective)),
                                  report::csv_field(point.plan));
    for (const double single : point.single) csv += "," + number(single);
    for (const std::uint32_t device : point.device)
      csv += "," + (device == report::kNoDevice ? std::string() : report::csv_field(variation.names.nodes[device]));
    csv += "\n";
  }
  return csv;
}

std::string variation_json(const Variation& variation, int indent) {
  using Json = nlohmann::ordered_json;
  const auto number = [](double value) { return std::isfinite(value) ? Json(value) : Json(nullptr); };
  const double factor = unit_factor(variation.parameter);
  const bool is_sweep = variation.is_sweep;
  Json json = Json::object();
  if (!is_sweep)
    json = {{"parameter", variation.name()},
            {"unit", unit_of(variation.parameter)},
            {"now", variation.now ? Json(factor * *variation.now) : Json(nullptr)},
            {"objective", to_string(variation.objective)},
            {"objective_key", key_of(variation.objective)}};
  json["planner"] = variation.planner;
  if (!is_sweep) {
    json["nominal_plan"] = variation.nominal_plan;
    json["summary"] = summary_of(variation);
  }
  json["devices"] = variation.names.nodes;
  json["layers"] = variation.layers;
  json["points"] = Json::array();
  for (const VariationPoint& point : variation.points) {
    Json devices = Json::array();
    for (const std::uint32_t device : point.device) devices.push_back(device == report::kNoDevice ? Json(nullptr) : Json(device));
    Json singles = Json::array();
    for (const double single : point.single) singles.push_back(number(single));
    if (is_sweep)
      json["points"].push_back({{"bandwidth_bit_s", factor * point.at},
                                {"latency_ms", point.best},
                                {"is_split", splits(point)},
                                {"device", std::move(devices)},
                                {"single_ms", std::move(singles)}});
    else
      json["points"].push_back({{"value", factor * point.at},
                                {"plan", point.plan.empty() ? Json(nullptr) : Json(point.plan)},
                                {"best", number(point.best)},
                                {"nominal", number(point.nominal)},
                                {"regret", number(point.regret(variation.objective))},
                                {"single", std::move(singles)},
                                {"device", std::move(devices)}});
  }
  return json.dump(indent, ' ', false, Json::error_handler_t::replace);
}

namespace {

std::vector<double> ticks_of(double from, double to, bool is_log) {
  std::vector<double> ticks;
  if (!is_log) {
    for (const double tick : report::round_ticks(from, to, 5))
      if (tick >= from - 1e-12 && tick <= to + 1e-12) ticks.push_back(tick);
    return ticks;
  }
  // 1, 2 and 5 times powers of ten, as many as there is room for.
  for (const std::vector<double>& steps : {std::vector<double>{1, 2, 5}, {1, 3}, {1}}) {
    ticks.clear();
    for (double power = std::pow(10.0, std::floor(std::log10(from))); power <= to; power *= 10)
      for (const double step : steps)
        if (step * power >= from * (1 - 1e-9) && step * power <= to * (1 + 1e-9)) ticks.push_back(step * power);
    if (ticks.size() <= 7) break;
  }
  return ticks;
}

}  // namespace

report::SweepFigure variation_figure(const Variation& variation) {
  const ParameterRange range{variation.parameter, variation.points.front().at, variation.points.back().at};
  const bool is_energy = variation.objective == Objective::kEnergy;
  const double scale = is_energy ? 1e3 : 1;
  report::SweepFigure figure{
      .title = "Placement by " + (variation.is_sweep ? "bandwidth" : variation.name()),
      .subtitle = summary_of(variation),
      .devices = variation.names.nodes,
      .layers = variation.layers,
      .planned_name = variation.is_sweep && variation.planner == "native" ? "best single device"
                                                                          : fmt::format("planned ({})", variation.planner),
      .x_label = variation.is_sweep ? "bandwidth of every link" : variation.name(),
      .y_title = variation.objective == Objective::kLatency ? "Response time" : std::string(to_string(variation.objective)),
      .x_is_log = variation.is_sweep || is_logarithmic(range),
      .now = variation.is_sweep ? std::nullopt : variation.now};
  switch (variation.objective) {
    case Objective::kLatency:
    case Objective::kPeriod: break;
    case Objective::kEnergy: figure.y_unit = "mJ"; break;
    case Objective::kUpload: figure.y_unit = "B"; break;
    case Objective::kAccuracy: figure.y_unit = ""; break;
  }
  // Without marks it has decades.
  const double factor = unit_factor(variation.parameter);
  if (!variation.is_sweep)
    for (const double tick : ticks_of(factor * range.from, factor * range.to, figure.x_is_log))
      figure.x_ticks.emplace_back(tick / factor, format_value(variation.parameter, tick / factor));
  for (const VariationPoint& point : variation.points) {
    report::SweepPoint drawn{.x = point.at, .device = point.device, .value = scale * point.best, .single = point.single};
    for (double& single : drawn.single) single *= scale;
    drawn.nominal = scale * point.nominal;
    figure.points.push_back(std::move(drawn));
  }
  return figure;
}

}  // namespace tideline
