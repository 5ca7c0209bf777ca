#include "runtime/events/stream_format.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/json.h"
#include "core/base/limits.h"

namespace tideline {

// The key "tracking" holds YAML as in a fleet file, so that the same readers check it.
std::string write_stream_format(const StreamFormat& format) {
  if (format.zones.empty() && format.filters.empty()) return write_signature(format.signature);
  std::vector<std::string> filters;
  for (const answers::AnswerFilter& filter : format.filters)
    filters.push_back(fmt::format("{{{}}}", fmt::join(answers::filter_keys(filter), ", ")));
  nlohmann::json json = signature_json(format.signature);
  json["tracking"] = fmt::format("{{zones: {}, filters: [{}]}}", write_zones(format.zones), fmt::join(filters, ", "));
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

Result<StreamFormat> parse_stream_format(std::string_view text) {
  StreamFormat format;
  TIDELINE_TRY(format.signature, parse_signature(text));
  const nlohmann::json json = nlohmann::json::parse(text, nullptr, false);
  const auto tracking = json.find("tracking");
  if (tracking == json.end()) return format;
  if (!tracking->is_string()) return Error{ErrorCode::kInvalidArgument, "a stream's zones must be text"};
  TIDELINE_TRY(const YamlNode root, parse_yaml(tracking->get_ref<const std::string&>(), "a stream's zones"));
  TIDELINE_TRY(YamlMap map, root.map());
  TIDELINE_TRY(format.zones, read_zones(map.required("zones")));
  TIDELINE_TRY(const std::vector<YamlNode> filters, map.required("filters").list());
  if (filters.size() > limits::kAnswerSinksMax) return root.error("too many filters");
  for (const YamlNode& filter : filters) {
    TIDELINE_TRY(YamlMap keys, filter.map());
    TIDELINE_CHECK_OK(answers::read_filter(keys, format.filters.emplace_back()));
    TIDELINE_CHECK_OK(keys.finish());
  }
  return format;
}

}  // namespace tideline
