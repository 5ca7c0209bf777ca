#include "net/access/account.h"

#include "core/base/name.h"
#include "net/authority/folder.h"
#include "net/authority/folder_holder.h"
#include "net/authority/own_authority.h"
#include "net/trust/names.h"

namespace tideline::account {

Result<std::string> joined_folder() {
  TIDELINE_TRY(const std::string folder, authority::account_trust_folder());
  return authority::file_in(folder, "joined");
}

std::optional<trust::Identity> joined_identity() {
  const auto folder = joined_folder();
  return folder ? authority::folder_holder(*folder) : std::nullopt;
}

bool has_invited() {
  const auto folder = authority::account_trust_folder();
  return folder && authority::has_file(*folder, authority::kIssuerFile);
}

bool has_other_machines() { return has_invited() || joined_identity(); }

Result<std::string> trust_folder_of(const std::string& node) {
  if (joined_identity()) return joined_folder();
  TIDELINE_TRY(const std::string folder, authority::account_trust_folder());
  if (node.empty())
    return authority::own_trust_folder(folder, trust::kCoordinator, {std::string(trust::kCoordinator), trust::Role::kCaller});
  return authority::own_trust_folder(folder, "node-" + file_name_of_node(node), {node, trust::Role::kNode});
}

}  // namespace tideline::account
