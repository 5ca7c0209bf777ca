#include "control/api/lossy_store.h"

#include <algorithm>
#include <filesystem>
#include <set>

#include <nlohmann/json.hpp>

#include "core/base/frozen_costs.h"
#include "core/base/hash.h"
#include "core/base/limits.h"
#include "core/base/name.h"
#include "core/codec/video.h"
#include "core/platform/files.h"
#include "core/platform/wall_time.h"

namespace tideline {

// Keys that were added within version 1 are optional.
void to_json(nlohmann::json& json, const LossyOption& option) {
  json = {{"variant", option.variant},
          {"codec", option.codec},
          {"cut", option.cut},
          {"bytes", option.bytes},
          {"encode_ms", option.encode_ms},
          {"decode_ms", option.decode_ms},
          {"agreement", option.agreement},
          {"is_within_budget", option.is_within_budget},
          {"sha256", option.sha256},
          {"failed_class", option.failed_class},
          {"growth", option.growth}};
  if (option.strict) json["strict"] = *option.strict;
}

void from_json(const nlohmann::json& json, LossyOption& option) {
  json.at("variant").get_to(option.variant);
  json.at("codec").get_to(option.codec);
  json.at("cut").get_to(option.cut);
  json.at("bytes").get_to(option.bytes);
  json.at("encode_ms").get_to(option.encode_ms);
  json.at("decode_ms").get_to(option.decode_ms);
  json.at("agreement").get_to(option.agreement);
  json.at("is_within_budget").get_to(option.is_within_budget);
  json.at("sha256").get_to(option.sha256);
  json.at("failed_class").get_to(option.failed_class);
  json.at("growth").get_to(option.growth);
  if (json.contains("strict")) option.strict = json.at("strict").get<double>();
}

void to_json(nlohmann::json& json, const FollowingOption& following) {
  json = {{"option", following.option},
          {"frames", following.frames},
          {"run_share", following.run_share},
          {"agreement", following.agreement},
          {"is_within_budget", following.is_within_budget}};
  if (following.strict) json["strict"] = *following.strict;
}

void from_json(const nlohmann::json& json, FollowingOption& following) {
  json.at("option").get_to(following.option);
  json.at("frames").get_to(following.frames);
  json.at("run_share").get_to(following.run_share);
  json.at("agreement").get_to(following.agreement);
  json.at("is_within_budget").get_to(following.is_within_budget);
  if (json.contains("strict")) following.strict = json.at("strict").get<double>();
}

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(FirstStageOption, variant, sha256, time, agreement, noise, threshold, passed)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(LossyOptions, options, host, whole_ms, notes, rate_hz, fitted_ms)

namespace {

constexpr int kLossyStoreVersion = 1;

std::string options_file(const std::string& folder) { return folder + "/options.json"; }

bool has_file(const std::string& folder, const auto& option) {
  const auto onnx = read_file(variant_file(folder, option), limits::kModelFileBytesMax);
  return onnx && sha256(*onnx).hex() == option.sha256;
}

bool is_intact(const std::string& folder, const FirstStageOption& option) {
  if (std::min({option.time, option.agreement, option.noise, option.threshold, option.passed}) < 0) return false;
  if (std::max({option.time, option.agreement, option.passed}) > 1) return false;
  return option.variant == kBfloat16Option ? option.sha256.empty() : option.variant == kInt8Option && has_file(folder, option);
}

bool is_intact(const std::string& folder, const LossyOption& option) {
  if (!option.is_within_budget) return true;
  if (std::min({option.bytes, option.encode_ms, option.decode_ms, option.agreement, option.growth}) < 0) return false;
  if (std::max(option.agreement, option.growth) > 1 || option.bytes > static_cast<double>(limits::kModelFileBytesMax))
    return false;
  if (!option.codec.empty() && !find_hop_codec(option.codec)) return false;
  return option.variant.empty() || (is_name(option.variant) && has_file(folder, option));
}

}  // namespace

std::string lossy_folder(const std::string& root, const std::string& key, std::chrono::hours life) {
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(root, ignored))
    if (entry.last_write_time(ignored) < std::filesystem::file_time_type::clock::now() - life)
      std::filesystem::remove_all(entry.path(), ignored);
  return root + "/" + sha256(key_of_costs(key)).hex();
}

Status make_lossy_folder(const std::string& folder) {
  TIDELINE_CHECK_OK(make_folders(folder));
  std::error_code ignored;
  std::filesystem::permissions(folder, std::filesystem::perms::owner_all, ignored);
  return {};
}

LossyOptions read_lossy_options(const std::string& folder) {
  LossyOptions lossy;
  try {
    if (const auto text = read_file(options_file(folder), limits::kConfigFileBytesMax))
      if (const auto json = nlohmann::json::parse(*text); json.at("version") == kLossyStoreVersion) {
        json.get_to(lossy);
        lossy.is_complete = json.value("is_complete", true);
        if (json.contains("following")) json.at("following").get_to(lossy.following);
        if (json.contains("first_stage")) lossy.first_stage = json.at("first_stage").get<FirstStageOption>();
      }
  } catch (const nlohmann::json::exception&) {
    lossy = {};
  }
  if (!std::ranges::all_of(lossy.options, [&](const LossyOption& option) { return is_intact(folder, option); })) lossy = {};
  if (lossy.first_stage && !is_intact(folder, *lossy.first_stage)) lossy = {};
  lossy.folder = folder;
  return lossy;
}

Status write_lossy_options(const LossyOptions& lossy) {
  // Nodes may still be fetching the previous ones.
  std::set<std::filesystem::path> used;
  for (const LossyOptions& each : {lossy, read_lossy_options(lossy.folder)}) {
    for (const LossyOption& option : each.options) used.insert(variant_file(lossy.folder, option));
    if (each.first_stage) used.insert(variant_file(lossy.folder, *each.first_stage));
  }
  nlohmann::json json = lossy;
  json["version"] = kLossyStoreVersion;
  json["is_complete"] = lossy.is_complete;
  json["following"] = lossy.following;
  if (lossy.first_stage) json["first_stage"] = *lossy.first_stage;
  Status written =
      write_file_atomic(options_file(lossy.folder), json.dump(1, ' ', false, nlohmann::json::error_handler_t::replace));
  std::error_code ignored;
  // A full disk must not keep a withdrawn option in use.
  if (!written) std::filesystem::remove(options_file(lossy.folder), ignored);
  // After a withdrawal, a fit may be writing its files.
  if (lossy.fitted_ms == 0) return written;
  for (const auto& entry : std::filesystem::directory_iterator(lossy.folder, ignored))
    if (entry.path().extension() == ".onnx" && !used.contains(entry.path())) std::filesystem::remove(entry.path(), ignored);
  return written;
}

bool needs_fit(const LossyOptions& lossy) {
  const std::int64_t life_ms = std::chrono::milliseconds(kFitLife).count(), now_ms = wall_ms();
  return !lossy.is_complete || lossy.fitted_ms == 0 || lossy.fitted_ms < now_ms - life_ms || lossy.fitted_ms > now_ms + life_ms;
}

}  // namespace tideline
