// Files of readings from which an anomaly model is fitted again: those of its training, those that a site keeps, and those of an
// accepted period (docs/internals/stored-formats.md). Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/result.h"

namespace tideline::series {

inline constexpr const char* kKeptReadingsExtension = ".readings";
// In a site's folder. It keeps readings only while the quota's file exists.
inline constexpr const char* kKeptFolder = "readings";
inline constexpr const char* kKeptQuotaFile = "readings/quota";
inline constexpr const char* kAcceptedFolder = "readings/accepted";

// Consecutive readings of one sensor.
struct KeptBatch {
  std::string sensor = {};
  std::int64_t alarm_ms = 0;       // the start of the newest alarm that stood; 0: none
  std::vector<float> values = {};  // [readings, fields]; finite
  bool operator==(const KeptBatch&) const = default;
};

struct KeptReadings {
  std::vector<std::string> fields = {};
  double interval_ms = 0;  // the usual one; 0: unknown
  std::vector<KeptBatch> batches = {};
  bool is_whole = true;     // otherwise the file ends with a damaged batch, as after a power cut
  std::string normal = {};  // of an accepted period: what it has made normal, for people
};

std::string write_kept_readings(const KeptReadings& readings);
// What continues such a file.
void append_kept_batch(const KeptBatch& batch, std::string& bytes);
// kInvalidArgument for another format or version. `name` is for errors.
Result<KeptReadings> parse_kept_readings(std::string_view bytes, const std::string& name);

// The file of an accepted period, relative to the site's folder.
std::string accepted_file(const std::string& task, const std::string& sensor, std::int64_t alarm_ms);

}  // namespace tideline::series
