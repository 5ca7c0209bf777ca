#include "runtime/events/task_program.h"

#include <algorithm>
#include <array>
#include <cmath>

#include <fmt/format.h>
#include <task.pb.h>

#include "core/base/error_reason.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "core/codec/video.h"
#include "planning/plan/tiling.h"
#include "runtime/pipeline/stream.h"

namespace tideline {
namespace {

constexpr std::uint32_t kTaskProgramVersion = 1;
// Nearly all of a program is the model's labels.
constexpr std::size_t kTaskProgramBytesMax = 4 << 20;
constexpr std::size_t kSourceProblemBytesMax = 300;
// Of times in milliseconds, rates and workers. No real one is larger, and sums of them fit a clock.
constexpr double kDispatchAmountMax = 1e9;
constexpr int kHostedCutsMax = 8;
// The names of two nodes, with separators.
constexpr std::size_t kLaneNameBytesMax = 3 * limits::kNameBytesMax;

Error damaged_program(std::string_view why) { return {ErrorCode::kInvalidArgument, fmt::format("the task's program {}", why)}; }

Status check_program(const TaskProgram& program) {
  TIDELINE_CHECK_OK(drop_rule_from(program.drop));
  if (program.state.size() > limits::kFrameTensorsMax) return damaged_program("has too much state");
  if (program.silence && !(program.signal && program.signal->is_sound() && std::isfinite(program.silence->threshold_dbfs)))
    return damaged_program("has an invalid silence gate");
  if ((program.then || program.takes_crops()) && (!program.signature.input || program.signal))
    return damaged_program("has crops without images");
  if (program.takes_crops() && !program.state.empty()) return damaged_program("has crops with state");
  if (program.tiles && (program.signal || program.takes_crops() || !program.state.empty()))
    return damaged_program("has tiles with windows, crops or state");
  if (program.tiles && program.two_party) return damaged_program("has tiles in private inference");
  if (program.budget && (program.signal || program.takes_crops() || !program.state.empty() || program.tiles || program.two_party))
    return damaged_program("has an accuracy budget with windows, crops, state, tiles or private inference");
  if (program.budget && !program.dispatch) return damaged_program("has an accuracy budget without terms for the dispatcher");
  if (program.tiles) TIDELINE_CHECK_OK(check_hosted_tiles(*program.tiles));
  if (!program.then) return {};
  const bool is_valid = program.then->pad >= 0 && program.then->pad <= kCropPadMax && program.then->score >= 0 &&
                        program.then_deadline.count() > 0 && program.then_deadline <= limits::kRequestDeadlineMax;
  return is_valid ? Status() : damaged_program("has an invalid rule for crops");
}

void write_filter(const HostedFilter& filter, proto::TaskProgram::Filter& message) {
  const FilterRule& rule = filter.rule;
  message.set_position(filter.position);
  message.set_plan(reinterpret_cast<const char*>(filter.plan.data()), filter.plan.size());
  if (rule.no) message.set_no(*rule.no);
  if (rule.yes) message.set_yes(*rule.yes);
  message.set_looked_for(rule.looked_for);
  message.set_check(rule.check);
  message.set_is_probability(rule.filter.is_probability);
  message.set_is_single(rule.filter.is_single);
  message.set_main_is_probability(rule.main.is_probability);
  message.set_main_is_single(rule.main.is_single);
  message.set_type(std::string(to_string(rule.replaced.dtype)));
  message.mutable_shape()->Add(rule.replaced.shape.begin(), rule.replaced.shape.end());
  if (!rule.steps.empty()) message.set_steps(write_output_steps(rule.steps));
}

Result<HostedFilter> read_filter(const proto::TaskProgram::Filter& message) {
  if (!(message.check() >= 0 && message.check() <= 1) || static_cast<std::size_t>(message.shape_size()) > limits::kTensorRankMax)
    return damaged_program("has an invalid filter model");
  FilterRule rule{.looked_for = message.looked_for(),
                  .check = message.check(),
                  .filter = {message.is_probability(), message.is_single()},
                  .main = {message.main_is_probability(), message.main_is_single()},
                  .replaced = {"", dtype_from(message.type()), {message.shape().begin(), message.shape().end()}}};
  if (message.has_no()) rule.no = message.no();
  if (message.has_yes()) rule.yes = message.yes();
  if (std::isnan(message.no()) || std::isnan(message.yes())) return damaged_program("has an invalid threshold");
  if (!message.steps().empty()) {
    TIDELINE_TRY(rule.steps, parse_output_steps(message.steps()));
  }
  const auto plan = std::as_bytes(std::span(message.plan()));
  return HostedFilter{std::move(rule), message.position(), {plan.begin(), plan.end()}};
}

// A plan beyond the protocol's limits becomes one that the reader refuses.
std::string write_part_plan(const wire::StartStream& plan) {
  std::vector<std::byte> bytes;
  if (!wire::encode(plan, bytes)) bytes.resize(1);
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

void write_tiles(const HostedTiles& tiles, proto::TaskProgram::Tiles& message) {
  const auto write_side = [&](const TileSpan& span, std::int64_t length, std::int64_t Tile::*start, auto& side) {
    side.set_scale(span.scale);
    side.set_before(span.before);
    side.set_region(span.length);
    side.set_length(length);
    for (const Tile& tile : tiles.tiles) side.add_starts(tile.*start);
  };
  message.set_input(tiles.input.name);
  message.mutable_input_shape()->Add(tiles.input.shape.begin(), tiles.input.shape.end());
  message.set_output(tiles.output.name);
  message.mutable_output_shape()->Add(tiles.output.shape.begin(), tiles.output.shape.end());
  write_side(tiles.rows, tiles.height, &Tile::row, *message.mutable_rows());
  write_side(tiles.columns, tiles.width, &Tile::column, *message.mutable_columns());
  for (const wire::StartStream& plan : tiles.workers) message.add_workers(write_part_plan(plan));
  if (tiles.behind) message.set_behind(write_part_plan(*tiles.behind));
  message.set_is_stealing(tiles.is_stealing);
  message.set_merges_on_gateway(tiles.merges_on_gateway);
}

Result<wire::StartStream> read_part_plan(const std::string& bytes) {
  auto plan = wire::decode<wire::StartStream>(std::as_bytes(std::span(bytes)), 0);
  if (!plan) return damaged_program("has an invalid plan: " + plan.error().message);
  return plan;
}

Result<HostedTiles> read_tiles(const proto::TaskProgram::Tiles& message, std::size_t steps = 1) {
  const auto &rows = message.rows(), &columns = message.columns();
  if (rows.starts_size() != columns.starts_size() || rows.starts_size() > static_cast<int>(kTileGridMax * kTileGridMax) ||
      static_cast<std::size_t>(message.workers_size()) > HostedTiles::kWorkersMax * steps)
    return damaged_program("has an invalid number of tiles or workers");
  HostedTiles tiles{.height = rows.length(),
                    .width = columns.length(),
                    .is_stealing = message.is_stealing(),
                    .merges_on_gateway = message.merges_on_gateway()};
  tiles.input = {message.input(), DType::kFloat32, {message.input_shape().begin(), message.input_shape().end()}};
  tiles.output = {message.output(), DType::kFloat32, {message.output_shape().begin(), message.output_shape().end()}};
  tiles.rows = {rows.scale(), rows.before(), rows.region()};
  tiles.columns = {columns.scale(), columns.before(), columns.region()};
  for (int i = 0; i < rows.starts_size(); ++i) tiles.tiles.push_back({rows.starts(i), columns.starts(i)});
  for (const std::string& plan : message.workers()) {
    TIDELINE_TRY(tiles.workers.emplace_back(), read_part_plan(plan));
  }
  if (!message.behind().empty()) {
    TIDELINE_TRY(tiles.behind, read_part_plan(message.behind()));
  }
  return tiles;
}

void write_strips(const HostedTiles& tiles, proto::TaskProgram::Strips& message) {
  write_tiles(tiles, *message.mutable_plans());
  message.set_axis(tiles.strips->axis);
  message.mutable_speeds()->Add(tiles.speeds.begin(), tiles.speeds.end());
  for (const StripTensor& tensor : tiles.strips->tensors) {
    auto& to = *message.add_tensors();
    to.set_name(tensor.spec.name);
    to.mutable_shape()->Add(tensor.spec.shape.begin(), tensor.spec.shape.end());
    to.set_lines(tensor.layout.lines);
    to.set_scale(tensor.layout.scale);
    to.set_step(tensor.step);
    to.set_place(tensor.place);
  }
  const auto write_read = [](const StripStep::Read& read, proto::TaskProgram::Strips::Read& written) {
    written.set_tensor(read.tensor);
    for (const StripStep::Window& window : read.windows) {
      auto& to = *written.add_windows();
      to.set_stride(window.stride);
      to.set_padding(window.padding);
      to.set_extent(window.extent);
      to.set_lines(window.made.lines);
      to.set_scale(window.made.scale);
      to.set_made_lines(window.made_lines);
      to.set_cuts(window.cuts);
    }
  };
  for (const StripStep& step : tiles.strips->steps) {
    auto& to = *message.add_steps();
    for (const StripStep::Read& read : step.reads) write_read(read, *to.add_reads());
    to.mutable_makes()->Add(step.makes.begin(), step.makes.end());
    to.mutable_kept()->Add(step.kept.begin(), step.kept.end());
    to.set_lines(step.layout.lines);
    to.set_flops(step.flops);
  }
}

Result<HostedTiles> read_strips(const proto::TaskProgram::Strips& message) {
  const auto steps = static_cast<std::size_t>(message.steps_size());
  if (steps > limits::kNodeStagesPerCallerMax || static_cast<std::size_t>(message.tensors_size()) > limits::kFrameTensorsMax)
    return damaged_program("has too many steps or tensors in strips");
  TIDELINE_TRY(HostedTiles tiles, read_tiles(message.plans(), steps));
  tiles.speeds.assign(message.speeds().begin(), message.speeds().end());
  StripPart& part = tiles.strips.emplace(StripPart{.axis = message.axis()});
  for (const auto& from : message.tensors()) {
    const TensorSpec spec{from.name(), DType::kFloat32, {from.shape().begin(), from.shape().end()}};
    part.tensors.push_back({spec, StripLayout{from.lines(), from.scale()}, from.step(), from.place()});
  }
  for (const auto& from : message.steps()) {
    StripStep& step = part.steps.emplace_back(StripStep{.layout = {.lines = from.lines()}, .flops = from.flops()});
    step.makes.assign(from.makes().begin(), from.makes().end());
    step.kept.assign(from.kept().begin(), from.kept().end());
    for (const auto& read : from.reads()) {
      auto& windows = step.reads.emplace_back(StripStep::Read{.tensor = read.tensor()}).windows;
      for (const auto& one : read.windows())
        windows.push_back({one.stride(), one.padding(), one.extent(), {one.lines(), one.scale()}, one.made_lines(), one.cuts()});
    }
  }
  return tiles;
}

void write_layer(const HostedLayer& layer, proto::TaskProgram::Layer& message) {
  if (layer.before) message.set_before(write_part_plan(*layer.before));
  message.set_block(layer.block);
  message.set_input(layer.input.name);
  message.mutable_input_shape()->Add(layer.input.shape.begin(), layer.input.shape.end());
  message.set_output(layer.output.name);
  message.mutable_output_shape()->Add(layer.output.shape.begin(), layer.output.shape.end());
  for (const HostedLayer::Part& part : layer.parts) {
    auto& to = *message.add_parts();
    if (part.neurons.neurons.empty()) continue;
    to.mutable_neurons()->Add(part.neurons.neurons.begin(), part.neurons.neurons.end());
    to.mutable_inputs()->Add(part.neurons.inputs.begin(), part.neurons.inputs.end());
    to.set_plan(write_part_plan(part.plan));
    to.set_standby(write_part_plan(part.standby));
  }
}

Result<HostedLayer> read_layer(const proto::TaskProgram::Layer& message) {
  if (static_cast<std::size_t>(message.parts_size()) > HostedTiles::kWorkersMax) return damaged_program("has too many workers");
  HostedLayer layer{.block = message.block()};
  layer.input = {message.input(), DType::kFloat32, {message.input_shape().begin(), message.input_shape().end()}};
  layer.output = {message.output(), DType::kFloat32, {message.output_shape().begin(), message.output_shape().end()}};
  if (!message.before().empty()) {
    TIDELINE_TRY(layer.before, read_part_plan(message.before()));
  }
  for (const auto& from : message.parts()) {
    HostedLayer::Part& part = layer.parts.emplace_back();
    if (from.neurons().empty()) continue;
    part.neurons = {{from.neurons().begin(), from.neurons().end()}, {from.inputs().begin(), from.inputs().end()}};
    TIDELINE_TRY(part.plan, read_part_plan(from.plan()));
    TIDELINE_TRY(part.standby, read_part_plan(from.standby()));
  }
  return layer;
}

void write_divided(const HostedTiles& tiles, proto::TaskProgram& message) {
  if (tiles.strips)
    write_strips(tiles, *message.mutable_strips());
  else
    write_tiles(tiles, tiles.layers.empty() ? *message.mutable_tiles() : *message.mutable_around_layers());
  for (const HostedLayer& layer : tiles.layers) write_layer(layer, *message.add_layers());
}

Result<HostedTiles> read_divided(const proto::TaskProgram& message) {
  if (static_cast<std::size_t>(message.layers_size()) > limits::kNodeStagesPerCallerMax)
    return damaged_program("has too many divided layers");
  const auto& plans = message.layers().empty() ? message.tiles() : message.around_layers();
  TIDELINE_TRY(HostedTiles tiles, message.has_strips() ? read_strips(message.strips()) : read_tiles(plans));
  for (const auto& layer : message.layers()) {
    TIDELINE_TRY(tiles.layers.emplace_back(), read_layer(layer));
  }
  return tiles;
}

void write_two_party(const HostedPrivate& hosted, proto::TaskProgram::TwoParty& message) {
  message.set_public_file(hosted.public_file);
  message.set_weights_file(hosted.weights_file);
  message.set_server(hosted.server);
  message.set_dealer(hosted.dealer);
  message.set_server_address(hosted.server_address);
  message.set_dealer_address(hosted.dealer_address);
  message.set_dealer_address_at_server(hosted.dealer_address_at_server);
  for (const wire::StartStream& plan : hosted.before) message.add_before(write_part_plan(plan));
  if (hosted.after) message.set_after(write_part_plan(*hosted.after));
}

Result<HostedPrivate> read_two_party(const proto::TaskProgram::TwoParty& message) {
  if (message.before_size() > 2) return damaged_program("has more than input steps and layers before its private part");
  HostedPrivate hosted{.public_file = message.public_file(),
                       .weights_file = message.weights_file(),
                       .server = message.server(),
                       .dealer = message.dealer(),
                       .server_address = message.server_address(),
                       .dealer_address = message.dealer_address(),
                       .dealer_address_at_server = message.dealer_address_at_server()};
  for (const std::string& plan : message.before()) {
    TIDELINE_TRY(hosted.before.emplace_back(), read_part_plan(plan));
  }
  if (!message.after().empty()) {
    TIDELINE_TRY(hosted.after, read_part_plan(message.after()));
  }
  return hosted;
}

void write_cuts(const HostedDispatch& hosted, proto::TaskProgram::Dispatch::Cuts& message) {
  const auto write_terms = [](const dispatch::CutTerms& terms, proto::TaskProgram::Dispatch::Cut& cut) {
    cut.set_blocks(terms.blocks);
    cut.set_sent_bytes(terms.bytes);
    cut.set_latency_ms(terms.latency.count());
    cut.set_gateway_ms(terms.gateway_time.count());
    cut.set_link_ms(terms.link_time.count());
    cut.set_server_ms(terms.server_time.count());
  };
  const dispatch::RouteCuts& cuts = hosted.first.cuts;
  message.set_gateway(cuts.gateway);
  message.set_server(cuts.server);
  message.set_workers(static_cast<std::uint32_t>(cuts.workers));
  message.set_installs_ahead(cuts.installs_ahead);
  write_terms(cuts.planned, *message.mutable_planned());
  for (const dispatch::CutTerms& terms : cuts.others) {
    const HostedCut& cut = hosted.cuts.at(terms.blocks);
    auto& to = *message.add_others();
    write_terms(terms, to);
    to.set_name(cut.name);
    to.set_plan(write_part_plan(cut.plan));
    for (const CutMemory& segment : cut.memory) {
      auto& memory = *to.add_memory();
      memory.set_node(segment.node);
      memory.set_weights(segment.weights);
      memory.set_activations(segment.activations);
    }
  }
}

void write_dispatch(const HostedDispatch& hosted, proto::TaskProgram::Dispatch& message) {
  const auto write_route = [](const dispatch::RouteTerms& terms, proto::TaskProgram::Dispatch::Route& route) {
    route.set_latency_ms(terms.latency.count());
    route.set_engine(terms.engine);
    route.set_workers(static_cast<std::uint32_t>(terms.workers));
    route.set_engine_ms(terms.engine_time.count());
    route.set_link(terms.link);
    route.set_link_ms(terms.link_time.count());
    route.set_is_last_resort(terms.is_last_resort);
    route.set_option(terms.option);
    route.set_cores(static_cast<std::uint32_t>(terms.cores));
  };
  message.set_interval_us(hosted.interval_us);
  message.set_priority(static_cast<std::int32_t>(hosted.contract.priority));
  message.set_guaranteed_hz(hosted.contract.guaranteed_hz);
  message.set_deadline_ms(hosted.contract.deadline.value_or(Millis(0)).count());
  message.set_may_duplicate(hosted.contract.may_duplicate);
  message.set_group(hosted.contract.group);
  message.set_fleet(hosted.contract.fleet);
  write_route(hosted.first, *message.mutable_first());
  write_route(hosted.fallback, *message.mutable_fallback());
  if (!hosted.cuts.empty()) write_cuts(hosted, *message.mutable_cuts());
  for (const auto& [option, levels] : hosted.contract.video) {
    auto& video = *message.add_video();
    video.set_option(option);
    video.set_income(levels.income);
    for (const dispatch::VideoLevels::Level& level : levels.lower) {
      video.add_quantisers(level.quantiser);
      video.add_extra_losses(level.extra_loss);
    }
  }
}

// Also false for NaN.
bool is_dispatch_amount(double value) { return value >= 0 && value <= kDispatchAmountMax; }

Result<dispatch::RouteTerms> read_route_terms(const proto::TaskProgram::Dispatch::Route& route, double share) {
  if (!std::ranges::all_of(std::array{route.latency_ms(), route.engine_ms(), route.link_ms()}, is_dispatch_amount) ||
      route.cores() > static_cast<std::uint32_t>(CoreUse::kAll) || route.workers() == 0 || !is_dispatch_amount(route.workers()) ||
      std::max(route.engine().size(), route.link().size()) > kLaneNameBytesMax || route.option().size() > limits::kNameBytesMax)
    return damaged_program("has invalid terms for a route");
  return dispatch::RouteTerms{.latency = Millis(route.latency_ms()),
                              .engine = route.engine(),
                              .workers = static_cast<int>(route.workers()),
                              .engine_time = Millis(route.engine_ms()),
                              .link = route.link(),
                              .link_time = Millis(route.link_ms()),
                              .share = share,
                              .is_last_resort = route.is_last_resort(),
                              .option = route.option(),
                              .cores = static_cast<CoreUse>(route.cores())};
}

Result<dispatch::CutTerms> read_cut_terms(const proto::TaskProgram::Dispatch::Cut& cut) {
  if (!std::ranges::all_of(std::array{cut.latency_ms(), cut.gateway_ms(), cut.link_ms(), cut.server_ms()}, is_dispatch_amount) ||
      cut.memory_size() > 2)
    return damaged_program("has invalid terms for a cut");
  return dispatch::CutTerms{.blocks = cut.blocks(),
                            .bytes = cut.sent_bytes(),
                            .latency = Millis(cut.latency_ms()),
                            .gateway_time = Millis(cut.gateway_ms()),
                            .link_time = Millis(cut.link_ms()),
                            .server_time = Millis(cut.server_ms())};
}

Status read_cuts(const proto::TaskProgram::Dispatch::Cuts& message, HostedDispatch& hosted) {
  if (message.others().empty()) return {};
  if (message.others_size() > kHostedCutsMax || message.workers() == 0 || !is_dispatch_amount(message.workers()) ||
      !is_name(message.gateway()) || !is_name(message.server()))
    return damaged_program("has invalid cuts");
  dispatch::RouteCuts& cuts = hosted.first.cuts;
  cuts = {.gateway = message.gateway(),
          .server = message.server(),
          .workers = static_cast<int>(message.workers()),
          .installs_ahead = message.installs_ahead()};
  TIDELINE_TRY(cuts.planned, read_cut_terms(message.planned()));
  for (const auto& from : message.others()) {
    const std::uint32_t previous = cuts.others.empty() ? 0 : std::max(cuts.planned.blocks, cuts.others.back().blocks);
    if (from.blocks() <= previous || from.blocks() == cuts.planned.blocks) return damaged_program("has cuts out of order");
    TIDELINE_TRY(cuts.others.emplace_back(), read_cut_terms(from));
    HostedCut& cut = hosted.cuts[from.blocks()];
    cut.name = from.name();
    TIDELINE_TRY(cut.plan, read_part_plan(from.plan()));
    for (const auto& memory : from.memory()) cut.memory.push_back({memory.node(), memory.weights(), memory.activations()});
  }
  return {};
}

Result<dispatch::VideoLevels> read_video_levels(const proto::TaskProgram::Dispatch::Video& video) {
  const auto is_level = [](std::uint32_t quantiser) { return quantiser >= kQuantiserMin && quantiser <= kQuantiserMax; };
  if (!is_dispatch_amount(video.income()) || video.quantisers_size() != video.extra_losses_size() ||
      video.quantisers_size() > kQuantiserMax || !std::all_of(video.quantisers().begin(), video.quantisers().end(), is_level) ||
      !std::all_of(video.extra_losses().begin(), video.extra_losses().end(), is_dispatch_amount))
    return damaged_program("has invalid qualities of video");
  dispatch::VideoLevels levels{.income = video.income()};
  for (int i = 0; i < video.quantisers_size(); ++i)
    levels.lower.push_back({static_cast<std::uint8_t>(video.quantisers(i)), video.extra_losses(i)});
  return levels;
}

Result<HostedDispatch> read_dispatch(const proto::TaskProgram::Dispatch& message) {
  const std::uint16_t rank = dispatch::spare_rank_of(message.priority());
  if (message.interval_us() == 0 || rank == 0 || dispatch::priority_of(rank) != message.priority() ||
      !is_dispatch_amount(message.guaranteed_hz()) || !is_dispatch_amount(message.deadline_ms()))
    return damaged_program("has an invalid contract");
  HostedDispatch hosted{.interval_us = message.interval_us(),
                        .contract = {.priority = message.priority(),
                                     .guaranteed_hz = message.guaranteed_hz(),
                                     .may_duplicate = message.may_duplicate(),
                                     .group = message.group(),
                                     .fleet = message.fleet()}};
  if (message.deadline_ms() > 0) hosted.contract.deadline = Millis(message.deadline_ms());
  TIDELINE_TRY(hosted.first, read_route_terms(message.first(), 1));
  TIDELINE_CHECK_OK(read_cuts(message.cuts(), hosted));
  TIDELINE_TRY(hosted.fallback, read_route_terms(message.fallback(), 0));
  for (const auto& video : message.video()) {
    TIDELINE_TRY(hosted.contract.video[video.option()], read_video_levels(video));
  }
  return hosted;
}

}  // namespace

std::vector<std::string> TaskProgram::needs() const {
  std::vector<std::string> features;
  if (signal) features.emplace_back(signal->is_sound() ? "sound" : "readings");
  if (!state.empty()) features.emplace_back("state");
  if (silence) features.emplace_back("silence gate");
  if (!crops_key.empty()) features.emplace_back("second model");
  if (!filters.empty()) features.emplace_back(kFilterFeature);
  if (tiles && !tiles->layers.empty()) features.emplace_back("divided layers");
  if (tiles && !tiles->has_only_layers()) features.emplace_back(tiles->strips ? "strips" : "tiles");
  if (tiles && tiles->merges_on_gateway) features.emplace_back("merging on a gateway");
  if (two_party) features.emplace_back("private inference");
  if (budget) features.emplace_back("accuracy budget");
  return features;
}

std::string write_task_program(const TaskProgram& program) {
  proto::TaskProgram message;
  for (const std::string& feature : program.needs()) message.add_needs(feature);
  if (message.needs().empty() && !program.dispatch) return {};
  message.set_version(kTaskProgramVersion);
  if (program.dispatch) write_dispatch(*program.dispatch, *message.mutable_dispatch());
  if (program.budget) message.set_budget(write_hosted_budget(*program.budget));
  if (program.signal) message.set_signal(write_signal_section(*program.signal));
  message.set_drop(program.drop);
  message.mutable_state()->Add(program.state.begin(), program.state.end());
  if (program.silence) {
    message.mutable_silence()->set_threshold_dbfs(program.silence->threshold_dbfs);
    message.mutable_silence()->set_hold_ms(program.silence->hold_ms);
  }
  for (const HostedFilter& filter : program.filters) write_filter(filter, *message.add_filters());
  if (program.tiles) write_divided(*program.tiles, message);
  if (program.two_party) write_two_party(*program.two_party, *message.mutable_two_party());
  message.set_fleet(program.fleet);
  message.set_takes_pixels(program.takes_pixels);
  message.set_crops_key(program.crops_key);
  // The windows of a model with reasons span gaps.
  if (!program.crops_key.empty() || (program.signal && !program.signature.reason_fields.empty()))
    message.set_signature(write_signature(program.signature));
  if (program.then) {
    auto& then = *message.mutable_then();
    then.mutable_classes()->Add(program.then->classes.begin(), program.then->classes.end());
    then.set_score(program.then->score);
    then.set_pad(program.then->pad);
    then.set_max_boxes(program.then->max_boxes);
    then.set_deadline_ms(program.then_deadline.count());
  }
  return message.SerializeAsString();
}

Result<TaskProgram> parse_task_program(std::string_view bytes) {
  if (bytes.empty()) return TaskProgram();
  if (bytes.size() > kTaskProgramBytesMax) return damaged_program("exceeds " + format_bytes(kTaskProgramBytesMax));
  proto::TaskProgram message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return damaged_program("is damaged");
  const auto lacking = [](std::string_view what) {
    return Error{ErrorCode::kUnsupported, fmt::format("this build does not support the task's {}", printable(what)),
                 ErrorReason::kMissingFeature};
  };
  if (message.version() != kTaskProgramVersion) return lacking(fmt::format("version {}", message.version()));
  TaskProgram program{.drop = message.drop(),
                      .state = {message.state().begin(), message.state().end()},
                      .crops_key = message.crops_key(),
                      .takes_pixels = message.takes_pixels(),
                      .fleet = message.fleet()};
  if (!message.signal().empty()) {
    TIDELINE_TRY(program.signal, parse_signal_section_json(message.signal()));
  }
  if (message.has_silence()) program.silence = SilenceGate{message.silence().threshold_dbfs(), message.silence().hold_ms()};
  if (!program.crops_key.empty() || (program.signal && !message.signature().empty())) {
    TIDELINE_TRY(program.signature, parse_signature(message.signature()));
  }
  if (const auto& then = message.then(); message.has_then()) {
    program.then = CropRule{{then.classes().begin(), then.classes().end()}, then.score(), then.pad(), then.max_boxes()};
    program.then_deadline = Millis(then.deadline_ms());
  }
  for (const auto& filter : message.filters()) {
    if (program.signal || HostedFilter::kFirstNumber + program.filters.size() >= limits::kExitsMax ||
        (!program.filters.empty() && filter.position() <= program.filters.back().position))
      return damaged_program("has an invalid list of filter models");
    TIDELINE_TRY(program.filters.emplace_back(), read_filter(filter));
  }
  if (message.has_tiles() || message.has_strips() || !message.layers().empty()) {
    TIDELINE_TRY(program.tiles, read_divided(message));
  }
  if (message.has_two_party()) {
    TIDELINE_TRY(program.two_party, read_two_party(message.two_party()));
  }
  if (message.has_dispatch()) {
    TIDELINE_TRY(program.dispatch, read_dispatch(message.dispatch()));
  }
  if (!message.budget().empty()) {
    TIDELINE_TRY(program.budget, parse_hosted_budget(message.budget()));
  }
  const std::vector<std::string> understood = program.needs();
  for (const std::string& feature : message.needs())
    if (std::ranges::count(understood, feature) == 0) return lacking(feature);
  TIDELINE_CHECK_OK(check_program(program));
  return program;
}

std::vector<std::byte> write_source_counts(const FrameCounts& counts) {
  proto::SourceCounts message;
  message.set_dropped(counts.dropped);
  if (counts.account)
    for (const auto& [name, count] : counts.account->entries()) message.add_account(count);
  message.set_spool_error(printable(counts.spool_error, kSourceProblemBytesMax));
  if (const auto& from = counts.readings) {
    auto& to = *message.mutable_readings();
    to.set_read(from->read);
    to.set_waiting(from->waiting);
    to.mutable_outcomes()->Add(from->outcomes.begin(), from->outcomes.end());
    to.set_repeated(from->repeated);
    to.set_gaps(from->gaps);
    to.set_sensors(from->sensors);
    to.set_last_problem(printable(from->last_problem, kSourceProblemBytesMax));
    to.set_warning(printable(from->warning, kSourceProblemBytesMax));
  }
  const std::string text = message.SerializeAsString();
  const auto bytes = std::as_bytes(std::span(text));
  return {bytes.begin(), bytes.end()};
}

void read_source_counts(std::span<const std::byte> bytes, FrameCounts& counts) {
  proto::SourceCounts message;
  if (bytes.empty() || !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) return;
  counts.dropped = message.dropped();
  if (const auto& all = message.account(); all.size() >= std::ssize(SourceAccount().entries()))
    counts.account = {all[0], all[1], all[2], all[3], all[4]};
  counts.spool_error = printable(message.spool_error(), kSourceProblemBytesMax);
  if (!message.has_readings()) return;
  const auto& from = message.readings();
  series::ReadingCounts to{.read = from.read(),
                           .waiting = from.waiting(),
                           .repeated = from.repeated(),
                           .gaps = from.gaps(),
                           .sensors = from.sensors(),
                           .last_problem = printable(from.last_problem(), kSourceProblemBytesMax),
                           .warning = printable(from.warning(), kSourceProblemBytesMax)};
  std::copy_n(from.outcomes().begin(), std::min(to.outcomes.size(), static_cast<std::size_t>(from.outcomes_size())),
              to.outcomes.begin());
  counts.readings = to;
}

}  // namespace tideline
