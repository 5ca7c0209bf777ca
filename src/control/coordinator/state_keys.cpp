#include "control/coordinator/state_keys.h"

#include <filesystem>
#include <fstream>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "core/base/hash.h"
#include "net/wire/messages.h"

namespace tideline::fleet {

std::string model_key(const LoadedModel& model) { return sha256(model.model.sha256().hex() + model.chain.sha256.hex()).hex(); }

std::string plan_inputs_key(const std::string& file_sha256, const Cluster& cluster, const std::vector<std::string>& model_keys,
                            const FleetProfiles& profiles, const FleetPlanOptions& options) {
  std::string all = fmt::format("{} {} {}\n{}", file_sha256, options.policy, options.seed, write_cluster(cluster));
  for (const std::string& key : model_keys) all += key;
  for (const auto& profile : profiles.owned) all += sha256(write_profile(*profile)).hex();
  return sha256(all).hex();
}

std::string new_owner(const std::string& state_file) {
  std::string machine;
  std::ifstream("/etc/machine-id") >> machine;
  if (machine.size() < 32) return fmt::format("{:02x}", fmt::join(wire::random_session_id().bytes, ""));
  std::error_code unknown;
  const std::string path = std::filesystem::weakly_canonical(std::filesystem::absolute(state_file), unknown).string();
  return sha256(fmt::format("tideline coordinator {} {}", machine, unknown ? state_file : path)).hex().substr(0, 32);
}

}  // namespace tideline::fleet
