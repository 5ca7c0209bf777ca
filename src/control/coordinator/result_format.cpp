#include "control/coordinator/result_format.h"

#include <algorithm>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/text.h"
#include "models/output/output_steps.h"
#include "net/client/stage_cache.h"

namespace tideline::fleet {
namespace {

// The numbers of one row; 0 where the step makes no boxes.
std::int64_t row_width_of(OutputKind kind) {
  if (kind == OutputKind::kBoxes || kind == OutputKind::kNms) return 6;
  return kind == OutputKind::kTextBoxes ? 9 : 0;
}

Error unexpected_result(std::string_view what) { return {ErrorCode::kCorrupt, fmt::format("[fleet] a stored result {}", what)}; }

Result<ResultFormat> format_in(const nlohmann::json& json) {
  ResultFormat format;
  TIDELINE_TRY(static_cast<ModelSignature&>(format), signature_in(json));
  json.at("with_pictures").get_to(format.with_pictures);
  json.at("devices").get_to(format.devices);
  json.at("is_probability").get_to(format.is_probability);
  if (format.is_probability.size() != (format.devices.empty() ? 0 : format.endings.size()))
    return Error{ErrorCode::kInvalidArgument, "[fleet] the stored result format has an incomplete ending"};
  return format;
}

}  // namespace

ResultFormat result_format_of(const LoadedModel& loaded) {
  ResultFormat format;
  static_cast<ModelSignature&>(format) = signature_of(loaded);
  return format;
}

std::string write_result_format(const ResultFormat& format) {
  nlohmann::json json = signature_json(format);
  json["with_pictures"] = format.with_pictures;
  json["devices"] = format.devices;
  json["is_probability"] = format.is_probability;
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Result<ResultFormat> parse_result_format(std::string_view text) {
  TIDELINE_TRY(const nlohmann::json json, parse_json(text, "the stored result format"));
  try {
    return format_in(json);
  } catch (const nlohmann::json::exception& exception) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("[fleet] the stored result format is damaged: {}", printable(exception.what(), 200))};
  }
}

Result<RunAnswer> read_stored_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                     const ResultFormat& format) {
  if (answer.ending >= format.endings.size()) return unexpected_result("is from an exit that its model does not have");
  const std::vector<ResultFormat::Output>& expected = format.endings[answer.ending];
  if (answer.tensors.size() != expected.size())
    return unexpected_result(fmt::format("has {} outputs, and its model has {}", answer.tensors.size(), expected.size()));
  const bool has_run_steps = !format.steps.empty() && format.devices.empty();
  const std::int64_t width = has_run_steps ? row_width_of(format.steps.back().kind) : 0;
  RunAnswer made{.outputs = {}, .stages = {}};
  made.latency = Millis(static_cast<double>(answer.latency_us) / 1e3);
  made.ending = answer.ending;
  made.absent = answer.absent;
  if (answer.ending > 0) made.origin.exit = format.exits[answer.ending - 1U];
  for (const auto* words : {&answer.caches, &answer.gates}) {
    const auto is_hit = [](const wire::CacheWord& word) { return word.what == wire::CacheWord::What::kAnswered; };
    if (std::none_of(words->begin(), words->end(), is_hit)) continue;
    made.origin.is_repeated = true;
    made.origin.age = repeated_age(*words);
  }
  for (std::size_t i = 0; i < expected.size(); ++i) {
    const wire::WireTensor& tensor = answer.tensors[i];
    TensorSpec spec{expected[i].name, tensor.dtype, tensor.shape};
    if (tensor.dtype != expected[i].dtype || (width > 0 && (tensor.shape.empty() || tensor.shape.back() != width)))
      return unexpected_result(fmt::format("is {}, which its model does not compute", describe(spec)));
    Buffer bytes = Buffer::copy_of(payload.first(tensor.bytes));
    made.outputs.push_back({std::move(spec), std::move(bytes)});
    payload = payload.subspan(tensor.bytes);
  }
  if (has_run_steps) {
    std::vector<TensorView> views;
    for (const Tensor& output : made.outputs) views.push_back(view(output));
    TIDELINE_CHECK_OK(check_answer(format.steps.back().kind, views));
  }
  for (const wire::StreamAnswer::Stage& stage : answer.stages) {
    StageReport report{.node = stage.node, .compute = Millis(static_cast<double>(stage.compute_ns) / 1e6)};
    report.decode = Millis(static_cast<double>(stage.coding_ns) / 1e6);
    report.bytes = stage.bytes;
    made.stages.push_back(std::move(report));
  }
  return made;
}

InferRequest request_of_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload) {
  const std::span<const std::byte> frame = payload.last(answer.picture_bytes);
  auto snapshot = std::make_shared<const std::string>(reinterpret_cast<const char*>(frame.data()), frame.size());
  return {.inputs = nullptr, .frame = {.number = answer.number, .taken_ms = answer.taken_ms, .snapshot = std::move(snapshot)}};
}

std::string event_id_of(std::uint64_t run, const wire::StreamAnswer& answer) {
  return fmt::format("{:x}-{:x}", run, answer.number);
}

}  // namespace tideline::fleet
