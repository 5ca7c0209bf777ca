#include "control/coordinator/result_format.h"

#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/text.h"

namespace tideline::fleet {
namespace {

Result<ResultFormat> format_in(const nlohmann::json& json) {
  ResultFormat format;
  TIDELINE_TRY(static_cast<ModelSignature&>(format), signature_in(json));
  json.at("with_pictures").get_to(format.with_pictures);
  format.is_of_crops = json.value("crops", false);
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
  if (format.is_of_crops) json["crops"] = true;
  // These keys are always written, because a stored stream's id is a hash of this text.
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
                 fmt::format("the stored result format is damaged: {}", printable(exception.what(), 200))};
  }
}

Result<StoredResult> read_stored_result(const wire::StreamAnswer& answer, std::span<const std::byte> payload,
                                        const ResultFormat& format) {
  if (format.is_of_crops) return StoredResult{{}, InferResponse(stored_times(answer))};
  return read_event_result(answer, payload, format);
}

}  // namespace tideline::fleet
