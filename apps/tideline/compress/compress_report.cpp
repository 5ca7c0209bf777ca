#include "compress_report.h"

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>

#include <fmt/ranges.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "models/load/measured_weights.h"
#include "models/model/model.h"

namespace tideline::app {
namespace {

using compression::Measure;
using compression::Outcome;
using compression::Trial;

// Of the layers that are kept for one reason; JSON has all.
constexpr std::size_t kKeptNamesShown = 6;

std::string share_text(double share) { return fmt::format("{:.2f} %", 100 * share); }
std::string mean_bytes_text(double bytes) { return format_bytes(static_cast<Bytes>(std::llround(bytes))); }
std::string file_name_of(const std::string& path) { return std::filesystem::path(path).filename().string(); }
std::string_view accuracy_word(const Outcome& outcome) {
  return outcome.measure() == Measure::kLabels ? "accuracy" : "agreement";
}

std::string_view meaning_of(Measure measure) {
  switch (measure) {
    case Measure::kLabels: return "the share of correct top classes";
    case Measure::kTopClass: return "the share of top classes that equal the original's";
    case Measure::kBoxes: return "the share of both models' boxes that match";
    case Measure::kMasks: return "the mean intersection over union of the masks";
    case Measure::kCosine: return "the mean cosine of the embeddings";
    case Measure::kText: return "1 minus the character error rate";
    case Measure::kOutputs: break;
  }
  return "1 minus the relative RMS error of the outputs";
}

std::string measure_text(const Outcome& outcome) {
  const compression::PartVerdict& worst = outcome.parts.front();
  const std::string which = outcome.parts.size() > 1
                                ? fmt::format(" for '{}', the worst of {} outputs", printable(worst.name), outcome.parts.size())
                                : "";
  return fmt::format(
      "{} is {}{}, on {} held-out samples.\nThe 95 % interval of the loss is {:.2f} to {:.2f} points. Time is for one thread of "
      "this machine.",
      worst.measure == Measure::kLabels ? "Accuracy" : "Agreement", meaning_of(worst.measure), which, outcome.held_out_samples,
      100 * worst.least_loss, 100 * worst.most_loss);
}

report::Table before_and_after(const compression::Request& request, const Outcome& outcome, const std::string& out) {
  report::Table table({{"model", "model", report::Table::kLeft},
                       {"file", "file_bytes"},
                       {"FLOPs", "flops"},
                       {"time", "time_ms"},
                       {std::string(accuracy_word(outcome)), "accuracy"}});
  for (const auto& [path, figures] : {std::pair{request.model.model, outcome.before}, {out, outcome.after}}) {
    const auto flops = static_cast<double>(figures.flops);
    table.add({file_name_of(path),
               {format_bytes(figures.file_bytes), static_cast<double>(figures.file_bytes)},
               {format_count(flops), flops},
               {format_millis(figures.time), figures.time.count()},
               {share_text(figures.accuracy), figures.accuracy}});
  }
  return table;
}

std::string summary_text(const Outcome& outcome) {
  const double ratio = static_cast<double>(outcome.before.file_bytes) / static_cast<double>(outcome.after.file_bytes);
  const std::string size =
      ratio >= 1.05 ? fmt::format("{:.1f} times smaller", ratio) : fmt::format("{:.2f} of the size", 1 / ratio);
  std::string text = fmt::format("The file is {}, takes {:.2f} of the time, and {} {:.2f} points of {}.", size,
                                 outcome.after.time / outcome.before.time, outcome.loss() < 0 ? "gains" : "loses",
                                 100 * std::abs(outcome.loss()), accuracy_word(outcome));
  if (!outcome.cut) return text;
  text += fmt::format(" Its cut at '{}' takes {} with {}", printable(outcome.cut->tensor), mean_bytes_text(outcome.cut_bytes),
                      outcome.cut->codec);
  return text + (outcome.input_bytes > 0 ? fmt::format("; an input file takes {}.", mean_bytes_text(outcome.input_bytes)) : ".");
}

std::vector<std::string> method_lines(const Outcome& outcome) {
  std::vector<std::string> lines;
  for (const compression::AppliedMethod& applied : outcome.applied) {
    lines.push_back(fmt::format("{}: {}; {} layer{} changed", applied.method, printable(applied.setting, 400),
                                applied.changed_layers, applied.changed_layers == 1 ? "" : "s"));
    std::map<std::string, std::vector<std::string>> by_reason;
    for (const compression::KeptLayer& layer : applied.kept) by_reason[layer.reason].push_back(printable(layer.name));
    for (const auto& [reason, names] : by_reason) {
      const std::size_t shown = std::min(names.size(), kKeptNamesShown);
      lines.push_back(fmt::format("{} kept {}{}: {}", applied.method, fmt::join(std::span(names).first(shown), ", "),
                                  shown < names.size() ? fmt::format(" and {} more", names.size() - shown) : "",
                                  printable(reason, 400)));
    }
  }
  return lines;
}

nlohmann::json figures_json(const compression::Figures& figures) {
  return {{"file_bytes", figures.file_bytes},
          {"flops", figures.flops},
          {"time_ms", figures.time.count()},
          {"accuracy", figures.accuracy}};
}

nlohmann::json compression_json(const compression::Request& request, const Outcome& outcome, const std::string& out) {
  using nlohmann::json;
  json methods = json::array(), trials = json::array(), outputs = json::array(), cut;
  for (const compression::PartVerdict& part : outcome.parts)
    outputs.push_back({{"name", part.name},
                       {"measure", to_string(part.measure)},
                       {"accuracy", part.accuracy},
                       {"loss_interval", {part.least_loss, part.most_loss}}});
  for (const compression::AppliedMethod& applied : outcome.applied) {
    json kept = json::array();
    for (const compression::KeptLayer& layer : applied.kept) kept.push_back({{"layer", layer.name}, {"reason", layer.reason}});
    methods.push_back(
        {{"method", applied.method}, {"setting", applied.setting}, {"changed_layers", applied.changed_layers}, {"kept", kept}});
  }
  for (const Trial& trial : outcome.trials)
    trials.push_back({{"method", trial.method},
                      {"setting", trial.setting},
                      {"file_bytes", trial.file_bytes},
                      {"accuracy", trial.verdict.accuracy},
                      {"cut_bytes", trial.verdict.cut_bytes ? json(*trial.verdict.cut_bytes) : json()},
                      {"chosen", trial.is_chosen}});
  if (outcome.cut) cut = {{"tensor", outcome.cut->tensor}, {"codec", outcome.cut->codec}, {"bytes", outcome.cut_bytes}};
  return {{"ok", outcome.is_within_limit},
          {"out", out},
          {"measure", to_string(outcome.measure())},
          {"usable", outcome.is_usable},
          {"outputs", outputs},
          {"training_samples", outcome.training_samples},
          {"held_out_samples", outcome.held_out_samples},
          {"before", figures_json(outcome.before)},
          {"after", figures_json(outcome.after)},
          {"loss", outcome.loss()},
          {"loss_interval", outputs[0]["loss_interval"]},
          {"confirmed_loss", outcome.confirmed_loss},
          {"max_loss", request.max_loss ? json(*request.max_loss) : json()},
          {"variant_accuracy", outcome.variant_accuracy},
          {"cut", cut},
          {"methods", methods},
          {"trials", trials},
          {"notes", outcome.notes}};
}

// Accuracy against what the method makes small: the coded cut where its trials have one, otherwise the file.
std::string trade_off_figure(const compression::Request& request, const Outcome& outcome, const std::string& method) {
  std::vector<const Trial*> trials;
  for (const Trial& trial : outcome.trials)
    if (trial.method == method) trials.push_back(&trial);
  const bool by_cut =
      std::ranges::any_of(trials, [&](const Trial* trial) { return trial->verdict.cut_bytes != trials[0]->verdict.cut_bytes; }) ||
      (trials[0]->verdict.cut_bytes && method == outcome.trials[0].method);
  const auto kilobytes = [&](const Trial& trial) {
    return (by_cut ? trial.verdict.cut_bytes.value_or(0) : static_cast<double>(trial.file_bytes)) / 1000;
  };
  report::LineChart chart{.title = fmt::format("{}: {} against size", method, accuracy_word(outcome)),
                          .x = {.label = by_cut ? "coded cut (kB)" : "file (kB)", .min = 0},
                          .y = {.label = fmt::format("{} (%)", accuracy_word(outcome))}};
  report::Line tried{.name = "settings tried", .emphasis = report::Emphasis::kStrong};
  for (const Trial* trial : trials) {
    tried.points.push_back({kilobytes(*trial), 100 * trial->verdict.accuracy});
    if (trial->is_chosen) chart.marks.push_back({kilobytes(*trial), "chosen"});
  }
  std::ranges::sort(tried.points, {}, &report::Point::x);
  const double original = (by_cut ? outcome.input_bytes : static_cast<double>(outcome.before.file_bytes)) / 1000;
  const double right = std::max(original, tried.points.back().x);
  chart.lines.push_back(std::move(tried));
  if (original > 0)
    chart.lines.push_back({.name = by_cut ? "input file" : "original", .points = {{original, 100 * outcome.before.accuracy}}});
  if (request.max_loss) {
    const auto stage = std::ranges::find(request.recipe, std::string_view(method),
                                         [](const compression::Stage& each) { return each.method->name; });
    const double share = static_cast<double>(stage - request.recipe.begin() + 1) / static_cast<double>(request.recipe.size());
    const double least = 100 * (outcome.before.accuracy - share * *request.max_loss);
    chart.lines.push_back({.name = "limit", .points = {{0, least}, {right, least}}, .emphasis = report::Emphasis::kBound});
  }
  return render(chart);
}

report::Table trial_table(const Outcome& outcome) {
  report::Table table({{"method", "method", report::Table::kLeft},
                       {"setting", "setting", report::Table::kLeft},
                       {"file", "file_bytes"},
                       {outcome.cut ? "coded cut" : "", "cut_bytes"},
                       {std::string(accuracy_word(outcome)), "accuracy"},
                       {"", "chosen", report::Table::kLeft}});
  for (const Trial& trial : outcome.trials)
    table.add({trial.method, trial.setting, format_bytes(trial.file_bytes),
               trial.verdict.cut_bytes ? mean_bytes_text(*trial.verdict.cut_bytes) : "", share_text(trial.verdict.accuracy),
               trial.is_chosen ? "chosen" : ""});
  return table;
}

}  // namespace

std::string trial_text(const Trial& trial) {
  return fmt::format("tried {} ({}): {}{}, {}", trial.method, printable(trial.setting, 400), format_bytes(trial.file_bytes),
                     trial.verdict.cut_bytes ? ", cut " + mean_bytes_text(*trial.verdict.cut_bytes) : "",
                     share_text(trial.verdict.accuracy));
}

std::string missed_limit_text(const compression::Request& request, const Outcome& outcome, const std::string& out) {
  if (!request.max_loss) {
    const double deviation = std::ranges::max(outcome.parts, {}, &compression::PartVerdict::deviation_loss).deviation_loss;
    return fmt::format("{} is unusable: it loses {:.2f} points of {}{}. Use --max-loss to limit the loss, or to accept it",
                       printable(out, 400), 100 * outcome.loss(), accuracy_word(outcome),
                       deviation > 2 * outcome.loss()
                           ? fmt::format(", and errs by {:.0f} % of its values' standard deviation", 100 * deviation)
                           : "");
  }
  if (outcome.loss() <= *request.max_loss)
    return fmt::format(
        "{} held-out samples cannot confirm --max-loss {:g}%: {} loses {:.2f} points on them, and may lose {:.2f}. Give more "
        "samples",
        outcome.held_out_samples, 100 * *request.max_loss, printable(out, 400), 100 * outcome.loss(),
        100 * outcome.confirmed_loss);
  return fmt::format("no setting stays within --max-loss {:g}%; {} is the best result found, and loses {:.2f} points",
                     100 * *request.max_loss, printable(out, 400), 100 * outcome.loss());
}

void print_compression(const Context& context, const compression::Request& request, const Outcome& outcome,
                       const std::string& out) {
  if (!context.quiet)
    for (const std::string& note : outcome.notes) fmt::print(stderr, "note: {}\n", printable(note, kMessageBytesMax));
  if (context.output == Output::kJson) {
    fmt::print("{}\n", compression_json(request, outcome, out).dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
    return;
  }
  print_table(context, before_and_after(request, outcome, out));
  if (!is_prose(context)) return;
  fmt::print("\n{}\n{}\n{}\n", summary_text(outcome), measure_text(outcome), fmt::join(method_lines(outcome), "\n"));
  if (!outcome.is_usable) return;
  std::vector<std::string_view> names;
  for (const compression::AppliedMethod& applied : outcome.applied) names.push_back(applied.method);
  const std::string quoted = nlohmann::json(file_name_of(out)).dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
  if (const Result<Model> original = Model::load(request.model.model))
    fmt::print("To have the variant refused after retraining, set in the original's model.yaml:\n  {}",
               measured_weights_line(original->sha256()));
  const bool is_quicker = outcome.cut || outcome.after.time < outcome.before.time;
  fmt::print(
      "As a variant{} in the original's model.yaml, with the accuracy that the samples confirm:\n  variants: [{{name: {}, model: "
      "{}, accuracy: {:.4f}}}]\n",
      is_quicker ? "" : " that saves memory but no time,", fmt::join(names, "-"), printable(quoted, 400),
      outcome.variant_accuracy);
}

report::Page compression_page(const compression::Request& request, const Outcome& outcome, const std::string& out) {
  report::Page page("Compression of " + file_name_of(request.model.model));
  page.lead(summary_text(outcome));
  if (!outcome.is_usable)
    page.paragraph((request.max_loss ? "The limit is missed: " : "") + missed_limit_text(request, outcome, file_name_of(out)) +
                   ".");
  page.table(before_and_after(request, outcome, out));
  page.paragraph(measure_text(outcome));
  page.list(method_lines(outcome));
  page.list(outcome.notes);
  page.heading("Trade-off");
  for (const compression::AppliedMethod& applied : outcome.applied)
    page.figure(trade_off_figure(request, outcome, applied.method));
  page.table(trial_table(outcome));
  return page;
}

}  // namespace tideline::app
