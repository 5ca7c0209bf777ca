// The --identity-* flags of `tideline node` (docs/internals/authorisation.md).
#pragma once

#include <optional>
#include <string>

#include "command.h"
#include "node/daemon/options.h"

namespace tideline::app {

struct QuotaArguments {
  std::optional<std::size_t> connections;
  std::optional<std::string> store_bytes;
  std::optional<std::string> results_bytes;
};

void add_quota_options(CLI::App& command, QuotaArguments& arguments);
// All quotas are set, and within the limits in `node`.
Result<Quotas> quotas_of(const QuotaArguments& arguments, const NodeOptions& node);

}  // namespace tideline::app
