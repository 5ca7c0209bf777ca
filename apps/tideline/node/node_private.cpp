#include "node_private.h"

#include <filesystem>

#include <fmt/format.h>

#include "core/base/name.h"
#include "core/base/text.h"
#include "net/trust/credentials.h"
#include "net/trust/names.h"

namespace tideline::app {
namespace {

Error bad_private_role(std::string reason) { return {ErrorCode::kInvalidArgument, std::move(reason)}; }

Status check_encrypted(std::string_view option, const Address& address, const NodeOptions& node) {
  if (node.access.credentials || is_loopback(address)) return {};
  return bad_private_role(
      fmt::format("{} needs --trust beyond loopback ({}): its parties need an authority that none of them holds", option,
                  to_string(address)));
}

}  // namespace

void add_private_node_options(CLI::App& command, PrivateNodeArguments& arguments) {
  command.add_flag("--dealer", arguments.is_dealer,
                   "Deal the randomness of private inference; its operator must be independent of devices and servers "
                   "(docs/guides/privacy.md)");
  command
      .add_option("--private-models", arguments.models,
                  "Folder of weights files from `tideline plan --private --weights-out`, for `run --private`")
      ->type_name("DIR");
  command.add_option("--private-dealer", arguments.dealer, "The only dealer with which the weights of --private-models are used")
      ->type_name("NAME=HOST:PORT");
}

Status set_private_role(const PrivateNodeArguments& arguments, NodeOptions& node) {
  if (arguments.models.empty() != arguments.dealer.empty())
    return bad_private_role("--private-models and --private-dealer need each other: only a trusted dealer keeps weights hidden");
  if (arguments.is_dealer) {
    if (!arguments.models.empty()) return bad_private_role("a dealer must see no weights: give --dealer or --private-models");
    if (node.access.credentials && trust::is_shared(node.access.credentials->identity()))
      return bad_private_role("--dealer needs a certificate of its own, not one that is valid for every node");
    node.is_dealer = true;
    return check_encrypted("--dealer", node.listen, node);
  }
  if (arguments.models.empty()) return {};
  if (std::error_code ignored; !std::filesystem::is_directory(arguments.models, ignored))
    return Error{ErrorCode::kNotFound,
                 fmt::format("--private-models '{}': there is no such folder", printable(arguments.models))};
  const std::size_t equals = arguments.dealer.find('=');
  node.private_dealer = arguments.dealer.substr(0, equals);
  const auto address = parse_address(equals == std::string::npos ? "" : arguments.dealer.substr(equals + 1));
  if (!is_node_name(node.private_dealer) || !address || address->port == 0)
    return bad_private_role(fmt::format("--private-dealer '{}': expected NAME=HOST:PORT", printable(arguments.dealer)));
  if (node.private_dealer == node.name) return bad_private_role("--private-dealer must be another node than this one");
  node.private_dealer_address = to_string(*address);
  node.private_models_folder = std::filesystem::absolute(arguments.models).string();
  TIDELINE_CHECK_OK(check_encrypted("--private-models", node.listen, node));
  return check_encrypted("--private-dealer", *address, node);
}

}  // namespace tideline::app
