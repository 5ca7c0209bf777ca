#include "core/base/error_json.h"

#include <string>

#include "core/base/error_kinds.h"

namespace tideline {

nlohmann::json error_json(const Error& error) {
  nlohmann::json json{{"code", to_string(error.code)}, {"message", error.message}};
  if (error.reason != ErrorReason::kNone) json["reason"] = to_string(error.reason);
  if (!error.node.empty()) json["node"] = error.node;
  if (!error.cause.empty()) json["cause"] = error.cause;
  if (!error.fix.empty()) json["fix"] = error.fix;
  if (const auto& place = error.place)
    json["place"] = {{"file", place->file}, {"line", place->line}, {"column", place->column}, {"key", place->key}};
  return json;
}

std::optional<Error> error_from_json(const nlohmann::json& json) {
  try {
    const auto code = error_code_named(json.at("code").get<std::string>());
    if (!code) return std::nullopt;
    Error error{.code = *code,
                .message = json.at("message"),
                .reason = error_reason_named(json.value("reason", "")),
                .node = json.value("node", ""),
                .fix = json.value("fix", ""),
                .cause = json.value("cause", "")};
    if (const auto place = json.find("place"); place != json.end())
      error.place = FilePlace{place->at("file"), place->at("line"), place->at("column"), place->at("key")};
    return error;
  } catch (const nlohmann::json::exception&) {
    return std::nullopt;
  }
}

}  // namespace tideline
