#include "quota_options.h"

#include <fmt/format.h>

namespace tideline::app {
namespace {

// A plan takes a connection each for heartbeats, management and requests.
constexpr std::size_t kQuotaConnectionsMin = 3;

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
                     "Connections of one caller other than the owner, direct or forwarded (default: 7/8 of --connections)");
  command.add_option("--identity-store-bytes", arguments.store_bytes,
                     "Segments and uploads of one caller other than the owner (default: 7/8 of --store-bytes)");
  command.add_option(
      "--identity-results-bytes", arguments.results_bytes,
      "Stored results of one caller other than the owner, and its camera streams (default: 7/8 of --results-bytes)");
}

Result<Quotas> quotas_of(const QuotaArguments& arguments, const NodeOptions& node) {
  Quotas quotas;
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
