#include "quota_options.h"

#include <fmt/format.h>

namespace tideline::app {
namespace {

// A plan takes a connection each for heartbeats, management and requests.
constexpr std::size_t kQuotaConnectionsMin = 3;

Error quota_needs_trust(std::string_view flag) {
  return {ErrorCode::kInvalidArgument, fmt::format("{} needs --trust: without it, callers have no identity", flag)};
}

Result<Bytes> byte_quota(const std::optional<std::string>& text, std::string_view flag, Bytes limit,
                         std::string_view limit_flag) {
  if (!text) return default_quota(limit);
  const auto bytes = parse_bytes(*text);
  if (!bytes) return with_context(bytes.error(), flag);
  if (*bytes > 0 && *bytes <= limit) return *bytes;
  return Error{ErrorCode::kInvalidArgument, fmt::format("{} must be from 1 B to {} ({})", flag, format_bytes(limit), limit_flag)};
}

}  // namespace

void add_quota_options(CLI::App& command, QuotaArguments& arguments) {
  command.add_option("--identity-connections", arguments.connections,
                     "With --trust: connections of one caller, direct or forwarded (default: 7/8 of --connections)");
  command.add_option("--identity-store-bytes", arguments.store_bytes,
                     "With --trust: segments and uploads of one caller (default: 7/8 of --store-bytes)");
  command.add_option("--identity-results-bytes", arguments.results_bytes,
                     "With --trust: stored results of one caller, and its camera streams (default: 7/8 of --results-bytes)");
}

Result<Quotas> quotas_of(const QuotaArguments& arguments, const NodeOptions& node, bool has_trust) {
  Quotas quotas;
  if (!has_trust) {
    if (arguments.connections) return quota_needs_trust("--identity-connections");
    if (arguments.store_bytes) return quota_needs_trust("--identity-store-bytes");
    if (arguments.results_bytes) return quota_needs_trust("--identity-results-bytes");
    return quotas;
  }
  quotas.connections = arguments.connections.value_or(default_quota(node.connections_max));
  if (*quotas.connections < kQuotaConnectionsMin || *quotas.connections > node.connections_max)
    return Error{ErrorCode::kInvalidArgument, fmt::format("--identity-connections must be from {} to {} (--connections)",
                                                          kQuotaConnectionsMin, node.connections_max)};
  TIDELINE_TRY(quotas.store_bytes,
               byte_quota(arguments.store_bytes, "--identity-store-bytes", node.store_bytes, "--store-bytes"));
  TIDELINE_TRY(quotas.results_bytes,
               byte_quota(arguments.results_bytes, "--identity-results-bytes", node.answers_bytes, "--results-bytes"));
  return quotas;
}

}  // namespace tideline::app
