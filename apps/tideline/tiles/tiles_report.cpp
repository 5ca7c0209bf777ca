#include "tiles_report.h"

#include <algorithm>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "core/report/table.h"

namespace tideline::app {
namespace {

constexpr std::size_t kFailureBytesShown = 200;

Bytes weight_bytes_of(const TilingDetails::Layer::Part& part) { return sizeof(float) * part.neurons * part.inputs; }

}  // namespace

void print_tiles_verdict(const Context& context, const Verification& verification) {
  if (!is_prose(context) || !verification.done) return;
  const Difference& difference = verification.difference;
  if (difference.is_identical)
    fmt::print("\nThe results match the unsplit model bit for bit.\n");
  else if (verification.holds())
    fmt::print("\nThe results match the unsplit model within {:.2g} of the largest value.\n", difference.relative);
  else
    fmt::print("\nThe results DIFFER from the unsplit model by {:.2g} of the largest value.\n", difference.relative);
}

void add_tiles_verdict(const Verification& verification, nlohmann::json& json) {
  if (!verification.done) return;
  json["verified"] = verification.holds();
  json["bit_identical"] = verification.difference.is_identical;
  json["max_rel_diff"] = verification.difference.relative;
}

void TilesReport::add(const InferResponse& response) {
  const auto* details = std::any_cast<TilingDetails>(&response.details);
  // A gate at the source has returned it.
  if (details == nullptr) return;
  last_ = *details;
  ++frames_;
  sum_.taken_over += last_.taken_over;
  sum_.shared += last_.shared;
  sum_.work += last_.work;
  sum_.restarts += last_.restarts;
  sum_.nodes.resize(last_.nodes.size());
  failures_.resize(last_.nodes.size());
  for (std::size_t i = 0; i < last_.nodes.size(); ++i) {
    sum_.nodes[i].tiles += last_.nodes[i].tiles;
    sum_.nodes[i].busy += last_.nodes[i].busy;
    for (const MissingNode& missing : response.missing)
      if (missing.node == last_.nodes[i].node) failures_[i] = missing.why;
  }
  if (!kept_.next(latencies_ms_, divided_ms_, neurons_ms_)) return;
  Millis in_neurons{0};
  for (const TilingDetails::Layer& layer : last_.layers) in_neurons += layer.time;
  neurons_ms_.push_back(in_neurons.count());
  latencies_ms_.push_back(response.latency.count());
  divided_ms_.push_back(last_.until_merged.count());
}

void TilesReport::print_json(const RunReport& report, const char* divided_key, nlohmann::json& json) const {
  json["latency_ms"] = median(latencies_ms_);
  if (divided_key != nullptr) json[divided_key] = median(divided_ms_);
  for (std::size_t i = 0; i < last_.nodes.size(); ++i)
    json["nodes"][i].update({{"node", last_.nodes[i].node},
                             {"busy_ms", sum_.nodes[i].busy.count()},
                             {"failure", failures_[i].empty() ? nlohmann::json(nullptr) : nlohmann::json(failures_[i])}});
  add_tiles_verdict(report.verification, json);
  fmt::print("{}\n", json.dump(2, ' ', false, nlohmann::json::error_handler_t::replace));
}

void TilesReport::print_tiles(const Context& context, const LoadedModel& loaded, const RunReport& report,
                              nlohmann::json json) const {
  std::size_t tiles = 0;
  for (const TilingDetails::NodeWork& node : last_.nodes) tiles += node.tiles;
  if (context.output == Output::kJson) {
    json.update({{"taken_over", sum_.taken_over},
                 {"work", sum_.work / static_cast<double>(frames_)},
                 {"shared", sum_.shared},
                 {"tiles", tiles}});
    for (const TilingDetails::NodeWork& node : sum_.nodes) json["nodes"].push_back(nlohmann::json{{"tiles", node.tiles}});
    return print_json(report, "in_tiles_ms", json);
  }
  if (is_prose(context))
    fmt::print("{}: {}, {} of it in {} tiles (blocks {}-{})\n\n", loaded.chain.model_name,
               format_millis(Millis(median(latencies_ms_))), format_millis(Millis(median(divided_ms_))), tiles, last_.first_block,
               last_.last_block);
  report::Table table({{"node", "node", report::Table::kLeft},
                       {frames_ == 1 ? "tiles" : fmt::format("tiles ({} frames)", frames_), "tiles"},
                       {"per tile", "tile_ms"},
                       {"", "failure", report::Table::kLeft}});
  for (std::size_t i = 0; i < last_.nodes.size(); ++i) {
    const Millis each = sum_.nodes[i].busy / static_cast<double>(std::max<std::size_t>(sum_.nodes[i].tiles, 1));
    table.add({last_.nodes[i].node,
               std::to_string(sum_.nodes[i].tiles),
               {format_millis(each), each.count()},
               printable(failures_[i], kFailureBytesShown)});
  }
  print_table(context, table);
  print_tiles_verdict(context, report.verification);
}

void TilesReport::print_strips(const Context& context, const LoadedModel& loaded, const RunReport& report) const {
  const char* const cut = last_.cuts_rows ? "rows" : "columns";
  if (context.output == Output::kJson) {
    nlohmann::json json{{"cut", cut},
                        {"first_block", last_.first_block},
                        {"last_block", last_.last_block},
                        {"last_name", loaded.chain.blocks[last_.last_block].name},
                        {"exchanges", last_.exchanges},
                        {"border_bytes", last_.border_bytes},
                        {"parameter_bytes", last_.parameter_bytes},
                        {"begun_again", sum_.restarts}};
    std::int64_t lines = 0;
    for (const TilingDetails::NodeWork& node : last_.nodes) {
      json["nodes"].push_back(nlohmann::json{{"lines", node.lines}});
      lines += node.lines;
    }
    json["lines"] = lines;
    add_layers(loaded, json);
    return print_json(report, "in_strips_ms", json);
  }
  if (is_prose(context))
    fmt::print("{}: {}, {} of it in strips (blocks {}-{}); {} of border rows in {} exchanges\n\n", loaded.chain.model_name,
               format_millis(Millis(median(latencies_ms_))), format_millis(Millis(median(divided_ms_))), last_.first_block,
               last_.last_block, format_bytes(last_.border_bytes), last_.exchanges);
  report::Table table({{"node", "node", report::Table::kLeft},
                       {cut, "lines"},
                       {"per image", "picture_ms"},
                       {"", "failure", report::Table::kLeft}});
  for (std::size_t i = 0; i < last_.nodes.size(); ++i) {
    const Millis each = sum_.nodes[i].busy / static_cast<double>(frames_);
    table.add({last_.nodes[i].node,
               std::to_string(last_.nodes[i].lines),
               {format_millis(each), each.count()},
               printable(failures_[i], kFailureBytesShown)});
  }
  print_table(context, table);
  if (is_prose(context) && !last_.layers.empty()) {
    fmt::print("\n{} in fully connected layers:\n\n", format_millis(Millis(median(neurons_ms_))));
    print_layers(context, loaded);
  }
  print_tiles_verdict(context, report.verification);
}

void TilesReport::add_layers(const LoadedModel& loaded, nlohmann::json& json) const {
  if (last_.layers.empty()) return;
  json["in_neurons_ms"] = median(neurons_ms_);
  for (const TilingDetails::Layer& layer : last_.layers) {
    nlohmann::json entry{{"block", layer.block}, {"name", loaded.chain.blocks[layer.block].name}, {"outliers", layer.outliers}};
    for (const TilingDetails::Layer::Part& part : layer.parts)
      entry["parts"].push_back(
          nlohmann::json{{"neurons", part.neurons}, {"inputs", part.inputs}, {"weight_bytes", weight_bytes_of(part)}});
    json["layers"].push_back(std::move(entry));
  }
  for (std::size_t i = 0; i < last_.nodes.size(); ++i)
    json["nodes"][i].update({{"sent_bytes", last_.nodes[i].sent_bytes}, {"returned_bytes", last_.nodes[i].returned_bytes}});
}

void TilesReport::print_layers(const Context& context, const LoadedModel& loaded) const {
  report::Table table({{"layer", "layer", report::Table::kLeft},
                       {"node", "node", report::Table::kLeft},
                       {"neurons", "neurons"},
                       {"inputs", "inputs"},
                       {"weights", "weight_bytes"},
                       {"", "failure", report::Table::kLeft}});
  std::size_t outliers = 0;
  for (const TilingDetails::Layer& layer : last_.layers) {
    outliers += layer.outliers;
    for (std::size_t i = 0; i < layer.parts.size(); ++i) {
      const TilingDetails::Layer::Part& part = layer.parts[i];
      table.add({printable(loaded.chain.blocks[layer.block].name),
                 last_.nodes[i].node,
                 std::to_string(part.neurons),
                 std::to_string(part.inputs),
                 {format_bytes(weight_bytes_of(part)), std::to_string(weight_bytes_of(part))},
                 printable(failures_[i], kFailureBytesShown)});
    }
  }
  print_table(context, table);
  if (is_prose(context) && outliers > 0) fmt::print("\n{} outlying weights were multiplied in this process.\n", outliers);
}

void TilesReport::print_neurons(const Context& context, const LoadedModel& loaded, const RunReport& report) const {
  if (context.output == Output::kJson) {
    nlohmann::json json;
    for (std::size_t i = 0; i < last_.nodes.size(); ++i) json["nodes"].push_back(nlohmann::json::object());
    add_layers(loaded, json);
    return print_json(report, nullptr, json);
  }
  if (is_prose(context))
    fmt::print("{}: {}, {} of it in fully connected layers\n\n", loaded.chain.model_name,
               format_millis(Millis(median(latencies_ms_))), format_millis(Millis(median(neurons_ms_))));
  print_layers(context, loaded);
  print_tiles_verdict(context, report.verification);
}

}  // namespace tideline::app
