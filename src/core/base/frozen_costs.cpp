#include "core/base/frozen_costs.h"

#include <atomic>
#include <cstdint>
#include <cstdlib>

#include <fmt/format.h>

#include "core/base/log.h"
#include "core/base/text.h"

namespace tideline {
namespace {

constexpr double kNominalFlopsPerS = 4e10;
constexpr double kNominalCodedBytesPerS = 1e9;
constexpr Millis kNominalCallTime{0.001};

enum class CostSetting : std::uint8_t { kMeasured, kFrozen, kInvalid };

CostSetting read_cost_setting() {
  const char* const found = std::getenv(kFrozenCostsVariable);
  const std::string_view value = found == nullptr ? "" : found;
  if (value.empty() || value == "0") return CostSetting::kMeasured;
  return value == "1" ? CostSetting::kFrozen : CostSetting::kInvalid;
}

std::atomic<CostSetting>& cost_setting() {
  static std::atomic<CostSetting> setting{read_cost_setting()};
  return setting;
}

}  // namespace

bool costs_are_frozen() {
  if (cost_setting() != CostSetting::kFrozen) return false;
  static std::atomic<bool> has_warned{false};
  if (!has_warned.exchange(true))
    log(LogLevel::kWarning, fmt::format("{} is set: plans use nominal costs, which only suit tests", kFrozenCostsVariable));
  return true;
}

Status check_frozen_costs() {
  if (cost_setting() != CostSetting::kInvalid) return {};
  return Error{ErrorCode::kInvalidArgument, fmt::format("the environment variable {} must be 0 or 1", kFrozenCostsVariable)};
}

void reread_frozen_costs() { cost_setting() = read_cost_setting(); }

Millis nominal_compute_time(double flops, double bytes) {
  return kNominalCallTime + Millis(1e3 * (flops / kNominalFlopsPerS + bytes / kNominalMemoryBytesPerS));
}

Millis nominal_coding_time(Bytes bytes) {
  return kNominalCallTime + Millis(1e3 * static_cast<double>(bytes) / kNominalCodedBytesPerS);
}

std::string host_of_costs(std::string host) {
  if (costs_are_frozen()) host = kFrozenHost;
  return host;
}

Status check_host_of_costs(std::string_view host, std::string_view file) {
  if (host != kFrozenHost || costs_are_frozen()) return {};
  return Error{ErrorCode::kInvalidArgument,
               fmt::format("{}: its times are nominal, because {} was set; measure again without that variable",
                           printable(file, 400), kFrozenCostsVariable)};
}

std::string key_of_costs(std::string key) {
  if (costs_are_frozen()) key += kFrozenHost;
  return key;
}

}  // namespace tideline
