#include "control/multisite/messages.h"

#include <algorithm>
#include <array>
#include <filesystem>
#include <set>

#include "control/multisite/messages_json.h"
#include "control/site/roster.h"
#include "core/base/hash.h"
#include "core/base/name.h"

namespace tideline::multisite {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Orders, order, uplink, period_ms, is_twin)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(VersionFile, name, bytes, sha256)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(Manifest, model, config, input, is_inferred, files)

namespace {

constexpr std::size_t kWordBytesMax = 64;
constexpr std::size_t kHostBytesMax = 253;
constexpr std::size_t kFileNameBytesMax = 400;
constexpr std::uint64_t kCountMax = 1'000'000;

// Each byte is sent every minute.
void drop_defaults(nlohmann::json& json, const nlohmann::json& defaults) {
  for (const auto& [key, value] : defaults.items()) {
    if (json[key] == value)
      json.erase(key);
    else if (value.is_object())
      drop_defaults(json[key], value);
  }
}

template <class Message>
std::string short_text(const Message& message) {
  nlohmann::json json = message;
  drop_defaults(json, Message());
  return json.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

bool is_digest(const std::string& text) {
  const auto hash = parse_sha256(text);
  return hash && hash->hex() == text;
}

bool is_inner_file(const std::string& name) {
  const std::filesystem::path path(name);
  return name.size() <= kFileNameBytesMax && name.find('\0') == std::string::npos && path.is_relative() && path.has_filename() &&
         name == path.lexically_normal().native() && *path.begin() != ".." && name != ".";
}

}  // namespace

std::string_view to_string(Phase phase) {
  constexpr std::array<std::string_view, 5> kNames{"done", "downloading", "trial", "failed", "skipped"};
  return kNames.at(static_cast<std::size_t>(phase));
}

std::string encode(const Report& report) { return short_text(report); }
std::string encode(const Orders& orders) { return short_text(orders); }
std::string encode(const Manifest& manifest) { return site::stored_record(manifest); }

Result<Report> decode_report(std::string_view text) {
  TIDELINE_TRY(Report report, site::decode_record<Report>(text, "the site's report"));
  for (std::string* word : {&report.run, &report.program, &report.model, &report.model_hash})
    *word = printable(*word, kWordBytesMax);
  for (std::string* line : {&report.note, &report.problem}) *line = printable(*line, kNoteBytesMax);
  for (std::uint64_t* count : {&report.cameras, &report.alarms}) *count = std::min(*count, kCountMax);
  report.cameras_up = std::min(report.cameras_up, report.cameras);
  return report;
}

Result<Orders> decode_orders(std::string_view text) {
  TIDELINE_TRY(Orders orders, site::decode_record<Orders>(text, "the server's reply"));
  if (orders.is_twin) return Orders{.is_twin = true};
  Order& order = orders.order;
  const Uplink& uplink = orders.uplink;
  if ((!order.id.empty() && !is_digest(order.id)) || (!order.withdrawn.empty() && !is_digest(order.withdrawn)) ||
      !is_name(uplink.node) || uplink.host != printable(uplink.host, kHostBytesMax) || uplink.port == 0 ||
      uplink.port > UINT16_MAX)
    return Error{ErrorCode::kCorrupt, "the server's reply is malformed"};
  order.name = printable(order.name, kWordBytesMax);
  order.trial_ms = std::min(order.trial_ms, kTrialMsMax);
  orders.period_ms = std::clamp(orders.period_ms, site::kReportPeriodMsMin, site::kReportPeriodMsMax);
  return orders;
}

Result<Manifest> decode_manifest(std::string_view text) {
  const Error malformed{ErrorCode::kCorrupt, "a model version has at most 256 files and 4 GB, all within its folder"};
  if (text.size() > kManifestBytesMax) return malformed;
  TIDELINE_TRY(Manifest manifest, site::decode_record<Manifest>(text, "the manifest of the model version", true));
  if (manifest.files.size() > kVersionFilesMax) return malformed;
  std::set<std::string> names;
  Bytes total = 0;
  for (const VersionFile& file : manifest.files) {
    total += file.bytes;
    if (!is_inner_file(file.name) || !is_digest(file.sha256) || !names.insert(file.name).second) return malformed;
  }
  if (total > kVersionBytesMax || !names.contains(manifest.model) || !names.contains(manifest.config)) return malformed;
  return manifest;
}

}  // namespace tideline::multisite
