#include "node/daemon/fleet_terms.h"

#include <algorithm>
#include <sstream>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/platform/files.h"

namespace tideline {
namespace {

// A hash, two numbers and a name.
constexpr std::size_t kTermLineBytesMax = 192;
// Keeps the arithmetic on a claimed uptime within the clock's range.
constexpr std::uint64_t kClaimedUptimeMsMax = std::uint64_t{1} << 40U;

}  // namespace

Error stale_term(const wire::HeldTerm& held) {
  return {ErrorCode::kOverloaded, fmt::format("another coordinator leads this fleet, with term {}", held.term)};
}

FleetTerms::FleetTerms(const std::string& store_folder, const std::string& node)
    : folder_(store_folder + "/terms"), path_(fmt::format("{}/{}", folder_, file_name_of_node(node))) {
  const auto text = read_file(path_, kFleetsMax * kTermLineBytesMax);
  if (!text) return;
  std::istringstream lines(*text);
  for (std::string line; leads_.size() < kFleetsMax && std::getline(lines, line);) {
    std::istringstream fields(line);
    std::string fleet, owner;
    Lead lead;
    if (!(fields >> fleet >> lead.term >> lead.holder)) break;
    fields >> owner;
    if (const auto id = parse_sha256(fleet)) leads_[{owner, *id}] = lead;
  }
}

void FleetTerms::forget_one() {
  std::map<std::string, std::ptrdiff_t> fleets;
  for (const auto& [key, lead] : leads_) ++fleets[key.first];
  leads_.erase(std::ranges::min_element(
      leads_, {}, [&](const auto& entry) { return std::pair(-fleets[entry.first.first], entry.second.used); }));
}

std::optional<wire::HeldTerm> FleetTerms::claim(const wire::FleetClaim& claim, SteadyTime now, const std::string& owner) {
  const SteadyTime started =
      now - std::chrono::milliseconds(static_cast<std::int64_t>(std::min(claim.uptime_ms, kClaimedUptimeMsMax)));
  const std::lock_guard lock(mutex_);
  const std::pair key(owner, claim.fleet);
  if (leads_.size() >= kFleetsMax && !leads_.contains(key)) forget_one();
  Lead& lead = leads_[key];
  const bool is_holder = lead.holder == claim.holder;
  if (!is_holder && claim.term <= lead.term)
    return wire::HeldTerm{.term = lead.term, .is_holder_newer = lead.started && *lead.started > started};
  const bool is_new_term = claim.term > lead.term;
  // Delays make a start look later than it was, so the earliest estimate is the best.
  lead = {.term = std::max(lead.term, claim.term),
          .holder = claim.holder,
          .started = is_holder ? std::min(lead.started.value_or(started), started) : started,
          .used = ++claims_};
  if (is_new_term) ++takeovers_;
  if (is_new_term || (retry_at_ && now >= *retry_at_)) save(now);
  return std::nullopt;
}

void FleetTerms::save(SteadyTime now) {
  std::string text;
  for (const auto& [key, lead] : leads_) {
    const auto& [owner, fleet] = key;
    text += fmt::format("{} {} {}{}{}\n", fleet.hex(), lead.term, lead.holder, owner.empty() ? "" : " ", owner);
  }
  Status saved = make_folders(folder_);
  if (saved) saved = write_file_atomic(path_, text);
  if (saved) {
    retry_at_.reset();
    backoff_.reset();
    return;
  }
  if (!retry_at_)
    log(LogLevel::kWarning, fmt::format("{}; fleet terms are kept in memory until the disk is writable", saved.error().message));
  retry_at_ = now + backoff_.next();
}

}  // namespace tideline
