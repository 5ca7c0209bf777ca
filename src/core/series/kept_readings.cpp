#include "core/series/kept_readings.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>

#include <fmt/format.h>

#include "core/base/hash.h"
#include "core/base/json.h"

namespace tideline::series {
namespace {

static_assert(std::endian::native == std::endian::little);

// The sensor's name and the values follow.
struct BatchHead {
  std::uint64_t checksum = 0;  // of the rest of the batch
  std::int64_t alarm_ms = 0;
  std::uint32_t name_bytes = 0;
  std::uint32_t values = 0;
};

std::uint64_t checksum_of(std::string_view batch) {
  std::uint64_t checksum = 0;
  std::memcpy(&checksum, sha256(batch.substr(sizeof checksum)).bytes.data(), sizeof checksum);
  return checksum;
}

std::optional<KeptBatch> take_kept_batch(std::string_view& bytes, std::size_t fields) {
  BatchHead head;
  if (bytes.size() < sizeof head) return std::nullopt;
  std::memcpy(&head, bytes.data(), sizeof head);
  const std::size_t value_bytes = head.values * sizeof(float), size = sizeof head + head.name_bytes + value_bytes;
  if (size > bytes.size() || head.values == 0 || head.values % fields != 0 || head.checksum != checksum_of(bytes.substr(0, size)))
    return std::nullopt;
  KeptBatch batch{std::string(bytes.substr(sizeof head, head.name_bytes)), head.alarm_ms, std::vector<float>(head.values)};
  std::memcpy(batch.values.data(), &bytes[size - value_bytes], value_bytes);
  if (!std::ranges::all_of(batch.values, [](float value) { return std::isfinite(value); })) return std::nullopt;
  bytes.remove_prefix(size);
  return batch;
}

}  // namespace

std::string write_kept_readings(const KeptReadings& readings) {
  nlohmann::json head{{"readings", 1}, {"fields", readings.fields}, {"interval_ms", readings.interval_ms}};
  if (!readings.normal.empty()) head["normal"] = readings.normal;
  std::string bytes = head.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
  for (const KeptBatch& batch : readings.batches) append_kept_batch(batch, bytes);
  return bytes;
}

void append_kept_batch(const KeptBatch& batch, std::string& bytes) {
  const std::size_t begin = bytes.size();
  const BatchHead head{0, batch.alarm_ms, static_cast<std::uint32_t>(batch.sensor.size()),
                       static_cast<std::uint32_t>(batch.values.size())};
  bytes.append(reinterpret_cast<const char*>(&head), sizeof head).append(batch.sensor);
  bytes.append(reinterpret_cast<const char*>(batch.values.data()), batch.values.size() * sizeof(float));
  const std::uint64_t checksum = checksum_of(std::string_view(bytes).substr(begin));
  std::memcpy(&bytes[begin], &checksum, sizeof checksum);
}

Result<KeptReadings> parse_kept_readings(std::string_view bytes, const std::string& name) {
  const std::string_view line = bytes.substr(0, bytes.find('\n'));
  TIDELINE_TRY(const nlohmann::json json, parse_json(line, name));
  JsonMap head(json, name, "");
  if (!head.integer("readings", 1, 1)) return head.error("readings", "expected kept readings of version 1");
  KeptReadings readings;
  TIDELINE_TRY(readings.interval_ms, head.number("interval_ms"));
  TIDELINE_TRY(readings.normal, head.text_or("normal", ""));
  TIDELINE_TRY(const nlohmann::json* fields, head.array("fields"));
  for (const nlohmann::json& field : *fields)
    if (field.is_string()) readings.fields.push_back(field);
  if (readings.fields.empty()) return head.error("fields", "expected names");
  bytes.remove_prefix(std::min(bytes.size(), line.size() + 1));
  while (std::optional<KeptBatch> batch = take_kept_batch(bytes, readings.fields.size()))
    readings.batches.push_back(std::move(*batch));
  readings.is_whole = bytes.empty();
  return readings;
}

std::string accepted_file(const std::string& task, const std::string& sensor, std::int64_t alarm_ms) {
  return fmt::format("{}/{}+{}+{}{}", kAcceptedFolder, task, alarm_ms, sha256(sensor).hex().substr(0, 16),
                     kKeptReadingsExtension);
}

}  // namespace tideline::series
