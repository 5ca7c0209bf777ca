#include "control/dashboard/visit_routes.h"

#include <charconv>
#include <utility>

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include "core/base/text.h"
#include "net/http/form.h"

namespace tideline::page {
namespace {

constexpr std::string_view kVisitsPath = "/visits";
constexpr std::string_view kSnapshotSuffix = "/snapshot";
constexpr std::int64_t kVisitsListedMax = 500;

Result<std::int64_t> visit_number(std::string_view digits, std::string_view what) {
  std::int64_t number = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number);
  if (error == std::errc() && end == digits.data() + digits.size() && number > 0) return number;
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{}: expected a whole number above 0, found '{}'", what, printable(digits))};
}

Result<VisitQuery> visit_query(std::string_view text) {
  const auto number_or = [&](std::string_view name, std::int64_t fallback) -> Result<std::int64_t> {
    const auto digits = http::query_value(text, name);
    return digits ? visit_number(*digits, name) : fallback;
  };
  VisitQuery query;
  TIDELINE_TRY(query.before, number_or("before", 0));
  TIDELINE_TRY(query.until_ms, number_or("until_ms", 0));
  TIDELINE_TRY(const std::int64_t count, number_or("count", static_cast<std::int64_t>(query.count)));
  if (count > kVisitsListedMax) return Error{ErrorCode::kInvalidArgument, fmt::format("count: at most {}", kVisitsListedMax)};
  query.count = static_cast<std::size_t>(count);
  query.text = http::find_field("application/x-www-form-urlencoded", text, true, "find").value_or("");
  return query;
}

nlohmann::json record_json(const VisitRecord& visit) {
  nlohmann::json json{{"number", visit.number}, {"id", visit.id},       {"task", visit.task},   {"source", visit.source},
                      {"zone", visit.zone},     {"label", visit.label}, {"track", visit.track}, {"start_ms", visit.start_ms}};
  if (visit.end_ms != 0) json["end_ms"] = visit.end_ms;
  if (!visit.reason.empty()) json["reason"] = visit.reason;
  if (visit.snapshot_ms != 0) json["snapshot_ms"] = visit.snapshot_ms;
  if (visit.box) json["box"] = *visit.box;
  return json;
}

Result<http::Response> list_visits(VisitHistory& history, std::string_view query_text) {
  TIDELINE_TRY(VisitQuery query, visit_query(query_text));
  // One more shows whether older ones exist.
  const std::size_t count = query.count++;
  TIDELINE_TRY(const std::vector<VisitRecord> visits, history.list(query));
  nlohmann::json json{{"visits", nlohmann::json::array()}, {"more", visits.size() > count}};
  for (std::size_t i = 0; i < visits.size() && i < count; ++i) json["visits"].push_back(record_json(visits[i]));
  return http::Response{.body = json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace)};
}

}  // namespace

Result<std::optional<http::Response>> answer_visits(VisitHistory& history, const http::Request& request) {
  std::string_view path = request.path;
  if (path == kVisitsPath) {
    TIDELINE_TRY(http::Response response, list_visits(history, request.query));
    return std::optional(std::move(response));
  }
  if (!path.starts_with(kVisitsPath)) return std::optional<http::Response>();
  path.remove_prefix(kVisitsPath.size());
  if (!path.starts_with('/') || !path.substr(1).ends_with(kSnapshotSuffix)) return std::optional<http::Response>();
  TIDELINE_TRY(const std::int64_t number, visit_number(path.substr(1, path.size() - 1 - kSnapshotSuffix.size()), "the visit"));
  TIDELINE_TRY(std::string jpeg, history.snapshot(number));
  if (jpeg.empty()) return Error{ErrorCode::kNotFound, fmt::format("visit {} has no snapshot, or has expired", number)};
  return std::optional(http::Response{.type = "image/jpeg", .body = std::move(jpeg)});
}

}  // namespace tideline::page
