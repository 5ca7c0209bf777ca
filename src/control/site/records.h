// JSON records of sites and their server, on the wire and in files, for types with nlohmann's conversions. All their numbers are
// whole and not negative. Unknown keys are ignored. Stateless. Include only from .cpp files.
#pragma once

#include <algorithm>
#include <filesystem>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

#include "core/base/json.h"
#include "core/base/limits.h"
#include "core/base/text.h"
#include "core/platform/files.h"

namespace tideline::site {

// So no conversion overflows, here or in a browser.
inline bool has_only_counts(const nlohmann::json& json) {
  if (json.is_structured()) return std::all_of(json.begin(), json.end(), has_only_counts);
  return !json.is_number() || (json.is_number_unsigned() && json.get<std::uint64_t>() < std::uint64_t{1} << 53U);
}

// `name` is for errors, which quote nothing of `text`. With `is_stored`, the record must have "version": 1.
template <class Record>
Result<Record> decode_record(std::string_view text, const std::string& name, bool is_stored = false) {
  const Error damaged{ErrorCode::kCorrupt, printable(name, 400) + " is damaged, or of a later release"};
  const auto json = parse_json(text, name);
  if (!json || !json->is_object() || !has_only_counts(*json)) return damaged;
  try {
    if (is_stored && json->at("version") != 1) return damaged;
    return json->template get<Record>();
  } catch (const nlohmann::json::exception&) {
    return damaged;
  }
}

template <class Record>
std::string stored_record(const Record& record) {
  nlohmann::json json = record;
  json["version"] = 1;
  return json.dump(1, ' ', false, nlohmann::json::error_handler_t::replace) + "\n";
}

// A missing file is an empty record.
template <class Record>
Result<Record> read_record(const std::string& path) {
  if (std::error_code error; !std::filesystem::exists(path, error) && !error) return Record();
  TIDELINE_TRY(const std::string text, read_file(path, limits::kConfigFileBytesMax));
  return decode_record<Record>(text, path, true);
}

}  // namespace tideline::site
