#include "runtime/events/result_details.h"

#include <algorithm>
#include <cmath>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include <task.pb.h>

#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/base/text.h"
#include "net/results/model_result.h"
#include "runtime/events/hosted_dispatch.h"
#include "runtime/executors/tiling_executor.h"

namespace tideline {
namespace {

using SecondMessage = proto::ResultDetails::Second;
using ArrayMessage = proto::Arrays::Array;

// Bounds what the parser allocates. A box's result takes tens of bytes, or a few kB with an embedding.
constexpr std::size_t kResultDetailsBytesMax = 4 << 20;
// Real ages are seconds. This one still fits a clock.
constexpr double kFollowedAgeMsMax = 1e12;

void put(const ScoredClass& from, proto::ScoredClass& to) {
  if (from.class_id) to.set_id(*from.class_id);
  if (from.score) to.set_score(*from.score);
  if (from.label) to.set_label(*from.label);
}

ScoredClass value_in(const proto::ScoredClass& from) {
  ScoredClass to;
  if (from.has_id()) to.class_id = from.id();
  if (from.has_score()) to.score = from.score();
  if (from.has_label()) to.label = from.label();
  return to;
}

// A crop is one image.
void put(const Detections& from, SecondMessage& second) {
  proto::Boxes& to = *second.mutable_boxes();
  to.set_is_in_image(from.is_in_image);
  for (const Detections::Frame& frame : from.frames) {
    if (frame.size)
      for (const std::uint32_t side : {frame.size->width, frame.size->height}) to.add_size(side);
    for (const Detection& box : frame.boxes) {
      auto& added = *to.add_boxes();
      put(box.prediction, *added.mutable_prediction());
      for (const double value : {box.x1, box.y1, box.x2, box.y2}) added.add_points(value);
      for (const auto& corner : box.corners) added.mutable_points()->Add(corner.begin(), corner.end());
    }
  }
}

Detections value_in(const proto::Boxes& from) {
  Detections::Frame frame;
  if (from.size_size() == 2) frame.size = Detections::Size{from.size(0), from.size(1)};
  for (const auto& box : from.boxes()) {
    const auto& points = box.points();
    if (points.size() != 4 && points.size() != 12) continue;
    frame.boxes.push_back({value_in(box.prediction()), points[0], points[1], points[2], points[3]});
    for (int i = 4; i < points.size(); i += 2) frame.boxes.back().corners.push_back({points[i], points[i + 1]});
  }
  return {.frames = {std::move(frame)}, .is_in_image = from.is_in_image()};
}

void put(const Classes& from, SecondMessage& second) {
  second.mutable_classes()->set_is_text(from.is_text);
  for (const std::vector<ScoredClass>& row : from.rows) {
    auto& added = *second.mutable_classes()->add_rows();
    for (const ScoredClass& each : row) put(each, *added.add_classes());
  }
}

Classes value_in(const proto::Classes& from) {
  Classes to{.is_text = from.is_text() && from.rows_size() == 1};
  for (const auto& row : from.rows()) {
    std::vector<ScoredClass>& added = to.rows.emplace_back();
    for (const auto& each : row.classes()) added.push_back(value_in(each));
  }
  return to;
}

void put(const OutputArrays& from, SecondMessage& second) {
  proto::Arrays& to = *second.mutable_arrays();
  for (const OutputArrays::Array& array : from.arrays) {
    ArrayMessage& added = *to.add_arrays();
    added.set_name(array.spec.name);
    added.set_type(std::string(to_string(array.spec.dtype)));
    added.mutable_shape()->Add(array.spec.shape.begin(), array.spec.shape.end());
    if (const auto* floats = std::get_if<std::vector<float>>(&array.values)) {
      added.set_values(ArrayMessage::FLOATS);
      added.mutable_floats()->Add(floats->begin(), floats->end());
    } else if (const auto* integers = std::get_if<std::vector<std::int64_t>>(&array.values)) {
      added.set_values(ArrayMessage::INTEGERS);
      added.mutable_integers()->Add(integers->begin(), integers->end());
    } else if (array.strings) {
      added.set_values(ArrayMessage::STRINGS);
      added.mutable_strings()->Add(array.strings->begin(), array.strings->end());
    }
  }
  for (const NamedValue& value : from.named) {
    auto& added = *to.add_named();
    added.set_name(value.name);
    added.set_value(value.value);
    added.set_unit(value.unit);
    added.set_device_class(value.device_class);
    if (value.is_alert) added.set_is_alert(*value.is_alert);
  }
}

OutputArrays value_in(const proto::Arrays& from) {
  OutputArrays to;
  for (const ArrayMessage& array : from.arrays()) {
    OutputArrays::Array& added = to.arrays.emplace_back();
    added.spec = {array.name(), dtype_from(array.type()), {array.shape().begin(), array.shape().end()}};
    if (array.values() == ArrayMessage::FLOATS) added.values = std::vector(array.floats().begin(), array.floats().end());
    if (array.values() == ArrayMessage::INTEGERS) added.values = std::vector(array.integers().begin(), array.integers().end());
    if (array.values() == ArrayMessage::STRINGS) added.strings.emplace(array.strings().begin(), array.strings().end());
  }
  for (const auto& value : from.named())
    to.named.push_back({value.name(), value.value(), value.unit(), value.device_class(),
                        value.has_is_alert() ? std::optional(value.is_alert()) : std::nullopt});
  return to;
}

std::shared_ptr<const SecondResult> value_in(const SecondMessage& from) {
  if (from.outcome_case() == SecondMessage::OUTCOME_NOT_SET) return nullptr;
  SecondResult to{.skipped = printable(from.skipped()), .why = printable(from.why(), limits::kWireMessageBytesMax)};
  if (from.has_boxes()) to.result = value_in(from.boxes());
  if (from.has_classes()) to.result = value_in(from.classes());
  if (from.has_arrays()) to.result = value_in(from.arrays());
  return std::make_shared<const SecondResult>(std::move(to));
}

void write_tile_work(const InferResponse& response, proto::ResultDetails& message) {
  const auto* tiling = std::any_cast<TilingDetails>(&response.details);
  if (tiling == nullptr) return;
  message.set_repeated_tiles(tiling->taken_over);
  for (const TilingDetails::NodeWork& work : tiling->nodes) {
    auto& worker = *message.add_workers();
    worker.set_node(work.node);
    worker.set_tiles(work.tiles);
    for (const MissingNode& missing : response.missing)
      if (missing.node == work.node) worker.set_failure(missing.why);
  }
  for (const TilingDetails::Transfer& transfer : tiling->transfers) {
    auto& link = *message.add_transfers();
    link.set_caller(transfer.from);
    link.set_callee(transfer.to);
    link.set_sent_bytes(transfer.sent_bytes);
  }
}

void read_tile_work(const proto::ResultDetails& message, InferResponse& response) {
  if (message.workers().empty()) return;
  TilingDetails tiling{.taken_over = static_cast<std::size_t>(message.repeated_tiles())};
  for (const auto& worker : message.workers()) {
    const std::string node = printable(worker.node(), limits::kNodeNameBytesMax);
    tiling.nodes.push_back({.node = node, .tiles = static_cast<std::size_t>(worker.tiles())});
    if (worker.has_failure()) response.missing.push_back({node, printable(worker.failure(), limits::kWireMessageBytesMax)});
  }
  for (const auto& link : message.transfers())
    tiling.transfers.push_back({.from = link.caller(), .to = link.callee(), .sent_bytes = link.sent_bytes()});
  response.details = std::move(tiling);
}

}  // namespace

std::string write_result_details(const FrameInfo& frame, const InferResponse& response, const SampledFrame& sampled) {
  proto::ResultDetails message;
  message.set_sensor(frame.source);
  message.set_file(frame.file);
  message.set_id(frame.id);
  message.set_is_time_estimated(frame.is_time_estimated);
  if (frame.position_ms) message.set_position_ms(*frame.position_ms);
  if (!is_name(response.origin.variant)) message.set_variant(response.origin.variant);
  if (response.origin.is_followed) message.set_followed_age_ms(response.origin.age.value_or(Millis(0)).count());
  // The result matters more than its frame.
  if (sampled.file.size() <= kResultDetailsBytesMax / 2) {
    message.set_sample(sampled.sample);
    message.set_sampled_frame(sampled.file);
  }
  if (std::ranges::any_of(response.stages, [](const StageReport& stage) { return stage.work != 1; })) {
    message.set_cut(response.route);
    for (const StageReport& stage : response.stages) message.add_work(static_cast<float>(stage.work));
  }
  write_tile_work(response, message);
  if (!response.second) return message.SerializeAsString();
  for (const auto& second : response.second->by_box) {
    SecondMessage& added = *message.add_second();
    if (!second) continue;
    added.set_skipped(second->skipped);
    added.set_why(second->why);
    if (second->result) std::visit([&](const auto& result) { put(result, added); }, *second->result);
  }
  // An array without values says that it is truncated; details that are too large would be refused with their result.
  if (message.ByteSizeLong() > kResultDetailsBytesMax)
    for (SecondMessage& second : *message.mutable_second())
      if (second.has_arrays())
        for (ArrayMessage& array : *second.mutable_arrays()->mutable_arrays()) {
          array.clear_values();
          array.clear_floats();
          array.clear_integers();
          array.clear_strings();
        }
  return message.SerializeAsString();
}

Result<SampledFrame> read_result_details(std::span<const std::byte> bytes, FrameInfo& frame, InferResponse& response) {
  proto::ResultDetails message;
  if (bytes.size() > kResultDetailsBytesMax || !message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      !std::isfinite(message.position_ms()) || !(std::abs(message.followed_age_ms()) <= kFollowedAgeMsMax))
    return Error{ErrorCode::kCorrupt, "the details of a stored result are damaged or too large"};
  frame.source = message.sensor();
  frame.file = message.file();
  frame.id = message.id();
  frame.is_time_estimated = message.is_time_estimated();
  if (message.has_position_ms()) frame.position_ms = message.position_ms();
  ResultOrigin& origin = response.origin;
  if (!message.variant().empty()) origin.variant = printable(message.variant());
  if (message.has_followed_age_ms()) {
    origin.is_followed = origin.is_repeated = true;
    origin.age = Millis(message.followed_age_ms());
  }
  response.route = printable(message.cut(), kCutNameBytesMax);
  for (std::size_t i = 0; i < response.stages.size() && std::cmp_less(i, message.work_size()); ++i) {
    const float work = message.work(static_cast<int>(i));
    response.stages[i].work = std::isfinite(work) && work > 0 ? static_cast<double>(work) : 0;
  }
  read_tile_work(message, response);
  SecondResults results;
  for (const SecondMessage& second : message.second()) results.by_box.push_back(value_in(second));
  if (!results.by_box.empty()) response.second = std::make_shared<const SecondResults>(std::move(results));
  return SampledFrame{message.sample(), std::move(*message.mutable_sampled_frame())};
}

}  // namespace tideline
